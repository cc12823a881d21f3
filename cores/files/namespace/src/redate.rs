//! Giving today's date to garbage and removed files that wrong clocks have dated in the future. Their grace would
//! else begin only on that day, and their space stay taken until then.

use alloc::vec::Vec;

use bytes::Bytes;
use onefold_table_core::{KeyRange, Order, TableError, View};
use onefold_types::{ClusterTime, Timestamp};

use super::chunks::{Chunks, get_chunk};
use super::records::{corrupt, encode};
use super::state::{Applied, Change};
use super::{COMMAND_CHUNKS_MAX, keys, removed};

/// A date that is further ahead than this was not made by the small differences between leaders.
const AHEAD_MS_MAX: u64 = 10 * ClusterTime::TOLERANCE_MS;

/// The rows of one of the lists that are ordered by time.
#[derive(Clone, Copy)]
pub(super) enum Dated {
    Garbage,
    Removed,
}

impl Dated {
    /// The keys of up to `limit` rows that are dated in the future. None before level 4, where replicas of an
    /// older release would not redate them.
    pub(super) fn in_future(
        self,
        view: &dyn View,
        time: ClusterTime,
        limit: usize,
    ) -> Result<Vec<Bytes>, TableError> {
        if !time.is_reversible {
            return Ok(Vec::new());
        }
        let until = match self {
            Self::Garbage => keys::garbage_until,
            Self::Removed => keys::removed_until,
        };
        let (_, start) = until(Timestamp(time.latest().0.saturating_add(AHEAD_MS_MAX)));
        let (_, end) = until(Timestamp(u64::MAX));
        let rows = view.scan(KeyRange::half_open(start, end), Order::Ascending).take(limit);
        rows.map(|row| row.map(|(key, _)| key)).collect()
    }
}

impl Chunks<'_, '_> {
    pub(super) fn redate_garbage(&mut self) -> Applied<()> {
        for row in Dated::Garbage.in_future(self.table, self.cluster_time, COMMAND_CHUNKS_MAX)? {
            let chunk =
                keys::trailing_chunk(&row).ok_or_else(|| corrupt("garbage", "short key"))?;
            let record = get_chunk(self.table, chunk)?;
            let mut record =
                record.ok_or_else(|| corrupt("garbage", "a chunk without a record"))?;
            self.leave_garbage(chunk, &record);
            self.enter_garbage(chunk, &mut record);
            self.put_chunk(chunk, &record);
        }
        Ok(())
    }
}

impl Change<'_> {
    pub(super) fn redate_removed(&mut self) -> Applied<()> {
        for row in Dated::Removed.in_future(&self.table, self.cluster_time, COMMAND_CHUNKS_MAX)? {
            let (since, number) =
                keys::parse_removed(&row).ok_or_else(|| corrupt("removed", "short key"))?;
            let record = removed::get(&self.table, since, number)?;
            self.table.delete(row);
            self.table.put(keys::removed(self.time, number), encode(&record));
            self.table
                .put(keys::removed_name(record.bucket, &record.key, number), encode(&self.time));
        }
        Ok(())
    }
}
