//! Who votes in each group, as the root's leader needs it to say what files survive.
//!
//! The catalog names the nodes that shall hold a group. One of those may still be catching up, so the group is asked.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use onefold_files_master::Voters;
use onefold_replica::{Group, GroupStatus};
use onefold_transport::{Router, methods};
use onefold_types::GroupId;
use parking_lot::Mutex;

use super::group::not_here;
use super::{GroupPlace, NamespaceGroups};

/// How long the holders of a group are waited for. A status waits for that.
const TIMEOUT: Duration = Duration::from_millis(700);

methods! {
    /// The voters of a group, as a holder that serves it knows them.
    641 GetVoters "files.voters" GroupId => Vec<Voters>, Peer on Cluster;
}

/// What each group beside the root has answered last.
#[derive(Default)]
pub(super) struct KnownVoters(Mutex<BTreeMap<GroupId, Vec<Voters>>>);

fn voters_of(replica: &Group) -> Vec<Voters> {
    let GroupStatus { voters, outgoing, .. } = replica.status();
    [voters, outgoing].into_iter().filter(|set| !set.is_empty()).collect()
}

impl GroupPlace {
    fn served_replica(&self) -> Option<&Group> {
        self.replica.as_ref().filter(|_| self.is_served_here)
    }
}

impl NamespaceGroups {
    /// The voters of all groups that have buckets or get some, as far as they are known. Buckets move between the
    /// groups, so the weakest counts for all. The root stands for `system` too, which is on the same nodes.
    pub(crate) fn known_voters(&self) -> Vec<Voters> {
        let mut all = voters_of(self.routed.replica());
        let known = self.voters.0.lock();
        for place in self.places.read().0.iter().filter(|place| place.is_wanted.is_some()) {
            match (place.served_replica(), known.get(&place.group)) {
                (Some(replica), _) => all.extend(voters_of(replica)),
                (None, Some(answered)) => all.extend_from_slice(answered),
                (None, None) => all.push(place.holders.iter().copied().collect()),
            }
        }
        all
    }

    /// The same after asking the groups that are not served here.
    pub(crate) async fn ask_voters(&self) -> Vec<Voters> {
        let mut places = self.places.read().0.clone();
        self.voters.0.lock().retain(|group, _| places.iter().any(|place| place.group == *group));
        places.retain(|place| place.served_replica().is_none());
        let asking = join_all(places.iter().map(|place| self.ask_holders(place)));
        // A group that does not answer in time keeps its last answer.
        let _ = tokio::time::timeout(TIMEOUT, asking).await;
        self.known_voters()
    }

    async fn ask_holders(&self, place: &GroupPlace) {
        for holder in self.in_turn(&place.holders).iter() {
            if let Ok(voters) =
                self.peers.ask::<GetVoters>(*holder, &place.group, TIMEOUT / 2).await
            {
                self.voters.0.lock().insert(place.group, voters);
                return;
            }
        }
    }
}

pub(super) fn register(groups: &Arc<NamespaceGroups>, router: &mut Router) {
    router.answer_node(GetVoters, groups, async |groups, _, group| {
        let places = groups.places.read();
        let place = places.0.iter().find(|place| place.group == group);
        place.and_then(GroupPlace::served_replica).map(voters_of).ok_or_else(|| not_here(group))
    });
}
