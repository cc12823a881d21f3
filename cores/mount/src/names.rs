//! Between the names of Linux, which are any bytes, and the parts of keys, which are any text.
//!
//! A byte that is no UTF-8 is stored as the character U+EF00 plus its value. A part of a key that is no name, or
//! whose name a directory has too, is shown behind `%file%` or `%dir%`, with `%00` for NUL and `%25` for `%`.

use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::mount::Refusal;

use crate::Result;

/// Most bytes of a new name, as on other file systems.
pub const NAME_BYTES_MAX: usize = 255;

const FILE_MARK: &str = "%file%";
const DIRECTORY_MARK: &str = "%dir%";
const RAW_BYTES: u32 = 0xEF00;

fn raw_byte(character: char) -> Option<u8> {
    let byte = u8::try_from(u32::from(character).checked_sub(RAW_BYTES)?).ok();
    byte.filter(|byte| !byte.is_ascii())
}

fn marked(name: &[u8]) -> Option<&str> {
    let text = core::str::from_utf8(name).ok()?;
    text.strip_prefix(FILE_MARK).or(text.strip_prefix(DIRECTORY_MARK))
}

/// The part of a key that a name stands for, without a directory's slash.
pub(crate) fn stored(name: &[u8]) -> String {
    if let Some(rest) = marked(name) {
        return rest.replace("%00", "\0").replace("%25", "%");
    }
    let raw = |byte: &u8| char::from_u32(RAW_BYTES + u32::from(*byte));
    let mut text = String::with_capacity(name.len());
    for chunk in name.utf8_chunks() {
        for character in chunk.valid().chars() {
            match raw_byte(character) {
                Some(_) => text
                    .extend(character.encode_utf8(&mut [0; 4]).as_bytes().iter().filter_map(raw)),
                None => text.push(character),
            }
        }
        text.extend(chunk.invalid().iter().filter_map(raw));
    }
    text
}

/// The name of a directory's entry.
pub(crate) fn shown(entry: &str, is_shadowed: bool) -> Vec<u8> {
    let (text, mark) =
        entry.strip_suffix('/').map_or((entry, FILE_MARK), |it| (it, DIRECTORY_MARK));
    let mut name = Vec::with_capacity(text.len());
    for character in text.chars() {
        match raw_byte(character) {
            Some(byte) => name.push(byte),
            None => name.extend(character.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    let is_name = !matches!(text, "" | "." | "..") && !text.contains('\0') && stored(&name) == text;
    if is_name && !is_shadowed {
        return name;
    }
    [mark, &text.replace('%', "%25").replace('\0', "%00")].concat().into_bytes()
}

/// The entry of a name that exists.
pub(crate) fn entry(name: &[u8], is_directory: bool) -> String {
    stored(name) + if is_directory { "/" } else { "" }
}

/// The entry for a new name, which must be shown as it was given.
pub(crate) fn new_entry(name: &[u8], is_directory: bool) -> Result<String> {
    match entry(name, is_directory) {
        _ if name.len() > NAME_BYTES_MAX => Err(Refusal::NameTooLong.into()),
        entry if shown(&entry, false) == name => Ok(entry),
        _ => Err(Refusal::Invalid.into()),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn triples<'a>(parts: &'a [&'a [u8]]) -> BTreeSet<Vec<u8>> {
        let pairs = parts.iter().flat_map(|a| parts.iter().map(move |b| [*a, *b].concat()));
        pairs.flat_map(|pair| parts.iter().map(move |c| [&pair[..], *c].concat())).collect()
    }

    #[test]
    fn every_key_has_a_name_of_its_own() {
        let parts =
            ["", ".", "\0", "%", "00", "25", "%file%", "%dir%", "ä", "\u{efc3}", "\u{efa4}"];
        let mut names = BTreeSet::new();
        for text in triples(&parts.map(str::as_bytes)) {
            let text = String::from_utf8(text).unwrap();
            for name in [shown(&text, true), shown(&format!("{text}/"), false)] {
                assert_eq!(stored(&name), text);
                assert!(!name.contains(&0) && !matches!(&name[..], b"" | b"." | b".."));
                assert!(names.insert(name), "{text:?}");
            }
        }
    }

    #[test]
    fn any_bytes_are_a_name() {
        for name in triples(&[b"a", b"%00", b"\xff", b"\xc3", b"\xa4", "\u{efff}".as_bytes()]) {
            assert_eq!(shown(&new_entry(&name, false).unwrap(), false), name);
        }
        assert_eq!(new_entry("ä".as_bytes(), true).unwrap(), "ä/");
        assert_eq!(new_entry(b"%file%a", false), Err(Refusal::Invalid.into()));
    }
}
