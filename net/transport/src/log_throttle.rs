//! What is wrong with what others send is logged once for each sender and kind, and counted always.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::sync::lock;

/// Pairs of sender and kind that are remembered. When that many were logged lately, further ones
/// are only counted: whoever floods a node from many addresses does not flood its log.
const REMEMBERED_MAX: usize = 256;
/// How long a pair is remembered. What is still wrong then is logged again.
const REMEMBERED_FOR: Duration = Duration::from_secs(60 * 60);

/// What was logged, and when. Pure: the caller gives the time.
#[derive(Debug, Default)]
pub struct LogThrottle {
    logged: BTreeMap<(String, &'static str), Duration>,
}

impl LogThrottle {
    /// Whether something of this kind from this sender should be logged now: it is the first, or the
    /// last time was an hour ago. `now` is the time since any fixed moment, and never goes back.
    pub fn should_log(&mut self, sender: &str, kind: &'static str, now: Duration) -> bool {
        let is_stale = |logged: Duration| now.saturating_sub(logged) >= REMEMBERED_FOR;
        let key = (sender.to_owned(), kind);
        if let Some(logged) = self.logged.get_mut(&key) {
            let should_log = is_stale(*logged);
            if should_log {
                *logged = now;
            }
            return should_log;
        }
        if self.logged.len() >= REMEMBERED_MAX {
            self.logged.retain(|_, logged| !is_stale(*logged));
        }
        let has_room = self.logged.len() < REMEMBERED_MAX;
        if has_room {
            self.logged.insert(key, now);
        }
        has_room
    }
}

/// The throttle of a server, or of all links of a process.
#[derive(Debug)]
pub(crate) struct SharedLogThrottle {
    log_throttle: Mutex<LogThrottle>,
    since: Instant,
}

impl Default for SharedLogThrottle {
    fn default() -> Self {
        Self { log_throttle: Mutex::default(), since: Instant::now() }
    }
}

impl SharedLogThrottle {
    pub(crate) fn should_log(&self, sender: &str, kind: &'static str) -> bool {
        lock(&self.log_throttle).should_log(sender, kind, self.since.elapsed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = REMEMBERED_FOR;
    const LATER: Duration = Duration::from_secs(1);

    #[test]
    fn each_kind_of_each_sender_is_news_once_an_hour() {
        let mut log_throttle = LogThrottle::default();
        for (sender, kind) in [("a", "magic"), ("b", "magic"), ("a", "checksum")] {
            assert!(log_throttle.should_log(sender, kind, LATER));
            assert!(!log_throttle.should_log(sender, kind, HOUR));
        }
        assert!(log_throttle.should_log("a", "magic", HOUR + LATER));
        assert!(!log_throttle.should_log("a", "magic", HOUR + HOUR));
    }

    #[test]
    fn a_flood_of_senders_is_bounded_in_memory_and_in_the_log_and_mutes_nothing_for_good() {
        let mut log_throttle = LogThrottle::default();
        let senders = (0..10_000).map(|sender| sender.to_string());
        let logged =
            senders.filter(|sender| log_throttle.should_log(sender, "magic", LATER)).count();
        assert_eq!(logged, REMEMBERED_MAX);
        assert_eq!(log_throttle.logged.len(), REMEMBERED_MAX);
        assert!(log_throttle.should_log("another", "magic", HOUR + LATER));
    }
}
