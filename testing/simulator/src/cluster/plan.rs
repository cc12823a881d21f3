//! How a seed's world is: drawn once, at its beginning.

use std::time::Duration;

use onefold_kv_core::leader::AutoCompaction;
use onefold_raft::{Config, Lease};
use onefold_replica_core::{HostConfig, Limits};
use onefold_types::{GroupId, NodeId};

use super::{
    clock::{MILLISECOND, Micros, SECOND},
    raft_clients::RaftWorkload,
    slowness::{Slow, Slowness},
    store::plan::{StorePlan, Workload},
};
use crate::random::Random;

/// Time between two ticks of a node with a perfect clock.
pub(super) const TICK: Micros = 100 * MILLISECOND;

const ELECTION_TICKS: u32 = 10;

/// The shortest election timeout.
pub(super) const ELECTION: Micros = TICK * ELECTION_TICKS as Micros;

/// Bare groups in which something is slow for good, per mille.
const SLOW_WORLDS: u64 = 200;

/// How long the shortest kind of run lasts at most.
pub(super) const STORM_SECONDS_MAX: u64 = 240;

/// Most nodes that run at once.
pub(super) const NODES_MAX: usize = 7;

/// By how much the rates of two clocks may differ where leases rely on it.
const LEASE_DRIFT_PPM: u32 = 50_000;

/// What kind of time the cluster has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FaultProfile {
    /// Something breaks every few seconds.
    Storm,
    /// Something breaks every minute or so.
    Changeable,
    /// Long silence, in which groups fall quiet, and short troubles between.
    Calm,
}

/// The knobs of one run. Chances are per mille.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    /// Nodes that form the cluster.
    pub(super) founders: u64,
    pub(super) groups: usize,
    /// Time until everything is healed.
    pub(super) duration: Micros,
    pub(super) loss: u64,
    pub(super) duplication: u64,
    pub(super) delay_max: Micros,
    /// Packets that take many times as long, so that they arrive long out of order.
    pub(super) straggler: u64,
    pub(super) disk_delay_max: Micros,
    /// Zero: applied at once.
    pub(super) apply_delay_max: Micros,
    /// How much longer a snapshot takes.
    pub(super) install_delay_max: Micros,
    pub(super) table_sync_delay_max: Micros,
    pub(super) piece_bytes: usize,
    pub(super) piece_damage: u64,
    pub(super) transfer_cut: u64,
    /// Average times between two faults, two acts of one client, two membership changes.
    pub(super) fault_interval: Micros,
    pub(super) think_time: Micros,
    /// Between two bursts of clients.
    pub(super) lull: Micros,
    pub(super) change_interval: Micros,
    /// New leaders that crash or are cut off right after their election.
    pub(super) ambush: u64,
    pub(super) down_max: Micros,
    pub(super) clients: usize,
    pub(super) keys: u64,
    pub(super) value_bytes_max: u64,
    /// Operations that read.
    pub(super) reads: u64,
    /// How long a client tries before it gives an operation up.
    pub(super) request_timeout: Micros,
    /// Applied entries that start a compaction, and those that it keeps.
    compact_after_entries: usize,
    keep_entries: usize,
    /// What arrives waits for a later round.
    pub(super) deferred: u64,
    pub(super) drift_ppm_max: u64,
    /// Before this time no node hears what the clocks of others show.
    pub(super) clocks_heard_after: Micros,
    /// Entries between two comparisons of hashes.
    pub(super) checkpoint_every: u64,
    /// What the clients of each group do.
    pub(super) workloads: Vec<Workload>,
    /// Where they use a whole store.
    pub(super) store: StorePlan,
    /// Replicas whose state changes by itself.
    pub(super) divergence: bool,
    /// The minority that stays down for the first part of the recovery.
    pub(super) is_minority_lost: bool,
    /// Takes the place of clients and operator, where the world is one bare Raft group.
    pub(super) raft_workload: Option<RaftWorkload>,
    /// Where replicas [move](super::moves): the nodes beside the founders.
    pub(super) spares_for_moves: Option<u64>,
    /// What stays slow when everything else is healed.
    pub(super) slowness: Slowness,
    unsynced_bytes_max: usize,
    /// What a node's logs keep, if that is so little that snapshots need the spool.
    pub(super) retained_bytes_max: Option<usize>,
    timeout_doublings_max: u32,
    pub(super) heartbeat_ticks: u32,
    inflight_messages_max: usize,
    inflight_bytes_max: usize,
    append_bytes_max: usize,
    uncommitted_bytes_max: usize,
    unapplied_bytes_max: usize,
    pub(super) apply_bytes_max: usize,
    disk_stall_ticks: u32,
    promotion_lag_max: u64,
    pub(super) quiesce_after_ticks: Option<u32>,
    pub(super) lease: Option<Lease>,
    rank_max: u64,
}

impl Plan {
    /// Draws a world. Some seeds are calm in some respect, so that rare faults are also seen alone.
    pub(super) fn draw(random: &mut Random) -> Self {
        let profile =
            random.pick(&[FaultProfile::Storm, FaultProfile::Changeable, FaultProfile::Calm]);
        let mut calm_or = |max: u64| if random.chance(400) { 0 } else { random.within(0..=max) };
        let (loss, duplication, straggler) = (calm_or(150), calm_or(100), calm_or(30));
        let (deferred, ambush) = (calm_or(500), calm_or(600));
        let (piece_damage, transfer_cut) = (calm_or(200), calm_or(200));
        let (duration, fault_interval, lull, change_interval) = match profile {
            FaultProfile::Storm => (
                random.within(60..=STORM_SECONDS_MAX) * SECOND,
                random.within(1_000..=8_000) * MILLISECOND,
                0,
                random.within(3..=25) * SECOND,
            ),
            FaultProfile::Changeable => (
                random.within(400..=1_200) * SECOND,
                random.within(10..=60) * SECOND,
                random.pick(&[0, 0, 30 * SECOND]),
                random.within(30..=300) * SECOND,
            ),
            FaultProfile::Calm => (
                random.within(3_000..=12_000) * SECOND,
                random.within(100..=600) * SECOND,
                random.within(60..=600) * SECOND,
                random.within(200..=2_000) * SECOND,
            ),
        };
        let (is_busy, is_calm) = (profile == FaultProfile::Storm, profile == FaultProfile::Calm);
        let lease = random.chance(250).then_some(Lease {
            micros: random.within(300..=900) * MILLISECOND,
            drift_ppm: LEASE_DRIFT_PPM,
        });
        let groups: usize = random.pick(&[1, 1, 2, 2, 3]);
        let workload = |_| random.pick(&[Workload::Registers, Workload::Store]);
        let workloads = (0..groups).map(workload).collect();
        Self {
            workloads,
            store: StorePlan::draw(random),
            founders: random.pick(&[1, 2, 3, 3, 3, 3, 3, 4, 5, 5]),
            groups,
            duration,
            loss,
            duplication,
            delay_max: MILLISECOND * random.pick(&[1, 5, 20, 60, 150]),
            straggler,
            disk_delay_max: MILLISECOND * random.pick(&[1, 10, 50, 300]),
            apply_delay_max: MILLISECOND * random.pick(&[0, 0, 20, 300]),
            table_sync_delay_max: MILLISECOND * random.pick(&[1, 500]),
            piece_bytes: random.pick(&[100, 600, 4_000, 1 << 20]),
            piece_damage,
            transfer_cut,
            fault_interval,
            think_time: MILLISECOND
                * if is_busy { random.within(50..=600) } else { random.within(500..=5_000) },
            lull,
            change_interval,
            ambush,
            down_max: SECOND * random.within(1..=30),
            clients: random.within(2..=5) as usize,
            keys: random.within(1..=4),
            value_bytes_max: random.pick(&[8, 64, 300]),
            reads: random.within(200..=700),
            request_timeout: SECOND * random.within(2..=15),
            compact_after_entries: random.pick(&[8, 30, 100, 1_000]),
            keep_entries: random.pick(&[1, 5, 50]),
            deferred,
            drift_ppm_max: if lease.is_some() { u64::from(LEASE_DRIFT_PPM) / 3 } else { 150_000 },
            clocks_heard_after: SECOND * random.pick(&[0, 0, 3, 10]),
            checkpoint_every: random.pick(&[8, 64, 1024]),
            divergence: random.chance(250),
            is_minority_lost: random.chance(500),
            raft_workload: None,
            spares_for_moves: None,
            slowness: Slowness::none(),
            install_delay_max: 0,
            timeout_doublings_max: random.pick(&[0, 1, 4]),
            heartbeat_ticks: if is_calm {
                random.pick(&[2, 3, 3])
            } else {
                random.pick(&[1, 1, 2, 3])
            },
            inflight_messages_max: random.pick(&[1, 2, 8, 256]),
            inflight_bytes_max: random.pick(&[1, 500, 5_000, 1 << 20]),
            append_bytes_max: random.pick(&[1, 200, 2_000, 1 << 20]),
            uncommitted_bytes_max: random.pick(&[500, 5_000, 1 << 20]),
            unapplied_bytes_max: random.pick(&[1, 1_000, 1 << 20]),
            apply_bytes_max: random.pick(&[1, 500, 1 << 20]),
            disk_stall_ticks: random.pick(&[15, 40, 400]),
            promotion_lag_max: random.pick(&[1, 10, 1_000]),
            quiesce_after_ticks: if random.chance(if is_calm { 950 } else { 750 }) {
                Some(random.pick(&[10, 20, 50]))
            } else {
                None
            },
            lease,
            rank_max: if random.chance(300) { 2 } else { 0 },
            retained_bytes_max: None,
            unsynced_bytes_max: random.pick(&[500, 1 << 20, 1 << 20]),
        }
    }

    /// A world whose logs keep less than is written during a snapshot.
    pub(super) fn draw_with_little_memory(random: &mut Random) -> Self {
        Self { retained_bytes_max: Some(4 << 10), ..Self::draw(random) }
    }

    /// Draws one bare Raft group, in a short and heavy storm.
    pub(super) fn draw_raft(random: &mut Random) -> Self {
        let mut calm_or = |max: u64| if random.chance(300) { 0 } else { random.within(0..=max) };
        let (loss, duplication, straggler) = (calm_or(250), calm_or(150), calm_or(50));
        let (transfer_cut, deferred, ambush) = (calm_or(500), calm_or(700), calm_or(700));
        let raft_workload = RaftWorkload {
            wrong_hints: calm_or(200),
            changes: calm_or(150),
            pauses: calm_or(100),
            state_losses: if random.chance(700) { 0 } else { random.within(0..=150) },
            spares: random.pick(&[0, 0, 1, 2, 3]),
            batch_max: random.within(1..=8),
        };
        let lease = random.chance(450).then(|| Lease {
            micros: TICK * random.pick(&[3, 8, 15, 30]),
            drift_ppm: random.pick(&[0, 1_000, 100_000, 400_000]),
        });
        let plan = Self {
            raft_workload: Some(raft_workload),
            founders: random.pick(&[1, 2, 3, 3, 3, 3, 4, 5, 5, 5]),
            groups: 1,
            workloads: vec![Workload::Registers],
            clients: 0,
            divergence: false,
            duration: TICK * random.within(300..=1500),
            loss,
            duplication,
            straggler,
            transfer_cut,
            deferred,
            ambush,
            delay_max: MILLISECOND * random.pick(&[5, 50, 150, 400]),
            disk_delay_max: MILLISECOND * random.pick(&[1, 30, 150, 600]),
            apply_delay_max: MILLISECOND * random.pick(&[0, 50, 500]),
            install_delay_max: MILLISECOND * random.pick(&[50, 500, 3000]),
            fault_interval: TICK * random.within(8..=80),
            think_time: MILLISECOND * random.within(10..=300),
            down_max: TICK * random.within(5..=120),
            value_bytes_max: random.pick(&[8, 64, 512]),
            compact_after_entries: random.pick(&[4, 15, 50, 200]),
            keep_entries: random.pick(&[0, 1, 5, 50]),
            checkpoint_every: 1024,
            lease,
            // Two rates that are within half the drift of the true one differ by less than the drift.
            drift_ppm_max: lease.map_or(0, |lease| u64::from(lease.drift_ppm) / 2),
            heartbeat_ticks: random.within(1..=4) as u32,
            rank_max: random.pick(&[0, 0, 1, 3]),
            quiesce_after_ticks: random.pick(&[None, Some(2), Some(6), Some(25)]),
            promotion_lag_max: random.pick(&[0, 3, 1024]),
            ..Self::draw(random)
        };
        let slow = if random.chance(SLOW_WORLDS) { random.pick(&Slow::ALL) } else { Slow::Nothing };
        if slow == Slow::Nothing {
            return plan;
        }
        // Whoever is slow has the settings of a real node, since how long things take is looked at there.
        let Config { inflight_messages_max, inflight_bytes_max, append_bytes_max, .. } =
            Config::new(NodeId(1), GroupId::KV, 0);
        Self {
            slowness: Slowness::draw(slow, plan.founders + raft_workload.spares, random),
            timeout_doublings_max: 4,
            disk_stall_ticks: 10 * ELECTION_TICKS,
            inflight_messages_max,
            inflight_bytes_max,
            append_bytes_max,
            retained_bytes_max: None,
            unsynced_bytes_max: 1 << 20,
            ..plan
        }
    }

    /// Draws groups of three or five replicas that move every few seconds, among so few nodes that they soon
    /// come back to one.
    pub(super) fn draw_moves(random: &mut Random) -> Self {
        let plan = Self::draw(random);
        let groups = plan.groups.min(2);
        Self {
            founders: random.pick(&[3, 3, 3, 5]),
            spares_for_moves: Some(random.pick(&[1, 1, 2])),
            groups,
            workloads: plan.workloads[..groups].to_vec(),
            duration: random.within(100..=STORM_SECONDS_MAX) * SECOND,
            change_interval: random.within(1..=8) * SECOND,
            fault_interval: random.within(2..=20) * SECOND,
            down_max: random.within(1..=10) * SECOND,
            think_time: random.within(100..=1_000) * MILLISECOND,
            lull: random.pick(&[0, 0, 60 * SECOND]),
            // Each move has several steps that may be ambushed.
            ambush: plan.ambush / 2,
            install_delay_max: MILLISECOND * random.pick(&[0, 50, 2_000]),
            ..plan
        }
    }

    /// Draws three nodes with one store, to which nothing happens but what a scenario does.
    pub(super) fn draw_scenario(random: &mut Random) -> Self {
        const NEVER: Micros = 1_000_000_000 * SECOND;
        let mut plan = Self {
            founders: 3,
            groups: 1,
            workloads: vec![Workload::Store],
            clients: 1,
            think_time: NEVER,
            fault_interval: NEVER,
            change_interval: NEVER,
            lull: 0,
            request_timeout: 10 * SECOND,
            down_max: SECOND,
            value_bytes_max: 8,
            compact_after_entries: 16,
            keep_entries: 1,
            drift_ppm_max: 0,
            clocks_heard_after: 0,
            divergence: false,
            is_minority_lost: false,
            timeout_doublings_max: 0,
            heartbeat_ticks: 1,
            uncommitted_bytes_max: 1 << 20,
            retained_bytes_max: None,
            unsynced_bytes_max: 1 << 20,
            quiesce_after_ticks: None,
            lease: None,
            rank_max: 0,
            ..Self::draw(random)
        };
        plan.heal();
        plan.store.tagged = 1000;
        plan.store.options.quota_bytes = 0;
        plan.store.options.auto_compaction = AutoCompaction::Off;
        plan.store.options.lease_checkpoint_interval = Duration::from_secs(60);
        plan
    }

    /// Like [`draw_scenario`](Self::draw_scenario), with a leader that reads under its lease.
    pub(super) fn draw_scenario_with_lease(random: &mut Random) -> Self {
        let lease = Lease { micros: 500 * MILLISECOND, drift_ppm: LEASE_DRIFT_PPM };
        Self { lease: Some(lease), ..Self::draw_scenario(random) }
    }

    /// Like [`draw_scenario`](Self::draw_scenario), with a group that falls quiet.
    pub(super) fn draw_quiet_scenario(random: &mut Random) -> Self {
        Self { quiesce_after_ticks: Some(20), ..Self::draw_scenario(random) }
    }

    /// Whether the clients of a group use a whole store.
    pub(super) fn is_store(&self, group: usize) -> bool {
        self.workloads[group] == Workload::Store
    }

    /// The settings of one node's core.
    pub(super) fn config(&self, id: NodeId, group: GroupId, seed: u64) -> Config {
        Config {
            election_ticks: ELECTION_TICKS,
            timeout_doublings_max: self.timeout_doublings_max,
            heartbeat_ticks: self.heartbeat_ticks,
            inflight_messages_max: self.inflight_messages_max,
            inflight_bytes_max: self.inflight_bytes_max,
            append_bytes_max: self.append_bytes_max,
            uncommitted_bytes_max: self.uncommitted_bytes_max,
            unapplied_bytes_max: self.unapplied_bytes_max,
            reads_pending_max: 64,
            has_thrifty_reads: id.0.is_multiple_of(2),
            disk_stall_ticks: self.disk_stall_ticks,
            election_rank: ((id.0 + group.0) % (self.rank_max + 1)) as u32,
            promotion_lag_max: self.promotion_lag_max,
            quiesce_after_ticks: self.quiesce_after_ticks,
            lease: self.lease,
            ..Config::new(id, group, seed)
        }
    }

    /// The settings of one node's host.
    pub(super) fn host(&self, id: NodeId) -> HostConfig {
        let limits = Limits {
            compact_after_entries: self.compact_after_entries.max(self.keep_entries + 1),
            keep_entries: self.keep_entries,
            unsynced_bytes_max: self.unsynced_bytes_max,
            retained_bytes_max: self
                .retained_bytes_max
                .unwrap_or(Limits::default().retained_bytes_max),
            ..Limits::default()
        };
        HostConfig {
            election_ticks: ELECTION_TICKS,
            heartbeat_ticks: self.heartbeat_ticks,
            limits,
            ..HostConfig::new(id)
        }
    }

    /// Time within which a healed cluster must be whole again: a generous multiple of what one
    /// election takes, and a few round trips for each entry and piece that a node may lack, because
    /// some worlds send them one by one.
    pub(super) fn recovery_time_max(&self, entries: u64) -> Micros {
        let (election, entry) = if self.raft_workload.is_some() {
            let lease = self.lease.map_or(0, |lease| lease.micros);
            (
                ELECTION * (60 + 20 * self.rank_max) + 10 * lease,
                40 * MILLISECOND + self.slowness.round_trip(),
            )
        } else {
            (ELECTION * 100, 400 * MILLISECOND)
        };
        (election << self.timeout_doublings_max) + entries * entry
    }

    /// The world at the end: nothing fails any more, and nothing takes long.
    pub(super) fn heal(&mut self) {
        self.loss = 0;
        self.duplication = 0;
        self.straggler = 0;
        self.delay_max = 5 * MILLISECOND;
        self.disk_delay_max = 5 * MILLISECOND;
        self.apply_delay_max = 0;
        self.table_sync_delay_max = MILLISECOND;
        self.install_delay_max = 0;
        self.deferred = 0;
        self.ambush = 0;
        self.piece_damage = 0;
        self.transfer_cut = 0;
        self.store.heal();
    }
}
