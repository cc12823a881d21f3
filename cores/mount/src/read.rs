//! Opening and reading files. The kernel caches pages; here are only the blocks that are read ahead.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use core::ops::Range;
use core::sync::atomic::AtomicU64;
use core::time::Duration;

use bytes::Bytes;
use futures_util::future::try_join_all;
use onefold_files_api::mount::{Ino, Outcome, Posix, Question, Refusal};

use crate::file::{Data, File, Stored};
use crate::inode::{Inode, Remover, State};
use crate::ranges::{Ranges, Span};
use crate::sync::{Charge, Promise, Turn};
use crate::{Attr, Error, HandleId, Host, Mount, Mutex, Result, Source};

/// Reading ahead begins after so many bytes in order, and reaches as far as they are many, up to the second.
const AHEAD_BYTES_MIN: u64 = 256 << 10;
const AHEAD_BYTES_MAX: u64 = 8 << 20;

/// What is fetched ahead with one call.
pub(crate) const BLOCK_BYTES: u64 = 1 << 20;

/// The kernel's own reads ahead overtake each other by up to so much.
const DISORDER_BYTES: u64 = 1 << 20;

/// A handle that does not read for so long gives its blocks up.
const IDLE_TIME: Duration = Duration::from_secs(5);

/// The longest that a read waits before it commits appended bytes.
const PAUSE_MAX: Duration = Duration::from_millis(50);

pub(crate) struct Handle<H: Host> {
    pub(crate) inode: Arc<Inode<H>>,
    pub(crate) is_writable: bool,
    pub(crate) epoch: u64,
    /// The file's losses that were before it, or that its `fsync` has reported.
    pub(crate) losses_seen: AtomicU64,
    /// The file's losses of which one of its appends has told.
    pub(crate) losses_told: AtomicU64,
    ahead: Mutex<H, Ahead<H>>,
}

struct Ahead<H: Host> {
    /// What has been read in order, and up to where blocks are asked for.
    run: Range<u64>,
    fetched_to: u64,
    blocks: Vec<Block<H>>,
    used_at: Duration,
}

/// A range of stored bytes. Those never change, so a block is never wrong: at worst it is not needed.
struct Block<H: Host> {
    span: Span<Stored<H>>,
    bytes: Arc<Promise<H, (Bytes, Arc<Charge>)>>,
}

impl<H: Host> Handle<H> {
    pub(crate) fn drop_idle_blocks(&self, now: Duration) {
        let mut ahead = self.ahead.lock();
        if ahead.used_at + IDLE_TIME < now {
            ahead.blocks.clear();
            ahead.fetched_to = 0;
        }
    }

    /// The beginning of a range of stored bytes, if a block has it.
    async fn fetched(&self, stored: &Stored<H>, range: Range<u64>) -> Option<Result<Bytes>> {
        let has_it = |it: &&Block<H>| {
            Arc::ptr_eq(&it.span.data, stored) && it.span.inner().contains(&range.start)
        };
        let (held, bytes) = self
            .ahead
            .lock()
            .blocks
            .iter()
            .find(has_it)
            .map(|it| (it.span.inner(), it.bytes.clone()))?;
        let part =
            (range.start - held.start) as usize..(range.end.min(held.end) - held.start) as usize;
        let block = bytes.get().await.inspect_err(|_| self.ahead.lock().blocks.clear());
        Some(block.map(|(bytes, _)| bytes.slice(part)))
    }
}

fn joined(mut parts: Vec<Bytes>) -> Bytes {
    if parts.len() == 1 { parts.remove(0) } else { parts.concat().into() }
}

pub(crate) async fn fetch_span<H: Host>(
    span: Span<Data<H>>,
    handle: Option<&Handle<H>>,
) -> Result<Bytes> {
    let (mut range, mut parts) = (span.inner(), Vec::new());
    let stored = match &span.data {
        Data::Zeros => return Ok(vec![0; span.length() as usize].into()),
        Data::Memory(bytes) => return Ok(bytes.slice(range.start as usize..range.end as usize)),
        Data::Stored(stored) => stored,
    };
    while let Some(handle) = handle.filter(|_| !range.is_empty())
        && let Some(part) = handle.fetched(stored, range.clone()).await.transpose()?
    {
        range.start += part.len() as u64;
        parts.push(part);
    }
    if !range.is_empty() {
        parts.push(stored.get().await?.read(range).await?);
    }
    Ok(joined(parts))
}

/// Where the bytes of a range are.
pub(crate) type Plan<H> = Vec<Span<Data<H>>>;

pub(crate) async fn fetch_plan<H: Host>(
    plan: Plan<H>,
    handle: Option<&Handle<H>>,
) -> Result<Bytes> {
    try_join_all(plan.into_iter().map(|span| fetch_span(span, handle))).await.map(joined)
}

/// A range of an open file as this mount knows it.
pub(crate) async fn fetch<H: Host>(inode: &Inode<H>, range: Range<u64>) -> Result<Bytes> {
    fetch_plan(inode.with_file(|file| file.plan(range))?, None).await
}

impl<H: Host> State<H> {
    /// Nothing if the cluster has to be asked first.
    fn plan_read(&mut self, range: &Range<u64>) -> Option<Plan<H>> {
        let file = self.file.as_ref()?;
        if self.is_behind() || file.reaches_appended(range) {
            return None;
        }
        self.pages.note_use();
        Some(file.plan(range.clone()))
    }
}

impl<H: Host> Mount<H> {
    /// Makes what the cluster has answered the clean bytes of a file.
    fn take_content(
        &self,
        inode: &Inode<H>,
        _: &Turn<'_, H>,
        answer: (Outcome, Option<H::Source>),
    ) -> Result<()> {
        let (Outcome::Opened { stat, mut rules, .. }, Some(source)) = answer else {
            return Err(Error::unexpected());
        };
        inode.with(|state| {
            // It may have been removed while the answer was on its way.
            let removed_by = state.removed_by;
            state.learn_in_turn(stat, self.moment());
            let file = state.file.get_or_insert_with(|| Box::new(File::new(&stat, rules)));
            // What was uploaded as a secret cannot be committed as it is.
            rules.encrypts |= file.rules.encrypts;
            (file.rules, file.clean, file.clean_stamp, file.clean_size) =
                (rules, Ranges::new(), stat.stamp, stat.size);
            file.commits = 0;
            file.is_outdated = false;
            file.note_key(source.key().cloned());
            file.clean.insert(Span::new(0, stat.size, Data::stored(source)));
            removed_by.into_iter().for_each(|it| state.note_removal(it, self.moment()));
        });
        Ok(())
    }

    /// Asks where the bytes of an open file are now. One that was removed keeps those that it has.
    pub(crate) async fn reload(&self, inode: &Inode<H>, turn: &Turn<'_, H>) -> Result<()> {
        match self.ask_about(inode, |file| Question::Open { file, is_for_writing: false }).await {
            Err(Error::Removed) if inode.with(|it| it.file.is_some()) => Ok(()),
            answer => self.take_content(inode, turn, answer?),
        }
    }

    fn add_handle(&self, inode: &Arc<Inode<H>>, is_writable: bool) -> Result<HandleId> {
        let (id, epoch) = (HandleId(self.moment().number), self.epoch());
        let is_outdated = inode.with(|state| {
            state.dirty().is_some_and(|dirty| dirty.epoch != epoch) && state.removed_by.is_none()
        });
        if is_outdated {
            self.give_up_dirty(inode, &Refusal::LeaseEnded.into());
        }
        let losses_seen = inode.with_file(|file| {
            file.handles += 1;
            file.writers += usize::from(is_writable);
            file.losses.into()
        })?;
        let ahead = Ahead { run: 0..0, fetched_to: 0, blocks: Vec::new(), used_at: Duration::ZERO };
        let handle = Handle {
            inode: inode.clone(),
            is_writable,
            epoch,
            losses_seen,
            losses_told: AtomicU64::new(0),
            ahead: ahead.into(),
        };
        self.retain(inode);
        let former = self.handles.lock().insert(id, Arc::new(handle));
        assert!(former.is_none(), "no two handles have one number");
        Ok(id)
    }

    /// open(2): the file has all that anybody has closed or synced before. If it is not where it was seen, this is
    /// [stale](Refusal::Stale), and the kernel looks its name up again.
    pub async fn open(&self, ino: Ino, is_for_writing: bool) -> Result<HandleId> {
        let inode = self.inode(ino)?;
        let turn = inode.gate.enter().await;
        // Such a file is reached through `/proc/self/fd`.
        if !inode.with(|it| it.file.is_some() && it.removed_by == Some(Remover::ThisMount)) {
            if inode.with(|state| state.failed_creation.is_some()) {
                return Err(Refusal::Stale.into());
            }
            self.send_deferred(&inode).await?;
            let answer =
                self.ask(Question::Open { file: self.target(&inode), is_for_writing }).await?;
            self.take_content(&inode, &turn, answer)?;
        }
        let handle = self.add_handle(&inode, is_for_writing)?;
        drop(turn);
        self.show_whole_file(&inode).await;
        Ok(handle)
    }

    /// Opens a file that is open here once more, wherever it is now and even if it has no name.
    pub(crate) async fn reopen(&self, ino: Ino, is_for_writing: bool) -> Result<HandleId> {
        let inode = self.inode(ino)?;
        let turn = inode.gate.enter().await;
        match self.ask_about(&inode, |file| Question::Open { file, is_for_writing }).await {
            Err(Error::Removed) if inode.is_open() => {}
            answer => self.take_content(&inode, &turn, answer?)?,
        }
        let handle = self.add_handle(&inode, is_for_writing)?;
        drop(turn);
        self.show_whole_file(&inode).await;
        Ok(handle)
    }

    /// open(2) with `O_CREAT | O_EXCL`.
    pub async fn create(&self, parent: Ino, name: &[u8], posix: Posix) -> Result<(Attr, HandleId)> {
        let (inode, stat, rules) = self.make_file(parent, name, posix).await?;
        let _turn = inode.gate.enter().await;
        inode.with(|state| {
            let file = state
                .file
                .get_or_insert_with(|| Box::new(File { is_new: true, ..File::new(&stat, rules) }));
            file.owes_close = true;
            if state.stat.stamp != stat.stamp {
                file.note_foreign_change();
            }
        });
        Ok((inode.attr(self.host.now()), self.add_handle(&inode, true)?))
    }

    /// A handle, unless the lease has ended under which its file was locked.
    pub(crate) fn readable(&self, handle: HandleId) -> Result<Arc<Handle<H>>> {
        let handle = self.handle(handle)?;
        let epoch = self.epoch();
        self.lease.lock().check_not_evicted()?;
        if handle.inode.with(|state| state.locks.are_lost(epoch)) {
            return Err(Refusal::LeaseEnded.into());
        }
        Ok(handle)
    }

    /// pread(2).
    pub async fn read(&self, handle: HandleId, offset: u64, length: u32) -> Result<Bytes> {
        let handle = self.readable(handle)?;
        let inode = &handle.inode;
        let range = offset..offset.saturating_add(length.into());
        let plan = self.plan_read(inode, &range).await?;
        self.read_ahead(&handle, &range)?;
        match fetch_plan(plan, Some(&handle)).await {
            // Its chunks may have been compacted while this machine slept.
            Err(Error::Files(_)) => self.reload(inode, &inode.gate.enter().await).await?,
            read => return read,
        }
        fetch_plan(self.plan_read(inode, &range).await?, None).await
    }

    /// Appended bytes are committed before they are read. Another mount's may come before them, and the reader
    /// would miss those and get these twice.
    pub(crate) async fn plan_read(&self, inode: &Inode<H>, range: &Range<u64>) -> Result<Plan<H>> {
        if inode.with(|state| state.queued_writes == 0)
            && let Some(plan) = inode.with(|state| state.plan_read(range))
        {
            return Ok(plan);
        }
        let pause =
            inode.with_file(|file| file.readers_wait_until)?.saturating_sub(self.host.now());
        if !pause.is_zero() {
            self.host.sleep(pause).await;
        }
        let turn = inode.gate.enter().await;
        self.catch_up(inode, &turn).await?;
        if inode.with_file(|file| file.reaches_appended(range))? {
            let began = self.host.now();
            // The next `write`, `fsync` or `close` hears of a failure.
            let _ = self.commit(inode, &turn).await;
            // Writers wait for each commit. They get as long again, or `tail -f` would cost one for each line.
            let now = self.host.now();
            inode.with_file(|file| file.readers_wait_until = now + (now - began).min(PAUSE_MAX))?;
            self.catch_up(inode, &turn).await?;
        }
        // It was removed before this mount had the bytes that it knows of.
        inode.with(|state| state.plan_read(range)).ok_or(Error::Removed)
    }

    pub(crate) async fn catch_up(&self, inode: &Inode<H>, turn: &Turn<'_, H>) -> Result<()> {
        if inode.with(|state| state.is_behind()) {
            self.reload(inode, turn).await?;
        }
        Ok(())
    }

    fn read_ahead(&self, handle: &Handle<H>, read: &Range<u64>) -> Result<()> {
        let mut ahead = handle.ahead.lock();
        ahead.used_at = self.host.now();
        let slack = if ahead.blocks.is_empty() { 0 } else { DISORDER_BYTES };
        if read.start.abs_diff(ahead.run.end) > slack {
            (ahead.run, ahead.fetched_to) = (read.clone(), 0);
            ahead.blocks.clear();
            return Ok(());
        }
        ahead.run.end = ahead.run.end.max(read.end);
        ahead.blocks.retain(|it| it.span.end + DISORDER_BYTES > read.start);
        let reach = (ahead.run.end - ahead.run.start).min(AHEAD_BYTES_MAX);
        while reach >= AHEAD_BYTES_MIN
            && ahead.fetched_to < read.end + reach
            && !self.read_budget.is_spent()
        {
            let start = ahead.fetched_to.max(read.start);
            ahead.fetched_to = (start + 1).next_multiple_of(BLOCK_BYTES);
            for Span { start, end, skip, data } in
                handle.inode.with_file(|it| it.plan(start..ahead.fetched_to))?
            {
                let Data::Stored(stored) = data else { continue };
                let span = Span { start, end, skip, data: stored.clone() };
                let (range, charge) =
                    (span.inner(), self.read_budget.charge(span.length() as usize));
                let reading =
                    async move { Ok((stored.get().await?.read(range).await?, Arc::new(charge))) };
                ahead.blocks.push(Block { span, bytes: Promise::spawn(&self.host, reading) });
            }
        }
        Ok(())
    }
}
