//! POSIX attributes as headers of a file. They are text, as images and `onefold fs stat` show them.
//!
//! A further attribute is a further header, written from its format level on. Whatever rewrites or carries a record
//! keeps the headers that it does not know.

mod compat;

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_files_api::attributes::{Field, names};
use onefold_files_api::etag::hexadecimal;
use onefold_files_api::mount::{Ino, Nanos, Posix, SECOND, mode};
use onefold_files_api::posix::{MARK, POSIX_HEADER, XATTR_HEADERS};
use onefold_files_api::{Attributes, FilesError};

pub(crate) use self::compat::{header_or_remains, remains};

/// The metadata in which `onefold fs sync` and rclone keep a file's time.
const MTIME: &str = "mtime";

/// Whether [hints](super::hints) lead to an entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum History {
    #[default]
    Created,
    Renamed,
    /// It may have other names.
    Linked,
}

const HISTORIES: [(History, &str); 3] =
    [(History::Created, "created"), (History::Renamed, "renamed"), (History::Linked, "linked")];

impl History {
    pub(crate) fn named(word: &str) -> Option<Self> {
        let (history, _) = HISTORIES.into_iter().find(|(_, name)| *name == word)?;
        Some(history)
    }
}

/// The value of a header that was not written so.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Damaged<'a>(pub(crate) &'a str);

/// The error for the file or directory of this key, if its [`Header`] is damaged. A mount makes `EIO` of it.
pub(crate) fn damaged_attributes(key: &str) -> FilesError {
    // The answers to mounts must stay small.
    let reason = format!(
        "the POSIX attributes of /{key:.1024} in its bucket are damaged; set them with `chmod` in a \
         mount, or replace or remove it"
    );
    FilesError::Internal { reason }
}

/// The same for one of its other headers.
pub(crate) fn damaged_header(key: &str, what: &str) -> FilesError {
    let reason = format!("{what} of /{key} in its bucket is damaged; replace or remove the file");
    FilesError::Internal { reason }
}

/// What a record says of its inode.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Header {
    /// With the hash of its place, this makes the inode number.
    pub(crate) salt: u64,
    pub(crate) posix: Posix,
    pub(crate) history: History,
    /// Of a directory that took its number from a place which it has left: the hash of that place, and the salt of the
    /// next directory there.
    pub(crate) vacated: Option<(u64, u64)>,
}

impl Header {
    /// Nothing for a record that no mount has written.
    pub(crate) fn of(attributes: &Attributes) -> Result<Option<Self>, Damaged<'_>> {
        let Some(text) = attributes.headers.get(POSIX_HEADER) else { return Ok(None) };
        if !text.starts_with(MARK) {
            return Ok(compat::as_released(text));
        }
        Self::parse(text).map(Some).ok_or(Damaged(text))
    }

    fn parse(text: &str) -> Option<Self> {
        let number = |word: &str| u64::from_str_radix(word, 16).ok();
        let id = |word: &str| if word == "-" { Some(None) } else { word.parse().ok().map(Some) };
        let mut words = text.split(' ');
        let salt = number(words.next()?)?;
        let posix = Posix {
            mode: u32::from_str_radix(words.next()?, 8).ok()?,
            uid: id(words.next()?)?,
            gid: id(words.next()?)?,
            rdev: words.next()?.parse().ok()?,
            atime: words.next()?.parse().ok()?,
            mtime: words.next()?.parse().ok()?,
            ctime: words.next()?.parse().ok()?,
        };
        let history = History::named(words.next()?)?;
        let vacated = match words.next() {
            Some(place) => Some((number(place)?, number(words.next()?)?)),
            None => None,
        };
        words.next().is_none().then_some(Self { salt, posix, history, vacated })
    }

    pub(crate) fn store(&self, attributes: &mut Attributes, is_marked: bool) {
        let Posix { mode, uid, gid, rdev, atime, mtime, ctime } = self.posix;
        let [uid, gid] = [uid, gid].map(|id| id.map_or("-".to_owned(), |id| id.to_string()));
        let (salt, (_, history)) = (self.salt, HISTORIES[self.history as usize]);
        let mark = if is_marked { MARK } else { "" };
        let mut text =
            format!("{mark}{salt:x} {mode:o} {uid} {gid} {rdev} {atime} {mtime} {ctime} {history}");
        text.extend(self.vacated.map(|(place, next)| format!(" {place:x} {next:x}")));
        attributes.headers.insert(POSIX_HEADER.to_owned(), text);
    }
}

/// The time that a file had before it was stored. Users write this metadata, so other text is no damage.
pub(crate) fn metadata_time(attributes: &Attributes) -> Option<Nanos> {
    let text = attributes.metadata.get(MTIME)?;
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    let nanos: u32 = format!("{fraction:0<9.9}").parse().ok()?;
    let sign = if text.starts_with('-') { -1 } else { 1 };
    Some(Nanos::from(seconds.parse::<i64>().ok()?) * SECOND + sign * Nanos::from(nanos))
}

pub(crate) fn set_metadata_time(attributes: &mut Attributes, time: Nanos) {
    let sign = if time < 0 { "-" } else { "" };
    let text = format!("{sign}{}.{:09}", (time / SECOND).abs(), (time % SECOND).abs());
    attributes.metadata.insert(MTIME.to_owned(), text);
}

pub(crate) fn former_number(attributes: &Attributes) -> Result<Option<Ino>, Damaged<'_>> {
    let Some(text) = attributes.headers.get(names::FORMER_INODE) else { return Ok(None) };
    let number = u64::from_str_radix(text, 16).map_err(|_| Damaged(text))?;
    Ok(Some(Ino(number)))
}

pub(crate) fn set_former_number(attributes: &mut Attributes, ino: Ino) {
    attributes.headers.insert(names::FORMER_INODE.to_owned(), format!("{:x}", ino.0));
}

fn xattr_header(name: &[u8]) -> String {
    [XATTR_HEADERS, &hexadecimal(name)].concat()
}

pub(crate) fn has_xattr(attributes: &Attributes, name: &[u8]) -> bool {
    attributes.headers.contains_key(&xattr_header(name))
}

/// Sets an extended attribute, or removes it.
pub(crate) fn store_xattr(attributes: &mut Attributes, name: &[u8], value: Option<&[u8]>) {
    attributes.apply(Vec::from([(xattr_header(name), value.map(hexadecimal))]));
}

pub(crate) fn has_xattrs(attributes: &Attributes) -> bool {
    attributes.has(Field::Xattrs)
}

/// The names and values of the extended attributes. A header that is not hexadecimal is a program's, and none of them.
pub(crate) fn xattrs(attributes: &Attributes) -> Vec<(Bytes, Bytes)> {
    let mut xattrs = Vec::new();
    for (header, value) in &attributes.headers {
        if let Some(name) = header.strip_prefix(XATTR_HEADERS)
            && let Some(name) = from_hexadecimal(name)
            && let Some(value) = from_hexadecimal(value)
        {
            xattrs.push((name, value));
        }
    }
    xattrs
}

fn from_hexadecimal(text: &str) -> Option<Bytes> {
    let byte = |at: usize| u8::from_str_radix(text.get(at..at + 2)?, 16).ok();
    (0..text.len()).step_by(2).map(byte).collect()
}

pub(crate) fn may_be_linked(attributes: &Attributes) -> bool {
    header_or_remains(attributes).is_some_and(|header| header.history == History::Linked)
}

/// What a marker adds to the number of its directory, and so to those of all files below.
pub(crate) fn directory_salt(marker: &Attributes) -> Option<u64> {
    let header = header_or_remains(marker).filter(|header| header.posix.is(mode::DIRECTORY));
    header.map(|header| header.salt)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_header_has_its_format() {
        let posix = Posix {
            mode: 0o40755,
            uid: Some(7),
            gid: None,
            rdev: 0,
            atime: -1,
            mtime: 2,
            ctime: 3,
        };
        let header = Header { salt: 255, posix, history: History::Renamed, vacated: Some((16, 1)) };
        let mut attributes = Attributes::default();
        header.store(&mut attributes, false);
        assert_eq!(attributes.headers[POSIX_HEADER], "ff 40755 7 - 0 -1 2 3 renamed 10 1");
        assert_eq!(Header::of(&attributes), Ok(Some(header)));
        header.store(&mut attributes, true);
        assert_eq!(attributes.headers[POSIX_HEADER], "+0ff 40755 7 - 0 -1 2 3 renamed 10 1");
        assert_eq!(Header::of(&attributes), Ok(Some(header)));
        assert_eq!(onefold_files_api::posix::mode_of(&attributes), Some(posix.mode));

        // One bucket can be restored into a cluster that has nodes of 0.3.0.
        let header = Header { salt: u64::MAX, ..header };
        header.store(&mut attributes, true);
        assert_eq!(compat::as_released(&attributes.headers[POSIX_HEADER]), Some(header));
    }

    #[test]
    fn any_other_text_is_damaged_only_behind_the_mark() {
        let mut attributes = Attributes::default();
        assert_eq!(Header::of(&attributes), Ok(None));
        for text in [
            "",
            "ff 100600 7",
            "ff 100600 x 7 0 1 2 3 created",
            "ff 100600 7 7 0 1 2 3 made",
            "ff 40700 7 7 0 1 2 3 renamed 10",
            "ff 40700 7 7 0 1 2 3 renamed 10 1 more",
        ] {
            attributes.headers.insert(POSIX_HEADER.to_owned(), text.to_owned());
            assert!(Header::of(&attributes).is_ok(), "{text}");
            let marked = format!("{MARK}{text}");
            attributes.headers.insert(POSIX_HEADER.to_owned(), marked.clone());
            assert_eq!(Header::of(&attributes), Err(Damaged(&marked)));
        }
        attributes.headers.insert(xattr_header(b"user.a"), "6".to_owned());
        assert!(xattrs(&attributes).is_empty());
    }

    #[test]
    fn times_in_metadata_are_those_of_rclone() {
        let mut attributes = Attributes::default();
        for time in [0, -1, 17 * SECOND + 5, -3 * SECOND - 5] {
            set_metadata_time(&mut attributes, time);
            assert_eq!(metadata_time(&attributes), Some(time));
        }
        for (text, time) in
            [("2", Some(2 * SECOND)), ("0.5", Some(SECOND / 2)), ("1.ä", None), ("", None)]
        {
            attributes.metadata.insert(MTIME.to_owned(), text.to_owned());
            assert_eq!(metadata_time(&attributes), time);
        }
    }
}
