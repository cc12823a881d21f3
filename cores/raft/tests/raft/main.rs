//! The core, driven by hand and by the scenarios of the papers.

mod cluster;
mod elections;
mod leases;
mod membership;
mod quiescence;
mod reads;
mod refusals;
mod replication;
mod revival;
mod scenario;
mod scenarios;
mod snapshots;
mod state_lost;
