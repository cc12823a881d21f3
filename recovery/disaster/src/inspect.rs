//! Which of some stopped nodes is best to force a new cluster from. Blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use onefold_admin::group_name;
use onefold_node_core::recovery::{Positions, entries_behind, newest};
use onefold_types::{ClusterId, GroupId, LogIndex, NodeId, Term, Timestamp};
use serde::Serialize;

use crate::error::RecoveryError;
use crate::missing::Missing;
use crate::replicas::lacking_common_group;
use crate::stopped::{StoppedNode, StoppedNodes};

/// What some stopped nodes have.
#[derive(Clone, Debug)]
pub struct Inspection {
    /// Their cluster.
    pub cluster: ClusterId,
    /// The best one first: that which lacks the fewest entries and chunks. Those that cannot be forced
    /// come last.
    pub nodes: Vec<Candidate>,
    /// What none of them has.
    pub missing: Missing,
}

/// One of them, compared with the newest that any of them knows.
#[derive(Clone, Debug, Serialize)]
pub struct Candidate {
    /// The node.
    pub node: NodeId,
    /// Its directory.
    pub data_dir: PathBuf,
    /// Why it cannot be forced.
    pub problem: Option<String>,
    /// When the last command was proposed that it got.
    pub newest_entry: Timestamp,
    /// The end of its log in each group whose data it has, by the name of the group or keyspace.
    pub groups: BTreeMap<String, Position>,
    /// Entries that others have and it lacks, in all groups together.
    pub entries_behind: u64,
    /// The other members that it knows. Forcing it alone removes them.
    pub others: BTreeSet<NodeId>,
    /// The keyspaces and files that it lacks.
    pub missing: Missing,
}

/// The last entry of a log. A later term is newer; within a term, a greater index.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Position {
    /// Its term.
    pub term: Term,
    /// Its index.
    pub index: LogIndex,
}

impl StoppedNodes {
    /// Compares the nodes. Names up to `paths_max` files that each one lacks.
    ///
    /// # Errors
    /// When a table or a chunk file cannot be read.
    pub fn inspect(&self, paths_max: usize) -> Result<Inspection, RecoveryError> {
        let mut newest = newest(self.nodes.iter().map(|node| &node.positions));
        // A node that was away may still hold a keyspace that was deleted.
        newest.retain(|group, _| self.name(*group).is_some());
        let compared = self.nodes.iter().map(|node| self.compare(node, &newest, paths_max));
        let mut nodes = compared.collect::<Result<Vec<_>, _>>()?;
        nodes.sort_by_key(|it| {
            (it.problem.is_some(), it.entries_behind + it.missing.chunks, it.node)
        });
        Ok(Inspection { cluster: self.cluster, nodes, missing: self.missing(paths_max)? })
    }

    fn compare(
        &self,
        node: &StoppedNode,
        newest: &Positions,
        paths_max: usize,
    ) -> Result<Candidate, RecoveryError> {
        let problem = match lacking_common_group(&node.positions) {
            _ if node.data_dir.is_removed => Some("it was removed from its cluster".to_owned()),
            _ if node.is_log_damaged => Some("its log is damaged".to_owned()),
            _ if node.tables.is_damaged() => Some("its table is damaged".to_owned()),
            lacking => lacking.map(|group| format!("it lacks the data of the group {group}")),
        };
        let groups = node.positions.iter().filter_map(|(group, &(term, index))| {
            Some((self.name(*group)?, Position { term, index }))
        });
        let (held, chunks) = (node.positions.keys().copied().collect(), [node.chunks()]);
        let members = node.data_dir.formed.members.iter().map(|member| member.id);
        Ok(Candidate {
            node: node.data_dir.node,
            data_dir: node.data_dir.path.clone(),
            problem,
            newest_entry: node.newest_entry,
            groups: groups.collect(),
            entries_behind: entries_behind(&node.positions, newest),
            others: members.filter(|member| *member != node.data_dir.node).collect(),
            missing: Missing::find(&self.catalog, &held, &self.namespace, &chunks, paths_max)?,
        })
    }

    /// What a group is called, if it still exists.
    fn name(&self, group: GroupId) -> Option<String> {
        match group.is_in_catalog() {
            true => self.catalog.of_group(group).map(|record| record.name.clone()),
            false => Some(group_name(group)),
        }
    }
}
