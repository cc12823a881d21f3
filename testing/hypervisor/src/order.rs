//! How a guest changes the world around it. It writes an order to a file, and the hypervisor answers that write.

use std::io::Write;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Tells guests the path of the file for orders.
pub(crate) const ORDERS_VARIABLE: &str = "HYPERVISOR_ORDERS";

/// A set of processes that share a wall clock, a disk and their links. The first guest is on machine 0, whose disk
/// never loses a write. A process stays on the machine where it was started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Machine(pub u16);

/// A change to the simulated world. A link leads from its first machine to its second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Order {
    /// The processes that the caller starts from now on run on this machine.
    StartOn(Machine),
    /// The link holds all packets back, as TCP would repeat them.
    Cut(Machine, Machine),
    /// The link delivers again, also what it has held back.
    Mend(Machine, Machine),
    /// Packets on the link take between this time and twice as long.
    SetLatency(Machine, Machine, Duration),
    /// The machine's processes die, and each of its files loses some of its last writes since it was synced.
    LosePower(Machine),
    /// Syncs on the machine take between this time and twice as long.
    SetSyncTime(Machine, Duration),
    /// Whether the machine's next sync fails.
    FailSync(Machine, bool),
    /// The machine's wall clock is ahead of the true time by so many seconds.
    SetClockError(Machine, i64),
}

impl Order {
    /// Carries the order out.
    ///
    /// # Panics
    /// Unless the caller [is a guest](is_guest).
    pub fn give(self) {
        let path = std::env::var_os(ORDERS_VARIABLE).expect("only guests give orders");
        let bytes = postcard::to_allocvec(&self).expect("an order is plain data");
        let mut file = std::fs::File::options().write(true).open(path).expect("the file exists");
        file.write_all(&bytes).expect("the hypervisor takes every order");
    }
}

/// Whether this process runs under the hypervisor.
pub fn is_guest() -> bool {
    std::env::var_os(ORDERS_VARIABLE).is_some()
}
