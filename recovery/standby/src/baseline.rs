//! What the last round has left equal in both clusters, and the next one need not read.
//!
//! It is kept in memory only, and not used after a round that failed. So any doubt ends in a comparison of whole listings.

use onefold_image::Alike;
use onefold_image::changes::Positions;
use onefold_image::methods::Stamps;

/// How the buckets of both clusters stood.
#[derive(Default)]
pub(crate) struct Baseline {
    /// Of the primary.
    pub(crate) stamps: Stamps,
    /// Of the primary.
    pub(crate) positions: Positions,
    /// Of the standby. They move between two rounds only if it has lost data, as when a group is revived.
    pub(crate) own_positions: Positions,
}

impl Baseline {
    /// What is still equal, given how both clusters stand at the beginning of the next round.
    pub(crate) fn alike(&self, now: &Self) -> Alike {
        let is_intact = |name: &String| match self.own_positions.get(name) {
            Some(position) => now.own_positions.get(name) == Some(position),
            None => true,
        };
        let mut same = now.stamps.clone();
        same.retain(|name, stamp| self.stamps.get(name) == Some(stamp) && is_intact(name));
        let mut since = self.positions.clone();
        since.retain(|name, _| is_intact(name));
        Alike::Buckets { same: same.into_keys().collect(), since }
    }
}

#[cfg(test)]
mod tests {
    use onefold_files::journal::ChangeCursor;
    use onefold_types::GroupId;

    use super::*;

    fn baseline(stamp: u64, own_epoch: u64) -> Baseline {
        Baseline {
            stamps: [("a".to_owned(), (GroupId(16), stamp))].into(),
            positions: [("a".to_owned(), ChangeCursor::new(1, stamp))].into(),
            own_positions: [("a".to_owned(), ChangeCursor::new(own_epoch, 0))].into(),
        }
    }

    #[test]
    fn a_bucket_that_has_changed_in_the_standby_is_compared_whole() {
        let judge = |now: Baseline| match baseline(5, 1).alike(&now) {
            Alike::Buckets { same, since } => {
                (same.contains("a"), since.get("a").map(|position| position.row))
            }
            Alike::Everything => unreachable!("a baseline judges single buckets"),
        };
        assert_eq!(judge(baseline(5, 1)), (true, Some(5)));
        assert_eq!(judge(baseline(6, 1)), (false, Some(5)));
        assert_eq!(judge(baseline(5, 2)), (false, None));
    }
}
