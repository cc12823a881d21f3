//! Reading and writing records as values of their type.

use std::borrow::Cow;
use std::fmt::{self, Display};

use bytes::Bytes;
use onefold_kv::{
    Compare, DeleteRangeRequest, KeyValue, Kv, KvError, Operation, PutRequest, RangeRequest,
    TxnRequest,
};
use onefold_types::Revision;

use crate::encoding::Encoding;

/// Which state of the system keyspace a read sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consistency {
    /// That of the nearest replica. It needs no majority, and may lag.
    Serializable,
    /// One with every change that was acknowledged. It needs a majority.
    Linearizable,
}

impl Consistency {
    /// The request, with this consistency.
    pub fn of(self, request: RangeRequest) -> RangeRequest {
        RangeRequest { serializable: self == Self::Serializable, ..request }
    }
}

/// A record that exists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored<V> {
    /// The whole key.
    pub key: String,
    /// The revision of its last change.
    pub revision: Revision,
    /// None if the record is damaged. What stands in for it then is its owner's choice.
    pub value: Option<V>,
}

/// The functions of an [`Encoding`], so that the types below need no parameter for it.
struct Codec<V> {
    encode: fn(&V) -> Bytes,
    decode: fn(&[u8]) -> Option<V>,
}

impl<V> Codec<V> {
    const fn of<E: Encoding<V>>() -> Self {
        Self { encode: E::encode, decode: E::decode }
    }

    fn copy(&self) -> Self {
        Self { encode: self.encode, decode: self.decode }
    }

    fn stored(&self, record: &KeyValue) -> Stored<V> {
        Stored {
            key: String::from_utf8_lossy(&record.key).into_owned(),
            revision: record.mod_revision,
            value: (self.decode)(&record.value),
        }
    }
}

/// The records under a prefix of the [schema](crate::schema).
pub struct Table<V> {
    prefix: Cow<'static, str>,
    codec: Codec<V>,
}

impl<V> Table<V> {
    pub(crate) const fn new<E: Encoding<V>>(prefix: &'static str) -> Self {
        Self { prefix: Cow::Borrowed(prefix), codec: Codec::of::<E>() }
    }

    /// What all keys begin with.
    pub fn prefix(&self) -> &str {
        &self.prefix
    }

    /// The record of this name.
    pub fn record(&self, name: impl Display) -> Record<V> {
        Record { key: format!("{}{name}", self.prefix).into(), codec: self.codec.copy() }
    }

    /// The records whose names begin with `folder` and a slash.
    pub fn within(&self, folder: impl Display) -> Self {
        Self { prefix: format!("{}{folder}/", self.prefix).into(), codec: self.codec.copy() }
    }

    /// The name of one of its records.
    pub fn name_of<'a>(&self, stored: &'a Stored<V>) -> &'a str {
        stored.key.strip_prefix(self.prefix()).unwrap_or(&stored.key)
    }

    /// All records, in the order of their keys.
    ///
    /// # Errors
    /// When the system keyspace does not answer.
    pub async fn list(
        &self,
        system: &dyn Kv,
        consistency: Consistency,
    ) -> Result<Vec<Stored<V>>, KvError> {
        let request = consistency.of(RangeRequest::prefix(self.prefix().to_owned()));
        let found = system.range(request).await?;
        Ok(found.kvs.iter().map(|record| self.codec.stored(record)).collect())
    }

    /// The values of all records that are not damaged.
    ///
    /// # Errors
    /// When the system keyspace does not answer.
    pub async fn values(
        &self,
        system: &dyn Kv,
        consistency: Consistency,
    ) -> Result<Vec<V>, KvError> {
        let all = self.list(system, consistency).await?;
        Ok(all.into_iter().filter_map(|stored| stored.value).collect())
    }

    /// Removes all records, and answers whether there were any.
    ///
    /// # Errors
    /// When the system keyspace does not answer.
    pub async fn clear(&self, system: &dyn Kv) -> Result<bool, KvError> {
        let request = DeleteRangeRequest::prefix(self.prefix().to_owned());
        Ok(system.delete_range(request).await?.deleted > 0)
    }
}

/// One key of the [schema](crate::schema), or of a [`Table`].
pub struct Record<V> {
    key: Cow<'static, str>,
    codec: Codec<V>,
}

impl<V> Record<V> {
    pub(crate) const fn new<E: Encoding<V>>(key: &'static str) -> Self {
        Self { key: Cow::Borrowed(key), codec: Codec::of::<E>() }
    }

    /// The whole key.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// The request that writes it, for a transaction.
    pub fn put(&self, value: &V) -> PutRequest {
        PutRequest::new(self.key().to_owned(), (self.codec.encode)(value))
    }

    /// The request that removes it, for a transaction.
    pub fn delete(&self) -> DeleteRangeRequest {
        DeleteRangeRequest::key(self.key().to_owned())
    }

    /// The record, if it is among some that were read together.
    pub fn among(&self, records: &[KeyValue]) -> Option<Stored<V>> {
        let record = records.iter().find(|record| record.key == self.key().as_bytes())?;
        Some(self.codec.stored(record))
    }

    /// The record, if it exists.
    ///
    /// # Errors
    /// When the system keyspace does not answer.
    pub async fn get(
        &self,
        system: &dyn Kv,
        consistency: Consistency,
    ) -> Result<Option<Stored<V>>, KvError> {
        let request = consistency.of(RangeRequest::key(self.key().to_owned()));
        Ok(self.among(&system.range(request).await?.kvs))
    }

    /// The value, where a damaged record may pass for an absent one.
    ///
    /// # Errors
    /// When the system keyspace does not answer.
    pub async fn value(
        &self,
        system: &dyn Kv,
        consistency: Consistency,
    ) -> Result<Option<V>, KvError> {
        Ok(self.get(system, consistency).await?.and_then(|stored| stored.value))
    }

    /// Writes the record.
    ///
    /// # Errors
    /// When the system keyspace does not answer. The record may have been written all the same.
    pub async fn set(&self, system: &dyn Kv, value: &V) -> Result<(), KvError> {
        system.put(self.put(value)).await.map(drop)
    }

    /// Writes the record unless it exists, and answers whether it has done so.
    ///
    /// # Errors
    /// As [`set`](Self::set).
    pub async fn create(&self, system: &dyn Kv, value: &V) -> Result<bool, KvError> {
        let request = TxnRequest {
            compare: vec![Compare::absent(self.key().to_owned())],
            success: vec![Operation::Put(self.put(value))],
            failure: Vec::new(),
        };
        Ok(system.txn(request).await?.succeeded)
    }

    /// Removes the record, and answers whether it has existed.
    ///
    /// # Errors
    /// As [`set`](Self::set).
    pub async fn remove(&self, system: &dyn Kv) -> Result<bool, KvError> {
        Ok(system.delete_range(self.delete()).await?.deleted > 0)
    }
}

impl<V> fmt::Debug for Table<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Table").field(&self.prefix).finish()
    }
}

impl<V> fmt::Debug for Record<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Record").field(&self.key).finish()
    }
}
