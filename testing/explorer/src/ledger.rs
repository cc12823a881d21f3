//! What clients have written, and so what a read may give.
//!
//! Each name has one writer at a time. A write whose answer never came may take effect at any later time.

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bytes::Bytes;
use chacha20::ChaCha8Rng;
use rand::{Rng, SeedableRng};

/// A write without an answer is taken to have had its effect, or none, after so long in a cluster that has healed.
const DOUBT_TIME_MAX: Duration = Duration::from_mins(2);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Name {
    Key { keyspace: &'static str, key: String },
    File { bucket: &'static str, key: String },
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Key { keyspace, key } => write!(f, "the key {key} of {keyspace}"),
            Self::File { bucket, key } => write!(f, "/{bucket}/{key}"),
        }
    }
}

/// The bytes of one write. They begin with their number, which no other write of the run has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Version {
    number: u64,
    length: usize,
}

impl Version {
    pub(crate) fn bytes(self) -> Bytes {
        let mut bytes = vec![0; self.length];
        ChaCha8Rng::seed_from_u64(self.number).fill_bytes(&mut bytes);
        bytes[..8].copy_from_slice(&self.number.to_le_bytes());
        bytes.into()
    }
}

#[derive(Debug)]
struct Write {
    /// A deletion has none.
    version: Option<Version>,
    began: Instant,
    acknowledged: Option<Instant>,
}

#[derive(Default)]
pub(crate) struct Ledger {
    writes: BTreeMap<Name, Vec<Write>>,
    versions: u64,
    /// Writes that were acknowledged after this moment may be lost, since a person or a disaster went back to it.
    lost_since: Option<Instant>,
}

impl Ledger {
    pub(crate) fn names(&self) -> Vec<Name> {
        self.writes.keys().cloned().collect()
    }

    pub(crate) fn new_version(&mut self, length: usize) -> Version {
        self.versions += 1;
        Version { number: self.versions, length: length.max(8) }
    }

    pub(crate) fn begin_write(&mut self, name: &Name, version: Option<Version>, now: Instant) {
        let write = Write { version, began: now, acknowledged: None };
        self.writes.entry(name.clone()).or_default().push(write);
    }

    /// The last write to the name has succeeded.
    pub(crate) fn acknowledge(&mut self, name: &Name, now: Instant) {
        let last = self.writes.get_mut(name).and_then(|writes| writes.last_mut());
        last.expect("the write has begun").acknowledged = Some(now);
    }

    /// The operator removes a file that was named as lost, whatever its writer is doing.
    pub(crate) fn give_up(&mut self, name: &Name, now: Instant) {
        let removal = Write { version: None, began: now, acknowledged: None };
        self.writes.entry(name.clone()).or_default().insert(0, removal);
    }

    /// From now on until [`settle`](Self::settle), what was acknowledged after `moment` may be lost.
    pub(crate) fn allow_loss_since(&mut self, moment: Instant) {
        self.lost_since = Some(self.lost_since.map_or(moment, |earlier| earlier.min(moment)));
    }

    /// A copy has all that was acknowledged before `moment`, so that has to be there, whatever loss was allowed.
    pub(crate) fn fall_back_to(&mut self, moment: Instant) {
        self.lost_since = Some(moment);
    }

    /// The names that have got new bytes by a write that began after `moment`, and was acknowledged.
    pub(crate) fn written_since(&self, moment: Instant) -> Vec<Name> {
        let is_meant = |write: &Write| {
            write.began > moment && write.version.is_some() && write.acknowledged.is_some()
        };
        let written = self.writes.iter().filter(|(_, writes)| writes.iter().any(is_meant));
        written.map(|(name, _)| name.clone()).collect()
    }

    /// Judges what a read has found, and returns its version.
    pub(crate) fn check(
        &self,
        name: &Name,
        began: Instant,
        found: Option<&[u8]>,
    ) -> anyhow::Result<Option<Version>> {
        let writes = self.writes.get(name).map_or(&[][..], Vec::as_slice);
        let version = found.map(|bytes| version_of(writes, bytes)).transpose();
        let version = version.with_context(|| format!("{name} has bytes that nobody wrote"))?;

        let certain_until = self.lost_since.map_or(began, |moment| moment.min(began));
        let is_certain = |write: &Write| write.acknowledged.is_some_and(|at| at <= certain_until);
        let last_certain = writes.iter().rposition(is_certain);
        let (earlier, later) = writes.split_at(last_certain.unwrap_or(0));
        let mut possible = earlier.iter().filter(|write| write.acknowledged.is_none()).chain(later);
        let is_unwritten = last_certain.is_none() && version.is_none();
        ensure!(
            is_unwritten || possible.any(|write| write.version == version),
            "{name} has lost an acknowledged write: it has {version:?}, and should have {:?}, from {:.1?} before",
            later[0].version,
            later[0].acknowledged.map(|at| began - at),
        );
        Ok(version)
    }

    /// Takes what the judges have read as the state to go on from.
    pub(crate) fn settle(&mut self, found: Vec<(Name, Option<Version>)>, now: Instant) {
        self.lost_since = None;
        for (name, version) in found {
            let writes = self.writes.entry(name).or_default();
            writes
                .retain(|write| write.acknowledged.is_none() && now - write.began < DOUBT_TIME_MAX);
            writes.push(Write { version, began: now, acknowledged: Some(now) });
        }
    }
}

fn version_of(writes: &[Write], bytes: &[u8]) -> anyhow::Result<Version> {
    let number = u64::from_le_bytes(*bytes.first_chunk().context("they are too few")?);
    let mut versions = writes.iter().filter_map(|write| write.version);
    let version = versions.find(|version| version.number == number);
    let version =
        version.with_context(|| format!("write {number} is older, or of another name"))?;
    ensure!(version.bytes() == bytes, "{} bytes begin as {version:?}, and differ", bytes.len());
    Ok(version)
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Story {
        ledger: Ledger,
        name: Name,
        now: Instant,
    }

    impl Story {
        fn new() -> Self {
            let name = Name::File { bucket: "one", key: "a".to_owned() };
            Self { ledger: Ledger::default(), name, now: Instant::now() }
        }

        fn write(&mut self, is_acknowledged: bool) -> Bytes {
            self.now += Duration::from_secs(1);
            let version = self.ledger.new_version(100);
            self.ledger.begin_write(&self.name, Some(version), self.now);
            if is_acknowledged {
                self.ledger.acknowledge(&self.name, self.now);
            }
            version.bytes()
        }

        fn may_read(&self, found: Option<&[u8]>) -> bool {
            self.ledger.check(&self.name, self.now, found).is_ok()
        }
    }

    #[test]
    fn a_read_gives_the_last_acknowledged_write_or_one_in_doubt() {
        let mut story = Story::new();
        let in_doubt = story.write(false);
        assert!(story.may_read(None));
        let replaced = story.write(true);
        let last = story.write(true);
        assert!(story.may_read(Some(&last)) && story.may_read(Some(&in_doubt)));
        assert!(!story.may_read(Some(&replaced)) && !story.may_read(None));
        assert!(!story.may_read(Some(&last[..99])));
    }

    #[test]
    fn a_loss_goes_back_no_further_than_its_moment_and_ends_when_it_is_settled() {
        let mut story = Story::new();
        let oldest = story.write(true);
        let saved = story.write(true);
        story.ledger.allow_loss_since(story.now);
        let lost = story.write(true);
        assert!(story.may_read(Some(&saved)) && story.may_read(Some(&lost)));
        assert!(!story.may_read(Some(&oldest)));

        let version = story.ledger.check(&story.name, story.now, Some(&saved)).unwrap();
        story.ledger.settle(vec![(story.name.clone(), version)], story.now);
        assert!(story.may_read(Some(&saved)) && !story.may_read(Some(&lost)));
    }
}
