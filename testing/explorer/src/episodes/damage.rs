//! Damage to files: mostly to those of one node, which the others can make up for.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use chacha20::ChaCha8Rng;
use rand::seq::{IndexedRandom, IteratorRandom};
use rand::{RngExt, SeedableRng};

use crate::command::note;
use crate::node::Node;
use crate::run::Run;

/// A segment of the log is mostly empty, so most damage lies within a file's first bytes.
const HEAD_BYTES: u64 = 256 << 10;

/// Damage within the last bytes of a chunk looks like a torn write.
const TAIL_BYTES: u64 = 16 << 10;

/// Many chunks hold only files that were overwritten.
const ROTTEN_CHUNKS_MAX: usize = 3;

const PARTS: [&str; 6] = ["onefold.json", "onefold.copy.json", "table", "table", "log", "log"];

pub(super) async fn chunks(run: &mut Run) -> anyhow::Result<()> {
    let position = run.any_node();
    let is_stopped = run.random.random();
    if is_stopped {
        run.site.nodes[position].stop().await?;
    }
    for file in chunk_files(&run.site.nodes[position])? {
        if run.random.random() {
            damage(&mut run.random, &file)?;
        }
    }
    if is_stopped {
        run.site.start(position)?;
        run.site.until_ready(position).await?;
    }
    // Damage that nobody finds would add up over the episodes, until a chunk has no intact copy.
    run.must("fs scrub").await?;
    Ok(())
}

/// Damages some chunks on every node, while all are stopped.
pub(super) async fn every_copy_of_chunks(run: &mut Run) -> anyhow::Result<()> {
    let mut files = Vec::new();
    for node in &mut run.site.nodes {
        node.stop().await?;
        files.extend(chunk_files(node)?);
    }
    run.harm.may_lose_files = true;
    let names = BTreeSet::from_iter(files.iter().map(|file| file.file_name()));
    let count = run.random.random_range(1..=ROTTEN_CHUNKS_MAX);
    for name in names.into_iter().sample(&mut run.random, count) {
        // Copies that are damaged in different blocks still make up for each other, so most get the same damage.
        let is_alike = run.random.random_ratio(2, 3);
        let common_seed = run.random.random();
        for file in files.iter().filter(|file| file.file_name() == name) {
            let seed = if is_alike { common_seed } else { run.random.random() };
            damage(&mut ChaCha8Rng::seed_from_u64(seed), file)?;
        }
    }
    for position in 0..run.site.nodes.len() {
        run.site.start(position)?;
    }
    for position in 0..run.site.nodes.len() {
        run.site.until_ready(position).await?;
    }
    // It fails if it finds a file that is lost.
    run.ask("fs scrub").await?;
    Ok(())
}

fn chunk_files(node: &Node) -> anyhow::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for folder in node.chunk_folders() {
        list_files(Path::new(&folder), &mut files)?;
    }
    files.retain(|file| is_chunk(file));
    Ok(files)
}

fn is_chunk(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "chunk")
}

/// Flips a bit below a folder. Either each bit is as likely as any other, or each file, which favours the metadata.
pub(super) fn flip_bit_below(run: &mut Run, folder: &str) -> anyhow::Result<()> {
    let mut files = Vec::new();
    list_files(Path::new(folder), &mut files)?;
    let is_by_size = run.random.random_ratio(2, 3);
    let weight = |file: &PathBuf| {
        if is_by_size { file.metadata().map_or(0, |about| about.len()) } else { 1 }
    };
    let path = files.choose_weighted(&mut run.random, weight)?;
    let length = path.metadata()?.len();
    flip_bit(path, run.random.random_range(0..length.max(1)))
}

pub(super) async fn data_directory(run: &mut Run) -> anyhow::Result<()> {
    let position = run.any_node();
    let node = &mut run.site.nodes[position];
    node.stop().await?;
    run.harm.may_stop_nodes = true;
    let part = PathBuf::from(node.path("data"))
        .join(PARTS.choose(&mut run.random).expect("there are parts"));
    if part.is_dir() && run.random.random_ratio(1, 4) {
        note(format_args!("{} is deleted", part.display()));
        return Ok(fs::remove_dir_all(part)?);
    }
    let mut files = Vec::new();
    list_files(&part, &mut files)?;
    let file = files.choose(&mut run.random).expect("each part has files").clone();
    damage(&mut run.random, &file)
}

/// Adds the files at or below a path, in the order of their names.
fn list_files(path: &Path, files: &mut Vec<PathBuf>) -> anyhow::Result<()> {
    if !path.is_dir() {
        files.push(path.to_owned());
        return Ok(());
    }
    let entries = fs::read_dir(path)?.map(|entry| Ok(entry?.path()));
    let mut entries = entries.collect::<anyhow::Result<Vec<_>>>()?;
    entries.sort();
    entries.iter().try_for_each(|entry| list_files(entry, files))
}

/// Deletes a file, cuts it short, or flips one of its bits.
fn damage(random: &mut ChaCha8Rng, path: &Path) -> anyhow::Result<()> {
    let file = File::options().read(true).write(true).open(path)?;
    let length = file.metadata()?.len();
    let last = length.saturating_sub(1);
    let offset = if is_chunk(path) && random.random() {
        random.random_range(last.saturating_sub(TAIL_BYTES)..=last)
    } else {
        random.random_range(0..=last.min(HEAD_BYTES))
    };
    let shown = path.display();
    match random.random_range(0..4) {
        0 => {
            note(format_args!("{shown} is deleted"));
            fs::remove_file(path)?;
        }
        1 => {
            note(format_args!("{shown} is cut from {length} to {offset} bytes"));
            file.set_len(offset)?;
        }
        _ => flip_bit(path, offset)?,
    }
    Ok(())
}

fn flip_bit(path: &Path, offset: u64) -> anyhow::Result<()> {
    let file = File::options().read(true).write(true).open(path)?;
    let length = file.metadata()?.len();
    note(format_args!("{} has a wrong bit at {offset} of {length}", path.display()));
    let mut byte = [0];
    file.read_at(&mut byte, offset)?;
    Ok(file.write_all_at(&[byte[0] ^ 1], offset)?)
}
