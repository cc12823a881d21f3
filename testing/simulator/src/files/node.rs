//! A machine: its disk outlives its process.

use std::{collections::BTreeMap, time::Duration};

use onefold_files_chunkserver::{DiskId, Image, Replicas};
use onefold_files_client::{
    read::ChunkReader,
    write::{ChunkPool, HeldChunks},
};
use onefold_files_host::Host;
use onefold_files_master::{Master, MasterConfig};
use onefold_replica_core::SessionTag;
use onefold_table_core::SpaceView;
use onefold_types::{ChunkId, NodeId};

use super::{
    chunkserver::{self, Waiter},
    client, coding, compaction,
    coverage::{Branch, FaultKind},
    disk::Disk,
    observer::Seen,
    scrub,
    tasks::Incarnation,
    topology::{self, Site, Standing},
    world::{Micros, Process, SECOND, Shared, World},
};
use crate::random::Random;

/// By how many millionths a clock may be wrong.
const DRIFT_PPM_MAX: u64 = 20_000;

/// One machine.
pub(super) struct Node {
    pub(super) id: NodeId,
    pub(super) life: Incarnation,
    pub(super) running: Option<Running>,
    pub(super) paused_until: Micros,
    pub(super) disk: Disk,
    pub(super) drift_ppm: i64,
    /// When the last heartbeat was sent that the leader has answered.
    pub(super) renewed_at: Micros,
    /// When something last kept the node from its work, or the others from it.
    pub(super) disturbed_at: Micros,
    pub(super) site: Site,
    pub(super) standing: Standing,
    /// When a leader may last have taken it for dead.
    pub(super) unheard_at: Micros,
    /// When a drain of it was last called off.
    pub(super) undrained_at: Micros,
}

/// What a process has in memory.
pub(super) struct Running {
    pub(super) replicas: Replicas<Waiter>,
    /// What the process knows to be durable of the files that it has opened.
    pub(super) images: BTreeMap<ChunkId, Image>,
    pub(super) pool: ChunkPool<Process>,
    pub(super) reader: ChunkReader<Process>,
    pub(super) held: HeldChunks<parking_lot::RawMutex>,
    /// Who leads the namespace in which term, as far as it knows.
    pub(super) leader: (u64, Option<NodeId>),
    /// What it has applied of the namespace; the true leader has applied all.
    pub(super) lagging: Option<SpaceView>,
    pub(super) master: Master<Process>,
    pub(super) seen: Seen,
    /// Sessions without a command under way.
    pub(super) idle: Vec<SessionTag>,
}

impl Node {
    pub(super) fn new(id: NodeId, disks: u64, random: &mut Random) -> Self {
        let drift_ppm = random.within(0..=2 * DRIFT_PPM_MAX) as i64 - DRIFT_PPM_MAX as i64;
        let (running, mut disk) = (None, Disk::default());
        disk.in_service = (0..disks).map(DiskId).collect();
        Self {
            id,
            life: 0,
            running,
            paused_until: 0,
            disk,
            drift_ppm,
            renewed_at: 0,
            disturbed_at: 0,
            site: Site::default(),
            standing: Standing::Staying,
            unheard_at: 0,
            undrained_at: 0,
        }
    }
}

impl World {
    /// What a process has in memory; nothing when it has ended.
    pub(super) fn running(&mut self, process: &Process) -> Option<&mut Running> {
        let node = self.node_mut(process.id);
        node.running.as_mut().filter(|_| node.life == process.life)
    }

    /// Something kept a node from being heard.
    pub(super) fn disturbed(&mut self, id: NodeId, is_so: bool) {
        if is_so {
            self.node_mut(id).disturbed_at = self.now;
        }
    }

    /// The process ends, perhaps the power goes with it, and it starts again after a while.
    pub(super) fn crash(&mut self, id: NodeId, is_power_lost: bool) {
        if self.node(id).running.is_some() {
            self.stop(id, is_power_lost);
            let delay = self.random.within(SECOND / 10..=self.plan.down_max);
            self.schedule(delay, None, "starts", move |shared| start(shared, id));
        }
    }

    /// The process ends, and perhaps the power goes with it.
    pub(super) fn stop(&mut self, id: NodeId, is_power_lost: bool) {
        let Self { nodes, random, .. } = self;
        let node = &mut nodes[id.0 as usize - 1];
        if node.running.take().is_none() {
            return;
        }
        let life = node.life;
        node.disk.abandon();
        let (torn, undone) = if is_power_lost { node.disk.lose_power(random) } else { (0, 0) };
        self.explain(|| format!("n{id} crashes; power lost: {is_power_lost}"));
        if torn > 0 {
            self.faults.hit(FaultKind::WritesLost);
        }
        if undone > 0 {
            self.coverage.hit(Branch::RemovalUndone);
        }
        self.end((id, life));
    }
}

/// A node starts with what its disk has.
pub(super) fn start(shared: &Shared, id: NodeId) {
    let process = {
        let mut world = shared.lock();
        if world.node(id).running.is_some() || world.node(id).standing == Standing::Gone {
            return;
        }
        world.node_mut(id).life += 1;
        // No process leads in a term in which an earlier one did.
        world.log.leader.take_if(|leader| *leader == id);
        let (life, now) = (world.node(id).life, world.now);
        let process = Process { shared: shared.clone(), id, life };
        let images = chunkserver::recover(&mut world, id);
        let grace = Duration::from_micros(world.plan.grace);
        let config =
            MasterConfig { garbage_grace: grace, undelete_grace: grace, fragment_grace: grace / 2 };
        let running = Running {
            replicas: Replicas::without_disks(id),
            images,
            pool: ChunkPool::new(process.clone()),
            reader: ChunkReader::new(process.clone()),
            held: HeldChunks::default(),
            leader: (0, None),
            lagging: Some(world.log.view()),
            master: Master::new(process.clone(), config),
            seen: Seen::default(),
            idle: Vec::new(),
        };
        let node = world.node_mut(id);
        (node.running, node.paused_until, node.disturbed_at) = (Some(running), 0, now);
        world.explain(|| format!("n{id} starts"));
        process
    };
    let disks = process.world().node(id).disk.in_service.clone();
    disks.into_iter().for_each(|disk| process.attach(disk));
    if !process.world().plan.settings.is_empty() {
        process.spawn(coding::change_settings(process.clone()));
    }
    let upkeep = process.world().plan.upkeep;
    if let Some(upkeep) = upkeep {
        process.spawn(scrub::rounds(process.clone(), upkeep.scrub_pause));
        process.spawn(compaction::passes(process.clone(), upkeep.compaction_pause));
        process.spawn(topology::finish_removals(process.clone()));
    }
    process.spawn(chunkserver::heartbeats(process.clone()));
    process.spawn(chunkserver::touches(process.clone()));
    process.spawn(process.with(|running| running.master.clone()).run());
    let clients = process.world().plan.clients;
    for _ in 0..clients {
        process.spawn(client::work(process.clone()));
    }
}
