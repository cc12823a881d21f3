//! A node's part in a second site: it passes calls on to `onefold-standby`, and runs that while it leads the system
//! group.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use onefold_image::ImageError;
use onefold_standby::api::{Follow, Forget, GetStandby, GiveWay, Promote, Report, Status, Switch};
use onefold_standby::{Services, orders};
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::GroupId;
use parking_lot::Mutex;

use crate::image::{own, require_level};
use crate::node::Node;

/// How often the status is read for the metrics.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// The status as of lately.
#[derive(Default)]
pub(crate) struct Latest(Mutex<Option<Status>>);

impl Latest {
    pub(crate) fn get(&self) -> Option<Status> {
        self.0.lock().clone()
    }
}

pub(crate) fn register(node: &Arc<Node>, router: &mut Router) {
    router.answer(GetStandby, node, async |node, ()| status(&node).await.map_err(to_remote));
    router.answer(Follow, node, async |node, following| {
        require_level(&node).await?;
        orders::follow(&own(&node), following).await.map_err(to_remote)
    });
    router.answer(GiveWay, node, async |node, following| {
        require_level(&node).await?;
        orders::give_way(&own(&node), following).await.map_err(to_remote)
    });
    router.answer(Report, node, async |node, standby| {
        if standby.lag_max_ms.is_some() {
            require_level(&node).await?;
        }
        orders::report(&node.system, standby).await.map_err(to_remote)
    });
    router.answer(Switch, node, async |node, back| {
        orders::switch(&own(&node), back).await.map_err(to_remote)
    });
    router.answer(Promote, node, async |node, is_forced| {
        orders::promote(&own(&node), is_forced).await.map_err(to_remote)
    });
    router.answer(Forget, node, async |node, standby| {
        orders::forget(&node.system, standby).await.map_err(to_remote)
    });
}

async fn status(node: &Node) -> Result<Status, ImageError> {
    onefold_standby::status(node.cluster, &node.system).await
}

fn to_remote(error: ImageError) -> RemoteError {
    let code = if matches!(error, ImageError::Refused(_)) {
        RemoteCode::Conflict
    } else {
        RemoteCode::Unavailable
    };
    RemoteError::new(code, error.to_string())
}

/// Keeps [`Latest`] so. Never ends.
pub(crate) async fn follow(node: &Node) {
    loop {
        if let Ok(status) = status(node).await {
            *node.standby.0.lock() = Some(status);
        }
        tokio::time::sleep(STATUS_INTERVAL).await;
    }
}

/// Does the cluster's part whenever this node leads the system group. Never ends.
pub(crate) async fn run(node: &Node) {
    let (cluster, mut leadership) = (own(node), node.group(GroupId::SYSTEM).leadership());
    while leadership.wait_for(|now| now.is_self).await.is_ok() {
        tokio::select! {
            () = onefold_standby::run(&cluster, &node.system, node) => {}
            _ = leadership.wait_for(|now| !now.is_self) => {}
        }
    }
    std::future::pending().await
}

#[async_trait]
impl Services for Node {
    async fn halt(&self, halts: bool) -> Result<(), String> {
        match &self.services {
            Some(services) => services.halt(halts).await,
            None => Ok(()),
        }
    }
}
