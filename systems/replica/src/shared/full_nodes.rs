//! The nodes whose data directories are full, and the groups that can therefore not grow.

use std::collections::BTreeSet;

use onefold_types::NodeId;

/// The full voters of a group if the others that run are no majority; else none.
///
/// A full minority does not stop a group, any more than a dead one: it follows for as long as its reserve lasts.
pub(crate) fn blocking(
    voters: &[NodeId],
    full: &BTreeSet<NodeId>,
    is_down: impl Fn(NodeId) -> bool,
) -> Vec<NodeId> {
    let have_room = voters.iter().filter(|node| !full.contains(node) && !is_down(**node));
    if have_room.count() > voters.len() / 2 {
        return Vec::new();
    }
    voters.iter().copied().filter(|node| full.contains(node)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_grows_while_a_majority_runs_and_has_room() {
        let blocked = |voters: u64, full: &[u64], down: &[u64]| {
            let voters: Vec<_> = (1..=voters).map(NodeId).collect();
            let full = full.iter().copied().map(NodeId).collect();
            let found = blocking(&voters, &full, |node| down.contains(&node.0));
            found.iter().map(|node| node.0).collect::<Vec<_>>()
        };
        assert_eq!(blocked(1, &[1], &[]), [1]);
        assert!(blocked(3, &[1, 4, 5], &[]).is_empty());
        assert_eq!(blocked(3, &[1, 3], &[]), [1, 3]);
        assert_eq!(blocked(3, &[1], &[2]), [1], "deletions need that node");
        assert!(blocked(5, &[1, 2], &[]).is_empty());
        assert!(blocked(3, &[], &[1, 2]).is_empty(), "room is not what it lacks");
    }
}
