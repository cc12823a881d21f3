//! How versions are protected from being removed ("Locking objects with Object Lock", S3 user guide).

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::{String, ToString};

use onefold_types::Timestamp;
use serde::{Deserialize, Serialize};

use super::attributes::names;
use super::{Attributes, FilesError};

const DAY_S: u64 = 24 * 60 * 60;

/// The header with the mode of a retention.
pub const MODE_HEADER: &str = names::LOCK_MODE;
/// The header with the end of a retention, in seconds since the epoch.
pub const UNTIL_HEADER: &str = names::LOCK_UNTIL;
/// The header that says whether there is a legal hold.
pub const HOLD_HEADER: &str = names::LEGAL_HOLD;
/// Nobody ends the retention early.
pub const COMPLIANCE: &str = "COMPLIANCE";
/// Who asks for it may end the retention early.
pub const GOVERNANCE: &str = "GOVERNANCE";
/// There is a legal hold.
pub const ON: &str = "ON";

/// Mode and end, in seconds since the epoch, of a retention that is not over.
pub fn retention(attributes: &Attributes, now: Timestamp) -> Option<(&str, u64)> {
    let mode = attributes.headers.get(MODE_HEADER)?;
    let until_s = attributes.headers.get(UNTIL_HEADER)?.parse().ok()?;
    (now.0 / 1000 < until_s).then_some((mode.as_str(), until_s))
}

/// Whether a version has a retention whose end cannot be read.
#[doc(hidden)]
pub fn is_damaged(attributes: &Attributes) -> bool {
    let Some(until) = attributes.headers.get(UNTIL_HEADER) else { return false };
    attributes.headers.contains_key(MODE_HEADER) && until.parse::<u64>().is_err()
}

/// Why a version cannot be removed now, if it cannot.
pub fn reason(attributes: &Attributes, now: Timestamp, bypass: bool) -> Option<String> {
    if attributes.headers.get(HOLD_HEADER).is_some_and(|hold| hold == ON) {
        return Some("it is under a legal hold".to_owned());
    }
    let (mode, until_s) = retention(attributes, now)?;
    if mode == GOVERNANCE && bypass {
        return None;
    }
    Some(format!("its retention in {mode} mode ends at second {until_s} of the epoch"))
}

/// What a bucket whose versions can be locked says of new ones: the content, in JSON, of
/// [`Setting::ObjectLock`](super::Setting::ObjectLock).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketLock {
    /// How long a version is kept whose writer asks for nothing else.
    pub default: Option<DefaultLock>,
}

/// The retention that new versions get, of days or of years.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DefaultLock {
    /// [`GOVERNANCE`] or [`COMPLIANCE`].
    pub mode: String,
    /// Its length in days.
    pub days: Option<i32>,
    /// Its length in years of 365 days.
    pub years: Option<i32>,
}

impl DefaultLock {
    /// Its length.
    pub fn days_long(&self) -> u64 {
        let days = self.days.map(i64::from).or(self.years.map(|years| i64::from(years) * 365));
        days.and_then(|days| u64::try_from(days).ok()).unwrap_or_default()
    }

    /// The headers of a version that is made now.
    pub fn headers(&self, now: Timestamp) -> [(String, String); 2] {
        let until_s = now.0 / 1000 + self.days_long() * DAY_S;
        [(MODE_HEADER, self.mode.clone()), (UNTIL_HEADER, until_s.to_string())]
            .map(|(name, value)| (name.to_owned(), value))
    }
}

/// Gives a new version the retention of its bucket, unless it has one of its own.
///
/// # Errors
/// `Internal` when the bucket's setting cannot be read: what should be locked must not be stored
/// unlocked.
#[doc(hidden)]
pub fn apply_default(
    attributes: &mut Attributes,
    setting: &[u8],
    now: Timestamp,
) -> Result<(), FilesError> {
    if attributes.headers.contains_key(MODE_HEADER) {
        return Ok(());
    }
    let lock: BucketLock = serde_json::from_slice(setting).map_err(|error| {
        let reason = format!("the bucket's object lock is damaged, set it again: {error}");
        FilesError::Internal { reason }
    })?;
    attributes.headers.extend(lock.default.iter().flat_map(|default| default.headers(now)));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_locks_what_is_not_locked_already() {
        let setting = br#"{"default":{"mode":"GOVERNANCE","days":2,"years":null}}"#;
        let mut attributes = Attributes::default();
        apply_default(&mut attributes, setting, Timestamp(5000)).unwrap();
        assert_eq!(retention(&attributes, Timestamp(5000)), Some((GOVERNANCE, 5 + 2 * DAY_S)));
        apply_default(&mut attributes, setting, Timestamp(9000)).unwrap();
        assert_eq!(retention(&attributes, Timestamp(9000)), Some((GOVERNANCE, 5 + 2 * DAY_S)));
        let mut attributes = Attributes::default();
        apply_default(&mut attributes, br#"{"default":null}"#, Timestamp(5000)).unwrap();
        assert_eq!(attributes, Attributes::default());
        assert!(apply_default(&mut attributes, b"{", Timestamp(5000)).is_err());
    }
}
