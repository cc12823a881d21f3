//! This node's copy of the access keys, so that no S3 request asks the system keyspace for its key.

use std::collections::BTreeMap;

use bytes::Bytes;
use onefold_kv::KeyValue;
use onefold_records::schema;
use onefold_records::{Consistency, View};
use onefold_types::Revision;

pub(crate) const KEY_PREFIX: &str = schema::ACCESS_KEYS.prefix;

/// The stored records of all access keys, by their keys in the system keyspace.
#[derive(Default)]
pub(crate) struct KeyCache(pub(crate) BTreeMap<Bytes, Bytes>);

impl View for KeyCache {
    /// Objects can be read while the system group has no majority.
    const CONSISTENCY: Consistency = Consistency::Serializable;

    fn decode(_: Revision, records: &[KeyValue]) -> Self {
        Self(records.iter().map(|record| (record.key.clone(), record.value.clone())).collect())
    }
}
