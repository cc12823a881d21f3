//! Which code a setting means in this cluster, and where its fragments go.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::storage::{Code, Storage, StorageInfo, Tolerance};
use onefold_files_layout::Class;
use onefold_types::limits::CHUNK_REPLICAS;
use onefold_types::{Distance, Locations, NodeId};

use crate::plan::Nodes;

/// The codes of `auto`, the widest first, each with the nodes from which on it is used.
const AUTO: [(usize, u8, u8); 5] = [(12, 8, 3), (9, 6, 3), (6, 4, 2), (5, 3, 2), (4, 2, 2)];

/// What files on these nodes survive, if so many of them are needed. Those of one node are on different disks.
pub fn tolerance(holders: &[NodeId], needed: usize, locations: &Locations) -> Tolerance {
    let spare = holders.len().saturating_sub(needed);
    let survived = |within| locations.losses_survived(holders, needed, within);
    let nodes = survived(Distance::Same);
    let racks = survived(Distance::Rack);
    let zones = survived(Distance::Zone);
    Tolerance::new(spare as u32, nodes, racks, zones)
}

/// How many fragments of a chunk are on a node, in its zone and in its rack. Less is better.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Crowding {
    node: u32,
    zone: u32,
    rack: u32,
}

impl Crowding {
    fn with(self, distance: Distance) -> Self {
        Self {
            node: self.node + u32::from(distance == Distance::Same),
            zone: self.zone + u32::from(distance <= Distance::Zone),
            rack: self.rack + u32::from(distance <= Distance::Rack),
        }
    }
}

impl Nodes {
    pub(super) fn crowding(&self, node: NodeId, holders: &[NodeId]) -> Crowding {
        let distances = holders.iter().map(|other| self.locations.distance(node, *other));
        distances.fold(Crowding::default(), Crowding::with)
    }

    /// The members that do not leave, and answer and have a disk, or are expected to again.
    fn expected(&self) -> Vec<NodeId> {
        let all = self.members.union(&self.alive).copied();
        let serves = |node: &NodeId| self.alive.contains(node) && !self.diskless.contains(node);
        let staying = all.filter(|node| !self.leaving.contains(node));
        staying.filter(|node| serves(node) || self.is_excused(*node)).collect()
    }

    fn is_single(&self) -> bool {
        self.members.difference(&self.leaving).nth(1).is_none()
    }

    /// A node has a disk for each of its fragments, and no more of them than may be lost, unless it is the only one.
    pub(crate) fn fragments_max(&self, node: NodeId, code: Code) -> u32 {
        let disks = self.disks.get(&node).copied().unwrap_or(1);
        if disks == 1 || self.is_single() { disks } else { disks.min(code.parity() as u32) }
    }

    /// How many fragments of a chunk the nodes that answer can hold.
    pub(crate) fn places(&self, code: Code) -> usize {
        let with_disks = self.staying().filter(|node| !self.diskless.contains(node));
        let places = with_disks.take(code.width()).map(|it| self.fragments_max(it, code));
        code.width().min(places.sum::<u32>() as usize)
    }

    /// Holders for the fragments that `holders` lack, each the least crowded candidate, and the first among equals.
    pub(super) fn complete(
        &self,
        code: Code,
        holders: Vec<NodeId>,
        candidates: &[NodeId],
    ) -> Option<Vec<NodeId>> {
        Some(self.fill(code, holders, candidates)).filter(|holders| holders.len() == code.width())
    }

    /// The same for as many fragments as the candidates can take.
    fn fill(&self, code: Code, mut holders: Vec<NodeId>, candidates: &[NodeId]) -> Vec<NodeId> {
        let rate = |&node| (self.crowding(node, &holders), self.fragments_max(node, code), node);
        let mut rated = Vec::from_iter(candidates.iter().map(rate));
        while holders.len() < code.width() {
            let with_room = rated.iter().filter(|(crowding, most, _)| crowding.node < *most);
            let Some(&(.., next)) = with_room.min_by_key(|(crowding, ..)| *crowding) else { break };
            for (crowding, _, node) in &mut rated {
                *crowding = crowding.with(self.locations.distance(*node, next));
            }
            holders.push(next);
        }
        holders
    }

    /// The best nodes among the candidates for fragments or else for copies, and what those survive.
    fn choose(
        &self,
        code: Option<Code>,
        candidates: &[NodeId],
    ) -> Option<(Vec<NodeId>, Tolerance)> {
        let holders = match code {
            Some(code) => self.complete(code, Vec::new(), candidates)?,
            None => self.locations.choose(&[], candidates, CHUNK_REPLICAS),
        };
        let tolerance = tolerance(&holders, code.map_or(1, Code::data), &self.locations);
        (!holders.is_empty()).then_some((holders, tolerance))
    }

    /// What a code survives when all nodes are there; nothing if it is too wide for them.
    fn promise(&self, code: Option<Code>) -> Option<Tolerance> {
        self.choose(code, &self.expected()).map(|(_, tolerance)| tolerance)
    }

    /// What a chunk survives that keeps its code, and lacks the fragments for which there is no place.
    fn remaining(&self, code: Option<Code>) -> Tolerance {
        let Some(code) = code else { return self.promise(None).unwrap_or_default() };
        tolerance(&self.fill(code, Vec::new(), &self.expected()), code.data(), &self.locations)
    }

    /// Whether a chunk would survive a loss with another code that it does not with its present one.
    pub(crate) fn is_safer(&self, other: Option<Code>, present: Option<Code>) -> bool {
        !self.remaining(present).covers(self.promise(other).unwrap_or_default())
    }

    /// Whether `auto` promises more than copies keep, so that short chunks need its code too.
    pub(crate) fn is_auto_safer_than_copies(&self) -> bool {
        let code = self.code_for(Storage::Auto, None, false);
        code.is_some_and(|code| code.parity() >= CHUNK_REPLICAS)
    }

    /// The nodes for all files of a chunk, unless the candidates cannot keep the code's promise now.
    pub(crate) fn place(&self, code: Option<Code>, candidates: &[NodeId]) -> Option<Vec<NodeId>> {
        let (holders, tolerance) = self.choose(code, candidates)?;
        tolerance.covers(self.promise(code)?).then_some(holders)
    }

    /// The holders of a chunk whose writer waits for each of them. Rather than a slow one, there are none if copies
    /// survive as much until the chunk is coded.
    pub(crate) fn place_stripes(
        &self,
        code: Code,
        candidates: &[NodeId],
        is_slow: impl Fn(NodeId) -> bool,
    ) -> Option<Vec<NodeId>> {
        let fast = Vec::from_iter(candidates.iter().copied().filter(|node| !is_slow(*node)));
        let placed = self.place(Some(code), &fast);
        if placed.is_some() || !self.is_safer(Some(code), None) {
            return placed;
        }
        self.place(Some(code), candidates)
    }

    /// The code that `auto` means for a chunk. Recoding rewrites all of it, so it keeps a code that survives as much
    /// as the best one, if the two differ only by a node that came or by members that are away.
    fn auto(&self, current: Option<Code>, is_evacuating: bool) -> Option<Code> {
        let nodes = self.expected().len();
        let best = self.widest(nodes, current);
        if current.is_none() || current == best || self.is_safer(best, current) {
            return best;
        }
        let members = self.members.difference(&self.leaving).count();
        let is_outgrown = current == self.widest(nodes.saturating_sub(1), None);
        let fits_members = |&(_, data, parity): &(usize, u8, u8)| {
            current == Code::new(data, parity)
                && (nodes + 1..=members).contains(&usize::from(data + parity))
        };
        let lacks_members = !is_evacuating && AUTO.iter().any(fits_members);
        if is_outgrown || lacks_members { current } else { best }
    }

    /// The widest code for so many nodes that survives a rack and a zone where copies do. A chunk keeps a wider one
    /// that still fits, or one lost node of twelve would have everything recoded.
    fn widest(&self, nodes: usize, current: Option<Code>) -> Option<Code> {
        let mut least = self.promise(None)?;
        least.racks = least.racks.min(1);
        least.zones = least.zones.min(1);
        AUTO.into_iter().find_map(|(from, data, parity)| {
            let code = Code::new(data, parity)?;
            let needed = if current == Some(code) { code.width() } else { from };
            (nodes >= needed && self.promise(Some(code))?.covers(least)).then_some(code)
        })
    }

    /// Whether the cluster is two sites and a tie-breaker, and data of this code would not survive one of the sites.
    fn is_lost_with_site(&self, code: Code) -> bool {
        self.has_tie_breaker
            && self.locations.zone_count(self.expected()) == 2
            && self.locations.zone_count(self.members.difference(&self.leaving).copied()) == 2
            && self.promise(Some(code)).is_some_and(|tolerance| tolerance.zones == 0)
    }

    /// Orders codes by what they survive here.
    fn safety(&self, code: Option<Code>) -> [u32; 4] {
        let parity = code.map_or(0, Code::parity) as u32;
        let unplaced = Tolerance::new(parity, 0, 0, 0);
        let Tolerance { disks, nodes, racks, zones, .. } = self.promise(code).unwrap_or(unplaced);
        [nodes, zones, racks, disks]
    }

    /// The code that a setting means for a chunk. One that has a code which no longer fits keeps it, since a missing
    /// disk is soon replaced; unless that would keep a node from leaving.
    // The lint names a variant that `Storage` gains.
    #[deny(clippy::wildcard_enum_match_arm)]
    fn code_for(
        &self,
        storage: Storage,
        current: Option<Code>,
        is_evacuating: bool,
    ) -> Option<Code> {
        match storage {
            Storage::Copies => None,
            // On a single node it would leave one copy of what survives disks now.
            Storage::Auto if self.is_single() && !is_evacuating => current,
            Storage::Auto => self.auto(current, is_evacuating),
            Storage::Code(code) if self.is_lost_with_site(code) => {
                self.auto(current, is_evacuating)
            }
            Storage::Code(code) if self.promise(Some(code)).is_some() => Some(code),
            Storage::Code(_) if is_evacuating && self.promise(current).is_none() => {
                self.auto(None, is_evacuating)
            }
            Storage::Code(code) if current == Some(code) => current,
            Storage::Code(_) => current.filter(|_| {
                self.safety(current) >= self.safety(None)
                    || current == self.auto(current, is_evacuating)
            }),
            _ => unreachable!("every setting has an arm"),
        }
    }

    /// The safest setting of a class, and the code that its chunks are to have by it.
    pub(crate) fn resolve(
        &self,
        (wanted, current): Class,
        is_evacuating: bool,
    ) -> (Storage, Option<Code>) {
        let codes = wanted.settings().map(|it| (it, self.code_for(it, current, is_evacuating)));
        let safety = |(storage, code): &(Storage, Option<Code>)| (self.safety(*code), *storage);
        codes.max_by(|a, b| safety(a).cmp(&safety(b))).unwrap_or_default()
    }

    /// The code that chunks of a class are to have.
    pub(crate) fn target(&self, class: Class, is_evacuating: bool) -> Option<Code> {
        self.resolve(class, is_evacuating).1
    }

    /// What a setting means for new data.
    pub(crate) fn describe(&self, storage: Storage) -> StorageInfo {
        let code = self.code_for(storage, None, false);
        let problem = match storage {
            Storage::Code(asked) if self.is_lost_with_site(asked) => Some(format!(
                "the code {asked} would not survive the loss of one of the two sites; choose auto or copies, or \
                 give each site a node for each data fragment, and the code as many parity fragments"
            )),
            Storage::Code(asked) if code.is_none() => Some(self.too_wide(asked)),
            _ => None,
        };
        let tolerance = self.promise(code).unwrap_or_default();
        StorageInfo::new(storage, code, tolerance, problem)
    }

    fn too_wide(&self, code: Code) -> String {
        let places: u32 = self.expected().iter().map(|node| self.fragments_max(*node, code)).sum();
        let limit = match self.is_single() {
            true => String::new(),
            false => format!(", at most {} of them in one node", code.parity()),
        };
        format!(
            "the code {code} needs {} disks{limit}, and only {places} such disks are in service and \
             have room; bring back or add disks or nodes, or choose auto or a narrower code",
            code.width()
        )
    }
}
