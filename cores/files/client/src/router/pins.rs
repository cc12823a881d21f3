//! Pins between the root and the other groups.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use futures_util::future::try_join_all;
use onefold_files_api::FilesError;
use onefold_files_layout::ChunkRecord;
use onefold_files_namespace::{
    COMMAND_CHUNKS_MAX, Command, Declined, GroupCommand, Lookup, Pin, ROOT, Reply,
};
use onefold_types::{ChunkId, GroupId, SessionTag};

use super::{Router, Setback, Step};

/// How often the chunks of one command are pinned. A pin is in vain only if the group gives up a later one before
/// it is entered.
const PINS_MAX: usize = 4;

/// Records of chunks in one group, each with the groups that have pinned it.
type PinnedChunks = BTreeMap<ChunkId, (ChunkRecord, Vec<GroupId>)>;

impl Router<'_> {
    /// Has a group carry out a command, and pins its chunks if the group asks for that.
    pub(super) async fn send(
        self,
        group: GroupId,
        command: &Command,
        tag: Option<SessionTag>,
    ) -> Step<Reply> {
        // All attempts have one name. A group does not remember what it has declined, so a delayed copy of an
        // attempt with a name of its own would be carried out as well, behind later commands.
        let (tag, _guard) = tag.map_or_else(|| self.0.fresh_tag(), |tag| (tag, Box::new(())));
        for attempt in 0..PINS_MAX {
            let answer = self.0.propose(group, command, tag).await;
            match answer.map_err(|error| if attempt > 0 { in_doubt(error) } else { error })? {
                Reply::Declined(Declined::Unpinned) => {
                    if let Err(error) = Box::pin(self.pin(group, command.chunks())).await {
                        // Under the command's name, so that no delayed copy of it is carried out.
                        let refuse =
                            GroupCommand::Refuse { bucket: None, error: not_carried_out(error) };
                        return Ok(self.0.propose(group, &refuse.into(), tag).await?);
                    }
                }
                Reply::Declined(why) => return Err(Setback::Declined(why)),
                reply => return Ok(reply),
            }
        }
        Err(Setback::Declined(Declined::Unpinned))
    }

    pub(super) async fn pin(
        self,
        group: GroupId,
        chunks: Vec<(ChunkId, u64)>,
    ) -> Result<(), FilesError> {
        let propose = |group, command: GroupCommand| async move {
            let (tag, _guard) = self.0.fresh_tag();
            self.0.propose(group, &command.into(), tag).await
        };
        for chunks in chunks.chunks(COMMAND_CHUNKS_MAX) {
            let pin = GroupCommand::Pin { group, chunks: chunks.to_vec() };
            let pins = match propose(ROOT, pin).await? {
                Reply::Pinned(pins) => pins,
                other => return Err(other.unexpected()),
            };
            propose(group, GroupCommand::EnterPins(pins)).await?;
        }
        Ok(())
    }

    /// Closes the open pins of a chunk that is being sealed; answers the end of the last byte that their groups
    /// refer to.
    ///
    /// # Errors
    /// When one of the groups does not answer.
    pub async fn close_pins(self, pins: Vec<Pin>) -> Result<u64, FilesError> {
        let close = |Pin { chunk, group, number, .. }| async move {
            let end = self.number(group, GroupCommand::ClosePin { chunk, number }).await?;
            self.step(ROOT, GroupCommand::BoundPin { chunk, group, end }).await?;
            Ok::<_, FilesError>(end)
        };
        Ok(try_join_all(pins.into_iter().map(close)).await?.into_iter().max().unwrap_or_default())
    }

    /// Has a group carry out a command that gives up pins, and tells the root; answers how many these were. If the
    /// root does not hear it, the [`Auditor`](super::Auditor) finds them.
    pub(super) async fn unpin(
        self,
        group: GroupId,
        command: &Command,
    ) -> Result<usize, FilesError> {
        let pins = match self.run_in(group, command, None).await? {
            Reply::Unpinned(pins) => pins,
            other => return Err(other.unexpected()),
        };
        let count = pins.len();
        if count > 0 {
            self.step(ROOT, GroupCommand::Unpin { group, pins }).await?;
        }
        Ok(count)
    }

    /// The records of chunks in a group.
    ///
    /// # Errors
    /// When the group does not answer.
    pub async fn chunks(
        self,
        group: GroupId,
        chunks: &[ChunkId],
    ) -> Result<PinnedChunks, FilesError> {
        let mut found = PinnedChunks::new();
        for chunks in chunks.chunks(COMMAND_CHUNKS_MAX) {
            found.append(&mut self.read(group, Lookup::Chunks(chunks.to_vec())).await?);
        }
        Ok(found)
    }

    /// The chunks among these that a group has pinned, each with the end of the last byte that it refers to.
    ///
    /// # Errors
    /// When the group does not answer soon.
    pub async fn referenced_ends(
        self,
        group: GroupId,
        chunks: &[ChunkId],
    ) -> Result<Vec<(ChunkId, u64)>, FilesError> {
        let pinned = self.glance(group, self.chunks(group, chunks)).await?;
        Ok(pinned.into_iter().map(|(chunk, (record, _))| (chunk, record.committed_end)).collect())
    }

    /// The root's records of the chunks, with the bytes that all groups together refer to.
    ///
    /// # Errors
    /// When a group that has pinned one does not answer.
    pub async fn chunks_of_all(
        self,
        chunks: &[ChunkId],
    ) -> Result<BTreeMap<ChunkId, ChunkRecord>, FilesError> {
        let mut records = self.chunks(ROOT, chunks).await?;
        let mut pinned = BTreeMap::<GroupId, Vec<ChunkId>>::new();
        for (chunk, (_, groups)) in &records {
            groups.iter().for_each(|group| pinned.entry(*group).or_default().push(*chunk));
        }
        for (group, chunks) in pinned {
            for (chunk, (theirs, _)) in self.chunks(group, &chunks).await? {
                records
                    .entry(chunk)
                    .and_modify(|(all, _)| all.referenced_bytes += theirs.referenced_bytes);
            }
        }
        Ok(records.into_iter().map(|(chunk, (record, _))| (chunk, record)).collect())
    }
}

/// A step before a command has failed: whatever became of the step, the command was not carried out.
pub(super) fn not_carried_out(error: FilesError) -> FilesError {
    match error {
        FilesError::Unknown { reason } => FilesError::Unavailable { reason },
        error => error,
    }
}

/// A command has failed after it was declined. That left its name unused, and a copy of it may be on its way.
pub(super) fn in_doubt(error: FilesError) -> FilesError {
    match error {
        FilesError::Unavailable { reason } | FilesError::Overloaded { reason } => {
            FilesError::Unknown { reason }
        }
        error => error,
    }
}
