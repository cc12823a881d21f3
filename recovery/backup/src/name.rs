//! The name of a backup.

use std::fmt;
use std::str::FromStr;

use jiff::civil::DateTime;
use onefold_types::Timestamp;
use serde::{Deserialize, Serialize};

/// The name of a backup: when it was begun, in UTC, like `20261225T182602.123Z`. Later ones sort later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct BackupName(jiff::Timestamp);

impl BackupName {
    /// For one that begins now, whatever the clock was when the newest began.
    pub(crate) fn after(newest: Option<Self>, now: Option<Timestamp>) -> Self {
        let least = newest.map_or(0, |newest| newest.0.as_millisecond() + 1);
        let now =
            now.and_then(|now| jiff::Timestamp::from_millisecond(now.get().cast_signed()).ok());
        let now = now.unwrap_or_else(jiff::Timestamp::now);
        Self(jiff::Timestamp::from_millisecond(now.as_millisecond().max(least)).unwrap_or(now))
    }

    /// When the backup was begun, as far as its name tells.
    pub(crate) fn began(self) -> Timestamp {
        Timestamp(u64::try_from(self.0.as_millisecond()).unwrap_or(0))
    }
}

impl fmt::Display for BackupName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.strftime("%Y%m%dT%H%M%S%.3fZ").fmt(f)
    }
}

impl FromStr for BackupName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let time = text.strip_suffix('Z').and_then(|time| time.parse::<DateTime>().ok());
        let name = time.and_then(|time| jiff::tz::Offset::UTC.to_timestamp(time).ok()).map(Self);
        name.filter(|name| name.to_string() == text)
            .ok_or("a backup's name is like 20261225T182602.123Z; `onefold backup list` shows them")
    }
}

impl TryFrom<String> for BackupName {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<BackupName> for String {
    fn from(name: BackupName) -> Self {
        name.to_string()
    }
}
