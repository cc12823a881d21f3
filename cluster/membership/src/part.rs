//! The calls and workers by which a node knows its cluster.

use std::sync::Arc;

use onefold_part::{Part, Workers};
use onefold_transport::Router;

use crate::joining::admission;
use crate::member::Membership;
use crate::sync::watch_registry;

impl Part for Membership {
    fn register(self: Arc<Self>, router: &mut Router) {
        self.peers.register_relay(router);
        self.host.register(router);
        self.routes.register(router);
        admission::register(&self, router);
    }

    fn plan_workers(self: Arc<Self>, workers: &mut Workers) {
        workers.add("registry-watch", &self, async |member, worker| {
            watch_registry(&member, &worker).await
        });
        workers.add("catalog-watch", &self, async |member, worker| {
            member.catalog.watch(None, &worker).await
        });
        workers.add("assignment-watch", &self, async |member, worker| {
            member.assignments.watch(None, &worker).await
        });
        workers.add("zone-watch", &self, async |member, worker| {
            member.zone_rules.follow(&member.system, &worker).await
        });
        workers.add("relay-search", &self, async |member, worker| {
            member.peers.keep_relays(|| worker.busy()).await
        });
        workers.add("route-update", &self, async |member, worker| {
            member.routes.follow(&member.assignments, &worker).await
        });
    }
}
