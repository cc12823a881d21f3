//! Carries out what a node's replicas decide, on a disk that fails and with bugs put in on purpose.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering},
};

use bytes::Bytes;
use futures::channel::oneshot;
use onefold_files_chunkserver::{
    Answer, At, BuildRequest, ChunkError, CopyRequest, DATA_AT, DiskEvent, DiskId, Image, Input,
    Medium, Operation, Output, ReadRequest, Reporter, Request, Summary, WriteRequest, fetch,
};
use onefold_files_host::Host;
use onefold_types::{ChunkId, NodeId};

use super::{
    coverage::Branch,
    disk::{CLUSTER, File, Opened},
    sabotage::Sabotage,
    world::{Micros, Process, World, micros},
};

/// Bytes that a copy fetches at once; small, so that copies have several pieces.
const COPY_PIECE_BYTES: usize = 20_000;

/// Who waits for the replicas.
pub(super) struct Waiter {
    to: oneshot::Sender<Result<Answer, ChunkError>>,
    append: Option<Append>,
}

/// An append through its primary.
pub(super) struct Append {
    pub(super) at: At,
    pub(super) bytes: Bytes,
    /// When the primary was asked.
    pub(super) asked: Micros,
}

fn image_of(id: NodeId, chunk: ChunkId, file: &mut File) -> Option<Image> {
    let bytes = file.bytes();
    Image::open(&mut Opened(id, chunk, file), bytes).ok()
}

/// What a start finds on a node's disk.
pub(super) fn recover(world: &mut World, id: NodeId) -> BTreeMap<ChunkId, Image> {
    let files = &mut world.node_mut(id).disk.files;
    let images = files.iter_mut().map(|(chunk, file)| (*chunk, image_of(id, *chunk, file)));
    let images: Vec<_> = images.collect();

    for (chunk, image) in &images {
        let summary = image.as_ref().map_or(Summary::GONE, Image::summary);

        world.recovered(id, *chunk, summary);
    }
    world.check_missing(id);
    images.into_iter().filter_map(|(chunk, image)| Some((chunk, image?))).collect()
}

impl World {
    pub(super) fn disk_delay(&mut self, id: NodeId) -> Micros {
        let delay = self.random.within(20..=self.plan.disk_delay_max);
        self.node(id).disk.stalled_until.saturating_sub(self.now) + delay
    }

    /// A file that is open, and what is known of it.
    pub(super) fn open(
        &mut self,
        id: NodeId,
        chunk: ChunkId,
    ) -> Result<(&mut File, &mut Image), ChunkError> {
        let node = self.node_mut(id);
        let missing = ChunkError::NotFound { chunk, node: id };
        let images = node.running.as_mut().map(|running| &mut running.images);
        let image = images.and_then(|images| images.get_mut(&chunk));
        node.disk.files.get_mut(&chunk).zip(image).ok_or(missing)
    }
}

fn failed(chunk: ChunkId, node: NodeId, reason: &str) -> ChunkError {
    ChunkError::Io { chunk, node, reason: reason.to_owned() }
}

impl Process {
    /// Has the replicas process an input, and carries out what they say.
    pub(super) fn step(&self, input: Input<Waiter>) {
        let mut early = Vec::new();
        {
            let mut world = self.world();
            let now_ms = world.clock_ms(self.id);
            let Some(running) = world.running(self) else { return };
            for output in running.replicas.step(now_ms, input) {
                let process = self.clone();
                match output {
                    Output::Persist { disk, chunk, operation } => {
                        let work = process.persist(disk, chunk, operation);
                        world.begin(self.owner(), Box::pin(work));
                    }
                    Output::Forward { to, request, bytes } => {
                        for node in to {
                            if world.sabotage == Some(Sabotage::AckBeforeSecondaries) {
                                early.push((request.at.chunk, request.offset, node));
                            }
                            let work = process.clone().forward(node, request, bytes.clone());
                            world.begin(self.owner(), Box::pin(work));
                        }
                    }
                    Output::Copy(request) => {
                        world.begin(self.owner(), Box::pin(process.make_copy(request, None)));
                    }
                    Output::Build(build) => {
                        let work = process.make_copy(build.copy.clone(), Some(*build));
                        world.begin(self.owner(), Box::pin(work));
                    }
                    Output::Load { disk, chunks } => {
                        world.begin(self.owner(), Box::pin(process.load(disk, chunks)))
                    }
                    Output::Move(_) | Output::Verify { .. } => unreachable!("a node has one disk"),
                    Output::Reply(waiter, answer) => {
                        if let (Some(append), Ok(Answer::Appended(offset))) =
                            (&waiter.append, &answer)
                        {
                            world.acknowledged(self.id, append, *offset);
                        }
                        if let Err(ChunkError::Deposed { .. }) = answer {
                            world.coverage.hit(Branch::DeposedRefused);
                        }
                        drop(waiter.to.send(answer));
                    }
                }
            }
        }
        for (chunk, offset, node) in early {
            self.step(Input::Forwarded { chunk, offset, node, result: Ok(()) });
        }
    }

    /// Has the replicas answer a request.
    pub(super) async fn serve(self, request: Request) -> Result<Answer, ChunkError> {
        let (chunk, asked) = (request.chunk(), self.world().now);
        let (append, fence) = match &request {
            Request::Append(at, bytes) => {
                (Some(Append { at: *at, bytes: bytes.clone(), asked }), None)
            }
            Request::Fence(fence) => (None, Some(fence.at)),
            _ => (None, None),
        };
        let is_ignored =
            fence.is_some() && self.world().sabotage == Some(Sabotage::UnfencedPrimary);
        let answer = if is_ignored && let Some(report) = self.with(|it| it.replicas.stat(chunk)) {
            Answer::Fenced(report)
        } else {
            let (to, answer) = oneshot::channel();
            self.step(Input::Request(request, Waiter { to, append }));
            answer.await.expect("the replicas answer everybody")?
        };
        if let Some(at) = fence {
            self.world().checker.fenced(self.id, at);
        }
        Ok(answer)
    }

    async fn forward(self, to: NodeId, request: WriteRequest, bytes: Bytes) {
        let (chunk, offset) = (request.at.chunk, request.offset);
        let result = self.ask(to, Request::Write(request, bytes)).await.map(drop);
        self.step(Input::Forwarded { chunk, offset, node: to, result });
    }

    /// Brings a disk into service.
    pub(super) fn attach(&self, disk: DiskId) {
        let chunks = self.world().node(self.id).disk.files_on(disk);
        let free_bytes = self.world().node(self.id).disk.free_bytes();
        self.step(Input::Disk(disk, DiskEvent::Listed { chunks, free_bytes, is_draining: false }));
    }

    async fn load(self, disk: DiskId, chunks: Vec<ChunkId>) {
        let delay = self.world().disk_delay(self.id);
        self.wait(delay).await;
        let summary =
            |chunk| self.with(|it| it.images.get(&chunk).map_or(Summary::GONE, Image::summary));
        let found = chunks.into_iter().map(|chunk| (chunk, summary(chunk))).collect();
        self.step(Input::Disk(disk, DiskEvent::Loaded(found)));
    }

    /// Waits for a disk, which may be replaced meanwhile.
    async fn wait_for(
        &self,
        disk: DiskId,
        chunk: ChunkId,
        delay: Micros,
    ) -> Result<(), ChunkError> {
        self.wait(delay).await;
        let is_there = self.world().node(self.id).disk.in_service.contains(&disk);
        is_there.then_some(()).ok_or(ChunkError::disk_lost(chunk, self.id))
    }

    async fn persist(self, disk: DiskId, chunk: ChunkId, operation: Operation) {
        let is_append = matches!(operation, Operation::Append { .. });
        let named = if is_append { None } else { Some(format!("{operation:?}")) };
        let result = self.carry_out(disk, chunk, operation).await;
        if let Some(operation) = named {
            self.world().explain(|| format!("n{} {operation} {chunk}: {result:?}", self.id));
        }
        self.step(Input::Persisted { disk, chunk, result });
    }

    async fn carry_out(
        &self,
        disk: DiskId,
        chunk: ChunkId,
        operation: Operation,
    ) -> Result<Summary, ChunkError> {
        let id = self.id;
        match operation {
            Operation::Append { .. } | Operation::Fence { .. } => {
                self.change(disk, chunk, &operation).await
            }
            Operation::Seal { length, .. } => {
                let summary = self.change(disk, chunk, &operation).await?;
                self.world().open(id, chunk)?.0.cut(DATA_AT + length);
                Ok(summary)
            }
            Operation::MarkDamaged => {
                self.world().coverage.hit(Branch::DamageFound);
                self.change(disk, chunk, &operation).await
            }
            Operation::Create { .. } | Operation::Install | Operation::Delete => {
                let delay = self.world().disk_delay(id);
                self.wait_for(disk, chunk, delay).await?;
                self.change_folder(disk, chunk, &operation)
            }
        }
    }

    fn change_folder(
        &self,
        place: DiskId,
        chunk: ChunkId,
        operation: &Operation,
    ) -> Result<Summary, ChunkError> {
        let mut world = self.world();
        let is_crowded = world.sabotage == Some(Sabotage::FragmentsOnOneDisk);
        let disk = &mut world.node_mut(self.id).disk;
        let mut file = match operation {
            Operation::Create { .. } if disk.is_full => {
                return Err(ChunkError::NoSpace { chunk, node: self.id });
            }
            Operation::Create { version } => {
                File::new(Image::new(*version, Opened::CRC32C).header(chunk, CLUSTER))
            }
            Operation::Install => {
                let copy = disk.copies.remove(&chunk);
                copy.ok_or_else(|| failed(chunk, self.id, "the copy is gone"))?
            }
            _ => {
                disk.remove(chunk);
                world.removed(self.id, chunk);
                let running = world.running(self).expect("its task goes on");
                running.images.remove(&chunk);
                return Ok(Summary::GONE);
            }
        };
        let image = image_of(self.id, chunk, &mut file).expect("it was made just now");
        let summary = image.summary();
        disk.place(chunk, file);
        disk.places.insert(chunk, if is_crowded { disk.in_service[0] } else { place });
        world.placed(self.id, chunk);
        world.running(self).expect("its task goes on").images.insert(chunk, image);
        Ok(summary)
    }

    /// Makes a change durable, if there is anything to change. When that fails the replica is what
    /// it was before.
    async fn change(
        &self,
        disk: DiskId,
        chunk: ChunkId,
        operation: &Operation,
    ) -> Result<Summary, ChunkError> {
        let id = self.id;
        let (change, delay) = {
            let mut world = self.world();
            let (delay, is_full) = (world.disk_delay(id), world.node(id).disk.is_full);
            let is_early = matches!(operation, Operation::Append { .. })
                && world.sabotage == Some(Sabotage::AckBeforeSync);
            let (file, image) = world.open(id, chunk)?;
            let had_failed = image.has_failed();
            let Some(change) = image.plan(&mut Opened(id, chunk, file), operation)? else {
                return Ok(image.summary());
            };
            if !file.write_all(&change.writes, is_full) {
                image.failed(&change);
                return Err(ChunkError::NoSpace { chunk, node: id });
            }
            if is_early {
                *image = change.next;
                let summary = image.summary();
                let process = self.clone();
                let sync = async move {
                    process.wait(delay).await;
                    if let Ok((file, _)) = process.world().open(id, chunk) {
                        file.sync();
                    }
                };
                world.begin(self.owner(), Box::pin(sync));
                return Ok(summary);
            }
            if had_failed {
                world.coverage.hit(Branch::FencedAfterFailure);
            }
            (change, delay)
        };
        self.wait_for(disk, chunk, delay).await?;
        let mut world = self.world();
        let is_failing = std::mem::take(&mut world.node_mut(id).disk.is_failing);
        if is_failing {
            world.faults.hit(super::coverage::FaultKind::SyncFailed);
            let mut random = world.random.clone();
            let is_retried = world.sabotage == Some(Sabotage::SyncRetried);
            let (file, image) = world.open(id, chunk)?;
            file.fail_sync(&mut random);
            if !is_retried {
                image.failed(&change);
            }
            world.random = random;
            if !is_retried {
                return Err(failed(chunk, id, "the sync failed"));
            }
        }
        let (file, image) = world.open(id, chunk)?;
        file.sync();
        *image = change.next;
        Ok(image.summary())
    }

    /// Gives verified bytes to whoever asks for them.
    pub(super) async fn serve_read(self, request: ReadRequest) -> Result<Bytes, ChunkError> {
        let ReadRequest { at: At { chunk, version }, offset, length } = request;
        let delay = self.world().disk_delay(self.id) / 4;
        self.wait(delay).await;
        let result = {
            let mut world = self.world();
            let is_blind = world.sabotage == Some(Sabotage::ReadUnverified);
            let (file, image) = world.open(self.id, chunk)?;
            let file = Opened(self.id, chunk, file);
            image.check_version(file.identity(), version)?;
            if is_blind && let Ok(bytes) = file.read(DATA_AT + offset, length as usize) {
                return Ok(bytes.into());
            }
            image.read(&file, offset, length as usize)
        };
        if let Err(ChunkError::Corrupt { .. }) = result {
            self.step(Input::Damaged(chunk));
        }
        result
    }

    pub(super) async fn serve_checksum(
        self,
        chunk: ChunkId,
        length: u64,
    ) -> Result<u32, ChunkError> {
        let result = self
            .world()
            .open(self.id, chunk)
            .and_then(|(file, image)| image.checksum(&Opened(self.id, chunk, file), length));
        if let Err(ChunkError::Corrupt { .. }) = result {
            self.step(Input::Damaged(chunk));
        }
        result
    }

    async fn make_copy(self, request: CopyRequest, build: Option<BuildRequest>) {
        let (chunk, result) = (request.at.chunk, self.copy_pieces(&request, build.as_ref()).await);
        self.step(Input::Copied { chunk, result });
    }

    async fn copy_pieces(
        &self,
        request: &CopyRequest,
        build: Option<&BuildRequest>,
    ) -> Result<(), ChunkError> {
        let (At { chunk, version }, id) = (request.at, self.id);
        let mut image = Image::new(version, Opened::CRC32C).bound_to(chunk);
        let mut file = File::new(image.header(chunk, CLUSTER));
        let sabotage = self.world().sabotage.filter(|_| build.is_some());
        let mut change = |operation| {
            let change = image.plan(&mut Opened(id, chunk, &mut file), &operation)?;
            let change = change.expect("each step changes the copy");
            if !file.write_all(&change.writes, self.world().node(id).disk.is_full) {
                return Err(ChunkError::NoSpace { chunk, node: id });
            }
            if sabotage != Some(Sabotage::SwitchBeforeSync) {
                file.sync();
            }
            image = change.next;
            Ok(())
        };
        for piece in request.pieces(build.map_or(COPY_PIECE_BYTES, |it| it.cell_bytes as usize)) {
            let pieces = vec![match build {
                Some(build) => self.build_piece(build, piece).await?,
                None => self.fetch(&request.sources, piece).await?,
            }];
            let delay = self.world().disk_delay(id);
            self.wait(delay).await;
            change(Operation::Append { pieces })?;
        }
        change(Operation::Seal { version, length: request.length })?;
        if let Some(build) = build.filter(|_| sabotage != Some(Sabotage::WrongDecoding)) {
            let verified =
                build.verify(id, image.checksum(&Opened(id, chunk, &mut file), request.length)?);
            self.world().ensure(
                verified.is_ok(),
                "a rebuilt fragment has the checksum on record",
                || format!("{verified:?}"),
            );
        }
        self.world().node_mut(id).disk.copies.insert(chunk, file);
        Ok(())
    }

    async fn fetch(&self, sources: &[NodeId], piece: ReadRequest) -> Result<Bytes, ChunkError> {
        let met_damage = &AtomicBool::new(false);
        let read = |source, request| async move {
            let is_blind = self.world().sabotage == Some(Sabotage::CopyUnverified);
            if is_blind && let Some(bytes) = self.world().peek(source, &request) {
                return Ok(bytes);
            }
            let read = self.read_from(source, request).await;
            met_damage.fetch_or(matches!(read, Err(ChunkError::Corrupt { .. })), Ordering::Relaxed);
            read
        };
        let bytes = fetch(self.id, sources, piece, read).await?;
        if met_damage.load(Ordering::Relaxed) {
            self.world().coverage.hit(Branch::CopiedFromNext);
        }
        Ok(bytes)
    }
}

impl World {
    /// Bytes of a node's file as they are.
    fn peek(&self, node: NodeId, request: &ReadRequest) -> Option<Bytes> {
        let file = self.node(node).disk.files.get(&request.at.chunk)?;
        file.read(DATA_AT + request.offset, request.length as usize).map(Bytes::copy_from_slice)
    }
}

/// Tells the leader every second that the node lives, and from time to time what it has.
pub(super) async fn heartbeats(process: Process) {
    let (mut reporter, mut greeted) = (Reporter::default(), None);
    loop {
        let free_bytes = process.world().node(process.id).disk.free_bytes();
        let disks = process.world().node(process.id).disk.in_service.clone();
        disks.into_iter().for_each(|it| process.step(Input::Disk(it, DiskEvent::Free(free_bytes))));
        let nodes = process.world().nodes.len();
        let mut beat = process.with(|running| {
            if greeted.replace(running.leader) != Some(running.leader) {
                reporter = Reporter::default();
            }
            reporter.report(&running.replicas, nodes, free_bytes, running.pool.writing())
        });
        process.world().spoil_report(&mut beat);
        let (sent, obeyed) = (process.world().now, beat.term);
        let sent_ms = process.world().clock_ms(process.id);
        let hear = move |leader: Process| async move {
            let master = leader.master()?;
            leader.world().observe_heartbeat(&leader, beat.node);
            master.heartbeat(beat).ok()
        };
        let answer = process.call_leader(micros(Reporter::TIMEOUT), "beats", hear).await.flatten();
        let heard = answer.as_ref().map(|answer| answer.term);
        let is_renewed = heard.is_some_and(|term| term >= obeyed);
        process.world().disturbed(process.id, !is_renewed);
        if is_renewed {
            process.world().node_mut(process.id).renewed_at = sent;
        }
        if heard.is_some() || process.world().sabotage == Some(Sabotage::LeaseIgnored) {
            process.step(Input::LeaseRenewed { sent_ms, term: heard.unwrap_or(obeyed) });
        }
        if !answer.is_some_and(|answer| reporter.heard(&answer)) {
            process.sleep(Reporter::INTERVAL).await;
        }
    }
}

/// Tells the namespace which chunks of unfinished files are still needed.
pub(super) async fn touches(process: Process) {
    loop {
        let interval = process.world().plan.grace / 10;
        process.wait(interval).await;
        let held = process.with(|running| running.held.clone());
        let round = (process.world().now, held.chunks());
        if process.world().sabotage != Some(Sabotage::CollectedWhileHeld) {
            held.touch(&process).await;
        }
        process.with(|running| running.seen.last_touch = round);
    }
}
