//! The exits of a mount: the cluster, the kernel's caches, clocks and tasks.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;
use core::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use onefold_files_api::FilesError;
use onefold_files_api::content::Extent;
use onefold_files_api::mount::{Ino, Nanos, Operation, Outcome, Question, Refusal, Token};

use crate::Result;

/// Why a call on a mount fails. The driver gives each its error number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// By the rules of POSIX, or of leases.
    Refused(Refusal),
    /// By the rules of buckets.
    Files(Box<FilesError>),
    /// The login lacks a right, which the text names.
    Denied(String),
    /// The cluster has not answered in time. A change may still be carried out.
    Unanswered,
    /// The inode has no name any more.
    Removed,
    /// Another owner has the lock.
    WouldBlock,
    /// A signal came while the caller waited for a lock.
    Interrupted,
    /// No file reaches so far.
    TooLarge,
    /// Nothing is open under that number.
    BadHandle,
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<FilesError> for Error {
    fn from(error: FilesError) -> Self {
        Self::Files(Box::new(error))
    }
}

impl Error {
    pub(crate) fn unexpected() -> Self {
        FilesError::Internal { reason: "the node's answer does not fit the request".into() }.into()
    }
}

/// Bytes in the cluster. They never change, and are kept from garbage collection until this is dropped.
pub trait Source: Send + Sync + 'static {
    /// What seals sectors.
    type Key: SealingKey;

    /// All the plain bytes of a range.
    fn read(&self, range: Range<u64>) -> BoxFuture<'_, Result<Bytes>>;

    /// Where a range of the stored bytes lies, but for those at its start that came with a file's record.
    fn extents(&self, range: Range<u64>) -> Vec<Extent>;

    /// The key, if these are sealed sectors.
    fn key(&self) -> Option<&Self::Key>;

    /// The same bytes as sectors that this key has sealed.
    #[must_use]
    fn sealed_with(self, key: Self::Key) -> Self;

    /// The file that these are all bytes of, if its ETag is its MD5.
    fn original(&self) -> Option<Original> {
        None
    }
}

/// The key of an encrypted file of [sealed sectors](onefold_files_api::sectors).
pub trait SealingKey: Clone + Send + Sync + 'static {
    /// Tells it from the other keys that a file has had.
    fn id(&self) -> u64;

    /// Those of a file under it.
    fn headers(&self) -> Vec<(String, String)>;

    /// Seals sectors, of which only the last may be short.
    fn seal(&self, plain: &[u8]) -> Bytes;
}

pub(crate) type Key<H> = <<H as Host>::Source as Source>::Key;

/// A file whose ETag a whole copy gets without reading it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Original {
    /// Its bytes.
    pub size: u64,
    /// Their digest.
    pub md5: [u8; 16],
}

/// Encrypts bytes that lie at an offset of a file.
pub type Cipher = Box<dyn Fn(u64, &mut [u8]) + Send + Sync>;

/// An outcome, with the content that was opened, or the bytes of all pieces that the node has stored.
pub(crate) type Answer<S> = Result<(Outcome, Option<S>)>;

/// What a mount of one bucket runs on. Calls to the cluster are repeated until they are answered or time is up.
pub trait Host: Send + Sync + 'static {
    /// Guards state, and is never held across a wait.
    type Lock: lock_api::RawMutex + Send + Sync;
    /// Bytes in the cluster.
    type Source: Source;

    /// A linearizable read.
    fn ask(&self, question: Question) -> BoxFuture<'_, Answer<Self::Source>>;

    /// Carries out an operation at most once. Its extents are those of `sources`.
    fn change(
        &self,
        token: Token,
        operation: Operation,
        sources: Vec<Arc<Self::Source>>,
    ) -> BoxFuture<'_, Answer<Self::Source>>;

    /// Stores bytes for the file of this key.
    fn store(&self, key: String, bytes: Bytes) -> BoxFuture<'_, Result<Self::Source>>;

    /// One for a new encrypted file.
    fn new_key(&self) -> <Self::Source as Source>::Key;

    /// The headers and the cipher of a new encrypted file in a cluster without sealed sectors.
    fn new_cipher(&self) -> (Vec<(String, String)>, Cipher);

    /// Has the kernel forget the attributes of an inode, and its pages from the one with an offset on. It may read and
    /// write the file meanwhile.
    fn invalidate(&self, ino: Ino, from: u64) -> BoxFuture<'_, ()>;

    /// Has the kernel keep none of the attributes that it has asked for so far. Their callers still get them.
    fn expire_attributes(&self, ino: Ino);

    /// Has the kernel take a file to be at least so long. It does so at once, and may then wait for a locked page.
    fn raise_size(&self, ino: Ino, size: u64) -> BoxFuture<'_, ()>;

    /// Has the kernel take the size that a file has now, also a smaller one. It waits for the calls on the file.
    fn refresh_size(&self, ino: Ino) -> BoxFuture<'_, ()>;

    /// A clock that never goes back.
    fn now(&self) -> Duration;

    /// What the machine's clock shows.
    fn wall_time(&self) -> Nanos;

    /// Waits.
    fn sleep(&self, time: Duration) -> BoxFuture<'_, ()>;

    /// Runs a task to its end.
    fn spawn(&self, task: BoxFuture<'static, ()>);

    /// One that nobody can guess.
    fn new_token(&self) -> Token;

    /// Logs and counts that what programs have written to the file of this key is lost.
    fn report_loss(&self, key: &str, error: &Error) {
        self.warn(format_args!("writes to {key:?} are lost: {error:?}"));
    }

    /// Logs what the machine's operator has to know.
    fn warn(&self, message: core::fmt::Arguments<'_>);
}
