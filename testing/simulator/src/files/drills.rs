//! Losses in a cluster that is otherwise calm. Random faults always leave a chunk one good replica, and
//! leave no time in which a repair could be demanded.

use bytes::Bytes;
use onefold_files_api::{FilePath, content::Extent};
use onefold_files_host::Host;
use onefold_files_namespace::Query;
use onefold_types::NodeId;

use super::{
    checker::Harm,
    coverage::Branch,
    namespace::BUCKET,
    node,
    world::{MILLISECOND, Micros, Run, SECOND},
};
use crate::violation::{Checked, Violation, ensure};

/// The node of the drills' writers.
const WRITER: NodeId = NodeId(1);

/// Time for nodes to elect a leader and report to it.
const SETTLE: Micros = 7 * SECOND;

/// Time in which the last replica of a chunk must have been copied: an election, the 5 s after which a
/// node counts as dead, and two fences that wait for dead nodes.
const COPY_MAX: Micros = 25 * SECOND;

fn path(key: &str) -> FilePath {
    FilePath::new(BUCKET, key).expect("a good name")
}

impl Run {
    /// Runs the drills that the cluster has enough nodes for.
    pub(super) fn drill(&mut self) -> Checked {
        let nodes = self.shared.lock().nodes.len();
        if nodes >= 2 {
            self.roll_back_a_replica_of_an_open_chunk()?;
        }
        if nodes >= 5 {
            self.kill_two_holders_of_an_open_chunk()?;
        }
        if nodes >= 3 {
            self.lose_the_chunk_of_a_writer()?;
        }
        Ok(())
    }

    fn start_all(&mut self) -> Checked {
        let ids = self.shared.lock().ids();
        ids.into_iter().for_each(|id| node::start(&self.shared, id));
        self.pass(SETTLE)
    }

    /// Stores a small file in an open chunk.
    fn store(&mut self, key: &'static str) -> Result<(Extent, Bytes), Violation> {
        let process = self.shared.process(WRITER).expect("all nodes run");
        let bytes = self.shared.lock().draw_piece();
        let written = bytes.clone();
        process.clone().spawn(async move {
            let mut writer = process.writer();
            if writer.submit_small(written.clone()).await.is_ok() {
                let _ = process.put(path(key), writer, written).await;
            }
        });
        self.pass(SETTLE)?;
        let file = Query(&self.shared.lock().log.view()).find_file(BUCKET, key);
        let file = file.expect("memory does not fail");
        ensure(file.is_some(), "a healed cluster takes a file", || key.to_owned())?;
        Ok((file.expect("it is there").content.extents[0], bytes))
    }

    /// A replica comes back shorter than what files refer to, as from an old image of its disk.
    fn roll_back_a_replica_of_an_open_chunk(&mut self) -> Checked {
        self.store("older")?;
        let mut image = self.shared.lock().node(WRITER).disk.files.clone();
        let chunk = self.store("newer")?.0.chunk;
        if let Some(older) = image.remove(&chunk) {
            let mut world = self.shared.lock();
            world.stop(WRITER, true);
            world.checker.harm(WRITER, chunk, Harm::Data(0));
            world.node_mut(WRITER).disk.files.insert(chunk, older);
        }
        self.start_all()?;
        self.become_whole("after a replica was rolled back")
    }

    fn kill_two_holders_of_an_open_chunk(&mut self) -> Checked {
        let (extent, bytes) = self.store("open")?;
        {
            let mut world = self.shared.lock();
            let holders = world.record(extent.chunk).expect("a file refers to it").replicas;
            // For a damaged one the leader waits longer, since the others are needed to repair it.
            let mut sound = holders.clone();
            sound.retain(|id| !world.checker.is_harmed(*id, extent.chunk));
            let survivor = world.random.pick(&sound);
            holders.into_iter().filter(|id| *id != survivor).for_each(|id| world.stop(id, true));
        }
        self.pass(COPY_MAX)?;
        {
            let mut world = self.shared.lock();
            let running = world.ids().into_iter().filter(|id| world.node(*id).running.is_some());
            let holders: Vec<_> = running
                .filter(|id| world.has(*id, extent.chunk, extent.offset.into(), &bytes))
                .collect();
            ensure(holders.len() > 1, "a last replica is copied at once", || {
                format!("{extent:?} is on {holders:?}")
            })?;
            world.coverage.hit(Branch::LastReplicaCopied);
        }
        self.start_all()
    }

    /// The checker judges the file, should it become visible.
    fn lose_the_chunk_of_a_writer(&mut self) -> Checked {
        // The writer's node begins without open chunks and gets no replicas, so it outlives them all.
        self.shared.lock().stop(WRITER, false);
        self.shared.lock().node_mut(WRITER).disk.is_full = true;
        self.start_all()?;
        let process = self.shared.process(WRITER).expect("all nodes run");
        process.clone().spawn(async move {
            let (mut writer, bytes) = (process.writer(), process.world().draw_piece());
            if writer.submit_small(bytes.clone()).await.is_err() {
                return;
            }
            let pause = process.world().random.within(SETTLE + MILLISECOND..=3 * SETTLE);
            process.wait(pause).await;
            if process.put(path("lost"), writer, bytes).await.is_err() {
                process.world().coverage.hit(Branch::LostWriteRefused);
            }
        });
        self.pass(SETTLE)?;
        {
            let mut world = self.shared.lock();
            for id in world.ids().into_iter().filter(|id| *id != WRITER) {
                world.stop(id, true);
                world.erase(id);
            }
        }
        self.start_all()?;
        self.pass(3 * SETTLE)
    }
}
