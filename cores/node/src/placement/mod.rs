//! Who is where: from a [`World`], the next small steps towards what registry and catalog ask for.
//!
//! ```text
//! controller   one round: runs all of these
//! health       which nodes are dead, and which are steady enough to be given replicas
//! load         what each group takes and writes
//! keyspaces    how far each keyspace is, and where a new one begins
//! counts       how many replicas each group shall have
//! replicas     which nodes shall hold each placed group
//! members      changes of a group's members towards that
//! leaders      which voters may lead a group, and which of them serve it best
//! groups       those changes and moves of leaders, paced; when a node has joined or left
//! events       what has happened between two rounds
//! assignments  the record of the nodes that hold the cluster's own groups
//! ```

pub mod assignments;
mod controller;
mod counts;
mod events;
mod groups;
mod health;
mod keyspaces;
mod leaders;
mod load;
mod members;
mod replicas;
#[cfg(test)]
mod simulation;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod world;

pub use controller::{Contents, Controller, Observation, Plan};
pub use counts::ChosenReplicas;
pub use groups::{CAUGHT_UP_ENTRIES, Planner, Step, election_rank};
pub use keyspaces::{KeyspaceStep, founders, namespace_founders};
pub use members::{MajorityLost, may_remove};
pub use replicas::{Place, Reason};
pub use world::{COMMON_GROUPS, GroupView, World, Zones, views};
