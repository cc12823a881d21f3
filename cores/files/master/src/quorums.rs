//! What files survive when the Raft groups that a request needs are counted too.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use onefold_files_api::FilesError;
use onefold_files_api::storage::Tolerance;
use onefold_files_host::Host;
use onefold_types::{Locations, NodeId};

use super::Master;
use super::coding::policy::tolerance;

/// Voters of which a majority is needed. A group has two such sets while its voters change.
pub type Voters = BTreeSet<NodeId>;

/// `of_chunks`, less what would leave some set of voters without a majority among the nodes that `count`.
fn limited(
    of_chunks: Tolerance,
    groups: &[Voters],
    counts: impl Fn(NodeId) -> bool,
    locations: &Locations,
) -> Tolerance {
    let of_group = |voters: &Voters| {
        let left = Vec::from_iter(voters.iter().copied().filter(|node| counts(*node)));
        tolerance(&left, voters.len() / 2 + 1, locations)
    };
    let mut both = groups.iter().map(of_group).fold(of_chunks, Tolerance::and);
    // A code that spans several disks of a node survives those disks, which hold no group.
    let is_within_nodes = of_chunks.disks > of_chunks.nodes;
    if is_within_nodes {
        both.disks = of_chunks.disks;
    }
    both
}

impl<H: Host> Master<H> {
    /// What files survive when all nodes are there, if their chunks survive `of_chunks` and need these groups.
    ///
    /// # Errors
    /// When this node does not lead.
    pub fn promised_with(
        &self,
        of_chunks: Tolerance,
        groups: &[Voters],
    ) -> Result<Tolerance, FilesError> {
        let nodes = self.nodes(self.term()?);
        Ok(limited(of_chunks, groups, |_| true, &nodes.locations))
    }

    /// What they still survive, beside the nodes that are down now.
    ///
    /// # Errors
    /// When this node does not lead.
    pub fn margin_with(
        &self,
        of_chunks: Tolerance,
        groups: &[Voters],
    ) -> Result<Tolerance, FilesError> {
        let nodes = self.nodes(self.term()?);
        Ok(limited(of_chunks, groups, |node| nodes.alive.contains(&node), &nodes.locations))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn voters(nodes: impl IntoIterator<Item = u64>) -> Voters {
        nodes.into_iter().map(NodeId).collect()
    }

    fn of(disks: u32, nodes: u32) -> Tolerance {
        Tolerance::new(disks, nodes, 0, 0)
    }

    #[test]
    fn the_weakest_group_sets_the_number() {
        let anywhere = Locations::default();
        let promised =
            |of_chunks, groups: &[Voters]| limited(of_chunks, groups, |_| true, &anywhere);
        assert_eq!(promised(of(2, 2), &[voters(1..=5), voters(2..=6)]), of(2, 2));
        assert_eq!(promised(of(2, 2), &[voters(1..=5), voters(4..=6)]), of(1, 1));
        assert_eq!(promised(of(2, 2), &[voters(1..=4)]), of(1, 1));
        assert_eq!(promised(of(2, 0), &[voters([1])]), of(2, 0), "one node of six disks");
        let without_first =
            limited(of(2, 2), &[voters(1..=5)], |node| node != NodeId(1), &anywhere);
        assert_eq!(without_first, of(1, 1));
    }

    #[test]
    fn a_zone_with_most_of_the_voters_is_not_survived() {
        let locations = Locations::of(&["a", "a", "a", "b", "b", "c"]);
        let of_chunks = Tolerance::new(2, 2, 1, 1);
        let zones = |group| limited(of_chunks, &[group], |_| true, &locations).zones;
        assert_eq!(zones(voters(2..=6)), 1);
        assert_eq!(zones(voters(1..=5)), 0);
    }
}
