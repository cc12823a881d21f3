//! Compression of headers ([RFC 7541](https://www.rfc-editor.org/rfc/rfc7541)). All of it is decoded; what is
//! encoded refers to nothing that was sent before, so it can be made once and sent on any connection.

mod huffman;
mod table;

use alloc::vec::Vec;

use bytes::Bytes;

pub(crate) use self::table::BYTES_MAX as TABLE_BYTES;
use self::table::Table;

/// What a field counts for beside its name and value.
const FIELD_BYTES: usize = 32;

/// Fields of a usual request.
const FIELDS_EXPECTED: usize = 12;

/// Tells a client that this side's dynamic table has no room.
pub(crate) const NO_TABLE: &[u8] = &[0x20];

/// A header or a trailer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    /// Its name.
    pub name: Bytes,
    /// Its value.
    pub value: Bytes,
}

impl Field {
    fn bytes(&self) -> usize {
        self.name.len() + self.value.len() + FIELD_BYTES
    }
}

/// The encoded head or trailers of an answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Block(pub(crate) Bytes);

impl Block {
    /// Of fields with names in lower case; a head has a `status`.
    pub fn new<'a>(
        status: Option<&str>,
        fields: impl IntoIterator<Item = (&'a [u8], &'a [u8])>,
    ) -> Self {
        let mut block = Vec::new();
        match status {
            // The static table's entry, whole or as a name.
            Some("200") => block.push(0x88),
            Some(status) => {
                block.push(0x08);
                put_string(&mut block, status.as_bytes());
            }
            None => {}
        }
        for (name, value) in fields {
            block.push(0);
            put_string(&mut block, name);
            put_string(&mut block, value);
        }
        Self(block.into())
    }
}

fn put_string(block: &mut Vec<u8>, string: &[u8]) {
    let mut length = string.len();
    if length >= 0x7f {
        block.push(0x7f);
        length -= 0x7f;
        while length >= 0x80 {
            block.push(length as u8 | 0x80);
            length >>= 7;
        }
    }
    block.push(length as u8);
    block.extend_from_slice(string);
}

/// What a block says.
pub(crate) enum Decoded {
    Fields(Vec<Field>),
    TooLarge,
}

/// Reads the blocks of one connection, all of them and in their order.
#[derive(Default)]
pub(crate) struct Decoder(Table);

impl Decoder {
    /// Nothing if it is no block; then no later one can be read.
    pub(crate) fn decode(&mut self, mut block: &[u8], bytes_max: usize) -> Option<Decoded> {
        let (mut fields, mut bytes) = (Vec::with_capacity(FIELDS_EXPECTED), 0);
        while let Some(&first) = block.first() {
            let field = match first {
                0x80.. => self.0.get(take_integer(&mut block, 7)?)?,
                0x40.. => {
                    let field = self.take_literal(&mut block, 6)?;
                    self.0.insert(field.clone());
                    field
                }
                0x20.. => {
                    let size = take_integer(&mut block, 5);
                    self.0.resize(size.filter(|size| bytes == 0 && *size <= TABLE_BYTES)?);
                    continue;
                }
                _ => self.take_literal(&mut block, 4)?,
            };
            // The rest is read all the same, for what it does to the table.
            bytes += field.bytes();
            if bytes <= bytes_max {
                fields.push(field);
            }
        }
        Some(if bytes <= bytes_max { Decoded::Fields(fields) } else { Decoded::TooLarge })
    }

    fn take_literal(&self, block: &mut &[u8], index_bits: u32) -> Option<Field> {
        let name = match take_integer(block, index_bits)? {
            0 => take_string(block)?,
            index => self.0.get(index)?.name,
        };
        Some(Field { name, value: take_string(block)? })
    }
}

/// An integer that begins in the last so many bits of a byte. None that means anything has more than 28.
fn take_integer(block: &mut &[u8], bits: u32) -> Option<usize> {
    let full = (1 << bits) - 1;
    let mut integer = usize::from(*block.split_off_first()?) & full;
    if integer < full {
        return Some(integer);
    }
    for shift in [0, 7, 14, 21] {
        let byte = *block.split_off_first()?;
        integer += usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(integer);
        }
    }
    None
}

fn take_string(block: &mut &[u8]) -> Option<Bytes> {
    let is_coded = *block.first()? >= 0x80;
    let length = take_integer(block, 7)?;
    let string = block.split_off(..length)?;
    Some(if is_coded { huffman::decode(string)?.into() } else { Bytes::copy_from_slice(string) })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(decoder: &mut Decoder, block: &[u8]) -> Option<Vec<Field>> {
        match decoder.decode(block, 1 << 20)? {
            Decoded::Fields(fields) => Some(fields),
            Decoded::TooLarge => panic!("it is small"),
        }
    }

    #[test]
    fn what_is_encoded_decodes_at_every_length() {
        for length in [0, 1, 126, 127, 128, 254, 255, 256, 20_000] {
            let value = vec![b'x'; length];
            let Block(block) = Block::new(Some("404"), [(&b"name"[..], &value[..])]);
            let expected = [
                Field { name: ":status".into(), value: "404".into() },
                Field { name: "name".into(), value: value.into() },
            ];
            assert_eq!(fields(&mut Decoder::default(), &block).unwrap(), expected);
        }
    }

    #[test]
    fn the_table_forgets_its_oldest_entries_and_a_block_that_is_too_large_still_enters_it() {
        let mut decoder = Decoder::default();
        let enter = |letter: u8| [&[0x40, 1, letter, 100][..], &[letter; 100]].concat();
        let block: Vec<u8> = (b'A'..=b'z').flat_map(enter).collect();
        assert!(matches!(decoder.decode(&block, 1000), Some(Decoded::TooLarge)));
        let kept = (TABLE_BYTES / (101 + FIELD_BYTES)) as u8;
        assert_eq!(fields(&mut decoder, &[0x80 | 62]).unwrap()[0].name, "z");
        assert_eq!(
            fields(&mut decoder, &[0x80 | (61 + kept)]).unwrap()[0].name[0],
            b'z' + 1 - kept
        );
        assert_eq!(fields(&mut decoder, &[0x80 | (62 + kept)]), None);
        assert_eq!(fields(&mut decoder, &[0x20, 0x80 | 62]), None, "it was emptied");
        assert_eq!(fields(&mut decoder, &[0x82, 0x20]), None, "sizes come first");
        assert_eq!(fields(&mut decoder, &[0x80]), None, "indexes begin at 1");
    }
}
