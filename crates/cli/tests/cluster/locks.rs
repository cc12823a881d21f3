//! `onefold kv lock` and `onefold kv elect`: two holders never overlap.

use onefold_hypervisor::simulated;

use crate::encrypted::site::Site;

fn one_node() -> Site {
    let mut site = Site::new();
    site.start_after("echo $$ >pid", 1, "--tls");
    site.until("grep 'is ready' n1.log");
    site
}

#[simulated]
#[test]
fn a_contender_that_has_lost_its_key_gets_no_turn() {
    one_node().must(
        "keys() { onefold kv get job/ --prefix --keys-only | grep .; }
         onefold kv lock job -- sh -c 'touch held; sleep 5' & until test -e held; do sleep 0.1; done
         first=$(keys); onefold kv lock job -- touch ran & waiter=$!
         until second=$(keys | grep -v $first); do sleep 0.1; done
         onefold kv del $second; fails wait $waiter; test ! -e ran",
    );
}

#[simulated]
#[test]
fn a_command_ends_before_its_lease_can_if_no_node_answers() {
    one_node().must(
        "onefold kv lock job --ttl 3 -- sh -c 'touch held; sleep 3.5; touch outlived' & holder=$!
         until test -e held; do sleep 0.1; done
         kill -STOP $(<pid); fails wait $holder; sleep 4; kill -CONT $(<pid); test ! -e outlived",
    );
}

#[simulated]
#[test]
fn an_observer_sees_each_leader_once() {
    one_node().must(
        "sees() { until grep -q $1 seen; do sleep 0.1; done; }
         touch seen; onefold kv elect post >>seen & observer=$!
         onefold kv elect post ann & first=$!; sees ann
         onefold kv elect post bob & second=$!; sleep 1; absent bob seen
         kill $first; sees bob; kill $second $observer; test $(grep -c ann seen) = 1",
    );
}

#[simulated]
#[test]
fn a_command_gets_the_signal_and_keeps_the_lock_until_it_has_ended() {
    one_node().must(
        "onefold kv lock job -- sh -c 'trap : TERM; touch held; sleep 2; touch ended; exit 5' & holder=$!
         until test -e held; do sleep 0.1; done; sleep 0.5
         kill $holder; onefold kv lock job -- test -e ended; exits 5 5 wait $holder",
    );
}

#[simulated]
#[test]
fn a_command_does_not_outlive_a_holder_that_is_killed() {
    one_node().must(
        "onefold kv lock job -- sh -c 'touch held; sleep 2; touch outlived' & holder=$!
         until test -e held; do sleep 0.1; done; sleep 0.5
         kill -KILL $holder; sleep 3; test ! -e outlived",
    );
}
