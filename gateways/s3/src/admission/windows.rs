//! The windows on the requests at work: one for each kind of client whom a busy account can delay.

use std::time::Duration;

use onefold_fair::{Load, Window};
use onefold_types::NodeId;

use super::{Tenant, Work};

/// A write at the etcd port is delayed beyond so many percent of what is usual. More than an account's requests may
/// take, since such writes come all day, and each account pays for them.
const COORDINATION_DELAYED_PERCENT: u32 = 200;

/// Requests whose durations are alike, at one node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Observed {
    Account(Tenant, Work),
    EtcdWrite,
}

/// Those for whom a window narrows. Each has its own, so that frequent quick requests of some clients do not open
/// it against others who are delayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Clients {
    pub(super) are_of_etcd: bool,
    pub(super) are_remote: bool,
}

/// With the node, if it is another one.
type Kind = (Option<NodeId>, Observed);

#[derive(Debug)]
pub(super) struct Windows(Vec<(Clients, Window<Kind>)>);

impl Windows {
    /// With a `strict_width`, every write at an etcd port counts as delayed, and narrows its window towards that.
    pub(super) fn new(width_min: usize, width_max: usize, strict_width: Option<usize>) -> Self {
        let mut windows = Vec::new();
        for are_remote in [false, true] {
            let open = || Window::new(width_min, width_max);
            windows.push((Clients { are_of_etcd: false, are_remote }, open()));
            let for_etcd = match strict_width {
                Some(width) => Window::new(width, width_max).tolerating(0),
                None => open().tolerating(COORDINATION_DELAYED_PERCENT),
            };
            windows.push((Clients { are_of_etcd: true, are_remote }, for_etcd));
        }
        Self(windows)
    }

    /// Takes in how long a request took at another `node`, or at this one.
    pub(super) fn observe(
        &mut self,
        now: Duration,
        node: Option<NodeId>,
        request: Observed,
        duration: Duration,
        load: Load,
    ) {
        let own =
            Clients { are_of_etcd: request == Observed::EtcdWrite, are_remote: node.is_some() };
        let found = self.0.iter_mut().find(|(clients, _)| *clients == own);
        let (_, window) = found.expect("all clients have a window");
        window.observe(now, (node, request), duration, load);
    }

    /// The narrowest width among those for some clients; `None` while these are all open.
    pub(super) fn width(&self, now: Duration, counts: impl Fn(Clients) -> bool) -> Option<usize> {
        let chosen = self.0.iter().filter(|(clients, _)| counts(*clients));
        chosen.filter_map(|(_, window)| window.width(now)).min()
    }
}
