//! A node's last hours, in memory, and the cluster's as their sum.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use onefold_transport::methods;
use onefold_types::{BUCKET_BOUNDS_SECONDS, NodeId};
use serde::{Deserialize, Serialize};

/// Seconds between two samples. All nodes take theirs at multiples of this.
pub const SAMPLE_SECONDS: u64 = 10;
/// Twelve hours, in under 2 MiB.
const SAMPLES_MAX: usize = 12 * 360;
/// Of one answer.
const POINTS_MAX: u64 = 180;
/// By then every node has taken a sample.
const SETTLED_SECONDS: u64 = 2;

methods! {
    /// Asks any node for the last hours of all, or of one.
    461 pub GetHistory "console.history" Question => Chart, Monitor on Cluster;
    /// From that node to each.
    462 pub GetSamples "console.samples" Window => Vec<Sample>, Peer on Cluster;
}

/// Which history is wanted.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Question {
    /// So many seconds up to now.
    pub seconds: u64,
    /// Only this node's.
    pub node: Option<NodeId>,
}

/// A time, cut into steps. In seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Window {
    from_s: u64,
    until_s: u64,
    step_s: u64,
}

impl Window {
    /// The last seconds, as far as nodes keep them.
    pub fn last(seconds: u64, now_s: u64) -> Self {
        let samples = (seconds / SAMPLE_SECONDS).clamp(1, SAMPLES_MAX as u64);
        let step_s = samples.div_ceil(POINTS_MAX) * SAMPLE_SECONDS;
        let until_s = now_s.saturating_sub(SETTLED_SECONDS) / SAMPLE_SECONDS * SAMPLE_SECONDS;
        let from_s = until_s.saturating_sub(samples * SAMPLE_SECONDS).next_multiple_of(step_s);
        Self { from_s, until_s, step_s }
    }
}

/// Durations, by the buckets of [`BUCKET_BOUNDS_SECONDS`].
pub type Durations = [u64; BUCKET_BOUNDS_SECONDS.len() + 1];

/// What a node counts, since its start or within some time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Calls of etcd clients that have one answer.
    pub etcd: Durations,
    /// Requests of S3.
    pub s3: Durations,
    /// Syncs of the log.
    pub syncs: Durations,
    /// Commands that it took into the logs of the groups that it leads.
    pub commands: u64,
    /// Bytes in requests of S3.
    pub s3_received: u64,
    /// Bytes in their answers.
    pub s3_sent: u64,
    /// Bytes through its peer port, both ways.
    pub peer_bytes: u64,
}

impl Counts {
    fn with(&self, other: &Self, join: fn(u64, u64) -> u64) -> Self {
        let each = |a: &Durations, b: &Durations| std::array::from_fn(|at| join(a[at], b[at]));
        Self {
            etcd: each(&self.etcd, &other.etcd),
            s3: each(&self.s3, &other.s3),
            syncs: each(&self.syncs, &other.syncs),
            commands: join(self.commands, other.commands),
            s3_received: join(self.s3_received, other.s3_received),
            s3_sent: join(self.s3_sent, other.s3_sent),
            peer_bytes: join(self.peer_bytes, other.peer_bytes),
        }
    }
}

/// What one node did within some time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sample {
    from_s: u64,
    took: Duration,
    counts: Counts,
    /// At its end.
    used_bytes: u64,
}

/// One node's samples, the oldest first.
#[derive(Debug, Default)]
pub struct History {
    samples: VecDeque<Sample>,
    /// The uptime at the last reading, and what was counted until then.
    last: (Duration, Counts),
}

impl History {
    /// Takes in what the node has counted since its start, and how much it keeps on its disk.
    pub fn note(&mut self, now_s: u64, uptime: Duration, counts: Counts, used_bytes: u64) {
        let from_s = (now_s / SAMPLE_SECONDS).saturating_sub(1) * SAMPLE_SECONDS;
        let (then, before) = std::mem::replace(&mut self.last, (uptime, counts));
        // The clock was set back.
        while self.samples.pop_back_if(|it| it.from_s > from_s).is_some() {}
        if self.samples.len() == SAMPLES_MAX {
            self.samples.pop_front();
        }
        // A group that leaves the node takes its count along.
        let counts = counts.with(&before, u64::saturating_sub);
        self.samples.push_back(Sample {
            from_s,
            took: uptime.saturating_sub(then),
            counts,
            used_bytes,
        });
    }

    /// One sample for each step in which there are any.
    pub fn within(&self, Window { from_s, until_s, step_s }: Window) -> Vec<Sample> {
        let mut steps: Vec<Sample> = Vec::new();
        for sample in self.samples.iter().filter(|it| (from_s..until_s).contains(&it.from_s)) {
            let from_s = sample.from_s - sample.from_s % step_s.max(1);
            let before = steps.pop_if(|it| it.from_s == from_s).unwrap_or_default();
            let counts = before.counts.with(&sample.counts, u64::saturating_add);
            steps.push(Sample { from_s, took: before.took + sample.took, counts, ..*sample });
        }
        steps
    }
}

/// The sum of some nodes' samples.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Chart {
    window: Window,
    points: Vec<Point>,
    /// Nodes that did not tell theirs.
    silent: Vec<NodeId>,
}

/// One step. Rates are for a second; times are the median and the 99th percentile, in seconds.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Point {
    from_s: u64,
    etcd_rate: f64,
    s3_rate: f64,
    command_rate: f64,
    s3_received_rate: f64,
    s3_sent_rate: f64,
    peer_rate: f64,
    etcd_times: Option<[f64; 2]>,
    s3_times: Option<[f64; 2]>,
    sync_times: Option<[f64; 2]>,
    used_bytes: u64,
}

impl Chart {
    /// From what each node answered, if it did.
    pub fn new(window: Window, answers: Vec<(NodeId, Option<Vec<Sample>>)>) -> Self {
        let mut steps = BTreeMap::<u64, (Point, Counts)>::new();
        for Sample { from_s, took, counts, used_bytes } in
            answers.iter().flat_map(|it| &it.1).flatten()
        {
            let (point, sum) = steps.entry(*from_s).or_default();
            let rate = |count: u64| count as f64 / took.as_secs_f64().max(1.0);
            point.etcd_rate += rate(counts.etcd.iter().sum());
            point.s3_rate += rate(counts.s3.iter().sum());
            point.command_rate += rate(counts.commands);
            point.s3_received_rate += rate(counts.s3_received);
            point.s3_sent_rate += rate(counts.s3_sent);
            point.peer_rate += rate(counts.peer_bytes);
            point.used_bytes += used_bytes;
            *sum = sum.with(counts, u64::saturating_add);
        }
        let times = |durations| Some([quantile(&durations, 0.5)?, quantile(&durations, 0.99)?]);
        let points = steps.into_iter().map(|(from_s, (point, sum))| Point {
            from_s,
            etcd_times: times(sum.etcd),
            s3_times: times(sum.s3),
            sync_times: times(sum.syncs),
            ..point
        });
        let silent = answers.iter().filter(|it| it.1.is_none()).map(|it| it.0).collect();
        Self { window, points: points.collect(), silent }
    }
}

/// As Prometheus estimates it: evenly spread within a bucket, and no more than the last bound.
fn quantile(durations: &Durations, share: f64) -> Option<f64> {
    let mut rank = share * durations.iter().sum::<u64>() as f64;
    if rank == 0.0 {
        return None;
    }
    let mut lower = 0.0;
    for (count, upper) in durations.iter().map(|it| *it as f64).zip(BUCKET_BOUNDS_SECONDS) {
        if rank <= count {
            return Some(lower + (upper - lower) * rank / count);
        }
        (rank, lower) = (rank - count, upper);
    }
    Some(lower)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node that takes 5 commands a second, and syncs once a sample within 2 to 4 ms.
    fn steady(samples: u64) -> History {
        let mut history = History::default();
        for sample in 1..=samples {
            let mut counts = Counts { commands: 50 * sample, ..Counts::default() };
            counts.syncs[2] = sample;
            history.note(10 * sample, Duration::from_secs(10 * sample), counts, 7);
        }
        history
    }

    #[test]
    fn nodes_add_up_whatever_the_step() {
        let history = steady(5000);
        assert_eq!(history.samples.len(), SAMPLES_MAX);
        for seconds in [0, 900, 3600, 12 * 3600, u64::MAX] {
            let window = Window::last(seconds, 50_005);
            let samples = Some(history.within(window));
            let answers =
                vec![(NodeId(1), samples.clone()), (NodeId(2), None), (NodeId(3), samples)];
            let Chart { points, silent, .. } = Chart::new(window, answers);
            assert!(
                (1..=POINTS_MAX as usize).contains(&points.len()),
                "{seconds}: {}",
                points.len()
            );
            assert_eq!(silent, [NodeId(2)]);
            for point in points {
                assert_eq!(
                    (point.command_rate, point.used_bytes, point.s3_times),
                    (10.0, 14, None)
                );
                assert!(point.sync_times.is_some_and(|it| (it[0] - 0.003).abs() < 1e-9));
            }
        }
    }

    #[test]
    fn a_clock_that_is_set_back_leaves_the_samples_in_order() {
        let mut history = steady(10);
        history.note(50, Duration::from_secs(110), Counts::default(), 7);
        let times = history.within(Window::last(900, 200)).into_iter().map(|it| it.from_s);
        assert_eq!(Vec::from_iter(times), [0, 10, 20, 30, 40]);
    }
}
