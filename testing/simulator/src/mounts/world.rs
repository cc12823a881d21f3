//! The cluster as one table, the clock, and the machines on which mounts run.

use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::BoxFuture;
use onefold_files_api::{
    FilesError,
    content::{Content, Extent, pieces},
    mount::{Ino, MountCommand, Mounted, Nanos, Operation, Outcome, Question, Refusal, Token},
    sectors,
    settings::BucketSetting,
};
use onefold_files_namespace::{Command, Query, Reply, apply};
use onefold_mount_core::{Cipher, Config, Error, HandleId, Host, Source};
use onefold_table_core::{MemoryTable, Overlay, Table};
use onefold_types::{ChunkId, LEVEL, NodeId, Term, Timestamp};
use parking_lot::{Mutex, MutexGuard};

use super::keys::Key;
use super::{Branch, FaultKind, Sabotage, Totals};
use crate::random::Random;
use crate::tasks::{Owner, Tasks, Work};
use crate::trace::Trace;
use crate::violation::{Checked, Violation};

pub(super) const BUCKET: &str = "bucket";
pub(super) const LEASE_MS: u64 = 4000;

const OUTSIDE: Owner = (NodeId(0), 0);
const TIME_MAX: Duration = Duration::from_secs(1200);
const MEMORY: &str = "memory does not fail";

pub(super) type Mount = Arc<onefold_mount_core::Mount<Machine>>;
type Answer = Result<(Outcome, Option<Stored>), Error>;

pub(super) struct World {
    pub(super) now: Duration,
    pub(super) random: Random,
    pub(super) trace: Trace,
    pub(super) totals: Totals,
    pub(super) table: MemoryTable,
    /// Of commands that are given up.
    pub(super) late_per_mille: u64,
    sabotage: Option<Sabotage>,
    /// The format level of its commands.
    level: u32,
    chunks: BTreeMap<ChunkId, Bytes>,
    timers: BTreeMap<Duration, Vec<oneshot::Sender<()>>>,
    begun: Vec<(Owner, Work)>,
    killed: Vec<Owner>,
    /// Those whose tasks still run. The others may have ended in the middle of anything.
    mounts: BTreeMap<Owner, Weak<onefold_mount_core::Mount<Machine>>>,
}

impl From<Error> for Violation {
    fn from(error: Error) -> Self {
        Self { invariant: "without faults no call fails", detail: format!("{error:?}") }
    }
}

fn mounted() -> Mounted {
    Mounted { lease_ms: LEASE_MS as u32, ..Mounted::default() }
}

impl World {
    pub(super) fn run(&mut self, command: Command) -> Result<Reply, FilesError> {
        let (mut overlay, bytes) = (Overlay::new(&self.table), command.encode_at(self.level));
        let reply = apply((Term(1), Timestamp(self.now.as_millis() as u64)), &mut overlay, &bytes);
        self.table.write(overlay.into_batch(b"")).expect(MEMORY);
        self.totals.commands += 1;
        self.trace.add(&bytes);
        self.trace.show(|| format!("{:?} {:.600}: {reply:?}", self.now, format!("{command:?}")));
        reply.expect(MEMORY)
    }

    fn operate(&mut self, token: Token, operation: Operation) -> Result<Outcome, Error> {
        let command = MountCommand {
            bucket: BUCKET.into(),
            token,
            now: self.now.as_nanos() as Nanos,
            operation,
        };
        match self.run(Command::Mount(command.into()))? {
            Reply::Mount(outcome) => Ok(*outcome),
            other => Err(other.unexpected().into()),
        }
    }

    pub(super) fn store(&mut self, bytes: Bytes) -> Extent {
        let allocated =
            self.run(Command::Allocate { replicas: vec![NodeId(1)], writer: NodeId(1) });
        let Ok(Reply::Chunk { chunk, .. }) = allocated else { panic!("{allocated:?}") };
        let length = bytes.len() as u32;
        self.chunks.insert(chunk, bytes);
        Extent { chunk, offset: 0, length }
    }

    /// All bytes of a file, as S3 reads them.
    pub(super) fn object(&self, key: &str) -> Result<Bytes, FilesError> {
        let file = Query(&self.table).file(BUCKET, key)?;
        let key = sectors::key_id(&file.info.attributes).map(Key);
        Ok(self.plain(file.content.into(), key, 0..file.info.size))
    }

    fn plain(&self, content: Arc<Content>, key: Option<Key>, range: Range<u64>) -> Bytes {
        let Some(key) = key else { return self.bytes(content, range) };
        let start = sectors::sector_start(range.start);
        let end = range.end.next_multiple_of(sectors::SECTOR_BYTES);
        let sealed = self.bytes(content, sectors::stored_size(start)..sectors::stored_size(end));
        key.open(&sealed).slice((range.start - start) as usize..(range.end - start) as usize)
    }

    fn bytes(&self, content: Arc<Content>, range: Range<u64>) -> Bytes {
        let (inline, rest) = pieces(content, range);
        let mut bytes = inline.to_vec();
        for piece in rest {
            match piece.is_zeros() {
                true => bytes.resize(bytes.len() + piece.length as usize, 0),
                false => bytes.extend_from_slice(
                    &self.chunks[&piece.chunk][piece.offset as usize..piece.end() as usize],
                ),
            }
        }
        bytes.into()
    }

    /// What a node does for a mount's change.
    fn change(
        &mut self,
        token: Token,
        mut operation: Operation,
    ) -> Result<(Outcome, Content), Error> {
        let mut stored = Content::default();
        match &operation {
            Operation::CreateWritten { edit: Some(_), .. } => {
                self.totals.coverage.hit(Branch::CreatedWritten)
            }
            Operation::CreateWritten { .. } => self.totals.coverage.hit(Branch::CreatedEmpty),
            Operation::RemoveFiles { names, .. } if names.len() > 1 => {
                self.totals.coverage.hit(Branch::RemovedTogether)
            }
            _ => {}
        }
        if let Some((_, edit)) = operation.edit_mut() {
            if edit.key_id().is_some() && !edit.brings_key() {
                self.totals.coverage.hit(Branch::SectorsReplaced);
            }
            for piece in edit.pieces.iter_mut().filter(|it| it.needs_chunk()) {
                piece.extents = vec![self.store(piece.bytes.clone())];
                stored.extents.extend(&piece.extents);
            }
        }
        let mut outcome = self.operate(token, operation.clone())?;
        match outcome {
            Outcome::Refused(Refusal::LeaseEnded) if !operation.pieces().is_empty() => {
                self.totals.coverage.hit(Branch::Fenced);
                if self.sabotage == Some(Sabotage::WriteAfterLease) {
                    self.operate(token, Operation::Begin { mounted: mounted(), before: None })?;
                    outcome = self.operate(token, operation)?;
                }
            }
            Outcome::Refused(Refusal::LeaseEnded)
                if matches!(operation, Operation::RemoveFiles { .. }) =>
            {
                self.totals.coverage.hit(Branch::RemovalFenced);
                if self.sabotage == Some(Sabotage::RemovalAfterLease) {
                    self.operate(
                        token,
                        Operation::BeginExclusive { mounted: mounted(), before: None },
                    )?;
                    outcome = self.operate(token, operation)?;
                }
            }
            Outcome::Refused(Refusal::Changed) => self.totals.coverage.hit(Branch::SectorsOutdated),
            Outcome::Conflict(None) => self.totals.coverage.hit(Branch::Recalled),
            Outcome::Written { stat, .. } if stat.links > 1 => {
                self.totals.coverage.hit(Branch::LinksWritten)
            }
            _ => {}
        }
        Ok((outcome, stored))
    }
}

#[derive(Clone)]
pub(super) struct Shared(Arc<Mutex<World>>);

impl Shared {
    pub(super) fn new(seed: u64, sabotage: Option<Sabotage>, trace: Trace) -> Self {
        let mut world = World {
            now: Duration::ZERO,
            random: Random::new(seed),
            trace,
            totals: Totals::default(),
            table: MemoryTable::default(),
            late_per_mille: 0,
            sabotage,
            level: 0,
            chunks: BTreeMap::new(),
            timers: BTreeMap::new(),
            begun: Vec::new(),
            killed: Vec::new(),
            mounts: BTreeMap::new(),
        };
        world.run(Command::CreateBucket { bucket: BUCKET.into() }).expect("the name is free");
        if seed % 2 == 1 {
            world.level = LEVEL;
            let value = Some(Bytes::from("AES256"));
            let setting = BucketSetting::Encryption;
            let encrypt = Command::SetSetting { bucket: BUCKET.into(), setting, value };
            world.run(encrypt).expect("the bucket exists");
        }
        Self(Arc::new(Mutex::new(world)))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, World> {
        self.0.lock()
    }

    pub(super) fn within(&self, range: RangeInclusive<u64>) -> u64 {
        self.lock().random.within(range)
    }

    fn sleep(&self, time: Duration) -> BoxFuture<'static, ()> {
        let ((sender, receiver), mut world) = (oneshot::channel(), self.lock());
        let due = world.now + time;
        world.timers.entry(due).or_default().push(sender);
        receiver.map(drop).boxed()
    }

    pub(super) fn pause_ms(&self, range: RangeInclusive<u64>) -> BoxFuture<'static, ()> {
        self.sleep(Duration::from_millis(self.within(range)))
    }

    /// Runs a workload to its end; all its mounts die then.
    pub(super) fn drive(&self, play: impl Future<Output = Checked> + Send + 'static) -> Checked {
        let (mut tasks, (sender, mut ended)) = (Tasks::default(), oneshot::channel());
        tasks.begin(OUTSIDE, play.map(|it| drop(sender.send(it))).boxed());
        loop {
            let (begun, killed) = {
                let mut world = self.lock();
                (std::mem::take(&mut world.begun), std::mem::take(&mut world.killed))
            };
            begun.into_iter().for_each(|(owner, work)| tasks.begin(owner, work));
            for owner in killed {
                self.lock().mounts.remove(&owner);
                tasks.end(owner);
            }
            if let Ok(Some(checked)) = ended.try_recv() {
                self.lock().mounts.clear();
                return checked;
            }
            if tasks.go_on() {
                self.check_mounts();
            } else {
                let mut world = self.lock();
                let stuck = || Violation {
                    invariant: "no call waits for ever",
                    detail: format!("{TIME_MAX:?} have passed"),
                };
                // Dropping the senders wakes those who sleep.
                (world.now, _) = world
                    .timers
                    .pop_first()
                    .filter(|(due, _)| *due < TIME_MAX)
                    .ok_or_else(stuck)?;
            }
        }
    }

    fn check_mounts(&self) {
        let mounts: Vec<Mount> = self.lock().mounts.values().filter_map(Weak::upgrade).collect();
        for mount in mounts {
            mount.check_invariants();
        }
    }

    pub(super) async fn mount(&self) -> Result<Mount, Error> {
        self.mount_as(false).await
    }

    pub(super) async fn mount_exclusively(&self) -> Result<Mount, Error> {
        self.mount_as(true).await
    }

    async fn mount_as(&self, is_exclusive: bool) -> Result<Mount, Error> {
        let owner = (NodeId(self.within(1..=u32::MAX.into())), 0);
        // With little memory, nearly every write is uploaded.
        let buffer_bytes = self.lock().random.pick(&[40_000, 1 << 30]);
        let (pages, frozen_until) = Default::default();
        let machine = Machine {
            shared: self.clone(),
            owner,
            pages,
            frozen_until,
            token: Mutex::new(Token(0)),
        };
        let config = Config { mounted: mounted(), buffer_bytes, is_exclusive };
        let mount = onefold_mount_core::Mount::start(machine, config).await?;
        self.lock().mounts.insert(owner, Arc::downgrade(&mount));
        Ok(mount)
    }
}

pub(super) struct Stored {
    shared: Shared,
    content: Arc<Content>,
    key: Option<Key>,
}

impl Source for Stored {
    type Key = Key;

    fn read(&self, range: Range<u64>) -> BoxFuture<'_, Result<Bytes, Error>> {
        let read = |()| Ok(self.shared.lock().plain(self.content.clone(), self.key, range));
        self.shared.pause_ms(1..=5).map(read).boxed()
    }

    fn extents(&self, range: Range<u64>) -> Vec<Extent> {
        pieces(self.content.clone(), range).1.collect()
    }

    fn key(&self) -> Option<&Key> {
        self.key.as_ref()
    }

    fn sealed_with(self, key: Key) -> Self {
        Self { key: Some(key), ..self }
    }
}

pub(super) struct Machine {
    shared: Shared,
    owner: Owner,
    /// Whole files, as its kernel has read them.
    pages: Mutex<BTreeMap<Ino, Bytes>>,
    frozen_until: Mutex<Duration>,
    /// The last one.
    token: Mutex<Token>,
}

/// A whole file through the kernel's cache.
pub(super) async fn read(mount: &Mount, ino: Ino, handle: HandleId) -> Result<Bytes, Error> {
    let sabotage = mount.host().shared.lock().sabotage;
    if sabotage == Some(Sabotage::OpenInodeForgotten) {
        mount.forget(ino, u64::MAX);
    }
    let cached = mount.host().pages.lock().get(&ino).cloned();
    if let Some(bytes) = cached {
        return Ok(bytes);
    }
    let mut bytes = Vec::new();
    while let part = mount.read(handle, bytes.len() as u64, 128 << 10).await?
        && !part.is_empty()
    {
        bytes.extend_from_slice(&part);
    }
    Ok(mount.host().pages.lock().entry(ino).or_insert(bytes.into()).clone())
}

impl Machine {
    /// The kernel knows of what its own programs write.
    pub(super) fn forget_pages(&self, ino: Ino) {
        self.pages.lock().remove(&ino);
    }

    pub(super) fn freeze(&self) {
        *self.frozen_until.lock() =
            self.now() + Duration::from_millis(self.shared.within(1..=3 * LEASE_MS));
        self.shared.lock().totals.faults.hit(FaultKind::Freeze);
    }

    pub(super) fn kill(&self) {
        let (shared, token, mut world) =
            (self.shared.clone(), *self.token.lock(), self.shared.lock());
        world.totals.faults.hit(FaultKind::Kill);
        world.killed.push(self.owner);
        let renew = async move {
            while shared.lock().operate(token, Operation::Renew(String::new())) == Ok(Outcome::Done)
            {
                shared.pause_ms(LEASE_MS / 2..=LEASE_MS / 2).await;
            }
        };
        if world.sabotage == Some(Sabotage::LockKeptByDeadMount) {
            world.begun.push((OUTSIDE, renew.boxed()));
        }
    }

    /// There and back.
    async fn call<T>(&self, work: impl FnOnce(&mut World) -> T) -> T {
        let frozen = self.frozen_until.lock().saturating_sub(self.now());
        self.shared.sleep(frozen).await;
        self.shared.pause_ms(1..=20).await;
        let answer = work(&mut self.shared.lock());
        self.shared.pause_ms(1..=20).await;
        answer
    }

    fn stored(&self, content: Content) -> Stored {
        Stored { shared: self.shared.clone(), content: content.into(), key: None }
    }
}

impl Host for Machine {
    type Lock = parking_lot::RawMutex;
    type Source = Stored;

    fn ask(&self, question: Question) -> BoxFuture<'_, Answer> {
        Box::pin(self.call(move |world| {
            let outcome = Query(&world.table).answer_mount(BUCKET, &question)?;
            match (&question, &outcome) {
                (_, Outcome::Opened { info, content, .. }) => {
                    let key = sectors::key_id(&info.attributes).map(Key);
                    return Ok((
                        outcome.clone(),
                        Some(Stored { key, ..self.stored(content.clone()) }),
                    ));
                }
                (Question::Locate { .. }, Outcome::Refused(_)) => {
                    world.totals.coverage.hit(Branch::Orphaned)
                }
                (Question::Locate { .. }, _) => world.totals.coverage.hit(Branch::Followed),
                _ => {}
            }
            Ok((outcome, None))
        }))
    }

    fn change(
        &self,
        token: Token,
        operation: Operation,
        _: Vec<Arc<Stored>>,
    ) -> BoxFuture<'_, Answer> {
        Box::pin(self.call(move |world| {
            if !world.random.chance(world.late_per_mille) {
                return world
                    .change(token, operation)
                    .map(|(outcome, it)| (outcome, Some(self.stored(it))));
            }
            let shared = self.shared.clone();
            let late = async move {
                shared.pause_ms(0..=LEASE_MS).await;
                drop(shared.lock().change(token, operation));
            };
            world.totals.faults.hit(FaultKind::LateCommand);
            world.begun.push((OUTSIDE, late.boxed()));
            Err(Error::Unanswered)
        }))
    }

    fn store(&self, _: String, bytes: Bytes) -> BoxFuture<'_, Result<Stored, Error>> {
        Box::pin(self.call(move |world| {
            world.totals.coverage.hit(Branch::Uploaded);
            Ok(self.stored(Content::in_chunks(vec![world.store(bytes)])))
        }))
    }

    fn new_key(&self) -> Key {
        Key(self.shared.lock().random.any())
    }

    fn new_cipher(&self) -> (Vec<(String, String)>, Cipher) {
        unreachable!("the level of a bucket that encrypts has sealed sectors")
    }

    /// The modelled kernel ignores no answer with attributes.
    fn expire_attributes(&self, _: Ino) {}

    fn raise_size(&self, _: Ino, _: u64) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    fn refresh_size(&self, _: Ino) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    fn invalidate(&self, ino: Ino, _: u64) -> BoxFuture<'_, ()> {
        if self.shared.lock().sabotage != Some(Sabotage::StaleCacheAfterClose) {
            self.forget_pages(ino);
        }
        self.shared.pause_ms(0..=1)
    }

    fn now(&self) -> Duration {
        self.shared.lock().now
    }

    fn wall_time(&self) -> Nanos {
        self.now().as_nanos() as Nanos
    }

    fn sleep(&self, time: Duration) -> BoxFuture<'_, ()> {
        self.shared.sleep(time)
    }

    fn spawn(&self, task: BoxFuture<'static, ()>) {
        self.shared.lock().begun.push((self.owner, task));
    }

    fn new_token(&self) -> Token {
        let token = Token(self.shared.lock().random.any().into());
        *self.token.lock() = token;
        token
    }

    fn warn(&self, message: std::fmt::Arguments<'_>) {
        self.shared.lock().trace.show(|| message.to_string());
    }
}
