//! A node's side of [`MountClient`](crate::MountClient). It keeps nothing between calls, so any node takes the next.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use onefold_files_core::host::Host;
use onefold_files_core::write::confirm;
use onefold_replica::Consistency;
use onefold_transport::Router;
use onefold_types::limits::CHUNK_BYTES_MAX;
use parking_lot::Mutex;

use super::LocalFiles;
use crate::api::FilesError;
use crate::content::{PIECES_AHEAD, extents_in, pieces};
use crate::methods::{AskMount, ChangeMount, EvictMount, ListMounts, MountAnswer, StoreForMount};
use crate::mount::{
    CALL_BYTES_MAX, MountCommand, MountId, Operation, Outcome, PIECES_MAX, Piece, Question, Token,
};
use crate::namespace::{Command, Content, Extent, FileRecord, Lookup, Reply, scattered};
use crate::sessions::Once;

/// Files whose extents a node joins at once. Others get their turn with their next write.
const JOINS_MAX: usize = 4;

/// Runs of extents that one command joins.
const RUNS_MAX: usize = 32;

const MOUNTING: &str = "mounting";

type Answer = Result<MountAnswer, FilesError>;

/// Cheap to clone.
#[derive(Clone)]
pub(super) struct MountService {
    files: LocalFiles,
    /// By bucket and key.
    joining: Arc<Mutex<BTreeSet<(String, String)>>>,
}

fn invalid(reason: &str) -> FilesError {
    FilesError::Invalid { reason: reason.to_owned() }
}

impl MountService {
    pub(super) fn new(files: LocalFiles) -> Self {
        Self { files, joining: Arc::default() }
    }

    fn answer(&self, outcome: Outcome, stored: Content) -> Answer {
        Ok(MountAnswer { outcome, stored, is_leader: self.files.is_best_for_clients() })
    }

    async fn ask(&self, bucket: String, question: Question) -> Answer {
        self.files.groups().require_latest(MOUNTING).await?;
        let outcome: Box<Outcome> = self
            .files
            .commands
            .look_up(Lookup::Mount(bucket, question), Consistency::Linearizable)
            .await?;
        self.answer(*outcome, Content::default())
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
        self.files.groups().require_latest(MOUNTING).await?;
        let (stored, written) = match &mut command.operation {
            Operation::Evict(_) => return Err(invalid("an eviction has a call of its own")),
            Operation::Write { file, edit: Some(edit), .. } => (
                self.store_pieces(&command.bucket, &mut edit.pieces).await?,
                Some((command.bucket.clone(), file.key.clone())),
            ),
            _ => Default::default(),
        };
        let outcome =
            match self.files.commands.run_once(&Command::Mount(command.into()), once).await? {
                Reply::Mount(outcome) => *outcome,
                other => return Err(other.unexpected()),
            };
        if let (Outcome::Written { is_scattered: true, .. }, Some(file)) = (&outcome, written) {
            self.join_later(file);
        }
        self.answer(outcome, stored)
    }

    fn join_later(&self, file: (String, String)) {
        let (service, mut joining) = (self.clone(), self.joining.lock());
        if joining.len() < JOINS_MAX && joining.insert(file.clone()) {
            self.files.host().spawn(async move {
                if let Err(error) = service.join(&file.0, &file.1).await {
                    tracing::warn!(%error, "the short extents of a file stay for now");
                }
                service.joining.lock().remove(&file);
            });
        }
    }

    /// Copies the bytes of short extents behind each other. Those that are written over meanwhile stay as they are.
    async fn join(&self, bucket: &str, key: &str) -> Result<(), FilesError> {
        let (commands, reader) = (&self.files.commands, self.files.reader());
        let lookup = Lookup::Row(bucket.to_owned(), key.to_owned());
        let found: Option<(Bytes, FileRecord)> =
            commands.look_up(lookup, Consistency::Linearizable).await?;
        let Some((row, file)) = found else { return Ok(()) };
        for runs in Vec::from_iter(scattered(&file.content.extents)).chunks(RUNS_MAX) {
            let mut moves: Vec<(Extent, Vec<Extent>)> = Vec::new();
            for run in runs {
                let reads = pieces(Content::in_chunks(run.to_vec()).into(), 0..u64::MAX)
                    .1
                    .map(|it| reader.read(it));
                let parts: Vec<Bytes> =
                    futures::stream::iter(reads).buffered(PIECES_AHEAD).try_collect().await?;
                let stored = Arc::new(Content::in_chunks(
                    self.files.store_for(bucket, parts.concat().into()).await?,
                ));
                let mut end = 0;
                for extent in *run {
                    moves.push((*extent, extents_in(&stored, end..end + u64::from(extent.length))));
                    end += u64::from(extent.length);
                }
            }
            // In another group the row has no such extents, or the same bytes.
            let (router, command) =
                (commands.router(), Command::Relocate { row: row.clone(), moves });
            router.run_in(router.group_of(bucket), &command, None).await?;
        }
        Ok(())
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
        router.answer(ChangeMount, self, async |service, (command, once)| {
            Ok(service.change(command, once).await)
        });
        router.answer(EvictMount, self, async |service, (bucket, mount)| {
            Ok(service.evict(bucket, mount).await)
        });
        router.answer(ListMounts, &self.files, async |files, ()| {
            Ok(if files.groups().is_latest() {
                files.commands.router().mounts().await
            } else {
                Ok(Vec::new())
            })
        });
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
