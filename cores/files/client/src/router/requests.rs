//! A command or a read of one bucket, wherever that is.
//!
//! Routes are cached and may be stale: a group declines what it does not have, and only then is the root asked.

use alloc::borrow::ToOwned;
use alloc::boxed::Box;
use alloc::string::ToString;
use alloc::sync::Arc;
use core::time::Duration;

use onefold_files_api::FilesError;
use onefold_files_namespace::{
    Command, Declined, FORMER_MS, Found, GroupCommand, Located, Lookup, ROOT, Reply, Route,
};
use onefold_replica_core::Consistency;
use onefold_types::{GroupId, SessionTag};

use super::pins::{in_doubt, not_carried_out};
use super::{Name, PATIENCE, Router, Setback};

/// How long a cached route may stand for a command that another process may have sent before. A bucket does not
/// return to a group within [`FORMER_MS`], so a route this young that leads to the bucket knows all its former
/// groups.
const SHARED_ROUTE_AGE_MAX: Duration = Duration::from_millis(FORMER_MS / 10);

impl Router<'_> {
    /// The group in which a bucket was seen last.
    pub fn group_of(self, bucket: &str) -> GroupId {
        self.cached(bucket).group
    }

    fn cached(self, bucket: &str) -> Route {
        self.0.cached_route(bucket).map(|(located, _)| located.route).unwrap_or_default()
    }

    /// Asks the root.
    pub(super) async fn locate(self, bucket: &str) -> Result<Route, FilesError> {
        let asked = self.0.now();
        let located: Located = self.read(ROOT, Lookup::Route(bucket.to_owned())).await?;
        self.0.cache_route(bucket, located.clone(), asked);
        Ok(located.route)
    }

    /// The group of `stale` lacks a bucket. If the route is still the same, the bucket was deleted, and its name
    /// goes back to the root.
    async fn follow(self, bucket: &str, stale: &Route) -> Result<(), FilesError> {
        let Route { group, generation, .. } = self.locate(bucket).await?;
        if group != ROOT && generation == stale.generation {
            let bucket = bucket.to_owned();
            self.step(
                ROOT,
                GroupCommand::Point { bucket: bucket.clone(), generation, group: ROOT },
            )
            .await
            .map_err(|it| not_carried_out(it.into()))?;
            self.locate(&bucket).await?;
        }
        Ok(())
    }

    /// A group that does not answer cannot say that a bucket has left it. The next request finds that out.
    async fn suspect(self, bucket: &str, route: &Route, error: FilesError) -> FilesError {
        if route.group != ROOT
            && matches!(error, FilesError::Unavailable { .. } | FilesError::Unknown { .. })
        {
            let _ = Box::pin(self.glance(ROOT, self.locate(bucket))).await;
        }
        error
    }

    /// Answers a lookup from its bucket's group, or else from the root.
    ///
    /// # Errors
    /// Those of the lookup, and `Unavailable`.
    pub async fn look_up(
        self,
        lookup: Lookup,
        mut consistency: Consistency,
    ) -> Result<Found, FilesError> {
        let lookup = Arc::new(lookup);
        let Some(bucket) = lookup.bucket() else {
            return self.0.look_up(ROOT, &lookup, consistency).await;
        };
        let mut patience = None;
        loop {
            let route = self.cached(bucket);
            let why = match self.0.look_up(route.group, &lookup, consistency).await {
                Ok(Found::Declined(why)) => why,
                Ok(found) => return Ok(found),
                Err(error) => return Err(self.suspect(bucket, &route, error).await),
            };
            // A replica that lags may lack a bucket that its group has.
            if core::mem::replace(&mut consistency, Consistency::Linearizable)
                != Consistency::Linearizable
            {
                continue;
            }
            if matches!(why, Declined::Missing(_)) {
                Box::pin(self.follow(bucket, &route)).await?;
            }
            if !self.wait(patience.get_or_insert_with(|| self.patience(PATIENCE))).await {
                return Err(Setback::Declined(why).into());
            }
        }
    }

    /// Carries out a command once, in whichever groups it concerns.
    ///
    /// # Errors
    /// Those of the command, `Unavailable` and `Unknown`.
    pub async fn run(self, command: &Command, name: Name) -> Result<Reply, FilesError> {
        match (command.bucket(), command) {
            (Some(bucket), _) => self.run_on_bucket(bucket, command, name).await,
            (None, Command::CreateBucket { .. } | Command::CreateBucketWith { .. })
                if self.0.has_several() =>
            {
                Box::pin(self.create(command, None, name.tag)).await
            }
            (None, Command::Settle) => Box::pin(self.settle(name.tag)).await,
            (None, Command::Load(load)) => Box::pin(self.load(load, name.tag)).await,
            (None, _) => self.run_in(ROOT, command, Some(name.tag)).await,
        }
    }

    /// Carries out a command in one group.
    ///
    /// # Errors
    /// Those of the command, `Unavailable` and `Unknown`.
    pub async fn run_in(
        self,
        group: GroupId,
        command: &Command,
        tag: Option<SessionTag>,
    ) -> Result<Reply, FilesError> {
        Ok(self.send(group, command, tag).await?)
    }

    async fn run_on_bucket(
        self,
        bucket: &str,
        command: &Command,
        name: Name,
    ) -> Result<Reply, FilesError> {
        let (mut patience, mut may_gather) = (None, true);
        // A group has declined it for now, and may still carry out a copy that was delayed.
        let mut is_in_doubt = false;
        // It goes in place of the command, so that every copy of that gets the same answer.
        let mut refusal: Option<Box<Command>> = None;
        loop {
            let route = match name.is_shared && self.0.has_several() {
                true => self.recent_route(bucket).await?,
                false => self.cached(bucket),
            };
            let source = command.foreign_source().map(|from| self.cached(from.bucket()));
            let attempt = async {
                if (name.is_shared || is_in_doubt)
                    && !route.former.is_empty()
                    && let Some(reply) =
                        Box::pin(self.earlier_answer(bucket, &route, name.tag)).await?
                {
                    return Ok(reply);
                }
                if let Some(refusal) = refusal.take() {
                    return self.send(route.group, &refusal, Some(name.tag)).await;
                }
                match source.as_ref().filter(|source| source.group != route.group) {
                    None => self.send(route.group, command, Some(name.tag)).await,
                    Some(source) => {
                        let groups = (source.group, route.group);
                        Box::pin(self.transfer(command, groups, name.tag, &mut may_gather)).await
                    }
                }
            };
            let why = match attempt.await {
                Ok(reply) => {
                    if route.group != ROOT && command.describe().deletes_bucket {
                        // This drops the route. If it fails, that is left to the balancer or the next request.
                        let _ = Box::pin(self.is_name_free(bucket)).await;
                    }
                    return Ok(reply);
                }
                Err(Setback::Failed(error)) => {
                    let error = self.suspect(bucket, &route, error).await;
                    return Err(if is_in_doubt { in_doubt(error) } else { error });
                }
                Err(Setback::Declined(why)) => why,
            };
            is_in_doubt |= !matches!(why, Declined::Missing(_));
            if let Declined::NoAllowance { account, growth } = &why {
                let counting = self.quota_refusal(route.group, bucket, account, *growth);
                if let Some(error) = Box::pin(counting).await {
                    let bucket = Some(bucket.to_owned());
                    refusal = Some(Box::new(GroupCommand::Refuse { bucket, error }.into()));
                    continue;
                }
                Box::pin(self.wait_for_allowance(route.group, account, *growth)).await;
            }
            if let Declined::Missing(missing) = &why {
                let stale = source.as_ref().filter(|_| missing != bucket).unwrap_or(&route);
                Box::pin(self.follow(missing, stale)).await?;
            }
            if !self.wait(patience.get_or_insert_with(|| self.patience(PATIENCE))).await {
                return Box::pin(self.give_up(route.group, why, name)).await;
            }
        }
    }

    async fn recent_route(self, bucket: &str) -> Result<Route, FilesError> {
        match self.0.cached_route(bucket) {
            // A route to the root may have been read when there was no such bucket.
            Some((Located { route, .. }, at))
                if route.group != ROOT && self.0.now() < at + SHARED_ROUTE_AGE_MAX =>
            {
                Ok(route)
            }
            _ => Box::pin(self.locate(bucket)).await,
        }
    }

    /// A declined command leaves its name unused, so a copy that was delayed could still be carried out.
    async fn give_up(self, group: GroupId, why: Declined, name: Name) -> Result<Reply, FilesError> {
        let error = FilesError::from(Setback::Declined(why));
        if name.is_shared {
            // What is in the way may be an earlier attempt at this very command.
            return Err(FilesError::Unknown { reason: error.to_string() });
        }
        self.run_in(group, &GroupCommand::Refuse { bucket: None, error }.into(), Some(name.tag))
            .await
    }
}
