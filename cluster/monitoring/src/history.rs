//! The samples behind the console's charts.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use onefold_console::history::{
    Chart, Counts, GetHistory, GetSamples, History, Question, SAMPLE_SECONDS, Window,
};
use onefold_etcd::Capacity;
use onefold_membership::STATUS_TIMEOUT;
use onefold_membership::fan_out::ask_each;
use onefold_s3::Traffic;
use onefold_transport::{Router, TransportStatus};
use onefold_worker::{Routine, Worker, try_blocking};
use parking_lot::Mutex;

use crate::recent::{Recent, age_max};
use crate::status::LocalStatus;

/// Takes a node's samples, and keeps them.
pub struct Sampler {
    /// Its groups and its storage.
    pub local: Arc<LocalStatus>,
    /// Its etcd calls.
    pub etcd: Capacity,
    /// Its S3 calls.
    pub s3: Arc<Traffic>,
    /// Its peer port.
    pub inbound: Arc<TransportStatus>,
    /// The samples so far.
    pub history: Mutex<History>,
}

/// Enters the methods into the node's router.
pub fn register(sampler: &Arc<Sampler>, router: &mut Router) {
    let parts = Arc::new((sampler.clone(), Recent::default()));
    router.answer(GetHistory, &parts, async |parts, question| {
        let (sampler, recent) = &*parts;
        let gather = Box::pin(chart(sampler, question));
        Ok(match question.node {
            Some(_) => gather.await,
            None => recent.get(question.seconds, age_max(&sampler.local.member), gather).await,
        })
    });
    router.answer_node(GetSamples, sampler, async |sampler, _, window| {
        Ok(sampler.history.lock().within(window))
    });
}

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Takes the samples. Never ends.
pub async fn sample(sampler: Arc<Sampler>, worker: &Worker) {
    worker.run(ChartSampler(sampler)).await;
}

struct ChartSampler(Arc<Sampler>);

impl Routine for ChartSampler {
    type Error = String;

    /// Sleeps into the second that is due, by the clock that the other nodes have, too.
    async fn wait_for_work(&mut self) {
        let seconds = SAMPLE_SECONDS - now().as_secs() % SAMPLE_SECONDS;
        tokio::time::sleep(Duration::from_secs(seconds)).await;
    }

    async fn work(&mut self) -> Result<(), String> {
        let sampler = self.0.clone();
        let sampling = move || {
            take_sample(&sampler);
            Ok(())
        };
        try_blocking(|error| error.to_string(), sampling).await
    }
}

fn take_sample(sampler: &Sampler) {
    let local = &sampler.local;
    let (log, s3) = (local.storage.log.status(), &sampler.s3);
    let counts = Counts {
        etcd: sampler.etcd.durations().buckets,
        s3: s3.durations.counts().buckets,
        syncs: log.fsync_durations.buckets,
        commands: local
            .member
            .host
            .metrics()
            .groups
            .values()
            .map(|it| it.proposals_accepted_total)
            .sum(),
        s3_received: s3.received_bytes.load(Relaxed),
        s3_sent: s3.sent_bytes.load(Relaxed),
        peer_bytes: sampler.inbound.bytes_received_total.get()
            + sampler.inbound.bytes_sent_total.get(),
    };
    let used_bytes =
        log.bytes + local.storage.table.size_bytes() + local.files.metrics().replica_bytes;
    sampler.history.lock().note(now().as_secs(), local.started.elapsed(), counts, used_bytes);
}

async fn chart(sampler: &Sampler, question: Question) -> Chart {
    let member = &sampler.local.member;
    let (window, registry) =
        (Window::last(question.seconds, now().as_secs()), member.registry.get());
    let ask = |id, left| async move {
        if id == member.id {
            return Some(sampler.history.lock().within(window));
        }
        member.peers.ask::<GetSamples>(id, &window, left).await.ok()
    };
    let asked =
        registry.members().map(|it| it.id).filter(|id| question.node.is_none_or(|it| it == *id));
    let asked = asked.collect();
    Chart::new(window, ask_each(asked, STATUS_TIMEOUT, ask).await)
}
