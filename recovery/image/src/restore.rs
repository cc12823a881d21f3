//! Loading an image, or a part of it, where nothing is.

use std::collections::{BTreeMap, BTreeSet};

use futures::StreamExt;
use onefold_admin::{KeyspaceLimits, NewKeyspace};
use onefold_files::image::{HIDDEN, LoadStep as FilesStep};
use onefold_kv::{Compare, Operation, PutRequest, RangeRequest, TxnRequest};
use onefold_records::schema;
use onefold_types::{Revision, Timestamp};
use serde::Serialize;

use crate::admins::kept_records;
use crate::etcd_users;
use crate::plan::{Wanted, has_lifecycle_rules};
use crate::records::{self, Unfinished};
use crate::take::is_blank;
use crate::{
    Alike, Cluster, Copier, DEFAULT_KEYSPACE, Damage, Image, ImageError, Loader, Manifest, Missing,
    MissingItem, Origin, Part, Plan, RecordLoad, Source, Step, is_within, named_keys, revocations,
};

/// What clients are told meanwhile.
const REASON: &str = "a restore has begun and not ended; wait for it, or run it again";

/// What is loaded, and how.
#[derive(Clone, Debug, Default)]
pub struct LoadOptions {
    /// What of the image.
    pub selection: Selection,
    /// Keyspaces begin so many revisions later, with no earlier one readable: watches of before end as
    /// compacted, and their clients read everything anew.
    pub bump_revision: Option<u64>,
}

/// What of an image is loaded.
#[derive(Clone, Debug, Default)]
pub enum Selection {
    /// All of it, into a cluster without keys, keyspaces, buckets, jobs and services. Its administrators stay,
    /// and the other users and access keys whose names the image does not have.
    #[default]
    Everything,
    /// A keyspace, into one that does not exist or was never written.
    Keyspace {
        /// Its name in the image.
        name: String,
        /// Another name for it; then it gets no port of its own.
        to: Option<String>,
        /// An earlier state of its keys than the image's. Users and roles are never older than the image.
        at: Option<At>,
    },
    /// A bucket's settings and the files in one of its folders, into a bucket that does not exist.
    Files {
        /// Its name in the image.
        bucket: String,
        /// The folder, or the key of one file; empty for all.
        folder: String,
        /// Another name for the bucket.
        to: Option<String>,
        /// The named keys that may come back with the files, although the cluster has removed them.
        keys: Vec<String>,
    },
}

impl Selection {
    /// Whether it has a bucket, and loads that under its own name.
    fn keeps_name_of(&self, name: &str) -> bool {
        match self {
            Self::Everything => true,
            Self::Keyspace { .. } => false,
            Self::Files { bucket, to, .. } => {
                bucket == name && to.as_ref().is_none_or(|to| to == name)
            }
        }
    }
}

/// A point in the history of a keyspace.
#[derive(Clone, Copy, Debug)]
pub enum At {
    /// This revision.
    Revision(Revision),
    /// The last revision that it noted by this time. It does so 16 times in the time that its history is kept.
    Moment(Timestamp),
}

/// What a load has made.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Loaded {
    /// The keyspaces, with their revisions.
    pub keyspaces: BTreeMap<String, Revision>,
    /// The keyspaces that have got the etcd users which they had last, and not those of the image.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub with_later_users: BTreeSet<String>,
    /// Of a keyspace that was asked for by a [moment](At::Moment): when it was noted to have that revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub as_of: Option<Timestamp>,
    /// How many buckets.
    pub buckets: u64,
    /// How many files they have, with all versions.
    pub files: u64,
    /// Bytes of blobs that this run has copied.
    pub bytes: u64,
    /// The named keys of the image that stay removed, so that the files under them cannot be read.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub removed_keys: BTreeSet<String>,
    /// The buckets that have got their lifecycle rules back, which may expire what was restored.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub with_lifecycle_rules: BTreeSet<String>,
    /// What the image has lost, and the cluster therefore lacks.
    #[serde(skip_serializing_if = "Missing::is_empty")]
    pub missing: Missing,
}

/// Loads an image. What an earlier load has left unfinished is gone on from.
/// What is unreadable is left out, and [listed](Loaded::missing).
///
/// # Errors
/// When the target has data in its place, the image cannot be read, or the cluster does not answer.
pub async fn load(
    target: &Cluster,
    source: &dyn Source,
    options: &LoadOptions,
) -> Result<Loaded, ImageError> {
    source.manifest().check()?;
    let before = Image::look(target).await?;
    if before.condition().is_standby {
        return refused(
            "the cluster is a standby; restore at its primary, or into another cluster",
        );
    }
    if before.condition().unfinished.is_some()
        && !matches!(options.selection, Selection::Everything)
    {
        return refused(REASON);
    }
    let restore = Restore {
        target,
        source,
        copier: Copier::new(target),
        damage: Damage::default(),
        bump: options.bump_revision,
    };
    let work = async {
        match &options.selection {
            Selection::Everything => restore.everything(before).await,
            Selection::Keyspace { name, to, at } => {
                restore.keyspace(before, name, to.as_deref(), *at).await
            }
            Selection::Files { bucket, folder, to, keys } => {
                restore.files(before, bucket, folder, to.as_deref().unwrap_or(bucket), keys).await
            }
        }
    };
    let loaded = restore.copier.keeping(work).await?;
    let mut missing = source.uncopied().await?;
    match &options.selection {
        Selection::Everything => {}
        // It would have been refused.
        Selection::Keyspace { .. } => missing = Missing::default(),
        Selection::Files { bucket, folder, .. } => {
            let path = format!("/{bucket}/{folder}");
            missing.retain(|name| is_within(name, &path));
        }
    }
    missing.append(restore.damage.take_gaps().missing);
    let mut with_lifecycle_rules = BTreeSet::new();
    for bucket in &source.manifest().buckets {
        if options.selection.keeps_name_of(&bucket.name)
            && has_lifecycle_rules(source, &bucket.name).await
        {
            with_lifecycle_rules.insert(bucket.name.clone());
        }
    }
    Ok(Loaded { bytes: restore.copier.bytes(), missing, with_lifecycle_rules, ..loaded })
}

/// Gives back the room of the buckets that loads of [files](Selection::Files) have left unfinished. Says how many
/// there were.
///
/// # Errors
/// When the cluster takes no writes, or does not answer.
pub async fn discard_unfinished(target: &Cluster) -> Result<u64, ImageError> {
    let (image, copier) = (Image::look(target).await?, Copier::new(target));
    let mut loader = Loader::claim(target).await?.of_hidden_buckets();
    let damage = &Damage::default();
    let plan = Plan { damage, source: &image, target: &image, copier: &copier, reason: REASON };
    let mut count = 0;
    for bucket in &image.manifest().buckets {
        if bucket.name.starts_with(HIDDEN) {
            plan.drop_bucket(&bucket.name, &mut loader).await?;
            count += 1;
        }
    }
    image.release().await;
    Ok(count)
}

fn refused<T>(reason: impl Into<String>) -> Result<T, ImageError> {
    Err(ImageError::Refused(reason.into()))
}

fn lacks(part: Part) -> ImageError {
    ImageError::Refused(format!("the backup lacks {part}"))
}

struct Restore<'a> {
    target: &'a Cluster,
    source: &'a dyn Source,
    copier: Copier,
    damage: Damage,
    bump: Option<u64>,
}

impl Restore<'_> {
    fn plan<'a>(&'a self, target: &'a Image) -> Plan<'a> {
        Plan {
            source: self.source,
            target,
            copier: &self.copier,
            damage: &self.damage,
            reason: REASON,
        }
    }

    /// A loader, unless the target is closed for a standby's sake: the end of the restore would open it.
    async fn claim(&self, before: &Image) -> Result<Loader, ImageError> {
        let loader = Loader::claim(self.target).await?;
        // Whoever closes the target notes that before its own claim, so one of the two sees the other.
        let halted = self.target.system().range(RangeRequest::key(schema::HALTED.key)).await?;
        if halted.kvs.is_empty() || before.condition().unfinished.is_some() {
            return Ok(loader);
        }
        refused(
            "the cluster takes no writes, since a standby is further behind than its --lag-max; wait until `onefold \
             standby status` says that it does, or run `onefold standby forget` first",
        )
    }

    /// Reads a part that is loaded whole or not at all: a history with a gap would give wrong values, and records
    /// with a gap wrong rights.
    async fn is_intact(&self, part: Part) -> Result<bool, ImageError> {
        let mut pages = self.source.pages(&part);
        while let Some(page) = pages.next().await {
            if let Err(ImageError::Unreadable(reason)) = page {
                self.damage.note_part(part.to_string(), reason);
                return Ok(false);
            }
            page?;
        }
        Ok(true)
    }

    /// Refuses a keyspace that the image does not have whole, before anything is closed for it.
    async fn check_whole(&self, part: Part) -> Result<(), ImageError> {
        let name = part.to_string();
        let mut lacking = self.source.uncopied().await?;
        if !self.is_intact(part).await? {
            lacking.append(self.damage.take_gaps().missing);
        }
        let Some(MissingItem { reason, .. }) = lacking.items.iter().find(|item| item.name == name)
        else {
            return Ok(());
        };
        refused(format!("the backup lacks {name}: {reason}; take an earlier one with --backup"))
    }

    async fn everything(&self, before: Image) -> Result<Loaded, ImageError> {
        let check = |image: &Image| match (image.condition().unfinished, image.data()) {
            (None, Some(data)) => refused(format!(
                "the cluster has data ({data}); restore into a new cluster, or restore one keyspace or bucket"
            )),
            _ => Ok(()),
        };
        check(&before)?;
        let has_records = self.is_intact(Part::Records).await?;
        let mut wanted = Vec::new();
        for keyspace in &self.source.manifest().keyspaces {
            if self.is_intact(Part::Keyspace(keyspace.name.clone())).await? {
                let mut one = Wanted::same(keyspace);
                one.accounts = self.later_accounts(&keyspace.name, &before).await?;
                wanted.push(one);
            }
        }
        if let Some(by) = self.bump {
            wanted.iter_mut().try_for_each(|it| it.bump(by))?;
        }
        let mut loader = self.claim(&before).await?;
        // Before the cluster is closed, and after the claim: only then is a new cluster sure to have its level.
        let claimed = Image::look(self.target).await?;
        let fits = self.source.manifest().check_target(claimed.manifest());
        // Administrators cannot be removed once the cluster is closed, which this error may ask for.
        let decided = kept_records(self.source, &claimed, false, None).await;
        claimed.release().await;
        fits?;
        if has_records {
            decided?;
        }
        loader.close(REASON).await?;
        let closed = Image::look(self.target).await?;
        if let Err(error) = check(&closed) {
            loader.open().await?;
            return Err(error);
        }
        // Once it has begun to open, clients may have written.
        if closed.condition().unfinished != Some(Unfinished::Opening) {
            loader.apply(Step::txn(vec![Unfinished::note(Some(Unfinished::Restore))])).await?;
            let plan = self.plan(&closed);
            plan.all(&wanted, &Alike::NOTHING, true, &mut loader).await?;
            let mut access_taken = None;
            if has_records {
                access_taken = Some(self.load_records(&closed, &mut loader).await?);
            }
            let &Manifest { cluster, taken, .. } = self.source.manifest();
            let missing = plan.damage.missing_count();
            let origin = Origin::note(Some(Origin { cluster, taken, missing, access_taken }));
            loader
                .apply(Step::txn(vec![origin, Unfinished::note(Some(Unfinished::Opening))]))
                .await?;
        }
        let filled = Image::look(self.target).await?;
        let buckets = filled.manifest().buckets.clone();
        let mut removed_keys = BTreeSet::new();
        if has_records {
            let restored = records::read(&filled).await?;
            removed_keys = revocations::removed_keys(&records::read(self.source).await?, &restored);
        }
        filled.release().await;
        loader.open().await?;
        let done = TxnRequest { success: vec![Unfinished::note(None)], ..TxnRequest::default() };
        self.target.system().txn(done).await?;
        closed.release().await;
        Ok(Loaded {
            with_later_users: with_later_users(&wanted),
            keyspaces: wanted
                .into_iter()
                .map(|it| (it.keyspace.name, it.keyspace.head.revision))
                .collect(),
            buckets: buckets.len() as u64,
            files: buckets.iter().map(|bucket| bucket.files).sum(),
            removed_keys,
            ..Loaded::default()
        })
    }

    /// Says of what time the users and access keys are that the target then has from the source's cluster.
    async fn load_records(
        &self,
        closed: &Image,
        loader: &mut Loader,
    ) -> Result<Timestamp, ImageError> {
        let image = self.source.manifest();
        let own = kept_records(self.source, closed, false, None).await?;
        let inherited = closed.origin().await?.and_then(|origin| origin.access_since(image));
        let is_past = inherited.is_some() || closed.has_in_its_past(image).await?;
        let load = if is_past { RecordLoad::RestoreOfOwnPast } else { RecordLoad::Restore };
        self.plan(closed).records(&own, load, loader).await?;
        Ok(inherited.unwrap_or(image.taken))
    }

    async fn keyspace(
        &self,
        before: Image,
        from: &str,
        to: Option<&str>,
        at: Option<At>,
    ) -> Result<Loaded, ImageError> {
        let (mut wanted, as_of) = rewound(self.source.manifest(), from, at)?;
        wanted.accounts = self.later_accounts(from, &before).await?;
        let name = to.unwrap_or(from);
        if let Some(by) = self.bump {
            wanted.bump(by)?;
        }
        if name != from {
            (wanted.keyspace.name, wanted.keyspace.port) = (name.to_owned(), None);
        }
        if name == DEFAULT_KEYSPACE {
            wanted.keyspace.limits = KeyspaceLimits::default();
        }
        let check = |image: &Image| match image.manifest().keyspace(name) {
            Some(it) if !is_blank(&it.head) && !it.head.is_copy => refused(format!(
                "the keyspace {name:?} has data; restore under another name, with --to"
            )),
            _ => Ok(()),
        };
        check(&before)?;
        self.check_whole(Part::Keyspace(from.to_owned())).await?;
        let mut loader = self.claim(&before).await?;
        let new = NewKeyspace {
            name: name.to_owned(),
            port: wanted.keyspace.port,
            limits: wanted.keyspace.limits,
        };
        loader.apply(Step::Keyspace(new)).await?;
        loader.apply(Step::close(name, REASON)).await?;
        let closed = Image::look(self.target).await?;
        let checked = check(&closed);
        if checked.is_ok() {
            self.choose_replicas(from, name).await?;
            self.plan(&closed).begin_keyspace(&wanted, &mut loader).await?;
            self.plan(&closed).fill_keyspace(&wanted, &mut loader).await?;
        }
        loader.apply(Step::open(name)).await?;
        closed.release().await;
        let keyspaces = [(name.to_owned(), wanted.keyspace.head.revision)].into();
        let with_later_users = with_later_users(&[wanted]);
        checked.map(|()| Loaded { keyspaces, with_later_users, as_of, ..Loaded::default() })
    }

    async fn later_accounts(
        &self,
        keyspace: &str,
        target: &Image,
    ) -> Result<Option<etcd_users::Accounts>, ImageError> {
        etcd_users::later_than(self.source.manifest(), keyspace, self.target, target).await
    }

    /// Gives the keyspace `name` the number of replicas that `from` had, unless one was chosen for it here.
    async fn choose_replicas(&self, from: &str, name: &str) -> Result<(), ImageError> {
        if name == DEFAULT_KEYSPACE {
            return Ok(());
        }
        let mut carried = match records::read(self.source).await {
            Ok(carried) => carried,
            // Damage to another part of the backup must not keep the keys from coming back.
            Err(error) => {
                tracing::error!(
                    "the keyspace {name:?} gets the default number of replicas: {error}"
                );
                return Ok(());
            }
        };
        let chosen = carried.remove(format!("{}{from}", schema::REPLICA_COUNTS.prefix).as_bytes());
        let Some(count) = chosen else { return Ok(()) };
        let key = format!("{}{name}", schema::REPLICA_COUNTS.prefix);
        let compare = vec![Compare::absent(key.clone())];
        let success = vec![Operation::Put(PutRequest::new(key, count))];
        self.target.system().txn(TxnRequest { compare, success, failure: Vec::new() }).await?;
        Ok(())
    }

    async fn files(
        &self,
        before: Image,
        from: &str,
        folder: &str,
        name: &str,
        keys: &[String],
    ) -> Result<Loaded, ImageError> {
        let manifest = self.source.manifest();
        let bucket = manifest.bucket(from).ok_or_else(|| lacks(Part::Bucket(from.to_owned())))?;
        onefold_files::validate_bucket_name(name).or_else(|error| refused(error.to_string()))?;
        if before.manifest().bucket(name).is_some() {
            return refused(format!(
                "the bucket {name:?} exists; restore under another name, with --to"
            ));
        }
        named_keys::restore_for_files(self.source, (from, folder), keys, self.target, &before)
            .await?;
        // Two loads of different things never share a bucket.
        let what = format!("{} {} {from} {folder}", manifest.cluster, manifest.taken);
        let begin = format!("{HIDDEN}{name}{HIDDEN}");
        let hidden = format!("{begin}{:016x}", xxhash_rust::xxh3::xxh3_64(what.as_bytes()));
        let (plan, mut loader) =
            (self.plan(&before), Loader::claim(self.target).await?.of_hidden_buckets());
        for other in &before.manifest().buckets {
            if other.name.starts_with(&begin) && other.name != hidden {
                plan.drop_bucket(&other.name, &mut loader).await?;
            }
        }
        plan.numbers(&mut loader).await?;
        plan.bucket(bucket, folder, &hidden, None, &mut loader).await?;
        let after = Image::look(self.target).await?;
        let files = after.manifest().bucket(&hidden).map_or(0, |it| it.files);
        if files == 0 && !folder.is_empty() {
            self.plan(&after).drop_bucket(&hidden, &mut loader).await?;
            if let Some(MissingItem { name, reason }) =
                self.damage.take_gaps().missing.items.first()
            {
                return refused(format!(
                    "the backup has lost {name}: {reason}; try an earlier one with --backup"
                ));
            }
            return refused(format!("the backup has no file in {folder:?} of the bucket {from:?}"));
        }
        loader.apply(Step::Files(vec![FilesStep::Reveal(hidden, name.to_owned())])).await?;
        futures::join!(before.release(), after.release());
        Ok(Loaded { buckets: 1, files, ..Loaded::default() })
    }
}

fn with_later_users(keyspaces: &[Wanted]) -> BTreeSet<String> {
    let found = keyspaces.iter().filter(|wanted| wanted.accounts.is_some());
    found.map(|wanted| wanted.keyspace.name.clone()).collect()
}

/// A keyspace of an image as it was at some point, and the time of the note by which a moment was found.
fn rewound(
    manifest: &Manifest,
    name: &str,
    at: Option<At>,
) -> Result<(Wanted, Option<Timestamp>), ImageError> {
    let keyspace = manifest.keyspace(name).ok_or_else(|| lacks(Part::Keyspace(name.to_owned())))?;
    let mut wanted = Wanted::same(keyspace);
    match at {
        Some(At::Revision(revision)) => wanted.rewind(revision)?,
        Some(At::Moment(moment)) if moment < manifest.taken => {
            let Some((noted, revision)) =
                keyspace.head.times.iter().rfind(|(time, _)| *time <= moment)
            else {
                return refused(format!(
                    "the backup does not know at which revision {name:?} was then; name a revision, or use an \
                     earlier backup"
                ));
            };
            wanted.rewind(*revision)?;
            return Ok((wanted, Some(*noted)));
        }
        Some(At::Moment(_)) | None => {}
    }
    Ok((wanted, None))
}
