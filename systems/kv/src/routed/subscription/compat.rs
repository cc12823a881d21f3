//! Watches in a cluster with nodes of release 0.3.0 or before, which do not know the calls of a subscription.
//!
//! There each watch polls a holder by itself with `kv.watch_poll`, as a [client](crate::RemoteKv) does.

use std::sync::atomic::Ordering;

use super::Subscriptions;
use crate::routed::route::Routes;

impl Subscriptions {
    /// See [`Keyspaces::allow_subscriptions`](crate::Keyspaces::allow_subscriptions).
    pub(crate) fn allow(&self, are_allowed: bool, routes: &Routes) {
        self.are_withheld.store(!are_allowed, Ordering::SeqCst);
        // A watch chooses its way anew when its route changes.
        for route in routes.by_group.read().values() {
            route.send_if_modified(|route| are_allowed && route.holders.is_some());
        }
    }
}
