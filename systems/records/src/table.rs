//! Reading and writing records as values of their type.

use std::borrow::Cow;
use std::fmt::{self, Display};

use bytes::Bytes;
use onefold_kv::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, KeyValue, Kv, KvError, LeaseId,
    Operation, PutRequest, RangeRequest, TxnRequest,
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

/// Carries out all operations if all conditions hold, and answers whether they did.
///
/// # Errors
/// When the system keyspace does not answer. The operations may have been carried out all the same.
pub async fn commit(
    system: &dyn Kv,
    conditions: Vec<Compare>,
    operations: Vec<Operation>,
) -> Result<bool, KvError> {
    let request = TxnRequest { compare: conditions, success: operations, failure: Vec::new() };
    Ok(system.txn(request).await?.succeeded)
}

/// Why [`Record::update`] has not changed a record.
#[derive(Debug)]
pub enum UpdateError<E> {
    /// The caller's change has refused.
    Refused(E),
    /// The record cannot be read.
    Damaged,
    /// The system keyspace does not answer. The record may have been changed all the same.
    Kv(KvError),
}

impl<E> From<KvError> for UpdateError<E> {
    fn from(error: KvError) -> Self {
        Self::Kv(error)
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

    /// A record that was read together with others, if it is one of this table's.
    pub fn decode(&self, record: &KeyValue) -> Option<Stored<V>> {
        record.key.starts_with(self.prefix.as_bytes()).then(|| self.codec.stored(record))
    }

    /// The operation that removes all records.
    pub fn delete_all(&self) -> Operation {
        Operation::DeleteRange(DeleteRangeRequest::prefix(self.prefix().to_owned()))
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

    /// The operation that writes it.
    pub fn put(&self, value: &V) -> Operation {
        Operation::Put(self.put_request(value))
    }

    /// The operation that writes it for as long as a lease lasts.
    pub fn put_leased(&self, value: &V, lease: LeaseId) -> Operation {
        Operation::Put(PutRequest { lease, ..self.put_request(value) })
    }

    fn put_request(&self, value: &V) -> PutRequest {
        PutRequest::new(self.key().to_owned(), (self.codec.encode)(value))
    }

    /// The operation that removes it.
    pub fn delete(&self) -> Operation {
        Operation::DeleteRange(DeleteRangeRequest::key(self.key().to_owned()))
    }

    /// The condition that it exists.
    pub fn exists(&self) -> Compare {
        self.compare(CompareResult::Greater, CompareTarget::CreateRevision(0))
    }

    /// The condition that it does not exist.
    pub fn is_absent(&self) -> Compare {
        Compare::absent(self.key().to_owned())
    }

    /// The condition that it was last changed at a revision. Zero stands for a record that does not exist.
    pub fn is_at(&self, revision: Revision) -> Compare {
        self.compare(CompareResult::Equal, CompareTarget::ModRevision(revision.get().cast_signed()))
    }

    /// The condition that it has this value.
    pub fn has(&self, value: &V) -> Compare {
        self.compare(CompareResult::Equal, CompareTarget::Value((self.codec.encode)(value)))
    }

    fn compare(&self, result: CompareResult, target: CompareTarget) -> Compare {
        Compare::new(self.key().to_owned(), result, target)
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
        system.put(self.put_request(value)).await.map(drop)
    }

    /// Writes the record unless it exists, and answers whether it has done so.
    ///
    /// # Errors
    /// As [`set`](Self::set).
    pub async fn create(&self, system: &dyn Kv, value: &V) -> Result<bool, KvError> {
        commit(system, vec![self.is_absent()], vec![self.put(value)]).await
    }

    /// Replaces the value by what `change` makes of it, again if somebody was faster, and answers the new value.
    /// The operations that `change` adds are part of the same transaction.
    ///
    /// A change that changes nothing is not written, so it succeeds in a cluster that takes no writes.
    ///
    /// # Errors
    /// See [`UpdateError`].
    pub async fn update<E>(
        &self,
        system: &dyn Kv,
        change: impl Fn(Option<V>) -> Result<(V, Vec<Operation>), E>,
    ) -> Result<V, UpdateError<E>> {
        loop {
            let found = system.range(RangeRequest::key(self.key().to_owned())).await?.kvs.pop();
            let decode =
                |found: &KeyValue| (self.codec.decode)(&found.value).ok_or(UpdateError::Damaged);
            let before = found.as_ref().map(decode).transpose()?;
            let (after, mut operations) = change(before).map_err(UpdateError::Refused)?;
            let is_same =
                found.as_ref().is_some_and(|found| found.value == (self.codec.encode)(&after));
            if is_same && operations.is_empty() {
                return Ok(after);
            }
            let unchanged = self.is_at(found.map_or(Revision::ZERO, |found| found.mod_revision));
            operations.push(self.put(&after));
            if commit(system, vec![unchanged], operations).await? {
                return Ok(after);
            }
        }
    }

    /// Removes the record, and answers whether it has existed.
    ///
    /// # Errors
    /// As [`set`](Self::set).
    pub async fn remove(&self, system: &dyn Kv) -> Result<bool, KvError> {
        Ok(system.delete_range(DeleteRangeRequest::key(self.key().to_owned())).await?.deleted > 0)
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
