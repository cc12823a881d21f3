//! Calls and reports about zones. Nodes up to 0.4.0 do not know them.

use std::collections::{BTreeMap, BTreeSet};

use onefold_transport::methods;
use onefold_types::NodeId;
use onefold_types::tagged::Tagged;
use serde::{Deserialize, Serialize};

use crate::{ClusterReport, MisplacedLeader, ZoneRules, ZoneSubject};

methods! {
    /// The tie-breaker and all preferences, which name buckets and services.
    880 pub GetZoneRules "zone.rules" () => Tagged<ZoneRules>, Administer on Cluster;
    /// Names the preferred zones of a subject, the best first. None end its preference.
    881 pub PreferZones "zone.prefer" (ZoneSubject, Vec<String>) => (), Administer on Cluster;
    /// Names the zone whose nodes only vote, or none.
    882 pub SetTieBreaker "zone.set_tie_breaker" Option<String> => (), Administer on Cluster;
}

/// How one node stands to the other nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ZoneReport {
    /// Its zone; empty if that has no name.
    pub zone: String,
    /// Whether it only votes.
    pub is_tie_breaker: bool,
    /// Its links to the other zones, by their names.
    pub links: BTreeMap<String, ZoneLink>,
    /// The nodes that it cannot reach, each with the node through which it talks to them.
    pub relays: BTreeMap<NodeId, NodeId>,
}

/// The way from a node, or from a zone, to another zone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ZoneLink {
    /// The round trip in microseconds, if the zone has ever answered.
    pub round_trip_us: Option<u64>,
    /// The bytes that were sent there since the nodes started.
    pub sent_bytes: u64,
}

/// One zone, as its nodes that answer tell it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct ZoneSummary {
    /// Its name.
    pub zone: String,
    /// Its nodes that answer.
    pub nodes: BTreeSet<NodeId>,
    /// Whether they only vote.
    pub is_tie_breaker: bool,
    /// Its links to the other zones: the shortest round trip, and the bytes of all its nodes.
    pub links: BTreeMap<String, ZoneLink>,
}

impl ClusterReport {
    /// The zones by name. Part `status`.
    pub fn zones(&self) -> Vec<ZoneSummary> {
        let mut zones = BTreeMap::<&str, ZoneSummary>::new();
        for member in &self.nodes {
            let Some(report) = &member.zone else { continue };
            let summary = zones.entry(&report.zone).or_default();
            summary.zone.clone_from(&report.zone);
            summary.nodes.insert(member.node);
            summary.is_tie_breaker |= report.is_tie_breaker;
            for (other, link) in &report.links {
                let sum = summary.links.entry(other.clone()).or_default();
                sum.round_trip_us = sum.round_trip_us.into_iter().chain(link.round_trip_us).min();
                sum.sent_bytes += link.sent_bytes;
            }
        }
        zones.into_values().collect()
    }

    /// The groups and services that are not led from their preferred zones. Parts `status` and `services`.
    pub fn misplaced_leaders(&self) -> impl Iterator<Item = &MisplacedLeader> {
        let of_groups = self.nodes.iter().flat_map(|member| &member.misplaced_leaders);
        of_groups.chain(&self.misplaced_primaries)
    }
}
