//! Commits against a node that answers what it likes. The simulator's world `mounts` has a true one.

use alloc::sync::Arc;
use core::fmt::Arguments;
use core::ops::Range;
use core::sync::atomic::AtomicBool;
use core::sync::atomic::Ordering::Relaxed;
use core::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, pending, ready};
use onefold_files_api::content::Extent;
use onefold_files_api::mount::{
    Ino, Mounted, Nanos, Operation, Outcome, Posix, Question, Rules, Stamp, Stat, Token, mode,
};

use crate::host::Answer;
use crate::{Cipher, Config, Error, Host, Mount, Placement, Result, SealingKey, Source};

const TOP: Ino = Ino(10);
const FILE: Ino = Ino(11);

#[derive(Default)]
struct Node {
    /// Of the file after any write.
    answered_size: u64,
    rules: Rules,
    /// Whether tasks run at once; otherwise they never do.
    runs_tasks: AtomicBool,
    /// Of each commit, the offsets and lengths of its pieces.
    commits: parking_lot::Mutex<Vec<Vec<Placed>>>,
    /// The operations that tell the journal of a complete file.
    closes: parking_lot::Mutex<usize>,
}

type Placed = (Option<u64>, u64);

/// What was uploaded counts as zeros.
struct NoChunks;

fn stat(ino: Ino, size: u64) -> Stat {
    let kind = if ino == TOP { mode::DIRECTORY } else { mode::FILE };
    let posix = Posix { mode: kind, ..Posix::default() };
    Stat { ino, salt: 0, posix, size, links: 1, stamp: Stamp(size + 1), has_xattrs: false }
}

/// The bucket does not encrypt.
#[derive(Clone)]
enum NoKey {}

impl SealingKey for NoKey {
    fn id(&self) -> u64 {
        match *self {}
    }

    fn headers(&self) -> Vec<(String, String)> {
        match *self {}
    }

    fn seal(&self, _: &[u8]) -> Bytes {
        match *self {}
    }
}

impl Source for NoChunks {
    type Key = NoKey;

    fn key(&self) -> Option<&NoKey> {
        None
    }

    fn sealed_with(self, key: NoKey) -> Self {
        match key {}
    }

    fn read(&self, _: Range<u64>) -> BoxFuture<'_, Result<Bytes>> {
        unreachable!()
    }

    fn extents(&self, range: Range<u64>) -> Vec<Extent> {
        vec![Extent::zeros((range.end - range.start) as u32)]
    }
}

impl Host for Node {
    type Lock = parking_lot::RawMutex;
    type Source = NoChunks;

    fn ask(&self, question: Question) -> BoxFuture<'_, Answer<NoChunks>> {
        let answer = match question {
            Question::Folder(_) => Ok((Outcome::Stats(vec![Some(stat(TOP, 0))]), None)),
            _ => Err(Error::Unanswered),
        };
        ready(answer).boxed()
    }

    fn change(
        &self,
        _: Token,
        operation: Operation,
        _: Vec<Arc<NoChunks>>,
    ) -> BoxFuture<'_, Answer<NoChunks>> {
        if !operation.pieces().is_empty() {
            let pieces = operation.pieces().iter().map(|piece| (piece.offset, piece.length()));
            self.commits.lock().push(pieces.collect());
        }
        if matches!(operation, Operation::Write { .. } | Operation::Close(_)) {
            *self.closes.lock() += 1;
        }
        let empty = stat(FILE, 0);
        let outcome = match operation {
            Operation::CreateOpen { .. } => Outcome::Entered {
                entry: empty,
                directories: Vec::new(),
                replaced: None,
                rules: self.rules,
            },
            Operation::Write { .. } | Operation::WriteOpen { .. } => Outcome::Written {
                stat: stat(FILE, self.answered_size),
                before: empty.stamp,
                extents: 0,
            },
            _ => Outcome::Done,
        };
        ready(Ok((outcome, None))).boxed()
    }

    fn store(&self, _: String, _: Bytes) -> BoxFuture<'_, Result<NoChunks>> {
        ready(Ok(NoChunks)).boxed()
    }

    fn new_key(&self) -> NoKey {
        unreachable!()
    }

    fn new_cipher(&self) -> (Vec<(String, String)>, Cipher) {
        unreachable!()
    }

    fn expire_attributes(&self, _: Ino) {}

    fn raise_size(&self, _: Ino, _: u64) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    fn refresh_size(&self, _: Ino) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    fn invalidate(&self, _: Ino, _: u64) -> BoxFuture<'_, ()> {
        ready(()).boxed()
    }

    fn now(&self) -> Duration {
        Duration::ZERO
    }

    fn wall_time(&self) -> Nanos {
        0
    }

    fn sleep(&self, _: Duration) -> BoxFuture<'_, ()> {
        pending().boxed()
    }

    fn spawn(&self, task: BoxFuture<'static, ()>) {
        if self.runs_tasks.load(Relaxed) {
            done(task);
        }
    }

    fn new_token(&self) -> Token {
        Token(1)
    }

    fn warn(&self, _: Arguments<'_>) {}
}

fn done<T>(work: impl Future<Output = T>) -> T {
    work.now_or_never().expect("nothing waits here")
}

fn start(node: Node) -> Arc<Mount<Node>> {
    let config =
        Config { mounted: Mounted::default(), buffer_bytes: 64 << 20, is_exclusive: false };
    done(Mount::start(node, config)).unwrap()
}

#[test]
fn all_that_is_appended_before_a_sync_makes_one_version() {
    const MIB: u64 = 1 << 20;
    let rules = Rules { has_versions: true, encrypts: false };
    let mount = start(Node { answered_size: 9 * MIB, rules, ..Node::default() });
    let (_, handle) = done(mount.create(Ino::ROOT, b"f", stat(FILE, 0).posix)).unwrap();
    mount.host.runs_tasks.store(true, Relaxed);
    let bytes = Bytes::from(vec![1; MIB as usize]);
    for written in 0..9 {
        let placement = Placement { offset: written * MIB, appends: true, is_direct: true };
        done(mount.write(handle, placement, bytes.clone())).unwrap();
        mount.check_invariants();
    }
    mount.host.runs_tasks.store(false, Relaxed);
    assert_eq!(mount.end_of(handle).unwrap().offset, 9 * MIB);
    assert!(mount.host.commits.lock().is_empty());

    done(mount.sync(handle)).unwrap();
    let commits = mount.host.commits.lock().clone();
    assert_eq!(commits, vec![vec![(None, 4 * MIB), (None, 4 * MIB), (None, MIB)]]);
    mount.check_invariants();
    done(mount.release(handle)).unwrap();
}

#[test]
fn the_journal_hears_once_that_a_file_is_complete() {
    for (writes, syncs) in [(false, false), (true, false), (true, true)] {
        let mount = start(Node { answered_size: 3, ..Node::default() });
        let (_, handle) = done(mount.create(Ino::ROOT, b"f", stat(FILE, 0).posix)).unwrap();
        if writes {
            let placement = Placement { offset: 0, appends: false, is_direct: true };
            done(mount.write(handle, placement, "abc".into())).unwrap();
        }
        if syncs {
            done(mount.sync(handle)).unwrap();
        }
        assert_eq!(*mount.host.closes.lock(), 0);
        done(mount.flush(handle, 1)).unwrap();
        done(mount.release(handle)).unwrap();
        assert_eq!(*mount.host.closes.lock(), 1);
    }
}

#[test]
fn a_page_is_accepted_while_the_gate_is_held_and_then_read_or_reported_as_lost() {
    for keeps_lease in [true, false] {
        let mount = start(Node { answered_size: 3, ..Node::default() });
        let (_, handle) = done(mount.create(Ino::ROOT, b"f", stat(FILE, 0).posix)).unwrap();
        let inode = mount.inode(FILE).unwrap();
        let turn = done(inode.gate.enter());
        let is_accepted = AtomicBool::new(false);
        let accept = || {
            is_accepted.store(true, Relaxed);
            Ok(())
        };
        let mut write = core::pin::pin!(mount.write_back(handle, 0, "abc".into(), accept));
        assert_eq!(write.as_mut().now_or_never(), None);
        assert!(is_accepted.load(Relaxed));
        let mut read = core::pin::pin!(mount.read(handle, 0, 9));
        assert_eq!(read.as_mut().now_or_never(), None);

        if !keeps_lease {
            mount.end_epoch(0, &Error::Unanswered);
        }
        drop(turn);
        assert_eq!(done(write).is_ok(), keeps_lease);
        assert_eq!(done(read).unwrap(), if keeps_lease { "abc" } else { "" });
        assert_eq!(done(mount.sync(handle)).is_ok(), keeps_lease);
        mount.check_invariants();
    }
}

#[test]
fn an_answer_with_another_size_fails_the_write_and_not_the_mount() {
    for answered_size in [2, 3, 4] {
        let mount = start(Node { answered_size, ..Node::default() });
        let (_, handle) = done(mount.create(Ino::ROOT, b"f", stat(FILE, 0).posix)).unwrap();
        let bytes = Bytes::from_static(b"abc");
        done(mount.write(handle, Placement::at(0), bytes.clone())).unwrap();

        let synced = done(mount.sync(handle));
        let read = done(mount.read(handle, 0, 9));
        if answered_size == 3 {
            assert_eq!(synced, Ok(()));
            assert_eq!(read, Ok(bytes));
        } else {
            assert_eq!(synced, Err(Error::unexpected()));
            assert_eq!(read, Err(Error::Unanswered), "the cluster is asked for the bytes");
        }
        mount.check_invariants();
        done(mount.release(handle)).unwrap();
    }
}
