//! Plain data as bytes, in postcard's format.

use alloc::vec::Vec;

use postcard::ser_flavors::Flavor;
use serde::Serialize;

/// Room for most records: it is cheaper to have some too much than to grow.
const ROOM_BYTES: usize = 128;

struct Tail(Vec<u8>);

impl Flavor for Tail {
    type Output = Vec<u8>;

    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.0.push(byte);
        Ok(())
    }

    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    fn finalize(self) -> postcard::Result<Vec<u8>> {
        Ok(self.0)
    }
}

/// Serializes a value behind `before`, such as the number of its format. The same bytes as of
/// `postcard::to_extend`, which adds them one by one.
///
/// # Errors
/// Those of the value's own `Serialize`; plain data has none.
pub fn serialize_after<T: Serialize + ?Sized>(
    mut before: Vec<u8>,
    value: &T,
) -> postcard::Result<Vec<u8>> {
    before.reserve(ROOM_BYTES);
    postcard::serialize_with_flavor(value, Tail(before))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_are_those_of_postcard() {
        let value = (7_u64, "text", vec![1_u8; 300], Some(-5_i32));
        let before = vec![9, 8];
        let expected = postcard::to_extend(&value, before.clone()).expect("plain data");
        assert_eq!(serialize_after(before, &value).expect("plain data"), expected);
    }
}
