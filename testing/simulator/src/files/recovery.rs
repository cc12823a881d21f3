//! The end of a run: nothing fails any more, so everything must become whole again, and nothing may be
//! left behind.

use std::collections::BTreeSet;

use onefold_files_api::{
    FilePath,
    content::{Content, Extent},
};
use onefold_files_chunkserver::read::request;
use onefold_files_erasure::chunk_of;
use onefold_files_host::Host;
use onefold_files_layout::{ChunkRecord, ChunkState, FileRange};
use onefold_files_namespace::Query;
use onefold_types::{ChunkId, NodeId, limits::CHUNK_REPLICAS};

use super::{
    client::chunks_of,
    namespace::BUCKET,
    node, topology,
    world::{Micros, Run, SECOND, Shared, World},
};
use crate::violation::{Checked, Violation};

/// How long clients go on in the healed cluster.
const CALM: Micros = 30 * SECOND;

/// Time in which a healed cluster must be whole: seals that wait for a second replica take a minute.
const RECOVERY_MAX: Micros = 240 * SECOND;

/// Time in which replicas must be kept apart. The survey comes every ten minutes and moves one replica of a
/// chunk, which may need two moves.
const SPREAD_MAX: Micros = 2 * 600 * SECOND + RECOVERY_MAX;

/// Time between two looks.
const LOOK: Micros = 5 * SECOND;

/// Time between two audits of the totals.
const AUDIT: Micros = 5 * SECOND;

impl World {
    /// All chunks that have replicas and all fragments, and what the namespace knows of them.
    pub(super) fn records(&self) -> Vec<(ChunkId, ChunkRecord)> {
        let view = self.log.view();
        let view = Query(&view);
        let on = |id: NodeId| view.chunks_on(id, None, usize::MAX).expect("memory does not fail");
        let chunks: BTreeSet<ChunkId> =
            self.nodes.iter().map(|node| node.id).flat_map(on).collect();

        chunks.into_iter().filter_map(|chunk| Some((chunk, self.record(chunk)?))).collect()
    }

    /// All files by key.
    pub(super) fn contents(&self) -> Vec<(String, Content)> {
        let view = self.log.view();
        let files = Query(&view).files_under(BUCKET, "", None, usize::MAX).unwrap_or_default();
        files.into_iter().map(|(key, file)| (key, file.content)).collect()
    }

    /// References and totals add up, and the files are those that there should be.
    fn audit(&mut self) {
        let chunks =
            BTreeSet::from_iter(self.records().into_iter().map(|(file, _)| chunk_of(file)));
        let records = chunks.into_iter().filter_map(|it| Some((it, self.layout(it)?.record)));
        let (files, records) = (self.contents(), Vec::from_iter(records));
        let view = self.log.view();
        let counters = Query(&view).counters().expect("memory does not fail");
        let totals = (counters.chunks, counters.live_bytes, counters.garbage_bytes);
        let referred = chunks_of(files.iter().map(|(_, content)| content));
        for (chunk, (references, end)) in &referred {
            let record = records.iter().find(|(id, _)| id == chunk).map(|(_, record)| record);
            let counts = record.map(|record| (record.references, record.committed_end >= *end));
            self.ensure(counts == Some((*references, true)), "references add up", || {
                format!("{chunk} has {references} up to {end}, its record {record:?}")
            });
        }
        let sealed = || records.iter().filter(|(_, record)| record.state == ChunkState::Sealed);
        let bytes = |is_used: bool| -> u64 {
            let some = sealed().filter(|(_, record)| (record.references > 0) == is_used);
            some.map(|(_, record)| record.length).sum()
        };
        let expected = (records.len() as u64, bytes(true), bytes(false));
        self.ensure(totals == expected, "totals add up", || {
            format!("{totals:?} chunks, live bytes and garbage instead of {expected:?}")
        });
        let unreferred = records
            .iter()
            .find(|(chunk, record)| record.references > 0 && !referred.contains_key(chunk));
        self.ensure(unreferred.is_none(), "references add up", || {
            format!("nothing refers to {unreferred:?}")
        });
        let names: Vec<&String> = files.iter().map(|(key, _)| key).collect();
        let is_right = names.iter().copied().eq(self.checker.files().keys());
        self.ensure(is_right, "the files are those that were written", || format!("{names:?}"));
    }

    /// Says so if there are sealed chunks.
    fn uncollected(&mut self) -> Option<String> {
        let mut left = self.records();
        left.retain(|(_, record)| record.state == ChunkState::Sealed);
        (!left.is_empty()).then(|| format!("{left:?}"))
    }

    /// What is not whole yet.
    fn problem(&mut self) -> Option<String> {
        let wanted = CHUNK_REPLICAS.min(self.nodes.len());
        let writing: BTreeSet<ChunkId> = self
            .nodes
            .iter()
            .filter_map(|node| node.running.as_ref())
            .flat_map(|running| running.pool.writing())
            .collect();
        let records = self.records();
        for (chunk, record) in &records {
            if record.state == ChunkState::Open && writing.contains(&chunk_of(*chunk)) {
                continue;
            }
            if let Some(problem) = self.wrong_code(*chunk) {
                return Some(problem);
            }
            let wanted = if *chunk == chunk_of(*chunk) { wanted } else { 1 };
            if record.state != ChunkState::Sealed || record.replicas.len() != wanted {
                return Some(format!("{chunk}: {record:?}"));
            }
            for id in &record.replicas {
                let running = self.node(*id).running.as_ref();
                let report = running.and_then(|running| running.replicas.stat(*chunk));
                let is_whole = report.is_some_and(|report| {
                    report.sealed && report.length == record.length && !report.damaged
                });
                if !is_whole {
                    return Some(format!("n{id} has {report:?} of {chunk}: {record:?}"));
                }
            }
        }
        let counted: BTreeSet<(NodeId, ChunkId)> = records
            .iter()
            .flat_map(|(chunk, record)| record.replicas.iter().map(|id| (*id, *chunk)))
            .collect();
        for node in &self.nodes {
            let spare = node.disk.files.keys().find(|chunk| !counted.contains(&(node.id, **chunk)));
            if let Some(chunk) = spare {
                return Some(format!("n{} keeps {chunk}, which nothing needs", node.id));
            }
        }
        self.digest_problem()
    }

    /// In a whole cluster nothing counts as lost, and the patrol has nothing to ask for.
    fn digest_problem(&self) -> Option<String> {
        let view = self.log.view();
        let state = Query(&view).digest_state().expect("memory does not fail");
        if !state.is_complete() {
            return (self.now >= self.plan.upgraded_at).then(|| format!("{state:?}"));
        }
        for node in &self.nodes {
            let Some(running) = &node.running else { continue };
            let expected =
                Query(&view).digest(node.id, FileRange::ALL).expect("memory does not fail");
            let held = running.replicas.digest();
            if held != Some(expected) {
                return Some(format!("n{} has {held:?} instead of {expected:?}", node.id));
            }
        }
        (!state.lost.is_empty()).then(|| format!("{state:?}"))
    }
}

/// Looks at the totals from time to time.
pub(super) fn audits(shared: &Shared) {
    let mut world = shared.lock();
    world.audit();
    world.schedule(AUDIT, None, "audit", audits);
}

impl Run {
    fn now(&self) -> Micros {
        self.shared.lock().now
    }

    pub(super) fn pass(&mut self, time: Micros) -> Checked {
        let until = self.now() + time;
        self.until(until)
    }

    /// Waits until everything is whole.
    pub(super) fn become_whole(&mut self, when: &str) -> Checked {
        let problem = |world: &mut World| Some(format!("{when}: {}", world.problem()?));
        self.demand("a healed cluster becomes whole", RECOVERY_MAX, problem)
    }

    /// Waits for so long at most until there is no `problem`.
    fn demand(
        &mut self,
        invariant: &'static str,
        time: Micros,
        problem: impl Fn(&mut World) -> Option<String>,
    ) -> Checked {
        let end = self.now() + time;
        loop {
            let Some(detail) = problem(&mut self.shared.lock()) else { return Ok(()) };
            if self.now() >= end {
                return Err(Violation { invariant, detail });
            }
            self.pass(LOOK)?;
        }
    }

    /// Demands that the work in the background reaches its aims, while no client reads or writes.
    fn finish_upkeep(&mut self) -> Checked {
        self.demand("a node that leaves holds nothing", RECOVERY_MAX, |world| world.left_behind())?;
        self.become_whole("after nodes have left")?;
        self.demand("compaction gives space back", RECOVERY_MAX, |world| world.wasted())?;
        self.demand("replicas are kept apart", SPREAD_MAX, |world| world.crowded())?;
        self.demand("disks become even", RECOVERY_MAX, |world| world.uneven())?;
        self.shared.lock().rot();
        self.demand("the scrub finds what nobody reads", RECOVERY_MAX, |world| world.rotten())
    }

    /// Reads every file from every replica, and what no file refers to as the scrub does. Answers the
    /// chunks that were read as a whole: a slow writer may still have some open.
    fn read_everything(&mut self) -> Result<BTreeSet<ChunkId>, Violation> {
        let (reader, files) = {
            let world = self.shared.lock();
            let files = world.contents().into_iter().map(|(key, content)| {
                let expected = world.checker.files()[&key].clone();
                (content, expected)
            });
            (NodeId(1), files.collect::<Vec<_>>())
        };
        let reader = self.shared.process(reader).expect("all nodes run");
        for (content, expected) in files {
            let mut at = content.inline.len();
            for extent in content.extents {
                let part = expected.slice(at..at + extent.length as usize);
                at += part.len();
                let record = self.shared.lock().record(extent.chunk).expect("a file refers to it");
                for &node in &record.replicas {
                    let (reader, record, part) = (reader.clone(), record.clone(), part.clone());
                    reader.clone().spawn(async move {
                        read_again(&reader, extent, &record, node, &part).await;
                    });
                }
            }
        }
        let keys = Vec::from_iter(reader.world().checker.files().keys().cloned());
        for key in keys {
            let reader = reader.clone();
            reader.clone().spawn(async move {
                let read =
                    reader.read_file(FilePath::new(BUCKET, &key).expect("it is a file's")).await;
                reader
                    .world()
                    .ensure(read.is_ok(), "every file can be read", || format!("{key}: {read:?}"));
            });
        }
        let mut sealed = self.shared.lock().records();
        sealed.retain(|(_, record)| record.state == ChunkState::Sealed);
        let read = sealed.iter().map(|(chunk, _)| *chunk).collect();
        for (chunk, record) in sealed.into_iter().filter(|(_, record)| record.length > 0) {
            let whole = Extent { chunk, offset: 0, length: record.length as u32 };
            for &node in &record.replicas {
                let (reader, record) = (reader.clone(), record.clone());
                reader.clone().spawn(async move {
                    // A replica that is damaged says so to the leader.
                    let _ = reader.read_from(node, request(whole, &record)).await;
                });
            }
        }
        self.pass(LOOK)?;
        Ok(read)
    }

    /// Heals the world and demands that it becomes whole; then removes all files and demands that
    /// nothing is left.
    pub(super) fn recover(&mut self) -> Checked {
        self.shared.lock().heal();
        self.pass(CALM)?;
        self.shared.lock().is_over = true;
        let has_upkeep = self.shared.lock().plan.upkeep.is_some();
        if has_upkeep {
            self.finish_upkeep()?;
        }
        self.become_whole("after healing")?;
        // What is damaged where nobody has read is found now, and made again.
        let read = self.read_everything()?;
        self.become_whole("after all was read")?;
        self.shared.lock().audit();
        self.check_soundness(&read)?;
        let process = self.shared.process(NodeId(1)).expect("all nodes run");
        let grace = self.shared.lock().plan.grace;
        // A slow client may still finish a file.
        self.pass(grace)?;
        process.clone().spawn(async move {
            loop {
                let key = process.world().checker.files().keys().next().cloned();
                let Some(key) = key else { return };
                let path = FilePath::new(BUCKET, &key).expect("it is a file's");
                let _ = process.remove(path).await;
            }
        });
        self.pass(grace + 60 * SECOND)?;
        self.become_whole("after all was removed")?;
        // The balancer and the survey seal idle chunks at any time, and their grace begins only then.
        let time = if has_upkeep { RECOVERY_MAX } else { 0 };
        self.demand("what nobody needs is collected", time, World::uncollected)?;
        self.pass(1)
    }

    /// All replicas are equal, and nothing is harmed any more of what was read.
    fn check_soundness(&mut self, read: &BTreeSet<ChunkId>) -> Checked {
        let mut world = self.shared.lock();
        for (chunk, record) in world.records() {
            let harmed = record.replicas.iter().copied();
            let harmed =
                harmed.filter(|node| world.checker.has_harmed_data(*node, chunk, record.length));
            let harmed: Vec<NodeId> = harmed.collect();
            let is_sound = harmed.is_empty() || record.references == 0 || !read.contains(&chunk);
            world.ensure(
                is_sound || record.committed_end < record.length,
                "damage is repaired",
                || format!("{chunk} on {harmed:?}: {record:?}"),
            );
            world.check_replicas(chunk, &record);
        }
        drop(world);
        self.pass(1)
    }
}

async fn read_again(
    reader: &super::world::Process,
    extent: Extent,
    record: &ChunkRecord,
    node: NodeId,
    expected: &[u8],
) {
    let read = reader.read_from(node, request(extent, record)).await;
    let mut world = reader.world();
    let (is_harmed, chunk) = (world.checker.is_harmed(node, extent.chunk), extent.chunk);
    let has_moved = world.record(chunk).is_some_and(|record| !record.replicas.contains(&node));
    let holds = match &read {
        Ok(bytes) => bytes == expected,
        // Or the chunk has been coded since.
        Err(_) => {
            is_harmed || has_moved || world.layout(chunk).is_some_and(|it| it.coding.is_some())
        }
    };
    world.checker.reads += 1;
    world.ensure(holds, "every replica gives what was written", || {
        let found = read.map(|bytes| bytes.len());
        format!("n{node} gives {found:?} at {extent:?} of {chunk}")
    });
}

/// Starts all nodes, and what goes on by itself.
pub(super) fn begin(shared: &Shared) {
    shared.lock().log.create_bucket();
    let ids = shared.lock().ids();
    ids.into_iter().for_each(|id| node::start(shared, id));
    super::namespace::hold_elections(shared);
    let mut world = shared.lock();
    let interval = world.plan.fault_interval;
    world.schedule(interval, None, "fault", super::faults::fault);
    if let Some(upkeep) = world.plan.upkeep {
        world.schedule(upkeep.change_interval, None, "the operator acts", topology::operate);
    }
    world.schedule(AUDIT, None, "audit", audits);
}
