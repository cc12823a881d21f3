//! Damage to files: mostly to those of one node, which the others can make up for.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use rand::RngExt;
use rand::seq::IndexedRandom;

use crate::command::note;
use crate::node::Node;
use crate::run::Run;

/// A file is damaged within its first bytes, since a segment of the log is mostly empty.
const DAMAGED_WITHIN_BYTES: u64 = 256 << 10;

const PARTS: [&str; 6] = ["onefold.json", "onefold.copy.json", "table", "table", "log", "log"];

pub(super) async fn chunks(run: &mut Run) -> anyhow::Result<()> {
    let position = run.any_node();
    let is_stopped = run.random.random();
    if is_stopped {
        run.site.nodes[position].stop().await?;
    }
    for file in chunk_files(&run.site.nodes[position])? {
        if run.random.random() {
            damage(run, &file)?;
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

/// Damages one chunk on every node, while all are stopped.
pub(super) async fn every_copy_of_a_chunk(run: &mut Run) -> anyhow::Result<()> {
    let mut files = Vec::new();
    for node in &mut run.site.nodes {
        node.stop().await?;
        files.extend(chunk_files(node)?);
    }
    run.harm.may_lose_files = true;
    let name = files.choose(&mut run.random).and_then(|file| file.file_name());
    for file in files.iter().filter(|file| file.file_name() == name) {
        damage(run, file)?;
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
    files.retain(|file| file.extension().is_some_and(|extension| extension == "chunk"));
    Ok(files)
}

/// Flips any bit of any file below a folder.
pub(super) fn flip_bit_below(run: &mut Run, folder: &str) -> anyhow::Result<()> {
    let mut files = Vec::new();
    list_files(Path::new(folder), &mut files)?;
    let path = files.choose(&mut run.random).expect("the folder has files");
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
    damage(run, &file)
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
fn damage(run: &mut Run, path: &Path) -> anyhow::Result<()> {
    let file = File::options().read(true).write(true).open(path)?;
    let length = file.metadata()?.len();
    let offset = run.random.random_range(0..=length.saturating_sub(1).min(DAMAGED_WITHIN_BYTES));
    let shown = path.display();
    match run.random.random_range(0..4) {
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
