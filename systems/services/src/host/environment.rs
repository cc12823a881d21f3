//! The cluster as a program sees it while it handles an event.

use std::error::Error;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use onefold_authz::{Action, Denial, Resource};
use onefold_files::posix::{is_symlink, refuse_symlink};
use onefold_files::symlinks::{self, Followed, LinkError};
use onefold_files::{FilePath, FileSystem, FilesError};
use onefold_kv::RangeRequest;
use onefold_pair::{Budget, Cause, Environment, Finding, ModuleId, Question};

use super::budget::ComputeBudget;
use super::lines::Lines;
use crate::context::Context;
use crate::owner;
use crate::store::Deployment;

/// How long a program waits for what it reads.
const FIND_TIMEOUT: Duration = Duration::from_secs(5);

/// Most bytes of a request and of what its event reads: they travel to the backup in one frame.
const EVENT_BYTES_MAX: usize = 18 << 20;

/// What a primary's program reads.
pub(super) struct Cluster {
    context: Arc<Context>,
    deployment: Deployment,
    /// The modules that run in the present event: two in an upgrade.
    modules: Vec<ModuleId>,
    lines: Arc<Lines>,
    /// What the present event may still read.
    room_bytes: usize,
    compute_budget: Arc<ComputeBudget>,
    /// Whether the present event comes again if it is given up.
    may_be_interrupted: bool,
}

/// The cluster for a program that nobody runs yet.
pub(crate) fn cluster(context: Arc<Context>, deployment: &Deployment) -> impl Environment + use<> {
    Cluster::new(context, deployment, Arc::default(), Arc::default())
}

impl Cluster {
    pub(super) fn new(
        context: Arc<Context>,
        deployment: &Deployment,
        lines: Arc<Lines>,
        compute_budget: Arc<ComputeBudget>,
    ) -> Self {
        let (deployment, modules) = (deployment.clone(), vec![deployment.module]);
        Self {
            context,
            deployment,
            modules,
            lines,
            room_bytes: EVENT_BYTES_MAX,
            compute_budget,
            may_be_interrupted: false,
        }
    }

    /// The next event begins, in this module.
    pub(super) fn begin(&mut self, cause: &Cause, module: ModuleId) {
        self.modules.clear();
        self.modules.push(module);
        self.modules.extend(cause.next_module());
        self.may_be_interrupted = cause.comes_again();
        let taken = if let Cause::Message { bytes, .. } = cause { bytes.len() } else { 0 };
        self.room_bytes = EVENT_BYTES_MAX.saturating_sub(taken);
    }

    /// What the program asks for, if its owner may read that; nothing if it does not exist.
    async fn read(&self, question: &Question) -> Result<Option<Bytes>, Box<dyn Error>> {
        let Self { context, deployment, modules, .. } = self;
        match question {
            Question::Get { key } => {
                owner::authorize(context, deployment, modules, Action::Read, Resource::Key(key))
                    .await?;
                let mut found = context.kv.range(RangeRequest::key(key.clone())).await?;
                Ok(found.kvs.pop().map(|found| found.value))
            }
            Question::Read { path, offset, length } => {
                let path: FilePath = path.parse()?;
                let (bucket, key) = (path.bucket(), path.key());
                // The memory of other services lies there.
                if bucket == crate::bucket::BUCKET {
                    return Ok(None);
                }
                owner::authorize(
                    context,
                    deployment,
                    modules,
                    Action::Read,
                    Resource::File { bucket, key },
                )
                .await?;
                let range = *offset..offset.saturating_add(u64::from(*length));
                match self.read_file(&path, range).await {
                    Ok(bytes) => Ok(bytes),
                    Err(LinkError::Dangling) => Ok(None),
                    Err(LinkError::Files(
                        FilesError::NoSuchBucket { .. } | FilesError::NoSuchKey { .. },
                    )) => Ok(None),
                    Err(LinkError::Files(error)) => Err(error.into()),
                    Err(error) => {
                        Err(format!("{path} is a link that cannot be followed: {error}").into())
                    }
                }
            }
        }
    }

    /// A range of a file, or of the one that a link leads to. Nothing if that is a folder.
    async fn read_file(
        &self,
        path: &FilePath,
        range: Range<u64>,
    ) -> Result<Option<Bytes>, LinkError> {
        let files = &*self.context.files;
        let mut reader = files.open(path.bucket(), path.key()).await?;
        if is_symlink(&reader.info().attributes) {
            let followed = symlinks::follow(files, path, |next| self.may_read(next)).await?;
            let Followed::File(file, _) = followed else { return Ok(None) };
            reader = files.open(file.bucket(), file.key()).await?;
            refuse_symlink(file.bucket(), file.key(), &reader.info().attributes)?;
        }
        Ok(Some(reader.read_bytes(range).await?))
    }

    /// A link gives the owner no right to what it leads to.
    async fn may_read(&self, path: FilePath) -> Result<(), FilesError> {
        let Self { context, deployment, modules, .. } = self;
        let resource = if path.is_directory() {
            Resource::Files { bucket: path.bucket(), prefix: path.key() }
        } else {
            Resource::File { bucket: path.bucket(), key: path.key() }
        };
        let decision = owner::authorize(context, deployment, modules, Action::Read, resource).await;
        decision.map_err(|denial| match denial {
            Denial::Denied(_) => FilesError::Invalid { reason: denial.to_string() },
            Denial::Unavailable(reason) => FilesError::Unavailable { reason },
        })
    }
}

impl Environment for Cluster {
    fn budget(&self) -> Budget {
        // A backup of release 0.4.0 would run out of fuel where this primary did not.
        if !self.context.has_web_services() {
            return Budget::Fuel;
        }
        self.compute_budget.for_entry(self.may_be_interrupted)
    }

    fn find(&mut self, question: &Question) -> Finding {
        // A timeout has to be made within the runtime that counts it.
        let finding = async { tokio::time::timeout(FIND_TIMEOUT, self.read(question)).await };
        match self.context.runtime.block_on(finding) {
            Err(_) => Finding::Failed("it was not read in time".to_owned()),
            Ok(Ok(Some(bytes))) if bytes.len() > self.room_bytes => {
                let most = EVENT_BYTES_MAX >> 20;
                Finding::Failed(format!(
                    "an event takes in {most} MiB at most; read the rest in the next"
                ))
            }
            Ok(Ok(Some(bytes))) => {
                self.room_bytes -= bytes.len();
                Finding::Found(bytes)
            }
            Ok(Ok(None)) => Finding::Absent,
            Ok(Err(error)) => Finding::Failed(error.to_string()),
        }
    }

    fn log(&mut self, line: &str) {
        self.lines.add(line);
    }
}
