//! What the console needs of a node, and the node's history for its charts.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures::future::join_all;
use onefold_console::history::{
    Chart, Counts, GetHistory, GetSamples, History, Question, SAMPLE_SECONDS, Window,
};
use onefold_console::{Backend, Console};
use onefold_s3::{Embedded, Traffic};
use onefold_transport::Router;
use parking_lot::{Mutex, MutexGuard};
use tokio_util::sync::CancellationToken;

use super::STATUS_TIMEOUT;
use crate::node::Node;
use onefold_security::AccessControl;

/// Of the files that go through the console, in memory at once.
const BODY_BYTES_MAX: usize = 128 << 20;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// What a node keeps for charts.
#[derive(Default)]
pub(crate) struct Charted {
    pub(crate) s3: Arc<Traffic>,
    history: Mutex<History>,
}

impl Charted {
    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock()
    }
}

pub(super) fn register(node: &Arc<Node>, router: &mut Router) {
    router.answer(GetHistory, node, async |node, question| Ok(chart(&node, question).await));
    router.answer_node(GetSamples, node, async |node, _, window| {
        Ok(node.charted.history().within(window))
    });
}

/// Answers the console's calls until clients are turned away.
pub(crate) async fn serve(
    node: Arc<Node>,
    access: Arc<AccessControl>,
    console: Console,
    router: Router,
    until: CancellationToken,
) {
    let traffic = node.charted.s3.clone();
    let config =
        onefold_s3::Config { traffic, body_bytes_max: BODY_BYTES_MAX, ..Default::default() };
    let backend = Backend {
        cluster: node.cluster,
        node: node.id,
        authenticator: access.for_console(),
        router: Arc::new(router),
        peers: node.peers.clone(),
        gateway: Embedded::new(Arc::new(node.files.files()), access.for_s3(), config),
        runtime: tokio::runtime::Handle::current(),
        until: until.clone(),
    };
    // Now, since the first who signs in may do so because the majority is gone.
    let agree_on_secret = async {
        while access.for_console().secret().await.is_err() {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    };
    tokio::join!(console.serve(backend), until.run_until_cancelled(agree_on_secret));
}

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Takes the samples. Never ends.
pub(crate) async fn sample(node: Arc<Node>) {
    loop {
        // Into the second that is due, by the clock that the other nodes have, too.
        tokio::time::sleep(Duration::from_secs(SAMPLE_SECONDS - now().as_secs() % SAMPLE_SECONDS))
            .await;
        let node = node.clone();
        // It fails only when the runtime shuts down.
        drop(tokio::task::spawn_blocking(move || note(&node)).await);
    }
}

fn note(node: &Node) {
    let (log, s3) = (node.log.status(), &node.charted.s3);
    let counts = Counts {
        etcd: node.etcd_capacity.durations().buckets,
        s3: s3.durations.counts().buckets,
        syncs: log.fsync_durations.buckets,
        commands: node.host.metrics().groups.values().map(|it| it.proposals_accepted_total).sum(),
        s3_received: s3.received_bytes.load(Relaxed),
        s3_sent: s3.sent_bytes.load(Relaxed),
        peer_bytes: node.inbound.bytes_received_total.get() + node.inbound.bytes_sent_total.get(),
    };
    let used_bytes =
        log.bytes + node.table.size_bytes() + node.files.files().metrics().replica_bytes;
    node.charted.history().note(now().as_secs(), node.started.elapsed(), counts, used_bytes);
}

async fn chart(node: &Node, question: Question) -> Chart {
    let (window, registry) = (Window::last(question.seconds, now().as_secs()), node.registry.get());
    let ask = |id| async move {
        if id == node.id {
            return (id, Some(node.charted.history().within(window)));
        }
        (id, node.peers.ask::<GetSamples>(id, &window, STATUS_TIMEOUT).await.ok())
    };
    let asked =
        registry.members().map(|it| it.id).filter(|id| question.node.is_none_or(|it| it == *id));
    Chart::new(window, join_all(asked.map(ask).collect::<Vec<_>>()).await)
}
