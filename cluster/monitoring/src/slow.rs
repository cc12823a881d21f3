//! Finds out whether this node or one of its disks is slow (`docs/decisions/0066-slow-is-relative.md`).
//!
//! ```text
//! probes of its disks ──────────────┐
//! the same of the nodes it watches ─┴─▶ slow disks ─┐
//! what the nodes say that watch it ───▶ slow node ──┴─▶ heartbeat ─▶ leader of the files ─▶ all nodes
//! ```
//!
//! Each node watches the next three by number, so the cost for a node is the same in any cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use onefold_admin::{MemberReport, NodeProcessor, ReportParts, SlowCause, SlowPart};
use onefold_files::DiskLatency;
use onefold_node_core::slow::{Detector, Verdict, Window, median};
use onefold_part::{Part, Workers};
use onefold_transport::{Router, methods};
use onefold_types::NodeId;
use onefold_worker::Worker;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::{MissedTickBehavior, interval};

use crate::status::LocalStatus;

/// No multiple of the 100 ms in which CPU limits are renewed, or every probe would meet the same phase of them.
const INTERVAL: Duration = Duration::from_millis(1037);

const WATCHED: usize = 3;

/// A node that takes longer is silent, and not slow.
const CALL_TIMEOUT: Duration = Duration::from_millis(2500);

/// Calls in a row that fail before all is forgotten about a node.
const FAILURES_MAX: u32 = 3;

/// Watchers that have to agree, and for how long what one said counts.
const WITNESSES_MIN: usize = 2;
const COMPLAINT_LIFETIME: Duration = Duration::from_secs(8);

/// Timers that are late by a tenth of the round trip put it down to the process, and not to the network.
const LATENESS_FACTOR: u32 = 10;

/// A process whose timers are late while it runs for this part of the time is busy, and not slow.
const BUSY_SHARE: f64 = 0.25;

methods! {
    /// Times a round trip. It carries the caller's and the usual latency if the caller finds the node slow.
    623 Compare "node.compare" Option<(Duration, Duration)> => Latencies, Peer on Cluster;
}

/// What a node has lately measured of itself.
#[derive(Default, Serialize, Deserialize)]
struct Latencies {
    chunk_disks: Vec<Duration>,
    log_disk: Option<Duration>,
    /// By how much its timers are late.
    timers: Duration,
}

/// Watches this node's disks, and some other nodes.
pub struct SlowWatch {
    local: Arc<LocalStatus>,
    /// The cores that this process may use.
    cores: u64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// By path.
    disks: BTreeMap<String, WatchedDisk>,
    nodes: BTreeMap<NodeId, WatchedNode>,
    /// The watchers that find this node slow, and when each last said so.
    complaints: BTreeMap<NodeId, (Verdict, Instant)>,
    /// By how much this process's timers are late.
    lateness: Window,
    /// Its processor time in each interval.
    processor_time: Window,
}

struct WatchedDisk {
    detector: Detector,
    last: DiskLatency,
}

struct WatchedNode {
    detector: Detector,
    own: Latencies,
    failures: u32,
}

impl SlowWatch {
    /// One that does nothing before it is [run](Self::run).
    pub fn new(local: Arc<LocalStatus>) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from) as u64;
        Self { local, cores, state: Mutex::default() }
    }

    /// Probes and judges. Never ends.
    async fn run(&self, worker: &Worker) {
        tokio::join!(self.watch_own(), self.watch_others(worker));
    }

    /// What is slow on this node.
    pub(crate) fn slow_parts(&self) -> Vec<SlowPart> {
        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let part = |cause, path, Verdict { latency, usual }| {
            SlowPart::new(self.local.member.id, cause, path, micros(latency), micros(usual))
        };
        let state = self.state.lock();
        let disks = state.disks.iter().filter_map(|(path, disk)| {
            let cause = if disk.last.has_log { SlowCause::LogDisk } else { SlowCause::ChunkDisk };
            disk.last.latency?;
            Some(part(cause, Some(path.clone()), disk.detector.verdict()?))
        });
        let whole = state.own_verdict().map(|(cause, verdict)| part(cause, None, verdict));
        // A process that hardly runs finds every disk slow.
        let is_starved = whole.as_ref().is_some_and(|part| part.cause == SlowCause::Processor);
        whole.into_iter().chain(disks.filter(|_| !is_starved)).collect()
    }

    /// What the probe of each disk has lately taken.
    pub(crate) fn probe_latencies(&self) -> Vec<(String, Duration)> {
        let state = self.state.lock();
        let disks = state.disks.iter();
        disks.filter_map(|(path, disk)| Some((path.clone(), disk.detector.latency()?))).collect()
    }

    fn processor(&self) -> NodeProcessor {
        let is_measured = onefold_metrics::process::processor_time().is_some();
        let used = self.state.lock().processor_time.median().filter(|_| is_measured);
        let mut processor = NodeProcessor::default();
        processor.cores = self.cores;
        processor.used_millicores =
            used.map(|time| (1000.0 * time.div_duration_f64(INTERVAL)) as u64);
        processor
    }

    async fn watch_own(&self) {
        let mut ticks = interval(INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut used = processor_time();
        let mut known: Vec<SlowPart> = Vec::new();
        loop {
            let lateness = ticks.tick().await.elapsed();
            let used_before = std::mem::replace(&mut used, processor_time());
            let is_slow = |path: &str| known.iter().any(|part| part.path.as_deref() == Some(path));
            let samples = self.local.disks.probe(is_slow);
            {
                let mut state = self.state.lock();
                state.lateness.record(lateness);
                state.processor_time.record(used.saturating_sub(used_before));
                state.complaints.retain(|_, (_, at)| at.elapsed() < COMPLAINT_LIFETIME);
                state.judge_disks(samples);
            }
            let parts = self.slow_parts();
            let is_node_slow = parts.iter().any(|part| part.path.is_none());
            let is_log_slow = parts.iter().any(|part| part.cause == SlowCause::LogDisk);
            self.local.files.set_slow(is_node_slow, is_log_slow);
            log_changes(&known, &parts);
            known = parts;
        }
    }

    async fn watch_others(&self, worker: &Worker) {
        let member = &self.local.member;
        let mut ticks = interval(INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            ticks.tick().await;
            let _busy = worker.busy();
            let watched = member.next_by_number(WATCHED);
            let answers = join_all(watched.iter().map(|node| self.compare(*node))).await;
            let mut state = self.state.lock();
            state.nodes.retain(|node, _| watched.contains(node));
            state.judge_nodes(watched.into_iter().zip(answers));
        }
    }

    /// The time of a round trip beyond the distance to the node's zone, and the node's answer. A node of 0.3.0 gives
    /// none, and a round trip through a relay says nothing about the node.
    async fn compare(&self, node: NodeId) -> Option<(Duration, Latencies)> {
        if self.local.member.peers.is_relayed(node) {
            return None;
        }
        let verdict = self.state.lock().nodes.get(&node).and_then(|known| known.detector.verdict());
        let complaint = verdict.map(|verdict| (verdict.latency, verdict.usual));
        let began = Instant::now();
        let own = self.local.member.peers.ask::<Compare>(node, &complaint, CALL_TIMEOUT).await;
        // A distance is published again only when it has changed by a quarter.
        let way = self.local.member.peers.distance(node).mul_f64(1.25);
        Some((began.elapsed().saturating_sub(way), own.ok()?))
    }
}

impl Part for SlowWatch {
    fn register(self: Arc<Self>, router: &mut Router) {
        router.answer_node(Compare, &self, async |watch, from, complaint| {
            let mut state = watch.state.lock();
            state.complaints.remove(&from);
            if let Some((latency, usual)) = complaint {
                state.complaints.insert(from, (Verdict { latency, usual }, Instant::now()));
            }
            Ok(state.latencies())
        });
    }

    fn plan_workers(self: Arc<Self>, workers: &mut Workers) {
        workers.add("slow-watch", &self, async |slow, worker| slow.run(&worker).await);
    }

    fn report(&self, wanted: ReportParts, report: &mut MemberReport) {
        if wanted.status {
            report.processor = Some(self.processor());
        }
    }
}

impl State {
    fn latencies(&self) -> Latencies {
        let with_chunks = self.disks.values().filter(|disk| disk.last.has_chunks);
        let with_log = self.disks.values().find(|disk| disk.last.has_log);
        Latencies {
            chunk_disks: with_chunks.filter_map(|disk| disk.detector.latency()).collect(),
            log_disk: with_log.and_then(|disk| disk.detector.latency()),
            timers: self.lateness.median().unwrap_or_default(),
        }
    }

    /// Compares disks for chunks with each other, and so those that have only a log: they are often other hardware.
    fn judge_disks(&mut self, samples: Vec<DiskLatency>) {
        let mut before = std::mem::take(&mut self.disks);
        for last in samples {
            let known = before.remove(&last.path);
            let mut detector = known.map_or_else(Detector::of_disk, |disk| disk.detector);
            if let Some(latency) = last.latency {
                detector.record(latency);
            }
            self.disks.insert(last.path.clone(), WatchedDisk { detector, last });
        }
        let mut of_chunks = self.latencies().chunk_disks;
        of_chunks.extend(self.nodes.values().flat_map(|node| &node.own.chunk_disks));
        let usual_of_logs = median(self.nodes.values().filter_map(|node| node.own.log_disk));
        for disk in self.disks.values_mut() {
            let own = of_chunks.iter().position(|other| Some(*other) == disk.detector.latency());
            let others = of_chunks.iter().enumerate().filter(|(place, _)| Some(*place) != own);
            let usual_of_chunks = median(others.map(|(_, latency)| *latency));
            disk.detector.judge(if disk.last.has_chunks { usual_of_chunks } else { usual_of_logs });
        }
    }

    /// Compares each node with the fastest other one. A watcher that is slow itself finds none slower than that.
    fn judge_nodes(
        &mut self,
        answers: impl Iterator<Item = (NodeId, Option<(Duration, Latencies)>)>,
    ) {
        for (id, answer) in answers {
            let node = self.nodes.entry(id).or_insert_with(|| WatchedNode {
                detector: Detector::of_node(),
                own: Latencies::default(),
                failures: 0,
            });
            let Some((round_trip, own)) = answer else {
                node.failures += 1;
                continue;
            };
            node.detector.record(round_trip);
            node.detector.record_lateness(own.timers);
            node.own = own;
            node.failures = 0;
        }
        self.nodes.retain(|_, node| node.failures < FAILURES_MAX);
        let latencies =
            Vec::from_iter(self.nodes.iter().map(|(id, node)| (*id, node.detector.latency())));
        for (id, node) in &mut self.nodes {
            let others = latencies.iter().filter(|(other, _)| other != id);
            node.detector.judge(others.filter_map(|(_, latency)| *latency).min());
        }
    }

    /// Why this node is slow as a whole, if its watchers agree that it is.
    fn own_verdict(&self) -> Option<(SlowCause, Verdict)> {
        if self.complaints.len() < WITNESSES_MIN {
            return None;
        }
        let verdicts = self.complaints.values().map(|(verdict, _)| *verdict);
        let verdict = verdicts.min_by_key(|verdict| verdict.latency)?;
        if self.lateness.median()?.saturating_mul(LATENESS_FACTOR) < verdict.latency {
            return Some((SlowCause::Network, verdict));
        }
        let is_busy = self.processor_time.median()? >= INTERVAL.mul_f64(BUSY_SHARE);
        (!is_busy).then_some((SlowCause::Processor, verdict))
    }
}

fn log_changes(before: &[SlowPart], now: &[SlowPart]) {
    let is_among =
        |all: &[SlowPart], part: &SlowPart| all.iter().any(|other| other.path == part.path);
    for part in now.iter().filter(|part| !is_among(before, part)) {
        let SlowPart { path, latency_us, usual_us, .. } = part;
        let cause = part.cause.name();
        tracing::warn!(
            cause,
            path,
            latency_us,
            usual_us,
            "a part of this node is slow, and is avoided"
        );
    }
    for part in before.iter().filter(|part| !is_among(now, part)) {
        tracing::info!(cause = part.cause.name(), path = part.path, "it is no longer slow");
    }
}

fn processor_time() -> Duration {
    onefold_metrics::process::processor_time().unwrap_or_default()
}
