//! What the root's leader checks slowly: pins that no group knows, and routes that remember too much. After a
//! disaster, it first makes routes and pins agree with the groups that are left.

use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use futures_util::future::join_all;
use onefold_files_api::journal::{ChangePage, ChangesRequest};
use onefold_files_api::{BucketInfo, FilesError};
use onefold_files_layout::{ChunkRecord, ChunkState};
use onefold_files_namespace::{
    BucketSummary, COMMAND_CHUNKS_MAX, Directory, FORMER_MS, GroupCommand, GroupState, Lookup, Pin,
    Query, ROOT, StorageCommand,
};
use onefold_table_core::SpaceView;
use onefold_types::{ChunkId, Feature, GroupId, RECOVERED_PREFIX};

use super::Router;

/// The pause after all pins were looked at.
const PASS_PAUSE: Duration = Duration::from_secs(600);

/// The pause between two comparisons of the groups' buckets with the routes.
const COMPARISON_PAUSE: Duration = Duration::from_secs(60);

/// Most unknown pins that wait at once. Further ones stay, and begin to wait when these are gone.
const UNKNOWN_PINS_MAX: usize = 100_000;

/// Since when each pin, by its chunk and number, is unknown to its group.
type UnknownPins = BTreeMap<(ChunkId, u64), Duration>;

/// How far a leader of the root has come.
#[derive(Default)]
pub struct Auditor {
    after: Option<(ChunkId, GroupId)>,
    next_pass: Duration,
    next_comparison: Duration,
    grace: Duration,
    unknown: UnknownPins,
    unknown_in_last_pass: UnknownPins,
}

impl Auditor {
    /// How often a [`round`](Self::round) is due.
    pub const INTERVAL: Duration = Duration::from_secs(10);

    /// An auditor that keeps a pin for `grace` although its group does not know it. A group that was rolled back has
    /// forgotten pins too, and needs their chunks when its newer disks return.
    pub fn new(grace: Duration) -> Self {
        Self { grace, ..Self::default() }
    }

    /// Looks at the routes, and at the next page of pins.
    ///
    /// # Errors
    /// When a group does not answer.
    pub async fn round(&mut self, router: Router<'_>, root: SpaceView) -> Result<(), FilesError> {
        let groups: BTreeSet<GroupId> = Query(&root).groups()?.iter().map(|it| it.group).collect();
        if Query(&root).group_state()?.is_recovering {
            return recover(router, &groups).await;
        }
        if router.0.has(Feature::RecoveredBuckets) && router.0.now() >= self.next_comparison {
            if has_lost_routes(router, &groups).await? {
                router.0.info(format_args!(
                    "groups have buckets that the root does not know, so it was rolled back"
                ));
                router.run_in(ROOT, &StorageCommand::HoldDeletions.into(), None).await?;
                router.step(ROOT, GroupCommand::Recover).await?;
                return recover(router, &groups).await;
            }
            self.next_comparison = router.0.now() + COMPARISON_PAUSE;
        }
        summarize_former_groups(router, &root).await?;
        let due = router.0.wall_time().0.saturating_sub(FORMER_MS);
        let routes = Query(&root).routes()?.into_iter();
        let old = routes.filter(|(_, route)| route.former.iter().any(|(_, left)| left.0 < due));
        let old: Vec<String> = old.map(|(name, _)| name).take(COMMAND_CHUNKS_MAX).collect();
        if !old.is_empty() {
            router.step(ROOT, GroupCommand::ExpireRoutes(old)).await?;
        }
        if router.0.now() < self.next_pass {
            return Ok(());
        }
        if self.after.is_none() {
            self.unknown_in_last_pass = core::mem::take(&mut self.unknown);
        }
        let page = Query(&root).pins(self.after)?;
        drop(root);
        self.after =
            page.last().filter(|_| page.len() == COMMAND_CHUNKS_MAX).map(|it| (it.chunk, it.group));
        if self.after.is_none() {
            self.next_pass = router.0.now() + PASS_PAUSE;
        }
        let mut by_group = BTreeMap::<GroupId, Vec<(ChunkId, u64)>>::new();
        page.iter()
            .for_each(|pin| by_group.entry(pin.group).or_default().push((pin.chunk, pin.number)));
        let mut outcome = Ok(());
        for (group, pins) in by_group {
            outcome = outcome.and(router.glance(group, self.check_pins(router, group, pins)).await);
        }
        outcome
    }

    /// A writer may have died between pinning and entering, or a leader between collecting and unpinning.
    async fn check_pins(
        &mut self,
        router: Router<'_>,
        group: GroupId,
        mut pins: Vec<(ChunkId, u64)>,
    ) -> Result<(), FilesError> {
        if !router.exists(group).await? {
            router.step(ROOT, GroupCommand::Unpin { group, pins }).await?;
            return Ok(());
        }
        let known =
            router.chunks(group, &Vec::from_iter(pins.iter().map(|(chunk, _)| *chunk))).await?;
        pins.retain(|(chunk, _)| !known.contains_key(chunk));
        pins.retain(|pin| self.has_waited(*pin, router.0.now()));
        if !pins.is_empty() {
            router.unpin(group, &GroupCommand::DisownPins(pins).into()).await?;
        }
        Ok(())
    }

    fn has_waited(&mut self, pin: (ChunkId, u64), now: Duration) -> bool {
        let since = self.unknown_in_last_pass.get(&pin).copied().unwrap_or(now);
        if self.unknown.len() < UNKNOWN_PINS_MAX {
            self.unknown.insert(pin, since);
        }
        now >= since + self.grace
    }
}

/// Whether a group has a bucket to which no route leads. Only a rollback leaves one, and no chunk shows that if the
/// bucket's files are small. A group that does not answer is looked at the next time.
async fn has_lost_routes(
    router: Router<'_>,
    groups: &BTreeSet<GroupId>,
) -> Result<bool, FilesError> {
    for (bucket, group) in suspects(router, groups).await? {
        if router.glance(group, is_unrouted(router, &bucket, group)).await == Ok(true) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The buckets whose routes lead to other groups than have them. Some have only moved or gone between the reads.
async fn suspects(
    router: Router<'_>,
    groups: &BTreeSet<GroupId>,
) -> Result<BTreeSet<(String, GroupId)>, FilesError> {
    let buckets_of = |group| async move {
        let buckets: Vec<BucketSummary> = router.read(group, Lookup::Summaries).await?;
        Ok::<_, FilesError>(Vec::from_iter(buckets.into_iter().map(|bucket| (bucket.name, group))))
    };
    let answers =
        join_all(groups.iter().map(|group| router.glance(*group, buckets_of(*group)))).await;
    let mut found = BTreeSet::from_iter(answers.into_iter().flatten().flatten());
    if !found.is_empty() {
        let directory: Directory = router.read(ROOT, Lookup::Directory(None)).await?;
        for (bucket, route) in directory.routes {
            found.remove(&(bucket, route.group));
        }
    }
    Ok(found)
}

/// Whether a group has a bucket at rest while its route leads elsewhere.
///
/// The order of the reads rules out a move. Its source has the bucket and its intent until after the route has changed,
/// which the first look at the state sees. Its target has both before the route changes, which the second look sees.
async fn is_unrouted(router: Router<'_>, bucket: &str, group: GroupId) -> Result<bool, FilesError> {
    let route_before = router.locate(bucket).await?;
    let state_before: GroupState = router.read(group, Lookup::State).await?;
    let buckets: Vec<BucketSummary> = router.read(group, Lookup::Summaries).await?;
    let state_after: GroupState = router.read(group, Lookup::State).await?;
    let route_after = router.locate(bucket).await?;
    let leads_elsewhere = route_before.group != group && route_before == route_after;
    let is_at_rest = !state_before.has_move() && !state_after.has_move();
    Ok(leads_elsewhere && is_at_rest && buckets.iter().any(|summary| summary.name == bucket))
}

/// Has the groups summarized that a bucket has left since their last summary.
async fn summarize_former_groups(router: Router<'_>, root: &SpaceView) -> Result<(), FilesError> {
    let mut due = BTreeSet::new();
    let mut as_of = 0;
    for (bucket, route) in Query(root).routes()? {
        as_of = as_of.max(route.generation);
        for &(group, _) in &route.former {
            if !Query(root).has_summary(group, &bucket, &route)? {
                due.insert(group);
            }
        }
    }
    let summarize = |group| router.glance(group, router.summarize(group, as_of));
    // One that does not answer is asked again in the next round.
    join_all(due.into_iter().map(summarize)).await;
    Ok(())
}

/// The survivor of a disaster has each group as of another moment.
async fn recover(router: Router<'_>, groups: &BTreeSet<GroupId>) -> Result<(), FilesError> {
    let mut places = BTreeMap::<String, Vec<GroupId>>::new();
    for &group in groups.iter().chain(&[ROOT]) {
        let state: GroupState = router.read(group, Lookup::State).await?;
        if state.has_move() {
            // Upkeep ends these within a lease.
            return Ok(());
        }
        let buckets: Vec<BucketSummary> = router.read(group, Lookup::Summaries).await?;
        buckets.into_iter().for_each(|bucket| places.entry(bucket.name).or_default().push(group));
    }
    let routes: BTreeMap<_, _> =
        router.read::<Directory>(ROOT, Lookup::Directory(None)).await?.routes.into_iter().collect();
    let mut names = BTreeSet::from_iter(places.keys().cloned());
    places.retain(|bucket, places| *places != [routes.get(bucket).map_or(ROOT, |it| it.group)]);
    for (bucket, places) in places {
        for group in recover_route(router, &bucket, &places).await? {
            set_aside(router, group, &bucket, &mut names).await?;
        }
    }
    for &group in groups {
        recover_pins(router, group).await?;
    }
    router.step(ROOT, GroupCommand::Recovered).await?;
    Ok(())
}

/// Has a bucket's route lead to one of the groups that have it. Answers the others.
async fn recover_route(
    router: Router<'_>,
    bucket: &str,
    places: &[GroupId],
) -> Result<Vec<GroupId>, FilesError> {
    let route = router.locate(bucket).await?;
    // Users may have created or deleted it since the groups were asked.
    let kept = match router.read::<BucketInfo>(route.group, Lookup::Frozen(bucket.to_owned())).await
    {
        Err(FilesError::NoSuchBucket { .. }) => places[0],
        Ok(routed) => newest_copy(router, &routed, route.group, places).await?,
        Err(error) => return Err(error),
    };
    if kept != route.group {
        let point = GroupCommand::Point {
            bucket: bucket.to_owned(),
            generation: route.generation,
            group: kept,
        };
        router.step(ROOT, point).await?;
    }
    if router.locate(bucket).await?.group != kept {
        return Ok(Vec::new());
    }
    Ok(places.iter().copied().filter(|group| *group != kept).collect())
}

/// The group whose copy of a bucket keeps the name. The route can be older than the bucket's last move.
async fn newest_copy(
    router: Router<'_>,
    routed: &BucketInfo,
    routed_group: GroupId,
    places: &[GroupId],
) -> Result<GroupId, FilesError> {
    if !router.0.has(Feature::RecoveredBuckets) {
        return Ok(routed_group);
    }
    let journal_end = |group| async move {
        let request = Lookup::Changes(ChangesRequest::new(&routed.name, "", None));
        let page: Option<ChangePage> = router.read(group, request).await?;
        Ok::<_, FilesError>(page.map_or(0, |page| page.next.row))
    };
    for &group in places.iter().filter(|group| **group != routed_group) {
        let other: BucketInfo = router.read(group, Lookup::Frozen(routed.name.clone())).await?;
        let is_newer = if other.created == routed.created {
            // The journal moves with its bucket.
            journal_end(group).await? > journal_end(routed_group).await?
        } else {
            // Clients create a bucket that they do not find, and the revived root may not have known it.
            routed.used.files == 0 && other.used.files > 0
        };
        if is_newer {
            return Ok(group);
        }
    }
    Ok(routed_group)
}

/// Keeps a group's second copy of a bucket under a name that is not among `names`. Clients may have written to either.
async fn set_aside(
    router: Router<'_>,
    group: GroupId,
    bucket: &str,
    names: &mut BTreeSet<String>,
) -> Result<(), FilesError> {
    if !router.0.has(Feature::RecoveredBuckets) {
        router.0.info(format_args!(
            "a second copy of a bucket is given up bucket={bucket} group={group}"
        ));
        router.step(group, GroupCommand::Discard(bucket.to_owned())).await?;
        return Ok(());
    }
    let mut candidates = (1..).map(|number| recovered_name(bucket, number));
    let name =
        candidates.find(|name| !names.contains(name)).expect("there are finitely many buckets");
    names.insert(name.clone());
    router.0.info(format_args!(
        "a second copy of a bucket is kept bucket={bucket} group={group} name={name}"
    ));
    router
        .step(group, GroupCommand::SetAside { bucket: bucket.to_owned(), name: name.clone() })
        .await?;
    recover_route(router, &name, &[group]).await.map(drop)
}

fn recovered_name(bucket: &str, number: u32) -> String {
    const NAME_BYTES_MAX: usize = 63;
    let name: String =
        format!("{RECOVERED_PREFIX}{number}-{bucket}").chars().take(NAME_BYTES_MAX).collect();
    name.trim_end_matches(['-', '.']).to_owned()
}

/// Pins again what a group refers to, as far as the root still has it.
async fn recover_pins(router: Router<'_>, group: GroupId) -> Result<(), FilesError> {
    let mut after = None;
    loop {
        let page: Vec<Pin> = router.read(group, Lookup::Pins(after)).await?;
        let Some(last) = page.last() else { return Ok(()) };
        after = Some((last.chunk, group));
        let chunks = Vec::from_iter(page.iter().map(|pin| pin.chunk));
        let (theirs, roots) =
            (router.chunks(group, &chunks).await?, router.chunks(ROOT, &chunks).await?);
        let missing = theirs.iter().filter_map(|(chunk, (record, _))| {
            let (root, _) = roots.get(chunk).filter(|(_, pinned)| !pinned.contains(&group))?;
            let most = if root.state == ChunkState::Sealed { root.length } else { u64::MAX };
            Some((*chunk, record.committed_end.min(most)))
        });
        router.pin(group, missing.collect()).await?;
        // The master closes no pin of a chunk that it has sealed already, or never knew.
        for Pin { chunk, number, .. } in page {
            let is_open = |it: &(ChunkRecord, Vec<GroupId>)| it.0.state != ChunkState::Sealed;
            if theirs.get(&chunk).is_some_and(is_open) && !roots.get(&chunk).is_some_and(is_open) {
                router.step(group, GroupCommand::ClosePin { chunk, number }).await?;
            }
        }
    }
}
