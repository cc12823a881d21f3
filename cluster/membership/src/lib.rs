//! Membership: who is in a cluster, and which nodes hold each group.
//!
//! ```text
//! placement   operators' calls about nodes and keyspaces; the controller that carries them out
//! distances   how far the other zones are
//! sync        applies the registry to this node: peers' addresses, removals, the data directory
//! joining     founding or joining a cluster; nodes that move, or run twice
//! member      `Membership`: this node's handle on its cluster, which most other parts take
//! routes      where this node finds the groups `system` and `files`
//! level       the cluster's feature level, for rolling upgrades
//! records     the registry and the catalog, as watched from any node; `zone_rules`: the same for preferred zones
//! fan_out     asking many nodes within one deadline
//! groups      how a replica is started; `addresses`: where each node's etcd clients connect
//! ```
//!
//! Each module uses only those below it. The decisions are pure, in `onefold-node-core`. This crate must never
//! decide who votes: the groups do.
//!
//! Internal to Onefold: this crate has no stable API.

pub mod addresses;
mod damaged;
pub mod distances;
pub mod error;
pub mod fan_out;
pub mod groups;
pub mod joining;
pub mod level;
pub mod member;
mod part;
pub mod pinned;
pub mod placement;
pub mod records;
pub mod routes;
pub mod sync;
pub mod zone_rules;

pub use level::STATUS_TIMEOUT;
pub use member::Membership;
