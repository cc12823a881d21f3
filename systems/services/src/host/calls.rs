//! The outgoing calls of a primary: one task for each, which begins once the output rule lets the call leave.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::BoxStream;
use onefold_pair::process::CallProgress;
use onefold_pair::{Cause, Number, Service};
use onefold_worker::boxed;
use tokio::sync::{mpsc, oneshot};
use tokio_util::task::AbortOnDropHandle;

use super::member::Member;
use crate::modules::ModuleLoader;
use crate::outgoing::Caller;

/// How much news of one call waits for the replica's thread. The response is read no further meanwhile.
const PROGRESS_MAX: usize = 2;

/// Pause between two looks at whether a halted service goes on.
const HALTED_PAUSE: Duration = Duration::from_millis(100);

struct Running {
    progress: mpsc::Receiver<CallProgress>,
    _task: AbortOnDropHandle<()>,
}

/// The calls that this replica has begun since it became the primary.
pub(super) struct Calls {
    member: Arc<Member>,
    caller: Arc<Caller>,
    running: BTreeMap<Number, Running>,
    /// The call whose news was logged last. The others come first.
    last: Number,
}

impl Calls {
    pub(super) fn new(member: Arc<Member>) -> Self {
        let lines = Arc::clone(&member.lines);
        let caller =
            member.context.outgoing.caller(&member.deployment, move |line| lines.add(line));
        Self { member, caller, running: BTreeMap::new(), last: Number::default() }
    }

    /// Breaks off all calls: another primary decides what becomes of them.
    pub(super) fn abandon(&mut self) {
        self.running.clear();
    }

    /// Begins the calls that are new in the service's state, and breaks off those that are gone from it.
    pub(super) fn follow(&mut self, service: &Service<ModuleLoader>) {
        let mut former = std::mem::take(&mut self.running);
        let Some(kind) = service.process_kind().filter(|_| self.member.leads()) else { return };
        for (number, call) in service.calls() {
            if let Some(running) = former.remove(&number) {
                self.running.insert(number, running);
            } else if let Some(request) = &call.request {
                let released = self.member.core.lock().output_buffer.gate(call.position);
                let response = self.caller.call(service.module(), kind, request.clone());
                let (sender, progress) = mpsc::channel(PROGRESS_MAX);
                let relaying = relay(Arc::clone(&self.member), released, response, sender);
                let task = self.member.context.runtime.spawn(boxed(relaying));
                self.running
                    .insert(number, Running { progress, _task: AbortOnDropHandle::new(task) });
            }
        }
    }

    /// Whether [`Self::take_progress`] would find something.
    pub(super) fn has_progress(&self, service: &Service<ModuleLoader>) -> bool {
        self.next_ready(service).is_some()
    }

    /// News of a call that the process is ready for.
    pub(super) fn take_progress(&mut self, service: &Service<ModuleLoader>) -> Option<Cause> {
        let call = self.next_ready(service)?;
        self.last = call;
        let progress = self.running.get_mut(&call)?.progress.try_recv().ok()?;
        Some(Cause::Call { call, progress })
    }

    fn next_ready(&self, service: &Service<ModuleLoader>) -> Option<Number> {
        let with_news = self.running.iter().filter(|(_, running)| !running.progress.is_empty());
        let ready = with_news.map(|(call, _)| *call).filter(|call| service.wants_progress(*call));
        ready.min_by_key(|call| (*call <= self.last, *call))
    }
}

async fn relay(
    member: Arc<Member>,
    released: oneshot::Receiver<()>,
    mut response: BoxStream<'static, CallProgress>,
    sender: mpsc::Sender<CallProgress>,
) {
    if released.await.is_err() {
        return;
    }
    // The last snapshot of a halted service may not know of the call.
    while member.holds_output() {
        tokio::time::sleep(HALTED_PAUSE).await;
    }
    while let Some(progress) = response.next().await {
        if sender.send(progress).await.is_err() {
            return;
        }
        member.queue.nudge();
    }
}
