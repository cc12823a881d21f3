//! New chunks and seals wait for a second zone that has only just fallen silent.
//!
//! A site often fails some seconds after its link to the other one. Until the transport has found a way around the
//! link, the other site looks dead, and what is acknowledged meanwhile would be lost with the first.

use alloc::collections::BTreeSet;

use onefold_types::{Distance, Locations, NodeId};

use super::servers::Servers;

/// Silence after which a zone is not waited for. It outlasts the search for a relay and the heartbeat that was lost
/// with the link, and is less than a writer waits for a chunk.
pub(super) const ZONE_WAIT_MS: u64 = 10_000;

/// Whether the holders are all in one zone, whose loss the cluster would survive.
pub(super) fn is_narrow(
    locations: &Locations,
    members: &BTreeSet<NodeId>,
    holders: &[NodeId],
) -> bool {
    locations.zone_count(holders.iter().copied()) == 1
        && locations.survives_a_zone(members.iter().copied())
}

/// What the master knows when it places a chunk.
pub(super) struct SecondZone<'a> {
    pub(super) servers: &'a Servers,
    pub(super) locations: &'a Locations,
    pub(super) members: &'a BTreeSet<NodeId>,
    /// Members that get no chunks, or are known to be away.
    pub(super) excused: &'a BTreeSet<NodeId>,
    /// When this leader began, which has heard of nobody before.
    pub(super) led_since_ms: u64,
    /// When the writer asked. A node that was heard since is not waited for again.
    pub(super) asked_ms: u64,
}

impl SecondZone<'_> {
    /// Whether these holders are in one zone only because the nodes of another have just fallen silent.
    pub(super) fn is_awaited_for(&self, holders: &[NodeId], now: u64) -> bool {
        if !is_narrow(self.locations, self.members, holders) {
            return false;
        }
        let is_far = |node: NodeId| self.locations.distance(holders[0], node) == Distance::Far;
        let mut nodes = self.members.difference(self.excused);
        nodes.any(|node| is_far(*node) && self.has_just_fallen_silent(*node, now))
    }

    fn has_just_fallen_silent(&self, node: NodeId, now: u64) -> bool {
        let heard_ms = self.servers.heard_ms(node);
        let is_silent = !self.servers.is_usable(node, now) && heard_ms <= self.asked_ms;
        is_silent && now < heard_ms.max(self.led_since_ms) + ZONE_WAIT_MS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST_SITE: [NodeId; 2] = [NodeId(1), NodeId(2)];

    /// Whether holders are refused, when all nodes were heard last after one second.
    fn is_awaited(places: &[&str], holders: &[NodeId], now: u64) -> bool {
        let members = BTreeSet::from_iter((1..=places.len() as u64).map(NodeId));
        let mut servers = Servers::default();
        for node in &members {
            servers.heard(*node, 1_000, (1 << 40, 0, 0));
        }
        let second_zone = SecondZone {
            servers: &servers,
            locations: &Locations::of(places),
            members: &members,
            excused: &BTreeSet::from([NodeId(5)]),
            led_since_ms: 0,
            asked_ms: now,
        };
        second_zone.is_awaited_for(holders, now)
    }

    #[test]
    fn a_site_is_waited_for_while_a_relay_may_bring_it_back() {
        let places = ["a", "a", "b", "b", "c"];
        assert!(is_awaited(&places, &FIRST_SITE, 6_400));
        assert!(!is_awaited(&places, &FIRST_SITE, 1_000 + ZONE_WAIT_MS));
        assert!(!is_awaited(&places, &[NodeId(1), NodeId(3)], 6_400));
    }

    #[test]
    fn a_cluster_that_survives_no_zone_does_not_wait() {
        assert!(!is_awaited(&["a", "a", "b", "b"], &FIRST_SITE, 6_400));
    }
}
