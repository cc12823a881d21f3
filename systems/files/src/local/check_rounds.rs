//! The check of files in the background: each namespace group's leader checks that group's buckets, in rounds.

use std::collections::BTreeMap;
use std::time::Duration;

use onefold_files_client::check::Round;
use onefold_files_host::Host;
use onefold_files_namespace::Query;
use onefold_types::{Feature, GroupId};
use onefold_worker::Worker;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

use super::LocalFiles;
use crate::api::{FilePath, FilesError};
use crate::check::{CheckRequest, CheckSummary};
use crate::groups::GroupAccess;

/// Time between two looks for a group whose round is due.
const LOOK_INTERVAL: Duration = Duration::from_secs(2);

/// The state of a node's background check.
#[derive(Default)]
pub(super) struct Rounds {
    /// The last round of each group that the node leads.
    pub(super) last: watch::Sender<BTreeMap<GroupId, Round>>,
    /// Somebody wants rounds that began at this time or later.
    wanted: Mutex<Duration>,
    asked: Notify,
}

impl LocalFiles {
    /// What the last rounds have found in the groups that this node leads. Nothing if it leads none, and below level 5.
    pub fn check_summary(&self) -> Option<CheckSummary> {
        let groups = self.checked_groups();
        let last = self.check_rounds.last.borrow();
        let summaries = groups.iter().map(|group| {
            let Some(round) = last.get(group) else {
                let mut unchecked = CheckSummary::default();
                unchecked.unchecked_groups = 1;
                return unchecked;
            };
            let mut summary = round.summary.clone();
            summary.age_s = (self.host().now() - round.began).as_secs();
            summary
        });
        summaries.reduce(CheckSummary::and)
    }

    /// Asks for new rounds unless the last ones are clean and younger than `age_max`, and waits for those that the
    /// pace allows now. They go on if the caller stops waiting.
    pub async fn refresh_check(&self, age_max: Duration) {
        let Some(summary) = self.check_summary() else { return };
        if summary.is_clean() && summary.age_s < age_max.as_secs() {
            return;
        }
        let now = self.host().now();
        *self.check_rounds.wanted.lock() = now;
        self.check_rounds.asked.notify_one();
        let mut changes = self.check_rounds.last.subscribe();
        while self.checked_groups().into_iter().any(|group| self.is_check_due(group, now)) {
            changes.changed().await.expect("the sender lives as long as the files");
        }
    }

    fn checked_groups(&self) -> Vec<GroupId> {
        if !self.groups().has(Feature::FileChecks) {
            return Vec::new();
        }
        self.groups().led().iter().map(|(group, _)| group.id()).collect()
    }

    fn is_check_due(&self, group: GroupId, wanted: Duration) -> bool {
        let last = self.check_rounds.last.borrow();
        last.get(&group).is_none_or(|round| round.is_next_due(wanted, self.host().now()))
    }

    /// Checks the groups that this node leads. Never ends.
    pub(super) async fn check_forever(self, worker: Worker) {
        let rounds = &self.check_rounds;
        loop {
            let _ = timeout(LOOK_INTERVAL, rounds.asked.notified()).await;
            let groups = self.checked_groups();
            rounds.last.send_modify(|last| last.retain(|group, _| groups.contains(group)));
            for group in groups {
                let wanted = *rounds.wanted.lock();
                if self.is_check_due(group, wanted) {
                    let round = self.run_round(group, &worker).await;
                    rounds.last.send_modify(|last| {
                        last.insert(group, round);
                    });
                }
            }
            if self.check_summary().is_none_or(|summary| summary.unchecked_groups == 0) {
                worker.recover();
            }
        }
    }

    async fn run_round(&self, group: GroupId, worker: &Worker) -> Round {
        let _busy = worker.busy();
        let mut round = Round { began: self.host().now(), ..Round::default() };
        if let Err(error) = self.check_group(&self.groups().access(group), &mut round).await {
            worker.fail(&error);
            round.summary.unchecked_groups = 1;
        }
        if let files @ 1.. = round.summary.unreadable_files {
            tracing::warn!(%group, files, "some files cannot be read; `onefold fs check` names them");
        }
        round.ended = self.host().now();
        round
    }

    /// A bucket that fails does not keep the others from being checked.
    async fn check_group(&self, group: &GroupAccess, round: &mut Round) -> Result<(), FilesError> {
        let view = group.own_view().await?;
        let buckets = Query(&view).buckets()?;
        drop(view);
        let mut outcome = Ok(());
        for bucket in buckets {
            match self.check_bucket(group, &bucket.name, round).await {
                Ok(()) | Err(FilesError::NoSuchBucket { .. }) => {}
                Err(error) => outcome = Err(error),
            }
        }
        outcome
    }

    async fn check_bucket(
        &self,
        group: &GroupAccess,
        bucket: &str,
        round: &mut Round,
    ) -> Result<(), FilesError> {
        let mut request = CheckRequest::new(FilePath::existing(bucket, ""));
        while group.led().is_some() {
            let began = self.host().now();
            let page = self.check(request.clone()).await?;
            round.summary.files += page.checked.files;
            round.summary.unreadable_files += page.unreadable.len() as u64;
            sleep(round.rest(began, self.host().now())).await;
            let Some(next) = page.next else { return Ok(()) };
            request.from = next;
        }
        round.summary.unchecked_groups = 1;
        Ok(())
    }
}
