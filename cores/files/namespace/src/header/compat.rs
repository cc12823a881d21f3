//! Attributes as release 0.3.0 takes them: it uses what it can read, and defaults for the rest.
//!
//! So is every header read that lacks the mark of level 4. Below that level, commands must read damaged ones so too.
//! Replicas compare a hash of their changes, also with those of 0.3.0, and replay logs that it has written. At every
//! level this decides the inode number of a damaged file, so that reads and commands agree on it.

use onefold_files_api::Attributes;
use onefold_files_api::mount::Posix;

use super::{Damaged, Header, History};

/// What 0.3.0 makes of the header of a record, whether that is damaged or not.
pub(crate) fn header_or_remains(attributes: &Attributes) -> Option<Header> {
    Header::of(attributes).unwrap_or_else(remains)
}

/// What 0.3.0 makes of a damaged header.
pub(crate) fn remains(Damaged(text): Damaged<'_>) -> Option<Header> {
    as_released(text)
}

/// What 0.3.0 makes of any text.
pub(super) fn as_released(text: &str) -> Option<Header> {
    let mut words = text.split(' ');
    let number = |word: Option<&str>| u64::from_str_radix(word?, 16).ok();
    let salt = number(words.next())?;
    let posix = Posix {
        mode: u32::from_str_radix(words.next()?, 8).ok()?,
        uid: words.next()?.parse().ok(),
        gid: words.next()?.parse().ok(),
        rdev: words.next()?.parse().ok()?,
        atime: words.next()?.parse().ok()?,
        mtime: words.next()?.parse().ok()?,
        ctime: words.next()?.parse().ok()?,
    };
    let history = History::named(words.next()?)?;
    let vacated = number(words.next()).zip(number(words.next()));
    Some(Header { salt, posix, history, vacated })
}
