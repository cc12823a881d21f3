//! How a seed's world is: drawn once, at its beginning.

use onefold_files_api::storage::{Code, Storage};

use super::world::{MILLISECOND, Micros, SECOND};
use crate::random::Random;

/// The knobs of one run. Chances are per mille.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) nodes: u64,
    /// Time until everything is healed.
    pub(super) duration: Micros,
    /// Requests or answers that are lost.
    pub(super) loss: u64,
    pub(super) delay_max: Micros,
    /// Requests that take many times as long.
    pub(super) straggler: u64,
    pub(super) disk_delay_max: Micros,
    /// Commands that are applied a second time, or late.
    pub(super) doubled: u64,
    /// Average times between two faults, and two acts of one client.
    pub(super) fault_interval: Micros,
    pub(super) think_time: Micros,
    pub(super) down_max: Micros,
    /// Power goes with the process.
    pub(super) power: u64,
    /// Clients on each node.
    pub(super) clients: usize,
    pub(super) keys: u64,
    /// Bytes of a small file and of one piece of a big one.
    pub(super) piece_bytes_max: u64,
    pub(super) pieces_max: u64,
    /// Operations that read.
    pub(super) reads: u64,
    /// How long bytes stay that nothing refers to.
    pub(super) grace: Micros,
    /// Disks are wiped, bits flip.
    pub(super) destruction: bool,
    /// Disks of each node.
    pub(super) disks: u64,
    /// What the bucket is set to, now this and now that; nothing if it keeps its copies.
    pub(super) settings: Vec<Storage>,
    /// Nothing if the nodes stay as they are, and nothing is scrubbed, compacted or balanced.
    pub(super) upkeep: Option<Upkeep>,
    /// When the cluster leaves level 3, and whole reports give way to digests.
    pub(super) upgraded_at: Micros,
    /// The level from then on.
    pub(super) upgraded_level: u32,
}

/// The knobs of an operator's work, and of the work in the background.
#[derive(Clone, Copy, Debug)]
pub(super) struct Upkeep {
    pub(super) zones: u64,
    /// Racks of each zone.
    pub(super) racks: u64,
    /// Average time between two acts of the operator.
    pub(super) change_interval: Micros,
    /// Time between two rounds of the scrub.
    pub(super) scrub_pause: Micros,
    /// Time between two passes of compaction.
    pub(super) compaction_pause: Micros,
}

impl Plan {
    /// Draws a world. Some seeds are calm in some respect, so that rare faults are also seen alone.
    pub(super) fn draw(random: &mut Random) -> Self {
        let mut calm_or = |max: u64| if random.chance(400) { 0 } else { random.within(0..=max) };
        let (loss, straggler, doubled) = (calm_or(40), calm_or(30), calm_or(150));
        Self {
            nodes: random.pick(&[1, 2, 3, 3, 3, 4, 4, 5]),
            duration: SECOND * random.within(60..=240),
            loss,
            delay_max: MILLISECOND * random.pick(&[1, 5, 20, 100]),
            straggler,
            disk_delay_max: MILLISECOND * random.pick(&[1, 10, 50, 300]),
            doubled,
            fault_interval: MILLISECOND * random.pick(&[1_500, 4_000, 15_000]),
            think_time: MILLISECOND * random.pick(&[20, 200, 1_000]),
            down_max: SECOND * random.within(1..=40),
            power: random.pick(&[0, 500, 1_000]),
            clients: random.within(1..=3) as usize,
            keys: random.within(1..=12),
            piece_bytes_max: random.pick(&[50, 1_000, 10_000, 70_000]),
            pieces_max: random.within(1..=12),
            reads: random.within(100..=600),
            grace: SECOND * random.within(20..=60),
            destruction: random.chance(600),
            disks: 1,
            settings: Vec::new(),
            upkeep: None,
            upgraded_at: 0,
            upgraded_level: onefold_types::LEVEL,
        }
    }

    /// The same world with erasure codes. Its chunks stay small, since each cell of them is an event.
    pub(super) fn with_codes(self, random: &mut Random) -> Self {
        let (nodes, disks): (u64, u64) =
            random.pick(&[(1, 4), (3, 1), (3, 2), (3, 3), (4, 1), (4, 2), (5, 1), (6, 1), (7, 2)]);
        let codes = [(2, 1), (3, 1), (2, 2), (3, 2), (4, 2), (4, 3)].map(|(k, m)| Code::new(k, m));
        let places =
            |code: &Code| if nodes == 1 { disks } else { nodes * disks.min(code.parity() as u64) };
        let codes = codes.into_iter().flatten().filter(|it| it.width() as u64 <= places(it));
        Self {
            nodes,
            disks,
            settings: codes.map(Storage::Code).chain([Storage::Copies, Storage::Auto]).collect(),
            think_time: self.think_time.max(500 * MILLISECOND),
            piece_bytes_max: self.piece_bytes_max.min(10_000),
            ..self
        }
    }

    /// The same world with upkeep. Its chunks stay small, since they are copied again and again.
    pub(super) fn with_upkeep(self, random: &mut Random) -> Self {
        let upkeep = Upkeep {
            zones: random.pick(&[1, 2, 3, 3]),
            racks: random.within(1..=3),
            change_interval: SECOND * random.pick(&[5, 15, 30]),
            scrub_pause: SECOND * random.within(10..=60),
            compaction_pause: SECOND * random.pick(&[2, 10, 30]),
        };
        Self {
            nodes: self.nodes.max(random.within(3..=5)),
            think_time: self.think_time.max(500 * MILLISECOND),
            piece_bytes_max: self.piece_bytes_max.min(10_000),
            keys: self.keys + 6,
            upkeep: Some(upkeep),
            ..self
        }
    }

    /// The world at the end: nothing fails any more, and nothing takes long.
    pub(super) fn heal(&mut self) {
        (self.loss, self.straggler, self.doubled) = (0, 0, 0);
        self.delay_max = 5 * MILLISECOND;
        self.disk_delay_max = 5 * MILLISECOND;
    }
}
