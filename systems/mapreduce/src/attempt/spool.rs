//! Copies between a job's files and the worker's disk.

use std::io::{Read, Write};
use std::path::Path;

use onefold_cipher::Vault;
use onefold_disk::ScratchPacer;

use super::{OutputFile, Pieces, Stop, TaskError};

/// Bytes that are read from the disk at once.
const PIECE_BYTES: u64 = 1 << 20;

/// Writes all pieces into a new file of the disk.
pub(crate) fn download(
    pieces: &mut dyn Pieces,
    vault: &Vault,
    target: &Path,
    stop: &Stop,
) -> Result<(), TaskError> {
    let disk = |source| TaskError::disk("write", target, source);
    let mut file = vault.create_file(target).map_err(disk)?;
    let pacer = ScratchPacer::new(target);
    while let Some(piece) = pieces.next()? {
        stop.proceed()?;
        file.write_all(&piece).map_err(disk)?;
        pacer.wrote(file.raw(), piece.len() as u64).map_err(disk)?;
    }
    Ok(())
}

/// Appends a scratch file to an output file, and finishes that.
pub(crate) fn upload(
    source: &Path,
    mut target: Box<dyn OutputFile + '_>,
    stop: &Stop,
) -> Result<(), TaskError> {
    let disk = |error| TaskError::disk("read", source, error);
    let mut file = Vault::scratch().open_file(source).map_err(disk)?;
    loop {
        stop.proceed()?;
        let mut piece = Vec::new();
        if (&mut file).take(PIECE_BYTES).read_to_end(&mut piece).map_err(disk)? == 0 {
            return target.finish();
        }
        target.write(piece.into())?;
    }
}
