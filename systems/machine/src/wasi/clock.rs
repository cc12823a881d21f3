//! The clock of a program. It is the monotonic clock too, since it never goes back.
//!
//! A step begins at the service's time. In version 2 the primary adds the real time that has passed since, and its
//! readings go to the backup. It reads only at points that the fuel fixes, which keeps them few.

use std::time::{Duration, Instant};

use onefold_pair::{Budget, Timing};

use super::system::System;

pub(super) const NS_PER_MS: u64 = 1_000_000;

/// The resolution that a program is told. In version 1 the clock advances by so much at each reading.
pub(super) const TICK_NS: u64 = 1000;

/// The same in version 2. No call of the host is as fast, so the clock never runs ahead.
const SHORT_TICK_NS: u64 = 10;

/// The least fuel between two readings of the real clock: a few tenths of a millisecond.
const READING_FUEL_MIN: u64 = 1_000_000;

/// In a long step, readings lie this part of its fuel apart.
const READING_PARTS: u64 = 64;

/// The real time within one step.
#[derive(Default)]
pub(crate) struct Stopwatch {
    /// Nothing in a repetition.
    began: Option<Instant>,
    began_ns: u64,
    readings: Vec<u64>,
    readings_used: usize,
    /// The fuel that the step had used at the last reading, and at the present call of the host.
    read_at_fuel: u64,
    pub(crate) used_fuel: u64,
}

impl Stopwatch {
    /// Microseconds since the step began.
    fn read(&mut self) -> u64 {
        if let Some(began) = self.began {
            self.readings.push(began.elapsed().as_micros() as u64);
        }
        self.read_at_fuel = self.used_fuel;
        self.readings_used += 1;
        self.readings.get(self.readings_used - 1).copied().unwrap_or(0)
    }

    fn is_reading_due(&self) -> bool {
        let distance = READING_FUEL_MIN.max(self.read_at_fuel / READING_PARTS);
        self.used_fuel >= self.read_at_fuel + distance
    }
}

impl System {
    pub(crate) fn start_stopwatch(&mut self, timing: &mut Timing) {
        let is_repetition = matches!(timing.budget, Budget::Repetition);
        self.step.stopwatch = Stopwatch {
            began: (!is_repetition).then(Instant::now),
            began_ns: self.outside.clock_ns,
            readings: std::mem::take(&mut timing.readings),
            ..Stopwatch::default()
        };
    }

    /// Gives the readings back, and says how long the step has taken, unless it was a repetition.
    pub(crate) fn stop_stopwatch(&mut self, timing: &mut Timing) -> Duration {
        let stopwatch = std::mem::take(&mut self.step.stopwatch);
        timing.readings = stopwatch.readings;
        stopwatch.began.map_or(Duration::ZERO, |began| began.elapsed())
    }

    /// Reads the clock: nanoseconds since the Unix epoch.
    pub(super) fn now_ns(&mut self) -> u64 {
        let clock_ns = &mut self.outside.clock_ns;
        if self.outside.version2.is_none() {
            *clock_ns = clock_ns.saturating_add(TICK_NS);
            return *clock_ns;
        }
        *clock_ns = clock_ns.saturating_add(SHORT_TICK_NS);
        let stopwatch = &mut self.step.stopwatch;
        if stopwatch.is_reading_due() {
            let elapsed_ns = stopwatch.read().saturating_mul(1000);
            *clock_ns = stopwatch.began_ns.saturating_add(elapsed_ns).max(*clock_ns);
        }
        *clock_ns
    }

    pub(crate) const fn time_ms(&self) -> u64 {
        self.outside.clock_ns / NS_PER_MS
    }

    /// Lets a program sleep within its step. Only the primary really waits.
    pub(crate) fn sleep_until(&mut self, due_ms: u64) {
        let due_ns = due_ms.saturating_mul(NS_PER_MS);
        let stopwatch = &self.step.stopwatch;
        if let Some(began) = stopwatch.began {
            let since_beginning = Duration::from_nanos(due_ns.saturating_sub(stopwatch.began_ns));
            std::thread::sleep(since_beginning.saturating_sub(began.elapsed()));
        }
        self.outside.clock_ns = self.outside.clock_ns.max(due_ns);
    }
}
