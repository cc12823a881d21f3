//! What must hold after every step. The world knows which bytes were acknowledged, which files there
//! are, and which replicas it has harmed itself.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use onefold_files_api::{FilePath, FilesError, content::Extent};
use onefold_files_chunkserver::{At, DATA_AT, LEASE_MS, Summary};
use onefold_files_erasure::chunk_of;
use onefold_files_layout::{ChunkRecord, ChunkState};
use onefold_files_namespace::{Command, Query, Reply};
use onefold_types::{ChunkId, ChunkVersion, NodeId};

use super::{
    chunkserver::Append,
    coverage::Branch,
    world::{MILLISECOND, Micros, World},
};

/// Where a replica is harmed. The lesser one is the sooner met by a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Harm {
    /// First at this offset. A seal before it takes the harm away.
    Data(u64),
    /// No read notices that: headers are read at the start only, and a part of them means nothing.
    Header,
}

/// What is known of one chunk.
#[derive(Debug, Default)]
pub(super) struct Known {
    /// By offset.
    pub(super) acknowledged: BTreeMap<u64, Bytes>,
    /// The end of the last of them.
    pub(super) end: u64,
    /// All its bytes, once it is sealed.
    pub(super) sealed: Option<Bytes>,
    /// Nodes whose replicas were harmed on purpose.
    pub(super) harmed: BTreeMap<NodeId, Harm>,
    /// The same of files that were removed, which a loss of power may bring back.
    removed_harmed: BTreeMap<NodeId, Harm>,
    /// When a writer last took it from its pool although it was sealed: that one has no bytes there.
    pub(super) taken_in_vain_at: Micros,
    /// When each node was first told to make this file, since it last began to count there.
    pub(super) ordered_at: BTreeMap<NodeId, Micros>,
    /// Whether compaction has moved the last file out of it.
    pub(super) is_emptied: bool,
    /// Versions that replicas have accepted.
    fenced: BTreeMap<NodeId, ChunkVersion>,
}

/// Everything that was promised.
#[derive(Debug, Default)]
pub(super) struct Checker {
    /// The content of each file, by key.
    files: BTreeMap<String, Bytes>,
    /// By replica or fragment.
    pub(super) chunks: BTreeMap<ChunkId, Known>,
    pub(super) appends: u64,
    pub(super) bytes: u64,
    pub(super) changes: u64,
    pub(super) reads: u64,
}

impl Checker {
    /// A replica has accepted a version.
    pub(super) fn fenced(&mut self, node: NodeId, at: At) {
        let known = self.chunks.entry(at.chunk).or_default();
        let version = known.fenced.entry(node).or_insert(at.version);
        *version = at.version.max(*version);
    }

    /// What a file has to be, if it is to be there.
    pub(super) fn file(&self, path: &FilePath) -> Option<Bytes> {
        self.files.get(path.key()).cloned()
    }

    /// All files by key.
    pub(super) fn files(&self) -> &BTreeMap<String, Bytes> {
        &self.files
    }

    pub(super) fn is_harmed(&self, node: NodeId, chunk: ChunkId) -> bool {
        self.chunks.get(&chunk).is_some_and(|known| known.harmed.contains_key(&node))
    }

    /// Whether a replica is harmed within so many bytes of its data.
    pub(super) fn has_harmed_data(&self, node: NodeId, chunk: ChunkId, length: u64) -> bool {
        let harm = self.chunks.get(&chunk).and_then(|known| known.harmed.get(&node));
        harm.is_some_and(|harm| *harm < Harm::Data(length))
    }

    /// A replica is harmed on purpose.
    pub(super) fn harm(&mut self, node: NodeId, chunk: ChunkId, harm: Harm) {
        let known = self.chunks.entry(chunk).or_default().harmed.entry(node).or_insert(harm);
        *known = harm.min(*known);
    }
}

impl World {
    /// Whether the medium of a node has these bytes of a chunk.
    pub(super) fn has(&self, node: NodeId, chunk: ChunkId, offset: u64, bytes: &[u8]) -> bool {
        let file = self.node(node).disk.files.get(&chunk);
        file.and_then(|file| file.durable(DATA_AT + offset, bytes.len())) == Some(bytes)
    }

    /// Replicas that count and that nothing has harmed.
    fn sound(&self, chunk: ChunkId, record: &ChunkRecord) -> Vec<NodeId> {
        let replicas = record.replicas.iter().copied();
        replicas.filter(|node| !self.checker.is_harmed(*node, chunk)).collect()
    }

    /// Whether a replica may be harmed: another one that counts has to stay.
    pub(super) fn may_harm(&self, node: NodeId, chunk: ChunkId) -> bool {
        if let Some(layout) =
            self.layout(chunk).filter(|it| it.coding.is_some() || it.chunk != chunk)
        {
            return self.may_harm_fragment(&layout, chunk);
        }
        let Some(record) = self.record(chunk) else { return true };
        let others = self.sound(chunk, &record).into_iter().filter(|other| *other != node);
        let others = others.filter(|other| self.node(*other).disk.files.contains_key(&chunk));
        if self.plan.upkeep.is_some() {
            // The leader may be moving one of the others, and knows nothing of this damage.
            return others.count() > 1;
        }
        // A slow writer may still make a file of a chunk that none refers to.
        let mut running = self.nodes.iter().filter_map(|node| node.running.as_ref());
        let is_garbage = record.references == 0
            && record.state == ChunkState::Sealed
            && !running.any(|running| running.held.chunks().contains(&chunk));
        is_garbage || others.count() > 0
    }

    /// A primary acknowledges an append.
    pub(super) fn acknowledged(&mut self, id: NodeId, append: &Append, offset: u64) {
        let Append { at: At { chunk, version }, bytes, asked } = append;
        let (chunk, end) = (*chunk, offset + bytes.len() as u64);
        self.explain(|| format!("n{id} acknowledges {} bytes at {offset} of {chunk}", bytes.len()));
        self.checker.appends += 1;
        self.checker.bytes += bytes.len() as u64;
        // Clocks are wrong by a few percent.
        let lease: Micros = LEASE_MS * MILLISECOND * 105 / 100;
        let renewed_at = self.node(id).renewed_at;
        self.ensure(asked - renewed_at.min(*asked) <= lease, "no append without a lease", || {
            format!("n{id}: {chunk}, renewed at {renewed_at}, asked at {asked}")
        });
        let fenced = self.checker.chunks.get(&chunk).and_then(|known| known.fenced.get(&id));
        let is_fenced = fenced.is_some_and(|fenced| fenced > version);
        self.ensure(!is_fenced, "a fenced primary acknowledges nothing", || {
            format!("n{id}: {chunk} at {offset} under version {version}")
        });
        let Some(record) = self.record(chunk) else {
            self.ensure(false, "a chunk with a writer has a record", || format!("{chunk}"));
            return;
        };
        let sound = self.sound(chunk, &record);
        // It may have been coded since.
        let length = self.layout(chunk).map_or(0, |layout| layout.record.length);
        let is_cut = record.state == ChunkState::Sealed && end > length;
        let is_whole = sound.len() == record.replicas.len();
        self.ensure(!is_cut || !is_whole, "nothing acknowledged is cut off", || {
            format!("{chunk} ends at {length}, acknowledged up to {end}")
        });
        for node in sound {
            let has_it = self.has(node, chunk, offset, bytes);
            self.ensure(has_it, "what is acknowledged is durable on all replicas", || {
                format!("{chunk}: n{node} lacks {} bytes at {offset}", bytes.len())
            });
        }
        let known = self.checker.chunks.entry(chunk).or_default();
        let before = known.acknowledged.range(..end).next_back();
        let is_free = before.is_none_or(|(at, bytes)| at + bytes.len() as u64 <= offset);
        known.acknowledged.insert(offset, bytes.clone());
        known.end = known.end.max(end);
        self.ensure(is_free, "each append has a place of its own", || format!("{chunk} {offset}"));
    }

    /// A node starts and finds a replica.
    pub(super) fn recovered(&mut self, id: NodeId, chunk: ChunkId, summary: Summary) {
        if self.node(id).disk.files.contains_key(&chunk)
            && let Some(known) = self.checker.chunks.get_mut(&chunk)
            && let Some(harm) = known.removed_harmed.remove(&id)
        {
            self.checker.harm(id, chunk, harm);
        }
        let Some(record) = self.record(chunk) else { return };
        if !record.replicas.contains(&id) || self.checker.is_harmed(id, chunk) {
            return;
        }
        let known = self.checker.chunks.get(&chunk).map_or(0, |known| known.end);
        let is_sealed = record.state == ChunkState::Sealed;
        let needed = if is_sealed { record.length } else { known };
        let holds = summary.length >= needed && !summary.damaged;
        self.ensure(holds, "nothing acknowledged is lost", || {
            format!("n{id} finds {summary:?} of {chunk}, which has {needed} bytes")
        });
    }

    /// A node starts: what the namespace counts on and the world has not harmed is there.
    pub(super) fn check_missing(&mut self, id: NodeId) {
        let view = self.log.view();
        let counted = Query(&view).chunks_on(id, None, usize::MAX).expect("memory does not fail");
        for chunk in counted {
            let has_file = self.node(id).disk.files.contains_key(&chunk);
            if !has_file {
                self.recovered(id, chunk, Summary { damaged: false, ..Summary::GONE });
            }
        }
    }

    /// A new file is in its place.
    pub(super) fn placed(&mut self, id: NodeId, chunk: ChunkId) {
        self.fragment_placed(id, chunk);
        if let Some(known) = self.checker.chunks.get_mut(&chunk) {
            known.harmed.remove(&id);
            known.removed_harmed.remove(&id);
        }
    }

    /// A file is removed.
    pub(super) fn removed(&mut self, id: NodeId, chunk: ChunkId) {
        let record = self.record(chunk);
        let counts = record.is_some_and(|record| record.replicas.contains(&id));
        let holds = !counts || self.checker.is_harmed(id, chunk);
        self.ensure(holds, "a replica that counts is not removed", || format!("n{id}: {chunk}"));
        if let Some(known) = self.checker.chunks.get_mut(&chunk)
            && let Some(harm) = known.harmed.remove(&id)
        {
            known.removed_harmed.insert(id, harm);
        }
    }

    /// The namespace has executed a command.
    pub(super) fn applied(
        &mut self,
        command: &Command,
        bytes: &Bytes,
        answer: &Result<Reply, FilesError>,
    ) {
        if let Command::Decision { command, .. } = command {
            return self.applied(command, bytes, answer);
        }
        self.checker.changes += 1;
        let answer = match answer {
            Ok(answer) => answer,
            Err(_) => {
                if matches!(command, Command::PutFile { .. } | Command::Append { .. }) {
                    self.coverage.hit(Branch::FileRefused);
                }
                return;
            }
        };
        match (command, answer) {
            (Command::PutFile { key, content, .. }, _) => {
                self.refers(&content.extents, bytes);
                self.checker.files.insert(key.clone(), bytes.clone());
            }
            (Command::Append { key, extents, .. }, _) => {
                self.refers(extents, bytes);
                let file = self.checker.files.entry(key.clone()).or_default();
                *file = [&file[..], bytes].concat().into();
            }
            (Command::Relocate { moves, .. }, _) => self.relocated(moves),
            (Command::Remove { keys, .. }, _) => {
                self.checker.files.retain(|key, _| !keys.contains(key))
            }
            (Command::Rename { from, to, .. }, _) => {
                let file = self.checker.files.remove(from.key()).expect("it was there");
                self.checker.files.insert(to.key().to_owned(), file);
            }
            (Command::Copy { from, to, .. }, _) => {
                let file = self.checker.files[from.key()].clone();
                self.checker.files.insert(to.key().to_owned(), file);
            }
            (
                Command::FinishSeal { chunk, .. },
                Reply::Chunk { record: Some(record), changed: true, .. },
            ) => {
                self.sealed(*chunk, record);
            }
            (
                Command::AddReplica { chunk, .. },
                Reply::Chunk { record: Some(record), changed: true, .. },
            ) => {
                self.check_replicas(*chunk, record);
            }
            (
                Command::DropReplica { chunk, .. },
                Reply::Chunk { record: Some(record), changed: true, .. },
            ) => {
                let is_safe = record.references == 0 || !self.sound(*chunk, record).is_empty();
                self.ensure(is_safe, "the last good replica counts", || {
                    format!("{chunk} is left with {:?}", record.replicas)
                });
            }
            (Command::Storage(command), Reply::Chunk { chunk, changed: true, .. }) => {
                self.layout_changed(*chunk, command)
            }
            (_, Reply::Collected(chunks)) => self.collected(chunks),
            _ => {}
        }
    }

    /// A file refers to these extents from now on: they hold its bytes on every replica.
    pub(super) fn refers(&mut self, extents: &[Extent], bytes: &Bytes) {
        let chunks: BTreeSet<ChunkId> = extents.iter().map(|extent| extent.chunk).collect();
        if chunks.len() > 1 {
            self.coverage.hit(Branch::SeveralChunks);
        }
        let mut at = 0;
        for extent in extents {
            let (chunk, length) = (extent.chunk, extent.length as usize);
            let part = bytes.slice(at..at + length);
            at += length;
            if self.layout(chunk).is_some_and(|layout| layout.coding.is_some()) {
                self.refers_to_coded(extent, &part);
                continue;
            }
            let has_it = |node| self.has(node, chunk, extent.offset.into(), &part);
            let is_stored = self.ids().into_iter().any(has_it);
            self.ensure(
                is_stored,
                "a file becomes visible only while a node has its bytes",
                || format!("no node has {extent:?}"),
            );
            let record = self.record(chunk).expect("a file refers to it");
            for node in self.sound(chunk, &record) {
                let holds = self.has(node, chunk, extent.offset.into(), &part);
                self.ensure(holds, "a visible file is on all replicas as it was written", || {
                    format!("n{node} has something else at {extent:?}")
                });
            }
        }
    }

    fn sealed(&mut self, chunk: ChunkId, record: &ChunkRecord) {
        let is_new = self.checker.chunks.entry(chunk).or_default().sealed.is_none();
        if record.state != ChunkState::Sealed || !is_new {
            return;
        }
        self.coverage.hit(Branch::Sealed);
        let sound = self.sound(chunk, record);
        let known = &self.checker.chunks[&chunk];
        let (end, is_harmed) = (known.end, !known.harmed.is_empty());
        let acknowledged: Vec<_> = known.acknowledged.clone().into_iter().collect();
        self.ensure(
            record.length >= end || is_harmed,
            "a seal keeps what was acknowledged",
            || format!("{chunk} is sealed at {}, acknowledged up to {end}", record.length),
        );
        if record.length == 0 {
            // There may never have been a file.
            return;
        }
        let content = sound.first().and_then(|node| {
            let file = self.node(*node).disk.files.get(&chunk)?;
            file.durable(DATA_AT, record.length as usize).map(Bytes::copy_from_slice)
        });
        let Some(content) = content else {
            self.ensure(sound.is_empty(), "sealed replicas are whole", || {
                format!("{chunk}: n{} is shorter than {}", sound[0], record.length)
            });
            return;
        };
        for (offset, bytes) in acknowledged {
            let end = offset as usize + bytes.len();
            let holds = content.len() < end || content[offset as usize..end] == bytes;
            self.ensure(holds, "a sealed chunk has what was acknowledged", || {
                format!("{chunk} at {offset}")
            });
        }
        let known = self.checker.chunks.get_mut(&chunk).expect("it was there just now");
        (known.sealed, known.end) = (Some(content), end.min(record.length));
        self.check_replicas(chunk, record);
    }

    /// All replicas of a sealed chunk that count are equal.
    pub(super) fn check_replicas(&mut self, chunk: ChunkId, record: &ChunkRecord) {
        let known = self.checker.chunks.get(&chunk);
        let Some(content) = known.and_then(|known| known.sealed.clone()) else { return };
        for node in self.sound(chunk, record) {
            let holds = self.has(node, chunk, 0, &content);
            self.ensure(holds, "sealed replicas are equal", || {
                format!("n{node} has something else as {chunk}, which has {} bytes", content.len())
            });
        }
    }

    fn collected(&mut self, chunks: &[(ChunkId, Vec<NodeId>)]) {
        let (now, grace) = (self.now, self.plan.grace);
        for (chunk, _) in chunks {
            self.coverage.hit(Branch::Collected);
            let is_emptied = self.checker.chunks.get(chunk).is_some_and(|known| known.is_emptied);
            self.hit_if(is_emptied, Branch::CompactedCollected);
            let chunk_id = chunk_of(*chunk);
            let taken_at = self.checker.chunks.get(&chunk_id).map_or(0, |it| it.taken_in_vain_at);
            let holders = self.nodes.iter().filter(|node| {
                let is_calm = now.saturating_sub(node.disturbed_at.max(taken_at)) > grace;
                let running = node.running.as_ref().filter(|_| is_calm);
                running.is_some_and(|running| {
                    let (touched_at, touched) = &running.seen.last_touch;
                    let is_just_taken =
                        now - touched_at < grace / 4 && !touched.contains(&chunk_id);
                    !is_just_taken && running.held.chunks().contains(&chunk_id)
                })
            });
            let holder = holders.map(|node| node.id).next();
            self.ensure(holder.is_none(), "what a writer needs is not collected", || {
                format!("{chunk}, which a writer on n{holder:?} holds")
            });
        }
    }
}
