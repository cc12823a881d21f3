//! A node's side of [`MountClient`](crate::MountClient). It keeps nothing between calls, so any node takes the next.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use onefold_files_client::write::confirm;
use onefold_files_namespace::{Command, Lookup, Query, Reply};
use onefold_replica::Consistency;
use onefold_transport::Router;
use onefold_types::Feature;
use onefold_types::limits::CHUNK_BYTES_MAX;
use tokio::time::timeout;

use super::LocalFiles;
use super::joins::Joins;
use crate::api::FilesError;
use crate::content::{Content, extents_in};
use crate::methods::{
    AskMount, AskMountStale, ChangeMount, EvictMount, ListMounts, MountAnswer, StoreForMount,
};
use crate::mount::{
    CALL_BYTES_MAX, MountCommand, MountId, Mounts, Operation, Outcome, PIECES_MAX, Piece, Question,
    Refusal, Token,
};
use crate::sessions::Once;
use crate::staleness::{STALENESS_MAX, allowing_staleness};

/// A file of up to this size comes with the answer to `open`, if it is read in this time.
const PREFETCHED_BYTES_MAX: u32 = 32 << 10;
const PREFETCH_TIME_MAX: Duration = Duration::from_millis(20);
const MOUNTING: &str = "mounting";

/// They came with the journal, to which their operations report open files.
const EXCLUSIVE_MOUNTS: Feature = Feature::ChangeJournal;

type Answer = Result<MountAnswer, FilesError>;

/// What a node does for mounts.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct MountMetrics {
    /// Those with a lease in the groups that it leads.
    pub mounts: u64,
    /// Their questions to it, since it started.
    pub reads: u64,
    /// Their operations, likewise.
    pub changes: u64,
    /// What it has copied to join short extents, likewise.
    pub joined_bytes: u64,
}

impl LocalFiles {
    /// The mounts of all machines.
    ///
    /// # Errors
    /// When the namespace does not answer.
    pub async fn mounts(&self) -> Result<Mounts, FilesError> {
        if !self.groups().has(Feature::Mounts) {
            return Ok(Mounts::default());
        }
        self.commands.router().mounts().await
    }

    /// What this node does for mounts.
    pub fn mount_metrics(&self) -> MountMetrics {
        let mut mounts = 0;
        for (_, group) in self.groups().led() {
            let now = group.time_or_own_clock().latest();
            let live = Query(&group.view()).mounts(now).unwrap_or_default();
            mounts += live.len() as u64;
        }
        MountMetrics { mounts, ..*self.mount_counts.lock() }
    }
}

/// Cheap to clone.
#[derive(Clone)]
pub(super) struct MountService {
    files: LocalFiles,
    joins: Arc<Joins>,
}

fn invalid(reason: &str) -> FilesError {
    FilesError::Invalid { reason: reason.to_owned() }
}

impl MountService {
    pub(super) fn new(files: LocalFiles) -> Self {
        Self { joins: Joins::new(files.clone()), files }
    }

    fn answer(&self, outcome: Outcome, stored: Content) -> Answer {
        Ok(MountAnswer { outcome, stored, is_leader: self.files.is_best_for_clients() })
    }

    async fn ask(&self, bucket: String, question: Question) -> Answer {
        self.files.mount_counts.lock().reads += 1;
        self.files.groups().require(Feature::Mounts, MOUNTING).await?;
        if question == Question::ExclusiveMount && !self.files.groups().has(EXCLUSIVE_MOUNTS) {
            return self.answer(Outcome::ExclusiveMount(None), Content::default());
        }
        if question == Question::SealedSectors
            && !self.files.groups().confirm(Feature::SealedSectors).await?
        {
            return self.answer(Outcome::Refused(Refusal::Invalid), Content::default());
        }
        let is_for_reading = matches!(question, Question::Open { is_for_writing: false, .. });
        let mut outcome: Box<Outcome> = self
            .files
            .commands
            .look_up(Lookup::Mount(bucket, question), Consistency::Linearizable)
            .await?;
        if let Outcome::Opened { info, content, .. } = &mut *outcome {
            self.files.unwrap_for_client(&mut info.attributes).await?;
            if is_for_reading {
                self.prefetch(content).await;
            }
        }
        self.answer(*outcome, Content::default())
    }

    /// Puts the bytes of a small file into its content, which spares its reader a call.
    async fn prefetch(&self, content: &mut Content) {
        if let [extent] = content.extents[..]
            && content.inline.is_empty()
            && extent.length <= PREFETCHED_BYTES_MAX
            && let Ok(Ok(bytes)) =
                timeout(PREFETCH_TIME_MAX, self.files.reader().read(extent)).await
        {
            *content = Content::inline(bytes);
        }
    }

    async fn store(&self, bucket: &str, bytes: Bytes) -> Result<Content, FilesError> {
        match bytes.len() {
            0 => Ok(Content::default()),
            1..=CALL_BYTES_MAX => self.files.store_for(bucket, bytes).await.map(Content::in_chunks),
            _ => Err(invalid("too many bytes came with one call")),
        }
    }

    /// Gives extents to the pieces that need them, and makes sure that those of the others are still there.
    async fn store_pieces(
        &self,
        bucket: &str,
        pieces: &mut [Piece],
    ) -> Result<Content, FilesError> {
        let earlier = Vec::from_iter(pieces.iter().flat_map(|it| it.extents.iter().copied()));
        if pieces.len() > PIECES_MAX
            || earlier.iter().any(|it| !it.is_zeros() && it.end() > CHUNK_BYTES_MAX)
        {
            return Err(invalid("the write has too many ranges, or one outside of its chunk"));
        }
        let bytes =
            Vec::from_iter(pieces.iter().filter(|it| it.needs_chunk()).map(|it| &it.bytes[..]))
                .concat();
        let (stored, mut end) = (Arc::new(self.store(bucket, bytes.into()).await?), 0);
        for piece in pieces.iter_mut().filter(|it| it.needs_chunk()) {
            piece.extents = extents_in(&stored, end..end + piece.bytes.len() as u64);
            end += piece.bytes.len() as u64;
            if !piece.may_be_inline() {
                piece.bytes.clear();
            }
        }
        confirm(self.files.host(), &earlier).await?;
        Ok(Arc::unwrap_or_clone(stored))
    }

    async fn change(&self, mut command: MountCommand, once: Once) -> Answer {
        self.files.mount_counts.lock().changes += 1;
        self.files.groups().require(Feature::Mounts, MOUNTING).await?;
        if command.operation.is_of_exclusive_mount() {
            self.files.groups().require(EXCLUSIVE_MOUNTS, "an exclusive mount").await?;
        }
        if !self.files.groups().has(Feature::ChangeJournal) {
            let Some(former) = command.operation.into_former() else {
                return self.answer(Outcome::Done, Content::default());
            };
            command.operation = former;
        }
        if let Operation::Evict(_) = command.operation {
            return Err(invalid("an eviction has a call of its own"));
        }
        let mut stored = Content::default();
        let mut edited = None;
        if let Some((key, edit)) = command.operation.edit_mut() {
            self.files.wrap_for_mount((&command.bucket, &key), edit).await?;
            stored = self.store_pieces(&command.bucket, &mut edit.pieces).await?;
            edited = Some(key);
        }
        let command = Command::Mount(command.into());
        let (reply, Command::Mount(command)) =
            (self.files.commands.run_once(&command, once).await?, command)
        else {
            unreachable!("it was made just now")
        };
        let Reply::Mount(outcome) = reply else { return Err(reply.unexpected()) };
        match (&command.operation, edited, &*outcome) {
            (operation, Some(key), Outcome::Written { extents, .. }) => {
                self.joins.written(&command.bucket, &key, operation.pieces().len(), *extents).await
            }
            (Operation::Rename { from, to, .. }, _, Outcome::Entered { .. }) => {
                self.joins.renamed(&command.bucket, from.key(), to.key())
            }
            _ => {}
        }
        self.answer(*outcome, stored)
    }

    async fn evict(&self, bucket: String, mount: MountId) -> Result<(), FilesError> {
        let command =
            MountCommand { bucket, token: Token(0), now: 0, operation: Operation::Evict(mount) };
        match self.files.commands.run(&Command::Mount(command.into())).await? {
            Reply::Mount(outcome) if *outcome == Outcome::Done => Ok(()),
            _ => Err(invalid("that mount has ended already")),
        }
    }

    pub(super) fn register(&self, router: &mut Router) {
        router.answer(AskMount, self, async |service, (bucket, question)| {
            Ok(service.ask(bucket, question).await)
        });
        router.answer(AskMountStale, self, async |service, (bucket, question, age)| {
            let age = age.min(STALENESS_MAX);
            Ok(allowing_staleness(age, service.ask(bucket, question)).await)
        });
        router.answer(ChangeMount, self, async |service, (command, once)| {
            Ok(service.change(command, once).await)
        });
        router.answer(EvictMount, self, async |service, (bucket, mount)| {
            Ok(service.evict(bucket, mount).await)
        });
        router.answer(ListMounts, &self.files, async |files, ()| Ok(files.mounts().await));
        let service = self.clone();
        router.call::<StoreForMount, _, _>(move |_, (bucket, _), body| {
            let service = service.clone();
            async move {
                let stored = service.store(&bucket, body).await;
                Ok((stored.and_then(|it| service.answer(Outcome::Done, it)), Bytes::new()))
            }
        });
    }
}
