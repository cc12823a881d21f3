//! A store that is closed, and made the copy of another.

use super::*;
use crate::leader::LeaderCommand;
use crate::store::{CountedLoad, LeaseChange, StoreImage};
use crate::{
    Closure, LeaseGrantRequest, LeaseId, Load, LoadStep, Operation, StoreEntry, StoreHead,
};

const LINE: u64 = 7;

fn closure(prefixes: &[&'static str]) -> LoadStep {
    let prefixes = prefixes.iter().map(|prefix| Bytes::from(*prefix)).collect();
    LoadStep::Close(Closure { reason: "closed".to_owned(), prefixes })
}

impl Fixture {
    fn load(&mut self, epoch: u64, step: &LoadStep) -> Result<(), KvError> {
        while !self.write(Load { epoch, step: step.clone() })? {}
        Ok(())
    }

    fn head(&self) -> StoreHead {
        StoreImage(&self.view()).head().unwrap()
    }

    /// Each from the place of the one before.
    fn entries(&self, since: Option<Revision>) -> Vec<StoreEntry> {
        let (view, mut all) = (self.view(), Vec::new());
        loop {
            let (after, count) = (all.last().cloned().map(StoreEntry::place), all.len());
            let mut take = |entry| {
                all.push(entry);
                false
            };
            StoreImage(&view).visit(since, after.as_ref(), &mut take).unwrap();
            if all.len() == count {
                return all;
            }
        }
    }

    /// One step for each entry, so that revisions are cut.
    fn steps(&self, since: Option<Revision>) -> Vec<LoadStep> {
        let (StoreHead { revision, compacted, .. }, entries) = (self.head(), self.entries(since));
        let mut steps = Vec::from_iter(since.is_none().then_some(LoadStep::Begin {
            line: LINE,
            revision,
            compacted,
        }));
        for (place, entry) in entries.iter().enumerate() {
            let whole_until = match entries.get(place + 1) {
                Some(StoreEntry::Record(next)) => Revision(next.kv.mod_revision.get() - 1),
                Some(_) => Revision::ZERO,
                None => revision,
            };
            steps.push(LoadStep::Entries { line: LINE, entries: vec![entry.clone()], whole_until });
        }
        steps.push(LoadStep::End { line: LINE, revision, compacted });
        steps
    }

    fn work(&mut self, round: u8) {
        let id = LeaseId(round.into());
        self.write(LeaseGrantRequest { id, ttl_seconds: 30 }).unwrap();
        for number in 0..12 {
            let value = vec![round; if number % 3 == 0 { 700 } else { 3 }];
            let lease = if number % 4 == 0 { id } else { LeaseId::NONE };
            self.put(PutRequest {
                lease,
                ..PutRequest::new(format!("k{}/{number}", number % 2), value)
            })
            .unwrap();
        }
        self.delete(DeleteRangeRequest::prefix("k1/")).unwrap();
    }
}

#[test]
fn steps_make_a_copy_wherever_they_were_interrupted_and_begun_again() {
    let mut source = Fixture::new();
    source.work(1);
    source.compact(9).unwrap();
    source.sweep();
    let (first, since) = (source.steps(None), source.head().revision);
    source.work(2);
    let second = source.steps(Some(since));
    for cut in 0..first.len().max(second.len()) {
        let mut copy = Fixture::new();
        copy.work(3);
        copy.load(1, &closure(&[])).unwrap();
        for steps in [&first, &second] {
            steps.iter().take(cut).for_each(|step| copy.load(1, step).unwrap());
            copy = copy.restarted();
            steps.iter().for_each(|step| copy.load(1, step).unwrap());
        }
        assert_eq!(copy.entries(None), source.entries(None), "cut at {cut}");
        let (has, wanted) = (copy.head(), source.head());
        assert_eq!((has.keys, has.bytes, has.digest), (wanted.keys, wanted.bytes, wanted.digest));
        assert_eq!(copy.records(b'k'), source.records(b'k'));
        copy.load(1, &LoadStep::Open(8)).unwrap();
        assert_eq!(
            (copy.head().line, copy.head().parent),
            (Some(8), Some((LINE, wanted.revision)))
        );
    }
}

#[test]
fn a_load_is_counted_only_if_it_replaces_the_history_and_its_command_says_so() {
    fn count_after(copy: &mut Fixture, steps: Vec<LoadStep>) -> u64 {
        for step in steps {
            while !copy.write(CountedLoad(Load { epoch: 1, step: step.clone() })).unwrap() {}
        }
        copy.machine.position().loads
    }
    let mut source = Fixture::new();
    source.work(1);
    let mut copy = Fixture::new();
    copy.load(1, &closure(&[])).unwrap();
    for step in source.steps(None) {
        copy.load(1, &step).unwrap();
    }
    assert_eq!(copy.records(b'r'), 0, "a replica of an earlier release writes no count");
    assert_eq!(count_after(&mut copy, source.steps(None)), 1);

    let since = source.head().revision;
    source.work(2);
    let mut copy = copy.restarted();
    assert_eq!(count_after(&mut copy, source.steps(Some(since))), 1, "the history goes on");
    assert_eq!(count_after(&mut copy, source.steps(None)), 2);
}

#[test]
fn half_a_copy_is_not_read_and_does_not_open() {
    let (mut source, mut copy) = (Fixture::new(), Fixture::new());
    source.work(1);
    copy.load(1, &closure(&[])).unwrap();
    source.steps(None)[..5].iter().for_each(|step| copy.load(1, step).unwrap());
    copy.load(1, &LoadStep::Open(8)).unwrap();
    assert_eq!(copy.range(&RangeRequest::key("k0/0")), Err(KvError::Importing));
    assert!(copy.head().is_closed);
}

#[test]
fn revisions_are_not_skipped() {
    let (mut source, mut copy) = (Fixture::new(), Fixture::new());
    source.work(1);
    copy.load(1, &closure(&[])).unwrap();
    let outcomes: Vec<_> =
        source.steps(Some(Revision(2))).iter().map(|step| copy.load(1, step)).collect();
    assert!(
        outcomes[1..].iter().all(|it| matches!(it, Err(KvError::ImportRefused { .. }))),
        "{outcomes:?}"
    );
}

#[test]
fn a_closed_store_takes_steps_of_its_last_loader_and_nothing_else() {
    let (mut store, closed) = (Fixture::new(), KvError::closed("closed"));
    store.work(1);
    store.load(2, &closure(&[])).unwrap();
    assert_eq!(store.put(PutRequest::new("k", "v")), Err(closed.clone()));
    assert_eq!(
        store.apply_encoded(&[LeaderCommand::expire(LeaseId(1), Term::ZERO).encode()]),
        [Err(closed)]
    );
    store.load(1, &LoadStep::Open(8)).unwrap_err();
    store.load(2, &LoadStep::Open(8)).unwrap();
    let granted = LeaseChange::Granted { id: LeaseId(1), ttl_seconds: 30 };
    assert_eq!(store.heard.lock().unwrap().last().unwrap().leases, [granted]);
    assert_eq!(store.head().line, None, "its history is still its own");
    store.load(2, &closure(&[])).unwrap_err();
    store.put(PutRequest::new("k", "v")).unwrap();
}

#[test]
fn some_keys_can_be_closed_alone() {
    let mut store = Fixture::new();
    store.load(1, &closure(&["a/"])).unwrap();
    let txn = |key| TxnRequest {
        success: vec![Operation::Put(PutRequest::new(key, "v"))],
        ..TxnRequest::default()
    };
    store.txn(txn("b/1")).unwrap();
    store.txn(txn("a/1")).unwrap_err();
    store.load(1, &LoadStep::Txn(txn("a/1"))).unwrap();
    store.delete(DeleteRangeRequest::key("a/1")).unwrap_err();
    assert_eq!(store.revision(), 3);
}

#[test]
fn a_fork_keeps_the_keys_and_gives_no_revision_a_second_meaning() {
    let mut store = Fixture::new();
    for value in ["old", "new"] {
        store.put(PutRequest::new("key", value)).unwrap();
    }
    store.apply(&Command::Fork { skipped: 100, line: LINE }).unwrap();
    let mut store = store.restarted();
    let head = store.head();
    assert_eq!(
        (head.line, head.revision, head.compacted),
        (Some(LINE), Revision(103), Revision(103))
    );
    assert_eq!(store.pairs(&RangeRequest::key("key")), [("key".to_owned(), "new".to_owned())]);
    let earlier = store.range(&RangeRequest { revision: Revision(3), ..RangeRequest::key("key") });
    assert!(matches!(earlier, Err(KvError::Compacted { .. })), "{earlier:?}");
    store.put(PutRequest::new("key", "later")).unwrap();
    assert_eq!(store.revision(), 104);
    store.sweep();
    store.check_invariants();
}
