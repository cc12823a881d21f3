//! The calls that chunkservers answer. Numbers 128 to 143.

use onefold_files_chunkserver::{
    At, BuildRequest, CopyRequest, CreateRequest, DeleteRequest, FenceRequest, Inventory,
    InventoryRequest, ReadRequest, ReplicaReport, SealRequest, WriteRequest,
};
use onefold_transport::methods;
use onefold_types::{ChunkId, Timestamp};

methods! {
    /// Leader to replica: create an empty replica.
    128 pub(crate) Create "chunk.create" CreateRequest => (), Peer on Cluster;
    /// Writer to primary: append the body; answers its offset once it is durable everywhere.
    129 pub(crate) Append "chunk.append" At => u64, Peer on Cluster;
    /// Primary to secondary: write the body at an offset.
    130 pub(crate) Write "chunk.write" WriteRequest => (), Peer on Cluster;
    /// Anyone to replica: verified bytes. The body may be a `FragmentChecksum`, which 0.3.0 ignores.
    131 pub(crate) Read "chunk.read" ReadRequest => (), Peer on Cluster;
    /// Leader to replica: refuse older versions from now on; answers what is durable.
    132 pub(crate) Fence "chunk.fence" FenceRequest => ReplicaReport, Peer on Cluster;
    /// Leader to replica: the chunk ends at this length.
    133 pub(crate) Seal "chunk.seal" SealRequest => (), Peer on Cluster;
    /// Leader to a node without a replica: make one from those of other nodes.
    134 pub(crate) Copy "chunk.copy" CopyRequest => (), Peer on Cluster;
    /// Leader to replica: remove it.
    135 pub(crate) Delete "chunk.delete" DeleteRequest => (), Peer on Cluster;
    /// Leader to replica: what do you have?
    136 pub(crate) Stat "chunk.stat" ChunkId => Option<ReplicaReport>, Peer on Cluster;
    /// Leader to chunkserver: verify all replicas now; answers when that began.
    137 pub(crate) ScrubNow "chunk.scrub" () => Timestamp, Peer on Cluster;
    /// Leader to a node: make a fragment, or a replica from fragments.
    138 pub(crate) Build "chunk.build" Box<BuildRequest> => (), Peer on Cluster;
    /// Leader to holder: the checksum of the first bytes of a file.
    139 pub(crate) Checksum "chunk.checksum" (ChunkId, u64) => u32, Peer on Cluster;
    /// Leader to chunkserver: digests or files of some ranges. Nodes up to 0.3.0 do not know the call.
    140 pub(crate) GetInventory "chunk.inventory" InventoryRequest => Option<Inventory>, Peer on Cluster;
    /// Any node to chunkserver, from level 5: which of these files are on its disks, and how they are.
    143 pub(crate) Inspect "chunk.inspect" Vec<ChunkId> => Vec<ReplicaReport>, Peer on Cluster;
}
