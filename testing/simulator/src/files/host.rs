//! The exits of the master, of readers and of writers on a simulated node.

use std::{collections::BTreeSet, fmt::Arguments, sync::Arc, time::Duration};

use bytes::Bytes;
use onefold_files_api::FilesError;
use onefold_files_chunkserver::{
    Answer, ChunkError, Inventory, InventoryRequest, ReadRequest, Request,
};
use onefold_files_client::write::Allocator;
use onefold_files_erasure::FragmentId;
use onefold_files_host::{Grant, Host};
use onefold_files_layout::Layout;
use onefold_files_master::Master;
use onefold_files_namespace::{Command, Reply, StorageCommand};
use onefold_table_core::SpaceView;
use onefold_types::{ChunkId, Feature, Locations, NodeId, Timestamp, limits::CHUNK_BYTES_MAX};

use super::{
    namespace::Turn,
    sabotage::Sabotage,
    topology::Standing,
    world::{Micros, Process, SECOND, micros},
};

/// How long the leader is looked for.
const LEADER_TIMEOUT: Micros = 12 * SECOND;

/// A call that has more time ends then: connections that lose something break.
const CALL_MAX: Micros = 120 * SECOND;

impl Host for Process {
    type Lock = parking_lot::RawMutex;
    type Turn = Turn;

    const CELL_BYTES: u32 = 4096;

    fn uneven_bytes_min(&self) -> u64 {
        let plan = &self.world().plan;
        if plan.upkeep.is_some() { plan.piece_bytes_max } else { CHUNK_BYTES_MAX }
    }

    fn node(&self) -> NodeId {
        self.id
    }

    fn now(&self) -> Duration {
        Duration::from_millis(self.world().clock_ms(self.id))
    }

    fn wall_time(&self) -> Timestamp {
        self.world().wall()
    }

    async fn sleep(&self, time: Duration) {
        self.wait(micros(time)).await;
    }

    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        self.world().begin(self.owner(), Box::pin(work));
    }

    fn warn(&self, message: Arguments<'_>) {
        self.debug(message);
    }

    fn info(&self, message: Arguments<'_>) {
        self.debug(message);
    }

    fn debug(&self, message: Arguments<'_>) {
        self.world().explain(|| format!("n{}: {message}", self.id));
    }

    fn hosts(&self) -> BTreeSet<NodeId> {
        let mut world = self.world();
        // The master asks this whenever it draws its picture of the nodes.
        world.observe_silence(self);
        world.ids().into_iter().collect()
    }

    fn leaving(&self) -> BTreeSet<NodeId> {
        let world = self.world();
        if world.sabotage == Some(Sabotage::DrainIgnored) {
            return BTreeSet::new();
        }
        world.ids_where(|standing| standing != Standing::Staying).into_iter().collect()
    }

    fn locations(&self) -> Arc<Locations> {
        let world = self.world();
        if world.sabotage == Some(Sabotage::ZonesIgnored) {
            return Arc::default();
        }
        world.locations.clone()
    }

    fn allows(&self, feature: Feature) -> bool {
        let world = self.world();
        let is_upgraded = world.now >= world.plan.upgraded_at;
        feature.is_in(if is_upgraded { world.plan.upgraded_level } else { 3 })
    }

    fn term(&self) -> Option<u64> {
        let (term, leader) = self.with(|running| running.leader);
        (leader == Some(self.id)).then_some(term)
    }

    fn view(&self) -> SpaceView {
        self.with(|running| running.lagging.clone()).unwrap_or_else(|| self.world().log.view())
    }

    async fn fresh_view(&self) -> Result<SpaceView, FilesError> {
        let view = self.look(|world| world.log.view()).await?;
        self.world().catch_up(self.id);
        Ok(view)
    }

    fn turn(&self) -> Turn {
        Turn::new(self)
    }

    async fn propose(&self, command: &Command, turn: &Turn) -> Result<Reply, FilesError> {
        let mut command = command.clone();
        self.world().spoil_seal(self, &mut command);
        if let Command::Storage(StorageCommand::BuildDigests { limit }) = &mut command {
            // These worlds have few chunks, and faults are to meet digests that are half built.
            *limit = 2;
        }
        self.world().spoil_move(&mut command);
        self.world().observe_command(self, &command);
        let answer = self.send(&command, Bytes::new(), turn).await;
        self.world()
            .disturbed(self.id, matches!(command, Command::Touch { .. }) && answer.is_err());
        answer
    }

    async fn ask(&self, node: NodeId, request: Request) -> Result<Answer, ChunkError> {
        self.world().observe_request(node, &request);
        let sent = request.clone();
        let is_parity =
            FragmentId::of_file(request.chunk()).is_some_and(|it| it.index >= it.code.data());
        if matches!(request, Request::Write(..))
            && is_parity
            && self.world().sabotage == Some(Sabotage::AckBeforeParity)
        {
            return Ok(Answer::Done);
        }
        let serve = move |server: Process| server.serve(sent);
        let answer = self.at(node, request.chunk(), request.timeout(), serve).await;
        let mut world = self.world();
        world.observe_answer(self, node, &request, &answer);
        match (request, world.sabotage) {
            (Request::Seal(_), Some(Sabotage::StaleReplicaTaken)) => Ok(Answer::Done),
            _ => answer,
        }
    }

    async fn inventory(
        &self,
        node: NodeId,
        request: InventoryRequest,
    ) -> Result<Option<Inventory>, FilesError> {
        let serve = move |server: Process| async move {
            let mut inventory = server.with(|running| running.replicas.inventory(&request));
            if let Some(inventory) = &mut inventory {
                server.world().spoil_inventory(inventory);
            }
            Ok(inventory)
        };
        Ok(self.at(node, ChunkId(0), InventoryRequest::TIMEOUT, serve).await?)
    }

    async fn checksum(&self, node: NodeId, file: ChunkId, length: u64) -> Result<u32, ChunkError> {
        self.at(node, file, ReadRequest::TIMEOUT, move |server| server.serve_checksum(file, length))
            .await
    }

    async fn read(&self, node: NodeId, request: ReadRequest) -> Result<Bytes, ChunkError> {
        let read = self.read_from(node, request).await;
        self.world().observe_read(self, node, request, read.is_ok());
        read
    }
}

impl Allocator for Process {
    type Host = Self;

    fn host(&self) -> &Self {
        self
    }

    async fn allocate(&self) -> Result<Grant, FilesError> {
        let (writer, storage) = (self.id, self.world().storage());
        let allocate = move |leader: Process| async move {
            Some(leader.master()?.allocate(writer, storage).await)
        };
        self.at_leader(LEADER_TIMEOUT, LEADER_TIMEOUT, "allocates", allocate).await?
    }

    async fn allocate_coded(&self) -> Result<Option<Layout>, FilesError> {
        let (writer, storage) = (self.id, self.world().storage());
        let allocate = move |leader: Process| async move {
            Some(leader.master()?.allocate_coded(writer, storage).await)
        };
        self.at_leader(LEADER_TIMEOUT, LEADER_TIMEOUT, "allocates", allocate).await?
    }

    async fn seal(&self, chunk: ChunkId) -> Result<(), FilesError> {
        let seal =
            move |leader: Process| async move { leader.master().map(|it| it.seal_soon(chunk)) };
        self.at_leader(LEADER_TIMEOUT, LEADER_TIMEOUT, "seals", seal).await
    }
}

impl Process {
    /// The master, if this node takes itself for the leader.
    pub(super) fn master(&self) -> Option<Master<Self>> {
        self.term().map(|_| self.with(|running| running.master.clone()))
    }

    /// Reads from a node, this one or another.
    pub(super) async fn read_from(
        &self,
        node: NodeId,
        request: ReadRequest,
    ) -> Result<Bytes, ChunkError> {
        let read = move |server: Process| server.serve_read(request);
        self.at(node, request.at.chunk, ReadRequest::TIMEOUT, read).await
    }

    /// Has a chunkserver do something, this node's or another's.
    async fn at<T: Send + 'static, F: Future<Output = Result<T, ChunkError>> + Send + 'static>(
        &self,
        node: NodeId,
        chunk: ChunkId,
        timeout: Duration,
        serve: impl FnOnce(Self) -> F + Send + 'static,
    ) -> Result<T, ChunkError> {
        if node == self.id {
            return serve(self.clone()).await;
        }
        let answer = self.call(node, micros(timeout).min(CALL_MAX), "is asked", serve).await;
        let reason = "no answer in time".to_owned();
        answer.unwrap_or(Err(ChunkError::Unreachable { chunk, node, reason }))
    }
}
