//! Runs unchanged programs on a virtual clock, network and disk. A seed decides all that would be chance, so the
//! same seed gives the same trace.
//!
//! The *guests* are a program and all processes that it starts. Only one of their threads runs at any moment. Each
//! system call that waits, or that reaches time, randomness, the network or a disk's cache, stops in the kernel and
//! is answered here. When all threads wait, the clock jumps to the next deadline.
//!
//! | to | use |
//! | --- | --- |
//! | run a test as a guest | [`simulated`] |
//! | run any program as a guest | [`Simulation`] |
//! | inject a fault from within a guest | [`Order`] |
//!
//! This crate must never know what a node is: the program under test is the one that users run.
//!
//! Internal to Onefold: this crate has no stable API.

mod harness;
#[cfg(target_arch = "x86_64")]
mod host;
mod order;
mod simulation;

pub use onefold_hypervisor_macros::simulated;

pub use self::harness::{SEED_VARIABLE, has_run_as_guest, host, run_test};
pub use self::order::{Machine, Order, is_guest};
pub use self::simulation::{Outcome, Simulation, SimulationError};

impl Simulation {
    /// Runs `guest` until it ends, and then kills what it has left. Call it in a process whose other threads start
    /// no processes: a fork would hold the guests' sockets open for a moment that no seed decides.
    ///
    /// # Errors
    /// See [`SimulationError`].
    pub fn run(&self, guest: std::process::Command) -> Result<Outcome, SimulationError> {
        #[cfg(target_arch = "x86_64")]
        return host::run(self, guest);
        #[cfg(not(target_arch = "x86_64"))]
        {
            drop(guest);
            Err(SimulationError::Unsupported(std::io::ErrorKind::Unsupported.into()))
        }
    }
}
