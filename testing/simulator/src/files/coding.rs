//! Erasure codes, in the worlds of odd seeds: the bucket's setting changes, and fragments are judged.
//!
//! Any K fragments give the data. So a chunk survives every loss of M if each fragment that it counts on is durable,
//! has exactly its bytes, and has a disk to itself. That is checked whenever a file or a layout changes.

use bytes::Bytes;
use futures::FutureExt;
use onefold_files_api::{
    content::Extent,
    storage::{Code, Storage},
};
use onefold_files_chunkserver::{BuildRequest, ChunkError, DATA_AT, ReadRequest, WriteRequest};
use onefold_files_erasure::{FragmentId, interpolate};
use onefold_files_host::Host;
use onefold_files_layout::{ChunkState, Coded, Layout};
use onefold_files_namespace::{Query, ROOT, StorageCommand};
use onefold_types::{ChunkId, NodeId};

use super::{
    checker::Harm,
    coverage::Branch,
    namespace::BUCKET,
    sabotage::Sabotage,
    world::{Process, SECOND, World},
};

const CELL: usize = Process::CELL_BYTES as usize;

/// A fragment of these bytes, cut as the format says.
fn encode(FragmentId { code, index, .. }: FragmentId, data: &[u8]) -> Vec<u8> {
    let cell_of = |stripe: &[u8]| {
        let mut stripe = stripe.to_vec();
        stripe.resize(stripe.len().next_multiple_of(code.data()), 0);
        let cells = stripe.chunks(stripe.len() / code.data()).map(Bytes::copy_from_slice);
        interpolate(&Vec::from_iter(cells.enumerate()), index)
    };
    Vec::from_iter(data.chunks(code.data() * CELL).map(cell_of)).concat()
}

/// What a replica or a fragment has of these bytes.
pub(super) fn share_of(file: ChunkId, data: &[u8]) -> Vec<u8> {
    FragmentId::of_file(file).map_or_else(|| data.to_vec(), |fragment| encode(fragment, data))
}

/// On the leader: changes the setting now and then, and takes the census.
pub(super) async fn change_settings(process: Process) {
    loop {
        process.wait(2 * SECOND).await;
        if process.term().is_none() {
            continue;
        }
        let storage = {
            let world = &mut *process.world();
            let chance = if world.storage() == Storage::Copies { 300 } else { 60 };
            (!world.is_healed && world.random.chance(chance))
                .then(|| world.random.pick(&world.plan.settings))
        };
        if let Some(storage) = storage {
            let _ = process
                .run(&StorageCommand::Set { bucket: BUCKET.to_owned(), storage }.into())
                .await;
        }
        let census = |query: Query<'_>| {
            query.new_claims(ROOT, &query.census(&query.chunks(None, usize::MAX)?)?)
        };
        let chunks = census(Query(&process.view())).expect("memory does not fail");
        if !chunks.is_empty() {
            let _ = process.run(&StorageCommand::Claim { group: ROOT, chunks }.into()).await;
        }
    }
}

impl Process {
    pub(super) async fn build_piece(
        &self,
        build: &BuildRequest,
        piece: ReadRequest,
    ) -> Result<Bytes, ChunkError> {
        let read = |node, request| self.read_from(node, request).boxed();
        let bytes = build.piece(self.id, piece, &read).await?;
        let is_wrong = self.world().sabotage == Some(Sabotage::WrongDecoding)
            && build.source.fragment(piece.at.chunk).is_some();
        Ok(if is_wrong { bytes.iter().map(|byte| byte ^ 1).collect() } else { bytes })
    }
}

impl World {
    /// The bucket's setting.
    pub(super) fn storage(&self) -> Storage {
        Query(&self.log.view()).write_settings(BUCKET).expect("the bucket is there").1
    }

    /// Says so if a file's chunk is not stored as the bucket asks.
    pub(super) fn wrong_code(&self, file: ChunkId) -> Option<String> {
        let layout = self.layout(file).filter(|it| it.record.references > 0)?;
        let (wanted, code) = (self.storage(), layout.class().1);
        let is_right = match wanted {
            Storage::Auto => code.is_none_or(|code| code.parity() >= 2),
            Storage::Code(asked) if !self.has_places_for(asked) => true,
            wanted => wanted == code.into(),
        };
        (!is_right).then(|| format!("the bucket wants {wanted}: {layout:?}"))
    }

    /// Whether the nodes that stay can hold all fragments of a code.
    fn has_places_for(&self, code: Code) -> bool {
        let nodes = self.staying().len();
        let on_each = code.parity().min(self.plan.disks as usize);
        nodes == 1 || code.width() <= nodes * on_each
    }

    /// At most M fragments of one code are harmed, counted or not yet; and none while a seal chooses among them.
    pub(super) fn may_harm_fragment(&self, layout: &Layout, file: ChunkId) -> bool {
        let Some(id) = FragmentId::of_file(file) else { return false };
        let is_harmed = |index: &usize| {
            let known = self.checker.chunks.get(&FragmentId { index: *index, ..id }.file());
            *index == id.index || known.is_some_and(|known| !known.harmed.is_empty())
        };
        layout.record.state != ChunkState::Sealing
            && (0..id.code.width()).filter(is_harmed).count() <= id.code.parity()
    }

    /// A writer has heard that a holder has a cell. With the last of a stripe, that is acknowledged.
    pub(super) fn cell_written(&mut self, write: &WriteRequest, cell: &Bytes) {
        let Some(id) = FragmentId::of_file(write.at.chunk) else { return };
        let chunks = &mut self.checker.chunks;
        chunks.entry(id.file()).or_default().acknowledged.insert(write.offset, cell.clone());
        let cells =
            chunks.range(id.siblings()).filter_map(|it| it.1.acknowledged.get(&write.offset));
        let cells = Vec::from_iter(cells.cloned());
        if cells.len() < id.code.width() {
            return;
        }
        chunks
            .range_mut(id.siblings())
            .for_each(|(_, it)| it.end = it.end.max(write.offset + CELL as u64));
        let (stripe, offset) =
            (cells[..id.code.data()].concat(), write.offset * id.code.data() as u64);
        let known = chunks.entry(id.chunk).or_default();
        known.end = known.end.max(offset + stripe.len() as u64);
        known.acknowledged.insert(offset, stripe.into());
        self.coverage.hit(Branch::StripeWritten);
    }

    /// A file refers to these bytes of a coded chunk from now on.
    pub(super) fn refers_to_coded(&mut self, extent: &Extent, bytes: &Bytes) {
        let layout = self.layout(extent.chunk).expect("a file refers to it");
        match self.content(extent.chunk) {
            Some(content) => {
                let holds = content.slice(extent.offset as usize..extent.end() as usize) == bytes;
                self.ensure(holds, "a sealed chunk has what was acknowledged", || {
                    format!("{extent:?}")
                });
            }
            None if layout.record.state == ChunkState::Sealed => {}
            None => self.check_files(&layout, extent.offset.into(), bytes),
        }
    }

    /// All bytes of a sealed chunk.
    pub(super) fn content(&self, chunk: ChunkId) -> Option<Bytes> {
        self.checker.chunks.get(&chunk)?.sealed.clone()
    }

    /// Every file that counts has its share of these stripes.
    fn check_files(&mut self, layout: &Layout, offset: u64, data: &[u8]) {
        for (file, node) in layout.files().into_iter().filter(|_| !data.is_empty()) {
            let share = share_of(file, data);
            let holds = self.checker.is_harmed(node, file)
                || self.has(node, file, offset / layout.files_needed() as u64, &share);
            self.ensure(holds, "every fragment that counts is durable and right", || {
                format!("n{node} lacks {:x} at {offset}: {layout:?}", file.0)
            });
        }
    }

    /// A new file is in its place on a node.
    pub(super) fn fragment_placed(&mut self, node: NodeId, file: ChunkId) {
        let Some(id) = FragmentId::of_file(file) else { return };
        let disk = &self.node(node).disk;
        let beside =
            disk.files.range(id.siblings()).filter(|it| disk.places[it.0] == disk.places[&file]);
        let is_alone = beside.count() == 1;
        let expected = self.content(id.chunk).map(|content| encode(id, &content));
        let found = expected.as_ref().and_then(|it| disk.files[&file].read(DATA_AT, it.len()));
        let is_right = found.is_none() || found == expected.as_deref();
        self.ensure(is_alone, "no disk has two fragments of a stripe", || {
            format!("n{node}: {id:?}")
        });
        self.ensure(is_right, "no wrong fragment is installed", || format!("n{node}: {id:?}"));
    }

    pub(super) fn layout_changed(&mut self, chunk: ChunkId, command: &StorageCommand) {
        let layout = self.layout(chunk).expect("it has just changed");
        match (command, layout.coded()) {
            (StorageCommand::FinishSeal { checksums, .. }, Some(coded)) => {
                self.coded_sealed(coded, checksums)
            }
            (StorageCommand::Switch { .. }, Some(_)) => self.coverage.hit(Branch::Recoded),
            (StorageCommand::Switch { .. }, None) => self.coverage.hit(Branch::Decoded),
            (StorageCommand::Move { .. }, _) => self.coverage.hit(Branch::FragmentEntered),
            _ => {}
        }
        // A chunk that cannot be read takes up a spare fragment wherever that is.
        let is_placed = !matches!(command, StorageCommand::Move { .. }) && self.nodes.len() > 1;
        if let Some(coded) = layout.coded().filter(|_| is_placed) {
            let on = |node| coded.indexes().filter(|index| coded.holder(*index) == node).count();
            let holds = self.ids().into_iter().all(|node| on(node) <= coded.coding.code.parity());
            self.ensure(holds, "a coded chunk survives any node", || format!("{layout:?}"));
        }
        if let Some(content) = self.content(chunk) {
            self.check_files(&layout, 0, &content);
        }
    }

    /// Learns the content from the fragments. One that missed the seal and is too short counts as lost.
    fn coded_sealed(&mut self, coded: Coded<'_>, checksums: &[Option<u32>]) {
        let (needed, length) =
            (coded.coding.code.data(), coded.geometry().fragment_bytes() as usize);
        let is_harmed =
            coded.indexes().any(|it| self.checker.is_harmed(coded.holder(it), coded.file(it)));
        let end = self.checker.chunks.entry(coded.chunk).or_default().end;
        self.ensure(
            end <= coded.record.length || is_harmed,
            "a seal keeps what was acknowledged",
            || format!("acknowledged up to {end}: {coded:?}"),
        );
        let mut whole = Vec::new();
        for index in coded.indexes() {
            let (node, id) = (coded.holder(index), coded.file(index));
            let file = self.node(node).disk.files.get(&id);
            match file
                .filter(|it| it.durable_length(node, id) >= length as u64)
                .and_then(|it| it.durable(DATA_AT, length))
            {
                Some(bytes) => whole.push((index, Bytes::copy_from_slice(bytes))),
                None if checksums[index].is_none() => {
                    self.hit_if(length > 0, Branch::SealedBeyondFragment);
                    self.checker.harm(node, id, Harm::Header);
                }
                None => {}
            }
        }
        let Some(known) = whole.get(..needed) else {
            return self
                .ensure(length == 0, "a chunk is sealed on K fragments", || format!("{coded:?}"));
        };
        let data = Vec::from_iter((0..needed).map(|index| interpolate(known, index)));
        let cells =
            (0..length).step_by(CELL).flat_map(|at| data.iter().map(move |it| &it[at..at + CELL]));
        let content = Bytes::from(Vec::from_iter(cells).concat());
        let known = self.checker.chunks.entry(coded.chunk).or_default();
        let mut kept = known.acknowledged.range(..coded.record.length);
        let holds = kept.all(|(at, stripe)| content[*at as usize..].starts_with(stripe));
        known.sealed = Some(content);
        self.ensure(holds, "a sealed chunk has what was acknowledged", || format!("{coded:?}"));
    }
}
