//! An output file of lines, compressed or not.

use super::Writer;
use super::encode::Encoder;
use crate::api::JobDefinition;
use crate::attempt::{OutputFile, TaskError};

pub(super) struct TextFile<'a> {
    file: Box<dyn OutputFile + 'a>,
    encoder: Encoder,
    /// A part that is to be dropped is recognised by having no byte.
    is_dropped: bool,
    bytes: u64,
}

impl<'a> TextFile<'a> {
    pub(super) fn new(
        spec: &JobDefinition,
        file: Box<dyn OutputFile + 'a>,
    ) -> Result<Self, TaskError> {
        let encoder = Encoder::new(spec.codec()).map_err(not_compressed)?;
        Ok(Self { file, encoder, is_dropped: spec.drops_empty_parts(), bytes: 0 })
    }

    fn store(&mut self, bytes: Vec<u8>) -> Result<(), TaskError> {
        self.bytes += bytes.len() as u64;
        if bytes.is_empty() { Ok(()) } else { self.file.write(bytes.into()) }
    }
}

impl Writer for TextFile<'_> {
    fn write(&mut self, bytes: Vec<u8>) -> Result<(), TaskError> {
        self.is_dropped = false;
        let encoded = self.encoder.encode(bytes).map_err(not_compressed)?;
        self.store(encoded)
    }

    fn finish(mut self: Box<Self>) -> Result<u64, TaskError> {
        if !self.is_dropped {
            let rest = std::mem::replace(&mut self.encoder, Encoder::Plain).finish();
            self.store(rest.map_err(not_compressed)?)?;
        }
        self.file.finish()?;
        Ok(self.bytes)
    }
}

fn not_compressed(error: std::io::Error) -> TaskError {
    TaskError::user(format!("the output cannot be compressed: {error}"))
}
