//! The operator's work: nodes stand in zones and racks, join empty, are drained and are removed.
//!
//! The registry is modelled, and all nodes see its changes at once.

use std::sync::Arc;

use onefold_files_namespace::Query;
use onefold_types::{Location, Locations, NodeId, limits::CHUNK_REPLICAS};

use super::{
    coverage::{Branch, FaultKind},
    node::{self, Node},
    world::{Micros, Process, SECOND, Shared, World},
};

/// Most members at once.
const MEMBERS_MAX: usize = 8;

/// Most nodes that join in one run.
const JOINS_MAX: usize = 3;

/// The node that reads and removes all files at the end of a run.
const NEVER_LEAVES: NodeId = NodeId(1);

/// Time between two looks whether a node that is being removed is empty.
const REMOVAL_LOOK: Micros = 3 * SECOND;

/// Where a node stands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Site {
    pub(super) zone: u64,
    /// Within its zone.
    pub(super) rack: u64,
}

/// What the registry says of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Staying,
    /// It is to hold nothing, and goes on running.
    Draining,
    /// It is switched off as soon as it holds nothing.
    Removing,
    /// It never runs again, and its disks are lost.
    Gone,
}

impl World {
    /// The nodes of some standings.
    pub(super) fn ids_where(&self, is_meant: impl Fn(Standing) -> bool) -> Vec<NodeId> {
        self.nodes.iter().filter(|node| is_meant(node.standing)).map(|node| node.id).collect()
    }

    /// The nodes that are to hold data.
    pub(super) fn staying(&self) -> Vec<NodeId> {
        self.ids_where(|standing| standing == Standing::Staying)
    }

    /// Enters an empty node, which does not run yet.
    pub(super) fn add_node(&mut self) -> NodeId {
        let id = NodeId(self.nodes.len() as u64 + 1);
        self.nodes.push(Node::new(id, self.plan.disks, &mut self.random));
        let Some(upkeep) = self.plan.upkeep else { return id };
        let zone = self.random.within(1..=upkeep.zones);
        let rack = self.random.within(1..=upkeep.racks);
        self.explain(|| format!("n{id} stands in zone {zone}, rack {rack}"));
        self.node_mut(id).site = Site { zone, rack };
        self.node_mut(id).disk.is_small = true;
        let located = self.nodes.iter().map(|node| {
            let Site { zone, rack } = node.site;
            (node.id, Location { zone: zone.to_string(), rack: rack.to_string() })
        });
        self.locations = Arc::new(Locations::new(&located.collect()));
        id
    }

    fn join(&mut self) {
        let joined = self.nodes.len() - self.plan.nodes as usize;
        if joined >= JOINS_MAX || self.ids().len() >= MEMBERS_MAX {
            return;
        }
        self.faults.hit(FaultKind::NodeAdded);
        let id = self.add_node();
        self.schedule(1, None, "starts", move |shared| node::start(shared, id));
    }

    /// A node whose leaving keeps enough others for all replicas of a chunk.
    fn pick_leaver(&mut self) -> Option<NodeId> {
        let mut staying = self.staying();
        if staying.len() <= CHUNK_REPLICAS {
            return None;
        }
        staying.retain(|id| *id != NEVER_LEAVES);
        Some(self.random.pick(&staying))
    }

    fn set_standing(&mut self, id: NodeId, standing: Standing) {
        self.explain(|| format!("n{id} is {standing:?}"));
        self.node_mut(id).standing = standing;
    }

    fn begin_leaving(&mut self, standing: Standing, kind: FaultKind) {
        if let Some(id) = self.pick_leaver() {
            self.faults.hit(kind);
            self.set_standing(id, standing);
        }
    }

    fn undrain(&mut self) {
        if let Some(&id) = self.ids_where(|standing| standing == Standing::Draining).first() {
            self.faults.hit(FaultKind::NodeUndrained);
            self.set_standing(id, Standing::Staying);
            self.node_mut(id).undrained_at = self.now;
        }
    }

    fn force_out(&mut self) {
        if let Some(id) = self.pick_leaver().filter(|id| self.may_erase(*id)) {
            self.faults.hit(FaultKind::NodeForcedOut);
            self.switch_off(id);
        }
    }

    fn switch_off(&mut self, id: NodeId) {
        self.stop(id, true);
        self.erase(id);
        self.set_standing(id, Standing::Gone);
    }

    /// Says so if a node that leaves has not left, has files, or is counted on.
    pub(super) fn left_behind(&self) -> Option<String> {
        let view = self.log.view();
        let mut leaving = self.nodes.iter().filter(|node| node.standing != Standing::Staying);
        leaving.find_map(|Node { id, standing, disk, .. }| {
            let counted = Query(&view).chunks_on(*id, None, 1).expect("memory does not fail");
            if let Some(file) = counted.first() {
                return Some(format!("n{id} is {standing:?}: {:?}", self.layout(*file)));
            }
            let is_done = disk.files.is_empty() && *standing != Standing::Removing;
            (!is_done).then(|| format!("n{id} is {standing:?}, and has {:?}", disk.files.keys()))
        })
    }
}

/// The operator changes something, or a bit rots; and later something else.
pub(super) fn operate(shared: &Shared) {
    let mut world = shared.lock();
    let Some(upkeep) = world.plan.upkeep.filter(|_| !world.is_healed) else { return };
    match world.random.within(0..=99) {
        0..25 => world.join(),
        25..40 => world.begin_leaving(Standing::Draining, FaultKind::NodeDrained),
        40..55 => world.begin_leaving(Standing::Removing, FaultKind::NodeRemoved),
        55..65 => world.force_out(),
        65..75 => world.undrain(),
        _ => world.rot(),
    }
    let delay = world.random.within(1..=2 * upkeep.change_interval);
    world.schedule(delay, None, "the operator acts", operate);
}

/// On the leader: switches off the nodes that are being removed, once the master says that they are empty.
pub(super) async fn finish_removals(process: Process) {
    loop {
        process.wait(REMOVAL_LOOK).await;
        let removing = process.world().ids_where(|standing| standing == Standing::Removing);
        let Some(master) = process.master().filter(|_| !removing.is_empty()) else { continue };
        let Ok(stock) = master.stock().await else { continue };
        for id in removing.into_iter().filter(|id| stock.usage.leaving.get(id) == Some(&0)) {
            // An event of its own, since it may be this very node.
            process.world().schedule(0, None, "a node is switched off", move |shared| {
                let mut world = shared.lock();
                world.coverage.hit(Branch::NodeLeft);
                world.switch_off(id);
            });
        }
    }
}
