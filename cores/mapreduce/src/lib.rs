//! The scheduler of MapReduce as a pure state machine, and what users are told of a job.
//!
//! Its drivers are in `onefold-mapreduce`: the coordinator of a cluster, and the loop of a local run.
//!
//! Internal to Onefold: this crate has no stable API.

#![cfg_attr(not(test), no_std)]

extern crate alloc;

pub mod api;
pub mod job;
pub mod module;
