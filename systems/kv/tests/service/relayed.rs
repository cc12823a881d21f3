//! Large answers and exports at a node without a replica.

use onefold_kv::testing::{RelayNode, Replica};
use onefold_kv::{
    CompactRequest, Event, Export, KeyValue, Kv, Operation, OperationResponse, PutRequest,
    RangeRequest, SortOrder, SortTarget, TxnRequest,
};
use onefold_types::Revision;

use crate::cluster::put;

fn always(success: Vec<Operation>) -> TxnRequest {
    TxnRequest { success, ..TxnRequest::default() }
}

async fn compact(kv: &dyn Kv, revision: Revision) {
    kv.compact(CompactRequest { revision, physical: false }).await.expect("it is compacted");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_answers_are_those_of_a_holder_in_any_order_and_beside_compactions() {
    let folder = tempfile::tempdir().expect("a folder for the test");
    let replica = Replica::alone(folder.path()).await;
    let relay = RelayNode::start(&replica).await;
    for number in 0..9_u8 {
        let request = PutRequest::new(format!("big/{number}"), vec![number; 1 << 20]);
        replica.kv.put(request).await.expect("it is put");
    }
    let all = RangeRequest::prefix("big/");
    let sorted = RangeRequest {
        sort_order: SortOrder::Descend,
        sort_target: SortTarget::Mod,
        ..all.clone()
    };
    let wanted = replica.kv.range(sorted.clone()).await.expect("it is read");
    assert!(relay.kv.range(sorted.clone()).await == Ok(wanted));

    // More than a holder reads at its first try, too.
    let inner = always(vec![Operation::Range(sorted), Operation::Range(RangeRequest::key("none"))]);
    let txn = always(vec![Operation::Txn(inner), Operation::Range(all.clone())]);
    let wanted = replica.kv.txn(txn.clone()).await.expect("a holder answers it");
    let OperationResponse::Range(last) = &wanted.responses[1] else { panic!("it was a range") };
    assert_eq!(last.kvs.len(), 9);
    assert!(relay.kv.txn(txn).await == Ok(wanted));

    let holder = replica.kv.clone();
    let compacting = tokio::spawn(async move {
        loop {
            let revision = put(&holder, "busy", "").await;
            compact(&holder, revision).await;
        }
    });
    for _ in 0..3 {
        let found = relay.kv.range(all.clone()).await.expect("the present is never compacted");
        assert_eq!(found.kvs.len(), 9);
    }
    assert!(!compacting.is_finished());
    compacting.abort();
}

async fn records(kv: &dyn Kv) -> (Vec<KeyValue>, Vec<(u32, Event)>) {
    let export: Export = kv.export().await.expect("it is opened");
    let reading = tokio::task::spawn_blocking(move || {
        let settled: Result<Vec<_>, _> = export.settled().collect();
        let events: Result<Vec<_>, _> = export.events().collect();
        (settled.expect("it is read"), events.expect("it is read"))
    });
    reading.await.expect("it does not panic")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_export_is_that_of_a_holder_and_takes_few_calls() {
    let folder = tempfile::tempdir().expect("a folder for the test");
    let replica = Replica::alone(folder.path()).await;
    let relay = RelayNode::start(&replica).await;
    for batch in 0..4 {
        // Values of this size lie apart, and take a read each.
        let put = |key| Operation::Put(PutRequest::new(format!("{batch}/{key}"), vec![7; 600]));
        let done = replica.kv.txn(always((0..1000).map(put).collect())).await.expect("it is run");
        if batch == 2 {
            compact(&replica.kv, done.header.revision).await;
        }
    }
    let wanted = records(&replica.kv).await;
    assert_eq!((wanted.0.len(), wanted.1.len()), (2000, 2000));
    assert!(records(&relay.kv).await == wanted);
    let calls = relay.peers.status().calls_total.get();
    assert!(calls < 400, "{calls} calls for 4,000 records");
}
