//! Bringing the keys of an etcd into a keyspace: from a running one, which a mirror follows, or from its files.
//!
//! ```text
//! copy       every key at one revision of the source, page by page, written where it differs
//! follow     the source's events from there on, each of its revisions in one transaction
//! cursor     how far that is: a key of the target, written together with what it speaks of
//! import     all that an etcd's file holds, with its history, leases and users
//! snapshot   saving such a file
//! endpoint   a connection to an etcd API
//! ```
//!
//! A mirror that is started again goes on where the cursor is. When the source has compacted what comes next, or was
//! restored to an earlier state, it copies again, which writes and deletes only what differs.
//!
//! What this crate must never do: write to the source, or move the cursor ahead of the keys.
//!
//! Internal to Onefold: this crate has no stable API.

mod copy;
mod cursor;
pub mod endpoint;
mod follow;
pub mod import;
pub mod snapshot;
mod source;
mod target;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use onefold_copy::Observer;
use onefold_etcd::snapshot::SnapshotError;
use onefold_kv::{Kv, KvError};
use onefold_tls::KeyFiles;
use onefold_types::retry::RetryPolicy;

pub use self::copy::Copied;
use self::source::Source;
use self::target::Target;

type Result<T> = std::result::Result<T, Error>;

/// Why a mirror, an import or a snapshot stops.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The etcd API does not answer as it should; later it may.
    #[error("{0}")]
    Source(String),
    /// The keyspace has failed or refused.
    #[error(transparent)]
    Cluster(#[from] KvError),
    /// The options do not fit the source or the target. The text says what to do.
    #[error("{0}")]
    Refused(String),
    /// An etcd's file cannot be read.
    #[error(transparent)]
    File(#[from] SnapshotError),
    /// A snapshot cannot be written.
    #[error("cannot write {}", .0.display())]
    Unwritable(PathBuf, #[source] io::Error),
    /// Another error has ended an import halfway. The text says how to go on.
    #[error("{0}")]
    Unfinished(&'static str, #[source] Box<Error>),
}

impl Error {
    /// The keyspace's error behind it, if there is one.
    pub fn of_cluster(&self) -> Option<&KvError> {
        match self {
            Self::Cluster(error) => Some(error),
            Self::Unfinished(_, cause) => cause.of_cluster(),
            Self::Source(_) | Self::Refused(_) | Self::File(_) | Self::Unwritable(..) => None,
        }
    }

    fn unwritable(path: &Path) -> impl Fn(io::Error) -> Self + Copy {
        move |source| Self::Unwritable(path.to_owned(), source)
    }

    fn unfinished(advice: &'static str) -> impl Fn(Self) -> Self {
        move |cause| Self::Unfinished(advice, Box::new(cause))
    }
}

/// What is mirrored.
pub struct Mirror<'a> {
    /// The client addresses of the source.
    pub addresses: &'a [String],
    /// The files of its TLS, which are read for each connection.
    pub tls: Option<KeyFiles>,
    /// `NAME:PASSWORD`, if it asks for a user.
    pub user: Option<&'a str>,
    /// Only keys that begin so.
    pub prefix: Bytes,
    /// What stands in the place of the prefix in the target.
    pub dest_prefix: Bytes,
    /// The key of the target that has the cursor.
    pub cursor_key: Bytes,
    /// Whether it ends after the first copy.
    pub is_once: bool,
    /// Who is told of outages and progress.
    pub observer: &'a dyn Observer,
    /// Who is told of each copy.
    pub on_copied: &'a dyn Fn(&Copied),
}

impl Mirror<'_> {
    /// Mirrors into a keyspace, once or for ever.
    ///
    /// # Errors
    /// When the source has never answered, or the keyspace fails.
    pub async fn run(&self, kv: Arc<dyn Kv>) -> Result<()> {
        let mut target = Target::open(
            kv,
            self.prefix.clone(),
            self.dest_prefix.clone(),
            self.cursor_key.clone(),
        )
        .await?;
        let mut has_worked = false;
        let mut backoff = RetryPolicy::BACKGROUND.backoff();
        loop {
            match self.connect_and_follow(&mut target, &mut has_worked).await {
                // What never worked is more likely a wrong address than a source that is away.
                Err(Error::Source(reason)) if has_worked => {
                    self.observer
                        .notice(&format!("the source does not answer, trying again: {reason}"));
                    tokio::time::sleep(backoff.next_pause()).await;
                }
                outcome => return outcome,
            }
        }
    }

    /// Connects, copies if need be, and follows until something fails.
    async fn connect_and_follow(&self, target: &mut Target, has_worked: &mut bool) -> Result<()> {
        let tls = self.tls.as_ref().map(endpoint::connector).transpose()?;
        let source = Source::connect(self.addresses, tls, self.user, self.prefix.clone()).await?;
        if target.expect_source(source.header())? {
            self.observer.notice(
                "the source is not as far as it was, as after a restore: copying what differs",
            );
            target.clear_cursor().await?;
        }
        loop {
            let revision = match target.followed_to().filter(|_| !self.is_once) {
                Some(revision) => revision,
                None => self.copy(&source, target).await?,
            };
            *has_worked = true;
            if self.is_once {
                return Ok(());
            }
            let compacted = follow::run(&source, target, revision).await?;
            self.observer.notice(&format!(
                "the source has compacted to revision {compacted}: copying what differs"
            ));
            target.clear_cursor().await?;
        }
    }

    /// Answers the source's revision that the target then has.
    async fn copy(&self, source: &Source, target: &mut Target) -> Result<i64> {
        let before = target.revision().await?;
        let copied = copy::run(source, target, self.observer).await?;
        if copied.deleted > copied.keys {
            self.observer.notice(&format!(
                "warning: the source lacks most of the keys that were here, and they are deleted; until the history is \
                 compacted, `onefold kv get --prefix --rev {before}` still reads them"
            ));
        }
        (self.on_copied)(&copied);
        Ok(copied.revision)
    }
}
