//! What other nodes say of the groups that are not on this one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use onefold_admin::GroupReport;
use onefold_types::{GroupId, NodeId};
use parking_lot::Mutex;

/// The last report of each such group, and which of them clients have used since. Cheap to clone.
#[derive(Clone, Default)]
pub struct Reports(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    latest: BTreeMap<GroupId, GroupReport>,
    used: BTreeSet<GroupId>,
}

impl Reports {
    /// The report of a group, for a client. It is renewed in the next round.
    pub(crate) fn for_client(&self, group: GroupId) -> Option<GroupReport> {
        let mut state = self.0.lock();
        state.used.insert(group);
        state.latest.get(&group).cloned()
    }

    pub(crate) fn has(&self, group: GroupId) -> bool {
        self.0.lock().latest.contains_key(&group)
    }

    pub(crate) fn leader(&self, group: GroupId) -> Option<NodeId> {
        self.0.lock().latest.get(&group)?.leader
    }

    pub(crate) fn take_used(&self) -> BTreeSet<GroupId> {
        std::mem::take(&mut self.0.lock().used)
    }

    /// Replaces the reports of the groups that were `asked` about, also by none, and keeps only those of groups
    /// that are still elsewhere.
    pub(crate) fn update(
        &self,
        asked: &BTreeSet<GroupId>,
        heard: BTreeMap<GroupId, GroupReport>,
        is_remote: impl Fn(GroupId) -> bool,
    ) {
        let latest = &mut self.0.lock().latest;
        latest.retain(|group, _| !asked.contains(group));
        latest.extend(heard);
        latest.retain(|group, _| is_remote(*group));
    }
}
