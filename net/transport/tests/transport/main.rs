//! Two processes, and bytes between them that need not be ours.

mod bulk_runtime;
mod calls;
mod common;
mod encrypted;
mod fuzz;
mod handshake;
mod hostile;
mod lifecycle;
mod one_way;
mod relays;
mod scheduler;
