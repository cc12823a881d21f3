//! How a seed's world is: drawn once, at its beginning.

use onefold_pair::{Mode, process::ProcessKind};

use crate::{
    clock::{MILLISECOND, Micros, SECOND},
    random::Random,
};

/// Most bytes that a request weighs in a heavy world.
pub(super) const WEIGHT_MAX: u64 = 7 << 20;

/// The knobs of one run. Chances are per mille.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) nodes: u64,
    pub(super) mode: Mode,
    /// As what the program runs, unless it is given events.
    pub(super) process: Option<ProcessKind>,
    /// Time until everything is healed.
    pub(super) duration: Micros,
    /// Packets that are lost, doubled, or take many times as long.
    pub(super) loss: u64,
    pub(super) doubled: u64,
    pub(super) straggler: u64,
    pub(super) delay_max: Micros,
    /// Questions to the store, or its answers, that are lost.
    pub(super) store_loss: u64,
    pub(super) store_delay_max: Micros,
    /// Steps of the protocol in the middle of which something fails.
    pub(super) ambushes: u64,
    /// Average times between two faults, and two acts of one client.
    pub(super) fault_interval: Micros,
    pub(super) think_time: Micros,
    pub(super) down_max: Micros,
    /// By how many millionths clocks are fast or slow.
    pub(super) drift_ppm_max: u64,
    pub(super) clients: usize,
    pub(super) registers: u64,
    /// Requests at which the program fails.
    pub(super) failing: u64,
    /// Requests with a key, and clients that do not speak HTTP.
    pub(super) keyed: u64,
    pub(super) streams: u64,
    /// Entries between two checkpoints.
    pub(super) checkpoint_entries: u64,
    /// How long a backup takes for some entries, and how many those are at most.
    pub(super) run_delay_max: Micros,
    pub(super) run_entries_max: u64,
    /// How long a state is on its way.
    pub(super) transfer_max: Micros,
    /// Most bytes that a request weighs.
    pub(super) weight_max: u64,
    /// A service is begun anew although its members may live.
    pub(super) is_impatient: bool,
}

impl Plan {
    /// Draws a world. Some seeds are calm in some respect, so that rare faults are also seen alone.
    pub(super) fn draw(seed: u64, random: &mut Random) -> Self {
        let mut calm_or = |max: u64| if random.chance(400) { 0 } else { random.within(0..=max) };
        let (loss, doubled, straggler) = (calm_or(50), calm_or(100), calm_or(30));
        let (store_loss, failing) = (calm_or(200), calm_or(100));
        let ambushes = calm_or(250);
        let is_heavy = random.chance(30);
        let process = match seed % 9 {
            // The simulated fronts keep no windows, which heavy requests would need.
            _ if is_heavy => None,
            2 | 5 => Some(ProcessKind::Handler),
            8 => Some(ProcessKind::Command),
            _ => None,
        };
        Self {
            process,
            nodes: random.pick(&[2, 3, 3, 3, 3, 4, 5]),
            mode: if random.chance(300) { Mode::Durable } else { Mode::Pair },
            duration: SECOND * if is_heavy { 10 } else { random.within(30..=120) },
            loss,
            doubled,
            straggler,
            delay_max: MILLISECOND * random.pick(&[1, 5, 20, 100]),
            store_loss,
            store_delay_max: MILLISECOND * random.pick(&[2, 10, 50, 500]),
            ambushes,
            fault_interval: MILLISECOND * random.pick(&[1_500, 4_000, 12_000]),
            think_time: MILLISECOND * if is_heavy { 700 } else { random.pick(&[10, 100, 500]) },
            down_max: SECOND * random.within(1..=25),
            drift_ppm_max: random.pick(&[0, 1_000, 300_000]),
            clients: if is_heavy { 8 } else { random.within(1..=8) as usize },
            registers: random.within(1..=5),
            failing: if is_heavy { 0 } else { failing },
            keyed: random.within(0..=1000),
            streams: random.within(0..=500),
            checkpoint_entries: if is_heavy { 10 } else { random.pick(&[10, 50, 200]) },
            run_delay_max: MILLISECOND * if is_heavy { 500 } else { random.pick(&[1, 1, 20, 300]) },
            run_entries_max: if is_heavy { 1 } else { 20 },
            transfer_max: MILLISECOND * random.pick(&[10, 200, 3_000]),
            weight_max: if is_heavy { WEIGHT_MAX } else { 0 },
            is_impatient: random.chance(250),
        }
    }

    /// The world at the end: nothing fails any more, and nothing takes long.
    pub(super) fn heal(&mut self) {
        (self.loss, self.doubled, self.straggler, self.store_loss) = (0, 0, 0, 0);
        (self.delay_max, self.think_time) = (5 * MILLISECOND, 50 * MILLISECOND);
        self.store_delay_max = 5 * MILLISECOND;
        (self.run_delay_max, self.run_entries_max) = (MILLISECOND, 20);
        self.transfer_max = 100 * MILLISECOND;
        self.is_impatient = false;
        self.weight_max = 0;
    }
}
