//! How long the file system's operations take on a node.

use std::time::Instant;

use onefold_types::{DurationCounts, DurationHistogram};

/// The latencies of one node, since it started. Operations that failed count too.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FilesDurations {
    /// Reads from this node's replicas, with the wait for the disk and the checksums. They are
    /// measured at the chunkserver: a reader's own clock would include its slow consumer.
    pub reads: DurationCounts,
    /// Writes of files and parts, from their last byte until they are durable and committed.
    pub writes: DurationCounts,
    /// Record appends, until they are durable and committed.
    pub appends: DurationCounts,
    /// Waits for a view of the namespace that is as fresh as the reader needs.
    pub namespace_reads: DurationCounts,
    /// Commands of the namespace, from queueing to their result.
    pub namespace_writes: DurationCounts,
    /// Fsyncs that make a change of a replica durable.
    pub fsyncs: DurationCounts,
}

/// The histograms of the operations that go through the namespace.
#[derive(Debug, Default)]
pub(crate) struct OperationHistograms {
    pub(crate) writes: DurationHistogram,
    pub(crate) appends: DurationHistogram,
    pub(crate) namespace_reads: DurationHistogram,
    pub(crate) namespace_writes: DurationHistogram,
}

/// The histograms of a chunkserver's disk.
#[derive(Debug, Default)]
pub(crate) struct DiskHistograms {
    pub(crate) reads: DurationHistogram,
    pub(crate) fsyncs: DurationHistogram,
}

impl FilesDurations {
    pub(crate) fn new(operations: &OperationHistograms, disk: &DiskHistograms) -> Self {
        Self {
            reads: disk.reads.counts(),
            writes: operations.writes.counts(),
            appends: operations.appends.counts(),
            namespace_reads: operations.namespace_reads.counts(),
            namespace_writes: operations.namespace_writes.counts(),
            fsyncs: disk.fsyncs.counts(),
        }
    }
}

/// Records its lifetime when it is dropped, so that errors and cancellations count too.
#[must_use]
pub(crate) struct Timer<'a> {
    histogram: &'a DurationHistogram,
    began: Instant,
}

impl<'a> Timer<'a> {
    pub(crate) fn start(histogram: &'a DurationHistogram) -> Self {
        Self { histogram, began: Instant::now() }
    }
}

impl Drop for Timer<'_> {
    fn drop(&mut self) {
        self.histogram.add(self.began.elapsed());
    }
}
