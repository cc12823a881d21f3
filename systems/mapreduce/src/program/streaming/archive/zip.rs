//! Reads zip files (also jars, wheels and eggs) by their central directory, one entry at a time. An index of all
//! entries, as `zip::ZipArchive` makes it, would take as much memory as the archive asks for.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::Path;

use zip::read::{ArchiveOffset, Config, OwnedZipFileEntry};
use zip::result::ZipError;
use zip::unstable::read::ZipIterable;
use zip::{CompressionMethod, ZipReadOptions};

use super::Tree;

/// Most bytes of the target of a link.
const TARGET_BYTES_MAX: u64 = 4 << 10;

/// Most bytes from the end record of Zip64 to the end of the file. A comment takes up to 64 KiB of them.
const END_BYTES_MAX: u64 = 128 << 10;

/// How that record begins (PKWARE's APPNOTE, section 4.3.14).
const ZIP64_END_MARK: &[u8] = b"PK\x06\x06";

/// How an entry's header begins, before its data and in the directory (sections 4.3.7 and 4.3.12).
const LOCAL_HEADER_MARK: [u8; 4] = *b"PK\x03\x04";
const CENTRAL_HEADER_MARK: [u8; 4] = *b"PK\x01\x02";

/// The fixed part of a header in the directory, and where in it the lengths of the three other parts stand.
const CENTRAL_HEADER_BYTES: usize = 46;
const CENTRAL_HEADER_LENGTHS: [usize; 3] = [28, 30, 32];

pub(super) fn unpack(file: &File, size: u64, tree: &mut Tree<'_>) -> io::Result<()> {
    // Without the offset, the library would search the whole file for a directory that is not in its place.
    let config = Config { archive_offset: ArchiveOffset::Known(0) };
    let mut archive = ZipIterable::try_new(Directory { file, size }, config).map_err(unreadable)?;
    let mut last_header = None;
    for entry in archive.files().map_err(unreadable)? {
        let entry = OwnedZipFileEntry::from(entry.map_err(unreadable)?);
        last_header = Some(entry.central_header_start());
        // Some programs of Windows write its separator.
        let with_slash = |&byte: &u8| if byte == b'\\' { b'/' } else { byte };
        let name: Vec<u8> = entry.name_raw().iter().map(with_slash).collect();
        let path = Path::new(OsStr::from_bytes(&name));
        if name.ends_with(b"/") {
            tree.folder(path)?;
        } else {
            extract(file, &entry, path, tree)?;
        }
    }
    if has_uncounted_entries(file, last_header)? {
        return Err(io::Error::other("it has more entries than it declares"));
    }
    Ok(())
}

/// The library reads as many entries as the end record declares. That count may be damaged, and some programs let it
/// wrap around at 65,536.
fn has_uncounted_entries(file: &File, last_header: Option<u64>) -> io::Result<bool> {
    let Some(start) = last_header else {
        return Ok(mark_at(file, 0)? == LOCAL_HEADER_MARK);
    };
    let mut header = [0; CENTRAL_HEADER_BYTES];
    file.read_exact_at(&mut header, start)?;
    let mut end = start + CENTRAL_HEADER_BYTES as u64;
    for at in CENTRAL_HEADER_LENGTHS {
        end += u64::from(u16::from_le_bytes([header[at], header[at + 1]]));
    }
    Ok(mark_at(file, end)? == CENTRAL_HEADER_MARK)
}

fn mark_at(file: &File, offset: u64) -> io::Result<[u8; 4]> {
    let mut mark = [0; 4];
    file.read_exact_at(&mut mark, offset)?;
    Ok(mark)
}

fn extract(
    mut file: &File,
    entry: &OwnedZipFileEntry,
    name: &Path,
    tree: &mut Tree<'_>,
) -> io::Result<()> {
    let refuse = |what| Err(io::Error::other(format!("{name:?} {what}")));
    if entry.encrypted() {
        return refuse("is encrypted");
    }
    if !matches!(entry.compression(), CompressionMethod::Stored | CompressionMethod::Deflated) {
        return refuse("is compressed with another method than deflate");
    }
    // Entries may share their bytes, and be slow to read however little they give.
    tree.charge(entry.compressed_size())?;
    let is_link = (entry.external_attributes() >> 16) & 0o170_000 == 0o120_000;
    // The library gives no more bytes than an entry declares.
    if is_link && entry.size() > TARGET_BYTES_MAX {
        return refuse("is damaged");
    }
    let opened = entry.as_ref().with_reader(&mut file, ZipReadOptions::new());
    let mut content = opened.map_err(unreadable)?;
    let written = if is_link {
        link(name, &mut content, tree)
    } else {
        tree.file(name, &mut content).map(drop)
    };
    match written {
        // Its checksum or its size is wrong.
        Err(error) if error.kind() == ErrorKind::InvalidData => refuse("is damaged"),
        written => written,
    }
}

fn link(name: &Path, content: &mut dyn Read, tree: &mut Tree<'_>) -> io::Result<()> {
    let mut target = Vec::new();
    content.read_to_end(&mut target)?;
    tree.link(name, OsStr::from_bytes(&target).into())
}

fn damaged() -> io::Error {
    io::Error::other("it is damaged or cut off")
}

fn unreadable(error: ZipError) -> io::Error {
    if let ZipError::Io(error) = error { error } else { damaged() }
}

/// The file, for finding and reading its directory. The library holds the end record of Zip64 in memory however long
/// that claims to be, so it is not shown one that begins too early.
struct Directory<'a> {
    file: &'a File,
    size: u64,
}

impl Read for Directory<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let bytes = self.file.read(into)?;
        if into[..bytes].starts_with(ZIP64_END_MARK) {
            let start = self.file.stream_position()? - bytes as u64;
            if start + END_BYTES_MAX < self.size {
                return Err(damaged());
            }
        }
        Ok(bytes)
    }
}

impl Seek for Directory<'_> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.file.seek(to)
    }
}
