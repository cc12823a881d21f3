//! Every state that a power loss can leave of a folder of chunks.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;
use std::error::Error;
use std::path::Path;

use bytes::Bytes;
use onefold_cipher::{Key, Vault};
use onefold_crash::{Crash, Recording, scratch_folder};
use onefold_files_chunkserver::{ChunkError, Operation, Summary};
use onefold_types::{ChunkId, ChunkVersion, ClusterId, NodeId};

use super::files::Files;
use super::folder::{Folder, Label, read_label, write_label};
use super::keys::WrappedKeys;

const WRITTEN: ChunkId = ChunkId(1);
const COPIED: ChunkId = ChunkId(2);
const VERSION: ChunkVersion = ChunkVersion(1);

type Replicas = BTreeMap<ChunkId, Summary>;

fn open(vault: &Vault, root: &Path) -> Result<(Files, Replicas), Box<dyn Error>> {
    let (path, cluster) = (root.join("chunks"), ClusterId(7));
    let label = Label { disk: 3, node: NodeId(1), incarnation: 5 };
    onefold_disk::create_folders(&path)?;
    if read_label(&path, cluster).is_err() {
        assert_eq!(
            super::folder::names(&path)?.count(),
            0,
            "the label is durable before any replica"
        );
        write_label(&path, cluster, label, &WrappedKeys::default())?;
    }
    let folder = Folder::open(&path, cluster, label)?;
    let chunks = folder.list(&|| ())?;
    let files = Files::new(vault.clone(), folder, cluster, label.node, Default::default());
    let found = chunks.into_iter().map(|chunk| Ok((chunk, files.load(chunk)?)));
    let found = found.collect::<Result<_, ChunkError>>()?;
    Ok((files, found))
}

/// The bytes that every chunk has in this range.
fn data(from: u64, to: u64) -> Bytes {
    (from..to).map(|at| (at % 251) as u8 + 1).collect()
}

fn append(from: u64, to: u64) -> Operation {
    Operation::Append { pieces: vec![data(from, to)] }
}

fn copy(files: &Files) -> Result<Summary, ChunkError> {
    let copy = files.start_copy(COPIED, VERSION)?;
    copy.change(&append(0, 3000), &Default::default())?;
    copy.change(&Operation::Seal { version: VERSION, length: 3000 }, &Default::default())?;
    files.execute(COPIED, Operation::Install)
}

/// The folder opens with the replicas of the last acknowledged step or of the next, and their bytes.
fn check(crash: Crash<'_>, vault: &Vault, steps: &[Replicas]) -> Result<(), Box<dyn Error>> {
    let (files, found) = open(vault, crash.root)?;
    if !steps.iter().skip(crash.acknowledged).take(2).any(|step| *step == found) {
        return Err(format!("it holds {found:?}").into());
    }
    for (chunk, Summary { version, length, .. }) in found {
        if files.read(chunk, version, 0, length as usize)? != data(0, length) {
            return Err(format!("chunk {chunk} has other bytes").into());
        }
    }
    Ok(())
}

#[test]
fn replicas_keep_what_was_acknowledged_with_and_without_encryption() {
    for vault in [Vault::default(), Vault::new(Key::random())] {
        let root = scratch_folder();
        let recording = Recording::start(root.path());
        let (files, mut replicas) = open(&vault, root.path()).unwrap();
        let mut steps = vec![replicas.clone()];
        let mut acknowledge = |chunk, summary| {
            replicas.insert(chunk, summary);
            steps.push(replicas.clone());
            recording.acknowledge();
        };
        for operation in [
            Operation::Create { version: VERSION },
            append(0, 100),
            append(100, 2000),
            // Fills the first block, whose checksum goes into the table.
            append(2000, 67_000),
            append(67_000, 68_000),
            Operation::Fence { version: ChunkVersion(2) },
            Operation::Seal { version: ChunkVersion(3), length: 67_000 },
        ] {
            acknowledge(WRITTEN, files.execute(WRITTEN, operation).unwrap());
        }
        acknowledge(COPIED, copy(&files).unwrap());
        recording.finish().check(|crash| check(crash, &vault, &steps)).unwrap();
    }
}

#[test]
fn a_replica_whose_name_was_not_synced_before_a_restart_keeps_later_appends() {
    let (root, vault) = (scratch_folder(), Vault::default());
    let (files, _) = open(&vault, root.path()).unwrap();
    // The first sync is that of the file.
    let recording = Recording::start(root.path()).failing_sync(1);
    files.execute(WRITTEN, Operation::Create { version: VERSION }).unwrap_err();
    let (files, found) = open(&vault, root.path()).unwrap();
    let appended = [(WRITTEN, files.execute(WRITTEN, append(0, 100)).unwrap())].into();
    recording.acknowledge();
    let steps = [found, appended];
    recording.finish().since(1).check(|crash| check(crash, &vault, &steps)).unwrap();
}

#[test]
fn whole_pieces_that_bypass_the_cache_are_kept_too() {
    let (root, vault) = (scratch_folder(), Vault::default());
    let (files, _) = open(&vault, root.path()).unwrap();
    files.execute(WRITTEN, Operation::Create { version: VERSION }).unwrap();
    let step = |from, to| [(WRITTEN, files.execute(WRITTEN, append(from, to)).unwrap())].into();
    let (before, recording) = (step(0, 100), Recording::start(root.path()));
    let steps = [before, step(100, 100 + crate::limits::PIECE_BYTES_MAX as u64)];
    recording.acknowledge();
    recording.finish().check(|crash| check(crash, &vault, &steps)).unwrap();
}
