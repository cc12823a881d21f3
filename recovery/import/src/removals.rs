//! Removing what the source no longer has, unless that is so much that the source has more likely lost it.
//!
//! A store that comes back on an empty volume answers as one whose objects were deleted, and the bucket here is
//! then the last copy. So removals wait for the end of their pass, when it is known how many they are.

use std::collections::BTreeSet;

use onefold_copy::{Census, Deletions};

use crate::commit::Pending;

/// Removals that wait in memory. Further ones are left to the next pass.
const WAITING_MAX: usize = 100_000;

/// The removals of one pass.
#[derive(Default)]
pub(crate) struct Removals {
    /// Versions that were here when the pass came to their key.
    pub(crate) present: u64,
    /// Those of them that the source lacks.
    pub(crate) missing: u64,
    /// Each with the size of its version.
    pub(crate) waiting: Vec<(Pending, u64)>,
    /// The sizes of the versions that the source has listed, and that could not be brought.
    unfetched_sizes: BTreeSet<u64>,
}

impl Removals {
    pub(crate) fn note_unfetched(&mut self, size: u64) {
        if self.unfetched_sizes.len() < WAITING_MAX {
            self.unfetched_sizes.insert(size);
        }
    }

    /// Takes back the removals of versions that may be the last copy of an unfetched one, and says how many they are.
    /// A renamed object keeps its size, but not always its ETag.
    pub(crate) fn spare_last_copies(&mut self) -> u64 {
        let before = self.waiting.len();
        let knows_all = self.unfetched_sizes.len() < WAITING_MAX;
        let is_last_copy = |size: &u64| !knows_all || self.unfetched_sizes.contains(size);
        self.waiting.retain(|(_, size)| *size == 0 || !is_last_copy(size));
        (before - self.waiting.len()) as u64
    }

    pub(crate) fn is_full(&self) -> bool {
        self.waiting.len() >= WAITING_MAX
    }

    /// Whether a person has to confirm them. The source has `listed` so many versions. If an earlier pass has
    /// stopped, `present_then` is what it found here: new objects in the source do not make up for lost ones.
    pub(crate) fn need_confirmation(
        &self,
        deletions: Deletions,
        listed: u64,
        present_then: Option<u64>,
    ) -> bool {
        let target = self.present.min(present_then.unwrap_or(u64::MAX));
        // A stop ends only when most of what was missing is back.
        let is_stopped = present_then.is_some() && deletions == Deletions::UnlessSourceIsEmpty;
        let deletions = if is_stopped { Deletions::UnlessManyOrAll } else { deletions };
        deletions.need_confirmation(Census { source: listed, target, surplus: self.missing })
    }
}

#[cfg(test)]
mod tests {
    use onefold_files::Version;
    use onefold_files::import::{Identity, ImportStep};
    use onefold_types::Timestamp;

    use super::*;

    fn stops(deletions: Deletions, missing: u64, present: u64, present_then: Option<u64>) -> bool {
        let removals = Removals { present, missing, ..Removals::default() };
        removals.need_confirmation(deletions, present - missing, present_then)
    }

    #[test]
    fn the_former_name_of_an_object_that_cannot_be_fetched_stays() {
        let removal = |key: &str, size| {
            let identity = Identity::new(Timestamp(1), None, true);
            ((key.to_owned(), ImportStep::Remove(Version::Null, identity)), size)
        };
        let waiting = vec![removal("renamed", 700), removal("deleted", 800), removal("empty", 0)];
        let mut removals = Removals { waiting, ..Removals::default() };
        removals.note_unfetched(700);
        removals.note_unfetched(0);
        assert_eq!(removals.spare_last_copies(), 1);
        let keys = Vec::from_iter(removals.waiting.iter().map(|((key, _), _)| key.as_str()));
        assert_eq!(keys, ["deleted", "empty"]);
    }

    #[test]
    fn a_source_that_fills_with_other_objects_lifts_no_stop() {
        assert!(stops(Deletions::UnlessManyOrAll, 100, 5000, Some(100)));
        assert!(stops(Deletions::UnlessSourceIsEmpty, 100, 101, Some(100)));
        assert!(!stops(Deletions::UnlessManyOrAll, 3, 5000, Some(100)), "its objects are back");
    }
}
