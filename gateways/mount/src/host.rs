//! The core's exits on a real machine.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use fuser::{INodeNo, Notifier};
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use onefold_files::encryption::FileKey;
use onefold_files::mount::{Ino, Nanos, Operation, Outcome, Question, Token};
use onefold_files::{Attributes, Extent, MountClient, MountError, StoredBytes};
use onefold_mount_core::{Cipher, Error, Host, Source};
use tokio::time::Instant;

use crate::convert::nanos;

type Answer = Result<(Outcome, Option<Stored>), Error>;

pub(crate) struct ClusterHost {
    client: MountClient,
    kernel: OnceLock<Notifier>,
    began: Instant,
    answers: AtomicU64,
}

pub(crate) struct Stored(StoredBytes);

fn failed(error: MountError) -> Error {
    match error {
        MountError::Files(error) => error.into(),
        MountError::Denied(reason) => Error::Denied(reason),
        _ => Error::Unanswered,
    }
}

impl Source for Stored {
    fn read(&self, range: Range<u64>) -> BoxFuture<'_, Result<Bytes, Error>> {
        self.0.read(range).map_err(failed).boxed()
    }

    fn extents(&self, range: Range<u64>) -> Vec<Extent> {
        self.0.extents(range)
    }
}

impl ClusterHost {
    pub(crate) fn new(client: MountClient) -> Self {
        Self { client, kernel: OnceLock::new(), began: Instant::now(), answers: AtomicU64::new(0) }
    }

    /// Is called before the first request.
    pub(crate) fn attach(&self, kernel: Notifier) {
        self.kernel.get_or_init(|| kernel);
    }

    /// How many calls the cluster has answered.
    pub(crate) fn answers(&self) -> u64 {
        self.answers.load(Ordering::Relaxed)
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
            Ok((outcome, stored.map(Stored)))
        })
    }

    fn change(
        &self,
        token: Token,
        operation: Operation,
        sources: Vec<Arc<Stored>>,
    ) -> BoxFuture<'_, Answer> {
        Box::pin(async move {
            let sources = sources.iter().map(|it| &it.0).collect();
            let answer = self.client.change((token, self.wall_time()), operation, sources).await;
            let (outcome, stored) = self.counted(answer)?;
            Ok((outcome, stored.map(Stored)))
        })
    }

    fn store(
        &self,
        key: String,
        bytes: Bytes,
        is_secret: bool,
    ) -> BoxFuture<'_, Result<Stored, Error>> {
        Box::pin(async move {
            let stored = self.counted(self.client.store(key, bytes, is_secret).await)?;
            Ok(Stored(stored))
        })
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
        let kernel = self.kernel.get().cloned();
        let from = i64::try_from(from).unwrap_or(0);
        // It waits for locked pages, and fails only if the kernel has nothing of the inode.
        let invalidate = move || kernel.map(|it| it.inval_inode(INodeNo(ino.0), from, 0));
        tokio::task::spawn_blocking(invalidate).map(drop).boxed()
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

    fn warn(&self, message: std::fmt::Arguments<'_>) {
        tracing::error!("{message}");
    }
}
