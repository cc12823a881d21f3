//! The tasks that run for as long as the node, and how those that serve clients end earlier.
//!
//! A replica that is no longer a member hears of no commits, so reads would wait in vain. The controller
//! therefore has a node drain its clients first: open requests are answered, connections are closed
//! gracefully, and the clients go on at another node.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use onefold_membership::placement::controller::DrainClients;
use onefold_membership::sync::RegistrySync;
use onefold_monitoring::details::Details;
use onefold_monitoring::lifecycle::Lifecycle;
use onefold_transport::Router;
use onefold_worker::Worker;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::config::NodeError;

/// The tasks of a node. One that ends unasked ends the node.
pub(crate) struct Tasks {
    /// Where the workers are shown.
    details: Arc<Details>,
    /// Each ends with its name and what went wrong.
    running: JoinSet<(&'static str, Result<(), String>)>,
    stop: CancellationToken,
    /// Cancelled when clients are to be drained; with `stop` at the latest.
    leave: CancellationToken,
    /// Has a receiver for each task that still serves clients.
    serving: watch::Sender<()>,
}

impl Tasks {
    pub(crate) fn new(details: Arc<Details>) -> Self {
        let stop = CancellationToken::new();
        let (leave, serving) = (stop.child_token(), watch::Sender::new(()));
        Self { details, running: JoinSet::new(), stop, leave, serving }
    }

    /// A worker that `onefold status` shows from now on.
    pub(crate) fn new_worker(&self, name: &'static str) -> Worker {
        let worker = Worker::new(name);
        self.details.add_worker(worker.clone());
        worker
    }

    /// Starts a task that is dropped when the node stops.
    pub(crate) fn until_stop(&mut self, name: &'static str, task: BoxFuture<'static, ()>) {
        self.stopping_itself(name, |stop| stop.run_until_cancelled_owned(task).map(|_| Ok(())));
    }

    /// Starts a task that serves clients until its token is cancelled.
    pub(crate) fn for_clients<F>(
        &mut self,
        name: &'static str,
        task: impl FnOnce(CancellationToken) -> F,
    ) where
        F: Future<Output = Result<(), String>> + Send + 'static,
    {
        self.spawn_for_clients(name, task(self.leave.clone()).boxed());
    }

    fn spawn_for_clients(
        &mut self,
        name: &'static str,
        task: BoxFuture<'static, Result<(), String>>,
    ) {
        let (leave, serving) = (self.leave.clone(), self.serving.subscribe());
        self.stopping_itself(name, |stop| async move {
            let outcome = task.await;
            drop(serving);
            if leave.is_cancelled() {
                stop.cancelled().await;
            }
            outcome
        });
    }

    /// Starts a task whose token is cancelled when the node stops.
    pub(crate) fn stopping_itself<F>(
        &mut self,
        name: &'static str,
        task: impl FnOnce(CancellationToken) -> F,
    ) where
        F: Future<Output = Result<(), String>> + Send + 'static,
    {
        let task = task(self.stop.clone());
        // Boxed, so that the runtime's task is compiled once for all of them.
        self.running.spawn(task.map(move |outcome| (name, outcome)).boxed());
    }

    /// Answers the order to drain clients, those of the peer port included.
    pub(crate) fn register(
        &self,
        sync: &Arc<RegistrySync>,
        lifecycle: &Lifecycle,
        router: &mut Router,
    ) {
        let state = (sync.clone(), lifecycle.clone(), self.leave.clone(), self.serving.clone());
        router.answer_node(
            DrainClients,
            &state,
            async |(sync, lifecycle, leave, serving), _, ()| {
                if !leave.is_cancelled() {
                    tracing::info!("this node leaves the cluster, and turns its clients away");
                    lifecycle.begin_stopping();
                }
                leave.cancel();
                serving.closed().await;
                sync.refuse_clients();
                Ok(())
            },
        );
    }

    /// Waits for a task that ends unasked.
    pub(crate) async fn first_to_end(&mut self) -> NodeError {
        let (part, outcome) = match self.running.join_next().await {
            Some(Ok(ended)) => ended,
            Some(Err(panic)) => ("a part", Err(panic.to_string())),
            None => ("every part", Ok(())),
        };
        let reason = outcome.err().map(|reason| format!(": {reason}")).unwrap_or_default();
        NodeError::Ended { part, reason }
    }

    /// Tells all of them to end, and waits for that.
    pub(crate) async fn stop(&mut self) {
        self.stop.cancel();
        while self.running.join_next().await.is_some() {}
    }
}
