//! Concurrent writes at the leader, at a follower and at a node without a replica.

use futures::future::join_all;
use onefold_kv::{
    Compare, DeleteRangeRequest, Kv, KvError, LeaseId, Operation, OperationResponse, PutRequest,
    RangeRequest, RoutedKv, TxnRequest,
};
use onefold_types::Term;

use crate::cluster::{Cluster, get};

const WRITES: usize = 120;

/// Creates a key as Kubernetes does.
fn create(key: String, value: String) -> TxnRequest {
    TxnRequest {
        compare: vec![Compare::absent(key.clone())],
        success: vec![Operation::Put(PutRequest::new(key.clone(), value))],
        failure: vec![Operation::Range(RangeRequest::key(key))],
    }
}

async fn every_way(cluster: &Cluster) -> [RoutedKv; 3] {
    let leader = cluster.leader().await;
    let follower = cluster.follower().await;
    [cluster.routed_at(leader), cluster.routed_at(follower), cluster.routed()]
}

#[tokio::test]
async fn transactions_and_deletions_share_entries_and_keep_their_own_results() {
    let cluster = Cluster::start(3).await;
    let group = cluster.group(cluster.leader().await);
    for kv in every_way(&cluster).await {
        let before = group.applied();
        // Two clients compete for each key.
        let key = |number: usize| format!("key/{}", number / 2);
        let creations = (0..WRITES).map(|number| kv.txn(create(key(number), number.to_string())));
        let created = join_all(creations).await;
        for (number, response) in created.into_iter().enumerate() {
            let response = response.expect("it is run");
            let found = kv.range(RangeRequest::key(key(number))).await.expect("it is read");
            let record = &found.kvs[0];
            assert_eq!(response.succeeded, record.value == number.to_string());
            assert!(response.header.raft_term > Term::ZERO);
            if let OperationResponse::Range(range) = &response.responses[0] {
                assert_eq!(range.kvs, found.kvs);
            } else {
                assert_eq!(response.header.revision, record.mod_revision);
            }
        }

        let deletions =
            (0..WRITES).map(|number| kv.delete_range(DeleteRangeRequest::key(key(number))));
        let deleted = join_all(deletions).await;
        let count: u64 = deleted.into_iter().map(|done| done.expect("it is run").deleted).sum();
        assert_eq!(count, WRITES as u64 / 2);
        let entries = group.applied().get() - before.get();
        assert!(entries < WRITES as u64 / 2, "{entries} entries");
    }
}

#[tokio::test]
async fn writes_that_a_full_answer_has_left_out_are_executed_once() {
    let cluster = Cluster::start(3).await;
    let ways = every_way(&cluster).await;
    ways[0].put(PutRequest::new("large", vec![7; 600 << 10])).await.expect("it is put");
    let count = Operation::Put(PutRequest::new("counter", ""));
    let read = Operation::Range(RangeRequest::key("large"));
    let request = TxnRequest { success: vec![count, read], ..TxnRequest::default() };
    for kv in &ways {
        for response in join_all((0..5).map(|_| kv.txn(request.clone()))).await {
            assert_eq!(response.expect("it is run").responses.len(), 2);
        }
    }
    let counter = ways[0].range(RangeRequest::key("counter")).await.expect("it is read");
    assert_eq!(counter.kvs[0].version, 15);
}

#[tokio::test]
async fn at_level_3_only_puts_of_a_node_without_a_replica_share_entries() {
    let cluster = Cluster::start(1).await;
    let group = cluster.group(cluster.leader().await);
    let kv = cluster.routed_at_level(3);
    let before = group.applied();
    let put = |number: i64| PutRequest {
        lease: LeaseId(number % 2),
        ..PutRequest::new(number.to_string(), "value")
    };
    let outcomes = join_all((0..40).map(|number| kv.put(put(number)))).await;
    assert!(outcomes[38].is_ok());
    assert_eq!(outcomes[39], Err(KvError::LeaseNotFound { id: LeaseId(1) }));
    assert_eq!(get(&kv, "38").await.expect("it is there"), "value");
    assert!(group.applied().get() - before.get() < 20);

    let before = group.applied();
    join_all((0..10).map(|number| kv.txn(create(format!("key/{number}"), String::new())))).await;
    assert!(group.applied().get() - before.get() >= 10);
}
