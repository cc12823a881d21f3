//! The entries of a leaf column in a row group: levels, and a value where these say that there is one.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use parquet::column::reader::{ColumnReader, ColumnReaderImpl, get_column_reader};
use parquet::data_type::DataType;
use parquet::errors::Result;
use parquet::file::metadata::ColumnChunkMetaData;

use super::bounds::{BatchPages, ENTRY_BYTES, Reservation};
use super::fault;
use super::pages::ParquetFile;
use super::scalar::{Meaning, Physical, Text, not_of_type};
use crate::api::ColumnType;
use crate::rows::{Value, Values};

/// About what is decoded at once. A value keeps its whole page in memory.
const BATCH_VALUES: i64 = 256;
const BATCH_BYTES: i64 = 256 << 10;

/// Most bytes that one column adds to a batch of rows. A dictionary can make huge rows of a small file.
const COPIED_BYTES_MAX: usize = 512 << 20;

pub(super) struct Column {
    values: Box<dyn Decoded>,
    meaning: Meaning,
    batch_rows: usize,
    pages: Arc<BatchPages>,
    /// For the batch.
    memory: Reservation,
    /// The levels of the batch; empty where all are 0.
    definitions: Vec<i16>,
    repetitions: Vec<i16>,
    entries: usize,
    next_entry: usize,
    next_value: usize,
}

impl Column {
    pub(super) fn open(file: &ParquetFile, chunk: &ColumnChunkMetaData, rows: i64) -> Result<Self> {
        use ColumnReader::*;
        let pages = Arc::<BatchPages>::default();
        let reader = file.pages(chunk, rows.try_into()?, pages.clone())?;
        let values = match get_column_reader(chunk.column_descr_ptr(), reader) {
            BoolColumnReader(it) => batch(it, |it| Physical::Integer((*it).into())),
            Int32ColumnReader(it) => batch(it, |it| Physical::Integer((*it).into())),
            Int64ColumnReader(it) => batch(it, |it| Physical::Integer(*it)),
            Int96ColumnReader(it) => batch(it, |it| Physical::Int96(it.data())),
            FloatColumnReader(it) => batch(it, |it| Physical::Float((*it).into())),
            DoubleColumnReader(it) => batch(it, |it| Physical::Float(*it)),
            ByteArrayColumnReader(it) => batch(it, |it| Physical::Bytes(it.data())),
            FixedLenByteArrayColumnReader(it) => batch(it, |it| Physical::Bytes(it.data())),
        };
        let batches =
            (chunk.num_values() / BATCH_VALUES).max(chunk.uncompressed_size() / BATCH_BYTES);
        Ok(Self {
            values,
            meaning: Meaning::of(chunk.column_descr().self_type()),
            batch_rows: (rows / batches.max(1)).clamp(1, BATCH_VALUES) as usize,
            pages,
            memory: file.reservation(),
            definitions: Vec::new(),
            repetitions: Vec::new(),
            entries: 0,
            next_entry: 0,
            next_value: 0,
        })
    }

    pub(super) fn has_next(&mut self) -> Result<bool> {
        if self.next_entry == self.entries {
            self.definitions.clear();
            self.repetitions.clear();
            self.entries =
                self.values.read(self.batch_rows, &mut self.definitions, &mut self.repetitions)?;
            (self.next_entry, self.next_value) = (0, 0);
            self.pages.decoded_bytes.store(0, Ordering::Relaxed);
            let passed_bytes = self.pages.passed_bytes.swap(0, Ordering::Relaxed);
            // The buffers keep the room that the longest batch took.
            self.memory.resize(ENTRY_BYTES * self.repetitions.capacity() as u64 + passed_bytes)?;
        }
        Ok(self.entries > 0)
    }

    /// The definition level of the next entry.
    pub(super) fn definition(&mut self) -> Result<i16> {
        if !self.has_next()? {
            return Err(fault("a column has fewer rows than its row group"));
        }
        Ok(self.definitions.get(self.next_entry).copied().unwrap_or(0))
    }

    /// Its repetition level. A batch ends with a row, so behind it that is 0.
    pub(super) fn repetition(&self) -> i16 {
        self.repetitions.get(self.next_entry).copied().unwrap_or(0)
    }

    /// Passes an entry that has to be undefined at this level.
    pub(super) fn skip(&mut self, level: i16) -> Result<()> {
        if self.definition()? >= level {
            return Err(fault("the parts of a nested column disagree"));
        }
        self.next_entry += 1;
        Ok(())
    }

    /// Appends the values of some rows of a leaf that is in no list, and has a value at a definition level.
    pub(super) fn copy(&mut self, mut rows: usize, level: i16, out: &mut Values) -> Result<()> {
        const REQUIRED: [i16; BATCH_VALUES as usize] = [0; _];
        while rows > 0 {
            self.definition()?;
            let count = rows.min(self.entries - self.next_entry);
            let all = if level == 0 { &REQUIRED[..] } else { &self.definitions };
            self.next_value =
                self.values.copy(self.next_value, &all[self.next_entry..][..count], level, out)?;
            self.next_entry += count;
            rows -= count;
        }
        Ok(())
    }

    /// Appends the text of the next entry, whose [level](Self::definition) says that it has a value.
    pub(super) fn take(&mut self, out: &mut Vec<u8>) -> Result<Text> {
        let value = self.values.get(self.next_value).ok_or_else(|| fault("a value is missing"))?;
        self.next_entry += 1;
        self.next_value += 1;
        self.meaning.append(value, out)
    }
}

/// A batch of any physical type.
trait Decoded: Send {
    /// Replaces it with the next rows, and answers the number of their entries.
    fn read(
        &mut self,
        rows: usize,
        definitions: &mut Vec<i16>,
        repetitions: &mut Vec<i16>,
    ) -> Result<usize>;

    fn get(&self, index: usize) -> Option<Physical<'_>>;

    /// Appends an entry for each level, with the values from an index on. Answers the index behind them.
    fn copy(
        &self,
        index: usize,
        definitions: &[i16],
        level: i16,
        out: &mut Values,
    ) -> Result<usize>;
}

struct Batch<T: DataType, V> {
    reader: ColumnReaderImpl<T>,
    values: Vec<T::T>,
    view: V,
}

fn batch<T: DataType>(
    reader: ColumnReaderImpl<T>,
    view: impl Fn(&T::T) -> Physical<'_> + Send + 'static,
) -> Box<dyn Decoded> {
    Box::new(Batch { reader, values: Vec::new(), view })
}

impl<T: DataType, V: Fn(&T::T) -> Physical<'_> + Send> Decoded for Batch<T, V> {
    fn read(
        &mut self,
        rows: usize,
        definitions: &mut Vec<i16>,
        repetitions: &mut Vec<i16>,
    ) -> Result<usize> {
        self.values.clear();
        Ok(self
            .reader
            .read_records(rows, Some(definitions), Some(repetitions), &mut self.values)?
            .2)
    }

    fn get(&self, index: usize) -> Option<Physical<'_>> {
        self.values.get(index).map(&self.view)
    }

    fn copy(
        &self,
        mut index: usize,
        definitions: &[i16],
        level: i16,
        out: &mut Values,
    ) -> Result<usize> {
        let kind = out.kind();
        let is_number = matches!(self.get(index), Some(Physical::Integer(_) | Physical::Float(_)));
        let is_stored_signed = kind == ColumnType::Integer { bits: 32, is_signed: false };
        if is_number && kind.is_word() && !is_stored_signed {
            let present = definitions.iter().map(|definition| *definition >= level);
            let end = index + present.clone().filter(|is_present| *is_present).count();
            let stored = self.values.get(index..end).ok_or_else(|| fault("a value is missing"))?;
            let word = |stored| match (self.view)(stored) {
                Physical::Integer(number) => number,
                Physical::Float(number) => number.to_bits() as i64,
                _ => unreachable!("the values of a column have one physical type"),
            };
            out.extend_words(present, stored.iter().map(word));
            return Ok(end);
        }
        let mut wide = [0; 16];
        for definition in definitions {
            if *definition < level {
                out.push(Value::Null);
                continue;
            }
            let stored = self.get(index).ok_or_else(|| fault("a value is missing"))?;
            out.push(stored.value(kind, &mut wide).ok_or_else(not_of_type)?);
            index += 1;
            check_size(out)?;
        }
        Ok(index)
    }
}

#[inline(always)]
pub(super) fn check_size(values: &Values) -> Result<()> {
    if values.bytes().len() > COPIED_BYTES_MAX {
        return Err(fault(format!(
            "a few rows of a column have over {} MiB",
            COPIED_BYTES_MAX >> 20
        )));
    }
    Ok(())
}
