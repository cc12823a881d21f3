//! The catalog of keyspaces, read from the replicas of stopped nodes. Blocks.

use std::collections::BTreeMap;

use onefold_kv::{KeySpan, KeyValue, StoreImage};
use onefold_node_core::catalog::{Catalog, HeldGroups, KeyspaceRecord};
use onefold_node_core::records::Record;
use onefold_table::SpaceView;
use onefold_types::{GroupId, NodeId};

use crate::error::RecoveryError;

/// The catalog in a view of the system group.
pub(crate) fn read_catalog(system: &SpaceView) -> Result<Catalog, RecoveryError> {
    let end = format!("{}\0", KeyspaceRecord::NEXT_KEY);
    let span = KeySpan::Between { start: KeyspaceRecord::PREFIX.into(), end: end.into() };
    let mut catalog = Catalog::default();
    for found in StoreImage(system).currents(&span) {
        let KeyValue { key, value, .. } = found.map_err(RecoveryError::data)?;
        if key == KeyspaceRecord::NEXT_KEY {
            catalog.next = serde_json::from_slice(&value).map_err(RecoveryError::data)?;
        } else {
            let record: KeyspaceRecord =
                serde_json::from_slice(&value).map_err(RecoveryError::data)?;
            catalog.all.insert(record.key(), record);
        }
    }
    Ok(catalog)
}

/// The catalog in the system group's view, and the groups among `views` that it is too old to know.
pub(crate) fn catalog_of_all(
    views: &BTreeMap<GroupId, SpaceView>,
    holder: NodeId,
) -> Result<Catalog, RecoveryError> {
    let mut catalog = read_catalog(&views[&GroupId::SYSTEM])?;
    let voters = views.keys().map(|group| (*group, [holder].into())).collect();
    let adoption =
        HeldGroups { voters, silent: None }.adopt(&catalog).map_err(RecoveryError::data)?;
    for record in adoption.put {
        catalog.all.insert(record.key(), record);
    }
    Ok(catalog)
}
