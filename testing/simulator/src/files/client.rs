//! What people do with files: write small ones and big ones, put records behind them, replace, remove,
//! copy and rename them, and read.

use std::collections::BTreeMap;

use bytes::Bytes;
use onefold_files_api::{
    Condition, CopyOptions, CreateOptions, FilePath, FilesError, Removal,
    content::{Content, Extent},
};
use onefold_files_client::write::PieceWriter;
use onefold_files_host::Host;
use onefold_files_namespace::{Command, Query};
use onefold_types::ChunkId;

use super::{
    coverage::Branch,
    namespace::BUCKET,
    world::{MILLISECOND, Micros, Process, World},
};
use crate::random::Random;

/// Bytes that no other write has.
fn content(seed: u64, length: u64) -> Bytes {
    let mut random = Random::new(seed);
    let words = length.div_ceil(8);
    let mut bytes: Vec<u8> = (0..words).flat_map(|_| random.any().to_le_bytes()).collect();
    bytes.truncate(length as usize);
    bytes.into()
}

impl World {
    fn pick_file(&mut self) -> FilePath {
        let number = self.random.within(1..=self.plan.keys);
        FilePath::new(BUCKET, &format!("file-{number}")).expect("a good name")
    }

    pub(super) fn draw_piece(&mut self) -> Bytes {
        let length = self.random.within(1..=self.plan.piece_bytes_max);
        content(self.random.any(), length)
    }
}

/// One client on a node: one thing after the other, until the world is over.
pub(super) async fn work(process: Process) {
    loop {
        let (pause, is_read, kind, one, other) = {
            let world = &mut *process.world();
            let pause = world.random.within(0..=2 * world.plan.think_time);
            let is_read = world.random.chance(world.plan.reads);
            let kind = world.random.within(0..=99);
            (pause, is_read, kind, world.pick_file(), world.pick_file())
        };
        process.wait(pause).await;
        if process.world().is_over {
            return;
        }
        let (options, condition) = (CopyOptions::default(), Condition::Always);
        // What fails is tried again by the next turn.
        let _ = match kind {
            _ if is_read => process.read_file(one).await,
            0..40 => process.write_small(one).await,
            40..65 => process.write_big(one).await,
            65..75 => process.append_record(one).await,
            75..84 => process.remove(one).await,
            84..92 => process.run(&Command::Copy { from: one, to: other, options }).await.map(drop),
            _ if one == other => Ok(()),
            _ => process.run(&Command::Rename { from: one, to: other, condition }).await.map(drop),
        };
    }
}

impl Process {
    pub(super) fn writer(&self) -> PieceWriter<Self> {
        self.with(|running| PieceWriter::new(running.pool.clone(), &running.held))
    }

    pub(super) async fn remove(&self, path: FilePath) -> Result<(), FilesError> {
        let (bucket, keys) = (BUCKET.to_owned(), vec![path.key().to_owned()]);
        self.run(&Command::Remove { bucket, keys, removal: Removal::Final }).await.map(drop)
    }

    async fn write_small(&self, path: FilePath) -> Result<(), FilesError> {
        let mut writer = self.writer();
        let bytes = self.world().draw_piece();
        writer.submit_small(bytes.clone()).await?;
        self.put(path, writer, bytes).await
    }

    /// Pieces behind each other, with pauses that may be longer than garbage is kept.
    async fn write_big(&self, path: FilePath) -> Result<(), FilesError> {
        let mut writer = self.writer().coding(Default::default());
        let (pieces, pause_max) = {
            let world = &mut *self.world();
            let is_slow = world.random.chance(60);
            let pieces = world.random.within(1..=world.plan.pieces_max);
            (pieces, if is_slow { world.plan.grace } else { 20 * MILLISECOND })
        };
        let mut all = Vec::new();
        for _ in 0..pieces {
            if self.world().is_over {
                return Ok(());
            }
            let (piece, pause) = {
                let mut world = self.world();
                let piece = match !world.plan.settings.is_empty() && world.random.chance(900) {
                    true => content(world.random.any(), Self::CELL_BYTES.into()),
                    false => world.draw_piece(),
                };
                (piece, world.random.within(0..=pause_max))
            };
            all.extend_from_slice(&piece);
            writer.submit(piece).await?;
            self.wait(pause).await;
        }
        self.put(path, writer, all.into()).await
    }

    pub(super) async fn put(
        &self,
        path: FilePath,
        mut writer: PieceWriter<Self>,
        bytes: Bytes,
    ) -> Result<(), FilesError> {
        let content = writer.settle().await?;
        assert_eq!(content.size(), bytes.len() as u64, "every byte lies in an extent");
        let (bucket, key, options) =
            (BUCKET.to_owned(), path.key().to_owned(), CreateOptions::default());
        let put = Command::PutFile { bucket, key, content, etag: "etag".to_owned(), options };
        self.send(&put, bytes, &self.turn()).await.map(drop)
    }

    async fn append_record(&self, path: FilePath) -> Result<(), FilesError> {
        let mut writer = self.writer();
        let bytes = self.world().draw_piece();
        writer.submit_small(bytes.clone()).await?;
        let extents = writer.settle().await?.extents;
        let (bucket, key, options) =
            (BUCKET.to_owned(), path.key().to_owned(), CreateOptions::default());
        let lengths = vec![bytes.len() as u64];
        let append = Command::Append { bucket, key, extents, lengths, options, offset: None };
        self.send(&append, bytes, &self.turn()).await.map(drop)
    }

    /// Opens a file, waits perhaps, and reads it from whichever replicas answer.
    pub(super) async fn read_file(&self, path: FilePath) -> Result<(), FilesError> {
        let asked = path.clone();
        let opened = self.look(move |world| {
            let found = Query(&world.log.view()).find_file(BUCKET, asked.key());
            let content = found.expect("memory does not fail")?.content;
            Some((content, world.checker.file(&asked), world.now))
        });
        let Some((content, expected, opened_at)) = opened.await? else { return Ok(()) };
        let Content { inline, extents } = content;
        let expected = expected.unwrap_or_default();
        let pause = {
            let world = &mut *self.world();
            let is_slow = world.random.chance(100);
            if is_slow { world.random.within(0..=world.plan.grace / 2) } else { 0 }
        };
        self.wait(pause).await;
        let mut bytes = inline.to_vec();
        for extent in extents {
            bytes.extend_from_slice(&self.read_extent(extent, opened_at).await?);
        }
        let degraded = self.with(|running| running.reader.counts().degraded);
        let mut world = self.world();
        world.checker.reads += 1;
        world.hit_if(degraded > 0, Branch::ReadDegraded);
        let holds = bytes == expected;
        world.ensure(holds, "a file reads back as it was written", || {
            format!("{path}: {} bytes instead of {}", bytes.len(), expected.len())
        });
        if pause > 0 && world.checker.file(&path) != Some(expected) {
            world.coverage.hit(Branch::ReadAfterRemoval);
        }
        Ok(())
    }

    async fn read_extent(&self, extent: Extent, opened_at: Micros) -> Result<Bytes, FilesError> {
        let check = || {
            let mut world = self.world();
            let (chunk, now) = (extent.chunk, world.now);
            let holds = now - opened_at >= world.plan.grace || world.record(chunk).is_some();
            world.ensure(holds, "an opened file stays for the time of grace", || {
                format!("{chunk} was opened at {opened_at} and is gone at {now}")
            });
        };
        check();
        self.with(|running| running.reader.clone()).read(extent).await.inspect_err(|_| check())
    }
}

/// The chunks that files lie in.
pub(super) fn chunks_of<'a>(
    files: impl Iterator<Item = &'a Content>,
) -> BTreeMap<ChunkId, (u64, u64)> {
    let mut chunks = BTreeMap::new();
    for extent in files.flat_map(|content| &content.extents) {
        let (references, end) = chunks.entry(extent.chunk).or_insert((0, 0));
        *references += 1;
        *end = extent.end().max(*end);
    }
    chunks
}
