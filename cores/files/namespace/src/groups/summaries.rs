//! Which commands a group may have answered, as the root knows it.
//!
//! A client may repeat a command whose bucket has moved since, so the group that the bucket has left is asked first.
//! That would make the bucket depend on it. But a group carries out nothing on a bucket that has left, so a summary
//! of its sessions that was taken afterwards rules out every command that is not in it.
//!
//! A summary holds for the routes that there were when it was taken. When a bucket moves on, the summaries that held
//! for its route are carried over to the new one, since the bucket has not been in their groups in between.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use bytes::{BufMut, Bytes};
use onefold_files_api::FilesError;
use onefold_replica_core::state::SessionTable;
use onefold_table_core::{TableError, View};
use onefold_types::{GroupId, SessionId, SessionTag};
use serde::{Deserialize, Serialize};

use super::super::keys;
use super::super::query::Query;
use super::super::records::{decode, encode};
use super::super::state::{Applied, Change};
use super::{FORMER_MS, Route};

/// Most sessions in a summary: 512 KiB. A group with more has none, and is asked about every command.
const SESSIONS_MAX: usize = 32 << 10;

/// A session and a sequence, big-endian.
const ENTRY_BYTES: usize = 16;

/// The last answered sequence of each session that a group has seen lately, sorted, so that a search decodes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionSummary(Bytes);

impl SessionSummary {
    pub(crate) fn of(sessions: SessionTable<'_>) -> Result<Option<Self>, TableError> {
        Ok(sessions.last_sequences(FORMER_MS, SESSIONS_MAX)?.map(Self::new))
    }

    pub(crate) fn new(sequences: BTreeMap<SessionId, u64>) -> Self {
        let mut entries = Vec::with_capacity(ENTRY_BYTES * sequences.len());
        for (session, sequence) in sequences {
            entries.put_u64(session.get());
            entries.put_u64(sequence);
        }
        Self(entries.into())
    }
}

/// Whether the entries of a summary have this command, or a later one of its session.
fn has_answered(entries: &[u8], tag: SessionTag) -> bool {
    let (entries, _) = entries.as_chunks::<ENTRY_BYTES>();
    let session = tag.session.get().to_be_bytes();
    let found = entries.binary_search_by(|entry| entry[..8].cmp(&session));
    found.is_ok_and(|place| entries[place][8..] >= tag.sequence.to_be_bytes()[..])
}

/// The greatest generation of a route that the summary of a group holds for.
fn summarized_generation(view: &dyn View, group: GroupId) -> Result<Option<u64>, TableError> {
    let row = view.get(&keys::summary_generation(group))?;
    row.map(|row| decode("summary of sessions", &row)).transpose()
}

/// By group, the greatest generation of a bucket's route that the group's summary was carried over to.
fn carried_generations(
    view: &dyn View,
    bucket: &str,
) -> Result<BTreeMap<GroupId, u64>, TableError> {
    let row = view.get(&keys::carried_summaries(bucket))?;
    row.map_or(Ok(BTreeMap::new()), |row| decode("carried summaries", &row))
}

impl Query<'_> {
    /// Whether a group's summary was taken after the bucket with this route had left it.
    pub fn has_summary(
        &self,
        group: GroupId,
        bucket: &str,
        route: &Route,
    ) -> Result<bool, FilesError> {
        let Some(as_of) = summarized_generation(self.0, group)? else { return Ok(false) };
        if as_of >= route.generation {
            return Ok(true);
        }
        let carried = carried_generations(self.0, bucket)?;
        Ok(carried.get(&group).is_some_and(|generation| *generation >= route.generation))
    }

    /// Those former groups of a bucket's route that may have answered a command of this name.
    pub fn possible_answerers(
        &self,
        bucket: &str,
        route: &Route,
        tag: SessionTag,
    ) -> Result<Vec<GroupId>, FilesError> {
        let mut groups = Vec::new();
        for &(group, _) in &route.former {
            let entries = self.0.get(&keys::summary(group))?.unwrap_or_default();
            if !self.has_summary(group, bucket, route)? || has_answered(&entries, tag) {
                groups.push(group);
            }
        }
        Ok(groups)
    }
}

impl Change<'_> {
    pub(super) fn keep_summary(
        &mut self,
        group: GroupId,
        as_of: u64,
        summary: SessionSummary,
    ) -> Applied<()> {
        if summarized_generation(&self.table, group)? < Some(as_of) {
            self.table.put(keys::summary_generation(group), encode(&as_of));
            self.table.put(keys::summary(group), summary.0);
        }
        Ok(())
    }

    /// Lets the summaries that hold for a bucket's route hold for its next one, which has this generation.
    ///
    /// Writes nothing without a summary, so replicas of release 0.3.0 come to the same rows.
    pub(super) fn carry_summaries(
        &mut self,
        bucket: &str,
        route: &Route,
        generation: u64,
    ) -> Applied<()> {
        let mut carried = carried_generations(&self.table, bucket)?;
        for &(group, _) in &route.former {
            if Query(&self.table).has_summary(group, bucket, route)? {
                carried.insert(group, generation);
            }
        }
        if !carried.is_empty() {
            self.table.put(keys::carried_summaries(bucket), encode(&carried));
        }
        Ok(())
    }

    pub(super) fn drop_carried_summaries(&mut self, bucket: &str) -> Applied<()> {
        if !carried_generations(&self.table, bucket)?.is_empty() {
            self.table.delete(keys::carried_summaries(bucket));
        }
        Ok(())
    }

    pub(super) fn drop_summary(&mut self, group: GroupId) -> Applied<()> {
        if summarized_generation(&self.table, group)?.is_some() {
            self.table.delete(keys::summary_generation(group));
            self.table.delete(keys::summary(group));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_later_commands_and_other_sessions_are_ruled_out() {
        let summary = SessionSummary::new([(SessionId(7), 256), (SessionId(1 << 40), 1)].into());
        let cases =
            [(7, 255, true), (7, 256, true), (7, 257, false), (8, 1, false), (1 << 40, 1, true)];
        for (session, sequence, expected) in cases {
            let tag = SessionTag { session: SessionId(session), sequence, acknowledged_below: 0 };
            assert_eq!(has_answered(&summary.0, tag), expected, "{tag:?}");
        }
    }
}
