//! What a run did, saw and found.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::Range;
use std::time::Duration;

use onefold_admin::Mode;
use onefold_checker::history::Nanos;
use onefold_checker::{Examined, Guarantee, Violation};
use serde::Serialize;

use crate::ledger::Seen;
use crate::plan::{Fault, Outage, Step};
use crate::system::System;
use crate::tearing::Torn;

/// The faults planned for one round.
#[derive(Serialize)]
pub struct PlannedRound {
    pub round: u64,
    pub steps: Vec<Step>,
    pub outages: Vec<Outage>,
}

/// How soon the systems answered once a majority was whole.
#[derive(Default, Serialize)]
pub struct Liveness {
    /// How long that may take.
    pub bound_seconds: u64,
    /// How often all systems were asked.
    pub checks: u64,
    pub waited_ms_max: BTreeMap<System, u128>,
}

/// What `--resize` did.
#[derive(Default, Serialize)]
pub struct Resized {
    /// The living nodes after each change.
    pub sizes: Vec<usize>,
    /// For each node that died, the time until groups and chunks had all their replicas again.
    pub healed_ms: Vec<u128>,
    /// How many replicas each group has in the end.
    pub replicas: BTreeMap<String, usize>,
}

/// How often a node started as another release than before.
#[derive(Clone, Copy, Default, Serialize)]
pub struct ReleaseChanges {
    pub upgrades: u64,
    pub rollbacks: u64,
}

impl ReleaseChanges {
    pub fn count(&mut self, is_to_older: bool) {
        if is_to_older {
            self.rollbacks += 1;
        } else {
            self.upgrades += 1;
        }
    }
}

/// A run, as it is printed in the end.
#[derive(Default, Serialize)]
pub struct Report {
    pub(crate) seed: u64,
    /// Nodes at the beginning.
    pub(crate) nodes: usize,
    pub(crate) encrypted: bool,
    pub(crate) workloads: Vec<System>,
    /// Seconds under faults, without the rests after each round.
    pub(crate) seconds: u64,
    pub(crate) plan: Vec<PlannedRound>,
    /// How often each fault was done.
    pub(crate) faults: BTreeMap<Fault, u64>,
    /// How often each role was hit.
    pub(crate) hit: BTreeMap<String, u64>,
    /// Requests to the store, by what they asked for.
    pub(crate) operations: BTreeMap<&'static str, usize>,
    /// What was judged of the store.
    pub(crate) looked: Examined,
    /// Longest time in which no client had any linearizable answer.
    pub(crate) unavailable_ms_max: u64,
    /// What was judged of the other systems.
    pub(crate) checked: BTreeMap<System, BTreeMap<&'static str, usize>>,
    /// What was judged of services.
    pub(crate) services: BTreeMap<System, Tally>,
    pub(crate) liveness: Liveness,
    pub(crate) resize: Option<Resized>,
    pub(crate) releases: Option<ReleaseChanges>,
    /// What power cuts that tear did to the sectors that were not synced.
    pub(crate) torn_sectors: Option<Torn>,
    /// The highest number of a segment in any node's log.
    pub(crate) log_segments: u64,
    pub(crate) violations: Vec<Violation>,
    /// Nodes that ended without being asked to, with their last words.
    pub(crate) ended: Vec<(u64, String)>,
    /// Where the history of the round with the violation is kept.
    pub(crate) history: Option<String>,
    /// What was done with a service, if exactly one was tortured.
    pub(crate) ledger: Option<Tally>,
}

impl Report {
    /// Whether nothing is wrong.
    pub fn is_clean(&self) -> bool {
        self.violations.is_empty() && self.ended.is_empty()
    }

    /// Notes what a judge found in a system.
    pub(crate) fn add(&mut self, system: System, violations: Vec<Violation>) {
        let named =
            |found: Violation| Violation { what: format!("{system}: {}", found.what), ..found };
        self.violations.extend(violations.into_iter().map(named));
    }

    /// Notes that something which should happen in time did not. It is told at once, since judging a
    /// system that is stuck takes minutes.
    pub(crate) fn add_stall(&mut self, what: String) {
        eprintln!("not live: {what}");
        self.add_violation(Guarantee::Live, what);
    }

    /// Notes a broken promise that no history shows.
    pub(crate) fn add_violation(&mut self, promise: Guarantee, what: String) {
        self.violations.push(Violation { promise, what, evidence: Vec::new() });
    }

    /// Notes a stall unless `subject` was served within the bound of liveness. `when` describes the moment.
    pub(crate) fn judge_wait(
        &mut self,
        subject: impl Display,
        served: anyhow::Result<()>,
        waited: Duration,
        when: &str,
    ) {
        let seconds = waited.as_secs_f64();
        match served {
            Ok(()) if waited <= Duration::from_secs(self.liveness.bound_seconds) => {}
            Ok(()) => self.add_stall(format!("{subject}: an answer took {seconds:.1} s {when}")),
            Err(error) => {
                self.add_stall(format!(
                    "{subject}: no answer for {seconds:.0} s {when}: {error:#}"
                ));
            }
        }
    }

    /// Notes that a fault is done, and says how often it has been.
    pub(crate) fn count_fault(&mut self, fault: Fault) -> u64 {
        let count = self.faults.entry(fault).or_default();
        *count += 1;
        *count
    }

    /// Counts something that the judge of a system has looked at.
    pub(crate) fn count(&mut self, system: System, what: &'static str, count: usize) {
        *self.checked.entry(system).or_default().entry(what).or_default() += count;
    }

    /// Prints it as text.
    pub fn print(&self) {
        let encrypted = if self.encrypted { ", encrypted" } else { "" };
        let Self { seed, nodes, seconds, .. } = self;
        println!("seed {seed}: {nodes} nodes, {seconds} s under faults{encrypted}");
        println!("faults: {}", list(&self.faults));
        println!("hit: {}", list(&self.hit));
        if let Some(Resized { sizes, healed_ms, replicas }) = &self.resize {
            println!("sizes: {sizes:?}; healed after each death in {healed_ms:?} ms");
            println!("replicas in the end: {}", list(replicas));
        }
        if let Some(ReleaseChanges { upgrades, rollbacks }) = self.releases {
            println!(
                "releases: {upgrades} starts as the later one, {rollbacks} as the older one again"
            );
        }
        if let Some(Torn { kept, dropped }) = self.torn_sectors {
            println!("unsynced sectors: {kept} kept, {dropped} dropped");
        }
        if self.workloads.iter().any(|system| matches!(system, System::Kv | System::Keyspace)) {
            self.print_store();
        }
        for (system, counts) in &self.checked {
            println!("{system}: {}", list(counts));
        }
        self.services.values().for_each(Tally::print);
        let Liveness { bound_seconds, checks, waited_ms_max } = &self.liveness;
        let waits = waited_ms_max.iter().map(|(system, ms)| format!("{system} {ms} ms"));
        println!(
            "liveness: {checks} checks against {bound_seconds} s; longest waits: {}",
            waits.collect::<Vec<_>>().join(", ")
        );
        println!("log: up to {} segments on a node", self.log_segments);
        for (node, reason) in &self.ended {
            println!("VIOLATION: node {node} ended by itself: {reason}");
        }
        for violation in &self.violations {
            println!("VIOLATION: {violation}");
        }
        if let Some(history) = &self.history {
            println!("the history is kept in {history}");
        }
        println!("violations: {}", self.violations.len() + self.ended.len());
    }

    fn print_store(&self) {
        let looked = &self.looked;
        println!("operations: {}", list(&self.operations));
        println!(
            "outcomes: {} answered, {} refused, {} unknown, {} of which happened",
            looked.answered, looked.refused, looked.unknown, looked.unknown_executed
        );
        println!(
            "replayed: {} revisions; {} ends of leases; {} copies and {} hashes of nodes compared",
            looked.revisions, looked.lease_ends, looked.copies, looked.hashes
        );
        println!(
            "searched: {} operations on {} registers for linearizability",
            looked.register_operations, looked.registers
        );
        println!(
            "watched: {} events, {} bookmarks and {} fragments on {} streams of {} watches, {} of \
             them compacted",
            looked.watch_events,
            looked.watch_bookmarks,
            looked.watch_fragments,
            looked.watch_streams,
            looked.watches,
            looked.watch_compacted
        );
        println!("longest without a linearizable answer: {} ms", self.unavailable_ms_max);
    }
}

/// What the clients of a ledger did and saw.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Tally {
    pub mode: Mode,
    pub clients: u64,
    /// Transfers that were answered.
    pub acknowledged: u64,
    /// Transfers that the ledger lists.
    pub listed: u64,
    /// Requests that were repeated after their answer, and answered again.
    pub repeated: u64,
    /// Requests without a key whose connection broke, and how many of them happened.
    pub unknown: u64,
    pub unknown_happened: u64,
    /// Looks at all accounts.
    pub looks: u64,
    /// How often who serves the ledger has changed.
    pub epochs: u64,
    /// How often each role was hit.
    pub hit: BTreeMap<String, u64>,
    /// Longest time in which no client had an answer.
    pub unanswered_ms_max: u64,
    /// Faults that may have taken both memories in mode pair.
    pub losses_allowed: u64,
}

impl Tally {
    /// Prints it.
    pub fn print(&self) {
        let Self { clients, acknowledged, listed, repeated, looks, epochs, .. } = self;
        match self.mode {
            Mode::Pair => println!(
                "service: pair mode, {epochs} changes of who serves it, {} faults that may have taken \
                 both memories",
                self.losses_allowed
            ),
            Mode::Durable => println!("service: durable mode, {epochs} changes of who serves it"),
        }
        println!(
            "clients: {clients}; {acknowledged} transfers acknowledged, {} unknown, {} of which happened; \
             {listed} in the ledger",
            self.unknown, self.unknown_happened
        );
        println!("checked: {repeated} repeated requests, {looks} looks at all accounts");
        println!("longest without an answer: {} ms", self.unanswered_ms_max);
    }

    /// Adds what the clients of a round saw.
    pub fn count(&mut self, seen: &Seen, under_faults: &Range<Nanos>) {
        let answers = || seen.transfers.iter().filter_map(|it| Some(it.answer?.0));
        self.acknowledged += answers().count() as u64;
        self.unknown += (seen.transfers.len() - answers().count()) as u64;
        self.repeated += seen.transfers.iter().filter(|it| it.again.is_some()).count() as u64;
        self.looks += seen.looks.len() as u64;
        self.unanswered_ms_max =
            self.unanswered_ms_max.max(longest_silence_ms(answers(), under_faults));
    }
}

/// Counts in one line.
fn list<N: Display, C: Display>(counts: &BTreeMap<N, C>) -> String {
    let counts = counts.iter().map(|(name, count)| format!("{count} {name}"));
    counts.collect::<Vec<_>>().join(", ")
}

/// The longest time within `during` in which none of these answers came, in milliseconds.
pub fn longest_silence_ms(answers: impl Iterator<Item = Nanos>, during: &Range<Nanos>) -> u64 {
    let mut times: Vec<Nanos> = answers.filter(|time| during.contains(time)).collect();
    times.extend([during.start, during.end]);
    times.sort_unstable();
    times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0) / 1_000_000
}
