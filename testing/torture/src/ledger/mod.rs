//! A ledger that runs as a service, clients that move amounts through any node, and their judge.
//!
//! ```text
//! ledger.wat   the service: it numbers and lists its transfers
//! client       one client's requests
//! load         all clients, and what they saw
//! judge        was it what one ledger that never fails would have answered?
//! ```

mod client;
mod judge;
mod load;

pub use client::{read_back, read_balances};
pub use judge::{History, Standing, Transfer, judge, judge_between_losses};
pub use load::{Clients, Seen};

use bytes::Bytes;
use onefold_admin::{Mode, NewService, Protocol};

/// The ledger's program.
const MODULE: &str = include_str!("ledger.wat");

/// What is deployed.
pub fn service(name: &str, port: u16, mode: Mode) -> (NewService, Bytes) {
    let new = NewService {
        name: name.to_owned(),
        port,
        mode,
        protocol: Protocol::Http,
        memory_bytes_max: None,
        token: rand::random(),
    };
    (new, Bytes::from_static(MODULE.as_bytes()))
}
