//! How versions are protected from being removed ("Locking objects with Object Lock", S3 user guide).

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::{String, ToString};

use onefold_types::Timestamp;
use serde::{Deserialize, Serialize};

use super::attributes::{Value, names};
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

/// Who may end a retention early.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RetentionMode {
    /// Whoever has the right, and asks for it.
    Governance,
    /// Nobody.
    Compliance,
    /// Nobody either. Another store or an administrator's program has chosen this name.
    Unknown(String),
}

impl RetentionMode {
    /// The mode that S3 calls so.
    pub fn named(name: &str) -> Self {
        match name {
            GOVERNANCE => Self::Governance,
            COMPLIANCE => Self::Compliance,
            other => Self::Unknown(other.to_owned()),
        }
    }

    /// Its name in S3.
    pub fn name(&self) -> &str {
        match self {
            Self::Governance => GOVERNANCE,
            Self::Compliance => COMPLIANCE,
            Self::Unknown(name) => name,
        }
    }
}

/// Until when a version cannot be removed.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Retention {
    /// Who may end it early.
    pub mode: RetentionMode,
    /// Its end, in seconds since 1970.
    pub until_s: u64,
}

impl Retention {
    /// From its fields.
    pub fn new(mode: RetentionMode, until_s: u64) -> Self {
        Self { mode, until_s }
    }

    /// The retention of a version, unless it is over.
    pub fn in_force(attributes: &Attributes, now: Timestamp) -> Option<Self> {
        Self::of(attributes).filter(|retention| now.0 / 1000 < retention.until_s)
    }
}

impl Value<2> for Retention {
    const HEADERS: [&'static str; 2] = [MODE_HEADER, UNTIL_HEADER];

    fn decode([mode, until_s]: [&str; 2]) -> Option<Self> {
        Some(Self::new(RetentionMode::named(mode), until_s.parse().ok()?))
    }

    fn encode(self) -> [String; 2] {
        [self.mode.name().to_owned(), self.until_s.to_string()]
    }
}

/// Whether a version is kept until somebody says otherwise.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LegalHold {
    /// It is.
    On,
    /// A hold was lifted, or was declined from the start.
    Off,
}

impl LegalHold {
    /// Its name in S3.
    pub const fn name(self) -> &'static str {
        match self {
            Self::On => ON,
            Self::Off => "OFF",
        }
    }
}

impl Value<1> for LegalHold {
    const HEADERS: [&'static str; 1] = [HOLD_HEADER];

    fn decode([text]: [&str; 1]) -> Option<Self> {
        Some(if text == ON { Self::On } else { Self::Off })
    }

    fn encode(self) -> [String; 1] {
        [self.name().to_owned()]
    }
}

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
    if LegalHold::of(attributes) == Some(LegalHold::On) {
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

    /// The retention of a version that is made now.
    #[doc(hidden)]
    pub fn retention(&self, now: Timestamp) -> Retention {
        Retention::new(RetentionMode::named(&self.mode), now.0 / 1000 + self.days_long() * DAY_S)
    }

    /// The headers of a version that is made now.
    pub fn headers(&self, now: Timestamp) -> [(String, String); 2] {
        let [mode, until_s] = self.retention(now).encode();
        [(MODE_HEADER.to_owned(), mode), (UNTIL_HEADER.to_owned(), until_s)]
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
    if let Some(default) = lock.default {
        default.retention(now).store(attributes);
    }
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
