//! Every loss that a cluster claims to survive leaves a majority in every group that a request needs.

use super::*;
use crate::catalog::change;
use crate::placement::ChosenReplicas;

/// The nodes whose loss the storage setting `auto` claims to survive.
fn claimed(nodes: u64) -> usize {
    if nodes < 9 { 2 } else { 3 }
}

impl Cluster {
    /// Five nodes as release 0.3.0 leaves them, with groups of the namespace on three, in these zones by turns.
    fn upgraded(zones: &[&str]) -> Self {
        let mut cluster = Self::new(3, 0);
        for founder in 1..=3 {
            cluster.stand(founder, zones);
        }
        for _ in 0..3 {
            let founders = set(&[1, 2, 3]);
            let added = change::add_namespace_group(&cluster.catalog, 3, &founders).unwrap();
            let group = cluster.catalog.apply(added).unwrap();
            cluster
                .catalog
                .apply(change::activate(&cluster.catalog, &format!("{group}"), group).unwrap());
            cluster.world.placed.insert(group, founders.clone());
            cluster.world.hosted += 1;
            let members = voters(&[1, 2, 3]);
            cluster.groups.insert(
                group,
                Group { leader: NodeId(1), term: Term(1), commit: 1, members, data: founders },
            );
        }
        cluster.observed.replicas = Some(ChosenReplicas::default());
        cluster.add(4, zones);
        cluster.add(5, zones);
        cluster.settle();
        cluster
    }

    fn add(&mut self, number: u64, zones: &[&str]) {
        let node = NodeId(number);
        self.world
            .registry
            .all
            .insert(node, NodeRecord::new(node, "h", Some(1), NodeState::Joining));
        self.world.up.insert(node);
        self.stand(number, zones);
    }

    fn stand(&mut self, number: u64, zones: &[&str]) {
        let zone = zones[(number as usize - 1) % zones.len()];
        self.world.registry.all.get_mut(&NodeId(number)).unwrap().location.zone = zone.into();
    }

    fn survives(&self, lost: &BTreeSet<NodeId>) -> bool {
        let keeps_majority =
            |voters: &BTreeSet<NodeId>| 2 * voters.difference(lost).count() > voters.len();
        self.groups.values().all(|group| keeps_majority(&group.members.voters))
    }

    /// Whether it survives the loss of these nodes and of any `count` later ones.
    fn survives_any(&self, count: usize, lost: &BTreeSet<NodeId>) -> bool {
        if count == 0 {
            return self.survives(lost);
        }
        let mut later = self.world.up.iter().filter(|node| Some(*node) > lost.last());
        later.all(|node| self.survives_any(count - 1, &(lost | &[*node].into())))
    }

    fn survives_each(&self, zones: &[&str]) -> bool {
        zones.iter().all(|zone| {
            let within =
                self.world.registry.members().filter(|record| record.location.zone == *zone);
            self.survives(&within.map(|record| record.id).collect())
        })
    }
}

#[test]
#[ignore = "slow"]
fn every_claimed_loss_is_survived_while_a_cluster_grows_to_24_nodes() {
    for zones in [&["a"][..], &["a", "b", "c"], &["a", "b", "c", "d"]] {
        let mut cluster = Cluster::upgraded(zones);
        for nodes in 6..=24 {
            cluster.add(nodes, zones);
            for _ in 0..10 {
                cluster.run(1);
                assert!(
                    cluster.survives_any(claimed(nodes - 1), &BTreeSet::new()),
                    "node {nodes} lowers it"
                );
            }
            cluster.settle();
            assert!(
                cluster.survives_any(claimed(nodes), &BTreeSet::new()),
                "{nodes} nodes in {zones:?}"
            );
            assert!(zones.len() == 1 || cluster.survives_each(zones), "{nodes} nodes in {zones:?}");
        }
    }
}

#[test]
fn more_voters_never_give_one_zone_the_majority() {
    let zones = ["a", "b", "c", "a", "b", "a", "a", "a", "a"];
    let mut cluster = Cluster::upgraded(&zones);
    for node in 6..=9 {
        cluster.add(node, &zones);
    }
    cluster.settle();
    assert!(cluster.survives_each(&zones) && cluster.survives_any(2, &BTreeSet::new()));
}

#[test]
fn groups_follow_a_code_with_more_parity_as_far_as_there_are_nodes() {
    let mut cluster = Cluster::upgraded(&["a"]);
    cluster.observed.replicas = Some(ChosenReplicas { parity: 4, ..ChosenReplicas::default() });
    for (nodes, survived) in [(6, 2), (7, 3), (8, 3), (9, 4), (10, 4)] {
        cluster.add(nodes, &["a"]);
        cluster.settle();
        assert!(cluster.survives_any(survived, &BTreeSet::new()), "{nodes} nodes");
    }
}

#[test]
fn an_operator_chooses_fewer_replicas_for_the_namespace_alone() {
    let mut cluster = Cluster::upgraded(&["a"]);
    cluster.add(6, &["a"]);
    cluster.observed.replicas =
        Some(ChosenReplicas { namespace: Some(3), ..ChosenReplicas::default() });
    cluster.settle();
    let counts = Vec::from_iter(cluster.groups.values().map(|group| group.members.voters.len()));
    assert_eq!(counts, [5, 5, 5, 3, 3, 3]);
}
