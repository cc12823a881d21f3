//! What the clients of the mounts did and saw in one round.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher};
use std::ops::Range;

use onefold_checker::history::Nanos;
use serde::Serialize;

/// When a write is synced that failed, or whose process was killed. It may take effect at any time.
pub const NEVER: Nanos = Nanos::MAX;

/// The value of a hole, and of what lies behind the end of a file.
pub const EMPTY: u64 = 0;

/// The value of a saved file whose bytes are not those of one write.
pub const GARBLED: u64 = u64::MAX;

#[derive(Clone, Debug, Serialize)]
pub struct Write {
    pub value: u64,
    /// Who made it, and how.
    pub by: String,
    /// It went through a mapping, so the kernel may also have written back what the page had before.
    pub is_mapped: bool,
    pub called: Nanos,
    /// When it was known to be durable.
    pub synced: Nanos,
}

#[derive(Clone, Debug, Serialize)]
pub struct Read {
    pub value: u64,
    pub by: String,
    /// From before the file was opened.
    pub during: Range<Nanos>,
}

/// A page, or a file that is replaced as a whole. It begins [empty](EMPTY).
#[derive(Default, Serialize)]
pub struct Register {
    pub writes: Vec<Write>,
    pub reads: Vec<Read>,
}

/// A read of a log up to its end.
#[derive(Debug, Serialize)]
pub struct Tail {
    pub by: String,
    pub opened: Nanos,
    pub range: Range<usize>,
    pub digest: u64,
    /// Of the file, after the read.
    pub size: usize,
}

/// A file that records are appended to. The value of a write is the number of its payload.
#[derive(Default, Serialize)]
pub struct Log {
    pub writes: Vec<Write>,
    pub tails: Vec<Tail>,
    /// When all clients had ended.
    #[serde(skip)]
    pub content: Vec<u8>,
}

/// A file with a number that the holder of its lock raises.
#[derive(Default, Serialize)]
pub struct Counter {
    /// The values that were synced.
    pub raised_to: Vec<u64>,
    /// What each mount read under the lock when all clients had ended; nothing if it did not get the lock.
    pub last: Vec<Option<u64>>,
}

/// The maps go by the names of files.
#[derive(Default, Serialize)]
pub struct History {
    pub tables: BTreeSet<String>,
    /// The files of the exclusive mount, the oldest first. Each is a register.
    pub built: Vec<String>,
    pub registers: BTreeMap<String, Register>,
    pub logs: BTreeMap<String, Log>,
    pub counters: BTreeMap<String, Counter>,
    /// Errors that no fault explains.
    pub refusals: Vec<String>,
    /// Processes that outlasted SIGKILL.
    pub survivors: Vec<String>,
    /// Mounts that ended by themselves, or could not be started again.
    pub outages: Vec<String>,
    /// For the report.
    pub counts: BTreeMap<&'static str, usize>,
}

impl History {
    pub fn register(&mut self, name: &str) -> &mut Register {
        self.registers.entry(name.to_owned()).or_default()
    }

    pub fn log(&mut self, name: &str) -> &mut Log {
        self.logs.entry(name.to_owned()).or_default()
    }

    pub fn counter(&mut self, name: &str) -> &mut Counter {
        self.counters.entry(name.to_owned()).or_default()
    }

    pub fn count(&mut self, what: &'static str) {
        *self.counts.entry(what).or_default() += 1;
    }

    /// Notes how a kill went.
    pub fn note_kill(&mut self, killed: anyhow::Result<()>) {
        if let Err(error) = killed {
            self.survivors.push(format!("{error:#}"));
        }
    }
}

pub fn digest(bytes: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(bytes);
    hasher.finish()
}
