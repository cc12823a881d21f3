//! One leaf column of the row group that is being written.

use std::io::Read;

use bytes::Bytes;
use parquet::basic::{Compression, Encoding};
use parquet::column::page::{CompressedPage, Page, PageWriter};
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::Result;
use parquet::file::metadata::{ColumnChunkMetaData, OffsetIndexBuilder};
use parquet::file::writer::{SerializedPageWriter, TrackedWrite};
use parquet::schema::types::ColumnDescPtr;

use super::dictionary::Dictionary;
use super::encoding::{append_hybrid, append_levels, append_plain, bit_width};
use super::index::{PageSummary, column_index};
use super::statistics::Bounds;
use crate::api::ColumnType;
use crate::rows::Values;

const ZSTD_LEVEL: i32 = 1;

/// About what the header of a page takes.
const HEADER_BYTES: usize = 32;

/// Where the entries of a page lie in their rows.
pub(super) enum Levels<'a> {
    /// Each is a row.
    Flat,
    Nested {
        repetitions: &'a [u16],
        definitions: &'a [u16],
    },
}

/// What all columns of a file use in turn.
pub(super) struct PageBuffers {
    codec: Compression,
    snappy: snap::raw::Encoder,
    indices: Vec<u16>,
    plain: Vec<u8>,
    compressed: Vec<u8>,
}

impl PageBuffers {
    pub(super) fn new(codec: Compression) -> Self {
        let snappy = snap::raw::Encoder::new();
        Self { codec, snappy, indices: Vec::new(), plain: Vec::new(), compressed: Vec::new() }
    }

    /// The page in `plain`, compressed, in no more memory than it needs.
    fn compress(&mut self) -> Result<Bytes> {
        let Self { plain, compressed, .. } = self;
        match self.codec {
            Compression::GZIP(_) => {
                compressed.clear();
                flate2::bufread::GzEncoder::new(&plain[..], Default::default())
                    .read_to_end(compressed)?;
            }
            Compression::ZSTD(_) => *compressed = zstd::bulk::compress(plain, ZSTD_LEVEL)?,
            Compression::LZ4_RAW => *compressed = lz4_flex::block::compress(plain),
            _ => {
                compressed
                    .resize(snap::raw::max_compress_len(plain.len()).max(compressed.len()), 0);
                let length = self.snappy.compress(plain, compressed)?;
                return Ok(Bytes::copy_from_slice(&compressed[..length]));
            }
        }
        Ok(Bytes::copy_from_slice(compressed))
    }
}

pub(super) struct Chunk {
    leaf: ColumnDescPtr,
    dictionary: Dictionary,
    pages: Vec<CompressedPage>,
    /// One for each page.
    summaries: Vec<PageSummary>,
    page_bytes: usize,
}

impl Chunk {
    pub(super) fn new(leaf: ColumnDescPtr, kind: ColumnType) -> Self {
        let dictionary = Dictionary::new(kind);
        Self { leaf, dictionary, pages: Vec::new(), summaries: Vec::new(), page_bytes: 0 }
    }

    pub(super) fn held_bytes(&self) -> usize {
        self.page_bytes + self.dictionary.held_bytes()
    }

    pub(super) fn write_page(
        &mut self,
        values: &Values,
        levels: Levels<'_>,
        buffers: &mut PageBuffers,
    ) -> Result<()> {
        let PageBuffers { plain, indices, .. } = buffers;
        plain.clear();
        let mut rows = values.len();
        match levels {
            Levels::Flat => append_levels(values.present(), 1, plain),
            Levels::Nested { repetitions, definitions } => {
                append_levels(repetitions, self.leaf.max_rep_level(), plain);
                append_levels(definitions, self.leaf.max_def_level(), plain);
                rows = repetitions.iter().filter(|level| **level == 0).count();
            }
        }
        let is_indexed = self.dictionary.index(values, indices);
        let bounds = if is_indexed && !values.kind().is_word() {
            Bounds::of_bytes(values.kind(), self.dictionary.distinct_bytes(indices))
        } else {
            Bounds::of(values)
        };
        let encoding = if is_indexed {
            let width = bit_width(self.dictionary.entries.len() - 1);
            plain.push(width as u8);
            append_hybrid(indices, width, plain);
            Encoding::RLE_DICTIONARY
        } else {
            append_plain(self.leaf.physical_type(), values, plain);
            Encoding::PLAIN
        };
        let page = Page::DataPage {
            buf: buffers.compress()?,
            num_values: values.len().try_into()?,
            encoding,
            def_level_encoding: Encoding::RLE,
            rep_level_encoding: Encoding::RLE,
            statistics: None,
        };
        let nulls = values.present().iter().filter(|is_present| !**is_present).count();
        self.summaries.push(PageSummary { rows, entries: values.len(), nulls, bounds });
        self.page_bytes += HEADER_BYTES + page.buffer().len();
        self.pages.push(CompressedPage::new(page, buffers.plain.len()));
        Ok(())
    }

    /// Answers its bytes and their description, and begins the next row group.
    pub(super) fn close(
        &mut self,
        rows: usize,
        buffers: &mut PageBuffers,
    ) -> Result<(Bytes, ColumnCloseResult)> {
        let kind = self.dictionary.entries.kind();
        let physical = self.leaf.physical_type();
        let chunk = std::mem::replace(self, Self::new(self.leaf.clone(), kind));
        let mut sink = TrackedWrite::new(Vec::with_capacity(chunk.held_bytes()));
        let mut writer = SerializedPageWriter::new(&mut sink);
        let mut metadata = ColumnChunkMetaData::builder(chunk.leaf);
        let mut encodings = vec![Encoding::PLAIN, Encoding::RLE];
        let mut plain_bytes = 0;
        let entries = &chunk.dictionary.entries;
        if entries.len() > 0 {
            buffers.plain.clear();
            append_plain(physical, entries, &mut buffers.plain);
            let page = Page::DictionaryPage {
                buf: buffers.compress()?,
                num_values: entries.len().try_into()?,
                encoding: Encoding::PLAIN,
                is_sorted: false,
            };
            let written = writer.write_page(CompressedPage::new(page, buffers.plain.len()))?;
            plain_bytes += written.uncompressed_size;
            encodings.push(Encoding::RLE_DICTIONARY);
            metadata = metadata
                .set_dictionary_page_offset(Some(0))
                .set_data_page_offset(written.bytes_written as i64);
        }
        let mut offsets = OffsetIndexBuilder::new();
        let mut bounds = Bounds::new(kind);
        for (page, summary) in chunk.pages.into_iter().zip(&chunk.summaries) {
            let written = writer.write_page(page)?;
            plain_bytes += written.uncompressed_size;
            offsets
                .append_offset_and_size(written.offset as i64, written.compressed_size.try_into()?);
            offsets.append_row_count(summary.rows as i64);
            bounds.include(&summary.bounds);
        }
        let values: usize = chunk.summaries.iter().map(|summary| summary.entries).sum();
        let nulls: usize = chunk.summaries.iter().map(|summary| summary.nulls).sum();
        let bytes = Bytes::from(sink.into_inner()?);
        let metadata = metadata
            .set_compression(buffers.codec)
            .set_encodings(encodings)
            .set_num_values(values as i64)
            .set_total_compressed_size(bytes.len() as i64)
            .set_total_uncompressed_size(plain_bytes as i64)
            .set_statistics(bounds.statistics(physical, nulls as u64));
        let description = ColumnCloseResult {
            bytes_written: bytes.len() as u64,
            rows_written: rows as u64,
            metadata: metadata.build()?,
            bloom_filter: None,
            column_index: column_index(&chunk.summaries, physical)?,
            offset_index: Some(offsets.build()),
        };
        Ok((bytes, description))
    }
}
