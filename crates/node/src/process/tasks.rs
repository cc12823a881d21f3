//! What runs for as long as the node, and how those tasks end earlier that serve clients.
//!
//! A replica that is no member any more hears of no commits: reads would wait for them in vain. So the
//! leader of a group has a node turn its clients away first. What they asked is answered, their
//! connections end in order, and they go on at another node.

use std::sync::Arc;

use futures::FutureExt;
use onefold_transport::{Router, methods};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::config::NodeError;
use crate::following;
use crate::node::Node;
use crate::process::life::{Life, Phase};

methods! {
    /// Has a node that leaves the cluster end what it serves to clients; answered when that is done.
    345 pub(crate) TakeLeave "node.take_leave" () => (), Peer on Cluster;
}

/// The tasks of a node. One that ends unasked ends the node.
pub(super) struct Tasks {
    node: Arc<Node>,
    /// Each ends with its name and what went wrong.
    running: JoinSet<(&'static str, Result<(), String>)>,
    stop: CancellationToken,
    /// Cancelled when clients are to be turned away; with `stop` at the latest.
    leave: CancellationToken,
    /// Has a receiver for each task that still serves clients.
    serving: watch::Sender<()>,
}

impl Tasks {
    pub(super) fn new(node: &Arc<Node>) -> Self {
        let stop = CancellationToken::new();
        let (leave, serving) = (stop.child_token(), watch::Sender::new(()));
        Self { node: Arc::clone(node), running: JoinSet::new(), stop, leave, serving }
    }

    /// Starts a task that is dropped when the node stops.
    pub(super) fn endless<F>(&mut self, name: &'static str, task: impl FnOnce(Arc<Node>) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.stopping_itself(name, |node, stop| {
            stop.run_until_cancelled_owned(task(node)).map(|_| Ok(()))
        });
    }

    /// Starts a task that serves clients until its token is cancelled.
    pub(super) fn for_clients<F>(
        &mut self,
        name: &'static str,
        task: impl FnOnce(Arc<Node>, CancellationToken) -> F,
    ) where
        F: Future<Output = Result<(), String>> + Send + 'static,
    {
        let (leave, serving) = (self.leave.clone(), self.serving.subscribe());
        let task = task(Arc::clone(&self.node), leave.clone());
        self.stopping_itself(name, |_, stop| async move {
            let outcome = task.await;
            drop(serving);
            if leave.is_cancelled() {
                stop.cancelled().await;
            }
            outcome
        });
    }

    /// Starts a task whose token is cancelled when the node stops.
    pub(super) fn stopping_itself<F>(
        &mut self,
        name: &'static str,
        task: impl FnOnce(Arc<Node>, CancellationToken) -> F,
    ) where
        F: Future<Output = Result<(), String>> + Send + 'static,
    {
        let task = task(Arc::clone(&self.node), self.stop.clone());
        // Boxed, so that the runtime's task is compiled once for all of them.
        self.running.spawn(task.map(move |outcome| (name, outcome)).boxed());
    }

    /// Answers the order to turn clients away, those of the peer port included.
    pub(super) fn register(&self, life: &Life, router: &mut Router) {
        let state = (self.node.clone(), life.clone(), self.leave.clone(), self.serving.clone());
        router.answer_node(TakeLeave, &state, async |(node, life, leave, serving), _, ()| {
            if !leave.is_cancelled() {
                tracing::info!("this node leaves the cluster, and turns its clients away");
                life.set(Phase::Stopping(Arc::clone(&node)));
            }
            leave.cancel();
            serving.closed().await;
            following::registry::refuse_clients(&node);
            Ok(())
        });
    }

    /// Waits for a task that ends unasked.
    pub(super) async fn first_to_end(&mut self) -> NodeError {
        let (part, outcome) = match self.running.join_next().await {
            Some(Ok(ended)) => ended,
            Some(Err(panic)) => ("a part", Err(panic.to_string())),
            None => ("every part", Ok(())),
        };
        let reason = outcome.err().map(|reason| format!(": {reason}")).unwrap_or_default();
        NodeError::Ended { part, reason }
    }

    /// Tells all of them to end, and waits for that.
    pub(super) async fn stop(&mut self) {
        self.stop.cancel();
        while self.running.join_next().await.is_some() {}
    }
}
