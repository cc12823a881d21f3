//! Applies the catalog to this node: it creates and destroys its replicas of keyspaces, and serves their
//! clients.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use onefold_admin::{GroupReport, History, KeyspaceLimits, KeyspaceState, Role};
use onefold_etcd::Keyspace;
use onefold_kv::{AutoCompaction, Feed, Keyspaces, KvOptions, KvStore, LocalKv};
use onefold_membership::Membership;
use onefold_membership::groups::group_spec;
use onefold_node_core::catalog::{Catalog, KeyspaceRecord};
use onefold_replica::{Group, GroupError};
use onefold_tls::Acceptor;
use onefold_types::{GroupId, NodeId};
use onefold_worker::Worker;
use tokio_util::sync::CancellationToken;

use crate::frontend::{EtcdFrontend, Source};
use crate::ports::{Ports, Wanted};
use crate::view::Reports;

/// Pause between two rounds when nothing has changed: what failed is tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// How long another node may take to say how the groups are that this one lacks.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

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
    stores: Keyspaces,
    config: ReconcileConfig,
    worker: Worker,
    replicas: BTreeMap<GroupId, LocalKv>,
    /// Keyspaces that are answered for through other nodes.
    there: BTreeMap<GroupId, BTreeSet<NodeId>>,
    /// The keyspaces that etcd clients are served here.
    served: BTreeMap<GroupId, Serving>,
    ports: Ports,
    reports: Reports,
}

/// A keyspace that is served.
struct Serving {
    /// The addresses of the nodes that it is served from, if it is not here: when that changes, it is
    /// served anew.
    elsewhere: Option<Vec<String>>,
    keyspace: Arc<Keyspace>,
}

/// Keeps the node in line with the catalog until `stop`, and then lets open requests end. `stores` is where
/// calls of other processes find each keyspace.
pub async fn reconcile(
    frontend: Arc<EtcdFrontend>,
    stores: Keyspaces,
    config: ReconcileConfig,
    worker: Worker,
    stop: CancellationToken,
) {
    let stored = stores.all_local().into_iter().filter(|kv| kv.group().is_keyspace());
    let reconciler = Reconciler {
        member: frontend.placement.member.clone(),
        replicas: stored.map(|kv| (kv.group(), kv)).collect(),
        there: BTreeMap::new(),
        served: BTreeMap::new(),
        ports: Ports::new(frontend.served.clone(), config.acceptor.clone()),
        reports: Reports::default(),
        frontend,
        stores,
        config,
        worker,
    };
    reconciler.run(stop).await;
}

impl Reconciler {
    async fn run(mut self, stop: CancellationToken) {
        let mut changes = self.member.catalog.subscribe();
        let mut rounds = tokio::time::interval(RETRY_INTERVAL);
        rounds.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = stop.cancelled() => break,
                _ = rounds.tick() => self.ask_others().await,
                _ = changes.changed() => {}
            }
            let is_read = self.member.catalog.is_read();
            let catalog = self.member.catalog.get();
            self.sync_replicas(&catalog).await;
            self.configure(&catalog);
            self.route(&catalog);
            self.serve(&catalog);
            self.open_ports(&catalog).await;
            if is_read {
                self.frontend.served.complete();
            }
        }
        self.served.values().for_each(|serving| serving.keyspace.close());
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
                // A node that shall not hold it any more is about to leave the cluster.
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
                self.start_store(handle, feed);
                Ok(())
            }
            Err(error) => {
                let failure = format!("cannot hold the keyspace {}: {error}", record.name);
                tracing::warn!("{failure}");
                Err(failure)
            }
        }
    }

    fn start_store(&mut self, group: Group, feed: Feed) {
        let interval = self.config.kv.lease_checkpoint_interval;
        let kv = LocalKv::start_unconfigured(group, feed, self.member.peers.clone(), interval);
        self.there.remove(&kv.group());
        self.stores.set_local(kv.clone());
        self.replicas.insert(kv.group(), kv);
    }

    async fn destroy(&mut self, group: GroupId) {
        if self.replicas.remove(&group).is_none() {
            return;
        }
        let _busy = self.worker.busy();
        self.stores.forget(group);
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

    /// Has calls find the keyspaces that are on other nodes.
    fn route(&mut self, catalog: &Catalog) {
        let serving = catalog.all.values().filter(|record| record.state == KeyspaceState::Active);
        let elsewhere: BTreeMap<_, _> = serving
            .filter(|record| !self.replicas.contains_key(&record.group))
            .map(|record| (record.group, record.members.clone()))
            .collect();
        for group in self.there.keys().filter(|group| !elsewhere.contains_key(group)) {
            if !self.replicas.contains_key(group) {
                self.stores.forget(*group);
            }
        }
        for (group, nodes) in &elsewhere {
            if self.there.get(group) != Some(nodes) {
                self.stores.set_remote(*group, nodes.iter().copied().collect());
            }
        }
        self.there = elsewhere;
    }

    /// Serves etcd clients the keyspaces that there are, each from where it is now.
    fn serve(&mut self, catalog: &Catalog) {
        let mut before = std::mem::take(&mut self.served);
        for record in catalog.all.values().filter(|it| it.state == KeyspaceState::Active) {
            let is_here = self.replicas.contains_key(&record.group);
            let elsewhere = (!is_here).then(|| self.addresses(&record.members));
            let serving = match before.remove(&record.group) {
                Some(serving) if serving.elsewhere == elsewhere => Some(serving),
                former => {
                    former.iter().for_each(|it| it.keyspace.close());
                    self.begin_to_serve(record, elsewhere)
                }
            };
            if let Some(serving) = serving {
                self.served.insert(record.group, serving);
            }
        }
        before.values().for_each(|serving| serving.keyspace.close());
        let by_name = catalog.all.values().filter_map(|record| {
            let serving = self.served.get(&record.group)?;
            Some((record.name.clone(), (record.group, Arc::clone(&serving.keyspace))))
        });
        self.frontend.served.set(by_name.collect());
    }

    fn addresses(&self, nodes: &BTreeSet<NodeId>) -> Vec<String> {
        let registry = self.member.registry.get();
        let known = nodes.iter().filter_map(|node| registry.all.get(node));
        known.map(|record| record.address.clone()).collect()
    }

    fn begin_to_serve(
        &self,
        record: &KeyspaceRecord,
        elsewhere: Option<Vec<String>>,
    ) -> Option<Serving> {
        let id = record.group;
        let source = match elsewhere.clone() {
            None => Source::Here(self.member.host.group(id)?, self.replicas.get(&id)?.clone()),
            Some(addresses) => Source::There(id, addresses, self.reports.clone()),
        };
        let keyspace = self.frontend.keyspace(&record.name, source, CancellationToken::new());
        Some(Serving { elsewhere, keyspace })
    }

    async fn open_ports(&mut self, catalog: &Catalog) {
        let wanted = catalog.all.values().filter_map(|record| {
            let serving = self.served.get(&record.group)?;
            let port = record.port?.checked_add(self.config.port_offset)?;
            let address = format!("{}:{port}", self.config.host);
            Some((record.group, Wanted { address, keyspace: Arc::clone(&serving.keyspace) }))
        });
        let wanted = wanted.collect();
        self.ports.set(wanted).await;
    }

    /// Asks the nodes that hold what this one lacks how those groups are.
    async fn ask_others(&self) {
        let nodes: BTreeSet<NodeId> = self.there.values().flatten().copied().collect();
        let statuses = self.frontend.placement.statuses(nodes, REPORT_TIMEOUT).await;
        let mut latest: BTreeMap<GroupId, GroupReport> = BTreeMap::new();
        for report in statuses.into_values().flat_map(|status| status.groups) {
            if !self.there.contains_key(&report.group) {
                continue;
            }
            let rank = |report: &GroupReport| (report.term, report.role == Role::Leader);
            let is_later =
                latest.get(&report.group).is_none_or(|known| rank(known) < rank(&report));
            if is_later {
                latest.insert(report.group, report);
            }
        }
        *self.reports.write() = latest;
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
