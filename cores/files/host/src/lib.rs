//! The exits of the master, of readers and of writers' leases: all that they have a node do for them.
//!
//! Their work is long conversations, which read best as `async` functions. These wait for nothing but
//! the futures of a [`Host`], so a host that polls them in a fixed order gets the same run every time.
//!
//! The master and the client both stand on this crate, and neither on the other. So the [`Grant`] that the
//! master gives a writer is here too.
//!
//! Internal to Onefold: this crate has no stable API.

#![cfg_attr(not(test), no_std)]

extern crate alloc;

mod grant;

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt::Arguments;
use core::time::Duration;

use bytes::Bytes;
use lock_api::{Mutex, RawMutex};
use onefold_files_api::{FilesError, Totals};
use onefold_files_chunkserver::{
    Answer, ChunkError, Inventory, InventoryRequest, ReadRequest, Request,
};
use onefold_files_layout::{FragmentChecksum, Layout};
use onefold_files_namespace::{Command, Query, Reply};
use onefold_table_core::SpaceView;
use onefold_types::limits::CHUNK_BYTES_MAX;
use onefold_types::{ChunkId, ClusterTime, Feature, GroupId, Locations, NodeId, Timestamp};

pub use self::grant::Grant;

/// What the tasks of a host share, behind its [lock](Host::Lock).
pub type Shared<H, T> = Arc<Mutex<<H as Host>::Lock, T>>;

/// A process on a node, real or simulated. Cheap to clone.
pub trait Host: Clone + Send + Sync + 'static {
    /// Guards what tasks share; never held while one waits.
    type Lock: RawMutex + Send + Sync;

    /// The name under which one command is carried out once, however often it is proposed.
    type Turn: Send + Sync;

    /// Bytes of a cell of a coded chunk. Only a simulator, whose files are tiny, has others.
    const CELL_BYTES: u32 = onefold_files_erasure::CELL_BYTES;

    /// A cell for a disk, all of whose bytes `fill` writes.
    fn make_cell(fill: impl FnOnce(&mut [u8])) -> Bytes {
        let mut cell = alloc::vec![0; Self::CELL_BYTES as usize];
        fill(&mut cell);
        cell.into()
    }

    /// Rebalancing begins only if so many bytes would have to move between two disks. Only a simulator, whose
    /// files are tiny, has another bound.
    fn uneven_bytes_min(&self) -> u64 {
        CHUNK_BYTES_MAX
    }

    /// This node.
    fn node(&self) -> NodeId;

    /// A clock that never goes back.
    fn now(&self) -> Duration;

    /// The date and time of day, as well as this node knows them.
    fn wall_time(&self) -> Timestamp;

    /// What this node's own clock shows, whatever the cluster takes for the time.
    fn own_time(&self) -> Timestamp {
        self.wall_time()
    }

    /// The time that the root would stamp on a command now.
    fn cluster_time(&self) -> ClusterTime {
        self.wall_time().into()
    }

    /// Waits.
    fn sleep(&self, time: Duration) -> impl Future<Output = ()> + Send;

    /// Has work go on by itself, until the process stops.
    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static);

    /// Logs what an operator should look at.
    fn warn(&self, message: Arguments<'_>);

    /// Logs what an operator may want to know.
    fn info(&self, message: Arguments<'_>);

    /// Logs what only a search for a fault needs.
    fn debug(&self, message: Arguments<'_>);

    /// The nodes of the cluster: each has a chunkserver, heard of or not.
    fn hosts(&self) -> BTreeSet<NodeId>;

    /// Nodes that leave the cluster or have left it.
    fn leaving(&self) -> BTreeSet<NodeId>;

    /// Where the nodes stand.
    fn locations(&self) -> Arc<Locations>;

    /// Whether a node is known to serve chunks much more slowly than the others.
    fn reads_slowly(&self, _node: NodeId) -> bool {
        false
    }

    /// Whether the cluster's level has a feature, as far as this node has heard.
    fn allows(&self, _feature: Feature) -> bool {
        false
    }

    /// The term in which this node leads the namespace, as far as it knows.
    fn term(&self) -> Option<u64>;

    /// The namespace as far as this node has applied it. This and the next are for the master, which has a replica.
    fn view(&self) -> SpaceView;

    /// A state of the namespace that shows everything acknowledged before the call.
    fn fresh_view(&self) -> impl Future<Output = Result<SpaceView, FilesError>> + Send;

    /// The layout of a chunk: with `is_latest` one that shows everything acknowledged before the call, else
    /// whichever is at hand. A node without a replica of the namespace asks for it.
    fn chunk(
        &self,
        chunk: ChunkId,
        is_latest: bool,
    ) -> impl Future<Output = Result<Option<Layout>, FilesError>> + Send {
        async move {
            let view = if is_latest { self.fresh_view().await? } else { self.view() };
            Query(&view).layout(chunk)
        }
    }

    /// Those of the chunks that wait for garbage collection, in whichever state is at hand.
    fn garbage_among(
        &self,
        chunks: &[ChunkId],
    ) -> impl Future<Output = Result<Vec<ChunkId>, FilesError>> + Send {
        async move { Query(&self.view()).garbage_among(chunks) }
    }

    /// Has the other groups of the namespace close their pins of a chunk that is being sealed; answers the end of
    /// the last byte that they refer to.
    fn close_pins(&self, _chunk: ChunkId) -> impl Future<Output = Result<u64, FilesError>> + Send {
        async { Ok(0) }
    }

    /// The chunks among these that one of those groups has pinned, each with the end of the last byte that it refers to.
    fn referenced_ends(
        &self,
        _group: GroupId,
        _chunks: &[ChunkId],
    ) -> impl Future<Output = Result<Vec<(ChunkId, u64)>, FilesError>> + Send {
        async { Ok(Vec::new()) }
    }

    /// Sends a command to each of those groups, whatever becomes of it.
    fn run_in_other_groups(&self, _command: &Command) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// What was removed and can be brought back, in all groups that answer.
    fn removed(&self) -> impl Future<Output = Result<Totals, FilesError>> + Send {
        async { Ok(Query(&self.view()).counters()?.removed) }
    }

    /// A name for the next command.
    fn turn(&self) -> Self::Turn;

    /// Carries out a command unless one of this name was: then it answers what that did.
    fn propose(
        &self,
        command: &Command,
        turn: &Self::Turn,
    ) -> impl Future<Output = Result<Reply, FilesError>> + Send;

    /// Carries out a command, exactly once.
    fn run(&self, command: &Command) -> impl Future<Output = Result<Reply, FilesError>> + Send {
        async move { self.propose(command, &self.turn()).await }
    }

    /// Asks a node's chunkserver; another node's for no longer than [`Request::timeout`]. The first
    /// poll reaches this node's own.
    fn ask(
        &self,
        node: NodeId,
        request: Request,
    ) -> impl Future<Output = Result<Answer, ChunkError>> + Send;

    /// A part of what a node has; nothing if it cannot tell yet. Only a master that compares digests asks.
    fn inventory(
        &self,
        _node: NodeId,
        _request: InventoryRequest,
    ) -> impl Future<Output = Result<Option<Inventory>, FilesError>> + Send {
        async { Ok(None) }
    }

    /// The checksum of the first `length` bytes of a node's fragment, which it has without reading them.
    fn checksum(
        &self,
        node: NodeId,
        file: ChunkId,
        length: u64,
    ) -> impl Future<Output = Result<u32, ChunkError>> + Send;

    /// Verified bytes of a node's replica; another node has [`ReadRequest::TIMEOUT`] for them.
    fn read(
        &self,
        node: NodeId,
        request: ReadRequest,
    ) -> impl Future<Output = Result<Bytes, ChunkError>> + Send;

    /// The same of a fragment, which its holder first compares with the record.
    fn read_fragment(
        &self,
        node: NodeId,
        request: ReadRequest,
        _recorded: Option<FragmentChecksum>,
    ) -> impl Future<Output = Result<Bytes, ChunkError>> + Send {
        self.read(node, request)
    }
}
