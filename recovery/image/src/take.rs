//! The image of a running cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use onefold_files::image::{BucketImage, BucketPlace, HIDDEN};
use onefold_files::journal::ChangeCursor;
use onefold_kv::{DeleteRangeRequest, Operation, PutRequest, RangeRequest, TxnRequest};
use onefold_records::schema;
use onefold_transport::{Class, Method};
use onefold_types::{Feature, GroupId, NodeId, Revision, Timestamp};
use onefold_worker::spawn;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::blob_reader::BlobReader;
use crate::changes::{
    JOURNALED_FILES_MIN, Journals, Positions, SCOPES_BYTES_MAX, Scopes, bytes_of,
};
use crate::methods::{
    CHANGED_ROWS_MAX, Condition, Cursor, GetChanged, GetLineage, GetPositions, GetStamps,
    HeldBucket, Hold, Pages, Read, ReadRequest, ReadScopes, Stamps, Take, Taken,
};
use crate::records::{Unfinished, copied_until, given_up_since, uncopied};
use crate::{
    Blob, Cluster, ImageError, KeyspaceImage, Lineage, Manifest, Missing, Origin, Part, Source,
    Watermarks,
};

/// How often the nodes hear that the image is still needed.
const HOLD_INTERVAL: Duration = Duration::from_secs(15);

/// How long they are told that it is not. They forget it anyway.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);

/// How long the end of a standby's round is waited for, and the pause between two looks.
const ROUND_TIMEOUT: Duration = Duration::from_secs(60);
const ROUND_PAUSE: Duration = Duration::from_millis(300);

/// How long the cluster remembers that an image was backed up: longer than between monthly backups.
const MARK_KEPT_MS: u64 = 40 * 24 * 3_600_000;

/// Most scopes in one request.
const REQUEST_SCOPES_MAX: usize = 1024;

/// An image that a cluster's nodes hold, with the bytes of its files, for as long as this lives.
pub struct Image {
    cluster: Cluster,
    taken: Taken,
    holding: JoinHandle<()>,
    needed: DropGuard,
    blobs: BlobReader,
    marked: Option<Revision>,
    copied_until: Option<Timestamp>,
}

impl Image {
    /// Whether an image shows an earlier state of this cluster, and not one that the cluster was set back from.
    pub(crate) async fn has_in_its_past(&self, earlier: &Manifest) -> Result<bool, ImageError> {
        let own = &self.taken.manifest;
        if own.cluster != earlier.cluster {
            return Ok(false);
        }
        let mark = self.cluster.system().range(RangeRequest::key(mark_key(earlier.taken))).await?;
        let age_ms = own.taken.get().saturating_sub(earlier.taken.get());
        Ok(!mark.kvs.is_empty() || age_ms >= MARK_KEPT_MS)
    }

    /// Takes one. Writes wait meanwhile, for a few round trips within the cluster.
    ///
    /// # Errors
    /// When a group has no leader, or the cluster is half loaded itself.
    pub fn take(cluster: &Cluster) -> BoxFuture<'_, Result<Self, ImageError>> {
        Box::pin(async move {
            let give_up = Instant::now() + ROUND_TIMEOUT;
            loop {
                // Read first, since a later round of a standby is not in the image.
                let copied_until = copied_until(cluster.system()).await;
                let mut image = Self::hold(cluster, cluster.ask::<Take>(&false).await?);
                if image.condition().is_standby {
                    image.copied_until = copied_until?;
                }
                match image.condition().unfinished {
                    None | Some(Unfinished::Opening) => return Ok(image.without_hidden()),
                    Some(Unfinished::Round) if Instant::now() < give_up => {}
                    Some(_) => {
                        let reason = "the cluster is being filled by a restore or as a standby, and is not \
                                  whole; wait until that is done";
                        return Err(ImageError::Refused(reason.to_owned()));
                    }
                }
                image.release().await;
                sleep(ROUND_PAUSE).await;
            }
        })
    }

    /// Takes one whatever the cluster's [condition](Self::condition) is, with its hidden buckets.
    ///
    /// # Errors
    /// When a group has no leader.
    pub fn look(cluster: &Cluster) -> BoxFuture<'_, Result<Self, ImageError>> {
        Box::pin(async move { Ok(Self::hold(cluster, cluster.ask::<Take>(&true).await?)) })
    }

    fn hold(cluster: &Cluster, taken: Taken) -> Self {
        let holders = [&taken.system, &taken.files].into_iter().chain(taken.keyspaces.values());
        let nodes: BTreeSet<NodeId> = holders.map(|(node, _)| *node).collect();
        let (id, nodes, over) = (taken.id, Vec::from_iter(nodes), CancellationToken::new());
        let (needed, asked) = (over.clone().drop_guard(), cluster.clone());
        let holding = spawn(async move {
            let renewing = async {
                loop {
                    sleep(HOLD_INTERVAL).await;
                    if let Err(error) = asked.ask::<Hold>(&(id, nodes.clone(), true)).await {
                        tracing::debug!("an image may be lost: {error}");
                    }
                }
            };
            over.run_until_cancelled(renewing).await;
            let _ = timeout(RELEASE_TIMEOUT, asked.ask::<Hold>(&(id, nodes, false))).await;
        });
        Self {
            cluster: cluster.clone(),
            taken,
            holding,
            needed,
            blobs: BlobReader::default(),
            marked: None,
            copied_until: None,
        }
    }

    /// The same without the buckets that loads have not finished.
    #[must_use]
    pub fn without_hidden(mut self) -> Self {
        self.taken.manifest.buckets.retain(|bucket| !bucket.name.starts_with(HIDDEN));
        self
    }

    /// Has a plan with this image as its target copy these keyspaces whole, whatever their revisions are.
    pub fn forget_histories(&mut self, names: &BTreeSet<String>) {
        for keyspace in &mut self.taken.manifest.keyspaces {
            keyspace.head.is_filling |= names.contains(&keyspace.name);
        }
    }

    /// Notes in the cluster that it was taken, so that later images [know](Source::shares_blobs_with) that they
    /// come after it.
    ///
    /// # Errors
    /// When the cluster does not answer, or refuses.
    pub async fn mark(&mut self) -> Result<(), ImageError> {
        let taken = self.taken.manifest.taken;
        let oldest = Timestamp(taken.get().saturating_sub(MARK_KEPT_MS));
        let outdated = DeleteRangeRequest {
            range_end: mark_key(oldest).into(),
            ..DeleteRangeRequest::key(schema::TAKEN_IMAGES.prefix)
        };
        let success = vec![
            Operation::DeleteRange(outdated),
            Operation::Put(PutRequest::new(mark_key(taken), "")),
        ];
        let request = TxnRequest { compare: Vec::new(), success, failure: Vec::new() };
        self.marked = Some(self.cluster.system().txn(request).await?.header.revision);
        Ok(())
    }

    /// The group of one of its keyspaces.
    pub fn group_of(&self, keyspace: &str) -> Option<GroupId> {
        self.taken.keyspaces.get(keyspace).map(|(_, group)| *group)
    }

    /// How the cluster was.
    pub fn condition(&self) -> Condition {
        self.taken.condition
    }

    /// Tells which buckets are as in another image. Nothing is known of one that is left out, as all are in a
    /// cluster without namespace groups or of an earlier release.
    pub async fn stamps(&self) -> Stamps {
        let asked = self.cluster.ask::<GetStamps>(&(self.taken.id, self.taken.files)).await;
        asked
            .inspect_err(|error| tracing::debug!("all buckets are read: {error}"))
            .unwrap_or_default()
    }

    /// What the cluster has that a load of everything would replace. Users and access keys do not count.
    pub fn data(&self) -> Option<String> {
        let Manifest { keyspaces, buckets, .. } = &self.taken.manifest;
        let keyspace =
            keyspaces.iter().find(|it| it.name != crate::DEFAULT_KEYSPACE || !is_blank(&it.head));
        let keyspace = keyspace.map(|it| Part::Keyspace(it.name.clone()).to_string());
        let bucket = buckets.iter().find(|it| !it.name.starts_with(HIDDEN));
        keyspace
            .or_else(|| bucket.map(|it| Part::Bucket(it.name.clone()).to_string()))
            .or_else(|| self.condition().has_work.then(|| "jobs or services".to_owned()))
    }

    /// Lets go of it, and waits until the nodes have heard that.
    pub async fn release(self) {
        drop(self.needed);
        // It ends by itself.
        let _ = self.holding.await;
    }

    fn held(&self, bucket: &str) -> HeldBucket {
        HeldBucket { image: self.taken.id, holder: self.taken.files, name: bucket.to_owned() }
    }

    async fn next_pages<M: Method<Response = Pages>>(
        &self,
        request: &M::Request,
    ) -> Result<Pages, ImageError> {
        match self.cluster.call::<M>(Class::Bulk, request, Bytes::new()).await {
            Ok((answer, _)) => Ok(answer),
            Err(ImageError::Cluster(reason)) => Err(ImageError::Lost(reason)),
            Err(error) => Err(error),
        }
    }

    /// The scopes of a journal's rows after a position, or why the whole listing is read instead.
    async fn read_journal(
        &self,
        bucket: &BucketImage,
        since: &ChangeCursor,
    ) -> Result<Scopes, String> {
        let mut request = (self.held(&bucket.name), since.clone());
        let mut scopes = Vec::new();
        let mut bytes = 0;
        // Files that are appended to can make more rows than the listing has entries.
        for _ in 0..=bucket.files / CHANGED_ROWS_MAX as u64 {
            let called = self.cluster.call::<GetChanged>(Class::Bulk, &request, Bytes::new()).await;
            let (changed, _) = called.map_err(|error| error.to_string())?;
            let (more, next) = changed.ok_or("its journal has a gap")?;
            bytes += bytes_of(&more);
            scopes.extend(more);
            if bytes > SCOPES_BYTES_MAX || scopes.len() as u64 > bucket.files / 2 {
                break;
            }
            let Some(next) = next else { return Ok(Scopes::new(scopes)) };
            request.1 = next;
        }
        Err("too much of it has changed".to_owned())
    }

    fn read(
        &self,
        part: &Part,
        since: Option<Revision>,
    ) -> BoxStream<'_, Result<Bytes, ImageError>> {
        let holder = match part {
            Part::Records => Some(self.taken.system),
            Part::Keyspace(name) => self.taken.keyspaces.get(name).copied(),
            Part::Bucket(_) => Some(self.taken.files),
        };
        let Some(holder) = holder else {
            return stream::iter([Err(ImageError::Refused(format!("the image lacks {part}")))])
                .boxed();
        };
        let first =
            ReadRequest { id: self.taken.id, holder, part: part.clone(), since, cursor: None };
        let answers = stream::try_unfold(Some(first), move |request| async move {
            let Some(request) = request else { return Ok::<_, ImageError>(None) };
            let answer = self.next_pages::<Read>(&request).await?;
            let next = |cursor: Cursor| ReadRequest { cursor: Some(cursor), ..request };
            Ok(Some((stream::iter(answer.pages).map(Ok), answer.next.map(next))))
        });
        answers.try_flatten().boxed()
    }
}

fn mark_key(taken: Timestamp) -> String {
    format!("{}{:020}", schema::TAKEN_IMAGES.prefix, taken.get())
}

/// Whether nothing was ever written to a keyspace.
pub(crate) fn is_blank(head: &onefold_kv::StoreHead) -> bool {
    head.revision <= Revision(1) && head.digest == 0 && !head.is_filling
}

#[async_trait]
impl Source for Image {
    fn manifest(&self) -> &Manifest {
        &self.taken.manifest
    }

    fn pages(&self, part: &Part) -> BoxStream<'_, Result<Bytes, ImageError>> {
        self.read(part, None)
    }

    fn pages_since(
        &self,
        part: &Part,
        revision: Revision,
    ) -> BoxStream<'_, Result<Bytes, ImageError>> {
        self.read(part, Some(revision))
    }

    fn journals(&self) -> Option<&dyn Journals> {
        Some(self)
    }

    async fn shares_blobs_with(&self, earlier: &Manifest) -> bool {
        let found = self.cluster.system().range(RangeRequest::key(mark_key(earlier.taken))).await;
        found.is_ok_and(|found| !found.kvs.is_empty())
    }

    fn marked(&self) -> Option<Revision> {
        self.marked
    }

    async fn loss_since(
        &self,
        earlier: &Manifest,
        marked: Option<Revision>,
    ) -> Result<Option<String>, ImageError> {
        let system = self.cluster.system();
        let mark = system.range(RangeRequest::key(mark_key(earlier.taken))).await?;
        let found = mark.kvs.first().map(|record| record.mod_revision);
        let Some(marked) = found.or(marked) else { return Ok(None) };
        let revival = system.range(RangeRequest::key(schema::REVIVAL.key)).await?;
        if revival.kvs.iter().any(|notice| notice.mod_revision > marked) {
            return Ok(Some("groups were revived without their majority".to_owned()));
        }
        let age_ms = self.taken.manifest.taken.get().abs_diff(earlier.taken.get());
        if found.is_none() && age_ms < MARK_KEPT_MS {
            return Ok(Some("the cluster was set back to an earlier state".to_owned()));
        }
        given_up_since(system, marked).await
    }

    async fn lineage(&self, earlier: &Watermarks) -> Result<Lineage, ImageError> {
        let (root_holder, _) = self.taken.files;
        let request = (self.taken.id, root_holder, earlier.clone());
        match self.cluster.ask_if_supported::<GetLineage>(&request).await {
            Err(ImageError::Cluster(reason)) => Err(ImageError::Lost(reason)),
            // Every member knows the call at this level, so a rollback must not pass for an old release.
            Ok(None) if self.cluster.has(Feature::PartialImages).await? => {
                Err(ImageError::Lost("a node answered that is no member of the cluster".to_owned()))
            }
            answer => Ok(answer?.unwrap_or_default()),
        }
    }

    async fn origin(&self) -> Result<Option<Origin>, ImageError> {
        Origin::read(self.cluster.system()).await
    }

    fn copied_until(&self) -> Option<Timestamp> {
        self.copied_until
    }

    async fn uncopied(&self) -> Result<Missing, ImageError> {
        let Condition { is_standby, is_closed, .. } = self.condition();
        let mut missing = Missing::default();
        if is_standby {
            missing = uncopied(self.cluster.system()).await?;
        }
        for KeyspaceImage { name, head, .. } in &self.manifest().keyspaces {
            // A restore closes its keyspace before it fills it.
            let awaits_load = head.is_closed && is_blank(head) && !is_closed;
            if head.is_filling || !is_standby && (head.is_copy || awaits_load) {
                let reason = "its restore or import had not ended".to_owned();
                missing.add(Part::Keyspace(name.clone()).to_string(), reason);
            }
        }
        Ok(missing)
    }

    async fn blob(&self, blob: Blob) -> Result<Bytes, ImageError> {
        self.blobs.read(&self.cluster, &self.taken, blob).await
    }
}

#[async_trait]
impl Journals for Image {
    async fn positions(&self) -> Positions {
        let buckets = &self.taken.manifest.buckets;
        if buckets.iter().all(|bucket| bucket.files < JOURNALED_FILES_MIN) {
            return Positions::new();
        }
        let asked = self.cluster.ask::<GetPositions>(&(self.taken.id, self.taken.files)).await;
        asked
            .inspect_err(|error| tracing::debug!("no journal is used: {error}"))
            .unwrap_or_default()
    }

    async fn changed_since(&self, bucket: &BucketImage, since: &ChangeCursor) -> Option<Scopes> {
        let read = self.read_journal(bucket, since).await;
        read.inspect_err(|reason| tracing::debug!("{:?} is read whole: {reason}", bucket.name)).ok()
    }

    fn pages_within<'a>(
        &'a self,
        bucket: &'a str,
        scopes: &'a Scopes,
    ) -> BoxStream<'a, Result<Bytes, ImageError>> {
        let answers = stream::try_unfold(
            (0, None),
            move |(done, from): (usize, Option<BucketPlace>)| async move {
                let Some(batch) = scopes.as_slice()[done..].chunks(REQUEST_SCOPES_MAX).next()
                else {
                    return Ok::<_, ImageError>(None);
                };
                let answer = self
                    .next_pages::<ReadScopes>(&(self.held(bucket), batch.to_vec(), from))
                    .await?;
                let next = match answer.next {
                    Some(Cursor::Bucket(place)) => (done, Some(place)),
                    _ => (done + batch.len(), Some(BucketPlace::Versions)),
                };
                Ok(Some((stream::iter(answer.pages).map(Ok), next)))
            },
        );
        answers.try_flatten().boxed()
    }
}
