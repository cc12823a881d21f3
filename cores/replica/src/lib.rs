//! Many Raft groups on one node, as a pure state machine.

#![cfg_attr(not(test), no_std)]

extern crate alloc;

mod machine;

pub use machine::{Apply, StateMachine};
