//! Puts, deletions and transactions of a node's clients. Concurrent ones share a call, a session and an entry of the log
//! (`docs/decisions/0079-batched-writes.md`). [`BatchQueue`] decides when a batch leaves.

mod compat;

use std::pin::pin;
use std::sync::Arc;

use onefold_kv_core::batching::{BatchQueue, Step};
use onefold_kv_core::store::{Answer, Change, WriteBatch, WriteRequest};
use onefold_transport::methods;
use onefold_types::Feature;
use onefold_worker::spawn;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout, timeout_at};

pub(crate) use self::compat::PutMany;
use super::calls::RelayKv;
use crate::limits::REQUEST_TIMEOUT;
use crate::remote::methods::Once;
use crate::{Caller, Kv, KvError, LocalKv};

methods! {
    /// Runs writes for the clients of a node without a replica.
    89 pub(crate) WriteMany "kv.write_many" Once<WriteBatch> => <WriteBatch as Change>::Response, Peer on Cluster;
}

/// Says whether the cluster's level has a feature.
pub(super) type HasFeature = Arc<dyn Fn(Feature) -> bool + Send + Sync>;

type Outcome = Result<Answer, KvError>;

/// Of the first writes of a batch. The others had no effect.
type Outcomes = Vec<Outcome>;

/// How writes reach the leader. Either way that takes one call at most.
pub(super) enum Destination {
    Replica(LocalKv),
    Holders(RelayKv),
}

/// Sends the writes of one keyspace on one route.
pub(super) struct Batcher {
    destination: Destination,
    has_feature: HasFeature,
    /// The queue's time counts from here.
    began: Instant,
    state: Mutex<State>,
    /// Wakes the task that dispatches.
    changed: Notify,
}

#[derive(Default)]
struct State {
    queue: BatchQueue<Queued>,
    /// Whether a task empties the queue. There is none while it is empty.
    is_dispatching: bool,
}

struct Queued {
    caller: Caller,
    write: WriteRequest,
    /// Gets no outcome if the batch has left the write out for certain.
    reply: oneshot::Sender<Option<Outcome>>,
}

/// Counts a batch as under way.
struct Slot {
    batcher: Arc<Batcher>,
    writes: usize,
}

impl Drop for Slot {
    fn drop(&mut self) {
        let batcher = &self.batcher;
        let mut state = batcher.state.lock();
        state.queue.finish(self.writes, batcher.began.elapsed());
        if state.is_dispatching {
            batcher.changed.notify_one();
        }
    }
}

fn unanswered() -> KvError {
    KvError::TimedOut { reason: "the keyspace's leader has not answered in time".to_owned() }
}

impl Batcher {
    pub(super) fn new(destination: Destination, has_feature: HasFeature) -> Self {
        Self {
            destination,
            has_feature,
            began: Instant::now(),
            state: Mutex::default(),
            changed: Notify::new(),
        }
    }

    /// Has the leader execute a write, with others if there are any.
    pub(super) async fn write(self: Arc<Self>, caller: &Caller, write: WriteRequest) -> Outcome {
        let Some(bytes) = write.batched_bytes(caller).filter(|_| self.may_batch(&write)) else {
            return self.send_alone(caller, write).await;
        };
        let is_alone = self.state.lock().queue.begin_alone(self.began.elapsed());
        if is_alone {
            let _slot = Slot { batcher: self.clone(), writes: 1 };
            return self.send_alone(caller, write).await;
        }
        write.check()?;
        let (reply, replied) = oneshot::channel();
        self.push(Queued { caller: caller.clone(), write: write.clone(), reply }, bytes)?;
        let outcome = async {
            let Some(outcome) = replied.await.map_err(|_| unanswered())? else {
                return self.send_alone(caller, write).await;
            };
            outcome
        };
        // A little longer than a batch, whose error says more.
        timeout(REQUEST_TIMEOUT * 9 / 8, outcome).await.map_err(|_| unanswered())?
    }

    fn may_batch(&self, write: &WriteRequest) -> bool {
        let has_batches = (self.has_feature)(Feature::BatchedWrites);
        match &self.destination {
            // A write that waits for a leader by itself can tell its client that it had no effect.
            Destination::Replica(kv) => has_batches && kv.knows_leader(),
            Destination::Holders(_) if has_batches => true,
            Destination::Holders(_) => {
                (self.has_feature)(Feature::BatchedPuts) && compat::plain_put(write).is_some()
            }
        }
    }

    async fn send_alone(&self, caller: &Caller, write: WriteRequest) -> Outcome {
        let kv = match &self.destination {
            Destination::Replica(kv) => kv.on_behalf_of(caller.clone()),
            Destination::Holders(kv) => kv.on_behalf_of(caller.clone()),
        };
        match write {
            WriteRequest::Put(request) => kv.put(request).await.map(Answer::Put),
            WriteRequest::DeleteRange(request) => {
                kv.delete_range(request).await.map(Answer::DeleteRange)
            }
            WriteRequest::Txn(request) => kv.txn(request).await.map(Answer::Txn),
        }
    }

    fn push(self: &Arc<Self>, queued: Queued, bytes: usize) -> Result<(), KvError> {
        let now = self.began.elapsed();
        let mut state = self.state.lock();
        if !state.queue.push(queued, bytes, now) {
            let reason = "too many writes wait for the leader of their keyspace".to_owned();
            return Err(KvError::Overloaded { reason });
        }
        if !state.is_dispatching {
            state.is_dispatching = true;
            drop(state);
            spawn(self.clone().dispatch());
        } else if state.queue.is_due(now) {
            self.changed.notify_one();
        }
        Ok(())
    }

    /// Starts each batch when it is due, until no write waits.
    async fn dispatch(self: Arc<Self>) {
        loop {
            match self.step() {
                Step::Send(queued) => {
                    let slot = Slot { batcher: self.clone(), writes: queued.len() };
                    spawn(self.clone().run_batch(queued, slot));
                }
                Step::WaitUntil(due_at) => {
                    // Either end of the wait leads to the next step.
                    let _ = timeout_at(self.began + due_at, self.changed.notified()).await;
                }
                Step::WaitForBatch => self.changed.notified().await,
                Step::Idle => return,
            }
        }
    }

    fn step(&self) -> Step<Queued> {
        let mut state = self.state.lock();
        let step = state.queue.step(self.began.elapsed());
        state.is_dispatching = !matches!(step, Step::Idle);
        step
    }

    /// Sends the writes whose clients still wait, and answers them.
    async fn run_batch(self: Arc<Self>, queued: Vec<Queued>, slot: Slot) {
        let mut writes = Vec::with_capacity(queued.len());
        let mut replies = Vec::with_capacity(queued.len());
        for Queued { caller, write, reply } in queued {
            if !reply.is_closed() {
                writes.push((caller, write));
                replies.push(reply);
            }
        }
        if writes.is_empty() {
            return;
        }
        let outcomes: Outcomes = match self.send_in_slot(WriteBatch(writes), slot).await {
            Ok(outcomes) => outcomes,
            // Full disks refuse a batch as a whole, and let its deletions pass one by one.
            Err(KvError::NoSpace { .. }) => Vec::new(),
            Err(error) => vec![Err(error); replies.len()],
        };
        let mut outcomes = outcomes.into_iter();
        for reply in replies {
            // Its client may have given up.
            let _ = reply.send(outcomes.next());
        }
    }

    /// Frees the slot with the answer, or at an election: a batch that hangs at a deposed leader must not keep
    /// others from the next one.
    async fn send_in_slot(&self, batch: WriteBatch, slot: Slot) -> Result<Outcomes, KvError> {
        let mut sending = pin!(self.send(batch));
        // A call to the holders goes over to the next leader by itself.
        let Destination::Replica(kv) = &self.destination else { return sending.await };
        tokio::select! {
            biased;
            outcomes = &mut sending => return outcomes,
            () = kv.until_next_term() => {}
        }
        drop(slot);
        sending.await
    }

    async fn send(&self, batch: WriteBatch) -> Result<Outcomes, KvError> {
        let (_, outcomes) = match &self.destination {
            Destination::Replica(kv) => kv.write(batch).await?,
            Destination::Holders(kv) => {
                if !(self.has_feature)(Feature::BatchedWrites)
                    && let Some(puts) = compat::as_puts(&batch)
                {
                    return compat::send(kv, puts).await;
                }
                kv.once::<WriteMany, _>(batch).await?
            }
        };
        Ok(outcomes)
    }
}
