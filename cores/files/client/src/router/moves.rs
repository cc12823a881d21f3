//! Moving a bucket to another group: copy it while it serves, catch up with its journal, freeze it for the rest.
//! Only names move; the target pins the chunks that they refer to.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use onefold_files_api::journal::ChangeCursor;
use onefold_files_api::{BucketInfo, FilesError};
use onefold_files_namespace::{
    Command, Declined, Enrolled, Export, FORMER_MS, GroupCommand, GroupState, JournalPart, Lookup,
    Prepare, ROOT, Reply, Scope, Selection, TransferId,
};
use onefold_replica_core::Consistency;
use onefold_types::{Feature, GroupId, SessionTag};

use super::pins::not_carried_out;
use super::{GLANCE, PATIENCE, Router, Setback, Step};

/// The bucket with the modules and snapshots of services. It stays in the root, which has no fewer replicas than
/// their logs: a log is trimmed up to the last snapshot, and is of no use without it.
pub const SERVICES_BUCKET: &str = "onefold-services";

/// The bucket is frozen when its journal has no more entries left than this.
const FREEZE_ENTRIES_MAX: usize = 256;

/// A move is given up if its lag has not shrunk in this time, or it is frozen for this long.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(600);
const FROZEN_MAX: Duration = Duration::from_secs(3);

/// A bucket on its way.
#[derive(Clone, Copy)]
struct Move<'a> {
    router: Router<'a>,
    bucket: &'a str,
    source: GroupId,
    id: TransferId,
}

/// The changes that a move had yet to copy when they last became fewer by an eighth. The copy of a large bucket leaves hours of
/// changes, so no fixed time would do.
struct Lag {
    entries: u64,
    shrunk: Duration,
}

impl Lag {
    fn is_hopeless(&mut self, entries: u64, now: Duration) -> bool {
        if entries < self.entries - self.entries / 8 {
            *self = Self { entries, shrunk: now };
        }
        now > self.shrunk + CATCH_UP_TIMEOUT
    }
}

fn unavailable<T>(reason: String) -> Step<T> {
    Err(FilesError::Unavailable { reason }.into())
}

impl Router<'_> {
    /// Moves a bucket to a group. Its users wait only for the last changes to be copied.
    ///
    /// # Errors
    /// `NoSuchBucket`; `Invalid` for a group that does not exist, or that the bucket has only just left;
    /// `Unavailable` if the move was given up, and the bucket is where it was.
    pub async fn move_bucket(self, bucket: &str, target: GroupId) -> Result<(), FilesError> {
        self.look_up(Lookup::Versioning(bucket.to_owned()), Consistency::Linearizable).await?;
        let (route, invalid) =
            (self.locate(bucket).await?, |reason| Err(FilesError::Invalid { reason }));
        if route.group == target {
            return Ok(());
        }
        if bucket == SERVICES_BUCKET && target != ROOT {
            return invalid(format!(
                "{bucket:?} stays in the group {ROOT}, since all services depend on it"
            ));
        }
        if !self.exists(target).await? {
            return invalid(format!("there is no group {target}; `onefold fs groups` shows them"));
        }
        if self.read::<GroupState>(ROOT, Lookup::State).await?.is_recovering {
            let reason = "the groups are being checked after a disaster".to_owned();
            return Err(FilesError::Unavailable { reason });
        }
        if route.former.iter().any(|(group, _)| *group == target) {
            let minutes = FORMER_MS / 60_000;
            return invalid(format!(
                "{bucket:?} has left the group {target} in the last {minutes} minutes; wait, or choose another one"
            ));
        }
        let source = route.group;
        let moving =
            Move { router: self, bucket, source, id: self.open_move(source, target).await? };
        let moved = moving.run().await;
        self.conclude(source, moving.id).await?;
        let route = self.locate(bucket).await?;
        if route.group != target {
            return moved.map_err(|setback| not_carried_out(setback.into()));
        }
        // The root's leader makes up for a failure.
        let _ = self.glance(source, self.summarize(source, route.generation)).await;
        Ok(())
    }

    async fn open_move(self, source: GroupId, target: GroupId) -> Result<TransferId, FilesError> {
        let open = async {
            self.copy_quotas(source, target).await?;
            Ok(self.number(target, GroupCommand::Open { source, is_move: true }).await?)
        };
        Ok(TransferId { target, number: self.glance(target, open).await.map_err(not_carried_out)? })
    }

    /// The root creates a bucket, and hands it to the group with the fewest before anybody can use it. If that
    /// fails, the bucket stays in the root until the balancer moves it. With `only`, no other group gets it.
    pub(super) async fn create(
        self,
        command: &Command,
        only: Option<GroupId>,
        tag: SessionTag,
    ) -> Result<Reply, FilesError> {
        let (bucket, settings) = match command {
            Command::CreateBucket { bucket } => (bucket, Vec::new()),
            Command::CreateBucketWith { bucket, settings } => (bucket, settings.clone()),
            _ => unreachable!("only these create a bucket"),
        };
        let is_free = self.is_name_free(bucket).await?;
        let mut groups: Vec<Enrolled> = self.read(ROOT, Lookup::Groups).await?;
        groups.retain(|it| it.is_wanted && is_free && bucket != SERVICES_BUCKET);
        groups.retain(|enrolled| only.is_none_or(|group| group == enrolled.group));
        // Creations at the same moment see the same counts.
        let first = self.0.random() as usize % groups.len().max(1);
        groups.rotate_left(first);
        let opened = match groups.iter().min_by_key(|it| it.buckets) {
            Some(emptiest) => self.open_move(ROOT, emptiest.group).await.ok(),
            None => None,
        };
        let Some(id) = opened else { return self.run_in(ROOT, command, Some(tag)).await };
        let create = GroupCommand::Create { id, bucket: bucket.clone(), settings };
        let created = self.send(ROOT, &create.into(), Some(tag)).await;
        let moving = Move { router: self, bucket, source: ROOT, id };
        let moved = match &created {
            Ok(_) => moving.hand_over_new().await.map_err(FilesError::from),
            Err(_) => Ok(()),
        };
        if let Err(error) = self.conclude(ROOT, id).await.and(moved) {
            self.0.info(format_args!(
                "a new bucket may stay in the group files bucket={bucket} error={error}"
            ));
        }
        match created {
            Err(Setback::Declined(_)) => self.run_in(ROOT, command, Some(tag)).await,
            created => Ok(created?),
        }
    }

    /// Whether there is no such bucket. The root then has the name back from the group that has deleted one.
    pub(super) async fn is_name_free(self, bucket: &str) -> Result<bool, FilesError> {
        match self.look_up(Lookup::Versioning(bucket.to_owned()), Consistency::Linearizable).await {
            Err(FilesError::NoSuchBucket { .. }) => Ok(true),
            found => found.map(|_| false),
        }
    }
}

impl Move<'_> {
    async fn run(self) -> Step<()> {
        let Self { router, bucket, source, id } = self;
        let prepare = GroupCommand::Prepare { id, bucket: bucket.to_owned(), what: Prepare::Move };
        // A rename into another group holds its part of the bucket for a moment.
        let mut patience = router.patience(GLANCE);
        loop {
            match router.step(source, prepare.clone()).await {
                Err(Setback::Declined(Declined::Busy(_))) if router.wait(&mut patience).await => {}
                prepared => break prepared.map(drop)?,
            }
        }
        // From here on the route changes only by this move.
        let route = router.locate(bucket).await?;
        if route.group != source {
            return unavailable(format!("the bucket {bucket:?} has just moved"));
        }
        self.copy(vec![Scope::Settings, Scope::Prefix(String::new())], false).await?;
        let (mut read, mut patience) = (0, None);
        let mut changes_copied = None;
        self.copy_changes(&mut changes_copied, false).await?;
        let copied = router.0.now();
        let mut lag = Lag { entries: u64::MAX, shrunk: copied };
        loop {
            self.catch_up(&mut read, false).await?;
            let (rest, entries): (Vec<Scope>, u64) =
                router.try_read(source, Lookup::Journal(id, read)).await?;
            let is_hopeless = lag.is_hopeless(entries - read, router.0.now());
            // A prefix may stand for any number of files. A bucket that always has one left takes its chance.
            let is_patient = router.0.now() < copied + PATIENCE;
            let has_prefix = rest.iter().any(|scope| matches!(scope, Scope::Prefix(_)));
            if rest.len() > FREEZE_ENTRIES_MAX || has_prefix && is_patient {
                if is_hopeless {
                    return unavailable(format!("{bucket:?} changes faster than it is copied"));
                }
                continue;
            }
            if self.copy_changes(&mut changes_copied, false).await? && !is_hopeless {
                continue;
            }
            // From here on a driver that dies is missed soon.
            router.import(id, Vec::new(), true).await?;
            match router.step(source, GroupCommand::Freeze(id)).await {
                Err(Setback::Declined(Declined::Busy(reason))) => {
                    if !router.wait(patience.get_or_insert_with(|| router.patience(PATIENCE))).await
                    {
                        return unavailable(reason);
                    }
                }
                frozen => break frozen.map(drop)?,
            }
        }
        let rest = async {
            self.catch_up(&mut read, true).await?;
            self.copy_changes(&mut changes_copied, true).await?;
            Ok(())
        };
        router
            .within(FROZEN_MAX, rest, || {
                format!("the last changes of {bucket:?} took too long to copy")
            })
            .await?;
        self.arrive(route.generation).await
    }

    async fn hand_over_new(self) -> Step<()> {
        // The answer to the creation may be that of an earlier attempt: then there is no journal.
        let _: (Vec<Scope>, u64) =
            self.router.try_read(self.source, Lookup::Journal(self.id, 0)).await?;
        self.copy(vec![Scope::Settings], true).await?;
        self.arrive(0).await
    }

    /// Copies what has changed from the entry `read` of the journal to its present end.
    async fn catch_up(self, read: &mut u64, is_frozen: bool) -> Step<()> {
        let mut end = None;
        loop {
            let (scopes, entries): (Vec<Scope>, u64) =
                self.router.try_read(self.source, Lookup::Journal(self.id, *read)).await?;
            *read += scopes.len() as u64;
            self.copy(Vec::from_iter(BTreeSet::from_iter(scopes)), is_frozen).await?;
            if *read >= *end.get_or_insert(entries) {
                return Ok(());
            }
        }
    }

    /// Copies the bucket's own journal of changes from `copied` on, and says whether it has sent anything. The last
    /// part, with the final cursors of the readers, waits until the bucket is frozen.
    async fn copy_changes(self, copied: &mut Option<ChangeCursor>, is_frozen: bool) -> Step<bool> {
        if !self.router.0.has(Feature::ChangeJournal) {
            return Ok(false);
        }
        let mut has_sent = false;
        loop {
            let lookup = Lookup::JournalPart(self.bucket.to_owned(), copied.clone());
            let part: Option<JournalPart> = self.router.try_read(self.source, lookup).await?;
            let Some(part) = part.filter(|part| is_frozen || !part.is_last) else {
                return Ok(has_sent);
            };
            let is_last = part.is_last;
            *copied = Some(part.end());
            self.router.import(self.id, vec![part.into()], is_frozen).await?;
            if is_last {
                return Ok(true);
            }
            has_sent = true;
        }
    }

    async fn copy(self, scopes: Vec<Scope>, is_urgent: bool) -> Step<()> {
        let (bucket, selection) = (self.bucket.to_owned(), Selection::Everything);
        let export = Export { bucket, scopes, selection, cursor: Default::default() };
        let last = self.router.copy_but_last(self.source, self.id, export, is_urgent).await?;
        self.router.import(self.id, last, is_urgent).await
    }

    async fn arrive(self, generation: u64) -> Step<()> {
        let (bucket, number) = (self.bucket.to_owned(), self.id.number);
        let frozen: BucketInfo =
            self.router.try_read(self.source, Lookup::Frozen(bucket.clone())).await?;
        let arrive = GroupCommand::Arrive { number, bucket, generation, used: frozen.used };
        self.router.step(self.id.target, arrive).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_move_goes_on_for_as_long_as_it_gains() {
        let hour = Duration::from_secs(3600);
        let mut lag = Lag { entries: u64::MAX, shrunk: Duration::ZERO };
        assert!(!lag.is_hopeless(80_000_000, hour));
        assert!(!lag.is_hopeless(60_000_000, 2 * hour));
        assert!(!lag.is_hopeless(70_000_000, 2 * hour + CATCH_UP_TIMEOUT));
        assert!(lag.is_hopeless(59_000_000, 3 * hour));
    }
}
