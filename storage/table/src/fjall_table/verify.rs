//! Checks of fjall's files that fjall itself leaves out.
//!
//! The file `current` of each tree names its newest version file and the checksum of it; the version
//! file lists the tree's tables and files of large values, and the checksum of each. fjall writes these
//! checksums but does not compare them.

use std::fs::{self, File};
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::{Xxh3Default, xxh3_128};

use super::flips::CORRECTED_BYTES_MAX;
use crate::TableError;

pub(super) const VERSION_MARKER: &[u8] = b"FJL\x03";
const KEYSPACES: &str = "keyspaces";
/// fjall's own tree and that of the table.
const TREES: usize = 2;
/// Number and checksum of the version file, type of the checksum.
const CURRENT_BYTES: usize = 8 + 16 + 1;

/// Checks the small files that say what belongs to the store. Tables are checked block by block
/// when they are read.
pub(super) fn check_manifests(store: &Path) -> Result<(), TableError> {
    let marker = store.join("version");
    match fs::read(&marker) {
        Ok(bytes) if bytes == VERSION_MARKER => {}
        Ok(_) => return Err(corrupt(&marker, "it does not hold the storage engine's version")),
        Err(error) => return Err(missing_or_io(&marker, error)),
    }
    let keyspaces = store.join(KEYSPACES);
    let trees = trees(store).map_err(|error| missing_or_io(&keyspaces, error))?;
    if trees.len() != TREES {
        let reason = format!("it holds {} trees instead of {TREES}", trees.len());
        return Err(corrupt(&keyspaces, &reason));
    }
    for tree in trees {
        check_version_file(&tree)?;
    }
    Ok(())
}

/// Looks for the file that is damaged, by reading everything. Only for naming it in an error.
pub(super) fn damaged_file(store: &Path) -> Option<PathBuf> {
    if let Err(TableError::Corrupt { file, .. }) = check_manifests(store) {
        return Some(file);
    }
    damaged_parts(store).next().map(|(file, _)| file)
}

/// The version files and files `current` that have one flipped bit, each with the bytes that the checksum confirms.
pub(super) fn corrections(store: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let trees = trees(store).unwrap_or_default();
    let damaged = trees.iter().filter(|tree| check_version_file(tree).is_err());
    damaged.filter_map(|tree| correction(tree)).collect()
}

fn correction(tree: &Path) -> Option<(PathBuf, Vec<u8>)> {
    let named_by = |current: &[u8]| {
        let path = tree.join(format!("v{}", u64::from_le_bytes(*current.first_chunk()?)));
        fs::read(&path).ok().map(|version| (path, version))
    };
    let fits = |current: &[u8], version: &[u8]| {
        current[8..24] == xxh3_128(version).to_le_bytes() && current[24] == 0
    };
    let path = tree.join("current");
    let current = fs::read(&path).ok().filter(|bytes| bytes.len() == CURRENT_BYTES)?;
    let is_right =
        |current: &[u8]| named_by(current).is_some_and(|(_, version)| fits(current, &version));
    if let Some(corrected) = flip_until(current.clone(), is_right) {
        return Some((path, corrected));
    }
    let (path, version) =
        named_by(&current).filter(|(_, version)| version.len() <= CORRECTED_BYTES_MAX)?;
    Some((path, flip_until(version, |version| fits(&current, version))?))
}

/// The bytes with the one bit flipped that makes them right, if there is one.
fn flip_until(mut bytes: Vec<u8>, is_right: impl Fn(&[u8]) -> bool) -> Option<Vec<u8>> {
    for bit in 0..8 * bytes.len() {
        bytes[bit / 8] ^= 1 << (bit % 8);
        if is_right(&bytes) {
            return Some(bytes);
        }
        bytes[bit / 8] ^= 1 << (bit % 8);
    }
    None
}

fn trees(store: &Path) -> io::Result<Vec<PathBuf>> {
    let mut trees = Vec::new();
    for entry in fs::read_dir(store.join(KEYSPACES))? {
        let path = entry?.path();
        if path.is_dir() {
            trees.push(path);
        }
    }
    trees.sort_unstable();
    Ok(trees)
}

/// The newest version file of a tree, after comparing its checksum.
fn check_version_file(tree: &Path) -> Result<PathBuf, TableError> {
    let current = tree.join("current");
    let bytes = fs::read(&current).map_err(|error| missing_or_io(&current, error))?;
    let Ok(bytes) = <[u8; CURRENT_BYTES]>::try_from(bytes) else {
        return Err(corrupt(&current, "it has a wrong length"));
    };
    let [number @ .., _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _] = bytes;
    let mut expected = [0; 16];
    expected.copy_from_slice(&bytes[8..24]);
    let version = tree.join(format!("v{}", u64::from_le_bytes(number)));
    let found = file_checksum(&version).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => {
            corrupt(&current, &format!("it names {}, which is missing", version.display()))
        }
        _ => TableError::Io { path: version.clone(), source: error },
    })?;
    if found != u128::from_le_bytes(expected) || bytes[24] != 0 {
        let reason = "its checksum does not match the one in the file `current` beside it";
        return Err(corrupt(&version, reason));
    }
    Ok(version)
}

/// The tables and files of values that do not match their checksums, each with that checksum.
pub(super) fn damaged_parts(store: &Path) -> impl Iterator<Item = (PathBuf, u128)> {
    let trees = trees(store).unwrap_or_default();
    let parts = trees.into_iter().filter_map(|tree| parts_of(&tree)).flatten();
    parts.filter(|(file, checksum)| file_checksum(file).ok() != Some(*checksum))
}

/// The tables and files of values of a tree, each with its checksum.
fn parts_of(tree: &Path) -> Option<Vec<(PathBuf, u128)>> {
    let version = check_version_file(tree).ok()?;
    let tables = tables_of(&version)?.into_iter().map(|part| ("tables", part));
    let values = values_of(&version)?.into_iter().map(|part| ("blobs", part));
    let mut parts = Vec::new();
    for (folder, (number, checksum)) in tables.chain(values) {
        parts.push((tree.join(folder).join(number.to_string()), checksum));
    }
    Some(parts)
}

/// Number and checksum of each table that a version file lists.
fn tables_of(version: &Path) -> Option<Vec<(u64, u128)>> {
    let mut reader = section_of(version, b"tables")?;
    let mut tables = Vec::new();
    let [levels] = array(&mut reader)?;
    for _ in 0..levels {
        let [runs] = array(&mut reader)?;
        for _ in 0..runs {
            for _ in 0..u32::from_le_bytes(array(&mut reader)?) {
                let number = u64::from_le_bytes(array(&mut reader)?);
                let [_checksum_type] = array(&mut reader)?;
                let checksum = u128::from_le_bytes(array(&mut reader)?);
                let _global_sequence: [u8; 8] = array(&mut reader)?;
                tables.push((number, checksum));
            }
        }
    }
    Some(tables)
}

/// Number and checksum of each file of large values that a version file lists.
fn values_of(version: &Path) -> Option<Vec<(u64, u128)>> {
    let mut reader = section_of(version, b"blob_files")?;
    let mut files = Vec::new();
    for _ in 0..u32::from_le_bytes(array(&mut reader)?) {
        let number = u64::from_le_bytes(array(&mut reader)?);
        let [_checksum_type] = array(&mut reader)?;
        files.push((number, u128::from_le_bytes(array(&mut reader)?)));
    }
    Some(files)
}

fn section_of(version: &Path, name: &[u8]) -> Option<impl Read + use<>> {
    let archive = sfa::Reader::new(version).ok()?;
    let section = archive.toc().section(name)?;
    let mut file = BufReader::new(File::open(version).ok()?);
    file.seek(SeekFrom::Start(section.pos())).ok()?;
    Some(file.take(section.len()))
}

fn array<const N: usize>(reader: &mut impl Read) -> Option<[u8; N]> {
    let mut bytes = [0; N];
    reader.read_exact(&mut bytes).ok()?;
    Some(bytes)
}

fn file_checksum(path: &Path) -> io::Result<u128> {
    let mut file = File::open(path)?;
    let mut hasher = Xxh3Default::new();
    let mut buffer = vec![0; 256 << 10];
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(hasher.digest128()),
            read => hasher.update(&buffer[..read]),
        }
    }
}

fn missing_or_io(path: &Path, source: io::Error) -> TableError {
    match source.kind() {
        io::ErrorKind::NotFound => corrupt(path, "it is missing"),
        _ => TableError::Io { path: path.to_owned(), source },
    }
}

fn corrupt(path: &Path, reason: &str) -> TableError {
    TableError::Corrupt { file: path.to_owned(), reason: reason.to_owned() }
}
