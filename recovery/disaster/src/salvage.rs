//! What is left of a node's damaged log, fitted to its table, and what may be lost. Blocks.

use std::path::Path;
use std::sync::Arc;

use onefold_cipher::Vault;
use onefold_log::{GroupState, Recovered, SalvageOptions, salvage};
use onefold_membership::groups::stored_catalog_groups;
use onefold_node_core::catalog::Catalog;
use onefold_node_core::placement::COMMON_GROUPS;
use onefold_node_core::registry::Formed;
use onefold_replica::{Membership, StoredReplica, fit_to_table};
use onefold_table::{MemoryTable, Table};
use onefold_types::{GroupId, LogIndex, NodeId};

use crate::catalog::read_catalog;
use crate::error::RecoveryError;
use crate::replicas::{lacking_common_group, open_replicas, spec_of};

/// A log that cannot be opened, or does not fit its table.
pub struct DamagedLog<'a> {
    /// The log's folder.
    pub folder: &'a Path,
    /// The node that wrote it.
    pub node: NodeId,
    /// The incarnation of the node's data directory.
    pub owner: u64,
    /// The node's cluster.
    pub formed: &'a Formed,
    /// What decrypts the entries.
    pub vault: &'a Vault,
    /// The node's table, decrypted.
    pub table: &'a Arc<dyn Table>,
}

/// The content of a log from which the groups can be restored.
#[derive(Default)]
pub struct SalvagedLog {
    /// The records of each group.
    pub groups: Recovered,
    /// What is or may be lost, in words for an operator.
    pub losses: Vec<String>,
}

impl DamagedLog<'_> {
    /// Reads what is intact. Does not change the log.
    ///
    /// # Errors
    /// When the log's files or the table cannot be read.
    pub fn salvage(&self) -> Result<SalvagedLog, RecoveryError> {
        let options =
            SalvageOptions { owner: self.owner, has_peers: self.formed.members.len() > 1 };
        let mut found = salvage(self.vault, self.folder, options)?;
        let mut log = SalvagedLog::default();
        let mut uncertain = Vec::new();
        let mut catalog = Catalog::default();
        for group in
            COMMON_GROUPS.into_iter().chain(stored_catalog_groups(self.table, &found.groups)?)
        {
            let mut logged = found.groups.remove(&group).unwrap_or_default();
            let end_in_log = end_of(&logged);
            let lost =
                fit_to_table(self.table, spec_of(group, self.node, self.formed), &mut logged)?;
            if group == GroupId::SYSTEM {
                // It only gives names, so the losses are told even if it cannot be read.
                catalog = self.catalog(&logged).unwrap_or_default();
            }
            let name = catalog.shown_name(group);
            if lost > 0 {
                log.losses
                    .push(format!("the latest writes to {name} are lost ({lost} entries or more)"));
            } else if !found.has_end_of(group) || end_in_log < end_of(&logged) {
                uncertain.push(name);
            }
            log.groups.insert(group, logged);
        }
        if !uncertain.is_empty() {
            log.losses.push(format!(
                "the latest writes to {} may be lost, if the table was not flushed after them",
                uncertain.join(", ")
            ));
        }
        Ok(log)
    }

    /// The catalog by all entries of the system group if the log still has them, and else by the table.
    fn catalog(&self, system: &GroupState) -> Result<Catalog, RecoveryError> {
        let spec = spec_of(GroupId::SYSTEM, self.node, self.formed);
        let logged = Some(system.clone());
        if !has_all_entries(system) {
            return read_catalog(&StoredReplica::open(self.node, self.table, spec, logged)?.view());
        }
        let scratch: Arc<dyn Table> = Arc::new(MemoryTable::new());
        let mut replica = StoredReplica::open(self.node, &scratch, spec, logged)?;
        if !replica.has_state() {
            return Ok(Catalog::default());
        }
        read_catalog(&replica.replay()?)
    }

    /// Why the node must not start from a salvaged log. It may have forgotten votes and acknowledgements, which is safe
    /// only if no other replica has counted on them.
    ///
    /// # Errors
    /// When the replicas cannot be restored from it.
    pub fn obstacle(&self, log: &SalvagedLog) -> Result<Option<String>, RecoveryError> {
        let replicas = open_replicas(self.node, self.formed, log.groups.clone(), self.table)?;
        if let Some(group) = lacking_common_group(&replicas) {
            return Ok(Some(format!("neither its log nor its table has the state of {group}")));
        }
        let alone = Membership::of_voters([self.node]);
        let shared = replicas.iter().find(|(_, replica)| *replica.membership() != alone);
        let Some((&group, _)) = shared else { return Ok(None) };
        let catalog = self.catalog(&log.groups[&GroupId::SYSTEM]).unwrap_or_default();
        Ok(Some(format!("{} has further members", catalog.shown_name(group))))
    }
}

fn end_of(logged: &GroupState) -> Option<LogIndex> {
    let marked = logged.snapshot.as_ref().map(|mark| mark.index);
    logged.entries.last().map(|entry| entry.index).or(marked)
}

/// Whether a log has every entry since its groups began, so that all of the table follows from it.
pub fn is_uncompacted(log: &Recovered) -> bool {
    log.values().all(has_all_entries)
}

/// Whether the log of one group has every entry since that began.
pub(crate) fn has_all_entries(logged: &GroupState) -> bool {
    logged.snapshot.as_ref().is_none_or(|mark| mark.index == LogIndex::ZERO)
}
