//! Two sites that follow each other, so that neither takes writes. That happens when a primary is set back to before
//! the switch that made it one, or when a switch is broken off.

use onefold_image::ImageError;
use onefold_types::ClusterId;

use crate::site::{Order, Site, State};
use crate::succession::Standing;

/// Which of two such sites was the primary last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Newer {
    ThisSite,
    OtherSite,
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
        let here = Standing::of_standby(order, state)?;
        let there = Standing::of_standby(back, &primary.state)?;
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
