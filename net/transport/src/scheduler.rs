//! When and where the calls of clients run.

use futures_util::future::BoxFuture;
use onefold_authz::ResourceKind;

/// Sees each call of a client on a connection that is not of [`Class::Bulk`](crate::Class::Bulk), encrypted or not.
/// Calls of nodes never wait for it.
pub trait Scheduler: Send + Sync {
    /// Answers a future that runs `call`, perhaps later or on another runtime. Dropping it must drop `call`.
    fn schedule(
        &self,
        resource: ResourceKind,
        call: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, ()>;
}
