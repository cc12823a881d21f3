//! Keeps the root from giving out a chunk id twice, also after it was rolled back (`docs/decisions/0107-orphans.md`).
//!
//! Each leader skips ahead to a number that follows from the clock and from chance, and the root remembers what was
//! skipped. So two histories use different ids, and a chunk with an id that the root never gave out proves a rollback.

use onefold_files_api::FilesError;
use onefold_files_erasure::FragmentId;
use onefold_table_core::{KeyRange, Order, TableError, View};
use onefold_types::{ChunkId, Timestamp};
use serde::{Deserialize, Serialize};

use crate::records::{decode, encode};
use crate::state::{Applied, Change};
use crate::{Query, keys};

/// The numbers follow the time since 2026 at this rate, which few roots outrun.
const NUMBERS_PER_MS: u64 = 32;
const CLOCK_ORIGIN: Timestamp = Timestamp(1_767_225_600_000);

/// A wrong clock must leave ids that fit into those of fragments. A right one gets here after 69 years.
const CLOCK_NUMBER_MAX: u64 = FragmentId::CHUNK_MAX.0 / 2;

/// No root gets beyond this id, so a file with a greater one says nothing about rollbacks.
const PLAUSIBLE_ID_MAX: u64 = FragmentId::CHUNK_MAX.0 / 4 * 3;

/// Most numbers that are skipped by chance. They keep two histories apart whose clocks were rolled back too.
const RANDOM_SKIP_MAX: u64 = 1 << 24;

/// Numbers that a group skips after a disaster. It may have lost its last commands, and no chunk, version or
/// transfer must get the number of one that another group, a client or a backup still refers to.
const LOST_NUMBERS_MAX: u64 = 1 << 32;

/// What the root knows of numbers that another history may have used. The order of the fields is a format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Numbering {
    /// Whether a chunk has shown that the root was rolled back, and no operator has accepted that.
    pub is_rolled_back: bool,
    /// Whether an operator has accepted the loss of commands, whose numbers the next skip has to pass.
    pub has_lost_commands: bool,
    /// Chunks up to this id may be those of such commands.
    accepted_through: u64,
}

impl Numbering {
    fn read(view: &dyn View) -> Result<Option<Self>, TableError> {
        view.get(keys::NUMBERING)?.map(|row| decode("numbering", &row)).transpose()
    }
}

fn proves_rollback(
    view: &dyn View,
    last_id: u64,
    ChunkId(id): ChunkId,
) -> Result<bool, TableError> {
    let numbering = Numbering::read(view)?.unwrap_or_default();
    if numbering.has_lost_commands || id <= numbering.accepted_through || id > PLAUSIBLE_ID_MAX {
        return Ok(false);
    }
    let later_skips = KeyRange::half_open(keys::skipped(id), keys::skipped(u64::MAX));
    match view.scan(later_skips, Order::Ascending).next() {
        Some(pair) => Ok(decode::<u64>("skipped numbers", &pair?.1)? <= id),
        None => Ok(id > last_id),
    }
}

impl Query<'_> {
    /// The root's numbering; nothing before its first skip, which needs format level 5.
    pub fn numbering(&self) -> Result<Option<Numbering>, FilesError> {
        Ok(Numbering::read(self.0)?)
    }

    /// Whether the root has never given out the id of a chunk that exists, and no accepted loss explains that.
    pub fn proves_rollback(&self, chunk: ChunkId) -> Result<bool, FilesError> {
        Ok(proves_rollback(self.0, self.counters()?.last_id, chunk)?)
    }
}

impl Change<'_> {
    pub(super) fn skip_numbers(&mut self, random: u64) -> Applied<()> {
        let mut numbering = Numbering::read(&self.table)?.unwrap_or_default();
        let elapsed_ms = self.time.0.saturating_sub(CLOCK_ORIGIN.0);
        let by_clock = elapsed_ms.saturating_mul(NUMBERS_PER_MS).min(CLOCK_NUMBER_MAX);
        let mut last = self.counters.last_id.max(by_clock) + random % RANDOM_SKIP_MAX;
        if numbering.has_lost_commands {
            last += LOST_NUMBERS_MAX;
            numbering.has_lost_commands = false;
            numbering.accepted_through = last;
        }
        self.table.put(keys::NUMBERING, encode(&numbering));
        self.skip_through(last)
    }

    fn skip_through(&mut self, last: u64) -> Applied<()> {
        let before = self.counters.last_id;
        if last <= before {
            return Ok(());
        }
        // Skips without a number between them share a row, so the elections of an idle cluster add none.
        let first = match self.table.get(&keys::skipped(before))? {
            Some(row) => decode("skipped numbers", &row)?,
            None => before + 1,
        };
        self.table.delete(keys::skipped(before));
        self.table.put(keys::skipped(last), encode(&first));
        self.counters.last_id = last;
        Ok(())
    }

    /// Passes the numbers of commands that a disaster has taken.
    pub(crate) fn skip_lost_numbers(&mut self) -> Applied<()> {
        self.counters.last_id += LOST_NUMBERS_MAX;
        // Those commands may have followed the clock, and a revival has no time. Its leader's skip has one.
        if let Some(numbering) = Numbering::read(&self.table)? {
            let numbering = Numbering { has_lost_commands: true, ..numbering };
            self.table.put(keys::NUMBERING, encode(&numbering));
        }
        Ok(())
    }

    pub(super) fn note_rollback(&mut self, chunk: ChunkId) -> Applied<()> {
        if !proves_rollback(&self.table, self.counters.last_id, chunk)? {
            return Ok(());
        }
        self.hold_deletions()?;
        self.skip_through(chunk.0 + RANDOM_SKIP_MAX)
    }

    pub(super) fn hold_deletions(&mut self) -> Applied<()> {
        let numbering = Numbering::read(&self.table)?.unwrap_or_default();
        self.table.put(keys::NUMBERING, encode(&Numbering { is_rolled_back: true, ..numbering }));
        Ok(())
    }

    /// Answers whether there was a rollback to accept.
    pub(super) fn accept_rollback(&mut self) -> Applied<bool> {
        let numbering = Numbering::read(&self.table)?.unwrap_or_default();
        if !numbering.is_rolled_back {
            return Ok(false);
        }
        self.table.put(keys::NUMBERING, encode(&Numbering { is_rolled_back: false, ..numbering }));
        // The other groups may be of a later moment than the root, as after a revival.
        self.recover()?;
        Ok(true)
    }
}
