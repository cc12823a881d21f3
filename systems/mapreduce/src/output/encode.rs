//! Compresses output as Hadoop's codecs do.

use std::io::{self, Write};
use std::mem::take;

use bzip2::write::BzEncoder;
use flate2::write::{GzEncoder, ZlibEncoder};

use crate::api::Codec;

/// Bytes in a block of snappy or lz4. Hadoop reads each into a buffer of 256 KiB, also if it has grown.
const BLOCK_BYTES: usize = 128 << 10;

/// One stream for a whole file: some readers stop after the first of several.
pub(super) enum Encoder {
    Plain,
    Deflate(ZlibEncoder<Vec<u8>>),
    Gzip(GzEncoder<Vec<u8>>),
    Bzip2(BzEncoder<Vec<u8>>),
    Zstandard(zstd::stream::write::Encoder<'static, Vec<u8>>),
    Blocks(fn(&[u8]) -> io::Result<Vec<u8>>),
}

impl Encoder {
    pub(super) fn new(codec: Option<Codec>) -> io::Result<Self> {
        let Some(codec) = codec else { return Ok(Self::Plain) };
        Ok(match codec {
            Codec::Deflate => Self::Deflate(ZlibEncoder::new(Vec::new(), Default::default())),
            Codec::Gzip => Self::Gzip(GzEncoder::new(Vec::new(), Default::default())),
            Codec::Bzip2 => Self::Bzip2(BzEncoder::new(Vec::new(), Default::default())),
            Codec::Zstandard => Self::Zstandard(zstd::stream::write::Encoder::new(Vec::new(), 0)?),
            Codec::Snappy => Self::Blocks(|it| Ok(snap::raw::Encoder::new().compress_vec(it)?)),
            Codec::Lz4 => Self::Blocks(|it| Ok(lz4_flex::block::compress(it))),
        })
    }

    /// Takes bytes, and answers what can be stored so far.
    pub(super) fn encode(&mut self, bytes: Vec<u8>) -> io::Result<Vec<u8>> {
        match self {
            Self::Plain => Ok(bytes),
            Self::Deflate(it) => it.write_all(&bytes).map(|()| take(it.get_mut())),
            Self::Gzip(it) => it.write_all(&bytes).map(|()| take(it.get_mut())),
            Self::Bzip2(it) => it.write_all(&bytes).map(|()| take(it.get_mut())),
            Self::Zstandard(it) => it.write_all(&bytes).map(|()| take(it.get_mut())),
            Self::Blocks(compress) => {
                let mut out = Vec::new();
                for block in bytes.chunks(BLOCK_BYTES) {
                    let compressed = compress(block)?;
                    out.extend((block.len() as u32).to_be_bytes());
                    out.extend((compressed.len() as u32).to_be_bytes());
                    out.extend(compressed);
                }
                Ok(out)
            }
        }
    }

    /// The rest of the stream.
    pub(super) fn finish(self) -> io::Result<Vec<u8>> {
        match self {
            Self::Plain | Self::Blocks(_) => Ok(Vec::new()),
            Self::Deflate(it) => it.finish(),
            Self::Gzip(it) => it.finish(),
            Self::Bzip2(it) => it.finish(),
            Self::Zstandard(it) => it.finish(),
        }
    }
}
