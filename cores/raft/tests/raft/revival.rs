//! Groups that go on from their survivors.

use onefold_raft::{Input, NotRevived, Revive, Role, StepError};

use crate::cluster::{Cluster, ELECTION_TICKS, node, nodes};

/// Of five voters only 4 and 5 are left. Both have "a", only 4 has "b", and neither has "c".
fn two_survivors() -> Cluster {
    let mut cluster = Cluster::new(5);
    cluster.elect(node(1));
    for (command, cut_off_after) in [("a", 5), ("b", 4), ("c", 1)] {
        cluster.propose(node(1), command).expect("a leader");
        cluster.ticks(3);
        cluster.isolate(node(cut_off_after));
    }
    for lost in 1..=3 {
        cluster.crash(node(lost));
    }
    cluster.heal();
    cluster.ticks(4 * ELECTION_TICKS);
    cluster
}

fn order_for(cluster: &Cluster, id: u64) -> Input {
    let positions = [4, 5].map(|survivor| cluster.cores[&node(survivor)].position());
    Input::Revive(Box::new(Revive {
        voters: nodes(&[4, 5]),
        term: positions[0].term.max(positions[1].term).next(),
        last: cluster.cores[&node(id)].position().last,
        committed: positions[0].committed.max(positions[1].committed),
        commands: vec!["first".into()],
    }))
}

#[test]
fn the_survivors_go_on_with_all_that_the_best_of_them_has() {
    let mut cluster = two_survivors();
    let order = order_for(&cluster, 4);
    cluster.step(node(4), order.clone()).expect("it has all that is known");
    // The order outlasts a crash before anybody has heard of it.
    cluster.crash(node(4));
    cluster.start(node(4));
    cluster.ticks(6 * ELECTION_TICKS);
    assert_eq!(cluster.role(node(4)), Role::Leader);
    cluster.propose(node(4), "next").expect("a leader");
    cluster.ticks(3);
    for survivor in [4, 5] {
        assert_eq!(cluster.applied_by(node(survivor)), ["a", "b", "first", "next"]);
        assert_eq!(cluster.membership(node(survivor)).voters, nodes(&[4, 5]));
        let repeated = cluster.step(node(survivor), order.clone());
        assert_eq!(repeated, Err(StepError::NotRevived(NotRevived::Changed)));
    }
}

#[test]
fn a_survivor_that_lacks_a_committed_entry_refuses() {
    let mut cluster = two_survivors();
    let refused = cluster.step(node(5), order_for(&cluster, 5));
    assert_eq!(refused, Err(StepError::NotRevived(NotRevived::Behind)));
    assert_eq!(cluster.membership(node(5)).voters.len(), 5);
}
