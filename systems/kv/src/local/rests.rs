//! Caches how many keys remain behind the latest pages of ranges, so that the next page need not count them.

use std::collections::VecDeque;

use onefold_kv_core::store::{RemainingKeys, RemainingKeysCache};
use parking_lot::Mutex;

/// Most lists that are under way at once and all find their count.
const RESTS_MAX: usize = 256;

/// Oldest first.
#[derive(Debug, Default)]
pub(super) struct LatestRests(Mutex<VecDeque<(RemainingKeys, u64)>>);

impl RemainingKeysCache for LatestRests {
    fn count(&self, rest: &RemainingKeys) -> Option<u64> {
        self.0.lock().iter().rev().find(|(known, _)| known == rest).map(|(_, count)| *count)
    }

    fn note(&self, rest: RemainingKeys, count: u64) {
        let mut rests = self.0.lock();
        if rests.len() == RESTS_MAX {
            rests.pop_front();
        }
        rests.push_back((rest, count));
    }
}
