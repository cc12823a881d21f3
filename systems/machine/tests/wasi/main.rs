//! Ordinary WASI programs as processes, without a cluster.

#![allow(clippy::unwrap_used)]

mod commands;
mod driver;
mod files;
mod handlers;
mod languages;
mod plain;
