//! Writes are gathered in memory, uploaded when they are many, and committed with one command.

mod encrypted;

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;
use core::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use md5::{Digest, Md5};
use onefold_files_api::content::Extent;
use onefold_files_api::limits::{FILE_BYTES_MAX, INLINE_BYTES_MAX, PIECE_BYTES_MAX};
use onefold_files_api::mount::{
    Edit, Operation, Outcome, PIECES_MAX, Piece, Refusal, Stamp, Stat, Target, Update,
};

use crate::file::{Data, Dirty, File, Stored};
use crate::host::Key;
use crate::inode::Inode;
use crate::pages::{Pages, Placement};
use crate::ranges::{Ranges, Span};
use crate::read::Handle;
use crate::sync::{Charge, Promise, Turn};
use crate::{Error, HandleId, Host, Mount, Result, Source};

/// A file's gathered bytes are uploaded when they are so many; so many uploads go on while it is written further.
const UPLOAD_BYTES: usize = 4 << 20;
pub(crate) const UPLOADS_MAX: usize = 3;

/// A file with more uploaded ranges is committed. Those in memory are at most as many, and each may cut one in two.
const STORED_SPANS_MAX: usize = PIECES_MAX / 4;

/// Most ranges of a file without a name, which is never committed.
const REMOVED_SPANS_MAX: usize = 1 << 20;

/// After so many commits, or when they have left more clean ranges, the cluster's list of extents takes their place.
const COMMITS_MAX: usize = 256;
const CLEAN_SPANS_MAX: usize = 8192;

/// How often the commit of an encrypted file is made anew. Other mounts come between only below format level 5.
const ATTEMPTS_MAX: usize = 16;

/// Writes among these first bytes stay in memory until the commit, since the file's record may have to take them.
pub(crate) const HEAD_BYTES: u64 = INLINE_BYTES_MAX as u64;

pub(crate) fn check_size(size: u64) -> Result<()> {
    if size <= FILE_BYTES_MAX { Ok(()) } else { Err(Error::TooLarge) }
}

impl<H: Host> Handle<H> {
    /// Fails if dirty bytes were lost since its last `fsync`. Only that clears the error, since any child process
    /// that closes its copy of a descriptor would otherwise swallow it.
    ///
    /// As on Linux, an `fsync` also reports a loss from before its `open` that no other one has.
    pub(crate) fn check_losses(&self, clears: bool) -> Result<()> {
        let (losses, loss) = self.inode.with_file(|it| (it.losses, it.loss.clone()))?;
        let seen = if clears {
            let reported = self
                .inode
                .with_file(|file| core::mem::replace(&mut file.losses_reported, losses))?;
            self.losses_seen.swap(losses, Relaxed).min(reported)
        } else {
            self.losses_seen.load(Relaxed)
        };
        loss.filter(|_| losses > seen).map_or(Ok(()), Err)
    }

    /// Fails only one append for each loss. Later ones leave no hole, and a logger that never syncs has to go on.
    fn check_losses_once(&self) -> Result<()> {
        let losses = self.inode.with_file(|file| file.losses)?;
        let has_told = self.losses_told.swap(losses, Relaxed) == losses;
        if has_told { Ok(()) } else { self.check_losses(false) }
    }
}

/// A command's worth of dirty bytes.
struct Commit<H: Host> {
    epoch: u64,
    update: Update,
    edit: Edit,
    /// The plain bytes from here on go.
    cut: Option<u64>,
    /// The plain bytes that it writes. Those in memory are the pieces with bytes.
    spans: Vec<Span<Data<H>>>,
    sources: Vec<Arc<H::Source>>,
    /// Set if it writes sealed sectors.
    key: Option<Key<H>>,
    /// When it has last taken its turn at the file, if it has met another writer.
    turn_taken: Option<core::time::Duration>,
}

impl<H: Host> Mount<H> {
    /// Whether a commit of a file makes a version, or writes all of it.
    pub(crate) fn has_costly_commits(&self, file: &File<H>) -> bool {
        file.rules.has_versions || file.rules.encrypts && !self.seals_sectors.load(Relaxed)
    }

    /// Changes the dirty bytes of a file. `work` also gets the file's size before, its running MD5, and its pages.
    pub(crate) fn edit(
        &self,
        inode: &Inode<H>,
        epoch: u64,
        work: impl FnOnce(&mut Dirty<H>, u64, &mut Option<Md5>, &mut Pages),
    ) -> Result<()> {
        self.check_not_stopping()?;
        let (since, time) = (self.host.now(), Some(self.host.wall_time()));
        let state = &mut *inode.state.lock();
        let file = state.file.as_deref_mut().ok_or(Error::BadHandle)?;
        let size = file.size();
        file.prefix_of = None;
        let dirty =
            file.dirty.get_or_insert_with(|| Dirty::new(epoch, since, self.write_budget.charge(0)));
        (dirty.update.mtime, dirty.update.ctime) = (time, time);
        work(dirty, size, &mut file.md5, &mut state.pages);
        Ok(())
    }

    /// Appended bytes have no offset until they are committed, so nothing can be put over or behind them before.
    pub(crate) async fn place_appended(&self, inode: &Inode<H>, turn: &Turn<'_, H>) -> Result<()> {
        match inode.with(|it| it.dirty().is_some_and(|dirty| dirty.appended_bytes() > 0)) {
            true => self.commit(inode, turn).await,
            false => Ok(()),
        }
    }

    /// pwrite(2). [`drop_stale_pages`](Self::drop_stale_pages) has to follow.
    pub async fn write(
        self: &Arc<Self>,
        handle: HandleId,
        placement: Placement,
        bytes: Bytes,
    ) -> Result<()> {
        let handle = self.handle(handle)?;
        let turn = handle.inode.gate.enter().await;
        self.write_in_turn(&handle, &turn, placement, bytes).await
    }

    pub(crate) async fn write_in_turn(
        self: &Arc<Self>,
        handle: &Handle<H>,
        turn: &Turn<'_, H>,
        placement: Placement,
        bytes: Bytes,
    ) -> Result<()> {
        let offset = (!placement.appends).then_some(placement.offset);
        let inode = &handle.inode;
        self.check_epoch(handle.epoch)?;
        if placement.appends {
            handle.check_losses_once()?;
        } else {
            handle.check_losses(false)?;
        }
        check_size(
            inode.with_file(|it| offset.unwrap_or(it.size()))?.saturating_add(bytes.len() as u64),
        )?;
        if offset.is_some() {
            self.place_appended(inode, turn).await?;
        } else {
            inode.with_file(|file| file.append_to_former(placement.offset, &bytes))?;
        }
        self.show_truncations_soon(inode);
        self.edit(inode, handle.epoch, |dirty, size, md5, pages| {
            pages.note_write(placement, size);
            md5.take_if(|_| offset.is_some_and(|offset| offset != size));
            md5.iter_mut().for_each(|md5| md5.update(&bytes));
            match offset {
                Some(offset) => dirty.write(offset, bytes),
                None => {
                    dirty.charge.add(bytes.len());
                    dirty.appended.extend_from_slice(&bytes);
                }
            }
        })?;
        self.relieve(inode, turn).await
    }

    /// fallocate(2): makes a range a hole, or else the file so long that it has the range.
    pub async fn allocate(
        self: &Arc<Self>,
        handle: HandleId,
        range: Range<u64>,
        is_hole: bool,
    ) -> Result<()> {
        let handle = self.handle(handle)?;
        let (inode, turn) = (&handle.inode, handle.inode.gate.enter().await);
        self.check_epoch(handle.epoch)?;
        check_size(if is_hole { 0 } else { range.end })?;
        self.place_appended(inode, &turn).await?;
        let size = inode.attr(self.host.now()).stat.size;
        let (start, end) = (range.start, range.end.min(size));
        let grows = !is_hole && range.end > size;
        if grows {
            self.check_room(inode, range.end).await?;
        }
        self.edit(inode, handle.epoch, |dirty, _, md5, _| {
            *md5 = None;
            dirty.size_min = dirty.size_min.max(if is_hole { end } else { range.end });
            if is_hole {
                dirty.memory.remove(start..end);
                dirty.stored.insert(Span {
                    start: start.max(HEAD_BYTES),
                    end,
                    skip: 0,
                    data: Data::Zeros,
                });
            }
            if is_hole && start < end.min(HEAD_BYTES) {
                dirty.write(start, alloc::vec![0; (end.min(HEAD_BYTES) - start) as usize].into());
            }
        })?;
        // A hole is committed as a truncation is. A size counts in quotas once it is, and so has its room.
        if is_hole || grows && !inode.with_file(|file| self.has_costly_commits(file))? {
            self.commit(inode, &turn).await?;
        }
        self.relieve(inode, &turn).await
    }

    /// Is committed at once: later, it would erase what others have written since it returned.
    pub(crate) async fn truncate(
        &self,
        inode: &Inode<H>,
        turn: &Turn<'_, H>,
        size: u64,
        update: Update,
    ) -> Result<()> {
        check_size(size)?;
        if inode.is_open() {
            // A refused commit would lose the bytes of its writers too.
            self.check_room(inode, size).await?;
        } else {
            self.reload(inode, turn).await?;
        }
        inode.with_file(|file| file.place_appended_behind(size))?;
        self.place_appended(inode, turn).await?;
        inode.with_file(File::keep_former)?;
        self.edit(inode, self.epoch(), |dirty, before, md5, pages| {
            pages.note_use();
            *md5 = md5.take().filter(|_| size == before).or((size == 0).then(Md5::new));
            dirty.truncate(size);
            dirty.update = dirty.update.then(update);
        })?;
        let committed = self.commit(inode, turn).await;
        inode.with(|it| it.file.take_if(|file| file.handles == 0));
        committed
    }

    /// Keeps what a file has in memory within bounds.
    pub(crate) async fn relieve(
        self: &Arc<Self>,
        inode: &Inode<H>,
        turn: &Turn<'_, H>,
    ) -> Result<()> {
        let measure = |of: fn(&Dirty<H>) -> usize| inode.with(|it| it.dirty().map_or(0, of));
        let is_full = measure(|it| it.charge.bytes) >= UPLOAD_BYTES || self.write_budget.is_spent();
        if measure(|dirty| dirty.charge.bytes) >= UPLOAD_BYTES {
            self.commit_if_too_large(inode, turn).await?;
        }
        if is_full && !self.upload_appended(inode, self.target(inode).key)? {
            self.place_appended(inode, turn).await?;
            self.upload(inode, self.target(inode).key)?;
        }
        while (measure(|it| it.uploads.len()) > UPLOADS_MAX || self.write_budget.is_spent())
            && let Some(upload) = inode.with_file(|it| it.dirty.as_mut()?.uploads.pop_front())?
        {
            upload.get().await.inspect_err(|error| self.give_up_dirty(inode, error))?;
        }
        match measure(Dirty::stored_ranges) {
            ..STORED_SPANS_MAX => Ok(()),
            STORED_SPANS_MAX..REMOVED_SPANS_MAX => self.commit(inode, turn).await,
            _ => {
                self.give_up_dirty(inode, &Refusal::RecordFull.into());
                Err(Refusal::RecordFull.into())
            }
        }
    }

    /// Starts to store appended bytes that have no offset yet, and says whether it does. It does where a commit would
    /// make a version or write the whole file, since a commit for each few MiB costs the square of the file's size.
    fn upload_appended(self: &Arc<Self>, inode: &Inode<H>, key: String) -> Result<bool> {
        inode.with_file(|file| {
            let is_costly = self.has_costly_commits(file);
            let sealing_key = file.sealing_key(&self.host);
            let Some(dirty) = &mut file.dirty else { return false };
            // The charge goes with the upload, so it must be for nothing else.
            let is_all = !dirty.appended.is_empty() && dirty.memory.end() == 0;
            if !is_costly || !is_all || dirty.appended_bytes() <= HEAD_BYTES {
                return false;
            }
            let bytes = Bytes::from(core::mem::take(&mut dirty.appended));
            let length = bytes.len() as u64;
            let charge = core::mem::replace(&mut dirty.charge, self.write_budget.charge(0));
            let upload = self.start_upload(key, bytes, sealing_key, charge);
            let start = dirty.appended_stored.end();
            dirty.appended_stored.insert(Span::new(start, length, Data::Stored(upload.clone())));
            dirty.uploads.push_back(upload);
            true
        })
    }

    /// The charge lasts until the bytes are stored.
    fn start_upload(
        self: &Arc<Self>,
        key: String,
        bytes: Bytes,
        sealing_key: Option<Key<H>>,
        charge: Charge,
    ) -> Stored<H> {
        let mount = self.clone();
        Promise::spawn(&self.host, async move {
            let _charge = charge;
            let stored = match sealing_key {
                Some(sealing_key) => mount.store_sealed(key, &bytes, sealing_key).await,
                None => mount.host.store(key, bytes).await,
            };
            stored.map(Arc::new)
        })
    }

    /// Starts to store what is in memory.
    fn upload(self: &Arc<Self>, inode: &Inode<H>, key: String) -> Result<()> {
        inode.with_file(|file| {
            let sealing_key = file.sealing_key(&self.host);
            let Some(dirty) = &mut file.dirty else { return };
            assert!(
                dirty.appended.is_empty(),
                "appended bytes are placed before their charge goes"
            );
            // A file that is written in order goes in whole pieces, which are written and read at the least cost.
            let range = match file.md5.is_some() && !self.write_budget.is_spent() {
                true => 0..dirty.size_min - dirty.size_min % PIECE_BYTES_MAX as u64,
                false => HEAD_BYTES..u64::MAX,
            };
            let rest = dirty.runs(0..range.start).chain(dirty.runs(range.end..u64::MAX));
            let (mut bytes, mut runs) = dirty.gather(range);
            if sealing_key.is_some() {
                encrypted::align(&mut bytes, &mut runs);
            }
            let charge = core::mem::replace(&mut dirty.charge, self.write_budget.charge(0));
            dirty.memory = Ranges::new();
            rest.for_each(|run| dirty.write(run.start, run.bytes()));
            if bytes.is_empty() {
                return;
            }
            let upload = self.start_upload(key, bytes, sealing_key, charge);
            for Span { start, end, skip, .. } in runs {
                dirty.stored.insert(Span { start, end, skip, data: Data::Stored(upload.clone()) });
            }
            dirty.uploads.push_back(upload);
        })
    }

    /// fsync(2).
    pub async fn sync(&self, handle: HandleId) -> Result<()> {
        let handle = self.handle(handle)?;
        let committed = self.commit_now(&handle.inode).await;
        committed.and(handle.check_losses(true))
    }

    /// close(2) of one descriptor, which also ends the `fcntl` locks of its process.
    pub async fn flush(&self, handle: HandleId, owner: u64) -> Result<()> {
        let handle = self.handle(handle)?;
        let inode = &handle.inode;
        if !handle.is_writable && inode.with(|it| it.locks.is_empty()) {
            return Ok(());
        }
        let turn = inode.gate.enter().await;
        let committed = match handle.is_writable {
            true => self.commit_as(inode, &turn, false).await.and(handle.check_losses(false)),
            false => Ok(()),
        };
        self.drop_locks(inode, &turn, |it| !it.lock.is_flock && it.owner == owner).await;
        committed
    }

    /// The last descriptor and the last mapping of a handle are gone.
    pub async fn release(&self, id: HandleId) -> Result<()> {
        let handle = self.handle(id)?;
        let (inode, turn) = (&handle.inode, handle.inode.gate.enter().await);
        let committed =
            if handle.is_writable { self.commit_as(inode, &turn, false).await } else { Ok(()) };
        self.drop_locks(inode, &turn, |it| it.handle == id).await;
        if handle.is_writable && committed.is_ok() {
            self.tell_of_close(inode).await;
        }
        inode.with_file(|file| {
            file.handles -= 1;
            file.writers -= usize::from(handle.is_writable);
        })?;
        inode.with(|it| it.file.take_if(|file| file.handles == 0));
        self.handles.lock().remove(&id);
        self.forget(inode.ino, 1);
        committed
    }

    /// Most files have bytes left to commit when they are closed, and need no command for this.
    async fn tell_of_close(&self, inode: &Inode<H>) {
        let is_owed = inode.with_file(|file| core::mem::take(&mut file.owes_close)) == Ok(true);
        if is_owed && inode.with(|state| state.removed_by.is_none()) {
            // The bytes are durable, and no program waits for this.
            let _ = self.change_at([inode], |[file]| Operation::Close(file)).await;
        }
    }

    /// Drops a file's dirty bytes, and tells the operator: shells and many programs ignore what `close` says.
    pub(crate) fn give_up_dirty(&self, inode: &Inode<H>, error: &Error) {
        if inode.with(|state| state.lose_dirty(error)) {
            self.host.report_loss(&self.target(inode).key, error);
        }
    }

    pub(crate) async fn commit_now(&self, inode: &Inode<H>) -> Result<()> {
        self.commit(inode, &inode.gate.enter().await).await
    }

    /// Makes a file's dirty bytes durable, or gives them up. Those of a file without a name stay dirty: nobody else
    /// can ever read them.
    pub(crate) async fn commit(&self, inode: &Inode<H>, turn: &Turn<'_, H>) -> Result<()> {
        let stays_open = inode.with_file(|file| file.writers > 0) == Ok(true);
        self.commit_as(inode, turn, stays_open).await
    }

    async fn commit_as(
        &self,
        inode: &Inode<H>,
        turn: &Turn<'_, H>,
        stays_open: bool,
    ) -> Result<()> {
        let committed = match self.try_commit(inode, turn, stays_open).await {
            Err(Error::Removed) => inode.with_file(|file| {
                if let Some(dirty) = file.dirty.as_mut().filter(|dirty| dirty.appended_bytes() > 0)
                {
                    dirty.fix_appended(file.clean_size);
                }
            }),
            outcome => outcome.inspect_err(|error| self.give_up_dirty(inode, error)),
        };
        // A new file without bytes has no commit.
        committed.and(self.send_deferred(inode).await)
    }

    async fn try_commit(
        &self,
        inode: &Inode<H>,
        turn: &Turn<'_, H>,
        stays_open: bool,
    ) -> Result<()> {
        let mut has_turn = false;
        for _ in 0..ATTEMPTS_MAX {
            let Some(commit) = self.prepare(inode, turn, has_turn).await? else { return Ok(()) };
            let is_known_here = commit.edit.encryption.is_empty() || commit.key.is_some();
            let seals = commit.key.is_some();
            let has_too_many = |file: &mut File<H>| {
                file.commits > COMMITS_MAX || file.clean.len() > CLEAN_SPANS_MAX
            };
            match self.send(inode, commit, stays_open).await {
                Err(Error::Refused(Refusal::MustEncrypt | Refusal::Changed)) => {
                    if seals {
                        self.take_turn(inode).await?;
                        has_turn = true;
                    }
                    self.reload(inode, turn).await?;
                }
                Ok(()) if !is_known_here || inode.with_file(has_too_many)? => {
                    // The bytes are durable whatever becomes of this, and the next read asks again.
                    let _ = self.reload(inode, turn).await;
                    return Ok(());
                }
                sent => return sent,
            }
        }
        Err(Refusal::Changed.into())
    }

    /// Nothing for a file that is not dirty.
    async fn prepare(
        &self,
        inode: &Inode<H>,
        turn: &Turn<'_, H>,
        has_turn: bool,
    ) -> Result<Option<Commit<H>>> {
        let encrypts = inode.with_file(|file| file.rules.encrypts && file.dirty.is_some());
        if encrypts == Ok(true) {
            // The cluster would refuse sectors that repeat outdated bytes.
            self.catch_up(inode, turn).await?;
        }
        let Some(mut commit) = begin_commit(inode)? else { return Ok(None) };
        if encrypts == Ok(true) {
            commit.turn_taken = has_turn.then(|| self.host.now());
            self.encrypt(inode, &mut commit).await?;
        } else {
            commit.collect(inode).await?;
        }
        Ok(Some(commit))
    }

    async fn send(&self, inode: &Inode<H>, commit: Commit<H>, stays_open: bool) -> Result<()> {
        let Commit { epoch, update, edit, cut, spans, sources, key, .. } = commit;
        inode.with(|it| it.is_committing = true);
        let sent_at = self.moment();
        let write = |file| {
            let edit = Some(edit.clone());
            if stays_open {
                Operation::WriteOpen { file, update, edit }
            } else {
                Operation::Write { file, update, edit }
            }
        };
        let send = |[file]: [Target; 1]| self.change(epoch, write(file), sources.clone());
        let answer = match self.create_written(inode.ino, update, &edit, stays_open, &sources).await
        {
            Some(answer) => answer,
            None => self.following([inode], send).await,
        };

        let state = &mut *inode.state.lock();
        state.is_committing = false;
        let shown_size = state.size();
        let ((Outcome::Written { stat, before, .. }, stored), Some(file)) =
            (answer?, &mut state.file)
        else {
            return Err(Error::unexpected());
        };
        file.owes_close = stays_open;
        let is_known_here = edit.encryption.is_empty() || key.is_some();
        // Then the edit does the same here and in the cluster.
        let is_predictable = is_known_here && (before == edit.base || cut == Some(0));
        if is_predictable && stat.size != file.size() {
            // Nobody knows what the cluster has now, so the next read asks.
            file.clean_stamp = Stamp::default();
            self.host.warn(format_args!(
                "a write has failed: the node answers that the file has {} bytes, and not {}",
                stat.size,
                file.size()
            ));
            return Err(Error::unexpected());
        }
        if before != edit.base {
            file.note_foreign_change();
            state.pages.note_change(0);
            state.pages.note_resize(file.size(), stat.size);
            if stat.size < shown_size {
                state.truncations.seen += 1;
                file.keep_former();
            }
        }
        (file.is_new, file.clean_stamp) = (stat.size == 0, Stamp::default());
        if is_known_here {
            file.clean_size = file.size();
            file.clean.remove(cut.unwrap_or(u64::MAX)..u64::MAX);
            let last_sector = key.as_ref().and_then(|_| encrypted::short_sector(&spans));
            let stored = match key.clone() {
                Some(key) => stored.map(|source| source.sealed_with(key)),
                None => stored,
            };
            for span in
                committed_spans(spans, &edit.pieces, stored.map(Data::stored)).chain(last_sector)
            {
                file.clean.insert(span);
            }
            file.note_key(key);
            if is_predictable {
                file.clean_stamp = stat.stamp;
            }
        }
        (file.dirty, file.commits) = (None, file.commits + 1);
        // A name may have gone meanwhile.
        let links = if state.as_of > sent_at { state.stat.links } else { stat.links };
        (state.stat, state.as_of) = (Stat { links, ..stat }, self.moment());
        state.removed_by.into_iter().for_each(|it| state.note_removal(it, self.moment()));
        Ok(())
    }
}

/// All of a commit but its pieces; nothing for a file that is not dirty.
fn begin_commit<H: Host>(inode: &Inode<H>) -> Result<Option<Commit<H>>> {
    let state = inode.state.lock();
    let (Some(file), Some(dirty)) = (&state.file, state.dirty()) else { return Ok(None) };
    if state.removed_by.is_some() {
        return Err(Error::Removed);
    }
    let Dirty { epoch, update, cut, size_min, .. } = *dirty;
    let md5 = file.digest();
    let edit = Edit {
        base: file.clean_stamp,
        cut,
        size_min,
        md5,
        is_first: file.is_new,
        ..Edit::default()
    };
    Ok(Some(Commit {
        epoch,
        update,
        edit,
        cut,
        spans: Vec::new(),
        sources: Vec::new(),
        key: None,
        turn_taken: None,
    }))
}

impl<H: Host> Commit<H> {
    /// Makes a piece of each dirty range, once its upload has ended.
    async fn collect(&mut self, inode: &Inode<H>) -> Result<()> {
        let mut appended_at = u64::MAX;
        inode.with_file(|file| {
            let Some(dirty) = &file.dirty else { return };
            let mut all = dirty.stored.clone();
            dirty
                .runs(0..u64::MAX)
                .for_each(|it| all.insert(Data::in_memory(it.start, it.bytes())));
            appended_at = dirty.end(file.clean_size);
            for span in dirty.appended_spans(appended_at, 0..u64::MAX) {
                all.insert(span);
            }
            self.spans = all.into_spans().collect();
        })?;
        for span in self.spans.clone() {
            let mut piece = Piece {
                offset: Some(span.start).filter(|start| *start < appended_at),
                ..Piece::default()
            };
            match &span.data {
                Data::Memory(bytes) => piece.bytes = bytes.clone(),
                Data::Zeros => piece.extents = zeros(span.length()),
                Data::Stored(upload) => {
                    piece.extents = self.extents(upload.get().await?, span.inner())
                }
            }
            self.edit.pieces.push(piece);
        }
        Ok(())
    }

    /// Where a range of stored bytes lies, which the commit then refers to.
    fn extents(&mut self, source: Arc<H::Source>, range: Range<u64>) -> Vec<Extent> {
        let extents = source.extents(range);
        if !self.sources.iter().rev().any(|known| Arc::ptr_eq(known, &source)) {
            self.sources.push(source);
        }
        extents
    }
}

/// The extents of a hole.
fn zeros(length: u64) -> Vec<Extent> {
    let extent = |start| Extent::zeros(u32::try_from(length - start).unwrap_or(u32::MAX));
    (0..length).step_by(u32::MAX as usize).map(extent).collect()
}

/// The spans of a commit without the memory that they hold: the node has `stored` their bytes behind each other.
fn committed_spans<H: Host>(
    spans: Vec<Span<Data<H>>>,
    pieces: &[Piece],
    stored: Option<Data<H>>,
) -> impl Iterator<Item = Span<Data<H>>> {
    let mut end = 0;
    let mut with_bytes = pieces.iter().filter(|piece| !piece.bytes.is_empty());
    spans.into_iter().map(move |span| {
        let Data::Memory(bytes) = &span.data else { return span };
        let is_in_chunk = with_bytes.next().is_some_and(Piece::needs_chunk);
        let Some(stored) = stored.as_ref().filter(|_| is_in_chunk) else {
            return Data::in_memory(span.start, Bytes::copy_from_slice(bytes));
        };
        end += span.length();
        Span { skip: end - span.length(), data: stored.clone(), ..span }
    })
}

#[cfg(test)]
mod tests;
