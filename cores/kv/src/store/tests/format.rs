//! The bytes of the log, which nodes of other versions read too.

use super::*;
use crate::leader::LeaderCommand;
use crate::store::command::Retention;
use crate::store::{CountedLoad, Puts, Revoke, WriteBatch, WriteRequest};
use crate::{AuthChange, CompactRequest, ImportStep, LeaseGrantRequest, LeaseId, Load, LoadStep};

#[test]
fn every_command_keeps_its_bytes() {
    let (id, term) = (LeaseId(1), Term(9));
    let batch = WriteBatch(vec![
        (Caller::Anonymous, WriteRequest::Put(PutRequest::new("k", ""))),
        (Caller::Trusted, WriteRequest::DeleteRange(DeleteRangeRequest::key("k"))),
        (Caller::Trusted, WriteRequest::Txn(TxnRequest::default())),
    ]);
    let pinned: [(Bytes, &[u8]); _] = [
        (PutRequest::new("k", "v").encode(), &[1, 0, 1, b'k', 1, b'v', 0, 0, 0, 0]),
        (DeleteRangeRequest::key("k").encode(), &[1, 1, 1, b'k', 0, 0]),
        (TxnRequest::default().encode(), &[1, 2, 0, 0, 0]),
        (CompactRequest { revision: Revision(7), physical: true }.encode(), &[1, 3, 7]),
        (LeaderCommand::sweep(7).encode(), &[1, 4, 7]),
        (LeaseGrantRequest { id, ttl_seconds: 3 }.encode(), &[1, 5, 2, 6]),
        (Revoke(id).encode(), &[1, 6, 2]),
        (LeaderCommand::expire(id, term).encode(), &[1, 7, 2, 9]),
        (LeaderCommand::lead(term).encode(), &[1, 8, 9]),
        (ImportStep::Abort { entries_max: 7 }.encode(), &[1, 9, 4, 7]),
        (Command::SetQuota { quota_bytes: 7 }.encode(), &[1, 10, 7]),
        (Command::Retain(Retention::Revisions(7)).encode(), &[1, 11, 1, 7]),
        (LeaderCommand::checkpoint(term, vec![(id, 3)]).encode(), &[1, 12, 9, 1, 2, 6]),
        (AuthChange::Disable.prepared(None, [0; 32]).encode(), &[1, 13, 1]),
        (Load { epoch: 7, step: LoadStep::Open(9) }.encode(), &[1, 14, 7, 1, 9]),
        (
            Puts(vec![(Caller::Anonymous, PutRequest::new("k", ""))]).encode(),
            &[1, 15, 1, 1, 1, b'k', 0, 0, 0, 0, 0],
        ),
        (Command::Fork { skipped: 7, line: 9 }.encode(), &[1, 16, 7, 9]),
        (
            batch.encode(),
            &[1, 17, 3, 1, 0, 1, b'k', 0, 0, 0, 0, 0, 0, 1, 1, b'k', 0, 0, 0, 2, 0, 0, 0],
        ),
        (CountedLoad(Load { epoch: 7, step: LoadStep::Open(9) }).encode(), &[1, 18, 7, 1, 9]),
        (Revoke(id).encode_for(&Caller::Anonymous), &[2, 1, 6, 2]),
    ];
    for (encoded, expected) in pinned {
        assert_eq!(&encoded[..], expected, "{:?}", Command::decode(&encoded));
    }
}

#[test]
fn a_bare_store_answers_commands_and_reads() {
    let table = MemoryTable::new();
    let mut table = Overlay::new(&table);
    let mut context = Apply {
        index: LogIndex(1),
        term: Term(1),
        time: Timestamp::ZERO.into(),
        table: &mut table,
        sessions: Default::default(),
    };
    let answer = KvStore::new(()).apply(&mut context, &PutRequest::new("key", "value").encode());
    assert!(matches!(Answer::decode(&answer.unwrap()), Ok(Answer::Put(_))));
    assert_eq!(RangeRequest::key("key").ask(&table).unwrap().kvs[0].value, "value");
}
