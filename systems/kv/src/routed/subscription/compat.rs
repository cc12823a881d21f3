//! Watches in a cluster with nodes of release 0.3.0 or before, which do not know the calls of a subscription.
//!
//! There each watch polls a holder by itself with `kv.watch_poll`, as a [client](crate::RemoteKv) does.

use std::sync::atomic::Ordering;

use crate::Keyspaces;

impl Keyspaces {
    /// Says whether the cluster's level has [`WatchSubscriptions`](onefold_types::Feature::WatchSubscriptions), as is
    /// assumed until this is called. Watches that poll go over to a subscription once it has.
    pub fn allow_subscriptions(&self, are_allowed: bool) {
        self.subscriptions.are_withheld.store(!are_allowed, Ordering::SeqCst);
        // A watch chooses its way anew when its route changes.
        for route in self.routes.read().values() {
            route.send_if_modified(|route| are_allowed && route.holders.is_some());
        }
    }
}
