//! The calls that chunkservers answer. Numbers 128 to 143.

use onefold_files_core::chunk::{
    At, CopyRequest, CreateRequest, DeleteRequest, FenceRequest, ReadRequest, ReplicaReport,
    SealRequest, WriteRequest,
};
use onefold_transport::methods;
use onefold_types::{ChunkId, Timestamp};

methods! {
    /// Leader to replica: create an empty replica.
    128 pub(crate) Create "chunk.create" CreateRequest => ();
    /// Writer to primary: append the body; answers its offset once it is durable everywhere.
    129 pub(crate) Append "chunk.append" At => u64;
    /// Primary to secondary: write the body at an offset.
    130 pub(crate) Write "chunk.write" WriteRequest => ();
    /// Anyone to replica: verified bytes.
    131 pub(crate) Read "chunk.read" ReadRequest => ();
    /// Leader to replica: refuse older versions from now on; answers what is durable.
    132 pub(crate) Fence "chunk.fence" FenceRequest => ReplicaReport;
    /// Leader to replica: the chunk ends at this length.
    133 pub(crate) Seal "chunk.seal" SealRequest => ();
    /// Leader to a node without a replica: make one from those of other nodes.
    134 pub(crate) Copy "chunk.copy" CopyRequest => ();
    /// Leader to replica: remove it.
    135 pub(crate) Delete "chunk.delete" DeleteRequest => ();
    /// Leader to replica: what do you have?
    136 pub(crate) Stat "chunk.stat" ChunkId => Option<ReplicaReport>;
    /// Leader to chunkserver: verify all replicas now; answers when that began.
    137 pub(crate) ScrubNow "chunk.scrub" () => Timestamp;
}
