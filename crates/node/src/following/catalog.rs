//! What a node does about the catalog: it forms and destroys its replicas of keyspaces, and serves
//! their clients.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use onefold_admin::{GroupReport, History, KeyspaceLimits, KeyspaceState, Role};
use onefold_etcd::Keyspace;
use onefold_kv::{AutoCompaction, Feed, KvOptions, KvStore, LocalKv};
use onefold_node_core::catalog::{Catalog, KeyspaceRecord};
use onefold_replica::{Group, GroupError};
use onefold_types::{GroupId, NodeId, address};
use tokio_util::sync::CancellationToken;

use crate::admin;
use crate::etcd::ports::{Ports, Wanted};
use crate::etcd::{self, Reports, Source};
use crate::node::{Node, group_spec};

/// Pause between two looks when nothing has changed: what failed is tried again.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// How long another node may take to say how the groups are that this one lacks.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// The keyspaces as this node has them now.
struct Hosting {
    node: Arc<Node>,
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

/// Keeps the node in line with the catalog until it shall stop, and then lets open requests end.
pub(crate) async fn obey(node: Arc<Node>, stop: CancellationToken) {
    let stored = node.stores.all_local().into_iter().filter(|kv| kv.group().is_keyspace());
    let hosting = Hosting {
        replicas: stored.map(|kv| (kv.group(), kv)).collect(),
        there: BTreeMap::new(),
        served: BTreeMap::new(),
        ports: Ports::new(node.ports.clone(), node.security.ports.etcd.clone()),
        reports: Reports::default(),
        node,
    };
    hosting.run(stop).await;
}

impl Hosting {
    async fn run(mut self, stop: CancellationToken) {
        let mut news = self.node.catalog.subscribe();
        let mut looks = tokio::time::interval(LOOK_INTERVAL);
        looks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = stop.cancelled() => break,
                _ = looks.tick() => self.ask_others().await,
                _ = news.changed() => {}
            }
            let is_read = self.node.catalog.is_read();
            let catalog = self.node.catalog.get();
            self.hold(&catalog).await;
            self.configure(&catalog);
            self.route(&catalog);
            self.serve(&catalog);
            self.open_ports(&catalog).await;
            if is_read {
                self.node.served.complete();
            }
        }
        self.served.values().for_each(|serving| serving.keyspace.close());
        self.ports.close().await;
    }

    /// Forms the replicas that shall be here, and destroys those that shall be nowhere.
    async fn hold(&mut self, catalog: &Catalog) {
        for record in catalog.all.values() {
            let is_wanted = record.members.contains(&self.node.id);
            match record.state {
                KeyspaceState::Creating | KeyspaceState::Active if is_wanted => {
                    self.form(record).await;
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
    }

    async fn form(&mut self, record: &KeyspaceRecord) {
        let group = record.group;
        if self.replicas.contains_key(&group) {
            return;
        }
        let feed = Feed::default();
        let machine = Box::new(KvStore::new(feed.clone()));
        let spec = group_spec(group, self.node.id, &record.founders, &record.members, machine);
        match self.node.host.create_group(spec).await {
            Ok(handle) => {
                tracing::info!(%group, "holds the keyspace {}", record.name);
                self.begin(handle, feed);
            }
            Err(error) => tracing::warn!("cannot hold the keyspace {}: {error}", record.name),
        }
    }

    fn begin(&mut self, group: Group, feed: Feed) {
        let interval = self.node.config.kv.lease_checkpoint_interval;
        let kv = LocalKv::start_unconfigured(group, feed, self.node.peers.clone(), interval);
        self.there.remove(&kv.group());
        self.node.stores.set_local(kv.clone());
        self.replicas.insert(kv.group(), kv);
    }

    async fn destroy(&mut self, group: GroupId) {
        if self.replicas.remove(&group).is_none() {
            return;
        }
        self.node.stores.forget(group);
        match self.node.host.destroy_group(group).await {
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
                kv.configure(bounded(self.node.config.kv, &record.limits));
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
                self.node.stores.forget(*group);
            }
        }
        for (group, nodes) in &elsewhere {
            if self.there.get(group) != Some(nodes) {
                self.node.stores.set_remote(*group, nodes.iter().copied().collect());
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
        self.node.served.set(by_name.collect());
    }

    fn addresses(&self, nodes: &BTreeSet<NodeId>) -> Vec<String> {
        let registry = self.node.registry.get();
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
            None => Source::Here(self.node.host.group(id)?, self.replicas.get(&id)?.clone()),
            Some(addresses) => Source::There(id, addresses, self.reports.clone()),
        };
        let keyspace = etcd::keyspace(&self.node, &record.name, source, CancellationToken::new());
        Some(Serving { elsewhere, keyspace })
    }

    async fn open_ports(&mut self, catalog: &Catalog) {
        let wanted = catalog.all.values().filter_map(|record| {
            let serving = self.served.get(&record.group)?;
            let port = record.port?.checked_add(self.node.config.keyspace_port_offset)?;
            let address = format!("{}:{port}", address::host(&self.node.config.etcd_listen));
            Some((record.group, Wanted { address, keyspace: Arc::clone(&serving.keyspace) }))
        });
        let wanted = wanted.collect();
        self.ports.set(wanted).await;
    }

    /// Asks the nodes that hold what this one lacks how those groups are.
    async fn ask_others(&self) {
        let nodes: BTreeSet<NodeId> = self.there.values().flatten().copied().collect();
        let statuses = admin::statuses(&self.node, nodes, REPORT_TIMEOUT).await;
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
