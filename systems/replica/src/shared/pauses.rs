//! The pauses for which a group's commands wait.

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// When each pause of a group ends at the latest.
#[derive(Default)]
pub(crate) struct Pauses(watch::Sender<Vec<Instant>>);

impl Pauses {
    pub(crate) fn begin(&self, until: Instant) {
        self.0.send_modify(|pauses| pauses.push(until));
    }

    /// Ends a pause that began with this limit.
    pub(crate) fn end(&self, until: Instant) {
        self.0.send_modify(|pauses| {
            if let Some(own) = pauses.iter().position(|pause| *pause == until) {
                pauses.swap_remove(own);
            }
        });
    }

    /// Waits until the pauses of now are over. Later ones are not waited for: the command began before them.
    pub(crate) async fn pass(&self) {
        let present = self.0.borrow().clone();
        let Some(&latest) = present.iter().max() else { return };
        let mut pauses = self.0.subscribe();
        let are_over = pauses.wait_for(|now| !now.iter().any(|pause| present.contains(pause)));
        // One that runs out is over, too.
        let _ = timeout_at(latest, are_over).await;
    }
}
