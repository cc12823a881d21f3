//! Ends a node's process when its stop takes too long, whichever part hangs.

use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};
use std::{io, thread};

/// How long the log gets to write the last line.
const LAST_LINE_TIME: Duration = Duration::from_millis(200);

/// A thread of its own, so that it depends on nothing that may hang. It ends with the last clone.
#[derive(Clone)]
pub struct Watchdog(Sender<Instant>);

impl Watchdog {
    /// One that ends the process with exit code 1.
    pub fn start() -> io::Result<Self> {
        let (deadlines, received) = channel();
        thread::Builder::new().name("watchdog".to_owned()).spawn(move || {
            if expires(&received) {
                tracing::error!(
                    "the node has not stopped in time, and ends as in a crash; look at its disk"
                );
                thread::sleep(LAST_LINE_TIME);
                std::process::exit(1);
            }
        })?;
        Ok(Self(deadlines))
    }

    /// The process has to end within this time. Of several deadlines the latest counts.
    pub fn arm(&self, within: Duration) {
        // The thread is gone only when the process is ending.
        let _ = self.0.send(Instant::now() + within);
    }
}

/// Waits until the latest deadline is over; false if the senders go first.
fn expires(deadlines: &Receiver<Instant>) -> bool {
    let Ok(mut deadline) = deadlines.recv() else { return false };
    loop {
        match deadlines.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
            Ok(other) => deadline = deadline.max(other),
            Err(error) => return error == RecvTimeoutError::Timeout,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_deadline_that_passes_ends_the_process() {
        let (sender, deadlines) = channel();
        Watchdog(sender.clone()).arm(Duration::from_millis(1));
        assert!(expires(&deadlines));
        Watchdog(sender).arm(Duration::from_secs(3600));
        assert!(!expires(&deadlines), "the node stopped in time");
    }
}
