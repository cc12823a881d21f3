use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};

use onefold_files_erasure::CELL_BYTES;
use onefold_files_layout::Layout;
use onefold_files_layout::{Digest, FileRange, RangeLevel};
use onefold_types::{ChunkVersion, NodeId};

use super::*;
use crate::drain::EVICTED_MAX;
use crate::{
    At, BuildRequest, CopyRequest, CreateRequest, DeleteRequest, HeartbeatAnswer, Input,
    InventoryRequest, Operation, Order, Reporter, Request, SealRequest, WriteRequest,
};

const GIB: u64 = 1 << 30;
const STRIPE: u64 = 0x8000_0000_0005_3200;
const ORDER: Order = Order { term: 0, number: 1 };
const SEALED: Summary =
    Summary { version: ChunkVersion(2), length: 100, sealed: true, damaged: false };
const OPEN: Summary = Summary { version: ChunkVersion(1), length: 150, sealed: false, ..SEALED };

/// A chunkserver whose disks do what they were asked when the test says so.
struct Node {
    replicas: Replicas<()>,
    /// By disk and chunk.
    files: BTreeMap<(u64, u64), Summary>,
    /// The copies that moves have made, by chunk.
    moved: BTreeMap<ChunkId, Summary>,
    /// The disks on which each file has a block that fails its checksum.
    rotten: Vec<u64>,
    work: VecDeque<Output<()>>,
    answers: Vec<Result<Answer, ChunkError>>,
}

impl Node {
    fn with_disks(count: u64) -> Self {
        let mut node = Self {
            replicas: Replicas::without_disks(NodeId(1)),
            files: BTreeMap::new(),
            moved: BTreeMap::new(),
            rotten: Vec::new(),
            work: VecDeque::new(),
            answers: Vec::new(),
        };
        (0..count).for_each(|disk| node.list(disk, []));
        node
    }

    fn list(&mut self, disk: u64, found: impl IntoIterator<Item = (u64, Summary)>) {
        self.files.extend(found.into_iter().map(|(chunk, summary)| ((disk, chunk), summary)));
        let chunks = self.on(disk).into_iter().map(ChunkId).collect();
        self.event(disk, DiskEvent::Listed { chunks, free_bytes: 10 * GIB, is_draining: false });
    }

    fn on(&self, disk: u64) -> Vec<u64> {
        self.files.keys().filter(|(it, _)| *it == disk).map(|(_, chunk)| *chunk).collect()
    }

    fn step(&mut self, input: Input<()>) {
        for output in self.replicas.step(0, input) {
            match output {
                Output::Reply((), answer) => self.answers.push(answer),
                work => self.work.push_back(work),
            }
        }
    }

    fn event(&mut self, disk: u64, event: DiskEvent) {
        self.step(Input::Disk(DiskId(disk), event));
    }

    fn ask(&mut self, request: Request) {
        self.step(Input::Request(request, ()));
    }

    fn create(&mut self, chunk: u64) {
        self.ask(Request::Create(CreateRequest {
            order: ORDER,
            at: at(chunk),
            secondaries: vec![],
        }));
    }

    fn copy(&mut self, chunk: u64) {
        let (at, length, sources) = (at(chunk), SEALED.length, vec![NodeId(2)]);
        self.ask(Request::Copy(CopyRequest {
            order: ORDER,
            at,
            length,
            sources,
            is_urgent: false,
        }));
    }

    fn delete(&mut self, chunk: u64) {
        self.ask(Request::Delete(DeleteRequest { order: ORDER, chunk: ChunkId(chunk) }));
    }

    /// Does the oldest work; says whether there was any.
    fn work_once(&mut self) -> bool {
        let input = match self.work.pop_front() {
            Some(Output::Persist { disk, chunk, operation }) => {
                let summary = match operation {
                    Operation::Create { .. } => Summary { length: 0, sealed: false, ..SEALED },
                    Operation::MarkDamaged => Summary { damaged: true, ..SEALED },
                    Operation::Delete => Summary::GONE,
                    Operation::Install => self.moved.remove(&chunk).unwrap_or(SEALED),
                    _ => SEALED,
                };
                self.files.insert((disk.0, chunk.0), summary);
                self.files.retain(|_, it| *it != Summary::GONE);
                Input::Persisted { disk, chunk, result: Ok(summary) }
            }
            Some(Output::Load { disk, chunks }) => {
                let found = chunks.into_iter().map(|it| (it, self.files[&(disk.0, it.0)]));
                Input::Disk(disk, DiskEvent::Loaded(found.collect()))
            }
            Some(Output::Copy(it)) => Input::Copied { chunk: it.at.chunk, result: Ok(()) },
            Some(Output::Move(ReplicaReport { chunk, version, length, sealed, damaged })) => {
                self.moved.insert(chunk, Summary { version, length, sealed, damaged });
                Input::Copied { chunk, result: Ok(()) }
            }
            Some(Output::Verify { disk, replica: ReplicaReport { chunk, .. } }) => {
                let is_intact = !self.rotten.contains(&disk.0);
                if !is_intact {
                    self.step(Input::Damaged(chunk));
                }
                Input::Verified { chunk, intact: is_intact.then_some(disk) }
            }
            _ => return false,
        };
        self.step(input);
        true
    }

    fn work(&mut self) {
        while self.work_once() {}
    }

    fn reported(&self) -> Vec<u64> {
        self.replicas.page(None, usize::MAX).0.iter().map(|it| it.chunk.0).collect()
    }

    fn damaged(&self) -> Vec<u64> {
        self.replicas.damaged_page(usize::MAX).iter().map(|it| it.chunk.0).collect()
    }

    fn had_siblings(&mut self) -> bool {
        matches!(self.answers.pop(), Some(Err(it)) if it.to_string().contains("another fragment"))
    }

    fn had_no_space(&mut self) -> bool {
        matches!(self.answers.pop(), Some(Err(ChunkError::NoSpace { .. })))
    }
}

fn at(chunk: u64) -> At {
    At { chunk: ChunkId(chunk), version: SEALED.version }
}

fn sealed(chunks: impl IntoIterator<Item = u64>) -> impl Iterator<Item = (u64, Summary)> {
    chunks.into_iter().map(|chunk| (chunk, SEALED))
}

#[test]
fn open_chunks_are_spread_over_the_disks_that_have_room() {
    let mut node = Node::with_disks(3);
    node.event(0, DiskEvent::Free(GIB / 2));
    node.event(2, DiskEvent::Free(20 * GIB));
    (1..=4).for_each(|chunk| node.create(chunk));
    node.work();
    assert_eq!([0, 1, 2].map(|disk| node.on(disk)), [vec![], vec![2, 4], vec![1, 3]]);
    assert_eq!(node.replicas.writable_disks(), 2);
}

#[test]
fn full_disks_do_not_add_up_to_room() {
    let mut node = Node::with_disks(12);
    (0..12).for_each(|disk| node.event(disk, DiskEvent::Free(GIB / 5)));
    assert_eq!((node.replicas.free_bytes(), node.replicas.writable_disks()), (GIB / 5, 0));
    (0..12).for_each(|disk| node.event(disk, DiskEvent::Free(GIB / 50)));
    node.create(1);
    assert!(node.had_no_space());
}

#[test]
fn only_a_chunk_that_was_placed_on_a_full_node_grows_into_the_reserve() {
    let mut node = Node::with_disks(1);
    node.create(1);
    node.event(0, DiskEvent::Free(GIB / 5));
    node.create(2);
    node.work();
    let mut has_room = |chunk, bytes| node.replicas.reserve_space(ChunkId(chunk), bytes).is_ok();
    assert!(!has_room(1, 1));
    assert!(has_room(2, GIB / 16));
    assert!(!has_room(2, GIB / 8));
}

#[test]
fn a_fragment_that_replaces_copies_is_built_in_the_reserve() {
    let mut node = Node::with_disks(1);
    node.event(0, DiskEvent::Free(GIB / 8));
    node.copy(STRIPE);
    assert!(node.had_no_space());

    let sources = vec![NodeId(2)];
    let source = Layout::of_copies(ChunkId(5), onefold_files_layout::testing::sealed(&sources));
    let copy = CopyRequest { order: ORDER, at: at(STRIPE), length: 100, sources, is_urgent: false };
    node.ask(Request::Build(Box::new(BuildRequest { copy, cell_bytes: CELL_BYTES, source })));
    assert!(matches!(node.work.back(), Some(Output::Build(_))));
}

#[test]
fn no_disk_gets_two_fragments_of_a_stripe_whether_unread_open_or_on_their_way() {
    let mut node = Node::with_disks(2);
    node.list(2, sealed([STRIPE]));
    node.create(STRIPE + 1);
    node.copy(STRIPE + 5);
    loop {
        node.create(STRIPE + 3);
        node.copy(STRIPE + 4);
        assert!(node.had_siblings() && node.had_no_space());
        if !node.work_once() {
            break;
        }
    }
    // Neither the next stripe nor its own damaged file is in a fragment's way.
    node.step(Input::Damaged(ChunkId(STRIPE)));
    node.copy(STRIPE);
    node.create(STRIPE + 256);
    node.work();
    assert!(node.answers.iter().all(Result::is_ok) && node.damaged().is_empty());
}

#[test]
fn a_lost_disk_fails_its_work_is_reported_at_once_and_counts_again_when_it_is_back() {
    let mut node = Node::with_disks(0);
    node.list(0, sealed([1, 3]));
    node.work();
    node.create(8);
    node.copy(9);
    node.list(1, sealed([2]));
    node.event(0, DiskEvent::Lost);
    node.work();
    assert!(matches!(node.answers[..], [Err(ChunkError::Io { .. }), Err(ChunkError::Io { .. })]));
    node.create(8);
    assert!(node.answers[2].is_err(), "it would pass for the one that was lost");

    let mut reporter = Reporter::default();
    let mut beat = |node: &Node| {
        let page = reporter.report(&node.replicas, 3, 0, Vec::new()).page;
        reporter.heard(&HeartbeatAnswer::default());
        page.map(|page| page.replicas.len())
    };
    assert_eq!([beat(&node), beat(&node)], [Some(1), None]);
    node.list(2, sealed([1, 3]));
    assert_eq!(beat(&node), None, "the first header is not read yet");
    node.work();
    assert_eq!([beat(&node), beat(&node)], [Some(3), None]);
    node.event(1, DiskEvent::Lost);
    assert_eq!((beat(&node), node.replicas.used()), (Some(2), (2, 200)));
}

#[test]
fn nothing_is_said_to_be_missing_before_it_was_looked_for() {
    let mut node = Node::with_disks(1);
    node.event(1, DiskEvent::Expected);
    node.ask(Request::Stat(ChunkId(500)));
    assert!(matches!(node.answers.pop(), Some(Err(ChunkError::Io { .. }))));
    assert_eq!(node.replicas.page(None, 10), (vec![], false));

    node.list(1, sealed(1..=1000));
    node.ask(Request::Stat(ChunkId(500)));
    assert!(node.work_once() && node.answers.is_empty() && node.work_once());
    assert_eq!(node.answers, [Ok(Answer::Found(Some(SEALED.report(ChunkId(500)))))]);
    assert_eq!(node.reported(), Vec::from_iter(1..=64));
    assert_eq!(node.replicas.used(), (1000, 100_000));
    node.work();
    assert_eq!(node.reported(), Vec::from_iter(1..=1000));
}

#[test]
fn of_two_files_the_better_one_counts_and_the_other_goes_only_for_a_whole_one() {
    let stale = Summary { version: ChunkVersion(1), length: 40, sealed: false, damaged: false };
    let (overlong, damaged) =
        (Summary { length: 140, ..stale }, Summary { damaged: true, ..SEALED });
    for (better, worse, left) in [
        (SEALED, SEALED, 1),
        (SEALED, stale, 1),
        (SEALED, overlong, 2),
        (SEALED, damaged, 1),
        (damaged, stale, 2),
        (overlong, damaged, 2),
    ] {
        for first in [0, 1] {
            let mut node = Node::with_disks(0);
            node.list(first, [(7, better)]);
            node.list(1 - first, [(7, worse)]);
            node.work();
            assert_eq!(node.replicas.page(None, 9), (vec![better.report(ChunkId(7))], true));
            assert_eq!(node.files.len(), left, "{better:?} {worse:?}");
            node.delete(7);
            node.work();
            assert!(node.files.is_empty());
        }
    }
}

#[test]
fn no_file_goes_for_a_duplicate_with_damage_that_nobody_has_met() {
    for (rotten, left) in [(vec![0], vec![1]), (vec![1], vec![0]), (vec![0, 1], vec![0, 1])] {
        let mut node = Node { rotten, ..Node::with_disks(0) };
        node.list(0, sealed(1..=3));
        node.list(1, sealed(1..=3));
        node.work();
        for disk in [0, 1] {
            assert_eq!(node.on(disk).len(), if left.contains(&disk) { 3 } else { 0 }, "{left:?}");
        }
    }
}

#[test]
fn a_drain_keeps_every_replica_whichever_step_it_has_reached_when_its_target_is_lost() {
    for steps in 0..12 {
        let mut node = Node::with_disks(1);
        node.list(1, sealed(1..=3));
        node.work();
        node.event(1, DiskEvent::Draining(true));
        for _ in 0..steps {
            node.work_once();
            assert_eq!((node.reported(), node.damaged()), (vec![1, 2, 3], vec![]));
        }
        let durable = node.on(0);
        node.event(0, DiskEvent::Lost);
        node.work();
        node.list(2, sealed(durable));
        for _ in 0..3 {
            node.event(1, DiskEvent::Free(GIB));
            node.work();
        }
        assert_eq!((node.on(1), node.on(2), node.damaged()), (vec![], vec![1, 2, 3], vec![]));
        assert!(node.replicas.disk_usage(DiskId(1)).is_empty);
    }
}

#[test]
fn a_replica_that_is_deleted_while_it_moves_does_not_come_back() {
    for steps in 0..4 {
        let mut node = Node::with_disks(1);
        node.list(1, sealed([7]));
        node.work();
        node.event(1, DiskEvent::Draining(true));
        assert!((0..steps).all(|_| node.work_once()));
        node.delete(7);
        node.work();
        assert_eq!((node.files.len(), &node.answers[..]), (0, &[Ok(Answer::Done)][..]));
    }
}

#[test]
fn what_cannot_move_within_the_node_is_left_to_the_leader_and_stays_readable() {
    let mut node = Node::with_disks(0);
    node.list(0, sealed([STRIPE]));
    node.create(7);
    node.list(1, sealed([STRIPE + 1]));
    node.work();
    node.event(0, DiskEvent::Draining(true));
    assert_eq!(node.damaged(), [7, STRIPE]);
    assert_eq!(node.replicas.disk_of(ChunkId(STRIPE)), Some(DiskId(0)));
    node.copy(STRIPE);
    assert!(node.had_siblings());
    node.delete(STRIPE);
    node.ask(Request::Seal(SealRequest { order: ORDER, at: at(7), length: 100 }));
    node.work();
    assert!(node.damaged().is_empty());
    node.event(0, DiskEvent::Free(GIB));
    node.work();
    assert_eq!((node.on(0), node.on(1)), (vec![], vec![7, STRIPE + 1]));
}

/// A node whose disk 1 begins to drain, and has an open replica from before the node's start.
fn draining_an_open_replica() -> Node {
    let mut node = Node::with_disks(1);
    node.list(1, [(7, OPEN)]);
    node.work();
    node.event(1, DiskEvent::Draining(true));
    node
}

fn finish_drain(node: &mut Node) {
    for _ in 0..3 {
        node.work();
        node.event(1, DiskEvent::Free(GIB));
    }
    node.work();
}

#[test]
fn an_open_replica_without_a_writer_moves_as_it_is() {
    let mut node = draining_an_open_replica();
    finish_drain(&mut node);
    assert_eq!(node.files, [((0, 7), OPEN)].into());
    assert!(node.damaged().is_empty());
}

#[test]
fn a_replica_that_is_sealed_while_it_moves_arrives_sealed() {
    for steps in 0..4 {
        let mut node = draining_an_open_replica();
        for _ in 0..steps {
            node.work_once();
        }
        node.ask(Request::Seal(SealRequest { order: ORDER, at: at(7), length: SEALED.length }));
        finish_drain(&mut node);
        assert_eq!(node.files, [((0, 7), SEALED)].into(), "after {steps} steps");
    }
}

#[test]
fn few_replicas_are_evicted_at_once_and_none_after_the_drain_is_taken_back() {
    let mut node = Node::with_disks(1);
    node.list(1, sealed(1..=500));
    node.work();
    node.event(0, DiskEvent::Free(0));
    node.event(1, DiskEvent::Draining(true));
    assert_eq!(node.damaged().len(), EVICTED_MAX);
    node.event(1, DiskEvent::Draining(false));
    assert!(node.damaged().is_empty() && node.work.is_empty());
}

#[test]
fn a_slow_disk_ends_its_open_replicas_and_gets_only_what_no_other_can_take() {
    let mut node = Node::with_disks(2);
    node.create(1);
    let slow = node.replicas.disk_of(ChunkId(1)).unwrap();
    node.event(slow.0, DiskEvent::Slow(true));
    node.ask(Request::Write(WriteRequest { at: at(1), offset: 0 }, "x".into()));
    assert!(matches!(node.answers.pop(), Some(Err(ChunkError::NotWritable { .. }))));
    let is_on_slow = [2, 3, STRIPE, STRIPE + 1].map(|chunk| {
        node.create(chunk);
        node.replicas.disk_of(ChunkId(chunk)) == Some(slow)
    });
    assert_eq!(is_on_slow, [false, false, false, true]);
    assert!(node.replicas.reads_slowly() && !node.replicas.writes_slowly());
    node.event(1 - slow.0, DiskEvent::Lost);
    assert!(node.replicas.writes_slowly());
}

#[test]
fn digests_show_a_missing_disk_before_any_header_is_read() {
    let digest = |chunks: &[u64], bytes| -> Digest {
        chunks.iter().map(|chunk| Digest::of_sealed(ChunkId(*chunk), bytes)).sum()
    };
    let files = InventoryRequest::Files(vec![FileRange::of(RangeLevel::Leaf, ChunkId(1))]);
    let answer = HeartbeatAnswer { compares_digests: true, ..HeartbeatAnswer::default() };
    let mut reporter = Reporter::default();
    let mut beat = |node: &Node| {
        let heartbeat = reporter.report(&node.replicas, 3, 0, Vec::new());
        reporter.heard(&answer);
        assert_eq!(heartbeat.page, None);
        (heartbeat.digest, heartbeat.has_unread, heartbeat.have_disks_changed)
    };
    let mut node = Node::with_disks(0);
    node.event(2, DiskEvent::Expected);
    node.list(0, sealed([1, 3]));
    node.list(1, sealed([2]));
    assert_eq!(beat(&node), (None, true, true));
    assert_eq!(node.replicas.inventory(&files), None);

    node.event(2, DiskEvent::Lost);
    assert_eq!(beat(&node), (Some(digest(&[1, 2, 3], 0)), true, false));
    assert_eq!(node.replicas.inventory(&files).unwrap().unread, [1, 2, 3].map(ChunkId));
    node.work();
    assert_eq!(beat(&node), (Some(digest(&[1, 2, 3], 100)), false, false));

    node.event(1, DiskEvent::Lost);
    assert_eq!(beat(&node), (Some(digest(&[1, 3], 100)), false, true));
    let inventory = node.replicas.inventory(&files).unwrap();
    assert_eq!([1, 2, 3].map(|chunk| inventory.has(ChunkId(chunk))), [true, false, true]);
}
