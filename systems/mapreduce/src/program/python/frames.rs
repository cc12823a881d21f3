//! The frames on a Python task's standard input and output. `pipe.py` has the other end.

use std::io::Read;

use serde::de::DeserializeOwned;

use crate::attempt::TaskError;

pub(super) const TASK: u8 = b'T';
pub(crate) const FILE: u8 = b'F';
pub(crate) const LINES: u8 = b'L';
pub(crate) const RECORDS: u8 = b'R';
pub(crate) const COLUMNS: u8 = b'C';
pub(crate) const GROUPS: u8 = b'G';
pub(super) const SIDE_INPUT: u8 = b'I';

pub(super) const PAIRS: u8 = b'P';
pub(super) const PLACED_PAIRS: u8 = b'Q';
pub(super) const OUTPUT: u8 = b'O';
pub(super) const READ: u8 = b'A';
pub(super) const NEXT_FILE: u8 = b'N';
pub(super) const SCHEMA: u8 = b'S';
pub(super) const NUMBERS: u8 = b'M';
pub(super) const BEGIN_FILE: u8 = b'B';
pub(super) const WRITE: u8 = b'W';
pub(super) const NO_ROWS: u8 = b'Y';
pub(super) const SKIPPED: u8 = b'K';
pub(super) const ALIVE: u8 = b'H';
pub(super) const FAILED: u8 = b'E';
pub(super) const DONE: u8 = b'Z';

/// Items are gathered until a frame has so much.
pub(crate) const FRAME_BYTES: usize = 256 << 10;

/// Appends an item behind its length.
pub(crate) fn append_item(out: &mut Vec<u8>, item: &[u8]) {
    out.extend((item.len() as u32).to_le_bytes());
    out.extend_from_slice(item);
}

pub(super) fn take_item<'a>(payload: &mut &'a [u8]) -> Result<&'a [u8], TaskError> {
    let (length, rest) = payload.split_first_chunk().ok_or_else(malformed)?;
    let length = u32::from_le_bytes(*length) as usize;
    let (item, rest) = rest.split_at_checked(length).ok_or_else(malformed)?;
    *payload = rest;
    Ok(item)
}

/// Reads a frame and answers its kind. One that is cut short counts as the end: how the process ended says more.
pub(super) fn read(
    source: &mut impl Read,
    bytes_max: usize,
    payload: &mut Vec<u8>,
) -> Result<Option<u8>, TaskError> {
    let mut header = [0; 5];
    if source.read_exact(&mut header).is_err() {
        return Ok(None);
    }
    let [kind, length @ ..] = header;
    let length = u32::from_le_bytes(length) as usize;
    if length > bytes_max {
        let is_text = header.iter().all(|byte| (b'\t'..=b'~').contains(byte));
        return Err(if is_text { malformed() } else { TaskError::too_long("a value", bytes_max) });
    }
    payload.clear();
    let read = source.take(length as u64).read_to_end(payload);
    Ok(read.is_ok_and(|bytes| bytes == length).then_some(kind))
}

pub(super) fn parse<T: DeserializeOwned>(payload: &[u8]) -> Result<T, TaskError> {
    serde_json::from_slice(payload).map_err(|_| malformed())
}

pub(super) fn malformed() -> TaskError {
    TaskError::user("its answer is damaged; see that python3 prints nothing when it starts")
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn any_bytes_end_in_whole_frames_or_an_error(bytes in proptest::collection::vec(0..3_u8, 0..60)) {
            let mut source = bytes.as_slice();
            let mut payload = Vec::new();
            while let Ok(Some(_)) = read(&mut source, 1000, &mut payload) {
                assert!(bytes[..bytes.len() - source.len()].ends_with(&payload));
            }
            let mut rest = bytes.as_slice();
            let mut again = Vec::new();
            while let Ok(item) = take_item(&mut rest) {
                append_item(&mut again, item);
            }
            assert_eq!([&again, rest].concat(), bytes);
        }
    }
}
