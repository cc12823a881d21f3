//! How long the sources of a report are waited for.

use std::time::Duration;

use onefold_membership::{Membership, STATUS_TIMEOUT};

/// The round trips between zones that a source may need: to the leader, to its majority, and to the nodes it asks.
const ROUND_TRIPS_MAX: u32 = 8;

/// The time limit of a source that asks other nodes.
pub(crate) fn time_limit(member: &Membership) -> Duration {
    across_zones(member, STATUS_TIMEOUT)
}

/// What a limit for one zone becomes in this cluster.
pub(crate) fn across_zones(member: &Membership, within_zone: Duration) -> Duration {
    within_zone + member.peers.greatest_distance() * ROUND_TRIPS_MAX
}
