//! Bounds on what decoding takes. Pages of a few bytes can stand for billions of values, which the `parquet` crate
//! would allocate.

use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use parquet::basic::{Compression, Encoding, Type};
use parquet::column::page::{Page, PageMetadata, PageReader};
use parquet::errors::{ParquetError, Result};
use parquet::schema::types::{ColumnDescPtr, ColumnDescriptor};

use super::{brotli, delta, fault, levels};
use crate::attempt::{Grant, MemoryPool};

/// Most bytes that all open columns hold: a window, a dictionary, a page and a batch each. DuckDB's pages have up to
/// 100 MB. Beyond what is guaranteed, the node's pool must have room.
const HELD_BYTES_MAX: u64 = 4 << 30;
const HELD_BYTES_GUARANTEED: usize = 512 << 20;

/// Most bytes that the lists in the pages of one step may decode to.
const ENTRIES_BYTES_MAX: u64 = 3 << 30;

/// Most bytes of pages that the strings of one step keep in memory, with several rows and with one.
const PASSED_BYTES_MAX: u64 = 256 << 20;
const PASSED_BYTES_OF_ROW_MAX: u64 = 1 << 30;

/// What a decoded string takes beside its bytes.
pub(super) const ENTRY_BYTES: u64 = 32;

/// What a decoded value of a column takes, with its levels and without the bytes of a string.
pub(super) fn entry_bytes(column: &ColumnDescriptor) -> u64 {
    match column.physical_type() {
        Type::BYTE_ARRAY => ENTRY_BYTES,
        Type::FIXED_LEN_BYTE_ARRAY => 16 + u64::from(column.type_length().unsigned_abs()),
        _ => 16,
    }
}

/// A part of the memory that the open columns of one file hold.
pub(super) struct Reservation {
    all: Arc<Mutex<Grant>>,
    bytes: u64,
}

impl Reservation {
    /// The first part for a file, which is empty.
    pub(super) fn new() -> Self {
        Self {
            all: Arc::new(Mutex::new(MemoryPool::of_node().grant(HELD_BYTES_GUARANTEED))),
            bytes: 0,
        }
    }

    /// Another empty part for the same file.
    pub(super) fn sibling(&self) -> Self {
        Self { all: self.all.clone(), bytes: 0 }
    }

    pub(super) fn resize(&mut self, bytes: u64) -> Result<()> {
        if bytes == self.bytes {
            return Ok(());
        }
        let mut all = self.all.lock();
        let wanted = (all.bytes() as u64 - self.bytes).saturating_add(bytes);
        if wanted > HELD_BYTES_MAX || !all.resize(wanted.try_into()?) {
            return Err(fault(format!(
                "a page of each column takes over {} MiB, and the node has no more for it; choose fewer with \
                 --columns, or write smaller row groups",
                all.bytes().max(HELD_BYTES_GUARANTEED) >> 20
            )));
        }
        self.bytes = bytes;
        Ok(())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0).expect("memory can always be given back");
    }
}

/// Whether a page unpacks to more than its header states. The crate reads these two codecs to their end, and reports
/// any other damage.
pub(super) fn unpacks_beyond(codec: Compression, stored: &[u8], plain_bytes: u64) -> bool {
    let decoder: Box<dyn Read> = match codec {
        Compression::GZIP(_) => Box::new(flate2::bufread::MultiGzDecoder::new(stored)),
        Compression::LZ4 => Box::new(lz4_flex::frame::FrameDecoder::new(stored)),
        _ => return false,
    };
    io::copy(&mut decoder.take(plain_bytes + 1), &mut io::sink()).is_ok_and(|it| it > plain_bytes)
}

/// What the pages of all columns have taken that were read for one step of rows. Their reader resets this.
#[derive(Default)]
pub(super) struct StepPages {
    pub(super) has_one_row: bool,
    /// The size of their lists, if all entries were decoded.
    pub(super) entries_bytes: AtomicU64,
    /// The size of those before the current ones, which decoded strings keep in memory.
    pub(super) passed_bytes: AtomicU64,
    /// Why a page could not be read.
    pub(super) failure: Mutex<Option<ParquetError>>,
}

impl StepPages {
    pub(super) fn are_too_large(&self) -> bool {
        let passed_max = if self.has_one_row { PASSED_BYTES_OF_ROW_MAX } else { PASSED_BYTES_MAX };
        self.passed_bytes.load(Ordering::Relaxed) > passed_max
            || self.entries_bytes.load(Ordering::Relaxed) > ENTRIES_BYTES_MAX
    }
}

/// The pages of a column, each checked before its values are decoded.
pub(super) struct BoundedPages {
    pub(super) pages: Box<dyn PageReader>,
    pub(super) column: ColumnDescPtr,
    pub(super) step: Arc<StepPages>,
    /// For what delta-encoded strings grow by.
    pub(super) growth: Reservation,
    pub(super) current_bytes: u64,
    /// For pages in Brotli: the size that the last header has stated.
    pub(super) brotli_bytes: Option<Arc<AtomicU64>>,
}

impl BoundedPages {
    fn next_admitted(&mut self) -> Result<Option<Page>> {
        let Some(mut page) = self.pages.get_next_page()? else { return Ok(None) };
        if let Some(bytes) = &self.brotli_bytes {
            brotli::unpack(&mut page, bytes.load(Ordering::Relaxed))?;
        }
        if page.is_data_page() {
            self.admit(&page)?;
        }
        Ok(Some(page))
    }

    /// Keeps an error for the reader, and answers one for the crate.
    fn note_failure(&self, error: ParquetError) -> ParquetError {
        let told = fault(error.to_string());
        *self.step.failure.lock() = Some(error);
        told
    }

    fn admit(&mut self, page: &Page) -> Result<()> {
        let damaged = || fault(format!("a page of the column {} is damaged", self.column.path()));
        let values = u64::from(page.num_values());
        if values == 0 {
            return Ok(());
        }
        let mut rest = self.values_of(page).ok_or_else(damaged)?;
        let mut growth = 0;
        if let Encoding::DELTA_LENGTH_BYTE_ARRAY | Encoding::DELTA_BYTE_ARRAY = page.encoding() {
            // The crate holds two lengths for each value. This also bounds the time of the walk below.
            growth = 8 * values;
            self.growth.resize(growth)?;
            if page.encoding() == Encoding::DELTA_BYTE_ARRAY {
                growth += delta::sum_of_lengths(&mut rest, values).ok_or_else(damaged)?;
            }
            delta::sum_of_lengths(&mut rest, values).ok_or_else(damaged)?;
        }
        self.growth.resize(growth)?;
        let passed =
            std::mem::replace(&mut self.current_bytes, page.buffer().len() as u64 + growth);
        if self.column.physical_type() == Type::BYTE_ARRAY {
            self.step.passed_bytes.fetch_add(passed, Ordering::Relaxed);
        }
        // All entries of a list may be in one row; other columns have one for each of a few rows.
        if self.column.max_rep_level() > 0 {
            let bytes = entry_bytes(&self.column) * values;
            self.step.entries_bytes.fetch_add(bytes, Ordering::Relaxed);
        }
        if self.step.are_too_large() {
            return Err(fault(format!(
                "a few rows of the column {} may take over {} MiB; leave it out with --columns, or write smaller pages",
                self.column.path(),
                PASSED_BYTES_OF_ROW_MAX >> 20
            )));
        }
        Ok(())
    }

    /// What follows the levels. `None` if those are damaged.
    fn values_of<'a>(&self, page: &'a Page) -> Option<&'a [u8]> {
        let mut rest = &page.buffer()[..];
        let count = page.num_values();
        let forms = match *page {
            Page::DataPage { rep_level_encoding, def_level_encoding, .. } => {
                [(rep_level_encoding, None), (def_level_encoding, None)]
            }
            Page::DataPageV2 { rep_levels_byte_len, def_levels_byte_len, .. } => {
                [rep_levels_byte_len, def_levels_byte_len].map(|bytes| (Encoding::RLE, Some(bytes)))
            }
            Page::DictionaryPage { .. } => return Some(rest),
        };
        let greatest = [self.column.max_rep_level(), self.column.max_def_level()];
        for (level_max, (encoding, stated)) in greatest.into_iter().zip(forms) {
            let bytes = match (stated, level_max.checked_ilog2()) {
                (Some(bytes), _) => bytes as usize,
                (None, None) => continue,
                (None, Some(_)) if encoding == Encoding::RLE => {
                    u32::from_le_bytes(rest.split_off(..4)?.try_into().ok()?) as usize
                }
                (None, Some(log)) => (count as usize * (log as usize + 1)).div_ceil(8),
            };
            let encoded = rest.split_off(..bytes)?;
            let level_max = level_max.unsigned_abs();
            if encoding == Encoding::RLE && !levels::are_within(encoded, level_max, count.into()) {
                return None;
            }
        }
        Some(rest)
    }
}

impl PageReader for BoundedPages {
    fn get_next_page(&mut self) -> Result<Option<Page>> {
        let page = self.next_admitted();
        page.map_err(|error| self.note_failure(error))
    }

    fn peek_next_page(&mut self) -> Result<Option<PageMetadata>> {
        self.pages.peek_next_page().map_err(|error| self.note_failure(error))
    }

    fn skip_next_page(&mut self) -> Result<()> {
        self.pages.skip_next_page()
    }

    fn at_record_boundary(&mut self) -> Result<bool> {
        self.pages.at_record_boundary().map_err(|error| self.note_failure(error))
    }
}

impl Iterator for BoundedPages {
    type Item = Result<Page>;

    fn next(&mut self) -> Option<Result<Page>> {
        self.get_next_page().transpose()
    }
}

#[cfg(test)]
mod tests {
    use parquet::file::metadata::ColumnChunkMetaData;
    use parquet::file::reader::SerializedPageReader;
    use parquet::schema::parser::parse_message_type;
    use parquet::schema::types::SchemaDescriptor;

    use super::*;

    /// Why a page is refused; empty if it is not.
    fn refusal(column: &str, encoding: Encoding, num_values: u32, bytes: &[u8]) -> String {
        let schema = parse_message_type(&format!("message m {{ {column} a; }}")).unwrap();
        let column = SchemaDescriptor::new(schema.into()).column(0);
        let chunk = ColumnChunkMetaData::builder(column.clone()).build().unwrap();
        let none = SerializedPageReader::new(bytes::Bytes::new().into(), &chunk, 0, None).unwrap();
        let (pages, growth) = (Box::new(none), Reservation::new());
        let page = Page::DataPage {
            buf: bytes.to_vec().into(),
            num_values,
            encoding,
            def_level_encoding: Encoding::RLE,
            rep_level_encoding: Encoding::RLE,
            statistics: None,
        };
        let mut bounded = BoundedPages {
            pages,
            column,
            step: Arc::default(),
            growth,
            current_bytes: 0,
            brotli_bytes: None,
        };
        bounded.admit(&page).err().map(|it| it.to_string()).unwrap_or_default()
    }

    /// So many lengths that rise by a step, in one block whose deltas take no bits.
    fn lengths(count: u64, first: i32, step: i32) -> Vec<u8> {
        postcard::to_allocvec(&(1_u64 << 40, 1_u8, count, first, step, 0_u8)).unwrap()
    }

    #[test]
    fn small_pages_that_decode_to_gigabytes_are_refused() {
        assert_eq!(refusal("optional int32", Encoding::PLAIN, 1 << 30, &[0; 8]), "");
        assert!(
            refusal("repeated int32", Encoding::PLAIN, 1 << 30, &[0; 8]).contains("a few rows")
        );

        let strings = |count, bytes: Vec<u8>| {
            refusal("required binary", Encoding::DELTA_BYTE_ARRAY, count, &bytes)
        };
        let growing = |count| [lengths(count, 0, 1), lengths(count, 1, 0)].concat();
        assert_eq!(strings(100, growing(100)), "");
        assert!(strings(100_000, growing(100_000)).contains("takes over 512 MiB"));
        assert!(strings(1 << 30, growing(1 << 30)).contains("takes over 512 MiB"));
        assert!(strings(2, growing(1 << 39)).contains("damaged"));
        assert!(
            strings(2, [lengths(2, 0, 1), lengths(1 << 39, 1, 0)].concat()).contains("damaged")
        );
    }

    #[test]
    fn gzip_unpacks_no_further_than_stated() {
        let mut stored = Vec::new();
        flate2::read::GzEncoder::new(&[0; 5000][..], Default::default())
            .read_to_end(&mut stored)
            .unwrap();
        let beyond = |bytes| unpacks_beyond(Compression::GZIP(Default::default()), &stored, bytes);
        assert!(beyond(4999) && !beyond(5000));
    }
}
