//! Talking to the namespace's group: commands exactly once, reads as fresh as they must be.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use onefold_replica::{AnswerSize, Consistency, ProposeError, RoutedGroup};
use onefold_transport::{Peers, Sessions};
use onefold_types::SessionTag;
use tokio::sync::{Semaphore, watch};

use crate::api::FilesError;
use crate::durations::{OperationHistograms, Timer};
use crate::lookup::{Found, Lookup};
use crate::namespace::{Command, Reply, decode_answer};
use crate::reads::Reads;
use crate::sessions::{Once, sessions};

/// Most commands of one node under way at once; more wait their turn.
const COMMANDS_MAX: usize = 256;

/// How long a command or a read may take, leader elections included.
pub(crate) const DEADLINE: Duration = Duration::from_secs(15);

/// Whether the cluster uses the commands of this release; nothing while the node does not know yet.
pub type IsUpgraded = watch::Receiver<Option<bool>>;

/// The namespace as a node reaches it. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Commands {
    inner: Arc<Inner>,
    /// The name under which a client has its command carried out.
    once: Option<Once>,
}

struct Inner {
    group: RoutedGroup,
    reads: Arc<Reads>,
    sessions: Sessions,
    permits: Semaphore,
    is_upgraded: IsUpgraded,
    histograms: Arc<OperationHistograms>,
}

impl Commands {
    pub(crate) fn new(group: RoutedGroup, peers: Peers, is_upgraded: IsUpgraded) -> Self {
        let (sessions, permits) = (sessions(), Semaphore::new(COMMANDS_MAX));
        let histograms = Arc::new(OperationHistograms::default());
        let reads = Arc::new(Reads::new(group.clone(), peers, histograms.clone()));
        let inner = Inner { group, reads, sessions, permits, is_upgraded, histograms };
        Self { inner: Arc::new(inner), once: None }
    }

    /// Where this node records how long its operations take.
    pub(crate) fn histograms(&self) -> &OperationHistograms {
        &self.inner.histograms
    }

    /// The group itself.
    pub(crate) fn group(&self) -> &RoutedGroup {
        &self.inner.group
    }

    /// Names for commands of this node.
    pub(crate) fn sessions(&self) -> &Sessions {
        &self.inner.sessions
    }

    /// A handle for one command, which is executed once under this name.
    pub(crate) fn named(&self, once: Once) -> Self {
        Self { once: Some(once), ..self.clone() }
    }

    /// A handle whose commands each get a fresh name.
    pub(crate) fn unnamed(&self) -> Self {
        Self { once: None, ..self.clone() }
    }

    /// Carries out a command, exactly once.
    pub(crate) async fn run(&self, command: &Command) -> Result<Reply, FilesError> {
        if let Some(once) = self.once {
            return self.run_once(command, once).await;
        }
        let turn = self.inner.sessions.turn();
        self.run_once(command, Once::from(&turn)).await
    }

    /// Carries out a command unless one of this name was: then it answers what that did.
    pub(crate) async fn run_once(
        &self,
        command: &Command,
        once: Once,
    ) -> Result<Reply, FilesError> {
        self.run_tagged(command, once.tag()).await
    }

    /// As [`Self::run_once`], with the name as the group's sessions know it.
    pub(crate) async fn run_tagged(
        &self,
        command: &Command,
        tag: SessionTag,
    ) -> Result<Reply, FilesError> {
        let _timer = Timer::start(&self.histograms().namespace_writes);
        let _permit = self.inner.permits.acquire().await.expect("the semaphore is never closed");
        let size = if command.has_small_answer() { AnswerSize::Small } else { AnswerSize::Any };
        let group = &self.inner.group;
        let answer =
            group.propose_sized(self.encode(command).await?, Some(tag), size, DEADLINE).await;
        decode_answer(&answer.map_err(propose_failed)?)
    }

    /// A command in a form that every node knows.
    async fn encode(&self, command: &Command) -> Result<Bytes, FilesError> {
        if *self.inner.is_upgraded.borrow() == Some(true) {
            return Ok(command.encode());
        }
        let mut is_upgraded = self.inner.is_upgraded.clone();
        let known = async { *is_upgraded.wait_for(Option::is_some).await.ok()? };
        match tokio::time::timeout(DEADLINE, known).await {
            Ok(Some(true)) => Ok(command.encode()),
            Ok(Some(false)) => Ok(command.clone().into_former()?.encode()),
            _ => Err(FilesError::Unavailable {
                reason: "the group system has had no leader since this node started".to_owned(),
            }),
        }
    }

    pub(crate) fn reads(&self) -> &Arc<Reads> {
        &self.inner.reads
    }

    /// Answers a lookup that finds a `T`.
    pub(crate) async fn look_up<T: TryFrom<Found, Error = FilesError>>(
        &self,
        lookup: Lookup,
        consistency: Consistency,
    ) -> Result<T, FilesError> {
        self.inner.reads.look_up(lookup, consistency).await?.try_into()
    }
}

fn propose_failed(error: ProposeError) -> FilesError {
    let reason = error.to_string();
    match error {
        ProposeError::Overloaded { .. } => FilesError::Overloaded { reason },
        ProposeError::TooLarge { bytes, bytes_max } => FilesError::TooLarge {
            what: "the file's description".to_owned(),
            bytes: bytes as u64,
            maximum: bytes_max as u64,
        },
        error if error.is_not_executed() => FilesError::Unavailable { reason },
        _ => FilesError::Unknown { reason },
    }
}
