//! What should be done about the fragments of a chunk: decisions without I/O.
//!
//! Fragments are not interchangeable as replicas are. Each has one holder, who stays in the record until that very
//! fragment is durable elsewhere.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use onefold_files_chunkserver::ReplicaReport;
use onefold_files_layout::{ChunkState, Coded, Layout};
use onefold_types::NodeId;

use crate::plan::{self, Action, Nodes, Repair};
use crate::queue::Need;

fn is_good(coded: Coded<'_>, index: usize, nodes: &Nodes) -> bool {
    nodes.is_good(coded.file(index), coded.holder(index))
}

fn is_whole(coded: Coded<'_>, nodes: &Nodes) -> bool {
    coded.indexes().all(|index| is_good(coded, index, nodes))
}

/// Compares a file on `node` with the layout of its chunk, where one of the two has to do with a code.
pub(crate) fn examine(
    node: NodeId,
    report: &ReplicaReport,
    layout: &Layout,
    nodes: &Nodes,
) -> Action {
    let (files, length) = (layout.files(), layout.file_bytes());
    let is_member = files.contains(&(report.chunk, node));
    let is_sealed = layout.record.state == ChunkState::Sealed;
    let is_intact = !report.damaged && report.length >= length;
    match (is_member, is_sealed, is_intact) {
        (true, false, false) => return Action::Close,
        (true, true, false) => return Action::Restore,
        (true, true, true) if !report.sealed => return Action::Seal { length },
        (false, false, true) if layout.fragment(report.chunk).is_some() => return Action::StandIn,
        (true, _, true) | (false, false, _) => return Action::None,
        (false, true, _) => {}
    }
    let is_readable = |(file, node): &&_| nodes.is_readable(*file, *node);
    let readable = files.iter().filter(is_readable).count();
    let is_lost = files.iter().any(|it| it.0 == report.chunk && !is_readable(&it));
    // A spare fragment goes sooner than a spare replica: it keeps its siblings off its disk.
    let enough = if report.chunk == layout.chunk { files.len() } else { layout.files_needed() };
    let fits = layout
        .fragment(report.chunk)
        .and_then(|(it, index)| best_holder(it, index, nodes, &[node]));
    match () {
        () if is_lost && is_intact && (fits.is_some() || readable < enough) => {
            Action::Adopt { length }
        }
        () if readable >= enough => Action::Delete,
        () => Action::None,
    }
}

/// The fragments to be made now, those without a readable file first, and how urgent that is. A node that may
/// be rebooting is waited for while another fragment may still be lost.
pub(crate) fn missing(coded: Coded<'_>, nodes: &Nodes) -> Option<(Need, Vec<usize>)> {
    let is_readable = |index: &usize| nodes.is_readable(coded.file(*index), coded.holder(*index));
    let readable = coded.indexes().filter(is_readable).count();
    // As so many replicas: one more than may be lost.
    let need = Need::Repair((readable + 1).saturating_sub(coded.coding.code.data()));
    let mut missing = Vec::from_iter(coded.indexes().filter(|it| !is_good(coded, *it, nodes)));
    missing.retain(|index| need.is_urgent() || !nodes.may_return(coded.holder(*index)));
    missing.sort_by_key(|index| (is_readable(index), nodes.may_return(coded.holder(*index))));
    (!missing.is_empty()).then_some((need, missing))
}

/// How urgently a chunk needs another file, whether it is coded or has copies.
pub(crate) fn need_of(layout: &Layout, nodes: &Nodes) -> Option<Need> {
    match layout.coded() {
        Some(coded) => missing(coded, nodes).map(|(need, _)| need),
        None => plan::need(layout.chunk, &layout.record, nodes),
    }
}

/// The fragment that a chunk needs next, if one can be made; not on its old node if it is to be `elsewhere`.
pub(crate) fn repair(
    coded: Coded<'_>,
    nodes: &Nodes,
    candidates: &[NodeId],
    elsewhere: bool,
) -> Option<Repair> {
    let answering = coded.indexes().filter(|index| nodes.alive.contains(&coded.holder(*index)));
    if coded.record.state != ChunkState::Sealed || answering.count() < coded.coding.code.data() {
        return None;
    }
    missing(coded, nodes)?.1.into_iter().find_map(|index| {
        let mut others = candidates.to_vec();
        others.retain(|node| !elsewhere || *node != coded.holder(index));
        let best = |candidates| best_holder(coded, index, nodes, candidates);
        Some(copy(coded, index, nodes, best(&others).or_else(|| best(candidates))?))
    })
}

fn holders_without(coded: Coded<'_>, index: usize) -> Vec<NodeId> {
    coded.indexes().filter(|other| *other != index).map(|other| coded.holder(other)).collect()
}

fn best_holder(
    coded: Coded<'_>,
    index: usize,
    nodes: &Nodes,
    candidates: &[NodeId],
) -> Option<NodeId> {
    nodes.complete(coded.coding.code, holders_without(coded, index), candidates)?.pop()
}

fn copy(coded: Coded<'_>, index: usize, nodes: &Nodes, target: NodeId) -> Repair {
    let (version, length) = (coded.record.version, coded.geometry().fragment_bytes());
    let mut sources = coded.record.replicas.clone();
    sources.retain(|node| nodes.alive.contains(node));
    let instead_of = Some(coded.holder(index)).filter(|old| *old != target);
    Repair { chunk: coded.file(index), version, length, sources, target, instead_of }
}

/// The move of one fragment that keeps those of a whole chunk better apart, if there is one.
pub(crate) fn spread(coded: Coded<'_>, nodes: &Nodes, candidates: &[NodeId]) -> Option<Repair> {
    if !is_whole(coded, nodes) {
        return None;
    }
    let crowding = |index, node| nodes.crowding(node, &holders_without(coded, index));
    // The most crowded one may have nowhere to go. One of each degree is tried, since all chunks come here.
    let degrees =
        BTreeMap::from_iter(coded.indexes().map(|it| (crowding(it, coded.holder(it)), it)));
    degrees.into_iter().rev().find_map(|(degree, index)| {
        let target = best_holder(coded, index, nodes, candidates)?;
        (crowding(index, target) < degree).then(|| copy(coded, index, nodes, target))
    })
}

/// The move of a fragment to the first of the targets that has room for it and is no more crowded.
pub(crate) fn balance(
    (coded, index): (Coded<'_>, usize),
    nodes: &Nodes,
    targets: &[(NodeId, u64)],
) -> Option<Repair> {
    let (length, others) = (coded.geometry().fragment_bytes(), holders_without(coded, index));
    if coded.record.state != ChunkState::Sealed || length == 0 || !is_whole(coded, nodes) {
        return None;
    }
    let with_room = Vec::from_iter(targets.iter().filter(|it| length <= it.1).map(|it| it.0));
    let target = best_holder(coded, index, nodes, &with_room)?;
    let is_apart = nodes.crowding(target, &others) <= nodes.crowding(coded.holder(index), &others);
    is_apart.then(|| copy(coded, index, nodes, target))
}

/// Where an open chunk ends: at the last stripe that all fenced fragments have, since an acknowledged stripe is in
/// every one. Those that lack bytes which a file refers to do not count, nor do damaged ones beside K others.
///
/// With fewer than K, the `silent` ones are waited for; unless nothing refers to the chunk and a fragment is missing,
/// as after a leader died while it created them.
pub(super) fn seal(coded: Coded<'_>, fenced: &[ReplicaReport], silent: usize) -> Option<u64> {
    let (code, committed) = (coded.coding.code, coded.record.committed_end);
    let shortest = |with_damaged: bool| {
        let counted = fenced.iter().filter(|it| with_damaged || !it.damaged);
        let ends = counted.map(|it| coded.geometry().covered_by(it.length));
        let ends = Vec::from_iter(ends.filter(|end| *end >= committed));
        ends.iter().copied().min().filter(|_| ends.len() >= code.data())
    };
    let is_unused = committed == 0 && fenced.len() + silent < code.width();
    shortest(false).or_else(|| shortest(true)).or(is_unused.then_some(0))
}
