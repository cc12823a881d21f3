//! Lets a part of what a node had not synced outlast a power cut.
//!
//! Before the cut the node's files are opened, and so stay readable as the node left them. After it the disk
//! has them as they were synced. Each sector in which the two differ is then written, or not. That is one of
//! the states of `onefold-crash`: unsynced sectors kept or dropped, each by itself, and a length in between.
//! Names stay as they were synced.

use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind};
use std::ops::AddAssign;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rand::RngExt;
use serde::Serialize;

const SECTOR_BYTES: usize = 512;
/// How much of two files is compared at once.
const PIECE_BYTES: usize = 2048 * SECTOR_BYTES;
/// The chance of each sector, of which each file draws one. Some sectors in a row make a whole record.
const CHANCES_TO_SURVIVE: [f64; 3] = [0.2, 0.5, 0.9];

/// The kernel has written an older file by itself, and comparing those would take longer with each round.
const UNSYNCED_AGE_MAX: Duration = Duration::from_secs(120);

/// What became of sectors that were not synced.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Torn {
    pub kept: u64,
    pub dropped: u64,
}

impl AddAssign for Torn {
    fn add_assign(&mut self, other: Self) {
        self.kept += other.kept;
        self.dropped += other.dropped;
    }
}

/// The files below some folders, with all that was written to them.
#[derive(Default)]
pub struct Written(Vec<(PathBuf, File)>);

impl Written {
    /// Opens the files below a folder in which no node writes any more.
    pub fn open(&mut self, folder: &Path) -> io::Result<()> {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            match self.open_entry(&entry) {
                // The command of a job may outlive its node for a moment.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                opened => opened?,
            }
        }
        Ok(())
    }

    fn open_entry(&mut self, entry: &fs::DirEntry) -> io::Result<()> {
        let kind = entry.file_type()?;
        if kind.is_dir() {
            self.open(&entry.path())?;
        } else if kind.is_file() && !is_old(&entry.metadata()?)? {
            self.0.push((entry.path(), File::open(entry.path())?));
        }
        Ok(())
    }

    /// Writes some of what they lack to the files that have these paths after the cut. It blocks.
    pub fn tear(self) -> io::Result<Torn> {
        let mut random = rand::rng();
        let mut torn = Torn::default();
        for (path, written) in self.0 {
            let Ok(found) = path.symlink_metadata() else { continue };
            if !is_same_file(&found, &written.metadata()?)? {
                continue;
            }
            let synced = File::options().read(true).write(true).open(&path)?;
            let chance = CHANCES_TO_SURVIVE[random.random_range(0..CHANCES_TO_SURVIVE.len())];
            let of_file = mix(&written, &synced, || random.random_bool(chance))?;
            if of_file.kept > 0 {
                // What has outlasted one cut is on the disk.
                onefold_disk::sync_all(&synced, &path)?;
            }
            torn += of_file;
        }
        Ok(torn)
    }
}

fn is_old(file: &Metadata) -> io::Result<bool> {
    Ok(file.modified()?.elapsed().is_ok_and(|age| age > UNSYNCED_AGE_MAX))
}

/// A name that was not synced may stand for another file after the cut, and the number of an inode is reused.
fn is_same_file(one: &Metadata, other: &Metadata) -> io::Result<bool> {
    Ok(one.ino() == other.ino() && one.created()? == other.created()?)
}

/// Copies those of the sectors that differ for which `survives` says so.
fn mix(written: &File, synced: &File, mut survives: impl FnMut() -> bool) -> io::Result<Torn> {
    let written_bytes = written.metadata()?.len();
    let synced_bytes = synced.metadata()?.len();
    let mut torn = Torn::default();
    for start in (0..written_bytes).step_by(PIECE_BYTES) {
        let new = read_piece(written, start, written_bytes)?;
        let old = read_piece(synced, start, synced_bytes)?;
        let mut old_sectors = old.chunks(SECTOR_BYTES);
        for (offset, sector) in (start..).step_by(SECTOR_BYTES).zip(new.chunks(SECTOR_BYTES)) {
            if old_sectors.next().is_some_and(|old_sector| old_sector.starts_with(sector)) {
                continue;
            }
            if survives() {
                synced.write_all_at(sector, offset)?;
                torn.kept += 1;
            } else {
                torn.dropped += 1;
            }
        }
    }
    Ok(torn)
}

fn read_piece(file: &File, start: u64, file_bytes: u64) -> io::Result<Vec<u8>> {
    let length = file_bytes.saturating_sub(start).min(PIECE_BYTES as u64);
    let mut piece = vec![0; length as usize];
    file.read_exact_at(&mut piece, start)?;
    Ok(piece)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sectors(fills: &[u8]) -> Vec<u8> {
        fills.iter().flat_map(|fill| [*fill; SECTOR_BYTES]).collect()
    }

    fn file(content: &[u8]) -> File {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(content, 0).unwrap();
        file
    }

    #[test]
    fn unsynced_sectors_are_kept_or_dropped_and_synced_ones_stay() {
        let synced = file(&sectors(&[1, 2, 3]));
        let written = file(&sectors(&[1, 4, 5, 6, 7, 8]));
        let mut fates = [false, true, false, true, false].into_iter();
        let torn = mix(&written, &synced, || fates.next().unwrap()).unwrap();
        assert_eq!((torn.kept, torn.dropped), (2, 3));
        let length = synced.metadata().unwrap().len();
        assert_eq!(read_piece(&synced, 0, length).unwrap(), sectors(&[1, 2, 5, 0, 7]));
    }

    #[test]
    fn a_file_that_was_written_long_ago_is_not_compared() {
        let folder = tempfile::tempdir().unwrap();
        let recent = folder.path().join("recent");
        fs::write(&recent, "text").unwrap();
        let old = File::create(folder.path().join("old")).unwrap();
        old.set_modified(std::time::UNIX_EPOCH).unwrap();
        let mut written = Written::default();
        written.open(folder.path()).unwrap();
        let paths: Vec<PathBuf> = written.0.into_iter().map(|(path, _)| path).collect();
        assert_eq!(paths, [recent]);
    }

    #[test]
    fn another_file_of_the_same_name_gets_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("state");
        fs::write(&path, sectors(&[1; 100])).unwrap();
        let mut written = Written::default();
        written.open(folder.path()).unwrap();
        fs::remove_file(&path).unwrap();
        fs::write(&path, "former").unwrap();
        written.tear().unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"former");
    }
}
