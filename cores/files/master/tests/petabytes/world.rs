//! The master's host: a clock that jumps, the real state machine, and modelled nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Arguments;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use onefold_files_api::FilesError;
use onefold_files_chunkserver::{
    Answer, ChunkError, Inventory, InventoryRequest, ReadRequest, Request,
};
use onefold_files_host::Host;
use onefold_files_namespace::{Command, Reply, apply};
use onefold_table_core::{Overlay, SpaceView};
use onefold_types::{ChunkId, Locations, NodeId, Term, Timestamp};
use parking_lot::Mutex;

use crate::node::{Node, is_on_first_disk};
use crate::table::{NODES, Table};

/// What a call, a command and rebuilding a fragment take. The master's own work takes no simulated time.
const CALL: Duration = Duration::from_millis(5);
const COMMAND: Duration = Duration::from_millis(20);
const BUILD: Duration = Duration::from_secs(3);

/// The node that loses a disk.
pub(crate) const VICTIM: NodeId = NodeId(77);

#[derive(Default)]
pub(crate) struct State {
    pub(crate) now: Duration,
    pub(crate) term: u64,
    pub(crate) nodes: BTreeMap<NodeId, Node>,
    pub(crate) timers: BTreeMap<Duration, Vec<Waker>>,
    pub(crate) spawned: Vec<BoxFuture<'static, ()>>,
    /// The nodes that were asked for digests or files.
    pub(crate) asked: BTreeSet<NodeId>,
    /// Fragments whose rebuilding was ordered in this term.
    pub(crate) repairs_begun: u64,
}

#[derive(Clone)]
pub(crate) struct World {
    pub(crate) state: Arc<Mutex<State>>,
    table: Arc<Table>,
    locations: Arc<Locations>,
}

impl World {
    pub(crate) fn new() -> Self {
        let nodes = (1..=NODES).map(NodeId).map(|id| (id, Node::new(id))).collect();
        let state = Arc::new(Mutex::new(State { nodes, ..State::default() }));
        Self { state, table: Arc::new(Table::new()), locations: Arc::default() }
    }

    pub(crate) fn at<T>(&self, node: NodeId, work: impl FnOnce(&mut Node, u64) -> T) -> T {
        let state = &mut *self.state.lock();
        work(state.nodes.get_mut(&node).expect("it is a member"), state.term)
    }
}

impl Host for World {
    type Lock = parking_lot::RawMutex;
    type Turn = ();

    fn node(&self) -> NodeId {
        NodeId(1)
    }

    fn now(&self) -> Duration {
        self.state.lock().now
    }

    fn wall_time(&self) -> Timestamp {
        Timestamp(self.now().as_millis() as u64)
    }

    async fn sleep(&self, time: Duration) {
        let until = self.now() + time;
        let wait = poll_fn(|context| {
            let mut state = self.state.lock();
            if state.now >= until {
                return Poll::Ready(());
            }
            state.timers.entry(until).or_default().push(context.waker().clone());
            Poll::Pending
        });
        wait.await;
    }

    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        self.state.lock().spawned.push(Box::pin(work));
    }

    fn warn(&self, message: Arguments<'_>) {
        assert!(message.to_string().starts_with("a node has lost"), "{message}");
    }

    fn info(&self, _: Arguments<'_>) {}

    fn debug(&self, _: Arguments<'_>) {}

    fn hosts(&self) -> BTreeSet<NodeId> {
        (1..=NODES).map(NodeId).collect()
    }

    fn leaving(&self) -> BTreeSet<NodeId> {
        BTreeSet::new()
    }

    fn locations(&self) -> Arc<Locations> {
        self.locations.clone()
    }

    fn term(&self) -> Option<u64> {
        Some(self.state.lock().term)
    }

    fn view(&self) -> SpaceView {
        SpaceView::whole(self.table.clone())
    }

    async fn fresh_view(&self) -> Result<SpaceView, FilesError> {
        self.sleep(CALL).await;
        Ok(self.view())
    }

    fn turn(&self) {}

    async fn propose(&self, command: &Command, (): &()) -> Result<Reply, FilesError> {
        self.sleep(COMMAND).await;
        let term = Term(self.state.lock().term);
        let mut overlay = Overlay::new(&*self.table);
        let answer = apply((term, self.wall_time()), &mut overlay, &command.encode())?;
        self.table.write(overlay.into_batch(b""));
        answer
    }

    async fn ask(&self, node: NodeId, request: Request) -> Result<Answer, ChunkError> {
        let file = request.chunk();
        assert!(is_on_first_disk(file), "only what is lost is touched: {request:?}");
        match request {
            Request::Build(build) => {
                assert!(build.source.files().contains(&(file, VICTIM)));
                self.state.lock().repairs_begun += 1;
                self.sleep(BUILD).await;
                self.at(node, |node, _| node.build(file));
            }
            Request::Delete(_) => assert_eq!(node, VICTIM),
            other => unreachable!("{other:?}"),
        }
        Ok(Answer::Done)
    }

    async fn inventory(
        &self,
        node: NodeId,
        request: InventoryRequest,
    ) -> Result<Option<Inventory>, FilesError> {
        self.sleep(CALL).await;
        self.state.lock().asked.insert(node);
        Ok(Some(self.at(node, |node, term| node.inventory(term, request))))
    }

    async fn checksum(&self, _: NodeId, _: ChunkId, _: u64) -> Result<u32, ChunkError> {
        Ok(0)
    }

    async fn read(&self, _: NodeId, _: ReadRequest) -> Result<Bytes, ChunkError> {
        unreachable!("no chunk is sealed here")
    }
}
