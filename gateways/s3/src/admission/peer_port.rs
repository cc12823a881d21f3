//! Calls on files that come through the peer port: those of mounts, `onefold fs` and the Rust client.
//!
//! They load the same log and disks as S3 requests, so they take places from the same pool and follow its window.
//! They are never refused, since their clients know no `SlowDown`.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use super::{Admission, Share, Tenant};

/// A call that takes longer waits for something else than this node, such as an election, and gives up its place.
const PLACE_TIME_MAX: Duration = Duration::from_millis(200);

impl Admission {
    /// Runs a call once it has a place among the requests at work, or has waited as long as a new request may.
    pub(super) async fn run_peer_call(self: &Arc<Self>, call: impl Future<Output = ()>) {
        let share = Share { admission: Arc::clone(self), tenant: Tenant::PeerPort };
        let place = share.wait_for_place(self.first_wait).await;
        let mut call = pin!(call);
        let has_ended = timeout(PLACE_TIME_MAX, &mut call).await.is_ok();
        drop(place);
        if !has_ended {
            call.await;
        }
    }
}
