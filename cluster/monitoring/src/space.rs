//! Whether the node's data directory is full, and which other nodes' are.
//!
//! A full node tells all others every second, so whichever node a client asks can refuse it. That is soft state,
//! since a full node may be unable to log anything. A cluster with room sends nothing.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use onefold_admin::{FullNodes, Shortage};
use onefold_disk::{Reserve, Room};
use onefold_part::{Part, Workers};
use onefold_transport::{MethodId, Router};
use onefold_types::NodeId;
use onefold_worker::{Worker, blocking};
use parking_lot::Mutex;

use crate::status::LocalStatus;

/// The one-way message of a node that is full: its [`Shortage`] as JSON.
const FULL: MethodId = MethodId(610);

/// How often that is sent, and for how long it counts.
const TELL_INTERVAL: Duration = Duration::from_secs(1);
const TOLD_FOR: Duration = Duration::from_secs(3);

/// Time between two looks at the disk; and the same once less than `NEAR_BYTES` are spare, or a node is full.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
const NEAR_LOOK_INTERVAL: Duration = Duration::from_millis(100);
const NEAR_BYTES: u64 = 4 << 30;

/// How often a whole reserve is checked. One that is not whole is filled as soon as there is room.
const RESERVE_INTERVAL: Duration = Duration::from_secs(10);

/// What must be free beside the table's needs: for the log, and for writes that are under way. A small disk gives
/// one part in so many instead.
const HEADROOM_BYTES: u64 = 128 << 20;
const HEADROOM_DIVISOR: u64 = 8;
const HEADROOM_INODES: u64 = 64;

/// A full node needs one part in so many more, so that it does not change its state with each file.
const RESUME_DIVISOR: u64 = 4;

/// What the last look found.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DataDirSpace {
    pub(crate) shortage: Option<Shortage>,
    /// With less than this free, the node is full.
    pub(crate) needed_bytes: u64,
    pub(crate) reserve_bytes: u64,
    spare_bytes: u64,
    reserve_whole_at: Option<Instant>,
}

impl DataDirSpace {
    /// The state that follows this one.
    fn next(self, room: Room, table_bytes: u64) -> Self {
        let headroom_bytes = HEADROOM_BYTES.min(room.size_bytes / HEADROOM_DIVISOR);
        let needed_bytes = table_bytes + headroom_bytes;
        let resume_bytes = needed_bytes + headroom_bytes / RESUME_DIVISOR;
        let resume_inodes = HEADROOM_INODES + HEADROOM_INODES / RESUME_DIVISOR;
        let is_full = self.shortage.is_some();
        let shortage = if !room.fits(if is_full { resume_bytes } else { needed_bytes }, 0) {
            Some(Shortage::Bytes { free: room.free_bytes, needed: resume_bytes })
        } else if !room.has_inodes(if is_full { resume_inodes } else { HEADROOM_INODES }) {
            room.free_inodes.map(|free| Shortage::Inodes { free, needed: resume_inodes })
        } else {
            None
        };
        let spare_bytes = room.free_bytes.saturating_sub(needed_bytes);
        Self { shortage, needed_bytes, spare_bytes, ..self }
    }

    /// Looks at the disk, and fills the reserve from what is spare. Blocks.
    fn look(self, data_dir: &Path, table_bytes: u64) -> io::Result<Self> {
        let mut found = self.next(tightest(data_dir)?, table_bytes);
        let reserve = Reserve::of(data_dir);
        let is_due = self.reserve_whole_at.is_none_or(|at| at.elapsed() >= RESERVE_INTERVAL);
        if found.shortage.is_some() {
            found.reserve_whole_at = None;
        } else if is_due {
            // Filling it must not make the node full again.
            let filled = reserve
                .fill(found.needed_bytes + HEADROOM_BYTES / RESUME_DIVISOR, 2 * HEADROOM_INODES);
            found.reserve_whole_at = filled.is_ok_and(|is_whole| is_whole).then(Instant::now);
        } else {
            return Ok(found);
        }
        found.reserve_bytes = reserve.bytes();
        Ok(found)
    }
}

/// The least room that the log and the table have. Each may be a file system of its own.
fn tightest(data_dir: &Path) -> io::Result<Room> {
    let log = Room::of(&data_dir.join("log"))?;
    let table = Room::of(&data_dir.join("table"))?;
    let free_inodes = log.free_inodes.into_iter().chain(table.free_inodes).min();
    let fuller = if log.free_bytes < table.free_bytes { log } else { table };
    Ok(Room { free_inodes, ..fuller })
}

/// The room of this node's data directory, and what others have told of theirs.
pub struct Space {
    local: Arc<LocalStatus>,
    own: Mutex<DataDirSpace>,
    told: Mutex<BTreeMap<NodeId, (Instant, Shortage)>>,
}

impl Space {
    /// Knows nothing before it is [watched](Self::watch).
    pub fn new(local: Arc<LocalStatus>) -> Self {
        Self { local, own: Mutex::default(), told: Mutex::default() }
    }

    pub(crate) fn own(&self) -> DataDirSpace {
        *self.own.lock()
    }

    pub(crate) fn full_nodes(&self) -> FullNodes {
        let own = self.own().shortage.map(|shortage| (self.local.member.id, shortage));
        let mut told = self.told.lock();
        told.retain(|_, (at, _)| at.elapsed() < TOLD_FOR);
        told.iter().map(|(node, (_, shortage))| (*node, *shortage)).chain(own).collect()
    }

    fn publish(&self) {
        self.local.member.host.set_full_nodes(self.full_nodes().into_keys().collect());
    }

    /// Keeps all this current. Never ends.
    async fn watch(&self, worker: &Worker) {
        let mut told_at: Option<Instant> = None;
        loop {
            // After a failure the last look still holds.
            drop(worker.attempt(self.look()).await);
            self.publish();
            let own = self.own();
            if let Some(shortage) = own.shortage
                && told_at.is_none_or(|at| at.elapsed() >= TELL_INTERVAL)
            {
                self.tell(shortage);
                told_at = Some(Instant::now());
            }
            let is_near = own.shortage.is_some() || own.spare_bytes < NEAR_BYTES;
            tokio::time::sleep(if is_near { NEAR_LOOK_INTERVAL } else { LOOK_INTERVAL }).await;
        }
    }

    async fn look(&self) -> io::Result<()> {
        let before = self.own();
        let data_dir = self.local.storage.data_dir.path().to_owned();
        let table = self.local.storage.table.clone();
        // The table's sizes are behind a lock that is held during some of its syncs.
        let table_bytes = blocking(move || table.working_bytes()).await;
        let found = blocking(move || before.look(&data_dir, table_bytes)).await?;
        match (before.shortage, found.shortage) {
            (None, Some(shortage)) => tracing::error!(?shortage, "the data directory is full"),
            (Some(_), None) => tracing::info!("the data directory has room again"),
            _ => {}
        }
        self.local.disks.leave_to_table(table_bytes);
        *self.own.lock() = found;
        Ok(())
    }

    fn tell(&self, shortage: Shortage) {
        let message = serde_json::to_vec(&shortage).expect("plain data always serializes");
        let member = &self.local.member;
        for node in member.others() {
            member.peers.send(node, FULL, message.clone().into());
        }
    }
}

impl Part for Space {
    fn register(self: Arc<Self>, router: &mut Router) {
        let space = self.clone();
        router.one_way(FULL, move |from, message| {
            if let Ok(shortage) = serde_json::from_slice(&message) {
                space.told.lock().insert(from, (Instant::now(), shortage));
                space.publish();
            }
        });
    }

    fn plan_workers(self: Arc<Self>, workers: &mut Workers) {
        workers.add("space-watch", &self, async |space, worker| space.watch(&worker).await);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn room(size_mib: u64, free_mib: u64, free_inodes: Option<u64>) -> Room {
        Room { size_bytes: size_mib * MIB, free_bytes: free_mib * MIB, free_inodes }
    }

    #[test]
    fn a_node_is_full_before_its_table_lacks_room_and_until_it_has_some_more() {
        let mut space = DataDirSpace::default();
        let mut is_full = |free_mib| {
            space = space.next(room(100_000, free_mib, None), 1000 * MIB);
            space.shortage.is_some()
        };
        assert_eq!(
            [1128, 1127, 1159, 1160, 1130].map(&mut is_full),
            [false, true, true, false, false]
        );
    }

    #[test]
    fn inodes_count_and_a_small_disk_needs_less() {
        let shortage = |room| DataDirSpace::default().next(room, 0).shortage;
        assert_eq!(
            shortage(room(100_000, 90_000, Some(3))),
            Some(Shortage::Inodes { free: 3, needed: 80 })
        );
        assert_eq!(shortage(room(200, 30, Some(1000))), None);
        assert_eq!(shortage(Room::default()), None, "the file system tells nothing");
    }
}
