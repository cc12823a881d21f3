//! Measures how far the other zones are, and tells the transport and the groups.
//!
//! Each node times one node of each other zone in a round, so its cost grows with the zones and not with the nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use onefold_admin::doctor::{Check, Finding, Severity};
use onefold_admin::{MemberReport, ReportParts, ZoneLink, ZoneReport};
use onefold_metrics::Scope;
use onefold_node_core::distance::DistanceMeter;
use onefold_part::{Part, Workers};
use onefold_transport::{Class, Router, TransportStatus, methods};
use onefold_types::NodeId;
use onefold_worker::Worker;
use parking_lot::Mutex;

use crate::level::STATUS_TIMEOUT;
use crate::member::Membership;

const ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// Enough to connect to a node that is 200 ms away each way, before that is known.
const ECHO_TIMEOUT: Duration = Duration::from_secs(2);

methods! {
    /// The round trips from a node to the other zones. Nodes up to 0.4.0 do not know the call.
    883 GetDistances "zone.distances" () => BTreeMap<String, Duration>, Peer on Cluster;
}

/// The distances from this node to the other zones.
pub struct Distances {
    member: Arc<Membership>,
    /// What the peer port has counted.
    inbound: Arc<TransportStatus>,
    meters: Mutex<BTreeMap<String, DistanceMeter>>,
}

impl Distances {
    /// Nothing is measured before its worker runs.
    pub fn new(member: Arc<Membership>, inbound: Arc<TransportStatus>) -> Self {
        Self { member, inbound, meters: Mutex::default() }
    }

    /// Never ends.
    async fn measure(&self, worker: &Worker) {
        let mut published = BTreeMap::new();
        // Each node begins with another one of a zone.
        for turn in self.member.id.get() as usize..usize::MAX {
            let busy = worker.busy();
            let zones = self.other_zones();
            let distances = self.of_nodes(&zones);
            if distances != published {
                self.member.peers.set_distances(distances.clone());
                self.member.host.set_distances(distances.clone());
                published = distances;
            }
            join_all(zones.iter().map(|(zone, nodes)| self.time(zone, nodes[turn % nodes.len()])))
                .await;
            drop(busy);
            if self.of_nodes(&zones) == published {
                tokio::time::sleep(ROUND_INTERVAL).await;
            }
        }
    }

    fn own_zone(&self) -> String {
        let registry = self.member.registry.get();
        registry.all.get(&self.member.id).map(|own| own.location.zone.clone()).unwrap_or_default()
    }

    /// The members of each zone beside this node's.
    fn other_zones(&self) -> BTreeMap<String, Vec<NodeId>> {
        let own = self.own_zone();
        let mut zones = BTreeMap::<_, Vec<_>>::new();
        for record in self.member.registry.get().members() {
            if record.location.zone != own {
                zones.entry(record.location.zone.clone()).or_default().push(record.id);
            }
        }
        zones
    }

    fn of_nodes(&self, zones: &BTreeMap<String, Vec<NodeId>>) -> BTreeMap<NodeId, Duration> {
        let mut meters = self.meters.lock();
        meters.retain(|zone, _| zones.contains_key(zone));
        let mut distances = BTreeMap::new();
        for (zone, nodes) in zones {
            let distance = meters.entry(zone.clone()).or_default().distance();
            distances.extend(nodes.iter().map(|node| (*node, distance)));
        }
        distances
    }

    async fn time(&self, zone: &str, node: NodeId) {
        let peers = &self.member.peers;
        // Connecting takes several round trips.
        if !peers.is_connected(node, Class::Consensus) && !peers.answers(node, ECHO_TIMEOUT).await {
            return;
        }
        let began = Instant::now();
        if peers.answers(node, ECHO_TIMEOUT).await {
            self.meters.lock().entry(zone.to_owned()).or_default().record(began.elapsed());
        }
    }

    fn of_zones(&self) -> BTreeMap<String, Duration> {
        let meters = self.meters.lock();
        let measured = meters.iter().filter(|(_, meter)| meter.is_measured());
        measured.map(|(zone, meter)| (zone.clone(), meter.distance())).collect()
    }

    /// The distances from each zone, as one of its answering nodes has measured them.
    pub(crate) async fn between_zones(
        &self,
        answering: &BTreeSet<NodeId>,
    ) -> BTreeMap<String, BTreeMap<String, Duration>> {
        let ask = async |(zone, nodes): (String, Vec<NodeId>)| {
            let node = nodes.into_iter().find(|node| answering.contains(node))?;
            Some((
                zone,
                self.member.peers.ask::<GetDistances>(node, &(), STATUS_TIMEOUT).await.ok()?,
            ))
        };
        let answers = join_all(self.other_zones().into_iter().map(ask)).await;
        answers.into_iter().flatten().chain([(self.own_zone(), self.of_zones())]).collect()
    }

    fn own_report(&self) -> ZoneReport {
        let mut report = ZoneReport::default();
        report.zone = self.own_zone();
        report.is_tie_breaker = self.member.tie_breakers().contains(&self.member.id);
        report.links = self.links();
        report.relays = self.member.peers.relays();
        report
    }

    fn links(&self) -> BTreeMap<String, ZoneLink> {
        let distances = self.of_zones();
        let sides = [self.member.peers.status(), Arc::clone(&self.inbound)];
        let mut links = BTreeMap::new();
        for (zone, nodes) in self.other_zones() {
            let traffic =
                sides.iter().flat_map(|side| nodes.iter().filter_map(|node| side.nodes.of(*node)));
            let mut link = ZoneLink::default();
            link.sent_bytes = traffic.map(|traffic| traffic.sent_bytes.get()).sum();
            link.round_trip_us = distances.get(&zone).map(|time| time.as_micros() as u64);
            links.insert(zone, link);
        }
        links
    }
}

impl Part for Distances {
    fn register(self: Arc<Self>, router: &mut Router) {
        router.answer_node(GetDistances, &self, async |distances, _, ()| Ok(distances.of_zones()));
    }

    fn plan_workers(self: Arc<Self>, workers: &mut Workers) {
        workers.add("zone-distances", &self, async |distances, worker| {
            distances.measure(&worker).await
        });
    }

    fn collect_metrics(&self, scope: &mut Scope) {
        collect(scope, &self.own_report());
    }

    fn report(&self, wanted: ReportParts, report: &mut MemberReport) {
        report.zone = wanted.status.then(|| self.own_report());
    }

    fn findings(&self) -> Vec<Finding> {
        let relays = self.member.peers.relays();
        if relays.is_empty() {
            return Vec::new();
        }
        let relayed = relays.iter().map(|(to, relay)| format!("node {to} through node {relay}"));
        let relayed = Vec::from_iter(relayed).join(", ");
        let problem = format!("node {} has a broken link, and reaches {relayed}", self.member.id);
        let remedy = "check the network and the firewalls between them";
        vec![Finding::new(Severity::Warning, Check::Ports, problem, remedy)]
    }
}

/// Adds the metrics of a node's links.
pub fn collect(scope: &mut Scope, report: &ZoneReport) {
    let relayed = report.relays.len() as u64;
    scope.gauge("relayed_nodes", "Nodes that this one reaches only through another one.", relayed);
    for (zone, link) in &report.links {
        let mut scope = scope.labelled(&[("to_zone", zone)]);
        scope.counter(
            "zone_sent_bytes_total",
            "Bytes sent to the nodes of another zone.",
            link.sent_bytes,
        );
        if let Some(microseconds) = link.round_trip_us {
            let seconds = Duration::from_micros(microseconds).as_secs_f64();
            scope.gauge("zone_round_trip_seconds", "The round trip to another zone.", seconds);
        }
    }
}
