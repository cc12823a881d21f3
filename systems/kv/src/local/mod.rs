//! The store on a node that hosts its group: reads, watches, leases, compaction.
//!
//! ```text
//! KvStore ── Feed ──► hub   newest revisions, and who waits for them ──► LocalWatcher
//!                 ├─► book  the leader's deadlines of leases ◄── lessor
//!                 ├─► known users and roles ◄── auth
//!                 ├─► what compaction has left to remove ◄── sweeper
//!                 └─► how full it is and how much history there is ◄── maintenance
//! LocalKv ── write a Change, read for a Question ──► Group
//! ```

mod auth;
mod errors;
mod feed;
mod known;
mod kv;
mod leases;
mod lessor;
mod maintenance;
mod renewals;
mod requests;
mod rests;
mod scratch;
mod standing;
mod supply;
mod sweeper;
mod watcher;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use onefold_kv_core::leader::LeaderCommand;
use onefold_kv_core::store::question::Status;
use onefold_kv_core::store::{Answer, CountedLoad, Question, StoreImage, StoredAccounts};
use onefold_replica::{Group, Leadership};
use onefold_transport::Peers;
use onefold_types::{GroupId, Revision, SessionTag};
use onefold_worker::{Worker, spawn};
use tokio::sync::{Semaphore, watch};
use tokio::task::{AbortHandle, JoinHandle};

use crate::limits::REQUEST_TIMEOUT;
use crate::{Caller, KvError, KvOptions, Load, StatusResponse};
use auth::{Hasher, Uses};
use errors::from_propose;
use feed::Shared;
use renewals::Renewals;

pub use feed::Feed;
pub use scratch::{LoggedChange, ScratchStore};
pub use standing::Standing;

/// Ranges over more than one key that a node reads at once for one keyspace. Further ones wait.
const RANGES_MAX: usize = 16;

/// Ranges with large answers that a node makes at once for one keyspace. Further ones wait.
const LARGE_RANGES_MAX: usize = 2;

/// Looks into history that a node takes at once for the watchers of one keyspace.
const HISTORY_LOOKS_MAX: usize = 4;

/// A keyspace on a node that hosts its group. Cheap to clone; its tasks end with the last clone.
#[derive(Clone)]
pub struct LocalKv {
    inner: Arc<Inner>,
    caller: Caller,
    /// Of the request of another process that this handle was made for.
    session: Option<SessionTag>,
}

struct Inner {
    group: Group,
    leadership: watch::Receiver<Leadership>,
    peers: Peers,
    shared: Arc<Shared>,
    ranges: Arc<Semaphore>,
    large_ranges: Arc<Semaphore>,
    history_looks: Arc<Semaphore>,
    hasher: Hasher,
    token_uses: Uses,
    renewals: Renewals,
    /// What the leader keeps the store within; nothing while that is not known.
    limits: watch::Sender<Option<KvOptions>>,
    tasks: Vec<AbortHandle>,
    workers: [Worker; 3],
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.tasks.iter().for_each(AbortHandle::abort);
    }
}

impl LocalKv {
    /// Serves the keyspace of `group`, whose state machine is a [`KvStore`](crate::KvStore) made
    /// with the same `feed`. `peers` reaches the group's leader where only it can answer. Must be
    /// called in a tokio runtime.
    pub fn start(group: Group, feed: Feed, peers: Peers, options: KvOptions) -> Self {
        let kv = Self::start_unconfigured(group, feed, peers, options.lease_checkpoint_interval);
        kv.configure(options);
        kv
    }

    /// Starts a keyspace whose options are not known yet: until
    /// [`configure`](Self::configure) says so, its quota stays as it is and no history is given up.
    pub fn start_unconfigured(
        group: Group,
        feed: Feed,
        peers: Peers,
        note_interval: Duration,
    ) -> Self {
        let shared = feed.shared;
        let (limits, chosen) = watch::channel(None);
        let workers = ["lease-expiry", "history-compaction", "keyspace-limits"].map(Worker::new);
        let [expiry, compaction, keeping_limits] = workers.clone();
        let lessor = spawn(lessor::run(group.clone(), shared.clone(), note_interval, expiry));
        let sweeper = spawn(sweeper::run(group.clone(), shared.clone(), compaction));
        let maintenance =
            spawn(maintenance::run(group.clone(), shared.clone(), chosen, keeping_limits));
        let tasks = [&lessor, &sweeper, &maintenance].map(JoinHandle::abort_handle).into();
        let inner = Inner {
            leadership: group.leadership(),
            group,
            peers,
            shared,
            ranges: Arc::new(Semaphore::new(RANGES_MAX)),
            large_ranges: Arc::new(Semaphore::new(LARGE_RANGES_MAX)),
            history_looks: Arc::new(Semaphore::new(HISTORY_LOOKS_MAX)),
            hasher: Hasher::default(),
            token_uses: Uses::default(),
            renewals: Renewals::default(),
            limits,
            tasks,
            workers,
        };
        Self { inner: Arc::new(inner), caller: Caller::Trusted, session: None }
    }

    /// The background workers of this replica. They have work only while it leads.
    pub fn workers(&self) -> &[Worker] {
        &self.inner.workers
    }

    /// Has the leader keep the store within this from now on. How often the time of leases is noted
    /// stays as it was at the start.
    pub fn configure(&self, options: KvOptions) {
        self.inner.limits.send_if_modified(|current| {
            let is_new = *current != Some(options);
            *current = Some(options);
            is_new
        });
    }

    /// Watches that read from this replica now.
    pub fn watchers_here(&self) -> usize {
        self.inner.shared.hub().subscriptions()
    }

    /// Leases that live, where this replica leads; 0 elsewhere.
    pub fn leases_here(&self) -> usize {
        self.inner.shared.book().count()
    }

    /// Whether a restore or a second site has closed the keyspace to writes, as far as this replica knows.
    pub fn is_closed_here(&self) -> bool {
        self.inner.shared.position().is_closed
    }

    /// Puts that this replica has applied since the process started, and keys whose deletion it has.
    pub fn written_here(&self) -> (u64, u64) {
        let shared = &self.inner.shared;
        (shared.puts.load(Ordering::Relaxed), shared.deletions.load(Ordering::Relaxed))
    }

    /// How this node's replica stands.
    ///
    /// # Errors
    /// When the table fails.
    pub fn status_here(&self) -> Result<StatusResponse, KvError> {
        Status.ask_as(&self.inner.group.view(), &self.asker())
    }

    /// The accounts in this replica, if it requires authentication and they are no longer at the `known` revision.
    /// It blocks.
    ///
    /// # Errors
    /// When the table fails.
    pub fn accounts_here(&self, known: Option<u64>) -> Result<Option<StoredAccounts>, KvError> {
        StoreImage(&self.inner.group.view()).changed_accounts(known)
    }

    /// Takes a step of a load, once for this tag. False if it is to be repeated.
    ///
    /// # Errors
    /// When it is refused, or the group does not answer.
    pub async fn load(&self, load: Load, tag: SessionTag) -> Result<bool, KvError> {
        self.for_caller(Caller::Trusted, Some(tag)).propose(load).await
    }

    /// As [`load`](Self::load), where the cluster's level has [`CountedLoads`](onefold_types::Feature::CountedLoads).
    /// The last step of a load that replaces the history then ends all watches.
    ///
    /// # Errors
    /// Those of [`load`](Self::load).
    pub async fn load_counted(&self, load: Load, tag: SessionTag) -> Result<bool, KvError> {
        self.for_caller(Caller::Trusted, Some(tag)).propose(CountedLoad(load)).await
    }

    /// How many loads have replaced the history, as far as this replica knows.
    pub(crate) fn loads_here(&self) -> u64 {
        self.inner.shared.hub().loads()
    }

    /// The same keyspace for this caller; with a session, for one request only.
    pub(crate) fn for_caller(&self, caller: Caller, session: Option<SessionTag>) -> Self {
        Self { inner: self.inner.clone(), caller, session }
    }

    /// Notes that a client of this node knows of a revision.
    pub(crate) fn note_seen(&self, revision: Revision) {
        self.inner.shared.note_seen(revision);
    }

    /// Wakes the watchers, so that they find that the keyspace is served from elsewhere.
    pub(crate) fn release_watchers(&self) {
        self.inner.shared.hub().release();
    }

    /// Whether the replica has left its group and given up its data.
    pub(crate) fn is_retired(&self) -> bool {
        self.inner.group.is_retired()
    }

    /// The group that holds the keyspace.
    pub fn group(&self) -> GroupId {
        self.inner.group.id()
    }
}

/// Has the store do what the leader finds to be done.
async fn propose(group: &Group, duty: LeaderCommand) -> Result<Answer, KvError> {
    let answer = group.propose(duty.encode(), None, REQUEST_TIMEOUT).await;
    Answer::decode(&answer.map_err(from_propose)?)
}

/// The error of work on a blocking thread that panicked, or that a shutdown left undone.
pub(crate) fn unfinished(error: tokio::task::JoinError) -> KvError {
    KvError::Internal { reason: format!("a read did not end well: {error}") }
}
