//! What a data directory remembers of `--force-new-cluster`.

use std::collections::BTreeSet;

use onefold_types::{ClusterId, Feature, NodeId, Timestamp};
use serde::{Deserialize, Serialize};

use super::{DataDir, DataDirError, FORCED_FORMAT, Formed};

/// That part of the identity file.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Forced {
    /// Whether the flag was given at the last start, too. Then it was left in a unit file.
    is_flag_spent: bool,
    /// The cluster that the directory's chunk files name: the one that it belonged to first.
    pub(crate) chunk_cluster: Option<ClusterId>,
    unfinished: Option<Forcing>,
    /// Whether each new cluster has skipped the chunk numbers that its former one may have given.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    skips_chunk_numbers: bool,
}

impl Forced {
    pub(crate) fn is_unused(&self) -> bool {
        *self == Self::default()
    }
}

/// A new cluster whose logs and records may still be those of the former one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forcing {
    /// The cluster that is replaced.
    pub former: ClusterId,
    /// The other nodes of that cluster, as far as this one knew them.
    pub lost: BTreeSet<NodeId>,
    /// When the last command was proposed that this node got.
    pub newest_entry: Timestamp,
}

impl DataDir {
    /// Whether the last start had the flag already.
    pub fn is_force_flag_spent(&self) -> bool {
        self.identity.forced.is_flag_spent
    }

    /// Notes whether this start has the flag. Writes only on a change: a node has to start on a full disk.
    ///
    /// # Errors
    /// When the identity file could not be written.
    pub fn set_force_flag_spent(&mut self, is_spent: bool) -> Result<(), DataDirError> {
        if self.is_force_flag_spent() == is_spent {
            return Ok(());
        }
        self.change(|identity| identity.forced.is_flag_spent = is_spent)
    }

    /// The cluster that the chunk files name, if that is a former one.
    pub fn chunk_cluster(&self) -> Option<ClusterId> {
        self.identity.forced.chunk_cluster
    }

    /// Whether the disks of a former cluster may have other chunks under the numbers of this cluster's.
    pub fn may_reuse_chunk_numbers(&self) -> bool {
        self.chunk_cluster().is_some() && !self.identity.forced.skips_chunk_numbers
    }

    /// What was begun and is not finished.
    pub fn forcing(&self) -> Option<&Forcing> {
        self.identity.forced.unfinished.as_ref()
    }

    /// Makes the directory the only member of a new cluster. From here on there is no way back: every start,
    /// with the flag or without, goes on until [`end_forcing`](Self::end_forcing).
    pub fn begin_forcing(&mut self, formed: Formed, forcing: Forcing) -> Result<(), DataDirError> {
        assert_ne!(formed.cluster, forcing.former, "former members must be refused");
        assert!(formed.member(self.incarnation()).is_some(), "the directory must be a member");
        let skips_chunk_numbers = self.has(Feature::Revival) && !self.may_reuse_chunk_numbers();
        self.change(|identity| {
            identity.format = identity.format.max(FORCED_FORMAT);
            identity.formed = Some(formed);
            identity.forced = Forced {
                is_flag_spent: true,
                chunk_cluster: identity.forced.chunk_cluster.or(Some(forcing.former)),
                unfinished: Some(forcing),
                skips_chunk_numbers,
            };
        })
    }

    /// Notes that logs and records are those of the new cluster.
    pub fn end_forcing(&mut self) -> Result<(), DataDirError> {
        self.change(|identity| identity.forced.unfinished = None)
    }
}

#[cfg(test)]
mod tests {
    use onefold_node_core::registry::Member;

    use super::*;

    fn force(data_dir: &mut DataDir, former: u64) {
        let incarnation = data_dir.incarnation();
        let own = Member { id: NodeId(1), address: "h:1".to_owned(), incarnation };
        let formed = Formed::by(ClusterId(former + 1), vec![own]);
        let forcing = Forcing {
            former: ClusterId(former),
            lost: BTreeSet::new(),
            newest_entry: Timestamp(0),
        };
        data_dir.begin_forcing(formed, forcing).unwrap();
    }

    #[test]
    fn chunk_numbers_may_be_reused_for_good_once_a_cluster_was_forced_below_level_4() {
        for (level, may_reuse) in [(3, true), (4, false)] {
            let folder = tempfile::tempdir().unwrap();
            let mut data_dir = DataDir::open(folder.path()).unwrap();
            data_dir.raise_format(level).unwrap();
            assert!(!data_dir.may_reuse_chunk_numbers());
            force(&mut data_dir, 7);
            assert_eq!(data_dir.may_reuse_chunk_numbers(), may_reuse);
            data_dir.raise_format(4).unwrap();
            force(&mut data_dir, 8);
            assert_eq!(data_dir.may_reuse_chunk_numbers(), may_reuse);
        }
    }
}
