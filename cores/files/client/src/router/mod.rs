//! One namespace out of several groups: any node takes a command or a read to the group that has its bucket.
//!
//! ```text
//! requests   finds a bucket's group, follows it when it has moved, and carries a command out once
//! former     asks the groups that a bucket has left about a command that may be repeated
//! all        what concerns every group: listing buckets, totals, closing the namespace
//! pins       pins chunks for a group, and closes the pins of a chunk that is sealed
//! quotas     divides the quotas of accounts between the groups
//! transfer   a command whose source is in another group
//! moves      moves a bucket while it serves, or as it is created
//! upkeep     on each group's leader: ends stalled transfers, gives space back
//! survey     what each group holds
//! balance    on the root's leader: which bucket moves where
//! audit      on the root's leader: pins and routes that nobody needs; repair after a disaster
//! ```
//!
//! Whoever drives a transfer may die at any step. Nothing here is state: what has to survive is in the groups
//! ([`GroupCommand`]), and [`Upkeep`] ends what was left.

mod all;
mod audit;
mod balance;
mod former;
mod moves;
mod pins;
mod quotas;
mod requests;
mod survey;
mod transfer;
mod undelete;
mod upkeep;

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use core::fmt::Arguments;
use core::pin::pin;
use core::time::Duration;

use futures_util::future::{BoxFuture, Either, select};
use onefold_files_api::FilesError;
use onefold_files_namespace::{Command, Declined, Found, GroupCommand, Located, Lookup, Reply};
use onefold_replica_core::Consistency;
use onefold_types::retry::{Backoff, RetryPolicy};
use onefold_types::{ClusterTime, Feature, GroupId, SessionTag, Timestamp};

pub use self::audit::Auditor;
pub use self::balance::{Balancer, Rates};
pub use self::moves::SERVICES_BUCKET;
pub use self::survey::Survey;
pub use self::upkeep::{Graces, Upkeep};

/// How long a request waits for transfers that are in its way.
const PATIENCE: Duration = Duration::from_secs(15);

/// The pauses before a declined request is sent again.
const RETRIES: RetryPolicy =
    RetryPolicy::doubling(Duration::from_millis(2), Duration::from_millis(50));

/// How long a group is waited for where another one will do, or none.
const GLANCE: Duration = Duration::from_secs(3);

/// The groups of the namespace, as a process reaches them.
pub trait Groups: Send + Sync {
    /// A name for a new command, and a guard that is dropped when the command is no longer repeated.
    fn fresh_tag(&self) -> (SessionTag, Box<dyn Send>);

    /// Carries out a command in a group, once under this name.
    fn propose<'a>(
        &'a self,
        group: GroupId,
        command: &'a Command,
        tag: SessionTag,
    ) -> BoxFuture<'a, Result<Reply, FilesError>>;

    /// Answers a lookup from a state of a group that is as fresh as asked for.
    fn look_up<'a>(
        &'a self,
        group: GroupId,
        lookup: &'a Arc<Lookup>,
        consistency: Consistency,
    ) -> BoxFuture<'a, Result<Found, FilesError>>;

    /// Whether this process has heard of a group beside the root.
    fn has_several(&self) -> bool;

    /// Whether the cluster's level has a feature, as far as this process has heard.
    fn has(&self, feature: Feature) -> bool;

    /// The route that was cached for a bucket, and when.
    fn cached_route(&self, bucket: &str) -> Option<(Located, Duration)>;

    /// Caches a route, unless one with a greater [`Located::as_of`] is there.
    fn cache_route(&self, bucket: &str, located: Located, at: Duration);

    /// A clock that never goes back.
    fn now(&self) -> Duration;

    /// The date and time of day, as well as this node knows them.
    fn wall_time(&self) -> Timestamp;

    /// The time that a group would stamp on a command now.
    fn cluster_time(&self, _group: GroupId) -> ClusterTime {
        self.wall_time().into()
    }

    /// Waits.
    fn sleep(&self, time: Duration) -> BoxFuture<'_, ()>;

    /// A random number.
    fn random(&self) -> u64;

    /// Logs what an operator may want to know.
    fn info(&self, message: Arguments<'_>);
}

/// The namespace as one.
#[derive(Clone, Copy)]
pub struct Router<'a>(pub &'a dyn Groups);

/// The name under which a command is carried out once.
#[derive(Clone, Copy, Debug)]
pub struct Name {
    /// As sessions know it.
    pub tag: SessionTag,
    /// Whether another process may have sent the command before, or may send it again.
    pub is_shared: bool,
}

/// Why a step has no result.
enum Setback {
    Declined(Declined),
    Failed(FilesError),
}

type Step<T> = Result<T, Setback>;

impl From<FilesError> for Setback {
    fn from(error: FilesError) -> Self {
        Self::Failed(error)
    }
}

impl From<Setback> for FilesError {
    fn from(setback: Setback) -> Self {
        let reason = match setback {
            Setback::Failed(error) => return error,
            Setback::Declined(Declined::Busy(reason)) => reason,
            Setback::Declined(Declined::Missing(bucket)) => {
                format!("the bucket {bucket:?} has just moved")
            }
            Setback::Declined(Declined::Unpinned) => "chunks could not be pinned in time".into(),
            Setback::Declined(Declined::NoAllowance { account, .. }) => format!(
                "the rest of the quota of the account {account:?} is reserved by a group of the namespace that \
                 does not answer; `onefold status` shows it"
            ),
        };
        Self::Unavailable { reason }
    }
}

/// Bounds and paces the attempts at one request.
struct Patience {
    until: Duration,
    backoff: Backoff,
}

impl Router<'_> {
    fn patience(self, time: Duration) -> Patience {
        Patience { until: self.0.now() + time, backoff: RETRIES.backoff() }
    }

    /// Pauses, and says whether there is time for another attempt.
    async fn wait(self, patience: &mut Patience) -> bool {
        let pause = patience.backoff.next_pause();
        self.0.sleep(pause * (1 + (self.0.random() % 8) as u32) / 8).await;
        self.0.now() < patience.until
    }

    /// Gives up on a group that does not answer soon.
    async fn glance<T>(
        self,
        group: GroupId,
        work: impl Future<Output = Result<T, FilesError>>,
    ) -> Result<T, FilesError> {
        self.within(GLANCE, work, || format!("the group {group} does not answer")).await
    }

    async fn within<T>(
        self,
        time: Duration,
        work: impl Future<Output = Result<T, FilesError>>,
        reason: impl FnOnce() -> String,
    ) -> Result<T, FilesError> {
        match select(pin!(work), self.0.sleep(time)).await {
            Either::Left((done, _)) => done,
            Either::Right(_) => Err(FilesError::Unavailable { reason: reason() }),
        }
    }

    /// Has one group carry out a step of a protocol.
    async fn step(self, group: GroupId, command: GroupCommand) -> Step<Reply> {
        self.send(group, &command.into(), None).await
    }

    /// A step that answers a number.
    async fn number(self, group: GroupId, command: GroupCommand) -> Step<u64> {
        match self.step(group, command).await? {
            Reply::Number(number) => Ok(number),
            other => Err(other.unexpected().into()),
        }
    }

    /// A linearizable read of one group, which may decline it.
    async fn try_read<T: TryFrom<Found, Error = FilesError>>(
        self,
        group: GroupId,
        lookup: Lookup,
    ) -> Step<T> {
        self.try_read_with(group, lookup, Consistency::Linearizable).await
    }

    async fn try_read_with<T: TryFrom<Found, Error = FilesError>>(
        self,
        group: GroupId,
        lookup: Lookup,
        consistency: Consistency,
    ) -> Step<T> {
        match self.0.look_up(group, &Arc::new(lookup), consistency).await? {
            Found::Declined(why) => Err(Setback::Declined(why)),
            found => Ok(found.try_into()?),
        }
    }

    /// A linearizable read of one group.
    ///
    /// # Errors
    /// Those of the lookup, and `Unavailable`.
    pub async fn read<T: TryFrom<Found, Error = FilesError>>(
        self,
        group: GroupId,
        lookup: Lookup,
    ) -> Result<T, FilesError> {
        Ok(self.try_read(group, lookup).await?)
    }
}
