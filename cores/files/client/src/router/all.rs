//! What concerns every group.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::{join_all, try_join_all};
use futures_util::stream::FuturesUnordered;
use onefold_files_api::image::{Load, LoadStep};
use onefold_files_api::mount::{MountInfo, Mounts};
use onefold_files_api::request::{Request, Response};
use onefold_files_api::settings::BucketSetting;
use onefold_files_api::{BucketInfo, FilesError, SplitPage, SplitRequest, Usage};
use onefold_files_namespace::{
    Command, Counters, Directory, Enrolled, Lookup, ROOT, Reply, SplitFiles,
};
use onefold_replica_core::Consistency;
use onefold_types::{GroupId, SessionTag};

use super::Router;

/// A bucket, and a setting of it.
type Listed = (BucketInfo, Option<Bytes>);

/// How long a group may take to count. Less than `status` waits for the sum, or one silent group would hide all.
const USAGE_TIMEOUT: Duration = Duration::from_millis(1500);
/// How long a mount is listed after its lease has run out.
const SILENT_MOUNT_MS: u64 = 3_600_000;

impl Router<'_> {
    /// The groups beside the root.
    pub(super) async fn others(self) -> Result<Vec<GroupId>, FilesError> {
        let groups: Vec<Enrolled> = self.read(ROOT, Lookup::Groups).await?;
        Ok(groups.into_iter().map(|it| it.group).collect())
    }

    /// All buckets by name, each with a setting if one is asked for.
    ///
    /// # Errors
    /// When a group that has buckets does not answer.
    pub async fn buckets(
        self,
        setting: Option<BucketSetting>,
        consistency: Consistency,
    ) -> Result<Vec<Listed>, FilesError> {
        let Directory { groups, routes, buckets } =
            self.try_read_with(ROOT, Lookup::Directory(setting), consistency).await?;
        let list = |group| async move {
            let listed: Vec<Listed> =
                self.try_read_with(group, Lookup::Buckets(setting), consistency).await?;
            Ok::<_, FilesError>(listed.into_iter().map(move |it| ((group, it.0.name.clone()), it)))
        };
        let lists = groups.iter().filter(|it| it.buckets > 0).map(|it| list(it.group));
        let mut found: BTreeMap<_, _> = try_join_all(lists).await?.into_iter().flatten().collect();
        let mut all: BTreeMap<_, _> =
            buckets.into_iter().map(|it| (it.0.name.clone(), it)).collect();
        for (name, route) in routes.into_iter().filter(|(_, route)| route.group != ROOT) {
            let listed = match found.remove(&(route.group, name.clone())) {
                Some(listed) => Ok(listed),
                // It has moved since, or was deleted.
                None => self.bucket(name.clone(), setting).await,
            };
            match listed {
                Err(FilesError::NoSuchBucket { .. }) => {}
                listed => drop(all.insert(name, listed?)),
            }
        }
        Ok(all.into_values().collect())
    }

    async fn bucket(
        self,
        bucket: String,
        setting: Option<BucketSetting>,
    ) -> Result<Listed, FilesError> {
        let settings = Lookup::Settings(bucket.clone(), Vec::from_iter(setting));
        let mut values: Vec<Option<Bytes>> =
            self.look_up(settings, Consistency::Linearizable).await?.try_into()?;
        let head = self
            .look_up(Lookup::Request(Request::HeadBucket { bucket }), Consistency::Linearizable);
        Ok((Response::try_from(head.await?)?.try_into()?, values.pop().flatten()))
    }

    /// Adds the buckets and files of the other groups to the root's. A group that does not answer is left out:
    /// people ask for this when something is wrong.
    ///
    /// # Errors
    /// When the root does not answer.
    pub async fn add_usage(self, mut usage: Usage) -> Result<Usage, FilesError> {
        let count = |group| {
            self.within(USAGE_TIMEOUT, self.read::<Counters>(group, Lookup::Counters), String::new)
        };
        for counters in
            join_all(self.others().await?.into_iter().map(count)).await.into_iter().flatten()
        {
            usage.buckets += counters.buckets;
            usage.files += counters.used.files;
            usage.file_bytes += counters.used.bytes;
            usage.removed = usage.removed + counters.removed;
        }
        Ok(usage)
    }

    /// The mounts of all groups that answer, by bucket.
    ///
    /// # Errors
    /// When the root does not answer.
    pub async fn mounts(self) -> Result<Mounts, FilesError> {
        let now = self.0.wall_time();
        let since = onefold_types::Timestamp(now.0.saturating_sub(SILENT_MOUNT_MS));
        let list = |group| self.read::<Vec<MountInfo>>(group, Lookup::Mounts(since));
        let others = self
            .others()
            .await?
            .into_iter()
            .map(|it| self.within(USAGE_TIMEOUT, list(it), String::new));
        let mut mounts = list(ROOT).await?;
        mounts.extend(join_all(others).await.into_iter().flatten().flatten());
        mounts.sort_by(|a, b| (&a.bucket, a.since, a.id).cmp(&(&b.bucket, b.since, b.id)));
        mounts.dedup_by_key(|it| it.id);
        let (live, mut silent): (Vec<_>, Vec<_>) =
            mounts.into_iter().partition(|it| it.until >= now);
        let places = alloc::collections::BTreeSet::from_iter(live.iter().map(|it| &it.mounted.at));
        silent.retain(|it| !places.contains(&it.mounted.at));
        Ok(Mounts { live, silent, are_hidden: false })
    }

    /// The ranges of a page of files, with the nodes that hold them.
    ///
    /// # Errors
    /// `NoSuchBucket`, `Unavailable`.
    pub async fn splits(self, request: SplitRequest) -> Result<SplitPage, FilesError> {
        let files: SplitFiles = self
            .look_up(Lookup::SplitFiles(request), Consistency::Linearizable)
            .await?
            .try_into()?;
        let chunks = self.chunks(ROOT, &files.chunks()).await?;
        Ok(files.cut(
            &chunks.into_iter().map(|(chunk, (record, _))| (chunk, record.replicas)).collect(),
        ))
    }

    /// Sends a command to every group but the root, whatever becomes of it.
    pub async fn run_in_others(self, command: &Command) {
        let run = |group| self.glance(group, self.run_in(group, command, None));
        join_all(self.others().await.unwrap_or_default().into_iter().map(run)).await;
    }

    /// The answer of whichever group has carried out the command of this name. After `Done`, none will.
    pub(super) async fn settle(self, tag: SessionTag) -> Result<Reply, FilesError> {
        let (settle, groups) = (&Command::Settle, self.others().await?.into_iter().chain([ROOT]));
        let mut answers: FuturesUnordered<_> =
            groups.map(|group| self.run_in(group, settle, Some(tag))).collect();
        let mut outcome = Ok(Reply::Done);
        while let Some(answer) = answers.next().await {
            match answer {
                Ok(Reply::Done) => {}
                Err(error) if may_pass(&error) => outcome = Err(error),
                answer => return answer,
            }
        }
        outcome
    }

    /// Steps of a load that change no bucket which users see. The root closes first and opens last, and takes no
    /// new group in between. A group that does not answer holds up no other, and its error is the answer.
    pub(super) async fn load(self, load: &Load, tag: SessionTag) -> Result<Reply, FilesError> {
        let mut everywhere = vec![];
        for step in &load.steps {
            match step {
                LoadStep::Close(_) | LoadStep::Open | LoadStep::Numbers(_) => {
                    everywhere.push(step.clone())
                }
                LoadStep::Reveal(_, name) if self.0.has_several() => {
                    self.is_name_free(name).await?;
                }
                _ => {}
            }
        }
        let (opens, own) = (everywhere.contains(&LoadStep::Open), Command::Load(load.clone()));
        if !opens {
            self.run_in(ROOT, &own, Some(tag)).await?;
        }
        let mut answers = Vec::new();
        if !everywhere.is_empty() {
            let command = &Command::Load(Load { epoch: load.epoch, steps: everywhere });
            let groups = self.others().await?.into_iter();
            answers = join_all(groups.map(|group| self.run_in(group, command, Some(tag)))).await;
        }
        if opens {
            answers.push(self.run_in(ROOT, &own, Some(tag)).await);
        }
        // A repeated step is refused by the groups that have taken it, which must not hide one that still lacks it.
        let errors = answers.into_iter().filter_map(Result::err);
        errors.max_by_key(may_pass).map_or(Ok(Reply::Done), Err)
    }
}

/// Whether the same command may succeed when it is sent again.
fn may_pass(error: &FilesError) -> bool {
    error.is_retryable() || matches!(error, FilesError::Unknown { .. })
}
