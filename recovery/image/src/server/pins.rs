//! The views that this node holds for images, and the bytes of files that they refer to.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::methods::{Hold, Holder};
use futures::future::join_all;
use onefold_replica::Pause;
use onefold_table::SpaceView;
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::{GroupId, NodeId};
use onefold_worker::Worker;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::ImageServer;

/// Most images that a node has a part of at once.
const IMAGES_MAX: usize = 32;

/// How long an image is held that nobody asks for, and how long one that has no view yet.
const HOLD_TIME: Duration = Duration::from_secs(120);
const PAUSED_TIME: Duration = Duration::from_secs(10);

/// How often chunks are kept that only images refer to; several times within their time of grace.
const RETAIN_INTERVAL: Duration = Duration::from_secs(30);

const HOLD_TIMEOUT: Duration = Duration::from_secs(2);

/// What this node has of images.
#[derive(Default)]
pub(super) struct Pins(Mutex<BTreeMap<u64, Pinned>>);

struct Pinned {
    pauses: BTreeMap<GroupId, Pause>,
    views: BTreeMap<GroupId, SpaceView>,
    /// With the view of the root: who holds the buckets of the other groups.
    delegates: BTreeMap<String, Holder>,
    /// With the view of the root: all other nodes that hold views.
    other_holders: BTreeSet<NodeId>,
    until: Instant,
}

impl Pins {
    fn all(&self) -> MutexGuard<'_, BTreeMap<u64, Pinned>> {
        let (mut all, now) = (self.0.lock(), Instant::now());
        all.retain(|_, pinned| now < pinned.until);
        all
    }

    pub(super) fn begin(
        &self,
        id: u64,
        pauses: BTreeMap<GroupId, Pause>,
    ) -> Result<(), RemoteError> {
        let mut all = self.all();
        if all.len() >= IMAGES_MAX {
            let reason = format!("{IMAGES_MAX} images are held at once; try again in two minutes");
            return Err(RemoteError::new(RemoteCode::Exhausted, reason));
        }
        if !pauses.is_empty() {
            all.insert(
                id,
                Pinned {
                    pauses,
                    views: BTreeMap::new(),
                    delegates: BTreeMap::new(),
                    other_holders: BTreeSet::new(),
                    until: Instant::now() + PAUSED_TIME,
                },
            );
        }
        Ok(())
    }

    pub(super) fn take_pauses(&self, id: u64) -> BTreeMap<GroupId, Pause> {
        self.all().get_mut(&id).map(|pinned| std::mem::take(&mut pinned.pauses)).unwrap_or_default()
    }

    pub(super) fn pin(&self, id: u64, views: BTreeMap<GroupId, SpaceView>) {
        if let Some(pinned) = self.all().get_mut(&id) {
            (pinned.views, pinned.until) = (views, Instant::now() + HOLD_TIME);
        }
    }

    pub(super) fn replace(&self, id: u64, group: GroupId, view: SpaceView) {
        if let Some(pinned) = self.all().get_mut(&id) {
            pinned.views.insert(group, view);
        }
    }

    pub(super) fn delegate(&self, id: u64, holders: BTreeMap<String, Holder>) {
        if let Some(pinned) = self.all().get_mut(&id) {
            pinned.delegates = holders;
        }
    }

    /// Who holds a bucket that is not in the root.
    pub(super) fn delegate_of(&self, id: u64, bucket: &str) -> Option<Holder> {
        self.all().get(&id)?.delegates.get(bucket).copied()
    }

    /// All that hold buckets which are not in the root.
    pub(super) fn delegates(&self, id: u64) -> BTreeSet<Holder> {
        self.all().get(&id).map(|it| it.delegates.values().copied().collect()).unwrap_or_default()
    }

    pub(super) fn set_other_holders(&self, id: u64, holders: BTreeSet<NodeId>) {
        if let Some(pinned) = self.all().get_mut(&id) {
            pinned.other_holders = holders;
        }
    }

    /// The groups whose views are here, and, if the root is among them, the nodes that hold the other views.
    pub(super) fn groups_and_other_holders(
        &self,
        id: u64,
    ) -> Result<(Vec<GroupId>, BTreeSet<NodeId>), RemoteError> {
        let all = self.all();
        let pinned = all.get(&id).ok_or_else(forgotten)?;
        Ok((pinned.views.keys().copied().collect(), pinned.other_holders.clone()))
    }

    pub(super) fn view(&self, id: u64, group: GroupId) -> Result<SpaceView, RemoteError> {
        let view = self.all().get(&id).and_then(|pinned| pinned.views.get(&group).cloned());
        view.ok_or_else(forgotten)
    }
}

fn forgotten() -> RemoteError {
    let reason = "a node that held it was restarted, or did not hear of it for two minutes";
    RemoteError::new(RemoteCode::Stale, reason)
}

pub(super) fn register(server: &Arc<ImageServer>, router: &mut Router) {
    router.answer(Hold, server, async |server, (id, nodes, is_needed)| {
        hold(&server, id, nodes, is_needed).await;
        Ok(())
    });
}

/// Has nodes hold an image for another while, or let go of it. If one has not, the next read there fails.
pub(super) async fn hold(server: &ImageServer, id: u64, mut nodes: Vec<NodeId>, is_needed: bool) {
    if let Some(pinned) = server.pins.all().get(&id) {
        nodes.extend(pinned.delegates.values().map(|(node, _)| *node));
        nodes.extend(&pinned.other_holders);
        nodes.sort_unstable();
        nodes.dedup();
    }
    if !is_needed {
        server.pins.all().remove(&id);
    } else if let Some(pinned) = server.pins.all().get_mut(&id) {
        pinned.until = Instant::now() + HOLD_TIME;
    }
    nodes.retain(|other| *other != server.member.id);
    let request = (id, Vec::new(), is_needed);
    join_all(
        nodes
            .into_iter()
            .map(|other| server.member.peers.ask::<Hold>(other, &request, HOLD_TIMEOUT)),
    )
    .await;
}

/// Keeps the bytes of files that were removed since an image was taken. Never ends.
pub(super) async fn retain_chunks(server: &ImageServer, worker: &Worker) {
    let retain = || async {
        let namespace = |pinned: &Pinned| pinned.views.get(&GroupId::NAMESPACE).cloned();
        let views: Vec<_> = server.pins.all().values().filter_map(namespace).collect();
        let mut outcome = Ok(());
        for view in views {
            if let Err(error) = server.files.keep_all_of(view).await {
                tracing::warn!(
                    "an image may lose files that were removed since it was taken: {error}"
                );
                outcome = Err(error);
            }
        }
        outcome
    };
    worker.run_every(RETAIN_INTERVAL, retain).await;
}
