//! A field of a [tagged](crate::tagged) value that travels as postcard in a byte string: `#[serde(with = "packed")]`.
//! In JSON it is as any other.
//!
//! This is for long lists, which the names of their fields would make several times as large. Such a field's type
//! cannot gain a field.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

/// Writes the field.
///
/// # Errors
/// Those of the serializer.
pub fn serialize<T: Serialize, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
    if serializer.is_human_readable() {
        return value.serialize(serializer);
    }
    let bytes = postcard::to_allocvec(value).map_err(<S::Error as ser::Error>::custom)?;
    serializer.serialize_bytes(&bytes)
}

/// Reads the field.
///
/// # Errors
/// When the bytes are not those of a `T`.
pub fn deserialize<'de, T: DeserializeOwned, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    if deserializer.is_human_readable() {
        return T::deserialize(deserializer);
    }
    let bytes = <&'de [u8] as Deserialize<'de>>::deserialize(deserializer)?;
    postcard::from_bytes(bytes).map_err(<D::Error as de::Error>::custom)
}
