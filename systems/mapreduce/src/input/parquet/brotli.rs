//! Pages in Brotli. The `parquet` crate reads them only with an encoder that is slow to build, so it is told that
//! they are not compressed.

use std::io::Read;

use brotli_decompressor::Decompressor;
use parquet::column::page::Page;
use parquet::errors::Result;

use super::fault;

const BUFFER_BYTES: usize = 32 << 10;

/// Unpacks a page whose header states so many bytes.
pub(super) fn unpack(page: &mut Page, plain_bytes: u64) -> Result<()> {
    let (buffer, level_bytes) = match page {
        Page::DataPageV2 { is_compressed: false, .. } => return Ok(()),
        Page::DataPageV2 { buf, def_levels_byte_len, rep_levels_byte_len, .. } => {
            (buf, *def_levels_byte_len as usize + *rep_levels_byte_len as usize)
        }
        Page::DataPage { buf, .. } | Page::DictionaryPage { buf, .. } => (buf, 0),
    };
    let damaged = || fault("a page does not unpack to the size that it states");
    let (levels, packed) = buffer.split_at_checked(level_bytes).ok_or_else(damaged)?;
    let mut plain = Vec::with_capacity(plain_bytes as usize);
    plain.extend_from_slice(levels);
    if !packed.is_empty() {
        Decompressor::new(packed, BUFFER_BYTES).take(plain_bytes + 1).read_to_end(&mut plain)?;
    }
    if plain.len() as u64 != plain_bytes {
        return Err(damaged());
    }
    *buffer = plain.into();
    Ok(())
}
