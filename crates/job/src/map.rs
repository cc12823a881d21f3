//! Mappers, what they read, and where their pairs go.

use std::borrow::Cow;
use std::ops::{Deref, DerefMut};
use std::rc::Rc;

use crate::data::decode;
use crate::host::{BATCH_BYTES, BY_HASH, Host, take, take_u32, take_u64};
use crate::table::{Table, TableCombiner};
use crate::{Context, Data, Encode, Output, Partitioner, Result};

/// Most bytes of combined pairs that a task holds back.
const COMBINED_BYTES_MAX: u64 = 64 << 20;

/// The share of its memory that they may take. A table that has grown takes up to four times their size.
const COMBINED_SHARE: u64 = 16;

/// Turns records into pairs of a key and a value. Each map task has a mapper of its own.
#[allow(unused_variables)]
pub trait Mapper: Sized {
    /// What pairs are grouped and sorted by.
    type Key: Data;
    /// What the reducer gets for a key.
    type Value: Data;

    /// Called before the task's first record, to read parameters and side files.
    fn start(&mut self, context: &mut Context) -> Result {
        Ok(())
    }

    /// Maps one record.
    fn map(&mut self, record: Record<'_>, out: &mut Emitter<Self>) -> Result;

    /// Called after its last record.
    fn finish(&mut self, out: &mut Emitter<Self>) -> Result {
        Ok(())
    }
}

/// A line without its end, or what else the job's input format has as a record.
#[derive(Clone, Copy, Debug)]
pub struct Record<'a> {
    bytes: &'a [u8],
    file: &'a str,
    offset: u64,
}

impl<'a> Record<'a> {
    /// Its bytes.
    pub fn bytes(self) -> &'a [u8] {
        self.bytes
    }

    /// Its text.
    ///
    /// # Errors
    /// When it is not UTF-8.
    #[inline]
    pub fn text(self) -> Result<&'a str> {
        str::from_utf8(self.bytes).map_err(|_| {
            "the record is not UTF-8; name its --encoding, or read it with `bytes()`".into()
        })
    }

    /// Its words between ASCII white space. In a module this is faster than `split_ascii_whitespace`.
    ///
    /// # Errors
    /// When it is not UTF-8.
    #[inline]
    pub fn words(self) -> Result<impl Iterator<Item = &'a str>> {
        self.text().map(crate::words::split)
    }

    /// The values of a row that `--columns` delivers; `None` is null.
    ///
    /// # Errors
    /// As [`fields`](Self::fields).
    pub fn columns<const N: usize>(self) -> Result<[Option<Cow<'a, str>>; N]> {
        let unescape =
            |part: &str| part.replace(r"\t", "\t").replace(r"\n", "\n").replace(r"\r", "\r");
        Ok(self.fields()?.map(|field| match field {
            r"\N" => None,
            _ if field.contains('\\') => {
                Some(Vec::from_iter(field.split(r"\\").map(unescape)).join("\\").into())
            }
            _ => Some(field.into()),
        }))
    }

    /// Its text between tabs. Those of `--columns` keep their escapes, as the columns of an output need them.
    ///
    /// # Errors
    /// When it is not UTF-8, or has more or fewer fields.
    pub fn fields<const N: usize>(self) -> Result<[&'a str; N]> {
        let (mut fields, mut count) = ([""; N], 0);
        for text in self.text()?.split('\t') {
            if let Some(field) = fields.get_mut(count) {
                *field = text;
            }
            count += 1;
        }
        if count != N {
            return Err(format!("expected {N} fields with tabs between them, found {count}").into());
        }
        Ok(fields)
    }

    /// The path of its file.
    pub fn file(self) -> &'a str {
        self.file
    }

    /// The byte at which it starts in that file, or in what the file was decompressed to.
    pub fn offset(self) -> u64 {
        self.offset
    }
}

/// Takes a mapper's pairs.
pub struct Emitter<M: Mapper> {
    combiner: Option<Box<dyn TableCombiner<M::Value>>>,
    table: Table<M::Value>,
    /// An estimate of what the table's values own.
    owned_bytes: usize,
    bytes_max: usize,
    buffer: Vec<u8>,
    sink: Sink<M>,
}

impl<M: Mapper> Emitter<M> {
    pub(crate) fn new(
        host: Rc<dyn Host>,
        combiner: Option<Box<dyn TableCombiner<M::Value>>>,
        partitioner: Option<Box<dyn Partitioner<M::Key>>>,
    ) -> Self {
        let out = Output::new(host);
        Self {
            combiner,
            table: Table::new(),
            owned_bytes: 0,
            bytes_max: COMBINED_BYTES_MAX.min(out.property::<u64>("memory") / COMBINED_SHARE)
                as usize,
            buffer: Vec::new(),
            sink: Sink {
                partitioner,
                partitions: out.property("reducers"),
                pairs: Vec::new(),
                out,
            },
        }
    }

    /// Emits a pair. The key may be borrowed: a `&str` for a `String`, also within a tuple.
    #[inline]
    pub fn emit(&mut self, key: impl Encode<M::Key>, value: M::Value) {
        let Some(combiner) = &self.combiner else {
            return self.sink.push(key.encoded(&mut self.buffer), &value);
        };
        let owns_memory = std::mem::needs_drop::<M::Value>();
        if owns_memory {
            self.owned_bytes += size_of::<M::Value>() + value.encoded(&mut self.buffer).len();
        }
        let key = key.encoded(&mut self.buffer);
        if self.table.add(key, value, &**combiner) || owns_memory {
            self.settle();
        }
    }

    /// Combines the pairs that wait in the table, and passes all on if it is full.
    fn settle(&mut self) {
        if let Some(combiner) = &self.combiner {
            combiner.settle(&mut self.table);
        }
        if self.table.bytes() + self.owned_bytes > self.bytes_max {
            self.drain();
        }
    }

    #[cold]
    fn drain(&mut self) {
        // These pairs are of earlier records: the current one is not to be skipped for them.
        let position = self.host.replace_position(0);
        self.table.drain(|key, value| self.sink.push(key, &value));
        self.owned_bytes = 0;
        self.host.replace_position(position);
    }

    /// Runs a map task.
    pub(crate) fn run(mut self, mut mapper: M) -> Result {
        let (host, mut batch, mut position) = (self.host.clone(), Vec::new(), 0);
        mapper.start(&mut self)?;
        host.read(&mut batch);
        while !batch.is_empty() {
            let (file, mut rest) = (&self.property::<String>("file"), &batch[..]);
            while !rest.is_empty() {
                let (offset, length) = (take_u64(&mut rest), take_u32(&mut rest));
                position += 1;
                host.replace_position(position);
                mapper.map(Record { bytes: take(&mut rest, length), file, offset }, &mut self)?;
                // A combiner that panics does so at its record.
                self.settle();
            }
            host.replace_position(0);
            host.read(&mut batch);
        }
        mapper.finish(&mut self)?;
        self.settle();
        self.drain();
        self.sink.flush();
        Ok(())
    }
}

impl<M: Mapper> Deref for Emitter<M> {
    type Target = Context;

    fn deref(&self) -> &Context {
        &self.sink.out
    }
}

impl<M: Mapper> DerefMut for Emitter<M> {
    fn deref_mut(&mut self) -> &mut Context {
        &mut self.sink.out
    }
}

/// Gathers pairs for the reducers or, without any, as lines of output.
struct Sink<M: Mapper> {
    partitioner: Option<Box<dyn Partitioner<M::Key>>>,
    partitions: u32,
    pairs: Vec<u8>,
    out: Output,
}

impl<M: Mapper> Sink<M> {
    fn push(&mut self, key: &[u8], value: &M::Value) {
        let Self { partitions, ref mut pairs, .. } = *self;
        if partitions == 0 {
            return self.out.write((decode::<M::Key>(key), value));
        }
        let partition = self.partitioner.as_ref().map_or(BY_HASH, |partitioner| {
            let chosen = partitioner.partition(&decode(key), partitions);
            assert!(chosen < partitions, "the partitioner chose {chosen}, outside 0..{partitions}");
            chosen
        });
        pairs.extend_from_slice(
            [partition, key.len() as u32, 0].map(u32::to_le_bytes).as_flattened(),
        );
        let header_end = pairs.len();
        pairs.extend_from_slice(key);
        value.encode(pairs, true);
        let length = (pairs.len() - header_end - key.len()) as u32;
        pairs[header_end - 4..header_end].copy_from_slice(&length.to_le_bytes());
        if pairs.len() >= BATCH_BYTES {
            self.flush();
        }
    }

    fn flush(&mut self) {
        if !self.pairs.is_empty() {
            self.out.host.emit(&self.pairs);
            self.pairs.clear();
        }
        self.out.flush();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_have_no_escapes() {
        let record = Record { bytes: b"a\\nb\tC:\\\\new\t\\N", file: "", offset: 0 };
        assert_eq!(
            record.columns().ok(),
            Some([Some("a\nb".into()), Some(r"C:\new".into()), None])
        );
    }
}
