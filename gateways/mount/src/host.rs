//! The core's exits on a real machine.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use onefold_files::encryption::{FileKey, SealingKey};
use onefold_files::mount::{Ino, Nanos, Operation, Outcome, Question, Token};
use onefold_files::{Attributes, Extent, MountClient, MountError, StoredBytes, etag};
use onefold_mount_core::{Cipher, Error, Host, Original, Source};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::cache::{Cache, CacheSlot, Remote, Version};
use crate::convert::{nanos, reason};
use crate::kernel::Kernel;
use crate::readers::Readers;
use crate::resize::Refresh;

/// Each refresh of a size takes a blocking thread, and its answers need another. They must not take all.
const REFRESHES_MAX: usize = 32;

type Answer = Result<(Outcome, Option<Stored>), Error>;

pub(crate) struct ClusterHost {
    client: MountClient,
    cache: CacheSlot,
    kernel: OnceLock<Arc<Kernel>>,
    readers: Arc<Readers>,
    refreshes: Semaphore,
    began: Instant,
    answers: AtomicU64,
    /// How often written bytes were lost.
    losses: AtomicU64,
}

pub(crate) struct Stored {
    bytes: StoredBytes,
    /// Set if they are read through the cache.
    cached: Option<(Arc<Cache>, Version)>,
    original: Option<Original>,
    key: Option<Key>,
}

#[derive(Clone)]
pub(crate) struct Key(SealingKey);

impl onefold_mount_core::SealingKey for Key {
    fn id(&self) -> u64 {
        self.0.id()
    }

    fn headers(&self) -> Vec<(String, String)> {
        self.0.attributes().encryption().collect()
    }

    fn seal(&self, plain: &[u8]) -> Bytes {
        self.0.seal(plain)
    }
}

impl Stored {
    fn uncached(bytes: StoredBytes) -> Self {
        Self { bytes, cached: None, original: None, key: None }
    }
}

impl Remote for Stored {
    fn fetch(&self, range: Range<u64>) -> BoxFuture<'_, Result<Bytes, Error>> {
        self.bytes.read(range).map_err(failed).boxed()
    }
}

fn failed(error: MountError) -> Error {
    match error {
        MountError::Files(error) | MountError::Unreadable(error) => error.into(),
        MountError::Denied(reason) => Error::Denied(reason),
        _ => Error::Unanswered,
    }
}

impl Source for Stored {
    type Key = Key;

    fn read(&self, range: Range<u64>) -> BoxFuture<'_, Result<Bytes, Error>> {
        let Some((cache, version)) = &self.cached else { return self.fetch(range) };
        Box::pin(async move { cache.read(version, range, self).await })
    }

    fn extents(&self, range: Range<u64>) -> Vec<Extent> {
        self.bytes.extents(range)
    }

    fn key(&self) -> Option<&Key> {
        self.key.as_ref()
    }

    fn sealed_with(self, key: Key) -> Self {
        Self { bytes: self.bytes.sealed_with(&key.0), key: Some(key), ..self }
    }

    fn original(&self) -> Option<Original> {
        self.original
    }
}

impl ClusterHost {
    pub(crate) fn new(client: MountClient, cache: CacheSlot) -> Self {
        Self {
            client,
            cache,
            kernel: OnceLock::new(),
            readers: Arc::default(),
            refreshes: Semaphore::new(REFRESHES_MAX),
            began: Instant::now(),
            answers: AtomicU64::new(0),
            losses: AtomicU64::new(0),
        }
    }

    /// Is called before the first request.
    pub(crate) fn attach(&self, kernel: Kernel) {
        self.kernel.get_or_init(|| Arc::new(kernel));
    }

    fn notify(&self, tell: impl FnOnce(&Kernel) + Send + 'static) -> BoxFuture<'_, ()> {
        let kernel = self.kernel.get().cloned();
        tokio::task::spawn_blocking(move || kernel.as_deref().map(tell)).map(drop).boxed()
    }

    /// The file whose size a thread refreshes, if it is one of the mount's own.
    pub(crate) fn resized_by(&self, thread: u32) -> Option<Ino> {
        self.kernel.get()?.resizer.file_of(thread)
    }

    pub(crate) fn refresh_of(&self, ino: Ino) -> Option<Arc<Refresh>> {
        self.kernel.get()?.resizer.refresh_of(ino)
    }

    pub(crate) fn readers(&self) -> &Readers {
        &self.readers
    }

    /// How many calls the cluster has answered.
    pub(crate) fn answers(&self) -> u64 {
        self.answers.load(Ordering::Relaxed)
    }

    fn opened(&self, outcome: &Outcome, bytes: StoredBytes) -> Stored {
        let Outcome::Opened { info, rules, .. } = outcome else { return Stored::uncached(bytes) };
        let cache = self.cache.get().cloned();
        let version = cache.as_ref().and_then(|cache| cache.version(info, bytes.content(), *rules));
        let md5 = etag::from_hexadecimal(&info.etag);
        let original = md5.map(|md5| Original { size: info.size, md5 });
        let key = SealingKey::of(&info.attributes).map(Key);
        Stored { bytes, cached: cache.zip(version), original, key }
    }

    fn counted<T>(&self, answer: Result<T, MountError>) -> Result<T, Error> {
        let answer = answer.map_err(failed)?;
        self.answers.fetch_add(1, Ordering::Relaxed);
        Ok(answer)
    }
}

impl Host for ClusterHost {
    type Lock = parking_lot::RawMutex;
    type Source = Stored;

    fn ask(&self, question: Question) -> BoxFuture<'_, Answer> {
        Box::pin(async move {
            let (outcome, stored) = self.counted(self.client.ask(question).await)?;
            let stored = stored.map(|bytes| self.opened(&outcome, bytes));
            Ok((outcome, stored))
        })
    }

    fn change(
        &self,
        token: Token,
        operation: Operation,
        sources: Vec<Arc<Stored>>,
    ) -> BoxFuture<'_, Answer> {
        Box::pin(async move {
            let sources = sources.iter().map(|source| &source.bytes).collect();
            let answer = self.client.change((token, self.wall_time()), operation, sources).await;
            let (outcome, stored) = self.counted(answer)?;
            Ok((outcome, stored.map(Stored::uncached)))
        })
    }

    fn store(&self, key: String, bytes: Bytes) -> BoxFuture<'_, Result<Stored, Error>> {
        Box::pin(
            async move { self.counted(self.client.store(key, bytes).await).map(Stored::uncached) },
        )
    }

    fn new_key(&self) -> Key {
        Key(SealingKey::random())
    }

    fn new_cipher(&self) -> (Vec<(String, String)>, Cipher) {
        let mut attributes = Attributes::default();
        let cipher = FileKey::create(&mut attributes, None).cipher();
        (
            attributes.encryption().collect(),
            Box::new(move |offset, bytes| cipher.encrypt(offset, bytes)),
        )
    }

    fn invalidate(&self, ino: Ino, from: u64) -> BoxFuture<'_, ()> {
        let readers = self.readers.clone();
        self.notify(move |kernel| {
            kernel.invalidate(ino, from);
            readers.wait_for_grace_period(ino);
        })
    }

    fn expire_attributes(&self, ino: Ino) {
        if let Some(kernel) = self.kernel.get() {
            kernel.expire_attributes(ino);
        }
    }

    fn raise_size(&self, ino: Ino, size: u64) -> BoxFuture<'_, ()> {
        self.notify(move |kernel| kernel.raise_size(ino, size))
    }

    fn refresh_size(&self, ino: Ino) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let _permit = self.refreshes.acquire().await;
            let readers = self.readers.of(ino);
            self.notify(move |kernel| kernel.refresh_size(ino, readers)).await;
        })
    }

    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    fn wall_time(&self) -> Nanos {
        nanos(SystemTime::now())
    }

    fn sleep(&self, time: Duration) -> BoxFuture<'_, ()> {
        tokio::time::sleep(time).boxed()
    }

    fn spawn(&self, task: BoxFuture<'static, ()>) {
        onefold_worker::spawn(task);
    }

    fn new_token(&self) -> Token {
        Token(rand::random())
    }

    fn report_loss(&self, key: &str, error: &Error) {
        let losses = self.losses.fetch_add(1, Ordering::Relaxed) + 1;
        tracing::error!(losses, "what was last written to {key:?} is lost: {}", reason(error));
    }

    fn warn(&self, message: std::fmt::Arguments<'_>) {
        tracing::error!("{message}");
    }
}
