//! Starts a host: restores its groups from the log and the table, and spawns its threads.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{SystemTime, UNIX_EPOCH};

use onefold_log::{Log, Recovered, Write};
use onefold_raft::{Membership, Raft};
use onefold_replica_core::consensus::GroupSetup;
use onefold_replica_core::metrics::Counter;
use onefold_table::{Space, Table};
use onefold_transport::Peers;
use onefold_types::GroupId;
use tokio::sync::watch;

use crate::apply::{self, Appliers};
use crate::driver::{self, Wiring};
use crate::persist::stored;
use crate::shared::Shared;
use crate::shared::cell::GroupCell;
use crate::shared::groups::Groups;
use crate::shared::inbox::{Inbox, Restored};
use crate::shared::maintenance::Maintenance;
use crate::shared::queue::Taker;
use crate::shared::transfers::Transfers;
use crate::state::{Checkpoint, Generations, GroupState, Logged, stored_groups};
use crate::{Formation, GroupSpec, HostConfig, HostError, maintenance, snapshot};

/// A host that was just started: what it shares, and its threads.
pub(crate) struct Started {
    pub(crate) shared: Arc<Shared>,
    pub(crate) threads: Vec<JoinHandle<()>>,
}

/// Recovers every group and starts the threads.
///
/// # Errors
/// See [`HostError`].
pub(crate) fn start(
    config: HostConfig,
    log: Log,
    mut recovered: Recovered,
    table: Arc<dyn Table>,
    peers: Peers,
    specs: Vec<GroupSpec>,
) -> Result<Started, HostError> {
    config.check().map_err(|what| HostError::Config(what.to_owned()))?;
    let runtime = tokio::runtime::Handle::try_current()
        .map_err(|error| HostError::Config(format!("it needs a tokio runtime: {error}")))?;
    let hosted: BTreeSet<_> = specs.iter().map(|spec| spec.id).collect();
    if hosted.len() != specs.len() {
        return Err(HostError::Config("a group is named twice".to_owned()));
    }
    let destroyed = stored_groups(&table)?.destroyed;
    if let Some(&group) = hosted.intersection(&destroyed).next() {
        return Err(HostError::Config(format!("group {group} was destroyed on this node")));
    }
    // A crash may have come between the tombstone and the log.
    recovered.retain(|group, _| !destroyed.contains(group));
    if let Some(&group) = recovered.keys().find(|group| !hosted.contains(group)) {
        return Err(HostError::UnknownGroup { group });
    }
    let mut groups = Vec::new();
    for spec in specs {
        let found = recovered.remove(&spec.id).map(|found| stored(spec.id, found)).transpose()?;
        groups.push(restore(&config, &table, spec, found)?);
    }
    // What was formed and is now told to others must not be formed differently after a crash.
    table.sync()?;

    let cells = groups.iter().map(|group| (group.seat.id, group.seat.handle.clone())).collect();
    let shared = Arc::new(Shared {
        inbox: Inbox::new(config.limits.clone()),
        groups: Groups::new(cells, destroyed.clone()),
        driver: Mutex::default(),
        has_follower_asked: false.into(),
        tolerates_damage: false.into(),
        lifecycle: Mutex::default(),
        table: table.clone(),
        peers,
        maintenance: Maintenance::default(),
        transfers: Transfers::default(),
        runtime,
        failure: watch::Sender::new(None),
        counters: Arc::default(),
        awaited: Counter::default(),
        confirming: Counter::default(),
        lives: watch::Sender::default(),
        full_nodes: Default::default(),
        write_deadline: Default::default(),
        clocks: Mutex::default(),
        is_time_reversible: false.into(),
        config,
    });
    snapshot::resume(&shared)?;
    forget_destroyed(&shared, &log, &destroyed)?;
    let threads = start_threads(&shared, log, groups);
    if let Err(error) = &threads {
        shared.fail(error.clone());
    }
    Ok(Started { shared, threads: threads? })
}

/// Removes what log and table may still have of destroyed groups.
fn forget_destroyed(
    shared: &Shared,
    log: &Log,
    destroyed: &BTreeSet<GroupId>,
) -> Result<(), HostError> {
    let removals: Vec<_> = destroyed.iter().map(|&group| Write::RemoveGroup { group }).collect();
    for group in destroyed {
        shared.maintenance.reclaim(*group);
    }
    if removals.is_empty() {
        return Ok(());
    }
    // Whoever asks after the next crash finds the tombstones again: nothing waits for this.
    Ok(log.append(removals, Box::new(|_| {}))?)
}

/// What log and table hold of a group. One that they do not know is formed: sync the table before
/// anybody is told of it.
///
/// # Errors
/// When they contradict each other or fail, or hold what this program does not understand.
pub(crate) fn restore(
    config: &HostConfig,
    table: &Arc<dyn Table>,
    spec: GroupSpec,
    found: Option<Logged>,
) -> Result<Restored, HostError> {
    let (id, election_rank) = (spec.id, spec.election_rank);
    let state = open_state(table, spec)?;
    let restored = state.restored(found)?;
    let logged: Vec<_> =
        restored.entries.iter().map(|entry| (entry.index, entry.bytes())).collect();
    let raft = Raft::new(config.raft(id, election_rank, seed()), restored)
        .map_err(|source| HostError::Restore { group: id, source })?;
    let (applied, first) = (state.applied(), raft.first_index());
    let is_retired = state.generations().is_retired()?;
    if !is_retired
        && applied.next() < first
        && raft.membership().voters == BTreeSet::from([config.node])
    {
        return Err(HostError::StateLost { group: id, applied, first });
    }
    let cell = Arc::new(GroupCell::new(config.node, &state));
    // Routes are derived from the members before the consensus thread has had its first round.
    cell.set_membership(raft.membership());
    if is_retired {
        cell.published.set_retired();
    } else if raft.is_state_lost() {
        tracing::error!(
            group = %id,
            %applied,
            log_begins_at = %first,
            "the state in the table is older than the log; it is rebuilt from another replica"
        );
        cell.published.set_state_lost();
    }
    let last_checkpoint = Checkpoint { index: applied, hash: state.hash() };
    let published = cell.published.clone();
    let history = state.history();
    let seat = GroupSetup { id, handle: cell, published, raft, logged, last_checkpoint, history };
    Ok(Restored { seat, state })
}

/// The state of a group as the table has it.
pub(crate) fn open_state(table: &Arc<dyn Table>, spec: GroupSpec) -> Result<GroupState, HostError> {
    let GroupSpec { id, formed, state_machine, .. } = spec;
    let formed = match formed {
        Formation::Founders(voters) => Membership::of_voters(voters),
        Formation::Joining => Membership::default(),
    };
    let generations = Generations::open(id, Space::new(table.clone(), id), &formed)?;
    Ok(GroupState::open(Arc::new(generations), state_machine)?)
}

/// A number that no other process of this node has had: clocks may go back between two starts.
fn process() -> u64 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(seed())
}

/// Different on each start: elections that were drawn once are not drawn again.
fn seed() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_micros() as u64)
}

fn start_threads(
    shared: &Arc<Shared>,
    log: Log,
    groups: Vec<Restored>,
) -> Result<Vec<JoinHandle<()>>, HostError> {
    let count = shared.config.limits.apply_threads;
    let mut threads = Vec::new();
    let appliers = Appliers((0..count).map(|_| Arc::default()).collect());
    for (number, work) in appliers.0.iter().cloned().map(Taker).enumerate() {
        let host = shared.clone();
        let run = move || apply::run(&host, &work);
        threads.push(spawn(shared, format!("apply-{number}"), run)?);
    }
    let host = shared.clone();
    threads.push(spawn(shared, "maintenance".to_owned(), move || maintenance::run(&host))?);
    let (host, out) = (shared.clone(), Wiring::new(shared.clone(), log, appliers));
    let run = move || driver::run(&host, out, groups, process());
    threads.push(spawn(shared, "consensus".to_owned(), run)?);
    Ok(threads)
}

/// Starts a thread whose failure, a panic included, stops the host.
fn spawn(
    shared: &Arc<Shared>,
    name: String,
    run: impl FnOnce() -> Result<(), HostError> + Send + 'static,
) -> Result<JoinHandle<()>, HostError> {
    let (shared, thread) = (shared.clone(), name.clone());
    let run = move || shared.guarded(&thread, run).unwrap_or(());
    let spawned = thread::Builder::new().name(format!("onefold-{name}")).spawn(run);
    spawned.map_err(|error| HostError::Thread { thread: name, reason: error.to_string() })
}
