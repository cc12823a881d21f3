//! Gives `onefold-repair` the client certificate with which it asks the other nodes.

use std::path::Path;

use onefold_cipher::Key;
use onefold_data_dir::DataDir;
use onefold_repair::{Repair, RepairOptions};
use onefold_security::{has_sealed_ca, offline_connector};
use onefold_tls::Connector;

use crate::config::NodeError;

/// Repairs the data directory of a node that does not run. `login` is used if the directory holds no
/// certificate authority.
///
/// # Errors
/// When the directory cannot be used, or the others do not have what would be given up.
pub async fn repair(
    login: Option<Connector>,
    path: &Path,
    options: RepairOptions,
    key: Option<&Key>,
) -> Result<Repair, NodeError> {
    let connector = |data_dir: &DataDir| {
        let own = offline_connector(path, data_dir.vault()).map_err(|error| error.to_string())?;
        Ok(own.or_else(|| login.clone()))
    };
    Ok(onefold_repair::repair(path, options, key, &connector).await?)
}

/// A connector to the cluster of a stopped node that is encrypted at rest, if its data directory holds the
/// certificate authority.
///
/// # Errors
/// When the node runs, or the key does not open its directory.
pub fn connector_of_encrypted_data_dir(
    path: &Path,
    key: &Key,
) -> Result<Option<Connector>, NodeError> {
    if !has_sealed_ca(path) {
        return Ok(None);
    }
    let mut data_dir = DataDir::open(path)?;
    data_dir.unlock(Some(key), None)?;
    Ok(offline_connector(path, data_dir.vault())?)
}
