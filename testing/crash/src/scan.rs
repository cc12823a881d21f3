//! Reading a folder as the running process sees it.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

const READ_BYTES: usize = 16 << 10;

/// The bytes of a file. Zeros at its end are left out: logs are laid out in advance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Content {
    pub(crate) bytes: Vec<u8>,
    pub(crate) length: usize,
    pub(crate) digest: u64,
}

impl Content {
    /// Reads a file to its end.
    pub(crate) fn read(mut file: impl Read) -> io::Result<Self> {
        let (mut bytes, mut length) = (Vec::new(), 0);
        let (mut piece, zeros) = (vec![0; READ_BYTES], vec![0; READ_BYTES]);
        while let count @ 1.. = file.read(&mut piece)? {
            if piece[..count] != zeros[..count] {
                bytes.resize(length, 0);
                bytes.extend_from_slice(&piece[..count]);
            }
            length += count;
        }
        Ok(Self::new(bytes, length))
    }

    /// These bytes, then zeros up to `length`.
    pub(crate) fn new(mut bytes: Vec<u8>, length: usize) -> Self {
        bytes.truncate(bytes.iter().rposition(|&byte| byte != 0).map_or(0, |last| last + 1));
        let mut hasher = DefaultHasher::new();
        (&bytes, length).hash(&mut hasher);
        Self { bytes, length, digest: hasher.finish() }
    }
}

/// A file or folder as it was found.
pub(crate) struct Found {
    /// Relative to the root.
    pub(crate) path: PathBuf,
    /// While it is open, the system gives its inode number to no other file.
    _handle: File,
    /// `None` for a folder.
    pub(crate) content: Option<Content>,
    /// The inode numbers behind the names in a folder.
    pub(crate) entries: BTreeMap<OsString, u64>,
}

/// All files and folders, by inode number.
pub(crate) type Scan = BTreeMap<u64, Found>;

/// Reads everything below `root`, again and again until no other thread changed it meanwhile.
pub(crate) fn scan(root: &Path) -> io::Result<Scan> {
    let mut previous: Option<Scan> = None;
    loop {
        let mut scan = Scan::new();
        match visit(root, PathBuf::new(), &mut scan) {
            Ok(_) if previous.as_ref().is_some_and(|it| is_same(it, &scan)) => return Ok(scan),
            Ok(_) => previous = Some(scan),
            Err(error) if error.kind() == ErrorKind::NotFound && root.exists() => previous = None,
            Err(error) => return Err(error),
        }
    }
}

fn is_same(one: &Scan, other: &Scan) -> bool {
    one.keys().eq(other.keys())
        && one
            .values()
            .zip(other.values())
            .all(|(one, other)| one.content == other.content && one.entries == other.entries)
}

fn visit(root: &Path, path: PathBuf, scan: &mut Scan) -> io::Result<u64> {
    let handle = File::open(root.join(&path))?;
    let metadata = handle.metadata()?;
    let (mut content, mut entries) = (None, BTreeMap::new());
    if metadata.is_dir() {
        for entry in fs::read_dir(root.join(&path))? {
            let name = entry?.file_name();
            let inode = visit(root, path.join(&name), scan)?;
            entries.insert(name, inode);
        }
    } else {
        content = Some(Content::read(&handle)?);
    }
    scan.insert(metadata.ino(), Found { path, _handle: handle, content, entries });
    Ok(metadata.ino())
}
