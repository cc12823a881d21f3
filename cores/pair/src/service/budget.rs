//! How long a program may compute in one entry, and the real time that passes meanwhile.
//!
//! Only the primary looks at a clock. Its readings are in the entry, and so is a fault that it has found. A replica that
//! repeats the entry therefore needs no limit, and its program sees the same times.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::sync::atomic::AtomicBool;

use super::program::Finding;

/// The reason of the fault with which a program leaves an entry that is [interrupted](Budget::Time::interrupt).
pub const INTERRUPTED: &str = "the service moves to another node";

/// What ends a program that does not return.
#[derive(Clone, Debug, Default)]
pub enum Budget {
    /// A fixed number of instructions, which the replicas of release 0.4.0 count too.
    #[default]
    Fuel,
    /// Real time. Of format level 5.
    Time {
        /// How long the program may compute without waiting for anything.
        limit_ms: u64,
        /// Once another thread sets this, the entry is given up without a trace.
        interrupt: Option<Arc<AtomicBool>>,
    },
    /// Nothing: the entry has been run to its end before.
    Repetition,
}

/// The time of one step of a process.
#[derive(Clone, Debug, Default)]
pub struct Timing {
    /// What ends the step.
    pub budget: Budget,
    /// Microseconds since the step began, for each reading of the real clock. A repetition is given them.
    pub readings: Vec<u64>,
}

impl Timing {
    /// The timing that repeats a step with these readings.
    pub const fn repeating(readings: Vec<u64>) -> Self {
        Self { budget: Budget::Repetition, readings }
    }

    /// The readings as an entry has them.
    pub(super) fn to_finding(&self) -> Finding {
        let encoded = postcard::to_allocvec(&self.readings).expect("numbers can be encoded");
        Finding::Found(encoded.into())
    }

    pub(super) fn from_finding(finding: Option<Finding>) -> Self {
        let Some(Finding::Found(encoded)) = finding else { return Self::repeating(Vec::new()) };
        Self::repeating(postcard::from_bytes(&encoded).unwrap_or_default())
    }
}
