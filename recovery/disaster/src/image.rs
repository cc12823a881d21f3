//! The image of a cluster whose nodes are stopped, from their data directories.
//!
//! Each group is as its most up-to-date replica among them has it. That is one moment of the cluster only if
//! these nodes were not behind.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use onefold_admin::KeyspaceState;
use onefold_files::image::{BucketEntry, Slot};
use onefold_files::{Layout, Query, StoredChunks};
use onefold_image::methods::ReadRequest;
use onefold_image::records::Unfinished;
use onefold_image::server::{self, Contents, Head, contents};
use onefold_image::{Blob, ImageError, Lineage, Manifest, Missing, Part, Source, Watermarks};
use onefold_node_core::catalog::KeyspaceRecord;
use onefold_types::{ChunkId, GroupId, NodeId, Revision};
use onefold_worker::try_blocking;
use tokio::task::JoinError;

use crate::error::RecoveryError;
use crate::missing::ShortChunks;
use crate::stopped::StoppedNodes;

/// The keys and sequence numbers of the versions of a bucket that are left out.
type Omitted = BTreeSet<(String, Option<u64>)>;

/// All that some stopped nodes have, without [what they lack](StoppedNodes::missing).
pub struct StoppedImage {
    manifest: Manifest,
    keyspaces: BTreeMap<String, GroupId>,
    omitted: BTreeMap<String, Arc<Omitted>>,
    chunks: Arc<[StoredChunks]>,
    /// The layouts of the chunks that the root has no record of.
    orphans: BTreeMap<ChunkId, Layout>,
    nodes: StoppedNodes,
}

impl StoppedImage {
    /// The image of these nodes. Blocks.
    ///
    /// # Errors
    /// When their data cannot be read, or they were stopped in the middle of a load.
    pub fn of(nodes: StoppedNodes) -> Result<Self, RecoveryError> {
        let mut heads = BTreeMap::new();
        for (group, view) in &nodes.views {
            let mut head = server::head(*group, view, (0, 0)).map_err(RecoveryError::data)?;
            if let Head::System(_, catalog) | Head::LaterSystem(_, catalog, _) = &mut head {
                let held = nodes
                    .catalog
                    .all
                    .values()
                    .filter(|record| nodes.views.contains_key(&record.group));
                let encode = |record| serde_json::to_vec(record).expect("it is plain data").into();
                *catalog = held.map(encode).collect();
            }
            head.retain_buckets(&|bucket| nodes.namespace.buckets.get(bucket) == Some(group));
            heads.insert(*group, head);
        }
        let Contents { mut manifest, keyspaces, condition, .. } =
            contents(nodes.cluster, nodes.newest_entry(), heads).map_err(RecoveryError::data)?;
        if !matches!(condition.unfinished, None | Some(Unfinished::Opening)) {
            return Err(RecoveryError::data(
                "these nodes were stopped while a restore or a standby's round filled them, so their \
                 data is not whole; use the backup or the cluster that they were filled from",
            ));
        }
        let chunks = nodes.chunks();
        let short = ShortChunks::find(&nodes.namespace, &chunks)?;
        let omitted = omit_incomplete(&nodes, &short, &mut manifest)?;
        if nodes.lacks_system {
            // The level is not known, so the files may be of any.
            manifest.format = onefold_image::FORMAT;
        }
        Ok(Self {
            manifest,
            keyspaces,
            omitted,
            chunks: chunks.into(),
            orphans: short.orphans,
            nodes,
        })
    }
}

/// Finds the versions that lack bytes, and takes them out of the manifest's totals. A file's older versions
/// go with its latest one: none of them may pass for it.
fn omit_incomplete(
    nodes: &StoppedNodes,
    short: &ShortChunks,
    manifest: &mut Manifest,
) -> Result<BTreeMap<String, Arc<Omitted>>, RecoveryError> {
    let mut all: BTreeMap<String, Omitted> = BTreeMap::new();
    short.visit(&nodes.namespace, &mut |bucket, version, is_incomplete| {
        let Slot { key, sequence } = &version.slot;
        let lacks_latest = all.get(bucket).is_some_and(|it| it.contains(&(key.clone(), None)));
        if !is_incomplete && !lacks_latest {
            return;
        }
        all.entry(bucket.to_owned()).or_default().insert((key.clone(), *sequence));
        if let Some(totals) = manifest.buckets.iter_mut().find(|it| it.name == bucket) {
            totals.files = totals.files.saturating_sub(version.info.is_some().into());
            let size = version.info.as_ref().map_or(0, |info| info.size);
            totals.bytes = totals.bytes.saturating_sub(size);
        }
    })?;
    Ok(all.into_iter().map(|(bucket, omitted)| (bucket, Arc::new(omitted))).collect())
}

fn is_omitted(omitted: &Omitted, entry: &BucketEntry) -> bool {
    let slot = match entry {
        BucketEntry::Settings(_) => return false,
        BucketEntry::Version(version) => &version.slot,
        BucketEntry::Records(records) => &records.slot,
    };
    omitted.contains(&(slot.key.clone(), slot.sequence))
}

fn unfinished(error: JoinError) -> ImageError {
    ImageError::Source(error.to_string())
}

#[async_trait]
impl Source for StoppedImage {
    fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// The folders may be of any moment.
    async fn shares_blobs_with(&self, _: &Manifest) -> bool {
        false
    }

    async fn loss_since(
        &self,
        _: &Manifest,
        _: Option<Revision>,
    ) -> Result<Option<String>, ImageError> {
        let is_absent = |record: &KeyspaceRecord| {
            record.state == KeyspaceState::Active && !self.nodes.views.contains_key(&record.group)
        };
        let is_partial = !self.omitted.is_empty()
            || !self.nodes.unreadable.is_empty()
            || self.nodes.catalog.all.values().any(is_absent);
        Ok(is_partial.then(|| "a backup from stopped nodes left out what those lacked".to_owned()))
    }

    async fn lineage(&self, earlier: &Watermarks) -> Result<Lineage, ImageError> {
        let mut lineage = Lineage::default();
        for (&group, history) in &self.nodes.histories {
            lineage.add(group, server::describe(&self.nodes.catalog, group), history, earlier);
        }
        Ok(lineage)
    }

    async fn uncopied(&self) -> Result<Missing, ImageError> {
        Ok(self.nodes.unreadable.clone())
    }

    fn pages(&self, part: &Part) -> BoxStream<'_, Result<Bytes, ImageError>> {
        let (group, omitted) = match part {
            Part::Records => (Some(GroupId::SYSTEM), None),
            Part::Keyspace(name) => (self.keyspaces.get(name).copied(), None),
            Part::Bucket(name) => {
                (self.nodes.namespace.buckets.get(name).copied(), self.omitted.get(name))
            }
        };
        let Some(group) = group else {
            let lacking = ImageError::Refused(format!("the image lacks {part}"));
            return stream::iter([Err(lacking)]).boxed();
        };
        let holder = (NodeId::default(), group);
        let first = ReadRequest { id: 0, holder, part: part.clone(), since: None, cursor: None };
        let answers = stream::try_unfold(Some(first), move |request| async move {
            let Some(request) = request else { return Ok::<_, ImageError>(None) };
            let (view, asked) = (self.nodes.views[&group].clone(), request.clone());
            let omitted = omitted.cloned();
            let answer = try_blocking(unfinished, move || {
                let is_wanted =
                    |it: &BucketEntry| omitted.as_ref().is_none_or(|o| !is_omitted(o, it));
                server::pages(&view, asked, &is_wanted)
                    .map_err(|error| ImageError::Source(error.message))
            });
            let answer = answer.await?;
            let next = answer.next.map(|cursor| ReadRequest { cursor: Some(cursor), ..request });
            Ok(Some((stream::iter(answer.pages).map(Ok), next)))
        });
        answers.try_flatten().boxed()
    }

    async fn blob(&self, blob: Blob) -> Result<Bytes, ImageError> {
        let data_dirs = Arc::clone(&self.chunks);
        let (root, piece) =
            (self.nodes.namespace.views[&GroupId::NAMESPACE].clone(), blob.extent());
        let orphan = self.orphans.get(&piece.chunk).cloned();
        let read = move || -> Result<Bytes, String> {
            let layout = Query(&root).layout(piece.chunk).map_err(|error| error.to_string())?;
            let layout =
                layout.or(orphan).ok_or_else(|| format!("there is no chunk {}", piece.chunk))?;
            StoredChunks::read_among(&data_dirs, &layout, piece)
                .map_err(|error| format!("{error}; another node's directory may have these bytes"))
        };
        try_blocking(unfinished, move || read().map_err(ImageError::Unreadable)).await
    }
}
