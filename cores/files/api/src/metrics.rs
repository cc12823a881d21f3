//! What the file system counts on a node.

/// Numbers of one node. Those of chunks are known where the namespace is led, and zero elsewhere.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FilesMetrics {
    /// Replicas of chunks on the node's disk.
    pub replicas: u64,
    /// Bytes of data in them.
    pub replica_bytes: u64,
    /// Replicas that were found damaged and are not replaced yet.
    pub replicas_damaged: u64,
    /// Bytes of replicas taken from other nodes.
    pub copied_bytes: u64,
    /// When the node began to verify all its replicas, in seconds since 1970.
    pub scrub_began_s: u64,
    /// Bytes verified since then.
    pub scrub_verified_bytes: u64,
    /// Replicas found damaged since then.
    pub scrub_damaged: u64,
    /// Pieces of files read from chunks.
    pub reads: u64,
    /// Pieces for which a second replica was asked.
    pub reads_hedged: u64,
    /// Pieces that the second one gave first.
    pub hedges_won: u64,
    /// Chunks with fewer good replicas than they should have.
    pub chunks_short: u64,
    /// Chunks without a live replica.
    pub chunks_unavailable: u64,
    /// Bytes of missing replicas for which there is a node.
    pub missing_bytes: u64,
    /// Bytes that go from fuller disks to emptier ones.
    pub uneven_bytes: u64,
}

impl FilesMetrics {
    /// Each number with its name and its meaning.
    pub fn each(&self) -> [(&'static str, &'static str, u64); 14] {
        [
            ("replicas", "Replicas of chunks on this node's disk.", self.replicas),
            ("replica_bytes", "Bytes of data in the replicas.", self.replica_bytes),
            (
                "replicas_damaged",
                "Replicas that were found damaged and are not replaced yet.",
                self.replicas_damaged,
            ),
            ("copied_bytes_total", "Bytes of replicas taken from other nodes.", self.copied_bytes),
            (
                "scrub_began_seconds",
                "When the node began to verify all its replicas, in seconds since 1970.",
                self.scrub_began_s,
            ),
            ("scrub_verified_bytes", "Bytes verified since then.", self.scrub_verified_bytes),
            ("scrub_damaged", "Replicas found damaged since then.", self.scrub_damaged),
            ("reads_total", "Pieces of files read from chunks.", self.reads),
            (
                "reads_hedged_total",
                "Pieces for which a second replica was asked, since the first took long.",
                self.reads_hedged,
            ),
            ("hedges_won_total", "Pieces that the second replica gave first.", self.hedges_won),
            (
                "chunks_short",
                "On the leader of the files: chunks with fewer good replicas than they should have.",
                self.chunks_short,
            ),
            (
                "chunks_unavailable",
                "On the leader of the files: chunks without a live replica.",
                self.chunks_unavailable,
            ),
            (
                "missing_bytes",
                "On the leader of the files: bytes of missing replicas for which there is a node.",
                self.missing_bytes,
            ),
            (
                "uneven_bytes",
                "On the leader of the files: bytes that go from fuller disks to emptier ones.",
                self.uneven_bytes,
            ),
        ]
    }
}
