//! The core's `Host` on a real node: tokio, the namespace's group, chunkservers.

use std::collections::BTreeSet;
use std::fmt::Arguments;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use onefold_files_chunkserver::{
    Answer, ChunkError, Inventory, InventoryRequest, ReadRequest, ReplicaReport, Request,
};
use onefold_files_client::check::CheckHost;
use onefold_files_client::router::Groups;
use onefold_files_host::Host;
use onefold_files_layout::{FragmentChecksum, Layout};
use onefold_files_namespace::{Command, Found, Lookup, Query, Reply};
use onefold_replica::Consistency;
use onefold_table::SpaceView;
use onefold_transport::Turn;
use onefold_types::{ChunkId, ClusterTime, Feature, GroupId, Locations, NodeId, Timestamp};
use onefold_worker::boxed;
use parking_lot::RwLock;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::api::{FilesError, Totals, Usage};
use crate::chunk::ChunkServer;
use crate::commands::Commands;
use crate::slow::SlowNodes;

/// This node, to the core. Cheap to clone.
#[derive(Clone)]
pub(crate) struct NodeHost(pub(crate) Arc<Parts>);

pub(crate) struct Parts {
    pub(crate) commands: Commands,
    pub(crate) chunks: ChunkServer,
    /// Every node is told these three, whoever leads.
    pub(crate) members: RwLock<BTreeSet<NodeId>>,
    pub(crate) leaving: RwLock<BTreeSet<NodeId>>,
    pub(crate) locations: RwLock<Arc<Locations>>,
    pub(crate) slow: SlowNodes,
    began: Instant,
    tasks: TaskTracker,
    shutdown: CancellationToken,
}

impl NodeHost {
    pub(crate) fn new(
        commands: Commands,
        chunks: ChunkServer,
        tasks: TaskTracker,
        shutdown: CancellationToken,
    ) -> Self {
        let (leaving, locations, began) = (RwLock::default(), RwLock::default(), Instant::now());
        Self(Arc::new(Parts {
            commands,
            chunks,
            members: RwLock::default(),
            leaving,
            locations,
            slow: SlowNodes::default(),
            began,
            tasks,
            shutdown,
        }))
    }
}

impl Host for NodeHost {
    type Lock = parking_lot::RawMutex;
    type Turn = Turn;

    fn make_cell(fill: impl FnOnce(&mut [u8])) -> Bytes {
        onefold_disk::INCOMING_BUFFERS.filled(Self::CELL_BYTES as usize, fill)
    }

    fn node(&self) -> NodeId {
        self.0.chunks.store().node()
    }

    fn now(&self) -> Duration {
        self.0.began.elapsed()
    }

    fn wall_time(&self) -> Timestamp {
        self.cluster_time().latest()
    }

    fn own_time(&self) -> Timestamp {
        crate::chunk::wall_time()
    }

    fn cluster_time(&self) -> ClusterTime {
        self.0.commands.root().recent_time()
    }

    async fn sleep(&self, time: Duration) {
        tokio::time::sleep(time).await;
    }

    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        self.0.tasks.spawn(boxed(self.0.shutdown.clone().run_until_cancelled_owned(work)));
    }

    fn warn(&self, message: Arguments<'_>) {
        tracing::warn!("{message}");
    }

    fn info(&self, message: Arguments<'_>) {
        tracing::info!("{message}");
    }

    fn debug(&self, message: Arguments<'_>) {
        tracing::debug!("{message}");
    }

    fn hosts(&self) -> BTreeSet<NodeId> {
        let status = self.0.commands.root().replica().status();
        let mut hosts = self.0.members.read().clone();
        hosts.extend(status.voters.into_iter().chain(status.learners));
        hosts
    }

    fn leaving(&self) -> BTreeSet<NodeId> {
        self.0.leaving.read().clone()
    }

    fn locations(&self) -> Arc<Locations> {
        self.0.locations.read().clone()
    }

    fn reads_slowly(&self, node: NodeId) -> bool {
        self.0.slow.reads_slowly(node)
    }

    fn allows(&self, feature: Feature) -> bool {
        self.0.commands.groups().has(feature)
    }

    fn term(&self) -> Option<u64> {
        let leadership = *self.0.commands.root().replica().leadership().borrow();
        leadership.is_self.then_some(leadership.term.get())
    }

    fn view(&self) -> SpaceView {
        self.0.commands.root().replica().view()
    }

    async fn fresh_view(&self) -> Result<SpaceView, FilesError> {
        self.0.commands.root_view().await
    }

    async fn chunk(&self, chunk: ChunkId, is_latest: bool) -> Result<Option<Layout>, FilesError> {
        self.0.commands.chunk(chunk, is_latest).await
    }

    async fn garbage_among(&self, chunks: &[ChunkId]) -> Result<Vec<ChunkId>, FilesError> {
        self.0.commands.look_up(Lookup::Garbage(chunks.to_vec()), Consistency::Local).await
    }

    async fn close_pins(&self, chunk: ChunkId) -> Result<u64, FilesError> {
        let pins = Query(&self.view()).open_pins(chunk)?;
        self.0.commands.router().close_pins(pins).await
    }

    async fn referenced_ends(
        &self,
        group: GroupId,
        chunks: &[ChunkId],
    ) -> Result<Vec<(ChunkId, u64)>, FilesError> {
        self.0.commands.router().referenced_ends(group, chunks).await
    }

    async fn run_in_other_groups(&self, command: &Command) {
        if self.0.commands.groups().has_several() {
            self.0.commands.router().run_in_others(command).await;
        }
    }

    async fn removed(&self) -> Result<Totals, FilesError> {
        let removed = Query(&self.view()).counters()?.removed;
        if !self.0.commands.groups().has_several() {
            return Ok(removed);
        }
        Ok(self.0.commands.router().add_usage(Usage { removed, ..Usage::default() }).await?.removed)
    }

    fn turn(&self) -> Turn {
        self.0.commands.sessions().turn()
    }

    async fn propose(&self, command: &Command, turn: &Turn) -> Result<Reply, FilesError> {
        self.0.commands.run_once(command, turn.into()).await
    }

    async fn ask(&self, node: NodeId, request: Request) -> Result<Answer, ChunkError> {
        self.0.chunks.ask(node, request).await
    }

    async fn inventory(
        &self,
        node: NodeId,
        request: InventoryRequest,
    ) -> Result<Option<Inventory>, FilesError> {
        let answer = self.0.chunks.inventory_of(node, &request).await;
        answer.map_err(|error| FilesError::Unavailable { reason: error.to_string() })
    }

    async fn checksum(&self, node: NodeId, file: ChunkId, length: u64) -> Result<u32, ChunkError> {
        self.0.chunks.checksum_at(node, file, length).await
    }

    async fn read(&self, node: NodeId, request: ReadRequest) -> Result<Bytes, ChunkError> {
        self.0.chunks.read_from(node, request, None).await
    }

    async fn read_fragment(
        &self,
        node: NodeId,
        request: ReadRequest,
        recorded: Option<FragmentChecksum>,
    ) -> Result<Bytes, ChunkError> {
        self.0.chunks.read_from(node, request, recorded).await
    }
}

impl CheckHost for NodeHost {
    async fn find(&self, lookup: Lookup) -> Result<Found, FilesError> {
        // The router is asked directly, or the balancer would take a check for load on its bucket.
        self.0.commands.router().look_up(lookup, Consistency::Linearizable).await
    }

    fn is_member(&self, node: NodeId) -> bool {
        node == self.node() || self.0.chunks.knows(node)
    }

    async fn inspect(&self, node: NodeId, files: Vec<ChunkId>) -> Option<Vec<ReplicaReport>> {
        self.0.chunks.inspect_at(node, files).await
    }
}
