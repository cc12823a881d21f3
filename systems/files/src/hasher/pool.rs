//! The threads that hash uploads. While there is one for each stream, a piece is hashed at once and alone, which is
//! fastest. With more streams a piece waits for those of others, to be hashed with them in less CPU time.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::sync::LazyLock;
use std::task::{Poll, Waker};
use std::thread;

use bytes::Bytes;
use onefold_files_api::md5::{LANES, Md5};
use onefold_worker::Priority;
use parking_lot::{Condvar, Mutex, MutexGuard};

/// Pieces that wait in all streams together, beside two for each. Their writers hold as many for the disks anyway.
const BACKLOG_PIECES: usize = 24;

/// That of the process. Half of the cores hash more than the others can receive.
pub(super) static POOL: LazyLock<Pool> = LazyLock::new(|| {
    Pool::new(thread::available_parallelism().map_or(1, |it| it.get().div_ceil(2)))
});

#[derive(Default)]
pub(super) struct Pool {
    threads_max: usize,
    state: Mutex<State>,
    has_work: Condvar,
}

#[derive(Default)]
struct State {
    threads: usize,
    last_id: u64,
    backlogs: BTreeMap<u64, Backlog>,
    /// Streams that have pieces and no thread, in the order of their turns.
    ready: VecDeque<u64>,
}

struct Backlog {
    /// Of all before the pieces.
    md5: Md5,
    /// The first stays here while a thread works on it.
    pieces: VecDeque<Bytes>,
    /// The stream's owner, who waits until at most so many are left.
    waiter: Option<(Waker, usize)>,
}

impl State {
    /// The backlog at which a stream stops waiting for others.
    fn share(&self) -> usize {
        (BACKLOG_PIECES / self.backlogs.len().max(2)).max(1)
    }

    /// How many of the ready streams a thread is to take now.
    fn due(&self) -> usize {
        let lanes = self.backlogs.len().div_ceil(self.threads).min(LANES);
        let is_urgent = |it: &Backlog| it.waiter.is_some() || it.pieces.len() >= self.share();
        if self.ready.len() >= lanes || self.ready.iter().any(|id| is_urgent(&self.backlogs[id])) {
            lanes.min(self.ready.len())
        } else {
            0
        }
    }

    fn hashed(&mut self, id: u64, md5: Md5, rest: Bytes) {
        // Its upload may have been given up meanwhile.
        let Some(backlog) = self.backlogs.get_mut(&id) else { return };
        (backlog.md5, backlog.pieces[0]) = (md5, rest);
        backlog.pieces.pop_front_if(|rest| rest.is_empty());
        if !backlog.pieces.is_empty() {
            self.ready.push_back(id);
        }
        if let Some((waker, _)) = backlog.waiter.take_if(|(_, left)| backlog.pieces.len() <= *left)
        {
            waker.wake();
        }
    }
}

impl Pool {
    fn new(threads_max: usize) -> Self {
        Self { threads_max, ..Self::default() }
    }

    /// A stream that goes on from this state; nothing if the system grants no thread.
    pub(super) fn open(&'static self, md5: Md5) -> Option<Stream> {
        let state = &mut *self.state.lock();
        if state.threads < self.threads_max.min(state.backlogs.len() + 1) {
            let spawned = thread::Builder::new().name("onefold-md5".into()).spawn(|| self.work());
            state.threads += usize::from(spawned.is_ok());
        }
        (state.threads > 0).then(|| {
            state.last_id += 1;
            state
                .backlogs
                .insert(state.last_id, Backlog { md5, pieces: VecDeque::new(), waiter: None });
            Stream { pool: self, id: state.last_id }
        })
    }

    fn work(&self) {
        Priority::Data.adopt();
        let mut state = self.state.lock();
        loop {
            self.has_work.wait_while(&mut state, |state| state.due() == 0);
            let due = state.due();
            let ids = Vec::from_iter(state.ready.drain(..due));
            let backlogs = ids.iter().map(|id| &state.backlogs[id]);
            let mut lanes =
                Vec::from_iter(backlogs.map(|it| (it.md5.clone(), it.pieces[0].clone())));
            self.dispatch(&state);
            MutexGuard::unlocked(&mut state, || Md5::update_together(&mut lanes));
            for (id, (md5, rest)) in ids.into_iter().zip(lanes) {
                state.hashed(id, md5, rest);
            }
        }
    }

    fn dispatch(&self, state: &State) {
        if state.due() > 0 {
            self.has_work.notify_one();
        }
    }
}

/// A running MD5 in a pool.
pub(super) struct Stream {
    pool: &'static Pool,
    id: u64,
}

impl Stream {
    pub(super) async fn push(&mut self, piece: Bytes) {
        self.wait_until_left(State::share).await;
        let state = &mut *self.pool.state.lock();
        let pieces = &mut self.backlog(state).pieces;
        pieces.push_back(piece);
        if pieces.len() == 1 {
            state.ready.push_back(self.id);
        }
        self.pool.dispatch(state);
    }

    /// The state after all pieces.
    pub(super) async fn settle(&mut self) -> Md5 {
        self.wait_until_left(|_| 0).await;
        self.backlog(&mut self.pool.state.lock()).md5.clone()
    }

    fn wait_until_left(&self, pieces: fn(&State) -> usize) -> impl Future<Output = ()> {
        poll_fn(move |context| {
            let state = &mut *self.pool.state.lock();
            let (left, backlog) = (pieces(state), self.backlog(state));
            if backlog.pieces.len() <= left {
                return Poll::Ready(());
            }
            backlog.waiter = Some((context.waker().clone(), left));
            self.pool.dispatch(state);
            Poll::Pending
        })
    }

    fn backlog<'a>(&self, state: &'a mut State) -> &'a mut Backlog {
        state.backlogs.get_mut(&self.id).expect("only dropping the stream removes it")
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        let state = &mut *self.pool.state.lock();
        if state.backlogs.remove(&self.id).is_some_and(|it| !it.pieces.is_empty()) {
            state.ready.retain(|id| *id != self.id);
        }
        self.pool.dispatch(state);
    }
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;
    use futures::future::join_all;
    use md5::Digest;

    use super::*;

    #[test]
    fn streams_get_their_own_digests_beside_stalled_and_abandoned_ones() {
        let data = &Bytes::from_iter((0..200_000_u64).map(|at| (at * at % 65_521) as u8));
        for (threads, streams) in [(1, 1), (1, 2), (1, 9), (3, 2), (3, 40)] {
            let pool: &Pool = Box::leak(Box::new(Pool::new(threads)));
            let stalled = pool.open(Md5::new());
            block_on(join_all((0..streams).map(|number| async move {
                let (mut stream, own) = (pool.open(Md5::new()).unwrap(), &data[number * 1001..]);
                for piece in own.chunks(1024 + 37 * number) {
                    stream.push(data.slice_ref(piece)).await;
                    assert!(
                        stream.backlog(&mut pool.state.lock()).pieces.len()
                            <= BACKLOG_PIECES / 2 + 1
                    );
                }
                if number % 3 != 2 {
                    assert_eq!(stream.settle().await.finish()[..], md5::Md5::digest(own)[..]);
                }
            })));
            drop(stalled);
            let state = pool.state.lock();
            assert!(
                state.backlogs.is_empty() && state.ready.is_empty() && state.threads <= threads
            );
        }
    }

    #[test]
    fn a_piece_waits_for_others_only_while_threads_are_short() {
        for (threads, due) in [(1, [0, 0, 3]), (3, [1, 1, 1])] {
            let pool: &Pool = Box::leak(Box::new(Pool::new(threads)));
            // So none is started.
            pool.state.lock().threads = threads;
            let mut streams = due.map(|_| pool.open(Md5::new()).unwrap());
            for (stream, due) in streams.iter_mut().zip(due) {
                block_on(stream.push("piece".into()));
                assert_eq!(pool.state.lock().due(), due);
            }
        }
    }
}
