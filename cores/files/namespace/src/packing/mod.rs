//! Moving the bytes of cold small files from their rows into chunks (`docs/decisions/0095-packed-files.md`).
//!
//! A bucket is packed in passes. Each begins by marking the journal's end, waits until all that was written before the
//! mark is cold, and then looks at the files that the journal names up to there. The first pass lists the bucket
//! instead, and so does one that finds a gap.

mod batch;

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use onefold_files_api::Totals;
use onefold_files_api::content::Content;
use onefold_files_api::journal::ChangeCursor;
use onefold_files_api::limits::INLINE_BYTES_MAX;
use onefold_table_core::{TableError, View};
use onefold_types::Timestamp;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

pub use self::batch::PackBatch;
use crate::command::Reply;
use crate::files::invalid;
use crate::journal::Head;
use crate::keys;
use crate::packed::{PackedFile, PassProgress, Position};
use crate::records::{BucketId, Entry, FileRecord, decode, encode};
use crate::state::{Applied, Change};
use crate::versions::VersionRecord;

/// The sizes of the files that are packed. A shorter one adds too little to its row to be worth a second read.
pub const PACKED_BYTES: RangeInclusive<u64> = 512..=INLINE_BYTES_MAX as u64;

/// A bucket's present pass.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Pass {
    /// Where the journal ended when the pass began.
    mark: ChangeCursor,
    began: Timestamp,
    position: Position,
}

impl Pass {
    fn read(view: &dyn View, bucket: BucketId) -> Result<Option<Self>, TableError> {
        view.get(&keys::packing(bucket))?.map(|row| decode("packing", &row)).transpose()
    }
}

fn digest(bytes: &[u8]) -> [u8; 32] {
    Sha256::digest(bytes).into()
}

/// Whether all bytes are in the row, and are enough to be packed.
fn is_packable(content: &Content) -> bool {
    content.extents.is_empty() && PACKED_BYTES.contains(&content.size())
}

/// The row of an entry or a version that has a file.
enum FileRow {
    Entry(FileRecord),
    Version(VersionRecord),
}

impl FileRow {
    fn read(view: &dyn View, row: &[u8]) -> Result<Option<Self>, TableError> {
        let Some(value) = view.get(row)? else { return Ok(None) };
        if row.first() == Some(&keys::VERSION_TAG) {
            return Ok(Some(Self::Version(decode("version", &value)?)));
        }
        Ok(match Entry::decode_paged(&value)? {
            Entry::File(file) => Some(Self::Entry(file)),
            Entry::Directory(_) | Entry::Gone => None,
        })
    }

    fn packable_file(&mut self) -> Option<&mut FileRecord> {
        let file = match self {
            Self::Entry(file) => Some(file),
            Self::Version(version) => version.file.as_mut(),
        };
        file.filter(|file| is_packable(&file.content))
    }

    fn encode(self) -> Vec<u8> {
        match self {
            Self::Entry(file) => Entry::File(file).encode(),
            Self::Version(version) => encode(&version),
        }
    }
}

impl Change<'_> {
    /// Changes rows in place, for all snapshots that share them. Nothing that users see changes, so no journal, stamp
    /// or total does. Answers how many of the files still had these bytes, and their size.
    pub(super) fn pack(&mut self, files: Vec<PackedFile>) -> Applied<Reply> {
        let mut packed = Totals::default();
        for PackedFile { row, digest: expected, extents } in files {
            if !matches!(row.first(), Some(&(keys::ENTRY_TAG | keys::VERSION_TAG))) {
                return Err(invalid("only files and their versions are packed").into());
            }
            let Some(mut found) = FileRow::read(&self.table, &row)? else { continue };
            let Some(file) = found.packable_file() else { continue };
            if digest(&file.content.inline) != expected {
                continue;
            }
            let content = Content::in_chunks(extents);
            if content.size() != file.content.size() {
                return Err(invalid("a packed file keeps its size").into());
            }
            self.chunks().reference(&content)?;
            file.content = content;
            packed = packed + file.totals();
            self.table.put(row, found.encode());
        }
        Ok(Reply::Totals(packed))
    }

    pub(super) fn advance_pass(&mut self, bucket: &str, progress: PassProgress) -> Applied<Reply> {
        let id = self.bucket(bucket)?.id;
        let present = Pass::read(&self.table, id)?;
        if present.as_ref().map(|pass| pass.began) != progress.began {
            return Ok(Reply::Done);
        }
        let next = match (present, progress.position) {
            (Some(pass), Some(position)) => Pass { position, ..pass },
            (ended, _) => {
                let head = Head::read(&self.table, id)?.unwrap_or_else(|| self.new_journal());
                head.write(&mut self.table, id);
                let from_mark = ended.map(|pass| Position::Journal(pass.mark, None));
                let position = from_mark.unwrap_or(Position::Listing(None));
                Pass { mark: head.end(), began: self.time, position }
            }
        };
        self.table.put(keys::packing(id), encode(&next));
        Ok(Reply::Done)
    }
}
