//! Groups on real hosts, with real logs, tables and sockets.

mod bad_messages;
mod cluster;
mod divergence;
mod forks;
mod lifecycle;
mod limits_and_failures;
mod membership;
mod memory;
mod power_loss;
mod quiescence;
mod replication;
mod snapshots;
