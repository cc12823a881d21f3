//! Which of two sites was the primary last, when both follow or both take writes.

use onefold_types::{ClusterId, Timestamp};

use crate::api::Status;
use crate::site::{Order, State, Wish};

/// How far a site has followed the other one.
#[derive(Clone, Copy)]
pub(crate) struct Standing {
    /// When it began to follow, or was promoted, by its own clock.
    since: Timestamp,
    /// The moment of its last round, by the other site's clock.
    holds: Option<Timestamp>,
    /// It was the primary until a switch began, and has copied nothing since.
    has_just_given_way: bool,
}

impl Standing {
    /// A standby has no standing during a switch or a promotion, which ends the wait by itself.
    pub(crate) fn of_standby(order: &Order, state: &State) -> Option<Self> {
        let holds = state.holds.map(|moment| moment.there);
        let has_just_given_way = order.gives_way && holds.is_none();
        let standing = Self { since: order.since, holds, has_just_given_way };
        matches!(order.wish, Wish::Follow).then_some(standing)
    }

    /// A primary has a standing only if it was promoted in the place of `former`.
    fn of_primary(status: &Status, former: ClusterId) -> Option<Self> {
        let promotion = status.promotion.as_ref().filter(|promotion| promotion.from == former)?;
        Some(Self { since: promotion.at, holds: promotion.holds, has_just_given_way: false })
    }

    /// A site is the newer one if it has copied from the other after that took its present role, or else if it has
    /// just given way. Only if that does not decide are the clocks of the two sites compared.
    pub(crate) fn is_newer_than(self, other: Self) -> bool {
        let has_copied = self.holds > Some(other.since);
        let was_copied = other.holds > Some(self.since);
        if has_copied != was_copied {
            return has_copied;
        }
        (self.has_just_given_way, self.since) > (other.has_just_given_way, other.since)
    }
}

impl Status {
    /// Whether this cluster has taken the place of `other`, and that one has not taken it back since.
    pub fn is_successor_of(&self, other: &Self) -> bool {
        let Some(here) = Standing::of_primary(self, other.cluster) else { return false };
        Standing::of_primary(other, self.cluster).is_none_or(|there| here.is_newer_than(there))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn standing(since: u64, holds: Option<u64>) -> Standing {
        Standing { since: Timestamp(since), holds: holds.map(Timestamp), has_just_given_way: false }
    }

    #[test]
    fn both_sites_agree_on_which_was_the_primary_last() {
        let cases = [
            ("set back", standing(10, Some(20)), standing(30, Some(40))),
            ("with a fast clock", standing(1010, Some(20)), standing(30, Some(1040))),
            ("into its first copy", standing(10, None), standing(30, Some(40))),
            ("a switch was broken off", standing(10, Some(20)), standing(30, None)),
            (
                "the same, and the standby's clock is fast",
                standing(1010, Some(20)),
                Standing { has_just_given_way: true, ..standing(30, None) },
            ),
        ];
        for (case, older, newer) in cases {
            assert!(newer.is_newer_than(older) && !older.is_newer_than(newer), "{case}");
        }
    }
}
