//! The busiest buckets of a gateway, in bounded memory.
//!
//! This is the frequent-items sketch of Misra and Gries, with weights. When the table is full, the median
//! weight is subtracted from all buckets, and those that have none left are dropped. A count is therefore
//! never too high, and too low by at most 1/128 of the weight of all traffic.

use std::collections::{BTreeMap, HashMap};
use std::ops::AddAssign;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

/// Buckets that one window counts at a time.
const BUCKETS_COUNTED_MAX: usize = 256;

/// Rates are those of the current window and the one before.
const WINDOW: Duration = Duration::from_secs(30);

/// A request weighs as much as moving so many bytes.
const REQUEST_WEIGHT_BYTES: f64 = 65_536.0;

/// Requests to a bucket and the bytes of their bodies, in a second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct BucketRates {
    /// Requests.
    pub requests: f64,
    /// Bytes from clients.
    pub received_bytes: f64,
    /// Bytes to clients.
    pub sent_bytes: f64,
}

impl BucketRates {
    /// The first `count` of these buckets, the busiest first.
    pub fn busiest(all: BTreeMap<String, Self>, count: usize) -> Vec<(String, Self)> {
        let mut all: Vec<_> = all.into_iter().collect();
        all.sort_by(|(_, a), (_, b)| b.weight().total_cmp(&a.weight()));
        all.truncate(count);
        all
    }

    fn weight(self) -> f64 {
        self.requests * REQUEST_WEIGHT_BYTES + self.received_bytes + self.sent_bytes
    }
}

impl AddAssign for BucketRates {
    fn add_assign(&mut self, other: Self) {
        self.requests += other.requests;
        self.received_bytes += other.received_bytes;
        self.sent_bytes += other.sent_bytes;
    }
}

/// What was done with a bucket.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) requests: u64,
    pub(crate) received_bytes: u64,
    pub(crate) sent_bytes: u64,
}

impl Counts {
    fn per(self, seconds: f64) -> BucketRates {
        BucketRates {
            requests: self.requests as f64 / seconds,
            received_bytes: self.received_bytes as f64 / seconds,
            sent_bytes: self.sent_bytes as f64 / seconds,
        }
    }
}

/// For each bucket its remaining weight, and what was counted since it entered.
#[derive(Debug, Default)]
struct Sketch(HashMap<Box<str>, (f64, Counts)>);

impl Sketch {
    fn add(&mut self, bucket: &str, more: Counts) {
        let added = more.per(1.0).weight();
        if let Some((weight, counts)) = self.0.get_mut(bucket) {
            *weight += added;
            counts.requests += more.requests;
            counts.received_bytes += more.received_bytes;
            counts.sent_bytes += more.sent_bytes;
            return;
        }
        if self.0.len() == BUCKETS_COUNTED_MAX {
            let mut weights: Vec<f64> = self.0.values().map(|(weight, _)| *weight).collect();
            let median = *weights.select_nth_unstable_by(BUCKETS_COUNTED_MAX / 2, f64::total_cmp).1;
            self.0.retain(|_, (weight, _)| {
                *weight -= median;
                *weight > 0.0
            });
        }
        self.0.insert(bucket.into(), (added, more));
    }
}

#[derive(Debug)]
struct Windows {
    /// When the current one began.
    began: Instant,
    current: Sketch,
    /// None during the first.
    previous: Option<Sketch>,
}

impl Windows {
    /// At most two turns, since both are empty then.
    fn turn(&mut self, now: Instant) {
        let passed = now.saturating_duration_since(self.began).as_secs() / WINDOW.as_secs();
        for _ in 0..passed.min(2) {
            self.previous = Some(std::mem::take(&mut self.current));
        }
        self.began += Duration::from_secs(passed * WINDOW.as_secs());
    }
}

/// The traffic of the busiest buckets within the last minute.
#[derive(Debug)]
pub struct BucketTraffic(Mutex<Windows>);

impl Default for BucketTraffic {
    fn default() -> Self {
        Self(Mutex::new(Windows {
            began: Instant::now(),
            current: Sketch::default(),
            previous: None,
        }))
    }
}

impl BucketTraffic {
    pub(crate) fn add(&self, bucket: &str, counts: Counts, now: Instant) {
        let mut windows = self.0.lock();
        windows.turn(now);
        windows.current.add(bucket, counts);
    }

    /// The first `count` buckets, the busiest first.
    pub fn busiest(&self, count: usize) -> Vec<(String, BucketRates)> {
        BucketRates::busiest(self.rates(Instant::now()), count)
    }

    fn rates(&self, now: Instant) -> BTreeMap<String, BucketRates> {
        let mut windows = self.0.lock();
        windows.turn(now);
        let before = if windows.previous.is_some() { WINDOW } else { Duration::ZERO };
        let seconds =
            (before + now.saturating_duration_since(windows.began)).as_secs_f64().max(1.0);
        let mut rates = BTreeMap::<String, BucketRates>::new();
        for (bucket, (_, counts)) in
            windows.previous.iter().chain([&windows.current]).flat_map(|it| &it.0)
        {
            *rates.entry(bucket.to_string()).or_default() += counts.per(seconds);
        }
        rates
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REQUEST: Counts = Counts { requests: 1, received_bytes: 0, sent_bytes: 0 };

    #[test]
    fn busy_buckets_are_found_among_ten_thousand_also_when_they_begin_late() {
        let traffic = BucketTraffic::default();
        let now = traffic.0.lock().began;
        for step in 0..40_000 {
            traffic.add(&format!("b{}", step % 10_000), REQUEST, now);
            if step >= 20_000 && step % 20 == 0 {
                traffic.add("requests", REQUEST, now);
            }
            if step % 1000 == 0 {
                traffic.add("bytes", Counts { sent_bytes: 1 << 20, ..REQUEST }, now);
            }
            assert!(traffic.0.lock().current.0.len() <= BUCKETS_COUNTED_MAX);
        }
        let busiest = BucketRates::busiest(traffic.rates(now), 2);
        assert_eq!([&busiest[0].0, &busiest[1].0], ["requests", "bytes"]);
        assert!((1000.0 - 42_000.0 / 128.0..=1000.0).contains(&busiest[0].1.requests));
    }

    #[test]
    fn traffic_is_forgotten_after_two_windows() {
        let traffic = BucketTraffic::default();
        let began = traffic.0.lock().began;
        traffic.add("a", Counts { requests: 90, ..REQUEST }, began);
        let rate =
            |seconds| Some(traffic.rates(began + Duration::from_secs(seconds)).get("a")?.requests);
        assert_eq!([10, 45, 60].map(rate), [Some(9.0), Some(2.0), None]);
    }
}
