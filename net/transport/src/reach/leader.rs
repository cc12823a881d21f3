//! The leader, wherever it is.

use std::time::Duration;

use onefold_types::retry::{Backoff, RetryPolicy};
use onefold_types::{Leadership, NodeId};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// One request's search for the leader of a group: whom to ask, when to ask again, when to give up.
/// What is asked, and which errors are worth another attempt, only the caller knows.
///
/// ```
/// # async fn ask(_: onefold_types::NodeId, _: std::time::Duration) -> Result<u64, ()> { Ok(1) }
/// # async fn example(mut search: onefold_transport::LeaderSearch) -> Option<u64> {
/// while search.next_attempt().await {
///     let Some(leader) = search.leader() else { continue };
///     let asked = ask(leader, search.time_left());
///     if let Some(Ok(answer)) = search.unless_deposed(leader, asked).await {
///         return Some(answer);
///     }
/// }
/// # None }
/// ```
pub struct LeaderSearch {
    leadership: watch::Receiver<Leadership>,
    until: Instant,
    /// The leader as this node knew it when the attempt began.
    known: Option<NodeId>,
    /// Who leads according to the node that was asked last.
    hint: Option<NodeId>,
    attempts: usize,
    /// The pauses before another attempt when nothing is heard of a new leader.
    backoff: Backoff,
}

impl LeaderSearch {
    /// A search that follows what this node hears of the group, and ends at `until`.
    pub fn new(leadership: watch::Receiver<Leadership>, until: Instant) -> Self {
        let backoff = RetryPolicy::ELECTION.backoff();
        Self { leadership, until, known: None, hint: None, attempts: 0, backoff }
    }

    /// Waits until another attempt is worth it: not at all for the first one or after a hint, else for
    /// news of the leader or a pause. False when the time is over; the first attempt is always made.
    pub async fn next_attempt(&mut self) -> bool {
        self.attempts += 1;
        if self.attempts == 1 {
            return true;
        }
        if self.hint.is_none() {
            let pause = self.backoff.next_pause();
            tokio::select! {
                Ok(()) = self.leadership.changed() => {}
                () = sleep_until((Instant::now() + pause).min(self.until)) => {}
            }
        }
        Instant::now() < self.until
    }

    /// Whom to ask in this attempt, which may be this node itself. Uses the hint up.
    pub fn leader(&mut self) -> Option<NodeId> {
        self.known = self.leadership.borrow_and_update().leader;
        self.hint.take().or(self.known)
    }

    /// The node that was `asked` does not lead, and may have said who does. Only news counts as a hint:
    /// two nodes that name each other are not asked without a pause.
    pub fn redirect(&mut self, asked: NodeId, hint: Option<NodeId>) {
        self.hint = hint.filter(|other| *other != asked && Some(*other) != self.known);
    }

    /// Awaits an answer of `leader`; nothing as soon as another node is known to lead, since one that
    /// stands still would hold the request until it is too late. For requests that may be repeated.
    pub async fn unless_deposed<T>(
        &self,
        leader: NodeId,
        answer: impl Future<Output = T>,
    ) -> Option<T> {
        // A clone, so that the next attempt sees the news, too, and does not pause.
        let mut news = self.leadership.clone();
        let is_other = |now: &Leadership| now.leader.is_some_and(|other| other != leader);
        tokio::select! {
            biased;
            answer = answer => Some(answer),
            Ok(_) = news.wait_for(is_other) => None,
        }
    }

    /// How many attempts have begun.
    pub fn attempts(&self) -> usize {
        self.attempts
    }

    /// How long an attempt may still take.
    pub fn time_left(&self) -> Duration {
        self.until.saturating_duration_since(Instant::now())
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures::FutureExt;

    use super::*;

    const ONE: NodeId = NodeId(1);
    const TWO: NodeId = NodeId(2);

    /// A search that has asked node 1.
    async fn begun(seconds: u64) -> (watch::Sender<Leadership>, LeaderSearch) {
        let (news, heard) = watch::channel(Leadership { leader: Some(ONE), ..Default::default() });
        let mut search = LeaderSearch::new(heard, Instant::now() + Duration::from_secs(seconds));
        assert!(search.next_attempt().await);
        assert_eq!(search.leader(), Some(ONE));
        (news, search)
    }

    #[tokio::test]
    async fn a_hint_is_followed_at_once_unless_it_leads_back() {
        let (_news, mut search) = begun(600).await;
        search.redirect(ONE, Some(TWO));
        assert_eq!(search.next_attempt().now_or_never(), Some(true));
        assert_eq!(search.leader(), Some(TWO));
        search.redirect(TWO, Some(ONE));
        assert_eq!(search.next_attempt().now_or_never(), None);
    }

    #[tokio::test]
    async fn a_silent_leader_is_left_for_its_successor_without_a_pause() {
        let (news, mut search) = begun(600).await;
        news.send_modify(|now| now.leader = None);
        assert_eq!(search.unless_deposed(ONE, pending::<()>()).now_or_never(), None);
        news.send_modify(|now| now.leader = Some(TWO));
        assert_eq!(search.unless_deposed(ONE, pending::<()>()).await, None);
        assert_eq!(search.next_attempt().now_or_never(), Some(true));
        assert_eq!(search.leader(), Some(TWO));
    }

    #[tokio::test]
    async fn without_time_there_is_one_attempt() {
        assert!(!begun(0).await.1.next_attempt().await);
    }
}
