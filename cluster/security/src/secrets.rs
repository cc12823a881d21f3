//! Secrets that all nodes of a cluster share. The first node that needs one makes it, and it never changes.

use onefold_cipher::Key;
use onefold_kv::Kv;
use onefold_records::Consistency::{Linearizable, Serializable};
use onefold_records::Record;
use onefold_transport::{RemoteCode, RemoteError};

use crate::unavailable;

/// The secret, unless no node has made it yet. It needs no majority if the nearest replica has it.
pub(crate) async fn find(
    system: &dyn Kv,
    record: &Record<String>,
) -> Result<Option<Key>, RemoteError> {
    let mut stored = record.get(system, Serializable).await.map_err(unavailable)?;
    if stored.is_none() {
        stored = record.get(system, Linearizable).await.map_err(unavailable)?;
    }
    let Some(stored) = stored else { return Ok(None) };
    let key = stored.value.and_then(|text| Key::parse(text.as_bytes()));
    key.map(Some).ok_or_else(|| damaged(record))
}

/// The secret, which is made if there is none.
pub(crate) async fn obtain(system: &dyn Kv, record: &Record<String>) -> Result<Key, RemoteError> {
    if let Some(key) = find(system, record).await? {
        return Ok(key);
    }
    record.create(system, &Key::random().reveal()).await.map_err(unavailable)?;
    find(system, record).await?.ok_or_else(|| damaged(record))
}

fn damaged(record: &Record<String>) -> RemoteError {
    RemoteError::new(RemoteCode::Corrupt, format!("the record {:?} is damaged", record.key()))
}
