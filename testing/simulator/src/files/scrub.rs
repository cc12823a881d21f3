//! The scrub: each node reads all its replicas in rounds, and damage that no client meets is repaired.
//!
//! The order of the replicas, their verification and all that follows from damage are the core's. The loop
//! is modelled: a round takes seconds, and begins anew with its process.

use onefold_files_chunkserver::{ChunkError, DATA_AT, DiskId, Image, Input, Medium, ReplicaReport};
use onefold_types::NodeId;

use super::{
    coding::share_of,
    coverage::Branch,
    disk::Opened,
    sabotage::Sabotage,
    world::{Micros, Process, World},
};

/// Scrubs the disks of a node, with a pause before each round.
pub(super) async fn rounds(process: Process, pause: Micros) {
    loop {
        process.wait(pause).await;
        let disks = process.world().node(process.id).disk.in_service.clone();
        for disk in disks {
            process.scrub(disk).await;
        }
    }
}

impl Process {
    async fn scrub(&self, disk: DiskId) {
        let mut after = None;
        loop {
            let delay = self.world().disk_delay(self.id);
            self.wait(delay).await;
            let next = self.with(|running| running.replicas.next_on(disk, after));
            let Some(replica) = next else { return };
            after = Some(replica.chunk);
            if replica.damaged {
                continue;
            }
            let verified = self.world().verify(self.id, &replica);
            if let Err(error @ (ChunkError::Corrupt { .. } | ChunkError::Foreign { .. })) = verified
            {
                self.world().scrub_found(self.id, &replica, &error);
                self.step(Input::Damaged(replica.chunk));
            }
        }
    }
}

impl World {
    /// Reads a replica as the medium has it, and not as the cache remembers it.
    fn verify(&mut self, id: NodeId, replica: &ReplicaReport) -> Result<(), ChunkError> {
        let skips_data = self.sabotage == Some(Sabotage::ScrubSkipsData);
        let (file, known) = self.open(id, replica.chunk)?;
        let file_bytes = file.bytes();
        let mut file = Opened(id, replica.chunk, file);
        file.forget(DATA_AT, replica.length);
        // A sealed replica is opened anew, so that its header and its checksums are verified as well.
        let image =
            if replica.sealed { Image::open(&mut file, file_bytes)? } else { known.clone() };
        if skips_data {
            return Ok(());
        }
        image.read(&file, 0, replica.length as usize).map(drop)
    }

    fn scrub_found(&mut self, id: NodeId, replica: &ReplicaReport, error: &ChunkError) {
        self.coverage.hit(Branch::ScrubFoundDamage);
        self.explain(|| format!("the scrub of n{id} finds: {error}"));
        let is_harmed = self.checker.is_harmed(id, replica.chunk);
        self.ensure(is_harmed, "the scrub condemns no good replica", || error.to_string());
    }

    /// A bit flips in the data of some replica, if its chunk can spare that.
    pub(super) fn rot(&mut self) {
        let members = self.ids();
        let id = self.random.pick(&members);
        self.flip_bit(id, DATA_AT as usize);
    }

    /// Says so if a replica or fragment that counts has other bytes than its sealed chunk.
    pub(super) fn rotten(&self) -> Option<String> {
        self.records().into_iter().find_map(|(file, record)| {
            let mut holders = record.replicas.iter();
            let node =
                *holders.find(|node| self.checker.has_harmed_data(**node, file, record.length))?;
            let content = self.content(self.layout(file)?.chunk)?;
            // The bit may have been written over, or have flipped back.
            let is_right = self.has(node, file, 0, &share_of(file, &content));
            (!is_right).then(|| format!("{file} on n{node}: {record:?}"))
        })
    }
}
