//! Bugs put in on purpose, to see that the world finds them.
//!
//! Each is a mistake that systems of this kind have made. They are made by the simulated drivers,
//! which change what goes into the real cores and comes out of them; the cores stay as they are.

use onefold_files_chunkserver::{Heartbeat, Inventory, ReplicaReport};
use onefold_files_layout::FileRange;
use onefold_files_namespace::{Command, Query};

use super::world::{Process, World};

crate::counted::listed! {
    /// One deliberate bug.
    pub enum Sabotage {
        /// Appends are reported durable when they are only in the cache.
        AckBeforeSync,
        /// A sync that failed is tried again, and the kernel has nothing more to write.
        SyncRetried,
        /// An append is acknowledged before the secondaries have it.
        AckBeforeSecondaries,
        /// A replica answers a fence and goes on as before.
        UnfencedPrimary,
        /// A primary goes on for ever without hearing from the leader.
        LeaseIgnored,
        /// A chunk is sealed at the longest of its replicas.
        SealAtLongest,
        /// A chunk is sealed on replicas that lack what a file refers to.
        SealBelowCommitted,
        /// A chunk is sealed with the replicas that answered, and a silent one keeps counting.
        SilentReplicaKept,
        /// A replica that comes back is taken up without a look at what it has.
        StaleReplicaTaken,
        /// Chunks are collected although a writer has bytes in them.
        CollectedWhileHeld,
        /// Copies are made without a look at checksums.
        CopyUnverified,
        /// Readers get what is on disk, whatever its checksum.
        ReadUnverified,
        /// Commands go into the log without their session.
        NoDedupe,
        /// A chunk gives up its copies while its fragments are only in the cache.
        SwitchBeforeSync,
        /// A node puts two fragments of a chunk on one disk.
        FragmentsOnOneDisk,
        /// A fragment is rebuilt wrongly, gets valid checksums, and is not compared with its record.
        WrongDecoding,
        /// A stripe is acknowledged without its parity.
        AckBeforeParity,
        /// The scrub looks at headers only.
        ScrubSkipsData,
        /// Compaction copies the extents of a file in another order than it enters them.
        CompactionMixesExtents,
        /// Compaction copies the bytes, and the files go on referring to the old ones.
        CompactionNotEntered,
        /// The master is not told where the nodes stand.
        ZonesIgnored,
        /// The master is not told which nodes leave.
        DrainIgnored,
        /// A move gives up the old replica and does not enter the new one.
        MoveDropsFirst,
        /// Nodes do not report how much they hold.
        UsageUnreported,
        /// A node's heartbeat has the digest that the root expects, whatever the node has.
        DigestFromRecords,
        /// A node leaves out of its answers the files that no record lists.
        SpareFilesUnlisted,
    }
}

impl World {
    /// Changes how the master has decided to seal a chunk, if that is the bug.
    pub(super) fn spoil_seal(&mut self, process: &Process, command: &mut Command) {
        let Command::FinishSeal { chunk, version, length, survivors } = command else { return };
        let (sabotage, record) = (self.sabotage, self.record(*chunk));
        let Some(fenced) = self.seen(process).fenced.get(&(*chunk, *version)) else { return };
        let lengths = fenced.values().copied();
        match (sabotage, record) {
            (Some(Sabotage::SealAtLongest), _) => *length = lengths.fold(*length, u64::max),
            (Some(Sabotage::SealBelowCommitted), _) => {
                *length = lengths.fold(*length, u64::min);
                *survivors = fenced.keys().copied().collect();
            }
            (Some(Sabotage::SilentReplicaKept), Some(record)) => *survivors = record.replicas,
            _ => {}
        }
    }

    /// Makes a removal of the command that ends a move, if that is the bug.
    pub(super) fn spoil_move(&self, command: &mut Command) {
        if self.sabotage == Some(Sabotage::MoveDropsFirst)
            && let Command::Decision { command, .. } = command
            && let Command::AddReplica { chunk, version, instead_of: Some(node), .. } = **command
        {
            **command = Command::DropReplica { chunk, version, node };
        }
    }

    /// Has the node look empty, or every replica in its report look whole, if that is the bug.
    pub(super) fn spoil_report(&self, beat: &mut Heartbeat) {
        if self.sabotage == Some(Sabotage::UsageUnreported) {
            beat.used_bytes = 0;
        }
        if self.sabotage == Some(Sabotage::DigestFromRecords) {
            let expected = Query(&self.log.view()).digest(beat.node, FileRange::ALL);
            beat.digest = beat.digest.and(expected.ok());
        }
        if let Some(page) = &mut beat.page {
            self.spoil_replicas(&mut page.replicas);
        }
    }

    /// The same for the files that the master asks for where digests differ.
    pub(super) fn spoil_inventory(&self, inventory: &mut Inventory) {
        if self.sabotage == Some(Sabotage::SpareFilesUnlisted) {
            inventory.replicas.retain(|report| self.record(report.chunk).is_some());
        }
        self.spoil_replicas(&mut inventory.replicas);
    }

    fn spoil_replicas(&self, reports: &mut [ReplicaReport]) {
        if self.sabotage != Some(Sabotage::StaleReplicaTaken) {
            return;
        }
        for report in reports {
            if let Some(record) = self.record(report.chunk) {
                (report.length, report.sealed) = (record.length, true);
            }
        }
    }
}
