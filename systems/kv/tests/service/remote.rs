//! Clients from outside, while nodes come and go.

use std::sync::Arc;

use onefold_kv::{Kv, KvError, LeaseId, PutRequest, RangeRequest, WatchRequest};
use tokio::time::timeout;

use crate::cluster::{Cluster, LONG, describe, events, get, put};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_write_is_executed_once_while_the_leader_changes() {
    let mut cluster = Cluster::start(3).await;
    let kv = cluster.any();
    let ways: [Arc<dyn Kv>; 2] = [Arc::new(kv.clone()), Arc::new(cluster.routed())];
    let writers: Vec<_> = (0..24)
        .map(|writer| {
            let kv = ways[writer % 2].clone();
            tokio::spawn(async move {
                for _ in 0..40 {
                    let request = PutRequest::new(format!("counter/{writer}"), "");
                    kv.put(request).await.expect("an election fits into a request's time");
                }
            })
        })
        .collect();
    let leader = cluster.leader().await;
    cluster.stop(leader).await;
    cluster.leader().await;
    cluster.restart(leader).await;
    for writer in writers {
        writer.await.expect("all its writes were acknowledged");
    }
    let response = kv.range(RangeRequest::prefix("counter/")).await.expect("it is read");
    let versions: Vec<u64> = response.kvs.iter().map(|kv| kv.version).collect();
    assert_eq!(versions, [40; 24], "no write was lost or done twice");
}

#[tokio::test]
async fn routed_puts_share_entries_and_keep_their_own_revisions_and_refusals() {
    let cluster = Cluster::start(3).await;
    let (kv, group) = (cluster.routed(), cluster.group(cluster.leader().await));
    let before = group.applied();
    let start = |number: i64| {
        let (kv, lease) = (kv.clone(), LeaseId(number % 2));
        let request = PutRequest { lease, ..PutRequest::new(number.to_string(), "") };
        tokio::spawn(async move { kv.put(request).await })
    };
    for (number, put) in Vec::from_iter((0..300).map(start)).into_iter().enumerate() {
        let revision = put.await.unwrap().map(|it| it.header.revision);
        let found = kv.range(RangeRequest::key(number.to_string())).await.unwrap().kvs;
        let stored = found.first().map(|it| it.mod_revision);
        assert_eq!(revision, stored.ok_or(KvError::LeaseNotFound { id: LeaseId(1) }));
        assert_eq!(revision.is_ok(), number % 2 == 0);
    }
    assert!(group.applied().get() - before.get() < 100);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_goes_to_another_node_when_its_own_is_gone() {
    let mut cluster = Cluster::start(3).await;
    let kv = cluster.any();
    put(&kv, "a", "1").await;
    for node in cluster.running() {
        cluster.stop(node).await;
        assert_eq!(get(&kv, "a").await.expect("it is there"), "1", "without {node}");
        cluster.restart(node).await;
        cluster.leader().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clients_watch_survives_each_node_in_turn() {
    let mut cluster = Cluster::start(3).await;
    let kv = cluster.any();
    let mut watcher = kv.watch(WatchRequest::prefix("")).await.expect("it is watched");
    for (round, node) in cluster.running().into_iter().enumerate() {
        put(&kv, "before", &round.to_string()).await;
        cluster.stop(node).await;
        let revision = put(&kv, "after", &round.to_string()).await;
        let heard = describe(&events(&mut watcher, 2).await);
        let before = revision.get() - 1;
        let wanted =
            [format!("{before} put before={round}"), format!("{revision} put after={round}")];
        assert_eq!(heard, wanted);
        cluster.restart(node).await;
        cluster.leader().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_quiet_remote_watcher_catches_up_without_waiting_for_events() {
    let cluster = Cluster::start(1).await;
    let kv = cluster.any();
    let mut watcher = kv.watch(WatchRequest::prefix("quiet")).await.expect("it is watched");
    let revision = put(&kv, "other", "1").await;
    while watcher.next_revision() <= revision {
        let batch = timeout(LONG, watcher.catch_up()).await.expect("it waits for no event");
        assert_eq!(batch.expect("it is answered").events, []);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_a_replica_passes_on_what_clients_ask_while_nodes_are_lost() {
    let mut cluster = Cluster::start(3).await;
    let kv = Cluster::client_at(cluster.outsider().await);
    let mut watcher = kv.watch(WatchRequest::prefix("")).await.expect("it is watched");
    for (round, node) in cluster.running().into_iter().enumerate() {
        cluster.stop(node).await;
        let revision = put(&kv, "key", &round.to_string()).await;
        assert_eq!(get(&kv, "key").await.expect("it is there"), round.to_string());
        let heard = describe(&events(&mut watcher, 1).await);
        assert_eq!(heard, [format!("{revision} put key={round}")]);
        cluster.restart(node).await;
        cluster.leader().await;
    }
    let response = kv.range(RangeRequest::key("key")).await.expect("it is read");
    assert_eq!(response.kvs[0].version, 3, "no write was lost or done twice");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_follower_reads_at_the_leader_and_its_local_reads_never_show_less() {
    let mut cluster = Cluster::start(3).await;
    let (leader, slow) = (cluster.leader().await, cluster.follower().await);
    assert_eq!(cluster.group(slow).faster_leader(), None);
    cluster.set_slow(slow);
    assert_eq!(cluster.group(slow).faster_leader(), Some(leader));

    let reader = cluster.kv(slow);
    for round in 0..20 {
        let value = round.to_string();
        let revision = put(&cluster.kv(leader), "key", &value).await;
        assert_eq!(get(&reader, "key").await, Some(value.into()));
        let local = RangeRequest { serializable: true, ..RangeRequest::key("key") };
        assert!(reader.range(local).await.unwrap().header.revision >= revision);
    }

    cluster.stop(leader).await;
    assert_eq!(get(&reader, "key").await, Some("19".into()));
}
