//! The file system against the kernel's, against its own images, and at its limits.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;
use std::sync::Arc;

use chacha20::ChaCha8Rng;
use onefold_pair::limits::CHUNK_BYTES;
use onefold_pair::{Chunk, Image};
use rand_core::{Rng as _, SeedableRng as _};

use super::data::BLOCK_BYTES;
use super::*;

const ROOT: InodeId = InodeId::ROOT;

fn below(random: &mut ChaCha8Rng, bound: usize) -> usize {
    random.next_u32() as usize % bound
}

/// Few names, so that paths collide. None has `..`, so none leads out of the model's directory.
fn any_path(random: &mut ChaCha8Rng) -> String {
    let depth = [1, 1, 1, 2, 2, 3][below(random, 6)];
    let names: Vec<_> = (0..depth).map(|_| ["a", "b", "c", "tmp"][below(random, 4)]).collect();
    names.join("/") + if below(random, 12) == 0 { "/" } else { "" }
}

fn for_update() -> OpenOptions {
    let access = Access { read: true, write: true, append: false };
    OpenOptions { access, create: true, ..OpenOptions::default() }
}

fn create(scratch: &mut Scratch, path: &str) -> OpenFile {
    scratch.open(ROOT, path, for_update(), 0).unwrap()
}

#[derive(Debug)]
enum Operation {
    CreateDirectory(String),
    RemoveDirectory(String),
    Unlink(String),
    Rename(String, String),
    Link(String, String),
    Symlink(String, String),
    Open { path: String, exclusive: bool, truncate: bool },
    Close(usize),
    Write { file: usize, offset: u64, length: usize, byte: u8 },
    Resize(usize, u64),
}

impl Operation {
    fn any(random: &mut ChaCha8Rng, open_files: usize) -> Self {
        let path = any_path(random);
        let file = below(random, open_files.max(1));
        let offset = (below(random, 5) * CHUNK_BYTES + below(random, 3)).saturating_sub(1) as u64;
        match below(random, if open_files == 0 { 11 } else { 16 }) {
            0 | 1 => Self::CreateDirectory(path),
            2 => Self::RemoveDirectory(path),
            3 | 4 => Self::Unlink(path),
            5 | 6 => Self::Rename(path, any_path(random)),
            7 => Self::Link(path, any_path(random)),
            8 => Self::Symlink(any_path(random), path),
            choice @ (9 | 10) => {
                Self::Open { path, exclusive: below(random, 4) == 0, truncate: choice == 9 }
            }
            11 => Self::Close(file),
            12 => Self::Resize(file, offset),
            _ => {
                let length = below(random, 2 * CHUNK_BYTES);
                Self::Write { file, offset, length, byte: below(random, 5) as u8 }
            }
        }
    }

    fn on_scratch(
        &self,
        scratch: &mut Scratch,
        files: &mut Vec<OpenFile>,
        now_ns: u64,
    ) -> Result<(), FileError> {
        match self {
            Self::CreateDirectory(path) => scratch.create_directory(ROOT, path, now_ns)?,
            Self::RemoveDirectory(path) => scratch.remove_directory(ROOT, path, now_ns)?,
            Self::Unlink(path) => scratch.unlink(ROOT, path, now_ns)?,
            Self::Rename(old, new) => scratch.rename(ROOT, old, ROOT, new, now_ns)?,
            Self::Link(old, new) => {
                scratch.link(scratch.lookup(ROOT, old, LastLink::Keep)?, ROOT, new, now_ns)?;
            }
            Self::Symlink(target, path) => scratch.symlink(target, ROOT, path, now_ns)?,
            &Self::Open { ref path, exclusive, truncate } => {
                let options = OpenOptions { exclusive, truncate, ..for_update() };
                files.push(scratch.open(ROOT, path, options, now_ns)?);
            }
            &Self::Close(file) => scratch.close(files.remove(file)),
            &Self::Write { file, offset, length, byte } => {
                scratch.write_at(&files[file], offset, &vec![byte; length], now_ns)?;
            }
            &Self::Resize(file, size) => scratch.set_size(&files[file], size, now_ns)?,
        }
        Ok(())
    }

    fn on_kernel(&self, root: &Path, files: &mut Vec<fs::File>) -> io::Result<()> {
        match self {
            Self::CreateDirectory(path) => fs::create_dir(root.join(path))?,
            Self::RemoveDirectory(path) => fs::remove_dir(root.join(path))?,
            Self::Unlink(path) => fs::remove_file(root.join(path))?,
            Self::Rename(old, new) => fs::rename(root.join(old), root.join(new))?,
            Self::Link(old, new) => fs::hard_link(root.join(old), root.join(new))?,
            Self::Symlink(target, path) => std::os::unix::fs::symlink(target, root.join(path))?,
            &Self::Open { ref path, exclusive, truncate } => {
                let mut options = fs::File::options();
                options.read(true).write(true).create(true).truncate(truncate);
                files.push(options.create_new(exclusive).open(root.join(path))?);
            }
            &Self::Close(file) => drop(files.remove(file)),
            &Self::Write { file, offset, length, byte } => {
                files[file].write_all_at(&vec![byte; length], offset)?;
            }
            &Self::Resize(file, size) => files[file].set_len(size)?,
        }
        Ok(())
    }
}

fn assert_same_file(scratch: &Scratch, id: InodeId, model: &fs::File) {
    let expected = model.metadata().unwrap();
    let metadata = scratch.metadata(id).unwrap();
    assert_eq!((metadata.size, u64::from(metadata.links)), (expected.len(), expected.nlink()));
    let ours = scratch.read_data(id, 0, usize::MAX);
    let mut theirs = vec![0; metadata.size as usize];
    model.read_exact_at(&mut theirs, 0).unwrap();
    assert!(ours == theirs, "the contents differ");
}

fn assert_same_tree(scratch: &Scratch, directory: InodeId, model: &Path) {
    assert_eq!(scratch.list(directory, 0).unwrap().count(), fs::read_dir(model).unwrap().count());
    for entry in scratch.list(directory, 0).unwrap() {
        let path = model.join(entry.name);
        match entry.kind {
            FileKind::File => {
                assert_same_file(scratch, entry.inode, &fs::File::open(path).unwrap())
            }
            FileKind::Directory => assert_same_tree(scratch, entry.inode, &path),
            FileKind::Symlink => {
                let target = scratch.read_link(directory, entry.name).unwrap();
                assert_eq!(Path::new(&target), fs::read_link(path).unwrap());
            }
        }
    }
}

#[test]
fn random_operations_do_what_the_kernel_does() {
    for seed in 0..40 {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let model = tempfile::tempdir().unwrap();
        fs::create_dir(model.path().join("tmp")).unwrap();
        let mut model_files = Vec::new();
        let mut scratch = Scratch::default();
        let mut files = Vec::new();
        for step in 0..300 {
            let operation = Operation::any(&mut random, files.len());
            let ours = operation.on_scratch(&mut scratch, &mut files, step);
            let theirs = operation.on_kernel(model.path(), &mut model_files);
            // Where several errors apply, POSIX leaves open which is reported.
            assert_eq!(ours.is_ok(), theirs.is_ok(), "{seed}: {operation:?}: {ours:?}, {theirs:?}");
            if step % 20 == 19 {
                assert_same_tree(&scratch, ROOT, model.path());
                for (file, model_file) in files.iter().zip(&model_files) {
                    assert_same_file(&scratch, file.inode, model_file);
                }
            }
        }
    }
}

#[test]
fn images_and_refusals_leave_no_trace() {
    let mut refused_for_space = 0;
    for seed in 0..12 {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let limit = (2 + seed) * BLOCK_BYTES;
        let mut stayed = Scratch::default();
        stayed.set_limit(limit);
        let mut files = Vec::new();
        let mut image = Scratch::default().image();
        for step in 0..300 {
            let operation = Operation::any(&mut random, files.len());
            let mut moved = Scratch::from_image(&image).unwrap();
            moved.set_limit(limit);
            let result = operation.on_scratch(&mut moved, &mut files.clone(), step);
            assert_eq!(result, operation.on_scratch(&mut stayed, &mut files, step));
            assert!(result.is_ok() || moved.image() == image, "{seed}: {operation:?}");
            assert_eq!(moved.take_work(), stayed.take_work());
            refused_for_space += usize::from(result == Err(FileError::NoSpace));
            image = moved.image();
            assert!(image.bytes() <= moved.bytes() && moved.bytes() <= limit);
        }
        assert!(stayed.image() == image, "seed {seed}");
    }
    assert!(refused_for_space > 50, "{refused_for_space}");
}

fn damage(image: &mut Image, random: &mut ChaCha8Rng) {
    let slot = below(random, image.chunks.len() + 1);
    let mut spoil = |bytes: &[u8]| {
        let mut bytes = bytes.to_vec();
        let place = below(random, bytes.len().min(60));
        bytes[place] = [0, 1, 2, 3, 0x7f, 0xff][below(random, 6)];
        bytes
    };
    match image.chunks.get_mut(slot) {
        Some(Some(chunk)) => *chunk = Arc::new(Chunk::new(&spoil(chunk.bytes()))),
        Some(hole) => *hole = Some(Arc::new(Chunk::new(b"short"))),
        None => image.rest = spoil(&image.rest).into(),
    }
}

#[test]
fn a_damaged_image_is_refused_or_consistent() {
    let mut random = ChaCha8Rng::seed_from_u64(0);
    let mut scratch = Scratch::default();
    scratch.set_limit(6 * BLOCK_BYTES);
    let mut files = Vec::new();
    let mut refused = 0;
    for _ in 0..1500 {
        let _ = Operation::any(&mut random, files.len()).on_scratch(&mut scratch, &mut files, 0);
        let mut image = scratch.image();
        damage(&mut image, &mut random);
        let Some(mut damaged) = Scratch::from_image(&image) else {
            refused += 1;
            continue;
        };
        let mut files = files.clone();
        for _ in 0..10 {
            let _ =
                Operation::any(&mut random, files.len()).on_scratch(&mut damaged, &mut files, 0);
        }
        assert!(Scratch::from_image(&damaged.image()).is_some());
    }
    assert!(refused > 300, "{refused}");
    assert!(Scratch::from_image(&Image::default()).is_none());
}

#[test]
fn a_write_changes_its_block_and_one_page() {
    let mut scratch = Scratch::default();
    let files: Vec<_> = (0..1100).map(|name| create(&mut scratch, &name.to_string())).collect();
    for file in &files {
        scratch.write_at(file, 0, b"old", 1).unwrap();
    }
    let before = scratch.image();
    scratch.write_at(&files[700], 0, b"new", 2).unwrap();
    let after = scratch.image();
    let pairs = before.chunks.iter().flatten().zip(after.chunks.iter().flatten());
    assert_eq!(pairs.filter(|(old, new)| !Arc::ptr_eq(old, new)).count(), 2);
    assert!(after.rest.len() < 100);
}

#[test]
fn removing_while_listing_misses_no_name_and_frees_all_space() {
    let mut scratch = Scratch::default();
    let empty = scratch.image();
    let tmp = scratch.lookup(ROOT, "tmp", LastLink::Follow).unwrap();
    let mut names: BTreeSet<_> = (0..600).map(|number| format!("{number:0255}")).collect();
    for name in &names {
        let file = create(&mut scratch, &format!("tmp/{name}"));
        scratch.write_at(&file, SCRATCH_FILE_BYTES_MAX - 1, b"x", u64::MAX).unwrap();
    }
    let mut scratch = Scratch::from_image(&scratch.image()).unwrap();
    let mut cursor = 0;
    while !names.is_empty() {
        let entry = scratch.list(tmp, cursor).unwrap().next().unwrap();
        cursor = entry.next;
        let name = names.take(entry.name).unwrap();
        scratch.unlink(tmp, &name, 0).unwrap();
    }
    assert!(scratch.bytes() > 600 * BLOCK_BYTES, "open files keep their data");
    scratch.close_all();
    assert!(scratch.image() == empty);
}

#[test]
fn no_path_leaves_its_base() {
    let mut scratch = Scratch::default();
    let tmp = scratch.lookup(ROOT, "tmp", LastLink::Follow).unwrap();
    scratch.symlink("..", tmp, "up", 0).unwrap();
    assert_eq!(scratch.lookup(ROOT, "tmp/up/./tmp/..", LastLink::Follow), Ok(ROOT));
    for path in ["..", "up", "up/tmp", "/tmp"] {
        assert_eq!(scratch.lookup(tmp, path, LastLink::Follow), Err(FileError::NotPermitted));
    }
}

#[test]
fn names_depth_and_size_are_bounded() {
    let mut scratch = Scratch::default();
    let too_long = Err(FileError::NameTooLong);
    assert_eq!(scratch.create_directory(ROOT, &"n".repeat(256), 0), too_long);
    assert_eq!(scratch.create_directory(ROOT, &"./".repeat(2049), 0), too_long);
    for depth in 1..=SCRATCH_DEPTH_MAX {
        scratch.create_directory(ROOT, &"d/".repeat(depth), 0).unwrap();
    }
    assert_eq!(scratch.create_directory(ROOT, &"d/".repeat(SCRATCH_DEPTH_MAX + 1), 0), too_long);
    assert_eq!(scratch.rename(ROOT, "d", ROOT, "tmp/d", 0), too_long);
    assert!(Scratch::from_image(&scratch.image()).is_some());

    let file = create(&mut scratch, "file");
    assert_eq!(scratch.write_at(&file, u64::MAX, b"x", 0), Err(FileError::TooLarge));
    assert_eq!(scratch.set_size(&file, SCRATCH_FILE_BYTES_MAX + 1, 0), Err(FileError::TooLarge));
    assert_eq!(scratch.allocate(&file, 0, SCRATCH_FILE_BYTES_MAX, 0), Err(FileError::NoSpace));
    assert_eq!(scratch.read_at(&file, u64::MAX, 8), Ok(Vec::new()));
}
