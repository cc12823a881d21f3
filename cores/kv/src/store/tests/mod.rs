//! The core under test: over a table in memory, against a model, and case by case.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod auth;
mod batch;
mod export;
mod format;
mod hashes;
mod import;
mod leases;
mod lists;
mod load;
mod model;
mod operations;
mod property;
mod quota;
mod transactions;

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use onefold_replica_core::{Apply, StateMachine};
use onefold_table_core::{KeyRange, MemoryTable, Order, Overlay, Space, SpaceView, View};
use onefold_types::{GroupId, LogIndex, Revision, Term, Timestamp};

use super::auth::AuthState;
use super::command::{Answer, Command, Outcome};
use super::question::{Events, History, Page};
use super::state::State;
use super::{Change, KvStore, Observer, Position, Question, Round};
use crate::{
    Caller, DeleteRangeRequest, DeleteRangeResponse, KeySpan, KvError, PutRequest, PutResponse,
    RangePage, RangeRequest, RangeResponse, TxnRequest, TxnResponse,
};

/// A store, its table and what it told its observer.
struct Fixture {
    machine: KvStore,
    space: Space,
    heard: Arc<Mutex<Vec<Round>>>,
    index: LogIndex,
    /// Of the changes of the last round, as replicas compare it.
    round_hash: u64,
}

struct Listener(Arc<Mutex<Vec<Round>>>);

impl Observer for Listener {
    fn committed(&mut self, round: Round) {
        self.0.lock().unwrap().push(round);
    }

    fn restored(&mut self, _: Position, _: &AuthState) {}
}

impl Fixture {
    fn new() -> Self {
        let space = Space::new(Arc::new(MemoryTable::new()), GroupId::KV);
        Self::over(space)
    }

    fn over(space: Space) -> Self {
        let heard = Arc::new(Mutex::new(Vec::new()));
        let mut machine = KvStore::new(Listener(heard.clone()));
        machine.restored(&space.snapshot()).unwrap();
        Self { machine, space, heard, index: LogIndex::ZERO, round_hash: 0 }
    }

    /// The same table under a machine that starts anew.
    fn restarted(self) -> Self {
        Self { index: self.index, ..Self::over(self.space) }
    }

    /// Applies one command in a round of its own.
    fn apply(&mut self, command: &Command) -> Outcome {
        self.apply_round(core::slice::from_ref(command)).pop().unwrap()
    }

    /// Applies a command of a client.
    fn apply_for(&mut self, caller: &Caller, command: &Command) -> Outcome {
        self.apply_encoded(&[command.encode_for(caller)]).pop().unwrap()
    }

    /// Applies commands in one round.
    fn apply_round(&mut self, commands: &[Command]) -> Vec<Outcome> {
        self.apply_encoded(&commands.iter().map(Command::encode).collect::<Vec<_>>())
    }

    fn apply_encoded(&mut self, commands: &[Bytes]) -> Vec<Outcome> {
        let view = self.space.snapshot();
        let mut table = Overlay::hashing(&view);
        let mut outcomes = Vec::new();
        for command in commands {
            self.index = self.index.next();
            let (index, time) = (self.index, Timestamp(self.index.get()));
            let mut context = Apply {
                index,
                term: Term(1),
                time: time.into(),
                table: &mut table,
                sessions: Default::default(),
            };
            let answer = self.machine.apply(&mut context, command).unwrap();
            outcomes.push(Answer::decode(&answer));
        }
        table.check_invariants();
        self.round_hash = table.take_hash();
        let batch = table.into_batch(&[]);
        self.space.write(batch).unwrap();
        self.machine.committed(self.index);
        outcomes
    }

    fn write<C: Change>(&mut self, change: C) -> Result<C::Response, KvError> {
        C::response(self.apply(&change.command())?)
    }

    fn put(&mut self, request: PutRequest) -> Result<PutResponse, KvError> {
        self.write(request)
    }

    fn delete(&mut self, request: DeleteRangeRequest) -> Result<DeleteRangeResponse, KvError> {
        self.write(request)
    }

    fn txn(&mut self, request: TxnRequest) -> Result<TxnResponse, KvError> {
        self.write(request)
    }

    fn compact(&mut self, revision: u64) -> Result<(), KvError> {
        self.apply(&Command::Compact(Revision(revision))).map(|_| ())
    }

    /// Removes all that compaction has made unreadable, in small steps.
    fn sweep(&mut self) {
        while self.apply(&Command::Sweep { events_max: 3 }).unwrap()
            == (Answer::Sweep { due: true })
        {}
    }

    fn view(&self) -> SpaceView {
        self.space.snapshot()
    }

    fn range(&self, request: &RangeRequest) -> Result<RangeResponse, KvError> {
        request.ask(&self.view())
    }

    fn page(&self, request: &RangeRequest, bytes_max: usize) -> Result<RangePage, KvError> {
        Page { request: request.clone(), bytes_max }.ask(&self.view())
    }

    /// The keys of a span as they stood at a revision, with their values.
    fn pairs(&self, request: &RangeRequest) -> Vec<(String, String)> {
        let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
        let kvs = self.range(request).unwrap().kvs;
        kvs.iter().map(|kv| (text(&kv.key), text(&kv.value))).collect()
    }

    fn history(&self, span: KeySpan, from: u64, bytes_max: usize) -> Result<Events, KvError> {
        History { bytes_max, ..History::all(span, Revision(from)) }.ask(&self.view())
    }

    /// Records of one kind in the table.
    fn records(&self, kind: u8) -> usize {
        self.view().scan(KeyRange::prefix(&[kind]), Order::Ascending).count()
    }

    /// Bytes of the records of one kind, with their keys.
    fn bytes(&self, kind: u8) -> usize {
        let view = self.view();
        let scan = view.scan(KeyRange::prefix(&[kind]), Order::Ascending).map(Result::unwrap);
        scan.map(|(key, value)| key.len() + value.len()).sum()
    }

    fn check_invariants(&self) {
        super::check_invariants(&self.view()).unwrap();
    }

    /// Bytes of the records of large values that meet a condition on key and revision.
    fn large_values(&self, is_wanted: impl Fn(&Bytes, Revision) -> bool) -> usize {
        let view = self.view();
        let scan = view.scan(KeyRange::prefix(b"v"), Order::Ascending).map(Result::unwrap);
        let wanted = scan.filter(|(stored, _)| {
            let revision = u64::from_be_bytes(stored[1..9].try_into().unwrap());
            is_wanted(&stored.slice(9..), Revision(revision))
        });
        wanted.map(|(key, value)| key.len() + value.len()).sum()
    }

    fn revision(&self) -> u64 {
        State::read(&self.view()).unwrap().revision.get()
    }
}

#[test]
#[should_panic(expected = "live bytes equal current versions and leases")]
fn a_count_that_has_drifted_stops_no_store_and_is_found_by_the_whole_check() {
    let mut store = Fixture::new();
    store.machine.state.usage.live_bytes += 1;
    store.put(PutRequest::new("a", "1")).unwrap();
    store.check_invariants();
}
