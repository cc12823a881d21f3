//! Applies the catalog to this node: it creates and destroys its replicas of keyspaces, and serves their
//! clients.
//!
//! A change of the catalog has it look at the keyspaces that changed. Once a second it looks at those that this
//! node holds, since a new replica is served from only when it has caught up.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use onefold_admin::{History, KeyspaceLimits, KeyspaceState};
use onefold_etcd::Keyspace;
use onefold_kv::{AutoCompaction, Feed, KvOptions, KvStore, LocalKv};
use onefold_membership::Membership;
use onefold_membership::groups::group_spec;
use onefold_node_core::catalog::{Catalog, KeyspaceRecord};
use onefold_replica::{Group, GroupError, GroupSpec};
use onefold_tls::Acceptor;
use onefold_types::{GroupId, NodeId, Revision};
use onefold_worker::Worker;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::frontend::EtcdFrontend;
use crate::ports::{Ports, Wanted};
use crate::routes::Routes;

/// Pause between two rounds when nothing has changed: what failed is tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Creating a replica takes longer only on a disk that is full or hangs.
const CREATION_TIME_MAX: Duration = Duration::from_secs(10);

/// What the node was started with for its keyspaces.
pub struct ReconcileConfig {
    /// The limits of a keyspace that has none of its own.
    pub kv: KvOptions,
    /// The host at which keyspaces listen.
    pub host: String,
    /// What this node adds to the port of each.
    pub port_offset: u16,
    /// TLS for those ports.
    pub acceptor: Option<Acceptor>,
}

/// The keyspaces as this node has them now.
struct Reconciler {
    member: Arc<Membership>,
    frontend: Arc<EtcdFrontend>,
    config: ReconcileConfig,
    worker: Worker,
    /// Retired ones included.
    replicas: BTreeMap<GroupId, LocalKv>,
    routes: Routes,
    /// The keyspaces that etcd clients are served here.
    served: BTreeMap<GroupId, (String, Arc<Keyspace>)>,
    /// The ports of those that have one.
    wanted_ports: BTreeMap<GroupId, Wanted>,
    /// Whether `ports` has yet to hear of a change of them.
    are_ports_stale: bool,
    ports: Ports,
    /// The revision of the catalog that was applied last.
    applied: Option<Revision>,
    /// The other nodes' addresses, as the routes have them.
    addresses: BTreeMap<NodeId, String>,
    /// Why replicas could not be created.
    failures: BTreeMap<GroupId, String>,
}

/// Keeps the node in line with the catalog until `stop`, and then lets open requests end.
pub async fn reconcile(
    frontend: Arc<EtcdFrontend>,
    config: ReconcileConfig,
    worker: Worker,
    stop: CancellationToken,
) {
    let reconciler = Reconciler {
        member: frontend.placement.member.clone(),
        replicas: frontend.stores.replicas().into_iter().map(|kv| (kv.group(), kv)).collect(),
        routes: Routes::default(),
        served: BTreeMap::new(),
        wanted_ports: BTreeMap::new(),
        are_ports_stale: false,
        applied: None,
        addresses: BTreeMap::new(),
        failures: BTreeMap::new(),
        ports: Ports::new(frontend.served.clone(), config.acceptor.clone()),
        frontend,
        config,
        worker,
    };
    reconciler.run(stop).await;
}

impl Reconciler {
    async fn run(mut self, stop: CancellationToken) {
        let (mut changes, mut assigned) =
            (self.member.catalog.subscribe(), self.member.assignments.subscribe());
        let mut rounds = tokio::time::interval(RETRY_INTERVAL);
        rounds.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let is_due = tokio::select! {
                () = stop.cancelled() => break,
                _ = rounds.tick() => true,
                _ = changes.changed() => false,
                _ = assigned.changed() => false,
            };
            let is_read = self.member.catalog.is_read() && self.member.assignments.is_read();
            let catalog = self.member.catalog.get();
            for group in self.groups_to_apply(&catalog, is_due) {
                self.apply(&catalog, group).await;
            }
            self.worker.record(&self.failures.values().next().map_or(Ok(()), Err));
            self.route_default_keyspace();
            if std::mem::take(&mut self.are_ports_stale) || is_due {
                self.ports.set(&self.wanted_ports).await;
            }
            if is_read && !self.routes.lacks_report(&self.frontend, GroupId::KV) {
                self.frontend.served.complete();
            }
            if is_due || self.routes.lacks_report(&self.frontend, GroupId::KV) {
                self.routes.ask_holders(&self.frontend).await;
            }
        }
        self.served.values().for_each(|(_, keyspace)| keyspace.close());
        self.ports.close().await;
    }

    /// The keyspaces that may need something done. They are in ascending order, so a deleted one gives up its
    /// name before a new one takes it.
    fn groups_to_apply(&mut self, catalog: &Catalog, is_due: bool) -> BTreeSet<GroupId> {
        let applied = self.applied.replace(catalog.revision);
        let changed = applied.and_then(|revision| self.member.catalog.changed_since(revision));
        let mut groups: BTreeSet<_> = match &changed {
            Some(numbers) => numbers.iter().copied().map(GroupId).collect(),
            None => {
                catalog.keyspaces().map(|it| it.group).chain(self.served.keys().copied()).collect()
            }
        };
        if is_due || changed.is_none() {
            groups.extend(
                self.replicas.keys().chain(self.failures.keys()).filter(|it| it.is_keyspace()),
            );
            groups.extend(self.groups_of_moved_nodes(catalog));
        }
        groups
    }

    /// The keyspaces on the nodes whose addresses have changed since the last call.
    fn groups_of_moved_nodes(&mut self, catalog: &Catalog) -> Vec<GroupId> {
        let before = std::mem::replace(&mut self.addresses, self.member.peers.addresses());
        if before == self.addresses {
            return Vec::new();
        }
        let has_moved = |node| before.get(node) != self.addresses.get(node);
        catalog
            .keyspaces()
            .filter(|it| it.members.iter().any(has_moved))
            .map(|it| it.group)
            .collect()
    }

    /// Brings one keyspace's replica, route and clients in line with its record.
    async fn apply(&mut self, catalog: &Catalog, group: GroupId) {
        self.failures.remove(&group);
        let record = catalog.of_group(group);
        match record {
            Some(record) if record.state != KeyspaceState::Deleting => {
                // The controller has a replica retire once it has left its group.
                if record.members.contains(&self.member.id)
                    && let Err(failure) = self.create_replica(record).await
                {
                    self.failures.insert(group, failure);
                }
                if let Some(replica) = self.member.host.group(group) {
                    replica.set_keyspace_name(&record.name);
                }
                if let Some(kv) = self.replicas.get(&group) {
                    kv.configure(bounded(self.config.kv, &record.limits));
                }
            }
            // Without a record, this node was away while it was deleted.
            _ if record.is_some() || catalog.is_gone(group) => self.destroy(group).await,
            _ => {}
        }
        match record.filter(|record| record.state == KeyspaceState::Active) {
            Some(record) => self.serve(record),
            None => self.stop_serving(group),
        }
    }

    async fn create_replica(&mut self, record: &KeyspaceRecord) -> Result<(), String> {
        let group = record.group;
        if self.replicas.contains_key(&group) {
            return Ok(());
        }
        let _busy = self.worker.busy();
        let feed = Feed::default();
        let machine = Box::new(KvStore::new(feed.clone()));
        let spec = group_spec(group, self.member.id, &record.founders, &record.members, machine);
        match self.create_group(spec, &record.name).await {
            Ok(handle) => {
                tracing::info!(%group, "holds the keyspace {}", record.name);
                let (peers, interval) =
                    (self.member.peers.clone(), self.config.kv.lease_checkpoint_interval);
                let kv = LocalKv::start_unconfigured(handle, feed, peers, interval);
                // A founder misses nothing; one that comes later is served from when it has caught up.
                match record.founders == record.members {
                    true => self.frontend.stores.set_local(kv.clone()),
                    false => self.frontend.stores.add_replica(kv.clone()),
                }
                self.replicas.insert(group, kv);
                Ok(())
            }
            Err(error) => {
                let failure = format!("cannot hold the keyspace {}: {error}", record.name);
                tracing::warn!("{failure}");
                Err(failure)
            }
        }
    }

    /// The worker fails while this is overdue, since all other keyspaces wait for it.
    async fn create_group(&self, spec: GroupSpec, name: &str) -> Result<Group, GroupError> {
        let mut creating = pin!(self.member.host.create_group(spec));
        if let Ok(outcome) = timeout(CREATION_TIME_MAX, &mut creating).await {
            return outcome;
        }
        self.worker
            .fail(&format_args!("the replica of the keyspace {name} waits for this node's disk"));
        creating.await
    }

    async fn destroy(&mut self, group: GroupId) {
        if self.replicas.remove(&group).is_none() {
            return;
        }
        let _busy = self.worker.busy();
        self.frontend.stores.forget(group);
        match self.member.host.destroy_group(group).await {
            Ok(_) => tracing::info!(%group, "destroyed a keyspace"),
            // The host stops, and the next start finds the group again or its tombstone.
            Err(GroupError::Stopped { reason }) => tracing::debug!(%group, reason, "not destroyed"),
            Err(error) => tracing::warn!(%group, "a keyspace is not destroyed: {error}"),
        }
    }

    /// Has calls find the cluster's own groups where they are now.
    fn route_default_keyspace(&mut self) {
        let (frontend, assignments) = (&*self.frontend, self.member.assignments.get());
        let default = self.replicas.get(&GroupId::KV);
        self.routes.update(frontend, GroupId::KV, assignments.of(GroupId::KV), default);
    }

    /// Has calls find a keyspace where it is now, and serves it to etcd clients.
    fn serve(&mut self, record: &KeyspaceRecord) {
        let KeyspaceRecord { ref name, group, ref members, port, .. } = *record;
        // A catalog that was rolled back has given the group another name.
        if self.served.get(&group).is_some_and(|(former, _)| former != name) {
            self.stop_serving(group);
        }
        self.routes.update(&self.frontend, group, Some(members), self.replicas.get(&group));
        if self.served.contains_key(&group) {
            return;
        }
        let keyspace = self.frontend.keyspace(name, group, CancellationToken::new());
        self.frontend.served.insert(name.clone(), group, keyspace.clone());
        // A keyspace's port never changes.
        if let Some(port) = port.and_then(|port| port.checked_add(self.config.port_offset)) {
            let address = format!("{}:{port}", self.config.host);
            self.wanted_ports.insert(group, Wanted { address, keyspace: keyspace.clone() });
            self.are_ports_stale = true;
        }
        self.served.insert(group, (name.clone(), keyspace));
    }

    fn stop_serving(&mut self, group: GroupId) {
        let Some((name, keyspace)) = self.served.remove(&group) else { return };
        self.routes.forget(&self.frontend, group);
        keyspace.close();
        self.frontend.served.remove(&name);
        self.are_ports_stale |= self.wanted_ports.remove(&group).is_some();
    }
}

/// What a keyspace is kept within: what was chosen for it, and else what the node was started with.
fn bounded(options: KvOptions, limits: &KeyspaceLimits) -> KvOptions {
    let auto_compaction = limits.history.map(|history| match history {
        History::All => AutoCompaction::Off,
        History::Seconds(seconds) => {
            AutoCompaction::Periodic { retention: Duration::from_secs(seconds) }
        }
        History::Revisions(retention) => AutoCompaction::Revision { retention },
    });
    KvOptions {
        quota_bytes: limits.quota_bytes.unwrap_or(options.quota_bytes),
        auto_compaction: auto_compaction.unwrap_or(options.auto_compaction),
        ..options
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_chosen_for_a_keyspace_counts_and_the_nodes_own_flags_for_the_rest() {
        let own = KvOptions::default();
        assert_eq!(bounded(own, &KeyspaceLimits::default()), own);
        let limits = KeyspaceLimits { quota_bytes: Some(0), history: Some(History::Revisions(9)) };
        let chosen = bounded(own, &limits);
        assert_eq!(chosen.quota_bytes, 0);
        assert_eq!(chosen.auto_compaction, AutoCompaction::Revision { retention: 9 });
        assert_eq!(chosen.lease_checkpoint_interval, own.lease_checkpoint_interval);
    }
}
