//! Writers of one encrypted file take turns once they have met. Otherwise a long write would lose to each short one.
//!
//! A turn only keeps a file from changing under its holder. Whether sectors fit the file is checked with each write, so
//! nothing is harmed if a turn is lost to a wrong clock, to another file in its slot, or when its bucket moves.

use onefold_files_api::sectors::TURN_MS;
use onefold_table_core::View;
use onefold_types::Timestamp;
use serde::{Deserialize, Serialize};

use super::keys;
use super::posix::hash;
use super::records::{decode, encode};
use super::state::{Applied, Change};

/// Bounds the rows that dead writers leave.
const SLOTS: u64 = 4096;

#[derive(Serialize, Deserialize)]
pub(super) struct Turn {
    /// A hash of its bucket and its key.
    file: u64,
    writer: u64,
    since: Timestamp,
}

impl Change<'_> {
    /// Gives a writer the turn at a file. Says whether it has it, which it has not during another one's.
    pub(super) fn take_turn(&mut self, path: (&str, &str), writer: u64) -> Applied<bool> {
        let file = self.file_hash(path)?;
        let is_free = self.holder(file)?.is_none_or(|holder| holder == writer);
        if is_free {
            self.table
                .put(keys::turn(file % SLOTS), encode(&Turn { file, writer, since: self.time }));
        }
        Ok(is_free)
    }

    /// Is called for each write of sectors, and ends the writer's turn. Says whether it may write.
    pub(super) fn end_turn(&mut self, path: (&str, &str), writer: u64) -> Applied<bool> {
        let file = self.file_hash(path)?;
        let holder = self.holder(file)?;
        if holder == Some(writer) {
            self.table.delete(keys::turn(file % SLOTS));
        }
        Ok(holder.is_none_or(|holder| holder == writer))
    }

    fn file_hash(&self, (bucket, key): (&str, &str)) -> Applied<u64> {
        Ok(hash(self.bucket(bucket)?.id.0, key))
    }

    fn holder(&self, file: u64) -> Applied<Option<u64>> {
        let Some(row) = self.table.get(&keys::turn(file % SLOTS))? else { return Ok(None) };
        let turn: Turn = decode("turn", &row)?;
        let is_current = turn.file == file && self.time.0.abs_diff(turn.since.0) < TURN_MS;
        Ok(is_current.then_some(turn.writer))
    }
}
