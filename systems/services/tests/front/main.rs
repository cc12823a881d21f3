//! A service's port: real clients over loopback, and a service in memory whose primary dies on request.

#![allow(clippy::unwrap_used)]

mod bounds;
mod client;
mod failover;
mod http;
mod page;
mod program;
mod service;
mod streams;
