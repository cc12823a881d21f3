//! A service's port: real clients over loopback, and a service in memory whose primary dies on request.

#![allow(clippy::unwrap_used)]

mod bounds;
mod client;
mod commands;
mod failover;
mod handlers;
mod hosts;
mod http;
mod page;
mod process;
mod program;
mod service;
mod streams;
