//! What a run is asked to do, and which systems and faults follow from that.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use clap::ValueEnum;
use onefold_local::NODES_DEFAULT;

use crate::plan::{Fault, Lane};
use crate::releases::Release;
use crate::system::System;
use crate::{compiler, disks};

/// Most nodes at once: each ordered pair of them has a relay.
const NODES_MAX: usize = 16;

/// The first release that withstands the faults and workloads below. Its cluster does so only once the
/// upgrade is finished.
const HARDENED_RELEASE: Release = Release(0, 4);
const HARDENED_FAULTS: [Fault; 8] = [
    Fault::WrongClock,
    Fault::WrongClockAll,
    Fault::BootUnmounted,
    Fault::FillNode,
    Fault::FillInodes,
    Fault::FillAll,
    Fault::KillTolerated,
    Fault::GreedyNeighbour,
];
const HARDENED_SYSTEMS: [System; 7] = [
    System::Changes,
    System::Imports,
    System::Orders,
    System::Quotas,
    System::Wasi,
    System::WasiHttp,
    System::WasiPair,
];

const JOBS_NEED_ROOM: &str =
    "jobs fail in a cluster that is full; give --workloads without jobs, or other --faults";

/// What a run does. The flags of `onefold torture` have the same names.
#[derive(Default)]
pub struct Settings {
    /// How many nodes at the beginning.
    pub nodes: usize,
    /// The sizes that the cluster then grows or shrinks to, one after the other.
    pub resize: Vec<usize>,
    /// How many seconds under faults.
    pub seconds: u64,
    /// Decides which faults happen when; random if none.
    pub seed: Option<u64>,
    /// Which faults; the usual ones if empty.
    pub faults: Vec<Fault>,
    /// Whether every fault is added that the machine and the other settings allow.
    pub all_faults: bool,
    /// Whether power cuts are added to them.
    pub power_cuts: bool,
    /// Disks for chunks of each node, on loop devices; none if zero.
    pub disks: usize,
    /// Which systems are under load; the usual ones that so many nodes can run if empty.
    pub workloads: Vec<System>,
    /// Whether every system is added that the other settings allow.
    pub all_workloads: bool,
    /// Whether the cluster has TLS and encryption at rest.
    pub encrypted: bool,
    /// How soon after a majority is whole every system has to answer.
    pub liveness_seconds: u64,
    /// The program of the nodes; this one if none.
    pub node_program: Option<PathBuf>,
    /// The program of an earlier release, which the nodes run in turns with the other one.
    pub older_program: Option<PathBuf>,
    /// Further flags of `onefold start`, for every node.
    pub node_flags: Vec<String>,
    /// An empty folder for the nodes' data; a temporary one if none.
    pub data_dir: Option<PathBuf>,
    /// The first of the nodes' ports; free ones if none.
    pub base_port: Option<u16>,
}

/// What this machine can do to nodes, and what their programs withstand.
#[derive(Clone, Copy)]
pub struct Abilities {
    can_mount: bool,
    has_fuse: bool,
    can_compile: bool,
    is_hardened: bool,
}

impl Abilities {
    pub fn find(settings: &Settings) -> anyhow::Result<Self> {
        let mut is_hardened = true;
        if let Some(program) = &settings.older_program {
            let release = Release::of(program)
                .with_context(|| format!("--older-program {} cannot be used", program.display()))?;
            is_hardened = release >= HARDENED_RELEASE;
        }
        Ok(Self {
            can_mount: disks::can_mount(),
            has_fuse: rustix::process::geteuid().is_root() && Path::new("/dev/fuse").exists(),
            can_compile: compiler::can_compile(),
            is_hardened,
        })
    }

    fn check_release(self, name: impl Display, needs_hardened: bool) -> anyhow::Result<()> {
        ensure!(
            self.is_hardened || !needs_hardened,
            "the older release does not keep what {name} checks; leave out either that or --older-program"
        );
        Ok(())
    }

    fn check(self, fault: Fault) -> anyhow::Result<()> {
        ensure!(
            self.can_mount || !fault.needs_file_systems(),
            "it needs root, loop devices, mkfs.ext4 and unshare"
        );
        ensure!(self.can_compile || !fault.needs_interposer(), "it needs the C compiler cc");
        self.check_release(fault, HARDENED_FAULTS.contains(&fault))
    }
}

/// The systems and faults of a run.
#[derive(Default)]
pub struct Selection {
    pub systems: Vec<System>,
    pub faults: Vec<Fault>,
    /// A sentence for each one that `all` does not stand for in this run.
    pub left_out: Vec<String>,
}

impl Selection {
    fn leave_out(&mut self, name: impl Display, reason: &anyhow::Error) {
        self.left_out.push(format!("{name} is left out: {reason}"));
    }
}

impl Settings {
    /// What was named has to be possible. What only `all` asks for is left out where it is not.
    pub(crate) fn select(&self, machine: Abilities) -> anyhow::Result<Selection> {
        self.check_sizes()?;
        let mut selection = Selection::default();
        self.select_systems(&mut selection, machine)?;
        for fault in &self.faults {
            machine.check_release(fault, HARDENED_FAULTS.contains(fault))?;
        }
        selection.faults = self.first_faults(&selection.systems);
        if self.all_faults {
            self.add_all_faults(&mut selection, machine);
        }
        self.check_faults(&selection.faults, &selection.systems)?;
        Ok(selection)
    }

    fn check_sizes(&self) -> anyhow::Result<()> {
        let nodes = self.nodes;
        ensure!(
            (1..=NODES_MAX).contains(&nodes),
            "torture runs 1 to {NODES_MAX} nodes, not {nodes}; choose another --nodes"
        );
        let can_heal = |size: &usize| (NODES_DEFAULT..=NODES_MAX).contains(size);
        ensure!(
            self.resize.is_empty() || self.resize.iter().chain([&nodes]).all(can_heal),
            "with --resize the cluster has {NODES_DEFAULT} to {NODES_MAX} nodes; choose other sizes or --nodes"
        );
        Ok(())
    }

    fn select_systems(&self, selection: &mut Selection, machine: Abilities) -> anyhow::Result<()> {
        for &system in System::value_variants() {
            let is_named = self.workloads.contains(&system);
            let is_usual = self.workloads.is_empty() && System::USUAL.contains(&system);
            if !is_named && !is_usual && !self.all_workloads {
                continue;
            }
            match self.check_system(system, machine) {
                Ok(()) => selection.systems.push(system),
                Err(reason) if is_named => return Err(reason),
                Err(reason) if self.all_workloads => selection.leave_out(system, &reason),
                Err(_) => {}
            }
        }
        Ok(())
    }

    fn check_system(&self, system: System, machine: Abilities) -> anyhow::Result<()> {
        let nodes = self.nodes;
        ensure!(
            system.mode().is_none() || nodes >= NODES_DEFAULT,
            "a service needs {NODES_DEFAULT} nodes to survive one, not {nodes}; choose another --nodes"
        );
        ensure!(
            system != System::Jobs || !self.all_workloads || !self.faults.contains(&Fault::FillAll),
            JOBS_NEED_ROOM
        );
        let pair = if self.workloads.contains(&System::WasiPair) {
            System::WasiPair
        } else {
            System::Pair
        };
        ensure!(
            !system.is_pair() || system == pair,
            "a run has one service in mode pair; give --workloads either pair or wasi-pair"
        );
        let has_handler = self.workloads.contains(&System::WasiHttp);
        let displaced = if has_handler { System::Wasi } else { System::WasiHttp };
        ensure!(
            system != displaced,
            "wasi and wasi-http have one port; give --workloads one of them"
        );
        if system == System::Mounts {
            ensure!(
                machine.has_fuse && machine.can_compile,
                "mounts need root, /dev/fuse and the C compiler cc; provide them, or give other --workloads"
            );
            // Whoever names it wants to see what the older mount does.
            machine.check_release(system, !self.workloads.contains(&system))?;
        }
        machine.check_release(system, HARDENED_SYSTEMS.contains(&system))
    }

    /// The faults that were named, or else the usual ones, and the power cuts.
    fn first_faults(&self, systems: &[System]) -> Vec<Fault> {
        let mut unnamed = Vec::new();
        if self.faults.is_empty() && !self.all_faults {
            unnamed = Fault::usual();
            let has_disk_faults = self.allows_disk_faults() && !self.power_cuts;
            if has_disk_faults || !self.resize.is_empty() {
                unnamed.retain(|fault| fault.lane() != Lane::Membership);
            }
            if has_disk_faults {
                unnamed.extend(Fault::OF_DISKS);
            }
        }
        if self.power_cuts {
            unnamed.extend(Fault::POWER_CUTS);
        }
        unnamed.retain(|fault| is_survived(*fault, systems));
        [self.faults.clone(), unnamed].concat()
    }

    /// Of two faults that exclude each other, the one is taken that a usual run lacks.
    fn add_all_faults(&self, selection: &mut Selection, machine: Abilities) {
        let mut candidates = Fault::value_variants().to_vec();
        candidates.retain(|fault| !selection.faults.contains(fault));
        candidates.sort_by_key(|fault| match fault.lane() {
            Lane::Disks => 0,
            Lane::Membership => 2,
            _ => 1,
        });
        for fault in candidates {
            if fault.needs_own_cluster() {
                selection.leave_out(fault, &anyhow::anyhow!("it takes minutes; name it too"));
                continue;
            }
            let faults = [&selection.faults[..], &[fault]].concat();
            match machine.check(fault).and_then(|()| self.check_faults(&faults, &selection.systems))
            {
                Ok(()) => selection.faults = faults,
                Err(reason) => selection.leave_out(fault, &reason),
            }
        }
    }

    /// Fails unless all these faults can be in one run.
    fn check_faults(&self, faults: &[Fault], systems: &[System]) -> anyhow::Result<()> {
        if let Some(fault) = faults.iter().find(|fault| !is_survived(**fault, systems)) {
            bail!(
                "a service in mode pair does not survive {fault}; give --service durable or other --faults"
            );
        }
        let has = |lane| faults.iter().any(|fault| fault.lane() == lane);
        ensure!(
            self.resize.is_empty() || !has(Lane::Membership),
            "--resize decides when nodes come and go; take grow and shrink out of --faults"
        );
        ensure!(
            !faults.contains(&Fault::FillAll) || !systems.contains(&System::Jobs),
            JOBS_NEED_ROOM
        );
        let changes_size = !self.resize.is_empty() || has(Lane::Membership);
        ensure!(
            !faults.contains(&Fault::BootUnmounted) || self.nodes >= NODES_DEFAULT && !changes_size,
            "boot-unmounted needs {NODES_DEFAULT} nodes or more, without grow, shrink or --resize; give \
             other flags"
        );
        ensure!(
            !has(Lane::Disks)
                || self.allows_disk_faults() && !changes_size && !Fault::cut_power(faults),
            "faults of disks need --disks and {NODES_DEFAULT} nodes or more, without grow, shrink, --resize \
             or power cuts; give other flags"
        );
        ensure!(
            !faults.contains(&Fault::Shrink)
                || faults.contains(&Fault::Grow)
                || self.nodes > NODES_DEFAULT,
            "a cluster is not shrunk below {NODES_DEFAULT} nodes; add grow to --faults, or give more --nodes"
        );
        Ok(())
    }

    fn allows_disk_faults(&self) -> bool {
        self.disks > 0 && self.nodes >= NODES_DEFAULT && self.resize.is_empty()
    }
}

/// A service in mode pair that is tortured alone is to lose nothing, so no fault may take both its memories.
fn is_survived(fault: Fault, systems: &[System]) -> bool {
    !matches!(systems, [only] if only.is_pair()) || !fault.may_take_both_memories()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ABLE: Abilities =
        Abilities { can_mount: true, has_fuse: true, can_compile: true, is_hardened: true };

    fn everything() -> Settings {
        Settings { nodes: 3, all_faults: true, all_workloads: true, ..Settings::default() }
    }

    /// The names of what a run lacks, in alphabetical order.
    fn left_out(settings: &Settings, machine: Abilities) -> String {
        let selection = settings.select(machine).unwrap();
        let sentences = selection.left_out.iter();
        let mut names: Vec<_> = sentences.filter_map(|text| text.split(' ').next()).collect();
        let count = names.len() + selection.systems.len() + selection.faults.len();
        assert_eq!(count, System::value_variants().len() + Fault::value_variants().len());
        names.sort_unstable();
        names.join(" ")
    }

    #[test]
    fn all_leaves_out_only_what_excludes_something_else() {
        assert_eq!(
            left_out(&everything(), ABLE),
            "damage-disk damage-file fill-all fill-disk grow pull-disk replace-disk roll-back shrink wasi-http wasi-pair"
        );
        assert_eq!(
            left_out(&Settings { encrypted: true, ..everything() }, ABLE),
            left_out(&everything(), ABLE)
        );
        assert_eq!(
            left_out(&Settings { disks: 2, ..everything() }, ABLE),
            "damage-file fill-all grow power-cut power-cut-all roll-back shrink torn-cut torn-cut-all wasi-http wasi-pair"
        );
    }

    #[test]
    fn what_is_named_beside_all_displaces_what_excludes_it() {
        let settings = Settings { faults: vec![Fault::Grow, Fault::FillAll], ..everything() };
        assert_eq!(
            left_out(&settings, ABLE),
            "boot-unmounted damage-disk damage-file fill-disk jobs pull-disk replace-disk roll-back wasi-http wasi-pair"
        );
    }

    #[test]
    fn all_asks_nothing_of_a_machine_that_it_cannot_do() {
        let plain = Abilities { can_mount: false, can_compile: false, ..ABLE };
        let faults = everything().select(plain).unwrap().faults;
        assert!(faults.contains(&Fault::SlowNode));
        assert!(!faults.iter().any(|fault| fault.needs_file_systems() || fault.needs_interposer()));
    }

    #[test]
    fn an_older_release_is_not_held_to_later_promises() {
        let older = Abilities { is_hardened: false, ..ABLE };
        let selection = everything().select(older).unwrap();
        assert!(!selection.systems.contains(&System::Orders));
        assert!(!selection.faults.contains(&Fault::WrongClock));
        assert!(selection.faults.contains(&Fault::Grow));
        assert!(Settings { faults: vec![Fault::FillNode], ..everything() }.select(older).is_err());
    }

    #[test]
    fn a_run_that_names_nothing_has_the_usual_systems_and_faults() {
        let selection = Settings { nodes: 3, ..Settings::default() }.select(ABLE).unwrap();
        assert_eq!(selection.systems, System::USUAL);
        assert_eq!(selection.faults, Fault::usual());
    }
}
