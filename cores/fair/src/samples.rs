//! The latest request of each kind at a node, for the [windows](super::Window) of other nodes.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

/// A kind is steady while its requests follow each other within this time. Another node could never learn what is
/// usual for rarer ones, and would narrow its window for each.
const STEADY_GAP: Duration = Duration::from_secs(2);

/// Kinds of requests that are remembered.
const KINDS_MAX: usize = 256;

/// One request that has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample {
    /// How long it was at work.
    pub duration: Duration,
    /// How many requests its tenant had at work or waiting.
    pub own: usize,
}

/// The latest [`Sample`] of each kind `K`. Times are counted from any fixed moment.
#[derive(Debug)]
pub struct LatestSamples<K> {
    kinds: BTreeMap<K, Latest>,
}

#[derive(Debug)]
struct Latest {
    sample: Sample,
    ended_at: Duration,
    is_steady: bool,
}

impl<K> Default for LatestSamples<K> {
    fn default() -> Self {
        Self { kinds: BTreeMap::new() }
    }
}

impl<K: Clone + Ord> LatestSamples<K> {
    /// Takes in a request that has just ended. A new kind is left out while too many others are in use.
    pub fn record(&mut self, now: Duration, kind: K, sample: Sample) {
        if let Some(latest) = self.kinds.get_mut(&kind) {
            let is_steady = now < latest.ended_at + STEADY_GAP;
            *latest = Latest { sample, ended_at: now, is_steady };
            return;
        }
        self.kinds.retain(|_, latest| now < latest.ended_at + STEADY_GAP);
        if self.kinds.len() < KINDS_MAX {
            self.kinds.insert(kind, Latest { sample, ended_at: now, is_steady: false });
        }
    }

    /// Those of steady kinds that ended less than `age_max` ago, the quietest tenants' first.
    pub fn fresh(&self, now: Duration, age_max: Duration) -> Vec<(K, Sample)> {
        let mut samples = Vec::new();
        for (kind, latest) in &self.kinds {
            if latest.is_steady && now < latest.ended_at + age_max {
                samples.push((kind.clone(), latest.sample));
            }
        }
        samples.sort_by_key(|(_, sample)| sample.own);
        samples
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn sample(own: usize) -> Sample {
        Sample { duration: Duration::from_millis(1), own }
    }

    #[test]
    fn only_fresh_samples_of_steady_kinds_are_told_and_the_quietest_first() {
        let mut latest = LatestSamples::default();
        for (second, kind, own) in
            [(0_u32, "rare", 1), (2, "old", 1), (2, "old", 1), (2, "busy", 90), (2, "quiet", 2)]
        {
            latest.record(second * SECOND, kind, sample(own));
        }
        for (kind, own) in [("rare", 1), ("busy", 80), ("quiet", 3)] {
            latest.record(3 * SECOND, kind, sample(own));
        }
        assert_eq!(latest.fresh(3 * SECOND, SECOND), [("quiet", sample(3)), ("busy", sample(80))]);
    }

    #[test]
    fn kinds_are_bounded_and_those_out_of_use_make_room() {
        let mut latest = LatestSamples::default();
        for kind in 0..2 * KINDS_MAX {
            latest.record(Duration::ZERO, kind, sample(1));
        }
        assert_eq!(latest.kinds.len(), KINDS_MAX);
        latest.record(STEADY_GAP, usize::MAX, sample(1));
        assert_eq!(Vec::from_iter(latest.kinds.into_keys()), [usize::MAX]);
    }
}
