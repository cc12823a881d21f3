//! Which chunks are sealed when, and where one ends that has a single replica left.

use alloc::sync::Arc;
use core::fmt::Arguments;
use core::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use onefold_files_chunkserver::{Answer, ReadRequest};
use onefold_files_layout::testing::sealed;
use onefold_table_core::SpaceView;
use onefold_types::{Locations, Timestamp};
use parking_lot::Mutex;

use super::*;
use crate::MasterConfig;

/// Three nodes, of which only the first answers.
#[derive(Clone)]
struct Survivor {
    now: Arc<Mutex<Duration>>,
    /// Its replica has a block that does not match its checksum, and does not know of it.
    is_damaged: bool,
}

impl Host for Survivor {
    type Lock = parking_lot::RawMutex;
    type Turn = ();

    fn now(&self) -> Duration {
        *self.now.lock()
    }

    fn leaving(&self) -> BTreeSet<NodeId> {
        BTreeSet::new()
    }

    async fn read(&self, node: NodeId, request: ReadRequest) -> Result<Bytes, ChunkError> {
        if self.is_damaged {
            let chunk = request.at.chunk;
            return Err(ChunkError::Corrupt { chunk, node, reason: "a block".into() });
        }
        Ok(Bytes::from(vec![0_u8; request.length as usize]))
    }

    // Choosing the end of a chunk needs nothing of the rest.
    fn node(&self) -> NodeId {
        unreachable!()
    }
    fn wall_time(&self) -> Timestamp {
        unreachable!()
    }
    async fn sleep(&self, _: Duration) {
        unreachable!()
    }
    fn spawn(&self, _: impl Future<Output = ()> + Send + 'static) {
        unreachable!()
    }
    fn warn(&self, _: Arguments<'_>) {
        unreachable!()
    }
    fn info(&self, _: Arguments<'_>) {
        unreachable!()
    }
    fn debug(&self, _: Arguments<'_>) {
        unreachable!()
    }
    fn hosts(&self) -> BTreeSet<NodeId> {
        unreachable!()
    }
    fn locations(&self) -> Arc<Locations> {
        unreachable!()
    }
    fn term(&self) -> Option<u64> {
        unreachable!()
    }
    fn view(&self) -> SpaceView {
        unreachable!()
    }
    async fn fresh_view(&self) -> Result<SpaceView, FilesError> {
        unreachable!()
    }
    fn turn(&self) {
        unreachable!()
    }
    async fn propose(&self, _: &Command, (): &()) -> Result<Reply, FilesError> {
        unreachable!()
    }
    async fn ask(&self, _: NodeId, _: Request) -> Result<Answer, ChunkError> {
        unreachable!()
    }
    async fn checksum(&self, _: NodeId, _: ChunkId, _: u64) -> Result<u32, ChunkError> {
        unreachable!()
    }
}

#[test]
fn a_chunk_whose_only_replica_is_damaged_ends_where_the_others_can_repair_it() {
    let nodes = [1, 2, 3].map(NodeId);
    let record = ChunkRecord { state: ChunkState::Sealing, committed_end: 70, ..sealed(&nodes) };
    let chunk = ChunkId(6);
    let version = record.version;
    let layout = Layout::of_copies(chunk, record);
    // The silent replicas may lack its last append, which no file refers to.
    let report = ReplicaReport { chunk, version, length: 100, sealed: false, damaged: false };
    let fenced = [(nodes[0], report)];
    let config = MasterConfig {
        garbage_grace: Duration::ZERO,
        undelete_grace: Duration::ZERO,
        fragment_grace: Duration::ZERO,
    };
    for (is_damaged, length) in [(false, 100), (true, 70)] {
        let host = Survivor { now: Arc::default(), is_damaged };
        let master = Master::new(host.clone(), config);
        let seal = || {
            let sealing = master.replicated_seal(1, &layout, &fenced, &nodes[1..]);
            sealing.now_or_never().expect("nothing waits here")
        };
        assert!(seal().is_err(), "the others get time to answer");
        *host.now.lock() = Duration::from_secs(3600);
        let survivors = vec![nodes[0]];
        assert_eq!(seal().unwrap(), Command::FinishSeal { chunk, version, length, survivors });
    }
}

#[test]
fn chunks_that_cannot_be_sealed_hold_up_no_others() {
    let mut state = State::default();
    let chunks = |range: core::ops::Range<u64>| range.map(ChunkId);
    for chunk in chunks(0..200) {
        assert!(state.begin(chunk, 1, 3));
        state.end(chunk, 2, false);
    }
    assert!(!state.begin(ChunkId(0), 3, 3), "it has just failed");
    let again = chunks(0..200).filter(|chunk| state.begin(*chunk, 100_000, 3)).count();
    assert_eq!(again, SEALING_MAX / 2);
    let fresh = chunks(200..400).filter(|chunk| state.begin(*chunk, 100_000, 3)).count();
    assert_eq!(fresh, SEALING_MAX / 2);
    state.end(ChunkId(200), 100_001, true);
    assert!(state.begin(ChunkId(500), 100_002, 3));
    let more = chunks(600..900).filter(|chunk| state.begin(*chunk, 100_002, 50)).count();
    assert_eq!(more, 50 * SEALING_PER_NODE - SEALING_MAX);
}
