//! Answers that all nodes were asked for, shared among the pages of the console that are open.

use std::collections::VecDeque;
use std::time::Duration;

use futures::future::BoxFuture;
use onefold_membership::Membership;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// An answer is kept this long for each member, so a node makes ten calls a second for it in any cluster.
const AGE_PER_NODE: Duration = Duration::from_millis(100);
const AGE_MAX: Duration = Duration::from_secs(30);

/// The charts have four spans.
const ANSWERS_MAX: usize = 4;

/// For how long an answer is shared.
pub(crate) fn age_max(member: &Membership) -> Duration {
    let nodes = member.registry.get().members().count();
    AGE_PER_NODE.saturating_mul(nodes.try_into().unwrap_or(u32::MAX)).min(AGE_MAX)
}

/// The latest answers to some questions.
pub(crate) struct Recent<Q, A>(Mutex<VecDeque<(Q, Instant, A)>>);

impl<Q, A> Default for Recent<Q, A> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<Q: PartialEq, A: Clone> Recent<Q, A> {
    /// An answer that is younger than `age_max`, or else that of `gather`. Callers wait for one that is under way.
    pub(crate) async fn get(&self, question: Q, age_max: Duration, gather: BoxFuture<'_, A>) -> A {
        let asked = Instant::now();
        let mut answers = self.0.lock().await;
        answers.retain(|(_, at, _)| asked.saturating_duration_since(*at) < age_max);
        if let Some((.., answer)) = answers.iter().find(|(known, ..)| *known == question) {
            return answer.clone();
        }
        let answer = gather.await;
        answers.truncate(ANSWERS_MAX - 1);
        answers.push_front((question, Instant::now(), answer.clone()));
        answer
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use futures::future::join_all;

    use super::*;

    #[tokio::test]
    async fn many_pages_cause_one_round_of_calls_until_the_answer_is_old() {
        let (recent, rounds) = (Recent::default(), AtomicU32::new(0));
        let gather = || async {
            tokio::task::yield_now().await;
            rounds.fetch_add(1, Ordering::Relaxed)
        };
        let get = |question| recent.get(question, Duration::MAX, Box::pin(gather()));
        assert_eq!(join_all(['a'; 20].map(get)).await, [0; 20]);
        assert_eq!([get('b').await, get('a').await], [1, 0]);
        assert_eq!(recent.get('a', Duration::ZERO, Box::pin(gather())).await, 2);
    }
}
