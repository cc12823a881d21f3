//! Applies the catalog to this node: it creates and destroys its replicas of keyspaces, and serves their
//! clients.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use onefold_admin::{History, KeyspaceLimits, KeyspaceState};
use onefold_etcd::Keyspace;
use onefold_kv::{AutoCompaction, Feed, KvOptions, KvStore, LocalKv};
use onefold_membership::Membership;
use onefold_membership::groups::group_spec;
use onefold_node_core::catalog::{Catalog, KeyspaceRecord};
use onefold_replica::GroupError;
use onefold_tls::Acceptor;
use onefold_types::GroupId;
use onefold_worker::Worker;
use tokio_util::sync::CancellationToken;

use crate::frontend::EtcdFrontend;
use crate::ports::{Ports, Wanted};
use crate::routes::Routes;

/// Pause between two rounds when nothing has changed: what failed is tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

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
    served: BTreeMap<GroupId, Arc<Keyspace>>,
    ports: Ports,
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
            self.sync_replicas(&catalog).await;
            self.configure(&catalog);
            self.route(&catalog);
            self.serve(&catalog);
            self.open_ports(&catalog).await;
            if is_read && !self.routes.lacks_report(&self.frontend, GroupId::KV) {
                self.frontend.served.complete();
            }
            if is_due || self.routes.lacks_report(&self.frontend, GroupId::KV) {
                self.routes.ask_holders(&self.frontend).await;
            }
        }
        self.served.values().for_each(|keyspace| keyspace.close());
        self.ports.close().await;
    }

    /// Forms the replicas that shall be here, and destroys those that shall be nowhere.
    async fn sync_replicas(&mut self, catalog: &Catalog) {
        let mut failure = None;
        for record in catalog.all.values() {
            let is_wanted = record.members.contains(&self.member.id);
            match record.state {
                KeyspaceState::Creating | KeyspaceState::Active if is_wanted => {
                    failure = self.create_replica(record).await.err().or(failure);
                }
                KeyspaceState::Deleting => self.destroy(record.group).await,
                // The controller has a replica retire once it has left its group.
                KeyspaceState::Creating | KeyspaceState::Active => {}
            }
        }
        // This node was away while they were deleted.
        let gone: Vec<_> =
            self.replicas.keys().copied().filter(|group| catalog.is_gone(*group)).collect();
        for group in gone {
            self.destroy(group).await;
        }
        self.worker.record(&failure.map_or(Ok(()), Err));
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
        match self.member.host.create_group(spec).await {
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

    /// Has each replica keep within what was chosen for its keyspace.
    fn configure(&self, catalog: &Catalog) {
        for record in catalog.all.values() {
            if let Some(kv) = self.replicas.get(&record.group) {
                kv.configure(bounded(self.config.kv, &record.limits));
            }
        }
    }

    /// Has calls find each keyspace where it is now.
    fn route(&mut self, catalog: &Catalog) {
        let (frontend, assignments) = (&*self.frontend, self.member.assignments.get());
        let default = self.replicas.get(&GroupId::KV);
        self.routes.update(frontend, GroupId::KV, assignments.of(GroupId::KV), default);
        let mut serving = BTreeSet::from([GroupId::KV]);
        for record in catalog.all.values().filter(|it| it.state == KeyspaceState::Active) {
            serving.insert(record.group);
            let replica = self.replicas.get(&record.group);
            self.routes.update(frontend, record.group, Some(&record.members), replica);
        }
        self.routes.retain(frontend, |group| serving.contains(&group));
    }

    /// Serves etcd clients the keyspaces that there are.
    fn serve(&mut self, catalog: &Catalog) {
        let (mut before, mut by_name) = (std::mem::take(&mut self.served), BTreeMap::new());
        for record in catalog.all.values().filter(|it| it.state == KeyspaceState::Active) {
            let begin =
                || self.frontend.keyspace(&record.name, record.group, CancellationToken::new());
            let keyspace = before.remove(&record.group).unwrap_or_else(begin);
            by_name.insert(record.name.clone(), (record.group, Arc::clone(&keyspace)));
            self.served.insert(record.group, keyspace);
        }
        before.values().for_each(|keyspace| keyspace.close());
        self.frontend.served.set(by_name);
    }

    async fn open_ports(&mut self, catalog: &Catalog) {
        let wanted = catalog.all.values().filter_map(|record| {
            let keyspace = Arc::clone(self.served.get(&record.group)?);
            let port = record.port?.checked_add(self.config.port_offset)?;
            let address = format!("{}:{port}", self.config.host);
            Some((record.group, Wanted { address, keyspace }))
        });
        let wanted = wanted.collect();
        self.ports.set(wanted).await;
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
