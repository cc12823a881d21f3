//! The groups that a bucket has left, which have the answers to commands that may still be repeated.

use alloc::borrow::ToOwned;
use alloc::vec::Vec;

use onefold_files_api::FilesError;
use onefold_files_namespace::{GroupCommand, Lookup, ROOT, Reply, Route};
use onefold_replica_core::Consistency;
use onefold_types::{Feature, GroupId, SessionTag};

use super::{Router, Step};

impl Router<'_> {
    /// What a group that the bucket has left answered to the command of this name.
    pub(super) async fn earlier_answer(
        self,
        bucket: &str,
        route: &Route,
        tag: SessionTag,
    ) -> Step<Option<Reply>> {
        for group in self.possible_answerers(bucket, route, tag).await {
            match self.0.propose(group, &GroupCommand::Probe.into(), tag).await? {
                Reply::Declined(_) => {}
                reply => return Ok(Some(reply)),
            }
        }
        Ok(None)
    }

    /// All former groups, unless the root rules some out. Any state of the root may, so the nearest is asked first.
    async fn possible_answerers(
        self,
        bucket: &str,
        route: &Route,
        tag: SessionTag,
    ) -> Vec<GroupId> {
        let mut groups: Vec<GroupId> = route.former.iter().map(|(group, _)| *group).collect();
        for consistency in [Consistency::Local, Consistency::Linearizable] {
            if !self.0.has(Feature::SessionSummaries) || groups.iter().all(|group| *group == ROOT) {
                break;
            }
            let question = Lookup::PossibleAnswerers(bucket.to_owned(), route.clone(), tag);
            let lookup = self.look_up(question, consistency);
            if let Ok(fewer) = self.glance(ROOT, lookup).await.and_then(Vec::try_from) {
                groups = fewer;
            }
        }
        groups
    }

    /// Gives the root a summary of a group's sessions, for the routes that it had when `as_of` was its last number.
    pub(super) async fn summarize(self, group: GroupId, as_of: u64) -> Result<(), FilesError> {
        // Every request needs the root anyway.
        if group == ROOT || !self.0.has(Feature::SessionSummaries) {
            return Ok(());
        }
        if let Reply::Summary(Some(summary)) = self.step(group, GroupCommand::Summarize).await? {
            self.step(ROOT, GroupCommand::KeepSummary { group, as_of, summary }).await?;
        }
        Ok(())
    }
}
