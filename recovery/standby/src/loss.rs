//! Telling a primary that has lost data from one whose users have deleted it. The standby may have the last copy of
//! what was lost, so it mirrors that only when a person says so.

use std::collections::BTreeSet;

use onefold_files::image::HIDDEN;
use onefold_files::methods::ListGroups;
use onefold_image::pages::Entries;
use onefold_image::records::given_up_since;
use onefold_image::{Cluster, Image, ImageError, KeyspaceImage, Lineage, Part, Source, Watermarks};
use onefold_kv::{KeyValue, RangeRequest, StoreEntry, StoreHead};
use onefold_records::schema;
use onefold_types::{ClusterId, GroupId, Revision};
use serde::{Deserialize, Serialize};

use crate::mark::Mark;

/// A revived keyspace skips twice as many revisions, less those that it has lost. No system keyspace writes so many
/// between two rounds.
const LEAP_REVISIONS_MIN: u64 = 500_000_000;

/// How the primary was in a round: what the next one is compared with.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Seen {
    /// Of its system keyspace, which every round writes to.
    pub(crate) revision: Revision,
    /// When the standby wrote its [`Mark`]; zero if it wrote none.
    #[serde(default)]
    pub(crate) marked: Revision,
    /// The standby's id at that time. `--force-new-cluster` gives it another one.
    #[serde(default)]
    pub(crate) marked_as: Option<ClusterId>,
    /// The groups of its namespace that had buckets.
    pub(crate) groups: BTreeSet<GroupId>,
    /// How far the logs of its groups were.
    #[serde(default, with = "crate::compact")]
    pub(crate) watermarks: Watermarks,
}

/// What the standby has and its primary has lost.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Loss {
    /// One example, in words.
    what: String,
    /// The keyspaces whose history went back. Their revisions are used again, so they have to be copied whole.
    pub(crate) keyspaces: BTreeSet<String>,
}

impl Loss {
    /// Compares the `primary`'s image and `mark` with the standby's own image, and with what it has `seen` in
    /// the round before. `is_resumed` says that rounds have failed or paused since.
    pub(crate) async fn find(
        primary: &Cluster,
        mark: &Mark,
        image: &Image,
        own_image: &Image,
        seen: &Seen,
        lineage: &Lineage,
        is_resumed: bool,
    ) -> Result<Option<Self>, ImageError> {
        let own = own_image.manifest();
        let notice = primary.system().range(RangeRequest::key(schema::REVIVAL.key)).await?;
        let noticed = notice.kvs.first().map(|record| record.mod_revision);
        let is_revived = was_revived(seen.revision, mark.read, noticed);
        let lacks_mark = mark.written < seen.marked && !is_revived;
        if mark.read < seen.revision || lacks_mark {
            let what =
                "it is in an earlier state than before, as after a start from old disks".to_owned();
            let keyspaces = own.keyspaces.iter().map(|keyspace| keyspace.name.clone()).collect();
            return Ok(Some(Self { what, keyspaces }));
        }
        let mut what = lineage.loss();
        // A round of release 0.3.0 has left no revision to compare with.
        if seen.revision > Revision::ZERO {
            what = given_up_since(primary.system(), seen.revision).await?.or(what);
        }
        if is_revived {
            what = Some(
                "groups of it were revived without their majority, and may lack their last changes"
                    .to_owned(),
            );
        }
        let source = image.manifest();
        let mut keyspaces = BTreeSet::new();
        for here in &own.keyspaces {
            let there = source.keyspace(&here.name);
            if let Some(shared) = there.and_then(|there| went_back_to(&here.head, &there.head)) {
                let KeyspaceImage { name, head: StoreHead { revision, .. }, .. } = here;
                what = Some(format!(
                    "its keyspace {name:?} went back from revision {revision} to {shared}"
                ));
                keyspaces.insert(name.clone());
            } else if image
                .group_of(&here.name)
                .is_some_and(|group| lineage.rolled_back.contains_key(&group))
            {
                keyspaces.insert(here.name.clone());
            } else if let Some(there) = there
                && (is_resumed || there.head.revision > here.head.revision)
                && can_compare(&here.head, &there.head)
                && last_change(image, here).await? != last_change(own_image, here).await?
            {
                what = Some(format!(
                    "its keyspace {:?} has used revision {} again",
                    here.name, here.head.revision
                ));
                keyspaces.insert(here.name.clone());
            }
        }
        let mut filled = own
            .buckets
            .iter()
            .filter(|bucket| bucket.files > 0 && !bucket.name.starts_with(HIDDEN));
        if let Some(bucket) = filled.find(|bucket| source.bucket(&bucket.name).is_none())
            && let Some(group) = lost_group(primary, &seen.groups).await?
        {
            what =
                Some(format!("its group {group} is gone, and so is the bucket {:?}", bucket.name));
        }
        Ok(what.map(|what| Self { what, keyspaces }))
    }

    /// Why the standby does not follow.
    pub(crate) fn refusal(&self) -> ImageError {
        ImageError::Refused(format!(
            "the primary has lost data that this standby has: {}; first save it with `onefold backup create` \
             here. Then restore it at the primary, or promote the standby with --force; `onefold standby follow --overwrite` \
             with the primary's --from gives it up",
            self.what
        ))
    }
}

/// Whether groups were revived while the primary's system keyspace went from the revision `seen` to `now`. The last
/// revival was `noticed` at a revision, unless it broke off after that of `system` itself.
///
/// The images cannot tell: a revived keyspace looks like a new one of its name, and a lost file like a removed one.
fn was_revived(seen: Revision, now: Revision, noticed: Option<Revision>) -> bool {
    // A round of release 0.3.0 has left nothing to compare with.
    if seen == Revision(0) {
        return false;
    }
    let has_leapt = now.get().saturating_sub(seen.get()) >= LEAP_REVISIONS_MIN;
    has_leapt || noticed.is_some_and(|noticed| noticed > seen)
}

/// The revision up to which the primary's history is the standby's, if the standby has later ones.
fn went_back_to(here: &StoreHead, there: &StoreHead) -> Option<Revision> {
    let shared = match there.parent {
        _ if there.line == here.line => there.revision,
        Some((line, until)) if Some(line) == here.line => until,
        // Another keyspace of the same name.
        _ => return None,
    };
    (shared < here.revision).then_some(shared)
}

/// Whether both sites should have the same change under the standby's last revision.
fn can_compare(here: &StoreHead, there: &StoreHead) -> bool {
    let oldest = here.compacted.max(there.compacted).max(Revision(1));
    here.line == there.line && here.revision > oldest
}

/// The first change that an image has under the last revision of a keyspace of the standby. It shows a fork within one
/// term, which watermarks miss: that of a keyspace whose machines were set back with their memory.
async fn last_change(image: &Image, here: &KeyspaceImage) -> Result<Option<KeyValue>, ImageError> {
    let revision = here.head.revision;
    let pages = image.pages_since(&Part::Keyspace(here.name.clone()), Revision(revision.get() - 1));
    let mut entries = Entries::new(Some(pages));
    while let Some(entry) = entries.take().await? {
        if let StoreEntry::Record(record) = entry
            && record.kv.mod_revision >= revision
        {
            return Ok(Some(record.kv).filter(|change| change.mod_revision == revision));
        }
    }
    Ok(None)
}

async fn lost_group(
    primary: &Cluster,
    groups: &BTreeSet<GroupId>,
) -> Result<Option<GroupId>, ImageError> {
    if groups.is_empty() {
        return Ok(None);
    }
    let listed = primary.ask::<ListGroups>(&()).await?;
    let listed = listed.map_err(|error| ImageError::Cluster(error.to_string()))?;
    let answers =
        |group: &GroupId| listed.iter().any(|info| info.group == *group && info.problem.is_none());
    Ok(groups.iter().copied().find(|group| !answers(group)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn head(line: u64, revision: u64, parent: Option<(u64, u64)>) -> StoreHead {
        let parent = parent.map(|(line, until)| (line, Revision(until)));
        StoreHead { line: Some(line), revision: Revision(revision), parent, ..StoreHead::default() }
    }

    #[test]
    fn a_history_went_back_only_if_it_lacks_revisions_of_its_own_line() {
        let judged = |there| went_back_to(&head(1, 50, None), &there).map(Revision::get);
        assert_eq!(judged(head(1, 50, None)), None);
        assert_eq!(judged(head(1, 49, None)), Some(49));
        assert_eq!(judged(head(2, 90, Some((1, 50)))), None, "it was promoted");
        assert_eq!(
            judged(head(2, 90, Some((1, 20)))),
            Some(20),
            "it was restored, and written since"
        );
        assert_eq!(judged(head(3, 1, None)), None, "it was deleted and created again");
    }

    #[test]
    fn a_change_is_compared_only_if_both_sites_still_have_it() {
        let here = head(1, 50, None);
        assert!(can_compare(&here, &head(1, 60, None)));
        assert!(!can_compare(&here, &head(2, 60, None)));
        assert!(!can_compare(&here, &StoreHead { compacted: Revision(50), ..head(1, 60, None) }));
    }

    #[test]
    fn a_revival_counts_if_it_came_after_the_last_round() {
        let judged = |now, noticed| was_revived(Revision(50), Revision(now), noticed);
        assert!(!judged(60, None));
        assert!(!judged(60, Some(Revision(50))), "it was given up, or the standby is younger");
        assert!(judged(60, Some(Revision(51))));
        assert!(judged(1_000_000_040, None), "`system` itself");
    }
}
