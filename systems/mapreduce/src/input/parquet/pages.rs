//! Fetches the footer and the pages of a Parquet file, in bounded memory.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::{Buf, Bytes};
use parking_lot::Mutex;
use parquet::basic::{Compression, Type};
use parquet::column::page::PageReader;
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::{
    ColumnChunkMetaData, ParquetMetaData, ParquetMetaDataReader, RowGroupMetaData,
};
use parquet::file::reader::{ChunkReader, Length, SerializedPageReader};

use super::bounds::{BoundedPages, ENTRY_BYTES, Reservation, StepPages, unpacks_beyond};
use super::{fault, thrift};
use crate::attempt::InputFile;

/// Bytes fetched at least at once. A smaller file takes one read.
const WINDOW_BYTES: u64 = 256 << 10;

const FOOTER_BYTES_MAX: u64 = 64 << 20;

/// Most bytes of a page's header, which may quote its least and its greatest value.
const HEADER_BYTES_MAX: u64 = 16 << 20;

#[derive(Clone)]
pub(super) struct ParquetFile {
    pub(super) stored: Arc<dyn InputFile>,
    /// The bytes that were fetched last, and their offset.
    window: (u64, Bytes),
    memory: Arc<Reservation>,
}

impl ParquetFile {
    pub(super) fn open(stored: Arc<dyn InputFile>) -> Result<(Self, ParquetMetaData)> {
        let size = stored.size();
        let mut file =
            Self { stored, window: Default::default(), memory: Arc::new(Reservation::new()) };
        let footer_bytes = match file.fetch(size.saturating_sub(WINDOW_BYTES)..size, size)?[..] {
            [.., a, b, c, d, b'P', b'A', b'R', b'1'] => u64::from(u32::from_le_bytes([a, b, c, d])),
            [.., b'P', b'A', b'R', b'E'] => return Err(fault("it is encrypted")),
            _ if file.fetch(0..size.min(4), size)? == "PAR1" => {
                return Err(fault("its end is missing; write or copy it again"));
            }
            _ => {
                return Err(fault(
                    "it has another format; leave it out, as with --input 'FOLDER/*.parquet'",
                ));
            }
        };
        let end = size - 8;
        if footer_bytes > end.min(FOOTER_BYTES_MAX) {
            return Err(fault(format!(
                "its footer is damaged, or over {} MiB long",
                FOOTER_BYTES_MAX >> 20
            )));
        }
        let footer = file.clone().fetch(end - footer_bytes..end, end)?;
        if !thrift::is_footer(&footer) {
            return Err(fault("its footer is damaged, or its columns are nested too deeply"));
        }
        Ok((file, ParquetMetaDataReader::decode_metadata(&footer)?))
    }

    /// The middle of a row group that has rows. It lies within the file, and so within exactly one split.
    pub(super) fn middle(&self, group: &RowGroupMetaData) -> Result<u64> {
        match (group.columns().first(), group.columns().last()) {
            (Some(first), Some(last)) if group.num_rows() > 0 => {
                Ok(self.span(first)?.start.midpoint(self.span(last)?.end))
            }
            _ => Err(fault("a row group is damaged")),
        }
    }

    fn span(&self, chunk: &ColumnChunkMetaData) -> Result<Range<u64>> {
        let start =
            u64::try_from(chunk.dictionary_page_offset().unwrap_or(chunk.data_page_offset()))?;
        let end = start + u64::try_from(chunk.compressed_size())?;
        if end >= self.stored.size() || chunk.file_path().is_some_and(|path| !path.is_empty()) {
            return Err(fault(format!("the column {} lies outside the file", chunk.column_path())));
        }
        Ok(start..end)
    }

    /// An empty part of the memory that the columns may hold.
    pub(super) fn reservation(&self) -> Reservation {
        self.memory.sibling()
    }

    pub(super) fn pages(
        &self,
        chunk: &ColumnChunkMetaData,
        rows: usize,
        step: Arc<StepPages>,
    ) -> Result<Box<dyn PageReader>> {
        let mut told = chunk.clone();
        let mut brotli_bytes = None;
        match chunk.compression() {
            Compression::LZO => {
                return Err(fault(
                    "LZO is not supported; write it with snappy, zstd, gzip, lz4 or brotli",
                ));
            }
            Compression::BROTLI(_) => {
                told = told.into_builder().set_compression(Compression::UNCOMPRESSED).build()?;
                brotli_bytes = Some(Arc::default());
            }
            _ => {}
        }
        let reader = Chunk {
            physical: chunk.column_type(),
            brotli_bytes: brotli_bytes.clone(),
            file: self.clone(),
            unread: self.span(chunk)?,
            codec: chunk.compression(),
            size: Default::default(),
            dictionary: self.reservation(),
            page: self.reservation(),
        };
        let reader = Arc::new(SharedChunk(Mutex::new(reader)));
        Ok(Box::new(BoundedPages {
            pages: Box::new(SerializedPageReader::new(reader, &told, rows, None)?),
            column: chunk.column_descr_ptr(),
            step,
            growth: self.reservation(),
            current_bytes: 0,
            brotli_bytes,
        }))
    }

    /// The bytes of a span. Nothing behind `limit` is read ahead.
    fn fetch(&mut self, span: Range<u64>, limit: u64) -> Result<Bytes> {
        let (offset, window) = &mut self.window;
        if span.start < *offset || span.end > *offset + window.len() as u64 {
            let read = self.stored.read_all(span.start..limit.min(span.end + WINDOW_BYTES));
            (*offset, *window) =
                (span.start, read.map_err(|it| ParquetError::External(it.into()))?.into());
        }
        let wanted = window.get((span.start - *offset) as usize..(span.end - *offset) as usize);
        wanted.map(|it| window.slice_ref(it)).ok_or_else(|| fault("a page lies outside its column"))
    }
}

/// One column of one row group.
struct Chunk {
    file: ParquetFile,
    /// From the header of the next page on.
    unread: Range<u64>,
    codec: Compression,
    physical: Type,
    /// See [`BoundedPages::brotli_bytes`].
    brotli_bytes: Option<Arc<AtomicU64>>,
    /// By the header that was read last.
    size: thrift::PageSize,
    dictionary: Reservation,
    page: Reservation,
}

impl Chunk {
    /// The header of the next page, if there is room for that page.
    fn next_header(&mut self) -> Result<Bytes> {
        let Range { start, end } = self.unread;
        let mut wanted = 1 << 10;
        let (header, size) = loop {
            let bytes = self.file.fetch(start..end.min(start + wanted), end)?;
            match thrift::page_size(&bytes) {
                Some(size) => break (bytes, size),
                None if wanted < HEADER_BYTES_MAX => wanted *= 4,
                None => return Err(fault(format!("the page at byte {start} is damaged"))),
            }
        };
        self.unread.start += size.header_bytes as u64 + size.stored_bytes;
        match size.dictionary {
            Some(values) => {
                let page_bytes = size.plain_bytes.max(size.stored_bytes);
                // Strings point into their page, and numbers are copied from it.
                self.dictionary.resize(match self.physical {
                    Type::BYTE_ARRAY | Type::FIXED_LEN_BYTE_ARRAY => {
                        ENTRY_BYTES * values + page_bytes
                    }
                    Type::INT96 => page_bytes.max(12 * values),
                    Type::INT64 | Type::DOUBLE => page_bytes.max(8 * values),
                    _ => page_bytes.max(4 * values),
                })?;
            }
            None => self
                .page
                .resize(WINDOW_BYTES.min(end - start) + size.stored_bytes + size.plain_bytes)?,
        }
        if let Some(bytes) = &self.brotli_bytes {
            bytes.store(size.plain_bytes, Ordering::Relaxed);
        }
        self.size = size;
        Ok(header)
    }
}

struct SharedChunk(Mutex<Chunk>);

impl Length for SharedChunk {
    fn len(&self) -> u64 {
        self.0.lock().file.stored.size()
    }
}

impl ChunkReader for SharedChunk {
    type T = bytes::buf::Reader<Bytes>;

    /// The crate reads only headers this way. After a peek at one it asks again, and reads nothing.
    fn get_read(&self, start: u64) -> Result<Self::T> {
        let mut chunk = self.0.lock();
        let header = if start == chunk.unread.start { chunk.next_header()? } else { Bytes::new() };
        Ok(header.reader())
    }

    fn get_bytes(&self, start: u64, length: usize) -> Result<Bytes> {
        let chunk = &mut *self.0.lock();
        let page = chunk.file.fetch(start..start + length as u64, chunk.unread.end)?;
        let compressed = page.get(chunk.size.level_bytes as usize..).unwrap_or_default();
        if unpacks_beyond(chunk.codec, compressed, chunk.size.plain_bytes) {
            return Err(fault(format!("the page at byte {start} unpacks to more than it states")));
        }
        Ok(page)
    }
}
