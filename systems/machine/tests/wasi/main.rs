//! Ordinary WASI programs as processes, without a cluster.

#![allow(clippy::unwrap_used)]

mod commands;
mod computing;
mod driver;
mod files;
mod handlers;
mod hangups;
mod languages;
mod plain;
