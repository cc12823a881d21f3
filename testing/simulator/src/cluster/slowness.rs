//! What is slow in a world, and stays slow when everything else is healed: links that take longer than an
//! election timeout, processes that get the processor now and then, disks that take their time.

use std::{collections::BTreeMap, fmt};

use onefold_types::NodeId;

use super::plan::{ELECTION, TICK};
use crate::random::Random;

/// Longest time in which a process runs before it has to wait for the processor again.
const SLICE_MAX: u64 = TICK;

/// Longest time that something slow takes. Elections have to settle where a question and its answer take
/// twice as long.
const DELAY_MAX: u64 = 3 * ELECTION;

/// What is slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Slow {
    /// Nothing.
    Nothing,
    /// Every link, both ways.
    Links,
    /// The links of one node, both ways.
    LinksOfOne,
    /// What one node sends, but not what it hears.
    OneWay,
    /// Every process waits for the processor.
    Processes,
    /// One process does.
    OneProcess,
    /// Every disk.
    Disks,
    /// One disk.
    OneDisk,
}

impl Slow {
    /// All of them.
    pub const ALL: [Self; 8] = [
        Self::Nothing,
        Self::Links,
        Self::LinksOfOne,
        Self::OneWay,
        Self::Processes,
        Self::OneProcess,
        Self::Disks,
        Self::OneDisk,
    ];

    fn concerns_all(self) -> bool {
        matches!(self, Self::Links | Self::Processes | Self::Disks)
    }
}

impl fmt::Display for Slow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Nothing => "nothing",
            Self::Links => "all links",
            Self::LinksOfOne => "links of one node",
            Self::OneWay => "one way from one node",
            Self::Processes => "all processes",
            Self::OneProcess => "one process",
            Self::Disks => "all disks",
            Self::OneDisk => "one disk",
        })
    }
}

/// How slow one node is, in virtual time.
#[derive(Clone, Copy, Debug, Default)]
struct Pace {
    /// Least time that what it sends is under way, and what it hears beyond that.
    sends: u64,
    hears: u64,
    /// Longest wait for the processor, and longest write.
    waits_max: u64,
    writes_max: u64,
}

/// How slow the nodes of a world are.
#[derive(Clone, Debug)]
pub(crate) struct Slowness {
    pub(crate) what: Slow,
    /// What is slow takes so long; waits and writes take at most that.
    delay: u64,
    paces: BTreeMap<NodeId, Pace>,
}

impl Slowness {
    pub(crate) fn none() -> Self {
        Self { what: Slow::Nothing, delay: 0, paces: BTreeMap::new() }
    }

    pub(crate) fn draw(what: Slow, nodes: u64, random: &mut Random) -> Self {
        let delay = random.within(DELAY_MAX / 20..=DELAY_MAX);
        let slowest = NodeId(random.within(1..=nodes));
        let pace = match what {
            Slow::Nothing => Pace::default(),
            Slow::Links | Slow::OneWay => Pace { sends: delay, ..Pace::default() },
            Slow::LinksOfOne => Pace { sends: delay, hears: delay, ..Pace::default() },
            Slow::Processes | Slow::OneProcess => Pace { waits_max: delay, ..Pace::default() },
            Slow::Disks | Slow::OneDisk => Pace { writes_max: delay, ..Pace::default() },
        };
        let slow = (1..=nodes).map(NodeId).filter(|&id| what.concerns_all() || id == slowest);
        Self { what, delay, paces: slow.map(|id| (id, pace)).collect() }
    }

    fn pace(&self, id: NodeId) -> Pace {
        self.paces.get(&id).copied().unwrap_or_default()
    }

    /// Whether anything is slow.
    pub(crate) fn is_any(&self) -> bool {
        self.what != Slow::Nothing
    }

    /// Longest time that a question and its answer take, roughly.
    pub(crate) fn round_trip(&self) -> u64 {
        if self.is_any() { 3 * self.delay } else { 0 }
    }

    /// How long a message is under way: the way itself and up to a fifth more.
    pub(crate) fn under_way(&self, from: NodeId, to: NodeId, random: &mut Random) -> u64 {
        match self.pace(from).sends + self.pace(to).hears {
            0 => 0,
            way => way + random.within(0..=way / 5),
        }
    }

    /// How much longer a write takes.
    pub(crate) fn write(&self, id: NodeId, random: &mut Random) -> u64 {
        random.within(0..=self.pace(id).writes_max)
    }

    /// For how long a process waits for the processor, and for how long it runs after that; `None` if
    /// it never waits.
    pub(crate) fn wait(&self, id: NodeId, random: &mut Random) -> Option<(u64, u64)> {
        let longest = self.pace(id).waits_max;
        (longest > 0).then(|| (random.within(1..=longest), random.within(1..=SLICE_MAX)))
    }
}
