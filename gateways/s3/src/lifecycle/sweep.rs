//! Walking the buckets that have rules, and removing what has expired.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use onefold_files::limits::PAGE_ENTRIES_MAX;
use onefold_files::posix::mode_of;
use onefold_files::{
    FilesError, ListRequest, RemoveCondition, RemoveTarget, Setting, VersionEntry, VersionedFiles,
    VersionsRequest,
};
use onefold_types::retry::RetryPolicy;
use onefold_worker::Worker;
use tokio_util::sync::CancellationToken;

use super::rules::{Candidate, Noncurrent, Rules};
use crate::tags::Tags;

/// From the end of one sweep to the beginning of the next.
const SWEEP_PERIOD: Duration = Duration::from_secs(60 * 60);
/// From the start of a node to its first sweep: nodes that are started again and again sweep all the same.
const FIRST_SWEEP: Duration = Duration::from_secs(5 * 60);
/// The pauses after sweeps that have failed.
const RETRIES: RetryPolicy = RetryPolicy::doubling(Duration::from_secs(30), SWEEP_PERIOD);
/// Pause after a page, so that a sweep leaves most of the cluster to its users.
const PAGE_PAUSE: Duration = Duration::from_millis(100);

/// Removes what the rules of the buckets say has expired, soon and then every hour on the node that finds that it is
/// its turn, until `shutdown` is cancelled. One node is enough, and two at once do no harm.
pub async fn expire(
    files: Arc<dyn VersionedFiles>,
    is_my_turn: impl Fn() -> bool + Send,
    worker: Worker,
    shutdown: CancellationToken,
) {
    let mut pause = FIRST_SWEEP;
    let mut backoff = RETRIES.backoff();
    loop {
        tokio::select! {
            () = tokio::time::sleep(pause) => pause = SWEEP_PERIOD,
            () = shutdown.cancelled() => return,
        }
        if !is_my_turn() {
            worker.recover();
            continue;
        }
        let _busy = worker.busy();
        let sweeping = sweep(&*files, 0, PAGE_PAUSE);
        let Some(swept) = shutdown.run_until_cancelled(sweeping).await else { return };
        match swept {
            Ok(removed) => {
                worker.recover();
                backoff.reset();
                if removed > 0 {
                    tracing::info!(removed, "what had expired was removed");
                }
            }
            Err(error) => {
                pause = backoff.next_pause();
                // Operators see a worker's error, and may not know the names of buckets.
                worker.fail(
                    &"some of what has expired could not be removed; the node's log says why",
                );
                tracing::warn!(%error, "what has expired could not be removed");
            }
        }
    }
}

/// One walk over all buckets with rules, as if it were `ahead_ms` later than the cluster's time. Says how many
/// versions and uploads went.
///
/// # Errors
/// The first that a bucket meets. The other buckets are swept all the same.
pub async fn sweep(
    files: &dyn VersionedFiles,
    ahead_ms: u64,
    pause: Duration,
) -> Result<u64, FilesError> {
    let mut removed = 0;
    let mut first_error = None;
    for bucket in files.list_buckets().await? {
        match sweep_bucket(files, &bucket.name, ahead_ms, pause).await {
            Ok(count) => removed += count,
            // It was deleted meanwhile.
            Err(FilesError::NoSuchBucket { .. }) => {}
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    first_error.map_or(Ok(removed), Err)
}

async fn sweep_bucket(
    files: &dyn VersionedFiles,
    name: &str,
    ahead_ms: u64,
    pause: Duration,
) -> Result<u64, FilesError> {
    let Some(stored) = files.setting(name, Setting::Lifecycle).await? else { return Ok(0) };
    let rules = match serde_json::from_slice(&stored) {
        Ok(rules) => rules,
        Err(error) => {
            tracing::warn!(bucket = name, %error, "the lifecycle rules are damaged");
            return Ok(0);
        }
    };
    let bucket = Bucket { files, name, stored, rules, ahead_ms, pause };
    Ok(bucket.sweep_versions().await? + bucket.sweep_uploads().await?)
}

struct Bucket<'a> {
    files: &'a dyn VersionedFiles,
    name: &'a str,
    /// The rules as they were read.
    stored: Bytes,
    rules: Rules,
    ahead_ms: u64,
    pause: Duration,
}

/// What was seen of the key that the walk is at.
#[derive(Default)]
struct Seen {
    key: String,
    /// When the version before, which is newer, was made.
    newer_ms: u64,
    /// Noncurrent versions so far.
    noncurrent: usize,
}

impl Bucket<'_> {
    /// A sweep of a large bucket takes hours, and who withdraws a mistaken rule must be able to stop it.
    async fn has_same_rules(&self) -> Result<bool, FilesError> {
        let stored = self.files.setting(self.name, Setting::Lifecycle).await?;
        Ok(stored.as_ref() == Some(&self.stored))
    }

    /// Asked for each page, so that a correction of the clocks also saves what a running sweep has not reached.
    async fn now_ms(&self) -> Result<u64, FilesError> {
        let time = self.files.time().await?;
        Ok(time.earliest().get().saturating_add(self.ahead_ms))
    }

    async fn sweep_versions(&self) -> Result<u64, FilesError> {
        let mut removed = 0;
        let mut after = None;
        let mut seen = Seen::default();
        // A version is judged when it is known what follows it.
        let mut waiting: Option<VersionEntry> = None;
        loop {
            let request = VersionsRequest {
                bucket: self.name.to_owned(),
                after: after.take(),
                limit: PAGE_ENTRIES_MAX,
                ..VersionsRequest::default()
            };
            let page = self.files.list_versions(request).await?;
            let now_ms = self.now_ms().await?;
            let mut targets = Vec::new();
            for entry in page.entries {
                if let Some(before) = &waiting {
                    targets.extend(self.judge(before, before.key == entry.key, &mut seen, now_ms));
                }
                waiting = Some(entry);
            }
            if !self.has_same_rules().await? {
                return Ok(removed);
            }
            removed += self.remove(targets).await?;
            let Some(next) = page.next else {
                let last = waiting.and_then(|last| self.judge(&last, false, &mut seen, now_ms));
                return Ok(removed + self.remove(last.into_iter().collect()).await?);
            };
            after = Some(next);
            tokio::time::sleep(self.pause).await;
        }
    }

    fn judge(
        &self,
        entry: &VersionEntry,
        is_followed: bool,
        seen: &mut Seen,
        now_ms: u64,
    ) -> Option<RemoveTarget> {
        if entry.is_latest || entry.key != seen.key {
            *seen = Seen { key: entry.key.clone(), ..Seen::default() };
        }
        let noncurrent = (!entry.is_latest)
            .then_some(Noncurrent { since_ms: seen.newer_ms, newer: seen.noncurrent });
        seen.newer_ms = entry.modified.0;
        seen.noncurrent += usize::from(!entry.is_latest);
        let tags = entry.file.as_ref().and_then(|file| {
            let header = file.attributes.tags()?;
            Tags::from_header(header).ok()
        });
        let candidate = Candidate {
            key: &entry.key,
            tags: &tags.unwrap_or_default().0,
            size: entry.file.as_ref().map(|file| file.size),
            modified_ms: entry.modified.0,
            noncurrent,
            is_alone: entry.is_latest && !is_followed,
        };
        if !self.rules.has_expired(&candidate, now_ms) {
            return None;
        }
        let is_for_good = !entry.is_latest || entry.file.is_none();
        // If it was replaced meanwhile, its successor has not expired.
        let condition = match &entry.file {
            Some(file) if !is_for_good => RemoveCondition {
                etag: Some(file.etag.clone()),
                size: Some(file.size),
                modified_s: Some(entry.modified.0 / 1000),
            },
            _ => RemoveCondition::default(),
        };
        Some(RemoveTarget {
            key: entry.key.clone(),
            version: is_for_good.then_some(entry.version),
            condition,
            bypass_governance: false,
        })
    }

    /// Removes what may go; what is locked or was replaced meanwhile stays.
    async fn remove(&self, expired: Vec<RemoveTarget>) -> Result<u64, FilesError> {
        let mut targets = Vec::with_capacity(expired.len());
        for target in expired {
            if !self.is_directory_in_use(&target).await? {
                targets.push(target);
            }
        }
        if targets.is_empty() {
            return Ok(0);
        }
        let removed = self.files.expire_versions(self.name, &targets).await?;
        Ok(removed.iter().flatten().filter(|removed| removed.existed).count() as u64)
    }

    /// Whether it is the marker that holds the mode and the owner of a directory that is not empty. The removal
    /// checks that again, but only from level 4 on.
    async fn is_directory_in_use(&self, target: &RemoveTarget) -> Result<bool, FilesError> {
        if target.version.is_some() || !target.key.ends_with('/') {
            return Ok(false);
        }
        let request = ListRequest {
            bucket: self.name.to_owned(),
            prefix: target.key.clone(),
            limit: 2,
            ..ListRequest::default()
        };
        let page = self.files.list(request).await?;
        let [marker, _] = page.entries.as_slice() else { return Ok(false) };
        Ok(marker.key == target.key && mode_of(&marker.info.attributes).is_some())
    }

    async fn sweep_uploads(&self) -> Result<u64, FilesError> {
        let mut aborted = 0;
        let mut after = None;
        loop {
            let page =
                self.files.list_uploads(self.name, "", after.take(), PAGE_ENTRIES_MAX).await?;
            if !self.has_same_rules().await? {
                return Ok(aborted);
            }
            let now_ms = self.now_ms().await?;
            for upload in page.uploads {
                if !self.rules.has_ended(&upload.key, upload.created.0, now_ms) {
                    continue;
                }
                match self.files.abort_upload(self.name, &upload.key, &upload.upload).await {
                    Ok(()) => aborted += 1,
                    // It was completed or aborted meanwhile.
                    Err(FilesError::NoSuchUpload { .. }) => {}
                    Err(error) => return Err(error),
                }
            }
            let Some((key, upload)) = page.next else { return Ok(aborted) };
            after = Some((key, Some(upload)));
            tokio::time::sleep(self.pause).await;
        }
    }
}
