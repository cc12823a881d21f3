//! Groups that nodes hold although the catalog has never given their numbers out, since the system group was rolled
//! back or revived.
//!
//! Such a group may have the only copy of its data. A new keyspace with its number would serve that data to a stranger,
//! and once the number is passed, the group counts as deleted. So it is entered into the catalog before either happens.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::ToString;

use onefold_types::{GroupId, NodeId, RECOVERED_PREFIX};

use super::change::Change;
use super::{Catalog, KeyspaceRecord, Refused};
use crate::api::{KeyspaceLimits, KeyspaceState};

/// The replicas that the nodes have reported. It must be older than the catalog that it is compared with.
#[derive(Clone, Debug, Default)]
pub struct HeldGroups {
    /// The nodes on which each group has a voter. A group with only retired replicas has none.
    pub voters: BTreeMap<GroupId, BTreeSet<NodeId>>,
    /// A member that has not answered, and so may hold further groups.
    pub silent: Option<NodeId>,
}

impl HeldGroups {
    /// Whether some node holds a group whose number the catalog has not given out.
    pub fn has_forgotten(&self, catalog: &Catalog) -> bool {
        !self.forgotten(catalog).is_empty()
    }

    /// Enters the forgotten groups into the catalog, keyspaces under a name of their own.
    ///
    /// # Errors
    /// While a silent member may hold a group with a lower number, which would then count as deleted.
    pub fn adopt(&self, catalog: &Catalog) -> Result<Change, Refused> {
        let mut change = Change::none(());
        let mut next = catalog.next_group().get();
        for (number, group) in self.forgotten(catalog) {
            if let Some(node) = self.silent.filter(|_| number > next) {
                return Err(Refused::Forgotten { node });
            }
            next = number + 1;
            change.next = Some(next);
            let name = if group.is_keyspace() {
                format!("{RECOVERED_PREFIX}{number}")
            } else {
                group.to_string()
            };
            let members = self.voters[&group].clone();
            if members.is_empty() || catalog.all.get(&name).is_some() {
                continue;
            }
            change.put.push(KeyspaceRecord {
                name,
                group,
                state: KeyspaceState::Active,
                port: None,
                // No replica may begin as a voter any more.
                founders: BTreeSet::new(),
                members,
                limits: KeyspaceLimits::default(),
            });
        }
        Ok(change)
    }

    /// The forgotten groups by their numbers.
    fn forgotten(&self, catalog: &Catalog) -> BTreeMap<u64, GroupId> {
        let groups = self.voters.keys().copied().filter(|group| group.is_in_catalog());
        let numbered = groups.map(|group| (group.catalog_number(), group));
        numbered.filter(|(number, _)| *number >= catalog.next_group().get()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn held(groups: &[(u64, &[u64])], silent: Option<NodeId>) -> HeldGroups {
        let mut voters = BTreeMap::from([(GroupId::KV, [NodeId(1)].into())]);
        for (group, nodes) in groups {
            voters.insert(GroupId(*group), nodes.iter().copied().map(NodeId).collect());
        }
        HeldGroups { voters, silent }
    }

    #[test]
    fn a_forgotten_keyspace_gets_a_name_and_its_number_is_not_given_again() {
        let mut catalog = Catalog::default();
        let held = held(&[(16, &[6, 7]), (17, &[])], None);
        assert!(held.has_forgotten(&catalog));
        catalog.apply(held.adopt(&catalog).unwrap());

        let record = catalog.of_group(GroupId(16)).unwrap();
        assert_eq!(record.name, "onefold-recovered-16");
        assert_eq!(record.members, [NodeId(6), NodeId(7)].into());
        assert!(catalog.is_gone(GroupId(17)), "its replicas have no data");
        assert_eq!(catalog.next_group(), GroupId(18));
        assert!(held.adopt(&catalog).unwrap().is_empty());
    }

    #[test]
    fn no_number_is_passed_whose_group_a_silent_node_may_hold() {
        let catalog = Catalog::default();
        let node = NodeId(5);
        assert_eq!(
            held(&[(17, &[6])], Some(node)).adopt(&catalog),
            Err(Refused::Forgotten { node })
        );
        assert!(held(&[(16, &[6])], Some(node)).adopt(&catalog).is_ok());
        assert!(held(&[(17, &[6])], None).adopt(&catalog).is_ok());
    }
}
