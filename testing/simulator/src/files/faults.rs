//! What breaks.

use onefold_files_chunkserver::{DATA_AT, DiskEvent, Input};
use onefold_types::{ChunkId, NodeId};

use super::{
    checker::Harm,
    coverage::FaultKind,
    node,
    world::{MILLISECOND, Micros, SECOND, Shared, World},
};

/// Where the slots of a chunk file begin: a flipped bit before them is another chunk's file.
const SLOTS_AT: usize = 512;

/// Something breaks, or the network mends; and later something else.
pub(super) fn fault(shared: &Shared) {
    let mut world = shared.lock();
    if world.is_healed {
        return;
    }
    let ids = world.ids();
    let anyone = world.random.pick(&ids);
    let leader = world.log.leader.filter(|_| world.random.chance(400));
    let victim = leader.unwrap_or(anyone);
    if world.plan.destruction && !world.plan.settings.is_empty() && world.random.chance(200) {
        world.schedule(1, None, "a disk is replaced", move |shared| replace_disk(shared, anyone));
    }
    match world.random.within(0..=99) {
        0..14 => world.reconnect(),
        14..21 => world.split(&ids),
        21..30 => world.isolate(victim, &ids),
        30..36 => world.cut_one_way(victim, &ids),
        36..40 => world.clog(victim, &ids),
        40..58 => {
            let is_power_lost = world.plan.power > 0 && {
                let power = world.plan.power;
                world.random.chance(power)
            };
            let kind = if is_power_lost { FaultKind::PowerLost } else { FaultKind::Killed };
            world.faults.hit(kind);
            world.crash(victim, is_power_lost);
        }
        58..61 => {
            world.faults.hit(FaultKind::AllPowerLost);
            ids.iter().for_each(|id| world.crash(*id, true));
        }
        61..67 => {
            world.faults.hit(FaultKind::DiskStalled);
            let until = world.now + world.random.within(1..=20) * SECOND;
            world.explain(|| format!("the disk of n{victim} stalls"));
            world.node_mut(victim).disk.stalled_until = until;
        }
        67..74 => world.fill_disk(victim),
        74..83 => {
            world.explain(|| format!("the next sync of n{victim} will fail"));
            world.node_mut(victim).disk.is_failing = true;
        }
        83..90 => {
            world.faults.hit(FaultKind::Paused);
            let until = world.now + world.random.within(100..=30_000) * MILLISECOND;
            world.explain(|| format!("n{victim} is paused"));
            let node = world.node_mut(victim);
            (node.paused_until, node.disturbed_at) = (until, until);
        }
        90..93 => {
            world.faults.hit(FaultKind::Usurped);
            world.elect();
        }
        93..98 if world.plan.destruction => world.flip_bit(anyone, SLOTS_AT),
        98.. if world.plan.destruction => world.wipe(anyone),
        _ => {}
    }
    let delay = world.random.within(1..=40 * SECOND);
    world.schedule(delay, None, "reconnects", |shared| {
        let mut world = shared.lock();
        if !world.is_healed {
            world.reconnect();
        }
    });
    let interval = world.plan.fault_interval;
    let delay = world.random.within(1..=2 * interval);
    world.schedule(delay, None, "fault", fault);
}

/// One disk of a running node is lost, if every chunk can spare it, and an empty one takes its place.
fn replace_disk(shared: &Shared, id: NodeId) {
    let Some(process) = shared.process(id) else { return };
    let mut world = shared.lock();
    let disks = world.node(id).disk.in_service.clone();
    let disk = world.random.pick(&disks);
    let chunks = world.node(id).disk.files_on(disk);
    if !chunks.iter().all(|chunk| world.may_harm(id, *chunk)) {
        return;
    }
    world.faults.hit(FaultKind::DiskReplaced);
    world.explain(|| format!("{disk:?} of n{id} is replaced"));
    chunks.into_iter().for_each(|chunk| world.checker.harm(id, chunk, Harm::Data(0)));
    let new = world.node_mut(id).disk.replace(disk);
    drop(world);
    process.step(Input::Disk(disk, DiskEvent::Lost));
    process.attach(new);
}

impl World {
    fn reconnect(&mut self) {
        self.explain(|| "all links are reconnected".to_owned());
        self.network.heal();
    }

    fn split(&mut self, ids: &[NodeId]) {
        let (mut left, mut right) = (Vec::new(), Vec::new());
        for &id in ids {
            if self.random.chance(500) { left.push(id) } else { right.push(id) }
        }
        self.faults.hit(FaultKind::Split);
        self.explain(|| format!("the network splits in {left:?} and {right:?}"));
        self.network.split(&left, &right);
    }

    fn isolate(&mut self, victim: NodeId, ids: &[NodeId]) {
        let others: Vec<NodeId> = ids.iter().copied().filter(|&id| id != victim).collect();
        self.faults.hit(FaultKind::Isolated);
        self.explain(|| format!("n{victim} is cut off"));
        self.network.split(&[victim], &others);
    }

    fn cut_one_way(&mut self, victim: NodeId, ids: &[NodeId]) {
        let is_deaf = self.random.chance(500);
        self.faults.hit(FaultKind::OneWay);
        self.explain(|| {
            if is_deaf {
                format!("n{victim} hears nobody")
            } else {
                format!("nobody hears n{victim}")
            }
        });
        for &other in ids.iter().filter(|id| **id != victim) {
            if is_deaf {
                self.network.cut(other, victim);
            } else {
                self.network.cut(victim, other);
            }
        }
    }

    fn clog(&mut self, victim: NodeId, ids: &[NodeId]) {
        let other = self.random.pick(ids);
        let until = self.now + self.random.within(500..=15_000) * MILLISECOND;
        self.faults.hit(FaultKind::Clogged);
        self.explain(|| format!("the link from n{other} to n{victim} is clogged"));
        self.network.clog(other, victim, until);
    }

    fn fill_disk(&mut self, victim: NodeId) {
        self.faults.hit(FaultKind::DiskFull);
        self.explain(|| format!("the disk of n{victim} is full"));
        self.node_mut(victim).disk.is_full = true;
        let delay: Micros = self.random.within(1..=40) * SECOND;
        self.schedule(delay, None, "has room", move |shared| {
            shared.lock().node_mut(victim).disk.is_full = false;
        });
    }

    /// A bit of one replica changes, at or after an offset in its file, while another replica stays as it is.
    pub(super) fn flip_bit(&mut self, id: NodeId, from: usize) {
        let chunks: Vec<ChunkId> = self.node(id).disk.files.keys().copied().collect();
        if chunks.is_empty() {
            return;
        }
        let chunk = self.random.pick(&chunks);
        // Unnoticed damage in a last stripe that a silent fragment lacks would be one loss too many.
        let is_open =
            self.layout(chunk).is_some_and(|it| it.coding.is_some() && it.record.length == 0);
        if is_open || !self.may_harm(id, chunk) {
            return;
        }
        let Self { nodes, random, .. } = self;
        let file = nodes[id.0 as usize - 1].disk.files.get_mut(&chunk).expect("it was picked");
        if let Some(place) = file.flip(from, random) {
            self.faults.hit(FaultKind::BitFlipped);
            self.explain(|| format!("a bit in byte {place} of {chunk} on n{id} flips"));
            let offset = (place as u64).checked_sub(DATA_AT);
            self.checker.harm(id, chunk, offset.map_or(Harm::Header, Harm::Data));
        }
    }

    /// A node comes back with an empty disk, if none of its replicas was the last good one.
    fn wipe(&mut self, id: NodeId) {
        if !self.may_erase(id) {
            return;
        }
        self.faults.hit(FaultKind::DiskWiped);
        self.crash(id, true);
        self.erase(id);
    }

    /// Whether every chunk can spare what a node has of it.
    pub(super) fn may_erase(&self, id: NodeId) -> bool {
        let mut chunks = self.node(id).disk.files.keys();
        self.plan.disks == 1 && chunks.all(|chunk| self.may_harm(id, *chunk))
    }

    /// The disk of a node that does not run loses all its replicas.
    pub(super) fn erase(&mut self, id: NodeId) {
        self.explain(|| format!("the disk of n{id} is wiped"));
        let chunks: Vec<ChunkId> = self.node(id).disk.files.keys().copied().collect();
        chunks.into_iter().for_each(|chunk| self.checker.harm(id, chunk, Harm::Data(0)));
        self.node_mut(id).disk.wipe();
    }

    /// Nothing fails any more.
    pub(super) fn heal(&mut self) {
        self.is_healed = true;
        self.plan.heal();
        self.network.heal();
        for node in &mut self.nodes {
            node.paused_until = 0;
            node.disk.heal();
        }
        self.explain(|| "everything is healed".to_owned());
        for id in self.ids() {
            self.schedule(1, None, "starts", move |shared| node::start(shared, id));
        }
    }
}
