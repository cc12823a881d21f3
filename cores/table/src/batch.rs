//! Batches of writes.

use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::rows::{HeldValue, Rows};
use crate::view::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use crate::{TableError, range::joined};

/// One write of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Sets the value of a key.
    Put {
        /// The key.
        key: Bytes,
        /// Its new value.
        value: Bytes,
    },
    /// Removes a key, if it exists.
    Delete {
        /// The key.
        key: Bytes,
    },
}

impl Operation {
    /// The key that is written.
    pub fn key(&self) -> &Bytes {
        match self {
            Self::Put { key, .. } | Self::Delete { key } => key,
        }
    }

    /// Bytes of its key and value.
    pub fn bytes(&self) -> usize {
        match self {
            Self::Put { key, value } => key.len() + value.len(),
            Self::Delete { key } => key.len(),
        }
    }
}

/// Writes that take effect together, in order.
#[derive(Clone, Debug, Default)]
pub struct Batch {
    parts: Vec<Part>,
    len: usize,
    bytes: usize,
}

impl PartialEq for Batch {
    fn eq(&self, other: &Self) -> bool {
        self.operations().eq(other.operations())
    }
}

impl Eq for Batch {}

/// Writes whose keys all lie under the same prefix. It is put in front of them once, where they are
/// written, however many spaces are around them.
#[derive(Clone, Debug, Default)]
pub struct Part {
    /// What stands before each key.
    pub prefix: Bytes,
    /// The writes, in their order.
    pub rows: Rows,
}

impl Part {
    fn operation(&self, position: usize) -> Operation {
        let (key, value) = self.rows.get(position);
        let key = joined(&self.prefix, key);
        match value {
            Some(value) => Operation::Put { key, value: value.to_bytes() },
            None => Operation::Delete { key },
        }
    }
}

impl Batch {
    /// A batch that writes nothing yet.
    pub const fn new() -> Self {
        Self { parts: Vec::new(), len: 0, bytes: 0 }
    }

    /// A batch of these writes, whose keys and values have so many bytes.
    pub(crate) fn of(rows: Rows, bytes: usize) -> Self {
        let len = rows.writes.len();
        if len == 0 {
            return Self::new();
        }
        Self { parts: vec![Part { prefix: Bytes::new(), rows }], len, bytes }
    }

    /// Sets the value of a key.
    pub fn put(&mut self, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        self.push(&key.into(), Some(value.into()));
    }

    /// Removes a key, if it exists. A range is deleted by its owner, in steps of bounded size.
    pub fn delete(&mut self, key: impl Into<Bytes>) {
        self.push(&key.into(), None);
    }

    /// Adds the writes of another batch after those of this one.
    pub fn append(&mut self, other: Self) {
        self.len += other.len;
        self.bytes += other.bytes;
        self.parts.extend(other.parts);
    }

    /// The writes, in order, each with its whole key.
    pub fn operations(&self) -> impl Iterator<Item = Operation> + '_ {
        self.parts
            .iter()
            .flat_map(|part| (0..part.rows.writes.len()).map(|position| part.operation(position)))
    }

    /// The writes, in order, by value.
    pub fn into_operations(self) -> impl Iterator<Item = Operation> {
        self.parts.into_iter().flat_map(|part| {
            (0..part.rows.writes.len()).map(move |position| part.operation(position))
        })
    }

    /// The writes, in order, with their prefixes apart.
    pub fn into_parts(self) -> Vec<Part> {
        self.parts
    }

    /// How many writes it holds.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether it writes nothing.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// How many of its writes delete.
    pub fn deletions(&self) -> usize {
        let writes = self.parts.iter().flat_map(|part| &part.rows.writes);
        writes.filter(|(_, value)| value.is_none()).count()
    }

    /// Bytes of all its keys and values.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The same writes with `prefix` in front of each key.
    #[must_use]
    pub fn under(mut self, prefix: &[u8]) -> Self {
        for part in &mut self.parts {
            part.prefix = joined(prefix, &part.prefix);
        }
        self.bytes += prefix.len() * self.len;
        self
    }

    fn push(&mut self, key: &[u8], value: Option<Bytes>) {
        self.len += 1;
        self.bytes += key.len() + value.as_ref().map_or(0, Bytes::len);
        let mut part = self.parts.pop_if(|part| part.prefix.is_empty()).unwrap_or_default();
        part.rows.push(key, value);
        self.parts.push(part);
    }

    /// Refuses keys and values that a table can't hold.
    pub fn check_sizes(&self) -> Result<(), TableError> {
        for Part { prefix, rows } in &self.parts {
            for (key, value) in &rows.writes {
                let key_bytes = prefix.len() + key.len();
                if key_bytes > KEY_BYTES_MAX {
                    return Err(TableError::KeyTooLong { bytes: key_bytes });
                }
                let value_bytes = value.as_ref().map_or(0, HeldValue::len);
                if value_bytes > VALUE_BYTES_MAX {
                    return Err(TableError::ValueTooLong { bytes: value_bytes });
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefixes_go_in_front_of_what_is_there_and_of_nothing_that_comes_later() {
        let mut inner = Batch::new();
        inner.put("a", "1");
        let mut batch = inner.under(b"x/");
        batch.delete("b");
        let mut batch = batch.under(b"y/");
        batch.put("c", "");
        let keys: Vec<_> = batch.operations().map(|operation| operation.key().clone()).collect();
        assert_eq!(keys, ["y/x/a", "y/b", "c"]);
        assert_eq!(batch.len(), 3);
        assert_eq!(batch.bytes(), "y/x/a1".len() + "y/b".len() + "c".len());
        let operations: Vec<_> = batch.operations().collect();
        assert!(batch.into_operations().eq(operations));
    }
}
