//! Two sites that follow each other, so that neither takes writes. That happens when a primary is set back to before
//! the switch that made it one, or when a switch is broken off.

use onefold_image::ImageError;
use onefold_types::{ClusterId, Timestamp};

use crate::site::{Order, Site, State, Wish};

/// Which of two such sites was the primary last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Newer {
    ThisSite,
    OtherSite,
}

/// How far a site has followed the other one.
#[derive(Clone, Copy)]
struct Standing {
    /// When it began, by its own clock.
    since: Timestamp,
    /// The moment of its last round, by the other site's clock.
    holds: Option<Timestamp>,
}

impl Standing {
    /// Nothing during a switch or a promotion, which ends the wait by itself.
    fn of(order: &Order, state: &State) -> Option<Self> {
        let holds = state.holds.map(|moment| moment.there);
        matches!(order.wish, Wish::Follow).then_some(Self { since: order.since, holds })
    }

    /// A site is the newer one if it has copied from the other after that began to follow. Only if that does not
    /// decide are the clocks of the two sites compared.
    fn is_newer_than(self, other: Self) -> bool {
        let has_copied = self.holds > Some(other.since);
        let was_copied = other.holds > Some(self.since);
        if has_copied == was_copied { self.since > other.since } else { has_copied }
    }
}

impl Newer {
    /// Nothing unless the `primary` of the cluster `own`, which has this order and state, follows that in turn.
    pub(crate) fn find(
        own: ClusterId,
        order: &Order,
        state: &State,
        primary: &Site,
    ) -> Option<Self> {
        let back = primary.order.as_ref().filter(|back| back.following.primary.cluster == own)?;
        let here = Standing::of(order, state)?;
        let there = Standing::of(back, &primary.state)?;
        Some(if here.is_newer_than(there) { Self::ThisSite } else { Self::OtherSite })
    }

    /// What is wrong, and the way out.
    pub(crate) fn refusal(self) -> ImageError {
        let advice = match self {
            Self::ThisSite => "this site has the newer data, so run `onefold standby promote` here",
            Self::OtherSite => {
                "the other site has the newer data, so run `onefold standby promote` there"
            }
        };
        ImageError::Refused(format!(
            "both sites are standbys of each other, since one was set back or a switch was broken off; {advice}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn standing(since: u64, holds: Option<u64>) -> Standing {
        Standing { since: Timestamp(since), holds: holds.map(Timestamp) }
    }

    #[test]
    fn both_sites_agree_on_which_was_the_primary_last() {
        let cases = [
            ("set back", standing(10, Some(20)), standing(30, Some(40))),
            ("with a fast clock", standing(1010, Some(20)), standing(30, Some(1040))),
            ("into its first copy", standing(10, None), standing(30, Some(40))),
            ("a switch was broken off", standing(10, Some(20)), standing(30, None)),
        ];
        for (case, older, newer) in cases {
            assert!(newer.is_newer_than(older) && !older.is_newer_than(newer), "{case}");
        }
    }
}
