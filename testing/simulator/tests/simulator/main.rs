//! Quick seeds of every world. The worlds are tested too: bugs put in on purpose must be found, and
//! `onefold-sim bugs` prints how many seeds each needs.

mod buckets;
mod check;
mod cluster;
mod files;
mod jobs;
mod mounts;
mod moves;
mod raft;
mod seeds;
mod services;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
