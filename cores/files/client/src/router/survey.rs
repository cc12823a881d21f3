//! What the groups hold, as their nearest replicas say it. No quiet group is woken for that.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use futures_util::future::join_all;
use onefold_files_api::FilesError;
use onefold_files_api::limits::INLINE_BYTES_MAX;
use onefold_files_namespace::{BucketSummary, Enrolled, Found, Lookup, Query, ROOT, Route};
use onefold_replica_core::Consistency;
use onefold_table_core::SpaceView;
use onefold_types::{Feature, GroupId, Timestamp};

use super::Router;

/// About what a file's name, attributes and extents take in the table.
const RECORD_BYTES: u64 = 200;

/// The buckets of the groups that have answered, by name.
pub(super) type Held = BTreeMap<GroupId, Vec<BucketSummary>>;

/// The namespace, to the controller of replicas.
#[derive(Debug, Default)]
pub struct Survey {
    /// An estimate of each group's size.
    pub bytes: BTreeMap<GroupId, u64>,
    /// The last move of each bucket that has moved lately: when, from where, and where to.
    pub moves: Vec<(Timestamp, GroupId, GroupId)>,
    /// The most parity fragments that the code of any bucket has, if all groups have told.
    pub parity: Option<usize>,
}

impl Router<'_> {
    /// Surveys the groups that answer at once.
    ///
    /// # Errors
    /// When the root cannot be read.
    pub async fn survey(self, root: SpaceView) -> Result<Survey, FilesError> {
        let (enrolled, routes) = (Query(&root).groups()?, Query(&root).routes()?);
        drop(root);
        let (held, parity) = self.held_and_parity(&enrolled).await;
        let size = |buckets: &[BucketSummary]| buckets.iter().map(table_bytes).sum();
        let last_move = |(name, route): &(String, Route)| {
            let &(left, time) = route.former.last()?;
            // The name of a deleted bucket goes back to the root as if it had moved.
            holds(&held, route.group, name)?.then_some((time, left, route.group))
        };
        Ok(Survey {
            bytes: held.iter().map(|(group, buckets)| (*group, size(buckets))).collect(),
            moves: routes.iter().filter_map(last_move).collect(),
            parity,
        })
    }

    async fn held_and_parity(self, enrolled: &[Enrolled]) -> (Held, Option<usize>) {
        if !self.0.has(Feature::ReplicaCounts) {
            return (self.held(enrolled).await, None);
        }
        let groups: Vec<GroupId> = with_root(enrolled).map(|(group, _)| group).collect();
        let mut questions = Vec::new();
        for &group in &groups {
            questions.push(
                self.ask_nearest::<(Vec<BucketSummary>, usize)>(group, Lookup::SummariesAndParity),
            );
        }
        let answers = join_all(questions).await;
        let mut held = Held::new();
        let mut greatest: usize = 0;
        for (&group, answer) in groups.iter().zip(answers) {
            let Some((buckets, parity)) = answer else { continue };
            held.insert(group, buckets);
            greatest = greatest.max(parity);
        }
        let have_all_told = held.len() == groups.len();
        (held, have_all_told.then_some(greatest))
    }

    async fn ask_nearest<T: TryFrom<Found>>(self, group: GroupId, lookup: Lookup) -> Option<T> {
        let lookup = Arc::new(lookup);
        let found = self.glance(group, self.0.look_up(group, &lookup, Consistency::Local)).await;
        found.ok()?.try_into().ok()
    }

    pub(super) async fn held(self, enrolled: &[Enrolled]) -> Held {
        let ask =
            |(id, _)| async move { Some((id, self.ask_nearest(id, Lookup::Summaries).await?)) };
        join_all(with_root(enrolled).map(ask)).await.into_iter().flatten().collect()
    }
}

/// Whether a group has a bucket; nothing if it has not answered.
pub(super) fn holds(held: &Held, group: GroupId, bucket: &str) -> Option<bool> {
    Some(held.get(&group)?.binary_search_by(|it| it.name.as_str().cmp(bucket)).is_ok())
}

/// All groups, and whether they get buckets: the root does if no other one does.
pub(super) fn with_root(enrolled: &[Enrolled]) -> impl Iterator<Item = (GroupId, bool)> {
    let root = (ROOT, enrolled.iter().all(|it| !it.is_wanted));
    [root].into_iter().chain(enrolled.iter().map(|it| (it.group, it.is_wanted)))
}

/// Bytes in records are not counted apart from those in chunks, so the average file stands for all.
fn table_bytes(BucketSummary { used, .. }: &BucketSummary) -> u64 {
    let is_inline = used.bytes <= used.files * INLINE_BYTES_MAX as u64;
    used.files * RECORD_BYTES + if is_inline { used.bytes } else { 0 }
}
