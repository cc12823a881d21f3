//! Writes that share an entry of the log.

use super::*;
use crate::store::batch::{BATCH_ANSWER_BYTES, BATCHED_WRITE_BYTES_MAX};
use crate::store::{WriteBatch, WriteRequest};
use crate::{Compare, LeaseId, Operation};

fn create(key: &'static str) -> TxnRequest {
    TxnRequest {
        compare: vec![Compare::absent(key)],
        success: vec![Operation::Put(PutRequest::new(key, "created"))],
        failure: vec![Operation::Range(RangeRequest::key(key))],
    }
}

fn trusted(writes: Vec<WriteRequest>) -> WriteBatch {
    WriteBatch(writes.into_iter().map(|write| (Caller::Trusted, write)).collect())
}

#[test]
fn a_batch_does_and_answers_what_its_writes_do_one_by_one() {
    let writes = vec![
        WriteRequest::Txn(create("a")),
        WriteRequest::Txn(create("a")),
        WriteRequest::Put(PutRequest { lease: LeaseId(7), ..PutRequest::new("b", "refused") }),
        WriteRequest::Put(PutRequest { prev_kv: true, ..PutRequest::new("a", "second") }),
        WriteRequest::Put(PutRequest::new("", "no key")),
        WriteRequest::DeleteRange(DeleteRangeRequest::key("none")),
        WriteRequest::DeleteRange(DeleteRangeRequest::key("a")),
        WriteRequest::Txn(create("a")),
    ];
    let mut single = Fixture::new();
    let wanted: Vec<Outcome> =
        writes.iter().map(|write| single.apply(&write.clone().command())).collect();
    assert_eq!(wanted.iter().filter(|outcome| outcome.is_err()).count(), 2);

    let mut batched = Fixture::new();
    let (header, outcomes) = batched.write(trusted(writes)).unwrap();
    assert_eq!(outcomes, wanted);
    assert_eq!(header.revision.get(), single.revision());
    let all = RangeRequest::prefix("");
    assert_eq!(batched.range(&all), single.range(&all));
    batched.check_invariants();
}

#[test]
fn a_batch_ends_when_its_answer_is_full_and_the_rest_has_no_effect() {
    let mut store = Fixture::new();
    store.put(PutRequest::new("large", vec![7; BATCH_ANSWER_BYTES / 2])).unwrap();
    let keys = ["first", "large", "large", "last"];
    let writes = keys.into_iter().map(|key| WriteRequest::Txn(create(key))).collect();
    let (_, outcomes) = store.write(trusted(writes)).unwrap();
    assert_eq!(outcomes.len(), 3);
    assert_eq!(store.pairs(&RangeRequest::key("first")).len(), 1);
    assert!(store.pairs(&RangeRequest::key("last")).is_empty());
}

#[test]
fn only_small_writes_of_single_keys_are_batched() {
    let bytes_of = |write: &WriteRequest| write.batched_bytes(&Caller::Trusted);
    let small = WriteRequest::Txn(create("a"));
    assert!(bytes_of(&small).unwrap() >= trusted(vec![small]).encode().len());

    let listing = TxnRequest {
        failure: vec![Operation::Range(RangeRequest::prefix("a"))],
        ..TxnRequest::default()
    };
    let nested = TxnRequest { success: vec![Operation::Txn(listing)], ..TxnRequest::default() };
    for write in [
        WriteRequest::Txn(nested),
        WriteRequest::DeleteRange(DeleteRangeRequest::prefix("a")),
        WriteRequest::Put(PutRequest::new("a", vec![0; BATCHED_WRITE_BYTES_MAX])),
    ] {
        assert_eq!(bytes_of(&write), None);
    }
}
