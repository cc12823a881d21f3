//! The store as it runs: real hosts, logs, sockets, and clients from outside.

mod auth;
mod batches;
mod cluster;
mod leases;
mod relayed;
mod remote;
mod requests;
mod room;
mod subscription;
mod watching;
