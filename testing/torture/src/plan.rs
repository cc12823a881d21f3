//! Which faults happen when: drawn from a seed, told before they happen.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use clap::ValueEnum;
use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use serde::Serialize;

/// What is done to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// A node is killed with SIGKILL and started again later.
    Kill,
    /// A node is shut down gracefully and started again later.
    Stop,
    /// A node's process stands still for a while.
    Pause,
    /// All nodes are killed at once and started again.
    RestartAll,
    /// Nodes are cut off from the others, in both directions.
    Partition,
    /// A node does not hear the others, or they do not hear it.
    OneWay,
    /// A node is cut off and back in short turns.
    Flap,
    /// Everything between a node and the others takes longer.
    Slow,
    /// All connections between nodes break.
    Cut,
    /// Nothing gets in at a node's peer port; the connections that it makes itself work.
    Firewall,
    /// Two nodes are killed at once, a service's primary and backup if there is one. The backup is
    /// started again at once, the primary later.
    KillBoth,
    /// All nodes are stopped in order at once and started again.
    StopAll,
    /// A node joins the cluster.
    Grow,
    /// A node is removed from the cluster.
    Shrink,
    /// A node loses power, and with it what it has not synced. Needs root.
    PowerCut,
    /// All nodes lose power at once. Needs root.
    PowerCutAll,
    /// A disk is taken from its mount point, and put back later. Needs --disks, as do the next three.
    PullDisk,
    /// A disk has no room for a while.
    FillDisk,
    /// Bits flip in some replicas on a disk.
    DamageDisk,
    /// A disk is destroyed, and an empty one added in its place.
    ReplaceDisk,
    /// A node's wall clock is wrong, by minutes or by years. Needs a C compiler, as do the next four.
    WrongClock,
    /// The wall clocks of all nodes are wrong alike.
    WrongClockAll,
    /// An hour passes at once on the wall clocks and timers of all nodes, so that lifecycle rules are applied.
    SkipHour,
    /// Each read, write and sync of one disk takes up to half a second.
    SlowDisk,
    /// Every sync of a node fails.
    FailSync,
    /// A node runs for a hundredth of the time.
    SlowNode,
    /// A node starts on an empty data directory, and later on its own again.
    BootUnmounted,
    /// A node's data directory has no room for a while. Needs root.
    FillNode,
    /// A node's data directory has no free inodes for a while. Needs root.
    FillInodes,
    /// Small objects take the last room in the data directories of all nodes. Needs root.
    FillAll,
    /// As many nodes are killed at once as `fs storage` says that a bucket survives.
    KillTolerated,
    /// The connections of clients stall: to one node or to all, as with the next two.
    ClientStall,
    /// The connections of clients break again and again.
    ClientCut,
    /// Requests of clients arrive, and their connections break before the answers do.
    LoseAnswers,
    /// A node loses power while it writes, and keeps some sectors of what it has not synced. Needs root and a
    /// C compiler.
    TornCut,
    /// The same for all nodes at once.
    TornCutAll,
    /// Another account floods the S3 port of a node with listings, small puts and slow uploads.
    GreedyNeighbour,
    /// In a cluster of its own, one, two and all machines are rolled back, and data directories are swapped for older ones.
    RollBack,
    /// In a cluster of its own, one object is damaged: in all its replicas, in a backup, and at a standby.
    DamageFile,
    /// A node is killed and its data deleted. Only `--resize` does that.
    #[value(skip)]
    Die,
}

/// What a fault is done to. Faults of one lane follow each other; those of different lanes overlap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    Processes,
    Network,
    Membership,
    Disks,
    Clocks,
    Clients,
    Neighbours,
    /// Those that come once in a round, when all others have ended.
    Trials,
}

impl Lane {
    /// Those whose faults are steps of a plan.
    const PLANNED: [Self; 7] = [
        Self::Processes,
        Self::Network,
        Self::Membership,
        Self::Disks,
        Self::Clocks,
        Self::Clients,
        Self::Neighbours,
    ];
}

impl Fault {
    /// Those of `--power-cuts`.
    pub const POWER_CUTS: [Self; 2] = [Self::PowerCut, Self::PowerCutAll];

    /// Those that need disks for chunks.
    pub const OF_DISKS: [Self; 4] =
        [Self::PullDisk, Self::FillDisk, Self::DamageDisk, Self::ReplaceDisk];

    /// Those of a run that names none. They need neither root nor a compiler.
    pub fn usual() -> Vec<Self> {
        vec![
            Self::Kill,
            Self::Stop,
            Self::Pause,
            Self::RestartAll,
            Self::Partition,
            Self::OneWay,
            Self::Flap,
            Self::Slow,
            Self::Cut,
            Self::Firewall,
            Self::KillBoth,
            Self::StopAll,
            Self::Grow,
            Self::Shrink,
        ]
    }

    /// Whether one of these faults cuts power.
    pub fn cut_power(faults: &[Self]) -> bool {
        faults.iter().any(|fault| fault.is_power_cut())
    }

    fn is_power_cut(self) -> bool {
        Self::POWER_CUTS.contains(&self) || self.tears()
    }

    /// Whether it is a power cut that some unsynced sectors outlast.
    pub(crate) fn tears(self) -> bool {
        matches!(self, Self::TornCut | Self::TornCutAll)
    }

    /// Whether it takes down all nodes, which start again at once.
    pub(crate) fn restarts_all(self) -> bool {
        matches!(self, Self::RestartAll | Self::StopAll | Self::PowerCutAll | Self::TornCutAll)
    }

    pub(crate) fn lane(self) -> Lane {
        match self {
            Self::Kill
            | Self::Stop
            | Self::Pause
            | Self::RestartAll
            | Self::KillBoth
            | Self::StopAll
            | Self::PowerCut
            | Self::PowerCutAll
            | Self::TornCut
            | Self::TornCutAll
            | Self::SkipHour
            | Self::SlowDisk
            | Self::FailSync
            | Self::SlowNode
            | Self::BootUnmounted
            | Self::FillNode
            | Self::FillInodes => Lane::Processes,
            Self::Partition
            | Self::OneWay
            | Self::Flap
            | Self::Slow
            | Self::Cut
            | Self::Firewall => Lane::Network,
            Self::Grow | Self::Shrink | Self::Die => Lane::Membership,
            Self::PullDisk | Self::FillDisk | Self::DamageDisk | Self::ReplaceDisk => Lane::Disks,
            Self::WrongClock | Self::WrongClockAll => Lane::Clocks,
            Self::ClientStall | Self::ClientCut | Self::LoseAnswers => Lane::Clients,
            Self::GreedyNeighbour => Lane::Neighbours,
            Self::FillAll | Self::KillTolerated | Self::RollBack | Self::DamageFile => Lane::Trials,
        }
    }

    /// Whether it can take both memories of a service: it kills several nodes, or one at a moment at which
    /// the service may have no backup.
    pub fn may_take_both_memories(self) -> bool {
        matches!(
            self,
            Self::RestartAll
                | Self::KillBoth
                | Self::PowerCutAll
                | Self::TornCutAll
                | Self::KillTolerated
                | Self::FailSync
                | Self::BootUnmounted
        )
    }

    /// Whether it takes the nodes' clocks away from the true time.
    pub(crate) fn changes_clocks(self) -> bool {
        self.lane() == Lane::Clocks || self == Self::SkipHour
    }

    /// Whether a library has to be preloaded into the nodes for it.
    pub fn needs_interposer(self) -> bool {
        self.changes_clocks() || self.tears() || matches!(self, Self::SlowDisk | Self::FailSync)
    }

    /// Whether it loses data on purpose, and so is done to a cluster of its own.
    pub(crate) fn needs_own_cluster(self) -> bool {
        matches!(self, Self::RollBack | Self::DamageFile)
    }

    /// Whether it takes the room of logs and tables.
    pub fn fills_data_dirs(self) -> bool {
        matches!(self, Self::FillNode | Self::FillInodes | Self::FillAll)
    }

    /// Whether each data directory has to be a file system of its own for it.
    pub fn needs_file_systems(self) -> bool {
        self.is_power_cut() || self.fills_data_dirs()
    }

    /// Whether it leaves a node running on a machine that is not well.
    pub(crate) fn is_of_machine(self) -> bool {
        matches!(
            self,
            Self::SlowDisk
                | Self::FailSync
                | Self::SlowNode
                | Self::BootUnmounted
                | Self::FillNode
                | Self::FillInodes
        )
    }

    /// Whether it can keep one node out, or busy, for any time, and leave the others whole.
    fn can_last(self) -> bool {
        matches!(
            self,
            Self::Kill
                | Self::Stop
                | Self::Pause
                | Self::KillBoth
                | Self::PowerCut
                | Self::TornCut
                | Self::Partition
                | Self::OneWay
                | Self::Firewall
                | Self::WrongClock
                | Self::GreedyNeighbour
        ) || self.is_of_machine()
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.to_possible_value() {
            Some(value) => f.write_str(value.get_name()),
            None => f.write_str(&format!("{self:?}").to_lowercase()),
        }
    }
}

/// Whom a fault hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Victim {
    /// Whichever node leads the key-value group at that moment.
    Leader,
    /// Whichever node runs a service.
    Primary,
    /// Whichever node would take a service over.
    Backup,
    /// Whichever node leads the system group, which says who runs services.
    SystemLeader,
    /// Whichever node leads the files' namespace, and is their master.
    FilesLeader,
    /// Whichever node leads the further keyspace.
    KeyspaceLeader,
    /// The node with this number.
    Node(u64),
}

impl fmt::Display for Victim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Leader => f.write_str("the leader"),
            Self::Primary => f.write_str("the primary"),
            Self::Backup => f.write_str("the backup"),
            Self::SystemLeader => f.write_str("the system group's leader"),
            Self::FilesLeader => f.write_str("the leader of the files"),
            Self::KeyspaceLeader => f.write_str("the leader of the keyspace"),
            Self::Node(node) => write!(f, "node {node}"),
        }
    }
}

/// One fault of a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Step {
    /// When it begins, after the beginning of the round.
    #[serde(rename = "after_ms", serialize_with = "as_millis")]
    pub after: Duration,
    /// How long it lasts; 0 for a change of membership, which takes as long as it takes.
    #[serde(rename = "lasts_ms", serialize_with = "as_millis")]
    pub lasts: Duration,
    /// What happens.
    pub fault: Fault,
    /// To whom.
    pub victim: Victim,
    /// Decides what the fault leaves open: the direction, the delay, whom a victim is cut off with.
    pub detail: u64,
}

fn as_millis<S: serde::Serializer>(time: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u64(u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (after, lasts) = (self.after.as_secs_f64(), self.lasts.as_secs_f64());
        write!(f, "{after:6.2} s  {} for {lasts:.2} s, ", self.fault)?;
        self.victim.fmt(f)
    }
}

/// A fault of one node that lasts until every system answers at the other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Outage {
    pub fault: Fault,
    pub victim: Victim,
    /// As that of a [`Step`].
    pub detail: u64,
}

/// Quiet between two faults of one lane, in milliseconds.
const PAUSE_MS: Range<u64> = 800..4_000;
/// The same between two changes of membership, each of which copies data.
const MEMBERSHIP_PAUSE_MS: Range<u64> = 3_000..16_000;
/// How long a fault lasts, in milliseconds: below and beyond the time that an election takes.
const LASTS_MS: Range<u64> = 300..6_000;
/// A round has one outage for each such time that it has begun.
const SECONDS_PER_OUTAGE: u64 = 20;

/// Draws the faults of one round, lane by lane.
pub fn draw(seed: u64, faults: &[Fault], victims: &[Victim], round: Duration) -> Vec<Step> {
    let mut steps = Vec::new();
    for lane in Lane::PLANNED {
        let mut random = SmallRng::seed_from_u64(seed ^ lane as u64);
        let kinds: Vec<Fault> = faults.iter().copied().filter(|it| it.lane() == lane).collect();
        // Growing and shrinking take turns, so that neither meets the bound of the size.
        let mut turns = kinds.iter().cycle();
        let mut time = Duration::ZERO;
        loop {
            let (pause, lasts, fault) = match lane {
                Lane::Membership => (random.random_range(MEMBERSHIP_PAUSE_MS), 0, turns.next()),
                _ => (
                    random.random_range(PAUSE_MS),
                    random.random_range(LASTS_MS),
                    kinds.choose(&mut random),
                ),
            };
            time += Duration::from_millis(pause);
            let lasts = Duration::from_millis(lasts);
            let Some((&fault, victim)) = fault.zip(victims.choose(&mut random)) else { break };
            if time + lasts >= round {
                break;
            }
            // The logs have just begun new segments, and the kernel has not written by itself yet.
            let cut = kinds.iter().rfind(|kind| steps.is_empty() && kind.is_power_cut());
            let fault = cut.copied().unwrap_or(fault);
            let victim = aim(fault, *victim, victims);
            steps.push(Step { after: time, lasts, fault, victim, detail: random.random() });
            time += lasts;
        }
    }
    steps.sort_by_key(|step| step.after);
    steps
}

/// Draws the outages that follow the faults of a round: each of another kind, and aimed at a role.
pub fn draw_outages(
    seed: u64,
    faults: &[Fault],
    victims: &[Victim],
    round: Duration,
) -> Vec<Outage> {
    let mut random = SmallRng::seed_from_u64(!seed);
    let mut kinds: Vec<Fault> = faults.iter().copied().filter(|it| it.can_last()).collect();
    kinds.shuffle(&mut random);
    kinds.truncate(round.as_secs().div_ceil(SECONDS_PER_OUTAGE) as usize);
    let roles: Vec<&Victim> = victims.iter().filter(|it| !matches!(it, Victim::Node(_))).collect();
    let outage = |fault| {
        let victim = aim(fault, **roles.choose(&mut random)?, victims);
        // The lowest byte says how many are cut off with a victim. Two might be most of a keyspace.
        Some(Outage { fault, victim, detail: random.random::<u64>() << u8::BITS })
    };
    kinds.into_iter().filter_map(outage).collect()
}

fn aim(fault: Fault, drawn: Victim, victims: &[Victim]) -> Victim {
    let is_at_service = fault == Fault::KillBoth && victims.contains(&Victim::Primary);
    if is_at_service { Victim::Primary } else { drawn }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);
    const VICTIMS: &[Victim] = &[Victim::Leader, Victim::Node(1), Victim::Node(2)];

    #[test]
    fn the_same_seed_gives_the_same_plan() {
        let plan = draw(7, &Fault::usual(), VICTIMS, MINUTE);
        assert_eq!(plan, draw(7, &Fault::usual(), VICTIMS, MINUTE));
        assert_ne!(plan, draw(8, &Fault::usual(), VICTIMS, MINUTE));
    }

    #[test]
    fn a_cluster_grows_and_shrinks_in_turns() {
        let plan = draw(7, &[Fault::Grow, Fault::Shrink], VICTIMS, MINUTE);
        let faults: Vec<Fault> = plan.iter().map(|step| step.fault).take(3).collect();
        assert_eq!(faults, [Fault::Grow, Fault::Shrink, Fault::Grow]);
    }

    #[test]
    fn a_round_with_power_cuts_begins_with_one() {
        let faults = [Fault::usual(), Fault::POWER_CUTS.to_vec()].concat();
        for seed in 0..20 {
            let plan = draw(seed, &faults, VICTIMS, MINUTE);
            let first = plan.iter().find(|step| step.fault.lane() == Lane::Processes);
            assert_eq!(first.unwrap().fault, Fault::PowerCutAll);
        }
    }

    #[test]
    fn wrong_clocks_overlap_skipped_hours_and_trials_overlap_nothing() {
        let faults = [Fault::WrongClock, Fault::SkipHour, Fault::KillTolerated, Fault::FillAll];
        let plan = draw(7, &faults, VICTIMS, MINUTE);
        let of = |fault| plan.iter().filter(move |step| step.fault == fault);
        let is_during_wrong_clock = |skip: &Step| {
            of(Fault::WrongClock)
                .any(|wrong| (wrong.after..wrong.after + wrong.lasts).contains(&skip.after))
        };
        assert!(of(Fault::SkipHour).any(is_during_wrong_clock));
        assert!(plan.iter().all(|step| step.fault.lane() != Lane::Trials));
    }

    #[test]
    fn outages_leave_a_majority_whole() {
        let faults = [Fault::RestartAll, Fault::Flap, Fault::Firewall, Fault::Grow];
        let outages = draw_outages(7, &faults, VICTIMS, MINUTE);
        let drawn: Vec<_> = outages.iter().map(|it| (it.fault, it.victim)).collect();
        assert_eq!(drawn, [(Fault::Firewall, Victim::Leader)]);
    }

    #[test]
    fn a_plan_keeps_to_its_faults_and_its_time() {
        let plan = draw(7, &[Fault::Kill, Fault::Slow], VICTIMS, MINUTE);
        assert!(plan.iter().any(|step| step.fault == Fault::Kill));
        assert!(plan.iter().any(|step| step.fault == Fault::Slow));
        for step in plan {
            assert!(matches!(step.fault, Fault::Kill | Fault::Slow), "{step}");
            assert!(step.after + step.lasts < MINUTE, "{step}");
        }
        assert!(draw(7, &[], VICTIMS, MINUTE).is_empty());
    }
}
