//! Numbers that tell one process, session or request from all others.

use ring::rand::{SecureRandom, SystemRandom};

/// A number that nobody else is likely to draw. Each costs a system call; a generator would cost every client four
/// crates.
pub fn random_id() -> u64 {
    let mut bytes = [0; 8];
    SystemRandom::new().fill(&mut bytes).expect("every supported system has random numbers");
    u64::from_le_bytes(bytes)
}
