//! Elects the coordinator: the node that creates a key with a lease.

use std::sync::atomic::Ordering;
use std::time::Duration;

use onefold_kv::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, Kv, KvError, Operation, TxnRequest,
};
use onefold_records::LeaseLock;
use onefold_worker::{Worker, boxed};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::context::Context;
use super::observer::{Leadership, Observed, Observer};
use super::records::{COORDINATOR, CoordinatorRecord, encode};
use super::sent::SentHeartbeat;
use super::term::{Call, HeartbeatReply, Term};

/// Heartbeats that wait for the coordinator.
const CALLS_MAX: usize = 1024;

/// This node's candidate, and the way to it while it is the elected one.
#[derive(Clone)]
pub(crate) struct Coordinator {
    observed: watch::Receiver<Observed>,
    calls: watch::Receiver<Option<mpsc::Sender<Call>>>,
    /// Busy while this node is the coordinator.
    pub(crate) worker: Worker,
}

impl Coordinator {
    /// Starts to observe who is elected, and to stand for election.
    pub(crate) fn start(context: Context, tasks: &TaskTracker, stop: CancellationToken) -> Self {
        let (sender, observed) = watch::channel(Observed::Unknown);
        let (kv, timing) = (context.store.kv().clone(), context.timing);
        let observer = Observer { kv, timing, observed: sender };
        tasks.spawn(boxed(stop.clone().run_until_cancelled_owned(observer.run())));
        let (calls_sender, calls) = watch::channel(None);
        let worker = Worker::new("job-coordinator");
        let candidate = Candidate { context, calls: calls_sender, worker: worker.clone(), stop };
        tasks.spawn(boxed(candidate.run(observed.clone())));
        Self { observed, calls, worker }
    }

    /// Who is elected and whether there are jobs, as far as this node knows.
    pub(crate) fn observed(&self) -> watch::Receiver<Observed> {
        self.observed.clone()
    }

    /// Passes a heartbeat to the coordinator, which `may_wait` with its answer until it has something to
    /// say. `None` when it is not here.
    pub(crate) async fn heartbeat(
        &self,
        heartbeat: SentHeartbeat,
        may_wait: bool,
    ) -> Option<HeartbeatReply> {
        let calls = self.calls.borrow().clone()?;
        let heartbeat = heartbeat.open();
        let (reply, answer) = oneshot::channel();
        calls.send(Call { heartbeat, may_wait, reply }).await.ok()?;
        answer.await.ok()
    }
}

/// The turn in which a node stands for election, when `ahead` nodes come before it: the first node alone,
/// then twice as many in each turn. So few stand at once, and few turns pass however many are dead.
fn turn(ahead: usize) -> u32 {
    (ahead + 1).ilog2()
}

struct Candidate {
    context: Context,
    calls: watch::Sender<Option<mpsc::Sender<Call>>>,
    worker: Worker,
    stop: CancellationToken,
}

impl Candidate {
    async fn run(self, mut observed: watch::Receiver<Observed>) {
        let (me, pause) = (self.context.node, self.context.timing.election_pause);
        let mut last_elected = None;
        while !self.stop.is_cancelled() {
            let now = *observed.borrow_and_update();
            last_elected = now.leadership().map(|elected| elected.node).or(last_elected);
            let outcome = match now {
                // An earlier life of this node, or its last term: nobody else may end it sooner.
                Observed::Elected { leadership: Leadership { node, epoch }, .. } if node == me => {
                    self.resign(epoch).await
                }
                Observed::Vacant if self.context.is_cordoned.load(Ordering::Relaxed) => Ok(()),
                Observed::Vacant => {
                    let nodes = self.context.peers.addresses().into_keys();
                    let ahead = nodes.filter(|&node| node < me && Some(node) != last_elected);
                    if self.changes_within(&mut observed, pause * turn(ahead.count())).await {
                        continue;
                    }
                    self.campaign().await
                }
                Observed::Elected { .. } | Observed::Unknown => {
                    self.worker.recover();
                    self.changes_within(&mut observed, Duration::MAX).await;
                    continue;
                }
            };
            self.worker.record(&outcome);
            if let Err(error) = outcome {
                tracing::debug!(%error, "the election of a coordinator has to wait");
            }
            // Also after news: a term that fails at once must not keep every node busy.
            self.stop.run_until_cancelled(sleep(2 * pause)).await;
        }
    }

    /// Waits for news, at most for `time`. A node that stops has news.
    async fn changes_within(
        &self,
        observed: &mut watch::Receiver<Observed>,
        time: Duration,
    ) -> bool {
        tokio::select! {
            _ = observed.changed() => true,
            () = self.stop.cancelled() => true,
            () = sleep(time) => false,
        }
    }

    fn kv(&self) -> &dyn Kv {
        self.context.store.kv().as_ref()
    }

    async fn resign(&self, epoch: u64) -> Result<(), KvError> {
        let mine = CompareTarget::CreateRevision(epoch as i64);
        let request = TxnRequest {
            compare: vec![Compare::new(COORDINATOR, CompareResult::Equal, mine)],
            success: vec![Operation::DeleteRange(DeleteRangeRequest::key(COORDINATOR))],
            failure: Vec::new(),
        };
        self.kv().txn(request).await.map(|_| ())
    }

    async fn campaign(&self) -> Result<(), KvError> {
        let ttl = Duration::from_secs(self.context.timing.lease_seconds.unsigned_abs());
        let record = encode(&CoordinatorRecord { node: self.context.node });
        let lock = LeaseLock::try_acquire(self.kv(), COORDINATOR, record, ttl, Vec::new()).await?;
        let Some(lock) = lock else { return Ok(()) };
        self.lead(&lock).await;
        lock.release().await
    }

    async fn lead(&self, lock: &LeaseLock<'_>) {
        let epoch = lock.revision().get();
        let node = self.context.node;
        tracing::info!(%node, epoch, "this node coordinates the jobs now");
        let _busy = self.worker.busy();
        self.worker.recover();
        let (calls, inbox) = mpsc::channel(CALLS_MAX);
        self.calls.send_replace(Some(calls));
        let term = Term::new(self.context.clone(), epoch);
        let why = tokio::select! {
            () = self.stop.cancelled() => "it is stopping",
            () = lock.keep_until_lost() => "its lease was lost",
            () = term.run(inbox) => "another one was elected",
        };
        self.calls.send_replace(None);
        tracing::info!(%node, epoch, "this node does not coordinate the jobs any more: {why}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_node_stands_first_and_twice_as_many_in_each_further_turn() {
        let standing = |number| (0..100).filter(|&ahead| turn(ahead) == number).count();
        assert_eq!([0, 1, 2, 3, 4, 5, 6, 7].map(standing), [1, 2, 4, 8, 16, 32, 37, 0]);
    }
}
