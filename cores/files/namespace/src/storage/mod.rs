//! How buckets want their bytes kept, and how each chunk is kept (`docs/decisions/0060-erasure-coding.md`).
//!
//! ```text
//! setting of a bucket ─┬─▶ writers allocate chunks with it ─────┬─▶ class of the chunk ─▶ the master recodes it
//!                      └─▶ census of a group's files ─▶ claims ─┘
//! ```
//!
//! A chunk that has copies and is to keep them has none of these rows: it is as earlier releases wrote it.

mod census;
mod changes;
mod chunks;
mod digests;
mod numbering;

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use onefold_files_api::FilesError;
use onefold_files_api::settings::BucketSetting;
use onefold_files_api::storage::Storage;
use onefold_files_layout::{Coding, Wanted};
use onefold_table_core::{KeyRange, Order, TableError, View};
use onefold_types::{ChunkId, ChunkVersion, GroupId, NodeId};
use serde::{Deserialize, Serialize};

pub use self::changes::CensusMark;
pub(super) use self::chunks::{indexed_class, layout_of};
pub use self::digests::DigestState;
pub(super) use self::digests::check_digests;
pub use self::numbering::Numbering;
use super::command::{Command, Reply};
use super::keys;
use super::query::Query;
use super::records::{BucketId, BucketRecord, decode, encode};
use super::state::{Applied, Change};
use super::tree::get_bucket;

/// A command of format level 3 or later. The order of variants and fields is the format of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "fields are described with their variants")]
pub enum StorageCommand {
    /// Root: buckets that are created from now on get `auto`.
    Enable,
    /// Changes a bucket's setting.
    Set { bucket: String, storage: Storage },
    /// Root: a new open chunk for buckets with this setting.
    Allocate { holders: Holders, writer: NodeId, storage: Storage },
    /// Root: as [`Command::FinishSeal`] for a coded chunk, with the checksums of the fragments that took part.
    FinishSeal { chunk: ChunkId, version: ChunkVersion, length: u64, checksums: Vec<Option<u32>> },
    /// Root: what the buckets of a group want for these chunks.
    Claim { group: GroupId, chunks: Vec<(ChunkId, Wanted)> },
    /// Root: these files of a sealed chunk are durable, and take the place of all that it had.
    Switch { chunk: ChunkId, holders: Holders },
    /// Root: a fragment of a sealed chunk is durable on `node`, which becomes its holder if the checksum is right.
    Move { file: ChunkId, node: NodeId, checksum: u32 },
    /// Root: enters up to `limit` further chunks into the digests. Of format level 4.
    BuildDigests { limit: u32 },
    /// Root: these replicas or fragments of `node` are lost, or whole again. Of format level 4.
    SetLost { node: NodeId, files: Vec<ChunkId>, is_lost: bool },
    /// Root: passes the numbers that another history may have given out. This and the rest are of format level 5.
    SkipNumbers { random: u64 },
    /// Root: a node has this chunk. If the root never gave out its id, the root was rolled back.
    NoteRollback { chunk: ChunkId },
    /// Root: what a rollback has taken is given up. Answers 1, or 0 if there was none.
    AcceptRollback,
    /// Root: enters files whose record it has lost.
    Adopt(Adoption),
    /// Root: a watermark has shown that some group of the namespace was rolled back.
    HoldDeletions,
}

/// A chunk as the master has found it on the disks. The order of the fields is the format of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Adoption {
    /// The chunk. The root has no record of it, or one that is not sealed.
    pub chunk: ChunkId,
    /// Where its files are.
    pub holders: Holders,
    /// Its length, if the files are sealed. Otherwise it is entered as open, and sealed like any other.
    pub length: Option<u64>,
    /// The groups that refer to it, each with the end of the last byte that it uses.
    pub pins: Vec<(GroupId, u64)>,
}

/// Where the files of a chunk are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Holders {
    /// Of an open chunk, the primary first.
    Replicas(Vec<NodeId>),
    /// It is coded.
    Fragments(Coding),
}

impl Holders {
    /// The node of each file, and the coding.
    pub fn into_parts(self) -> (Vec<NodeId>, Option<Coding>) {
        match self {
            Self::Replicas(nodes) => (nodes, None),
            Self::Fragments(coding) => (coding.holders(), Some(coding)),
        }
    }
}

impl From<StorageCommand> for Command {
    fn from(command: StorageCommand) -> Self {
        Self::Storage(command)
    }
}

/// What the row of a bucket's setting holds.
enum Stored {
    /// The bucket is older than level 3, and has copies.
    Absent,
    Sound(Storage),
    /// It must not pass for absent: the bucket's data would lose its code, and its group replicas.
    Damaged,
}

impl Stored {
    fn read(view: &dyn View, bucket: BucketId) -> Result<Self, TableError> {
        let Some(value) = view.get(&keys::setting(bucket, BucketSetting::Storage))? else {
            return Ok(Self::Absent);
        };
        Ok(Storage::from_setting(&value).map_or(Self::Damaged, Self::Sound))
    }
}

impl Query<'_> {
    /// Whether a bucket encrypts by default; false if there is none.
    pub fn encrypts(&self, bucket: &str) -> Result<bool, FilesError> {
        let Some(record) = get_bucket(self.0, bucket)? else { return Ok(false) };
        self.encrypts_by_default(record.id)
    }

    fn encrypts_by_default(&self, bucket: BucketId) -> Result<bool, FilesError> {
        Ok(self.0.get(&keys::setting(bucket, BucketSetting::Encryption))?.is_some())
    }

    /// Whether a bucket encrypts by default, and its storage setting.
    pub fn write_settings(&self, bucket: &str) -> Result<(bool, Storage), FilesError> {
        let id = self.bucket_id(bucket)?;
        Ok((self.encrypts_by_default(id)?, self.storage_of(bucket, id)?))
    }

    fn storage_of(&self, bucket: &str, id: BucketId) -> Result<Storage, FilesError> {
        match Stored::read(self.0, id)? {
            Stored::Absent => Ok(Storage::Copies),
            Stored::Sound(storage) => Ok(storage),
            Stored::Damaged => {
                let reason = format!(
                    "the storage setting of the bucket {bucket:?} is damaged; set it anew with \
                     `onefold fs storage`"
                );
                Err(FilesError::Internal { reason })
            }
        }
    }

    /// Names the first bucket of this group whose storage setting is damaged, if there is one.
    pub fn check_storage_settings(&self) -> Result<(), FilesError> {
        for pair in self.0.scan(KeyRange::prefix(&keys::buckets()), Order::Ascending) {
            let (key, row) = pair?;
            let record: BucketRecord = decode("bucket", &row)?;
            self.storage_of(&String::from_utf8_lossy(&key[1..]), record.id)?;
        }
        Ok(())
    }

    /// The parity fragments of the code that a bucket was given; 0 for `auto` and for copies.
    pub(super) fn chosen_parity(&self, bucket: &str, id: BucketId) -> Result<usize, FilesError> {
        match self.storage_of(bucket, id)? {
            Storage::Code(code) => Ok(code.parity()),
            _ => Ok(0),
        }
    }

    /// How often somebody has changed the setting of a bucket in this group.
    pub fn storage_changes(&self) -> Result<u64, FilesError> {
        Ok(changes(self.0)?)
    }
}

fn changes(view: &dyn View) -> Result<u64, TableError> {
    view.get(keys::STORAGE)?.map_or(Ok(0), |row| decode("storage", &row))
}

impl Change<'_> {
    pub(super) fn dispatch_storage(&mut self, command: StorageCommand) -> Applied<Reply> {
        use StorageCommand as C;
        match command {
            C::Enable => self.table.put(keys::STORAGE, encode(&changes(&self.table)?)),
            C::Set { bucket, storage } => {
                self.set_storage(&bucket, storage)?;
                self.table.put(keys::STORAGE, encode(&(changes(&self.table)? + 1)));
            }
            C::Allocate { holders, writer, storage } => {
                return self.chunks().allocate_for(holders, writer, storage.into());
            }
            C::FinishSeal { chunk, version, length, checksums } => {
                return self.chunks().finish_coded_seal(chunk, version, length, checksums);
            }
            C::Claim { group, chunks } => {
                for (chunk, wanted) in chunks {
                    self.chunks().settle_claims(chunk, Some((group, wanted)))?;
                }
            }
            C::Switch { chunk, holders } => return self.chunks().switch(chunk, holders),
            C::Move { file, node, checksum } => {
                return self.chunks().move_fragment(file, node, checksum);
            }
            C::BuildDigests { limit } => return self.chunks().build_digests(limit),
            C::SetLost { node, files, is_lost } => self.chunks().set_lost(node, &files, is_lost)?,
            C::SkipNumbers { random } => self.skip_numbers(random)?,
            C::NoteRollback { chunk } => self.note_rollback(chunk)?,
            C::HoldDeletions => self.hold_deletions()?,
            C::AcceptRollback => return Ok(Reply::Number(self.accept_rollback()?.into())),
            C::Adopt(adoption) => self.chunks().adopt(adoption)?,
        }
        Ok(Reply::Done)
    }

    fn set_storage(&mut self, bucket: &str, storage: Storage) -> Applied<()> {
        let key = keys::setting(self.bucket(bucket)?.id, BucketSetting::Storage);
        self.table.put(key, storage.to_string().into_bytes());
        Ok(())
    }

    /// Whether all replicas are known to be of format level 3. That is so once a bucket was created at that level.
    pub(super) fn is_at_level_3(&self) -> Applied<bool> {
        Ok(self.group != super::ROOT || self.table.get(keys::STORAGE)?.is_some())
    }

    /// Gives a new bucket its setting, once all nodes know of it.
    pub(super) fn set_default_storage(&mut self, bucket: &str) -> Applied<()> {
        match self.table.get(keys::STORAGE)? {
            Some(_) => self.set_storage(bucket, Storage::Auto),
            None => Ok(()),
        }
    }
}
