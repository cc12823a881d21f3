//! The views that this node holds for images, and the bytes of files that they refer to.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use onefold_image::methods::Hold;
use onefold_replica::Pause;
use onefold_table::SpaceView;
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::{GroupId, NodeId};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::node::Node;

/// Most images that a node has a part of at once.
const IMAGES_MAX: usize = 32;

/// How long an image is held that nobody asks for, and how long one that has no view yet.
const HOLD_TIME: Duration = Duration::from_secs(120);
const PAUSED_TIME: Duration = Duration::from_secs(10);

/// How often chunks are kept that only images refer to; several times within their time of grace.
const TEND_INTERVAL: Duration = Duration::from_secs(30);

const HOLD_TIMEOUT: Duration = Duration::from_secs(2);

/// What this node has of images.
#[derive(Default)]
pub(crate) struct Pins(Mutex<BTreeMap<u64, Pinned>>);

struct Pinned {
    pauses: BTreeMap<GroupId, Pause>,
    views: BTreeMap<GroupId, SpaceView>,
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
                Pinned { pauses, views: BTreeMap::new(), until: Instant::now() + PAUSED_TIME },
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

    pub(super) fn view(&self, id: u64, group: GroupId) -> Result<SpaceView, RemoteError> {
        let view = self.all().get(&id).and_then(|pinned| pinned.views.get(&group).cloned());
        let reason = "a node that held it was restarted, or did not hear of it for two minutes";
        view.ok_or_else(|| RemoteError::new(RemoteCode::Stale, reason))
    }
}

pub(super) fn register(node: &Arc<Node>, router: &mut Router) {
    router.answer(Hold, node, async |node, (id, nodes, is_needed)| {
        hold(&node, id, nodes, is_needed).await;
        Ok(())
    });
}

/// Has nodes hold an image for another while, or let go of it. Who reads it hears if one has not.
pub(super) async fn hold(node: &Node, id: u64, mut nodes: Vec<NodeId>, is_needed: bool) {
    if !is_needed {
        node.pins.all().remove(&id);
    } else if let Some(pinned) = node.pins.all().get_mut(&id) {
        pinned.until = Instant::now() + HOLD_TIME;
    }
    nodes.retain(|other| *other != node.id);
    let request = (id, Vec::new(), is_needed);
    join_all(nodes.into_iter().map(|other| node.peers.ask::<Hold>(other, &request, HOLD_TIMEOUT)))
        .await;
}

/// Keeps the bytes of files that were removed since an image was taken. Never ends.
pub(crate) async fn tend(node: &Node) {
    loop {
        tokio::time::sleep(TEND_INTERVAL).await;
        let of_files = |pinned: &Pinned| pinned.views.get(&GroupId::NAMESPACE).cloned();
        let views: Vec<_> = node.pins.all().values().filter_map(of_files).collect();
        for view in views {
            if let Err(error) = node.files.files().keep_all_of(view).await {
                tracing::warn!(
                    "an image may lose files that were removed since it was taken: {error}"
                );
            }
        }
    }
}
