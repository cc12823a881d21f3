//! Who is where: from a [`World`], the next small steps towards what registry and catalog ask for.

mod groups;
mod keyspaces;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod world;

pub use groups::{CAUGHT_UP_ENTRIES, MajorityLost, Planner, Step, election_rank, may_remove};
pub use keyspaces::{KeyspacePlanner, KeyspaceStep, founders};
pub use world::{COMMON_GROUPS, GroupView, World, views};
