//! The groups in the copy of a stopped node's table, which may be damaged. Blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use onefold_data_dir::{ReadOnlyDataDir, decrypted};
use onefold_log::{GroupState, Recovered};
use onefold_membership::groups::stored_catalog_groups;
use onefold_node_core::placement::COMMON_GROUPS;
use onefold_replica::{History, HostError, LogSummary, StoredReplica};
use onefold_table::{FjallTable, KeyRange, Order, SpaceView, Table, TableOptions, View};
use onefold_types::{GroupId, LogIndex, Term, Timestamp};

use crate::error::RecoveryError;
use crate::replicas::spec_of;
use crate::salvage::has_all_entries;

/// A replica with its whole log applied.
pub(crate) struct Replayed {
    pub(crate) position: (Term, LogIndex),
    pub(crate) time: Timestamp,
    pub(crate) summary: LogSummary,
    pub(crate) history: History,
    pub(crate) view: SpaceView,
    /// Whether some of the view cannot be read.
    pub(crate) is_damaged: bool,
}

/// The replicas of a node.
#[derive(Default)]
pub(crate) struct Groups {
    pub(crate) replayed: BTreeMap<GroupId, Replayed>,
    /// The groups whose logs cannot be applied to the damaged table.
    pub(crate) lost: BTreeSet<GroupId>,
}

/// The tables in the copy of a data directory, decrypted.
pub(crate) struct Tables {
    pub(crate) main: Arc<dyn Table>,
    /// Exists if the main one is damaged, and takes the groups that follow from their logs alone.
    spare: Option<Arc<dyn Table>>,
}

impl Tables {
    /// Corrects what checksums allow. A table that stays damaged is not used if all of it `follows_from_log`.
    pub(crate) fn open(
        data_dir: &ReadOnlyDataDir,
        copy: &Path,
        follows_from_log: bool,
    ) -> Result<Self, RecoveryError> {
        let owner = data_dir.incarnation;
        let options = TableOptions { owner, ..TableOptions::default() };
        let open = |path: &Path| {
            FjallTable::open(path, options).map(|table| decrypted(table, &data_dir.vault))
        };
        let path = copy.join("table");
        FjallTable::restore_markers(&path, owner)?;
        FjallTable::correct_flips(&path)?;
        if !FjallTable::verify(&path, owner).is_err_and(|error| error.is_damage()) {
            return Ok(Self { main: open(&path)?, spare: None });
        }
        let empty = open(&copy.join("rebuilt-table"))?;
        if follows_from_log {
            return Ok(Self { main: empty, spare: None });
        }
        Ok(Self { main: open(&path)?, spare: Some(empty) })
    }

    pub(crate) fn is_damaged(&self) -> bool {
        self.spare.is_some()
    }

    /// Applies the log. A salvaged one may end before the table does, so only an intact one replaces that.
    pub(crate) fn replay(
        &self,
        data_dir: &ReadOnlyDataDir,
        mut log: Recovered,
        is_log_intact: bool,
    ) -> Result<Groups, HostError> {
        let mut groups = Groups::default();
        for group in COMMON_GROUPS.into_iter().chain(stored_catalog_groups(&self.main, &log)?) {
            let logged = log.remove(&group);
            let follows_from_log = is_log_intact && logged.as_ref().is_some_and(has_all_entries);
            let table = self.spare.as_ref().filter(|_| follows_from_log).unwrap_or(&self.main);
            match replay_group(data_dir, table, group, logged) {
                Ok(None) => {}
                Ok(Some(mut replayed)) => {
                    replayed.is_damaged = self.is_damaged() && !is_readable(&replayed.view);
                    groups.replayed.insert(group, replayed);
                }
                Err(HostError::Table(error)) if error.is_damage() => {
                    groups.lost.insert(group);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(groups)
    }
}

fn replay_group(
    data_dir: &ReadOnlyDataDir,
    table: &Arc<dyn Table>,
    group: GroupId,
    logged: Option<GroupState>,
) -> Result<Option<Replayed>, HostError> {
    let spec = spec_of(group, data_dir.node, &data_dir.formed);
    let mut replica = StoredReplica::open(data_dir.node, table, spec, logged)?;
    if !replica.has_state() {
        return Ok(None);
    }
    let position = replica.last();
    let time = replica.time();
    let summary = replica.summary();
    let view = replica.replay()?;
    let history = replica.history();
    Ok(Some(Replayed { position, time, summary, history, view, is_damaged: false }))
}

fn is_readable(view: &SpaceView) -> bool {
    view.scan(KeyRange::all(), Order::Ascending).all(|pair| pair.is_ok())
}
