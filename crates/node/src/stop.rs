//! Graceful shutdown, so that no client loses an answer and no group waits for an election.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::FutureExt;
use onefold_keyspaces::ServedKeyspaces;
use onefold_membership::Membership;
use onefold_services::ServicesNode;
use onefold_table::Table;
use onefold_transport::TransportStatus;
use tokio::time::timeout_at;

use crate::open::Systems;
use crate::tasks::Tasks;

/// How long a stop may take in all. Each step that waits for other nodes has a shorter bound of its own;
/// this one is for what cannot be interrupted, such as a disk that does not answer.
pub const STOP_TIME_MAX: Duration = Duration::from_secs(15);

/// The pace that is expected of the disk when the states of services are written to it.
const STATE_BYTES_PER_SECOND: u64 = 16 << 20;

/// How long open requests may take to end when the node stops. A process manager may kill it after ten
/// seconds.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// A stopping node that hears of no leader for so long waits for none any more: the whole cluster
/// stops.
const LEADERLESS_TIMEOUT: Duration = Duration::from_secs(1);

/// How long each part may take to hand to other nodes what this one does.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(1);

/// How long the last flush of the table may take. On a full disk it would wait for room.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long this node's stop may take.
pub(crate) fn time_allowed(systems: &Systems) -> Duration {
    let bytes = systems.services.as_ref().map_or(0, ServicesNode::state_bytes);
    STOP_TIME_MAX + Duration::from_secs(bytes / STATE_BYTES_PER_SECOND)
}

/// Returns when no group has had a leader for a while.
async fn until_leaderless(member: &Membership) {
    let mut since = Instant::now();
    while since.elapsed() < LEADERLESS_TIMEOUT {
        let is_system_led = member.routes.system.leadership().borrow().leader.is_some();
        if is_system_led || member.host.status().iter().any(|group| group.leader.is_some()) {
            since = Instant::now();
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Stops the parts, the uppermost first. The others lead before that, so what clients asked this
/// node is still done.
pub(crate) async fn stop(
    member: &Membership,
    systems: &Systems,
    served: &ServedKeyspaces,
    tasks: &mut Tasks,
) {
    let host = &member.host;
    let still_led = host.hand_over_leadership(HAND_OVER_TIMEOUT).await;
    if still_led > 0 {
        tracing::info!(groups = still_led, "no other node could take over before this one stops");
    }
    let until = tokio::time::Instant::now() + DRAIN_TIMEOUT;
    let mut ended = pin!(tasks.stop());
    let in_time = tokio::select! {
        () = &mut ended => true,
        () = until_leaderless(member) => {
            // Requests that wait for a leader fail.
            host.shutdown().await;
            timeout_at(until, ended).await.is_ok()
        }
        () = tokio::time::sleep_until(until) => false,
    };
    if !in_time {
        tracing::warn!("some requests were cut off");
    }
    if let Some(services) = &systems.services {
        services.shutdown().await;
    }
    // Handing over what others should know needs a majority, which may be stopping as well.
    for part in [systems.mapreduce.shutdown().boxed(), systems.files.shutdown().boxed()] {
        if tokio::time::timeout(HAND_OVER_TIMEOUT, part).await.is_err() {
            tracing::debug!("the others will notice by themselves that this node is gone");
        }
    }
    host.settle(HAND_OVER_TIMEOUT).await;
    host.shutdown().await;
    // Served keyspaces refer to the storage, which would keep the data directory locked.
    served.clear();
}

/// Makes the table a second copy of the latest writes, for a node whose log would be their only one.
pub(crate) async fn flush_table(table: Arc<dyn Table>) {
    let (sender, flushed) = tokio::sync::oneshot::channel();
    // The runtime would wait for one of its own threads before the process ends.
    let flusher = std::thread::Builder::new().spawn(move || sender.send(table.sync().is_ok()));
    if flusher.is_err() || tokio::time::timeout(FLUSH_TIMEOUT, flushed).await != Ok(Ok(true)) {
        tracing::warn!("the table was not flushed, so only the log has the latest writes");
    }
}

/// Waits until what other processes asked is answered, and the answers are on their way.
pub(crate) async fn until_answered(inbound: &TransportStatus) {
    let until = Instant::now() + HAND_OVER_TIMEOUT;
    let is_busy = || inbound.calls_in_flight.get() > 0 || inbound.response_bytes.get() > 0;
    while is_busy() && Instant::now() < until {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
