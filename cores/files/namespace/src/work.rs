//! What a client's request means: a command for the log, or a read.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use core::time::Duration;

use md5::{Digest, Md5};
use onefold_files_api::request::{Request, Response};
use onefold_files_api::{FilePath, FilesError, etag};

use super::{Command, Query, Reply};

/// Files that one step of removing a tree removes.
const REMOVE_STEP: u32 = 500;

/// A read of one state of the namespace.
pub type Question = Box<dyn FnOnce(Query<'_>) -> Result<Response, FilesError> + Send>;

/// What a driver does for a request.
pub enum Work {
    /// Has the command carried out; [`Reply::into_response`] is the answer.
    Change(Command),
    /// Asks a state that shows everything acknowledged so far.
    Question(Question),
    /// Answers how a file is once it has changed.
    Wait {
        /// The file.
        file: FilePath,
        /// Its ETag before the change.
        etag: String,
        /// When it is answered unchanged.
        timeout: Duration,
    },
    /// Asks the master, which alone knows how the chunkservers are.
    Usage,
}

fn ask(question: impl FnOnce(Query<'_>) -> Result<Response, FilesError> + Send + 'static) -> Work {
    Work::Question(Box::new(question))
}

impl From<Request> for Work {
    fn from(request: Request) -> Self {
        use Work::Change;
        match request {
            Request::CreateBucket { bucket } => Change(Command::CreateBucket { bucket }),
            Request::DeleteBucket { bucket } => Change(Command::DeleteBucket { bucket }),
            Request::SetQuota { bucket, quota } => Change(Command::SetQuota { bucket, quota }),
            Request::Rename { from, to, condition } => {
                Change(Command::Rename { from, to, condition }.keeping())
            }
            Request::Copy { from, to, options } => {
                Change(Command::Copy { from, to, options }.keeping())
            }
            Request::Replace { from, to } => Change(Command::Replace { from, to }),
            Request::Snapshot { from, to } => Change(Command::Snapshot { from, to }),
            Request::CreateUpload { bucket, key, options } => {
                Change(Command::CreateUpload { bucket, key, options })
            }
            Request::CompleteUpload { bucket, key, upload, parts, condition, options } => Change(
                Command::CompleteUpload { bucket, key, upload, parts, condition, options }
                    .keeping(),
            ),
            Request::AbortUpload { bucket, key, upload } => {
                Change(Command::AbortUpload { bucket, key, upload })
            }
            Request::Remove { bucket, keys, removal } => {
                Change(Command::Remove { bucket, keys, removal })
            }
            Request::RemoveSome { bucket, prefix, removal } => {
                Change(Command::RemovePrefix { bucket, prefix, limit: REMOVE_STEP, removal })
            }
            Request::MakeDirectory { bucket, key } => {
                let key = format!("{}/", key.strip_suffix('/').unwrap_or(&key));
                let etag = etag::plain(Md5::digest(b"").into());
                Change(Command::MakeDirectory { bucket, key, etag })
            }
            Request::Truncate { file, size } => Change(Command::Truncate { file, size }),
            Request::Restore { path, to } => Change(Command::Restore { path, to }),
            Request::Exchange(path) => Change(Command::Exchange(path)),

            Request::ListBuckets => ask(|query| query.buckets().map(Response::Buckets)),
            Request::HeadBucket { bucket } => {
                ask(move |query| query.bucket(&bucket).map(Response::Bucket))
            }
            Request::Stat { bucket, key } => {
                ask(move |query| Ok(Response::File(query.file(&bucket, &key)?.info)))
            }
            Request::Open { bucket, key } => ask(move |query| {
                query.file(&bucket, &key).map(|file| Response::Opened(file.info, file.content))
            }),
            Request::List(request) => ask(move |query| query.list(&request).map(Response::List)),
            Request::ListParts { bucket, key, upload, after, limit } => ask(move |query| {
                query.parts((&bucket, &key, &upload), after, limit).map(Response::Parts)
            }),
            Request::ListUploads { bucket, prefix, after, limit } => ask(move |query| {
                query.uploads(&bucket, &prefix, after.as_ref(), limit).map(Response::Uploads)
            }),
            Request::ListRemoved { bucket, prefix, after } => ask(move |query| {
                query.removed(&bucket, &prefix, after.as_ref()).map(Response::RemovedList)
            }),
            Request::Records { file, from, limit } => ask(move |query| {
                query.records(file.bucket(), file.key(), from, limit).map(Response::Records)
            }),
            Request::Splits(request) => ask(|query| query.splits(request).map(Response::Splits)),
            Request::Totals(path) => ask(move |query| query.totals(&path).map(Response::Totals)),

            Request::WaitForChange { file, etag, timeout } => Self::Wait { file, etag, timeout },
            Request::Usage => Self::Usage,
        }
    }
}

impl Reply {
    /// What a client hears of it.
    ///
    /// # Errors
    /// `Internal` for the reply to a command that no client causes.
    pub fn into_response(self) -> Result<Response, FilesError> {
        Ok(match self {
            Self::Done => Response::Done,
            Self::File(info) => Response::File(info),
            Self::Appended(appended) => Response::File(appended.into()),
            Self::Upload(upload) => Response::Upload(upload),
            Self::Removed(removed) => Response::Removed(removed),
            Self::RemovedSome { count, more } => Response::RemovedSome(count, more),
            Self::Totals(totals) => Response::Totals(totals),
            other => return Err(other.unexpected()),
        })
    }

    /// The error of a caller that expected another kind of reply.
    pub fn unexpected(&self) -> FilesError {
        FilesError::Internal { reason: format!("the namespace answered {self:?}") }
    }
}
