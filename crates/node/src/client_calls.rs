//! Gives clients' calls on files at the peer port the priority of S3 requests
//! (`docs/internals/priorities.md`).

use std::sync::Arc;

use futures::future::BoxFuture;
use onefold_s3::Traffic;
use onefold_transport::{ResourceKind, Scheduler};
use onefold_worker::Yielding;

pub(crate) struct ClientCalls {
    pub(crate) s3: Arc<Traffic>,
    pub(crate) yielding: Yielding,
}

impl Scheduler for ClientCalls {
    fn schedule(
        &self,
        resource: ResourceKind,
        call: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, ()> {
        if resource != ResourceKind::Files {
            return call;
        }
        let s3 = self.s3.clone();
        let yielding = self.yielding.clone();
        Box::pin(async move { s3.admission.run_peer_call(yielding.run(call)).await })
    }
}
