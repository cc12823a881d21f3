//! What it costs a replica to apply writes to a keyspace, over a table on disk.
//!
//! ```text
//! cargo run --release -p onefold-kv --example write_cost
//! ```
//!
//! It also prints the hash of each state. Two builds that may share a cluster print the same ones.

use std::collections::VecDeque;
use std::error::Error;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use onefold_kv::{
    Caller, Compare, CompareResult, CompareTarget, Feed, KvStore, Operation, PutRequest,
    RangeRequest, TxnRequest,
};
use onefold_kv_core::store::{Change, WriteBatch, WriteRequest};
use onefold_kv_core::watch::SharedHub;
use onefold_raft::{Entry, Membership, Payload};
use onefold_replica::state::{Generations, GroupState, seal_command};
use onefold_replica::{Limits, SessionTag};
use onefold_table::{FjallTable, Space, TableOptions};
use onefold_types::{GroupId, LogIndex, NodeId, SessionId, Term, Timestamp};

/// That of the program.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const KEYS: u64 = 100_000;

/// Writes that are measured, after one of each key.
const WRITES: u64 = 400_000;

/// Sessions that take turns, and the commands that each has under way.
const SESSIONS: u64 = 4;
const UNDER_WAY: u64 = 64;

#[derive(Clone, Copy)]
struct Workload {
    value_bytes: usize,
    /// Writes in an entry of the log.
    batched: u64,
    is_compared: bool,
    is_watched: bool,
    has_sessions: bool,
}

fn main() -> Result<(), Box<dyn Error>> {
    let put = Workload {
        value_bytes: 256,
        batched: 32,
        is_compared: false,
        is_watched: false,
        has_sessions: false,
    };
    let compared = Workload { value_bytes: 600, is_compared: true, ..put };
    measure("put", put)?;
    measure("put, not batched", Workload { batched: 1, ..put })?;
    measure("put in a session", Workload { has_sessions: true, ..put })?;
    measure("compare-and-put", compared)?;
    measure("compare-and-put, watched", Workload { is_watched: true, ..compared })
}

fn measure(name: &str, workload: Workload) -> Result<(), Box<dyn Error>> {
    let folder = tempfile::tempdir()?;
    let table = FjallTable::open(&folder.path().join("table"), TableOptions::default())?;
    let space = Space::new(Arc::new(table), GroupId::KV);
    let formed = Membership::of_voters([NodeId(1)]);
    let generations = Arc::new(Generations::open(GroupId::KV, space, &formed)?);
    let feed = Feed::default();
    let mut state = GroupState::open(generations, Box::new(KvStore::new(feed.clone())))?;
    let round_bytes_max = Limits::default().apply_round_bytes_max;

    let mut first = entries(workload)?;
    let mut measured = first.split_off((KEYS / workload.batched) as usize);
    while !first.is_empty() {
        state.apply(&mut first, round_bytes_max)?;
    }
    let thread = Path::new("/proc/thread-self");
    let applying_before = cpu_nanoseconds(thread)?;
    let all_before = cpu_nanoseconds_of_all_threads()?;
    while !measured.is_empty() {
        if workload.is_watched {
            feed.with(|hub| hub.expect_watcher());
        }
        state.apply(&mut measured, round_bytes_max)?;
    }
    let applying = (cpu_nanoseconds(thread)? - applying_before) / WRITES;
    let all = cpu_nanoseconds_of_all_threads()?.saturating_sub(all_before) / WRITES;
    let hash = state.hash();
    println!("{name}: {applying} ns to apply, {all} ns with flushing and merging; hash {hash}");
    Ok(())
}

/// One write of each key, then writes of random ones. Every condition holds.
fn entries(workload: Workload) -> Result<VecDeque<Entry>, Box<dyn Error>> {
    let mut mod_revisions = vec![0; KEYS as usize];
    let mut random = 1_u64;
    let mut draw = || {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        random >> 32
    };
    let mut entries = VecDeque::new();
    let mut writes = Vec::new();
    for count in 1..=KEYS + WRITES {
        let number = if count <= KEYS { count - 1 } else { draw() % KEYS };
        let value: Vec<u8> = (0..workload.value_bytes).map(|_| draw() as u8).collect();
        let put = PutRequest::new(format!("{number:08}"), value);
        let mod_revision = std::mem::replace(&mut mod_revisions[number as usize], count as i64 + 1);
        let write = if workload.is_compared {
            WriteRequest::Txn(compare_and_put(put, mod_revision))
        } else {
            WriteRequest::Put(put)
        };
        writes.push((Caller::Trusted, write));
        if !count.is_multiple_of(workload.batched) {
            continue;
        }
        let command = match &writes[..] {
            [(_, WriteRequest::Put(alone))] => alone.clone().encode(),
            _ => WriteBatch(writes.clone()).encode(),
        };
        writes.clear();
        let index = count / workload.batched;
        let sequence = index / SESSIONS + 1;
        let acknowledged_below = sequence.saturating_sub(UNDER_WAY);
        let tag = SessionTag { session: SessionId(index % SESSIONS), sequence, acknowledged_below };
        let sealed = seal_command(Timestamp(1), workload.has_sessions.then_some(tag), &command)?;
        let payload = Payload::Command(sealed);
        entries.push_back(Entry { term: Term(1), index: LogIndex(index), payload });
    }
    Ok(entries)
}

/// As Kubernetes writes.
fn compare_and_put(put: PutRequest, mod_revision: i64) -> TxnRequest {
    let target = CompareTarget::ModRevision(mod_revision);
    TxnRequest {
        compare: vec![Compare::new(put.key.clone(), CompareResult::Equal, target)],
        failure: vec![Operation::Range(RangeRequest::key(put.key.clone()))],
        success: vec![Operation::Put(put)],
    }
}

/// What a thread has spent on a CPU, so that what else runs on the machine does not count.
fn cpu_nanoseconds(thread: &Path) -> Result<u64, Box<dyn Error>> {
    let text = fs::read_to_string(thread.join("schedstat"))?;
    Ok(text.split(' ').next().unwrap_or_default().parse()?)
}

fn cpu_nanoseconds_of_all_threads() -> Result<u64, Box<dyn Error>> {
    let mut sum = 0;
    for thread in fs::read_dir("/proc/self/task")? {
        sum += cpu_nanoseconds(&thread?.path())?;
    }
    Ok(sum)
}
