//! What may be said again and again, but not each time.

use std::sync::Mutex;
use std::time::{Duration, Instant};

/// How long to be silent after something was said.
const SILENCE: Duration = Duration::from_secs(60);

/// Lets one through in a minute, such as lines of a log that a flood of clients would repeat.
#[derive(Debug, Default)]
pub struct Seldom(Mutex<Option<Instant>>);

impl Seldom {
    /// Nothing was said yet.
    pub const fn new() -> Self {
        Self(Mutex::new(None))
    }

    /// Whether it may be said now.
    pub fn is_due(&self) -> bool {
        let mut last = self.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        let is_due = last.is_none_or(|last| last.elapsed() >= SILENCE);
        if is_due {
            *last = Some(Instant::now());
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_repeated_is_said_once() {
        let seldom = Seldom::new();
        let said = (0..100).filter(|_| seldom.is_due()).count();
        assert_eq!(said, 1);
    }
}
