//! The time from which users' writes wait.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// Mostly there is none.
#[derive(Default)]
pub(crate) struct WriteDeadline(watch::Sender<Option<Instant>>);

impl WriteDeadline {
    pub(crate) fn set(&self, deadline: Option<Instant>) {
        self.0.send_replace(deadline);
    }

    /// Waits while the deadline has passed, and says whether it was moved in time.
    pub(crate) async fn pass(&self, wait_max: Duration) -> bool {
        if is_ahead(&self.0.borrow()) {
            return true;
        }
        let mut deadlines = self.0.subscribe();
        let moved = async { deadlines.wait_for(is_ahead).await.is_ok() };
        timeout(wait_max, moved).await.unwrap_or(false)
    }
}

fn is_ahead(deadline: &Option<Instant>) -> bool {
    deadline.is_none_or(|deadline| Instant::now() < deadline)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(3600);

    #[tokio::test]
    async fn writes_wait_only_while_the_deadline_has_passed() {
        let deadline = WriteDeadline::default();
        assert!(deadline.pass(Duration::ZERO).await);
        deadline.set(Some(Instant::now()));
        assert!(!deadline.pass(Duration::ZERO).await);
        let moving = async { deadline.set(Some(Instant::now() + LONG)) };
        assert!(tokio::join!(biased; deadline.pass(LONG), moving).0);
    }
}
