//! Attempts whose outcome is in doubt.
//!
//! A refusal says nothing about an earlier attempt that may have got through. A caller who is told of the refusal
//! would believe that the request was not carried out.

/// How little an error says about what became of a request, from the least doubt to the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Doubt {
    /// This attempt was not carried out.
    Refused,
    /// A node has begun the request, and has answered that it does not know the outcome.
    Unfinished,
    /// The request was sent, and no answer came.
    Unanswered,
}

/// The failed attempts at one request. It keeps the latest of the errors that leave the most doubt.
#[derive(Debug)]
pub struct FailedAttempts<E>(Option<(Doubt, E)>);

impl<E> Default for FailedAttempts<E> {
    fn default() -> Self {
        Self(None)
    }
}

impl<E> FailedAttempts<E> {
    /// Records an attempt that another one may follow.
    pub fn record(&mut self, doubt: Doubt, error: E) {
        if self.0.as_ref().is_none_or(|(earlier, _)| *earlier <= doubt) {
            self.0 = Some((doubt, error));
        }
    }

    /// The error to report when the request is given up after this further attempt.
    pub fn give_up(&mut self, doubt: Doubt, error: E) -> E {
        let earlier = self.0.take().filter(|(earlier, _)| *earlier > doubt);
        earlier.map_or(error, |(_, earlier)| earlier)
    }

    /// The error to report when the request is given up; `None` if no attempt was made.
    pub fn take(&mut self) -> Option<E> {
        self.0.take().map(|(_, error)| error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_does_not_hide_an_attempt_that_may_have_got_through() {
        let mut attempts = FailedAttempts::default();
        attempts.record(Doubt::Refused, "no leader");
        attempts.record(Doubt::Unanswered, "timed out");
        attempts.record(Doubt::Unfinished, "deposed");
        assert_eq!(attempts.give_up(Doubt::Refused, "overloaded"), "timed out");
    }

    #[test]
    fn the_latest_of_equally_doubtful_errors_is_reported() {
        let mut attempts = FailedAttempts::default();
        assert_eq!(attempts.take(), None);
        attempts.record(Doubt::Refused, "first");
        attempts.record(Doubt::Refused, "second");
        assert_eq!(attempts.take(), Some("second"));
        attempts.record(Doubt::Refused, "third");
        assert_eq!(attempts.give_up(Doubt::Refused, "fourth"), "fourth");
    }
}
