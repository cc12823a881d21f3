//! Which bucket moves where. Like the planner of replicas, it prefers rest to a small gain.

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::time::Duration;

use futures_util::StreamExt;
use futures_util::future::join_all;
use onefold_files_api::{FilesError, NamespaceGroupInfo, PlacedBucket};
use onefold_files_namespace::{
    BucketSummary, Directory, GroupCommand, GroupState, Lookup, Query, ROOT, Route,
};
use onefold_table_core::SpaceView;
use onefold_types::GroupId;

use super::survey::{Held, holds, with_root};
use super::{Router, SERVICES_BUCKET};

/// Groups are uneven when one has so many requests a second more than another, or so many files.
const UNEVEN_REQUESTS: u64 = 200;
const UNEVEN_FILES: u64 = 100_000;

/// A larger bucket stays, and the others leave its group.
const MOVED_FILES_MAX: u64 = 20_000_000;

/// Moves that one round plans, and that run at once.
const ROUND_MOVES_MAX: usize = 256;
const MOVES_AT_ONCE: usize = 4;

/// How long a bucket stays after its move has failed.
const BACKOFF: Duration = Duration::from_secs(60);

/// Requests a second, by bucket.
pub type Rates = BTreeMap<String, u64>;

#[derive(Clone, Debug)]
struct Bucket {
    summary: BucketSummary,
    requests: u64,
    /// It has not moved lately, nor failed to.
    is_rested: bool,
}

#[derive(Clone, Debug)]
struct Group {
    id: GroupId,
    is_wanted: bool,
    buckets: Vec<Bucket>,
    requests: u64,
    files: u64,
}

#[derive(Debug, PartialEq, Eq)]
struct Move {
    bucket: String,
    to: GroupId,
    reason: &'static str,
}

impl Bucket {
    fn files(&self) -> u64 {
        self.summary.used.files
    }

    /// What a snapshot shares is copied by a move, so only load is worth that.
    fn may_move(&self) -> bool {
        self.is_rested
            && self.summary.name != SERVICES_BUCKET
            && self.files() <= MOVED_FILES_MAX
            && (!self.summary.is_layered || self.requests >= UNEVEN_REQUESTS)
    }
}

impl Group {
    fn new(id: GroupId, is_wanted: bool, buckets: Vec<Bucket>) -> Self {
        let (requests, files) =
            (buckets.iter().map(|it| it.requests).sum(), buckets.iter().map(Bucket::files).sum());
        Self { id, is_wanted, buckets, requests, files }
    }
}

/// The moves of one round, among the groups that have answered.
fn plan(groups: Vec<Group>) -> Vec<Move> {
    let (mut wanted, unwanted): (Vec<_>, Vec<_>) = groups.into_iter().partition(|it| it.is_wanted);
    let mut leaving: Vec<_> =
        unwanted.into_iter().flat_map(|it| it.buckets).filter(Bucket::may_move).collect();
    leaving.sort_by_key(|it| core::cmp::Reverse((it.requests, it.files())));
    let mut moves = Vec::new();
    for bucket in leaving.into_iter().take(ROUND_MOVES_MAX) {
        let fill = |it: &&mut Group| match bucket.requests {
            0 => (it.files / UNEVEN_FILES, it.buckets.len() as u64),
            _ => (it.requests, it.files),
        };
        let Some(to) = wanted.iter_mut().min_by_key(fill) else { break };
        moves.push(Move {
            bucket: bucket.summary.name.clone(),
            to: to.id,
            reason: "its group gives buckets away",
        });
        (to.requests, to.files) = (to.requests + bucket.requests, to.files + bucket.files());
        to.buckets.push(Bucket { is_rested: false, ..bucket });
    }
    if moves.is_empty() {
        moves = even_out(&wanted, Measure::Requests);
    }
    if moves.is_empty() {
        moves = even_out(&wanted, Measure::Files);
    }
    moves
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Measure {
    Requests,
    Files,
}

/// Each group, from the fullest on, gives one bucket to the emptiest that has got none yet.
fn even_out(groups: &[Group], measure: Measure) -> Vec<Move> {
    let (uneven, reason) = match measure {
        Measure::Requests => (UNEVEN_REQUESTS, "its group has more requests than another"),
        Measure::Files => (UNEVEN_FILES, "its group has more files than another"),
    };
    let of = |requests, files| if measure == Measure::Requests { requests } else { files };
    let mut groups = Vec::from_iter(groups);
    groups.sort_by_key(|it| of(it.requests, it.files));
    let mut moves = Vec::new();
    while let Some(from) = groups.pop()
        && let Some(to) = groups.first()
    {
        let (more, less) = (of(from.requests, from.files), of(to.requests, to.files));
        let gap = more - less;
        if gap < uneven || 4 * more < 5 * less {
            break;
        }
        // A move for space must not call for one back for load.
        let is_quiet = |it: &Bucket| to.requests + it.requests < from.requests.max(UNEVEN_REQUESTS);
        let helps = |it: &&Bucket| {
            (gap / 8..=gap * 3 / 4).contains(&of(it.requests, it.files()))
                && it.may_move()
                && (measure == Measure::Requests || it.requests == 0 || is_quiet(it))
        };
        let best = from
            .buckets
            .iter()
            .filter(helps)
            .min_by_key(|it| of(it.requests, it.files()).abs_diff(gap / 2));
        if let Some(bucket) = best {
            moves.push(Move { bucket: bucket.summary.name.clone(), to: to.id, reason });
            groups.remove(0);
        }
    }
    moves
}

/// What a leader of the root remembers between rounds.
#[derive(Default)]
pub struct Balancer {
    /// When the moves of buckets failed.
    failed: BTreeMap<String, Duration>,
}

impl Balancer {
    /// The pause after a [`round`](Self::round) that moved nothing.
    pub const INTERVAL: Duration = Duration::from_secs(10);

    /// Tells the root what it does not know yet: which groups there are, which of them get buckets, and which are
    /// lost. A root that is closed takes no new one.
    ///
    /// # Errors
    /// When the root does not answer.
    pub async fn enroll(
        router: Router<'_>,
        root: SpaceView,
        groups: &[(GroupId, bool)],
        is_lost: &(dyn Fn(GroupId) -> bool + Sync),
    ) -> Result<(), FilesError> {
        let known = Query(&root).groups()?;
        let lost = Vec::from_iter(known.iter().map(|it| it.group).filter(|it| is_lost(*it)));
        if !lost.is_empty() {
            router.step(ROOT, GroupCommand::Dismiss(lost)).await?;
        }
        let is_known =
            |it: &(GroupId, bool)| known.iter().any(|known| (known.group, known.is_wanted) == *it);
        if !groups.iter().all(is_known) && Query(&root).check_open().is_ok() {
            router.step(ROOT, GroupCommand::Enroll(groups.to_vec())).await?;
        }
        Ok(())
    }

    /// Plans moves and makes them; answers how many succeeded, and the last failure.
    ///
    /// # Errors
    /// When the root cannot be read.
    pub async fn round(
        &mut self,
        router: Router<'_>,
        root: SpaceView,
        rates: &Rates,
    ) -> Result<(u64, Option<FilesError>), FilesError> {
        let (query, now) = (Query(&root), router.0.now());
        let enrolled = query.groups()?;
        if enrolled.is_empty() || query.check_open().is_err() || query.group_state()?.is_recovering
        {
            return Ok((0, None));
        }
        let routes = BTreeMap::from_iter(query.routes()?);
        drop(root);
        self.failed.retain(|_, at| now < *at + BACKOFF);
        let mut held = router.held(&enrolled).await;
        drop_dead_routes(router, &routes, &held).await;
        let groups = with_root(&enrolled).filter_map(|(id, is_wanted)| {
            let bucket = |summary: BucketSummary| {
                let (name, route) = (&summary.name, routes.get(&summary.name));
                // A bucket may leave a group that is not wanted at once, but not for one that it has just left.
                let has_moved = route
                    .is_some_and(|it| it.former.iter().any(|(left, _)| is_wanted || *left != ROOT));
                let is_rested = !has_moved
                    && !self.failed.contains_key(name)
                    && route.map_or(ROOT, |it| it.group) == id;
                Bucket {
                    requests: rates.get(name).copied().unwrap_or_default(),
                    is_rested,
                    summary,
                }
            };
            Some(Group::new(id, is_wanted, held.remove(&id)?.into_iter().map(bucket).collect()))
        });
        let make = |Move { bucket, to, reason }| async move {
            let moved = router.move_bucket(&bucket, to).await;
            match &moved {
                Ok(()) => {
                    router.0.info(format_args!("the bucket {bucket} has moved to {to}: {reason}"))
                }
                Err(error) => router
                    .0
                    .info(format_args!("the bucket {bucket} has not moved to {to}: {error}")),
            }
            (bucket, moved)
        };
        let moves = futures_util::stream::iter(plan(groups.collect())).map(make);
        let (mut moves, mut moved, mut failure) = (moves.buffer_unordered(MOVES_AT_ONCE), 0, None);
        while let Some((bucket, outcome)) = moves.next().await {
            match outcome {
                Ok(()) => moved += 1,
                Err(FilesError::NoSuchBucket { .. }) => {}
                Err(error) => {
                    self.failed.insert(bucket, router.0.now());
                    failure = Some(error);
                }
            }
        }
        Ok((moved, failure))
    }
}

/// A process may die between deleting a bucket and dropping its route, which counts towards the limit of buckets.
async fn drop_dead_routes(router: Router<'_>, routes: &BTreeMap<String, Route>, held: &Held) {
    let suspects = routes.iter().filter(|(name, route)| {
        route.group != ROOT && holds(held, route.group, name) == Some(false)
    });
    for (name, route) in Vec::from_iter(suspects.take(ROUND_MOVES_MAX)) {
        if router.glance(route.group, router.is_name_free(name)).await.is_err() {
            return;
        }
    }
}

impl Router<'_> {
    /// All groups with their buckets; the caller knows their nodes.
    ///
    /// # Errors
    /// When the root does not answer.
    pub async fn describe(self, rates: &Rates) -> Result<Vec<NamespaceGroupInfo>, FilesError> {
        let Directory { groups, routes, .. } = &self.read(ROOT, Lookup::Directory(None)).await?;
        let named = |group| {
            let routed = routes.iter().filter(|(_, route)| route.group == group);
            routed.map(|(name, _)| PlacedBucket::named(name.clone())).collect()
        };
        let describe = |(group, is_wanted)| async move {
            let buckets = self.glance(group, self.placed_buckets(group, rates)).await;
            let mut info = NamespaceGroupInfo::new(group, is_wanted);
            info.problem = buckets.as_ref().err().map(ToString::to_string);
            info.buckets = buckets.unwrap_or_else(|_| named(group));
            info
        };
        Ok(join_all(with_root(groups).map(describe)).await)
    }

    async fn placed_buckets(
        self,
        group: GroupId,
        rates: &Rates,
    ) -> Result<Vec<PlacedBucket>, FilesError> {
        let state: GroupState = self.read(group, Lookup::State).await?;
        let buckets: Vec<BucketSummary> = self.read(group, Lookup::Summaries).await?;
        let place = |BucketSummary { name, used, .. }| {
            let moving =
                state.intents.iter().find(|intent| intent.is_move() && intent.bucket == name);
            let mut bucket = PlacedBucket::named(name);
            bucket.files = used.files;
            bucket.requests_per_second = rates.get(&bucket.name).copied().unwrap_or_default();
            bucket.moving_to = moving.map(|intent| intent.id.target);
            bucket
        };
        Ok(buckets.into_iter().map(place).collect())
    }
}

#[cfg(test)]
mod tests {
    use onefold_files_api::Totals;

    use super::*;

    fn bucket(number: u64, requests: u64, files: u64) -> Bucket {
        let (name, used) = (number.to_string(), Totals { files, bytes: 0 });
        Bucket {
            summary: BucketSummary { name, used, is_layered: false },
            requests,
            is_rested: true,
        }
    }

    fn group(index: u8, buckets: Vec<Bucket>) -> Group {
        Group::new(GroupId::of_namespace(index, 16), true, buckets)
    }

    /// Makes the planned moves until there are none; answers how many they were.
    fn settle(groups: &mut [Group]) -> usize {
        let mut made = 0;
        loop {
            let moves = plan(groups.to_vec());
            if moves.is_empty() {
                return made;
            }
            assert!(moves.len() <= ROUND_MOVES_MAX && made < 20_000, "the moves come to an end");
            made += moves.len();
            let targets = BTreeMap::from_iter(moves.into_iter().map(|it| (it.bucket, it.to)));
            let mut moving = Vec::new();
            for group in &mut *groups {
                moving.extend(
                    group.buckets.extract_if(.., |it| targets.contains_key(&it.summary.name)),
                );
            }
            for group in &mut *groups {
                let coming =
                    moving.iter().filter(|it| targets[&it.summary.name] == group.id).cloned();
                let buckets = group.buckets.drain(..).chain(coming).collect();
                *group = Group::new(group.id, group.is_wanted, buckets);
            }
        }
    }

    #[test]
    fn ten_thousand_buckets_leave_the_root_and_end_even_on_166_groups() {
        let busy = |number| if number % 10 == 0 { 100 + number % 700 } else { 0 };
        let buckets =
            (0..10_000).map(|number| bucket(number, busy(number), number * 7 % 5_000)).collect();
        let mut groups = vec![Group::new(ROOT, false, buckets)];
        groups.extend((1..=166).map(|index| group(index, Vec::new())));
        let moves = settle(&mut groups);
        assert!((10_000..10_500).contains(&moves), "{moves} moves");
        assert!(groups[0].buckets.is_empty());
        let requests = || groups[1..].iter().map(|it| it.requests);
        assert!(4 * requests().max().unwrap() <= 5 * requests().min().unwrap());
    }

    #[test]
    fn a_bucket_moves_only_if_that_helps() {
        let mut alone = [group(1, vec![bucket(1, 5_000, 10)]), group(2, vec![])];
        assert_eq!(settle(&mut alone), 0, "it would be as busy elsewhere");
        let mut slight = [group(1, vec![bucket(1, 90, 10), bucket(2, 90, 10)]), group(2, vec![])];
        assert_eq!(settle(&mut slight), 0);
        let mut busy = [group(1, vec![bucket(1, 900, 10), bucket(2, 800, 10)]), group(2, vec![])];
        assert_eq!(settle(&mut busy), 1);
        let mut large =
            [group(1, vec![bucket(1, 0, 900_000), bucket(2, 0, 400_000)]), group(2, vec![])];
        assert_eq!(settle(&mut large), 1);
    }

    #[test]
    fn the_bucket_of_services_stays_in_the_root() {
        let mut services = bucket(1, 500, 10);
        services.summary.name = SERVICES_BUCKET.into();
        assert_eq!(settle(&mut [Group::new(ROOT, false, vec![services]), group(1, vec![])]), 0);
    }

    #[test]
    fn a_snapshot_stays_with_its_bucket_while_it_is_quiet() {
        let mut snapshot = bucket(1, 0, 10);
        snapshot.summary.is_layered = true;
        let root = |bucket| [Group::new(ROOT, false, vec![bucket]), group(1, vec![])];
        assert_eq!(settle(&mut root(snapshot.clone())), 0);
        assert_eq!(settle(&mut root(Bucket { requests: 500, ..snapshot })), 1);
    }
}
