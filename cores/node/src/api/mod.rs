//! What operators ask and are told. `onefold-admin` has the calls that carry it.

mod keyspaces;
mod nodes;
mod placement;
mod revival;
pub(crate) mod status;
mod zones;

pub use keyspaces::{
    History, KeyspaceEndpoint, KeyspaceInfo, KeyspaceLimits, KeyspaceState, KeyspaceUsage,
    LimitsChange, NewKeyspace,
};
pub use nodes::{
    GroupSeat, Invitation, Members, NewNode, NodeDrain, NodeInfo, NodeRemoval, NodeState, Seat,
};
pub use placement::{
    AbsentNode, ClusterEvent, GroupLoad, LeaderlessGroup, Maintenance, NodeLoad, PlacementStatus,
    ReplicaMove,
};
pub use revival::{Revival, RevivedGroup};
pub use status::{ClientPort, GroupMembers, GroupReport, NodeStatus, Role, group_name, shown_name};
pub use zones::{MisplacedLeader, ZoneRules, ZoneSubject};
