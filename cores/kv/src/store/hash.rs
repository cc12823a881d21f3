//! Hashes over what is stored, by which replicas are compared.
//!
//! Each record is hashed for itself and the hashes are added, so that the order in which records are
//! found does not matter and nothing has to be held in memory.

use core::ops::Bound;

use bytes::{BufMut, Bytes, BytesMut};
use onefold_table_core::{KeyRange, Order, TableError, View};
use onefold_types::Revision;
use xxhash_rust::xxh3::xxh3_64;

use super::error::StoreError;
use super::state::State;
use super::versions;
use crate::{HashResponse, HashScope, Header, KeySpan, KeyValue};

/// Hashes what a view holds.
///
/// # Errors
/// When the revision up to which is to be hashed is not readable.
pub(crate) fn hash(
    view: &dyn View,
    state: &State,
    scope: HashScope,
) -> Result<HashResponse, StoreError> {
    let (sum, revision) = match scope {
        HashScope::History(asked) => {
            let until = state.readable(asked)?;
            (readable(view, until)?, until)
        }
        HashScope::Everything => (everything(view)?, state.revision),
    };
    Ok(HashResponse {
        header: Header { revision: state.revision, ..Header::default() },
        hash: folded(sum),
        compacted: state.compacted,
        revision,
    })
}

/// What can be read at a revision, and which one that is. What was superseded before does not count: how
/// much of it a replica has left depends on compaction, and the hash of a revision is not to.
fn readable(view: &dyn View, at: Revision) -> Result<u64, TableError> {
    let mut sum = Sum { total: xxh3_64(&at.get().to_be_bytes()), ..Sum::default() };
    let all = KeySpan::From(Bytes::from_static(&[0]));
    for version in versions::at(view, &all, at) {
        sum.add_version(&version?.whole(view)?);
    }
    Ok(sum.total)
}

fn everything(view: &dyn View) -> Result<u64, TableError> {
    let all = KeyRange { start: Bound::Unbounded, end: Bound::Unbounded };
    let mut sum = Sum::default();
    for pair in view.scan(all, Order::Ascending) {
        let (key, value) = pair?;
        sum.record.put_u64(key.len() as u64);
        sum.record.put_slice(&key);
        sum.record.put_slice(&value);
        sum.add_record();
    }
    Ok(sum.total)
}

/// The sum of the hashes of records.
#[derive(Default)]
struct Sum {
    total: u64,
    record: BytesMut,
}

impl Sum {
    fn add_version(&mut self, kv: &KeyValue) {
        let numbers = [kv.create_revision.get(), kv.mod_revision.get(), kv.version];
        numbers.into_iter().for_each(|number| self.record.put_u64(number));
        self.record.put_i64(kv.lease.0);
        self.record.put_u64(kv.key.len() as u64);
        self.record.put_slice(&kv.key);
        self.record.put_slice(&kv.value);
        self.add_record();
    }

    fn add_record(&mut self) {
        self.total = self.total.wrapping_add(xxh3_64(&self.record));
        self.record.clear();
    }
}

/// Half as many bits, since the API has no more.
fn folded(sum: u64) -> u32 {
    (sum >> 32) as u32 ^ sum as u32
}
