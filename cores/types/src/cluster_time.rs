//! The time of a group, which is two times while its nodes' clocks are in doubt.

use serde::{Deserialize, Serialize};

use crate::Timestamp;

/// What a group takes for the time.
///
/// Usually both times are the same. They differ after the clocks have jumped, or the group was switched off, until
/// the new time has lasted for its [probation](Self::probation_ms). Either may be right meanwhile, so records are
/// dated with the [latest](Self::latest), and nothing expires before the [earliest](Self::earliest) says so.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClusterTime {
    /// The last time that was trusted, plus what has measurably passed since.
    pub steady: Timestamp,
    /// What the clocks of a majority show.
    pub clocks: Timestamp,
    /// Whether the group's time can go back, which it can from level 4 on.
    pub is_reversible: bool,
}

impl ClusterTime {
    /// A difference between the two times up to this is followed without doubt.
    pub const TOLERANCE_MS: u64 = 60_000;
    /// The shortest probation: long enough for NTP to correct a clock that was wrong at boot.
    pub const PROBATION_MS_MIN: u64 = 5 * 60_000;
    /// The longest probation: long enough for a person to notice.
    pub const PROBATION_MS_MAX: u64 = 24 * 3_600_000;

    /// A time of these parts.
    pub fn new(steady: Timestamp, clocks: Timestamp, is_reversible: bool) -> Self {
        Self { steady, clocks, is_reversible }
    }

    /// For how long clocks must run evenly before a difference of this size is trusted. The more it could expire,
    /// the longer: 50 minutes for a week, a day for a year.
    pub fn probation_ms(difference_ms: u64) -> u64 {
        (difference_ms / 200).clamp(Self::PROBATION_MS_MIN, Self::PROBATION_MS_MAX)
    }

    /// It is at least this late. What expires goes by this.
    pub fn earliest(self) -> Timestamp {
        self.steady.min(self.clocks)
    }

    /// It is at most this late. What is written is dated with this.
    pub fn latest(self) -> Timestamp {
        self.steady.max(self.clocks)
    }
}

impl From<Timestamp> for ClusterTime {
    /// A time that is beyond doubt, and never goes back.
    fn from(time: Timestamp) -> Self {
        Self { steady: time, clocks: time, is_reversible: false }
    }
}
