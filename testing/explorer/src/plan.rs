//! The cluster that a seed begins with.

use std::path::PathBuf;
use std::time::Duration;

use chacha20::ChaCha8Rng;
use rand::RngExt;
use rand::seq::IndexedRandom;

const SIZES: [usize; 8] = [1, 3, 3, 3, 3, 4, 5, 7];

/// Packets take up to twice as long, which is the most that the manual allows.
const ZONE_DISTANCE_MS_MAX: u64 = 100;

/// Enough for a dead node to be replaced, and for unused chunks to be collected.
const HEALING_SECONDS: u64 = 720;

/// What the caller decides about the cluster.
#[derive(Clone, Debug, clap::Args)]
pub struct Setup {
    /// The number of nodes to begin with [default: 1 to 7, by the seed]
    #[arg(long)]
    pub nodes: Option<usize>,
    /// Put the nodes into three zones, between which a packet takes so many milliseconds, and up to twice as many
    /// [default: up to 100 or no zones, by the seed]
    #[arg(long)]
    pub zone_distance: Option<u64>,
    /// The cluster has to heal within so many simulated seconds after an episode
    #[arg(long, default_value_t = HEALING_SECONDS)]
    pub healing_seconds: u64,
    /// The program of an earlier release, with which the cluster begins. The episode `upgrade` replaces it
    #[arg(long)]
    pub older_program: Option<PathBuf>,
}

impl Setup {
    pub(crate) fn of_size(nodes: usize) -> Self {
        Self {
            nodes: Some(nodes),
            zone_distance: None,
            healing_seconds: HEALING_SECONDS,
            older_program: None,
        }
    }

    pub(crate) fn to_flags(&self) -> Vec<String> {
        let mut flags = vec![format!("--healing-seconds={}", self.healing_seconds)];
        flags.extend(self.nodes.map(|nodes| format!("--nodes={nodes}")));
        flags.extend(self.zone_distance.map(|distance| format!("--zone-distance={distance}")));
        flags.extend(
            self.older_program.iter().map(|path| format!("--older-program={}", path.display())),
        );
        flags
    }
}

/// What all nodes of a run have in common.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Plan {
    pub(crate) nodes: usize,
    pub(crate) has_tls: bool,
    pub(crate) is_encrypted_at_rest: bool,
    /// Whether chunks are on a disk beside the data directory.
    pub(crate) has_chunk_disks: bool,
    /// The latency between the three zones, if the nodes have zones.
    pub(crate) zone_distance: Option<Duration>,
    /// Whether packing and the replacement of dead nodes come within seconds.
    pub(crate) is_impatient: bool,
}

impl Plan {
    pub(crate) fn draw(random: &mut ChaCha8Rng, setup: &Setup) -> Self {
        let nodes = *SIZES.choose(random).expect("there are sizes");
        let zone_distance = random.random_range(1..=ZONE_DISTANCE_MS_MAX);
        Self {
            nodes: setup.nodes.unwrap_or(nodes),
            has_tls: random.random_ratio(1, 3),
            is_encrypted_at_rest: random.random_ratio(1, 4),
            has_chunk_disks: random.random_ratio(1, 3),
            zone_distance: setup
                .zone_distance
                .or(random.random_ratio(1, 4).then_some(zone_distance))
                .map(Duration::from_millis),
            is_impatient: random.random(),
        }
    }
}
