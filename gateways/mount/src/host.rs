//! The core's exits on a real machine.

use std::ops::Range;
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
}

pub(crate) struct Stored(StoredBytes);

fn failed(error: MountError) -> Error {
    match error {
        MountError::Files(error) => error.into(),
        MountError::Denied(reason) => Error::Denied(reason),
        _ => Error::Unanswered,
    }
}

fn answered(answer: Result<(Outcome, Option<StoredBytes>), MountError>) -> Answer {
    answer.map(|(outcome, stored)| (outcome, stored.map(Stored))).map_err(failed)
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
        Self { client, kernel: OnceLock::new(), began: Instant::now() }
    }

    /// Is called before the first request.
    pub(crate) fn attach(&self, kernel: Notifier) {
        self.kernel.get_or_init(|| kernel);
    }
}

impl Host for ClusterHost {
    type Lock = parking_lot::RawMutex;
    type Source = Stored;

    fn ask(&self, question: Question) -> BoxFuture<'_, Answer> {
        self.client.ask(question).map(answered).boxed()
    }

    fn change(
        &self,
        token: Token,
        operation: Operation,
        sources: Vec<Arc<Stored>>,
    ) -> BoxFuture<'_, Answer> {
        Box::pin(async move {
            let sources = sources.iter().map(|it| &it.0).collect();
            answered(self.client.change((token, self.wall_time()), operation, sources).await)
        })
    }

    fn store(
        &self,
        key: String,
        bytes: Bytes,
        is_secret: bool,
    ) -> BoxFuture<'_, Result<Stored, Error>> {
        self.client.store(key, bytes, is_secret).map_ok(Stored).map_err(failed).boxed()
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
