//! A part of a node says in one place what it offers: calls and their audit, workers, metrics, and its share of
//! the report and of `doctor`.
//!
//! The node builds each part and keeps a list of them. It knows nothing else about what a part does.
//!
//! Internal to Onefold: this crate has no stable API.

pub mod audit;

use std::sync::Arc;

use futures::future::BoxFuture;
use onefold_admin::doctor::Finding;
use onefold_admin::{MemberReport, ReportParts};
use onefold_metrics::Scope;
use onefold_transport::Router;
use onefold_worker::{Priority, Worker};

pub use crate::audit::AuditRules;

/// One part of a node. It implements what it has.
pub trait Part: Send + Sync + 'static {
    /// Enters its calls into the router of the peer port. The rights that a call takes stand with its number.
    fn register(self: Arc<Self>, _router: &mut Router) {}

    /// Says which of its calls the audit log records, with [`audit!`]. Each that changes the cluster needs a rule.
    fn plan_audit(&self, _rules: &mut AuditRules) {}

    /// Names its background workers.
    fn plan_workers(self: Arc<Self>, _workers: &mut Workers) {}

    /// Adds its metrics to a scrape. The scope has the prefix `onefold` and the node's label. It must not wait.
    fn collect_metrics(&self, _scope: &mut Scope) {}

    /// Fills in its fields of this node's report, as far as they are `wanted`. It must not wait.
    fn report(&self, _wanted: ReportParts, _report: &mut MemberReport) {}

    /// What `onefold doctor` and the console are to say about it on this node. It must not wait.
    ///
    /// Every reader and operator sees these, and so does a support bundle. They name no bucket and no user.
    fn findings(&self) -> Vec<Finding> {
        Vec::new()
    }
}

/// The workers that a node is to start.
#[derive(Default)]
pub struct Workers(Vec<PlannedWorker>);

/// A worker that does not run yet.
pub struct PlannedWorker {
    /// As `onefold status --workers` shows it. This is an interface.
    pub name: &'static str,
    /// The threads that it runs on.
    pub priority: Priority,
    /// Its status.
    pub worker: Worker,
    /// Its work, which never ends. It is dropped when the node stops.
    pub work: BoxFuture<'static, ()>,
}

impl Workers {
    /// Adds a worker that runs beside consensus, with a clone of `state`. It must neither block nor compute for long.
    pub fn add<S: Clone, F>(
        &mut self,
        name: &'static str,
        state: &S,
        work: impl FnOnce(S, Worker) -> F,
    ) where
        F: Future<Output = ()> + Send + 'static,
    {
        self.add_with(Priority::Coordination, name, state, work);
    }

    /// Adds a worker of any priority.
    pub fn add_with<S: Clone, F>(
        &mut self,
        priority: Priority,
        name: &'static str,
        state: &S,
        work: impl FnOnce(S, Worker) -> F,
    ) where
        F: Future<Output = ()> + Send + 'static,
    {
        let worker = Worker::new(name);
        let work = Box::pin(work(state.clone(), worker.clone()));
        self.0.push(PlannedWorker { name, priority, worker, work });
    }

    /// All that were added, in that order.
    pub fn into_planned(self) -> Vec<PlannedWorker> {
        self.0
    }
}
