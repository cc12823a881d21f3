//! Appends, writes at an offset and truncations of encrypted files.
//!
//! The node reads the sectors at the edges of a change, and seals them anew with the new bytes. A file that has no
//! sealed sectors yet is first written again as a whole.

use std::convert::Infallible;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use futures::TryStreamExt;
use onefold_files_namespace::{Command, Lookup, NewRecords, Reply, SEALED_SECTORS, SectorWrite};
use tokio::time::{Instant, sleep};

use super::LocalFiles;
use crate::api::limits::{FILE_BYTES_MAX, PIECE_BYTES_MAX};
use crate::api::sectors::{self, SECTOR_BYTES, sector_start, stored_size};
use crate::api::{
    Attributes, CreateOptions, FileInfo, FileReader, FileWriter, FilesError, FinishOptions, Request,
};
use crate::content::extents_in;
use crate::encryption::{FileKey, conceal};
use crate::etag;
use crate::hasher::Hasher;
use crate::mount::{Edit, Piece};
use crate::versioned::Hosted;
use crate::write::PieceWriter;

/// Most bytes that are written again within one call, to give a file sealed sectors.
const CONVERTED_BYTES_MAX: u64 = 256 << 20;

/// How often a change is made anew. Within its turn only a put, a rename or new attributes come between.
const ATTEMPTS_MAX: usize = 4;

/// How long a call waits for its turn, and how often it asks.
const TURN_WAIT_MAX: Duration = Duration::from_secs(15);
const TURN_PAUSE: Duration = Duration::from_millis(10);

/// A turn is taken again after this time.
const TURN_RENEWAL: Duration = Duration::from_millis(sectors::TURN_MS / 4);

/// What is done to a file.
#[derive(Clone, Copy)]
pub(super) enum Change<'a> {
    Append(&'a NewRecords, &'a Bytes),
    WriteAt(u64, &'a Bytes),
    Truncate(u64),
}

/// Writes from one offset of a file on.
struct SectorWriter {
    /// The file as it was found.
    former: Option<FileReader>,
    key: FileKey,
    /// Has no pieces until the end.
    edit: Edit,
    pieces: PieceWriter,
    /// The ranges of the file that are written. The last one ends where the next byte goes.
    runs: Vec<Range<u64>>,
    /// The last bytes, which are not sealed yet.
    pending: BytesMut,
}

fn busy() -> FilesError {
    FilesError::Unavailable { reason: "others are changing the encrypted file".to_owned() }
}

impl LocalFiles {
    /// Whether new bytes of a file have to be encrypted.
    pub(super) async fn is_secret(&self, bucket: &str, key: &str) -> Result<bool, FilesError> {
        let by_default =
            self.commands.look_up(Lookup::Encrypts(bucket.to_owned()), self.settings_consistency());
        let (by_default, is_encrypted) = futures::join!(by_default, self.is_encrypted(bucket, key));
        Ok(by_default? || is_encrypted?)
    }

    /// Whether a file exists, and has a key.
    pub(super) async fn is_encrypted(&self, bucket: &str, key: &str) -> Result<bool, FilesError> {
        let lookup =
            Lookup::Request(Request::Stat { bucket: bucket.to_owned(), key: key.to_owned() });
        match self
            .commands
            .look_up::<crate::api::Response>(lookup, self.settings_consistency())
            .await
        {
            Ok(response) => Ok(FileInfo::try_from(response)?.attributes.is_encrypted()),
            Err(FilesError::NoSuchKey { .. } | FilesError::NoSuchBucket { .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Carries out a change, and again while others come between its read and its command.
    pub(super) async fn change_sectors(
        &self,
        path: (&str, &str),
        change: Change<'_>,
    ) -> Result<Reply, FilesError> {
        let _queue = self.appender.turn(path).await;
        let writer = rand::random();
        let mut reply = Box::pin(self.try_change_sectors(path, change, writer)).await?;
        for _ in 1..ATTEMPTS_MAX {
            if reply != Reply::Outdated {
                break;
            }
            self.take_turn(path, writer).await?;
            reply = tokio::select! {
                reply = Box::pin(self.try_change_sectors(path, change, writer)) => reply?,
                never = self.keep_turn(path, writer) => match never {},
            };
        }
        if reply == Reply::Outdated { Err(busy()) } else { Ok(reply) }
    }

    /// Waits until other writers have to leave a file to this one.
    async fn take_turn(&self, (bucket, key): (&str, &str), writer: u64) -> Result<(), FilesError> {
        let command = Command::TakeTurn { bucket: bucket.to_owned(), key: key.to_owned(), writer };
        let until = Instant::now() + TURN_WAIT_MAX;
        let commands = self.commands.plain();
        loop {
            match commands.run(&command).await {
                Ok(Reply::Outdated) if Instant::now() < until => sleep(TURN_PAUSE).await,
                Ok(Reply::Outdated) => return Err(busy()),
                // Nothing of the file is in doubt.
                Err(FilesError::Unknown { reason }) => {
                    return Err(FilesError::Unavailable { reason });
                }
                taken => return taken.map(drop),
            }
        }
    }

    async fn keep_turn(&self, path: (&str, &str), writer: u64) -> Infallible {
        loop {
            sleep(TURN_RENEWAL).await;
            // The write itself learns whether the turn was lost.
            let _ = self.take_turn(path, writer).await;
        }
    }

    async fn try_change_sectors(
        &self,
        path: (&str, &str),
        change: Change<'_>,
        number: u64,
    ) -> Result<Reply, FilesError> {
        let records = if let Change::Append(records, _) = change { Some(records) } else { None };
        let requested = records.map(|records| records.options.attributes.clone());
        let mut writer = self.sector_writer(path, requested.unwrap_or_default()).await?;
        match change {
            Change::Append(_, bytes) => writer.write_at(writer.former_size(), bytes).await?,
            Change::WriteAt(offset, bytes) => writer.write_at(offset, bytes).await?,
            Change::Truncate(size) => writer.truncate(size).await?,
        }
        self.commands.run(&writer.into_command(path, number, records.cloned()).await?).await
    }

    /// A writer of one record of any size, which has to start at `offset`.
    pub(super) async fn sealing_writer(
        &self,
        (bucket, key): (String, String),
        options: CreateOptions,
        offset: u64,
    ) -> Result<Box<dyn FileWriter>, FilesError> {
        let mut writer = self.sector_writer((&bucket, &key), options.attributes.clone()).await?;
        let size = writer.former_size();
        if size != offset {
            return Err(FilesError::WrongOffset { bucket, key, asked: offset, size });
        }
        writer.seek(offset).await?;
        let files = self.clone();
        Ok(Box::new(RecordWriter { files, bucket, key, options, writer, hasher: Hasher::new() }))
    }

    /// An encrypted file keeps its key. Any other gets the one among the `requested` attributes, or its bucket's.
    async fn sector_writer(
        &self,
        (bucket, key): (&str, &str),
        requested: Attributes,
    ) -> Result<SectorWriter, FilesError> {
        self.groups().require(SEALED_SECTORS.0, SEALED_SECTORS.1).await?;
        let former = match self.find(bucket, key).await {
            Ok(record) => Some(self.reader_of(record)?),
            Err(FilesError::NoSuchKey { .. }) => None,
            Err(error) => return Err(error),
        };
        let own = former.as_ref().map(|reader| &reader.info().attributes);
        let mut attributes = own.filter(|own| own.is_encrypted()).cloned().unwrap_or(requested);
        if !attributes.is_encrypted() {
            FileKey::create(&mut attributes, None);
            if let Some(wrapping) = self.default_key(bucket).await? {
                wrapping.protect(&mut attributes);
            }
        }
        conceal(&mut attributes);
        let file_key = self.key_of(&attributes).await?;
        let mut edit = Edit::default();
        if own.and_then(sectors::key_id).is_none() {
            attributes.complete([sectors::layout_header(file_key.id())]);
            edit.cut = Some(0);
            edit.encryption = attributes.encryption().collect();
        }
        Ok(SectorWriter {
            former,
            key: file_key,
            edit,
            pieces: PieceWriter::new(self.pools.of_bucket(bucket).await, &self.held),
            runs: Vec::new(),
            pending: BytesMut::new(),
        })
    }
}

impl SectorWriter {
    fn former_size(&self) -> u64 {
        self.former.as_ref().map_or(0, |reader| reader.info().size)
    }

    fn converts(&self) -> bool {
        !self.edit.encryption.is_empty()
    }

    fn position(&self) -> u64 {
        self.runs.last().map_or(0, |run| run.end)
    }

    async fn write_at(&mut self, offset: u64, bytes: &[u8]) -> Result<(), FilesError> {
        self.seek(offset).await?;
        self.write(bytes).await?;
        let end = self.position().next_multiple_of(SECTOR_BYTES);
        self.repeat_until(if self.converts() { u64::MAX } else { end }).await
    }

    async fn truncate(&mut self, size: u64) -> Result<(), FilesError> {
        self.edit.cut.get_or_insert(stored_size(size));
        self.seek(size).await
    }

    /// Begins with what has to be sealed anew before an offset. Whole sectors behind the file's end become a hole.
    async fn seek(&mut self, offset: u64) -> Result<(), FilesError> {
        if offset > FILE_BYTES_MAX {
            return Err(FilesError::Invalid { reason: "a file does not reach so far".to_owned() });
        }
        let kept = offset.min(self.former_size());
        let start = if self.converts() { 0 } else { sector_start(kept) };
        self.runs.push(start..start);
        self.repeat_until(kept).await?;
        let hole = kept.next_multiple_of(SECTOR_BYTES)..sector_start(offset);
        if !hole.is_empty() {
            self.write_zeros_until(hole.start).await?;
            self.runs.push(hole.end..hole.end);
        }
        self.write_zeros_until(offset).await
    }

    /// Goes on with the former bytes, as far as there are any.
    async fn repeat_until(&mut self, end: u64) -> Result<(), FilesError> {
        let Some(former) = &self.former else { return Ok(()) };
        let range = self.position()..end.min(former.info().size);
        if range.end.saturating_sub(range.start) > CONVERTED_BYTES_MAX {
            let reason = "the first change of a file that was stored at once encrypts it anew, and this call does \
                          that for up to 256 MiB; make that change through a mount, or begin another file";
            return Err(FilesError::Invalid { reason: reason.to_owned() });
        }
        let mut stream = former.read(range);
        while let Some(bytes) = stream.try_next().await? {
            self.write(&bytes).await?;
        }
        Ok(())
    }

    /// For less than two sectors.
    async fn write_zeros_until(&mut self, end: u64) -> Result<(), FilesError> {
        self.write(&vec![0; (end - self.position()) as usize]).await
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<(), FilesError> {
        if let Some(run) = self.runs.last_mut() {
            run.end += bytes.len() as u64;
        }
        self.pending.extend_from_slice(bytes);
        while self.pending.len() >= PIECE_BYTES_MAX {
            let sealed = self.key.seal(&self.pending.split_to(PIECE_BYTES_MAX));
            self.pieces.submit_all(sealed).await?;
        }
        Ok(())
    }

    /// Has all on disk.
    async fn into_command(
        mut self,
        (bucket, key): (&str, &str),
        writer: u64,
        records: Option<NewRecords>,
    ) -> Result<Command, FilesError> {
        if !self.pending.is_empty() {
            self.pieces.submit_all(self.key.seal(&self.pending)).await?;
        }
        let stored = Arc::new(self.pieces.settle().await?);
        let size_min = stored_size(self.position());
        let mut edit = Edit { size_min, ..self.edit };
        let mut start = 0;
        for run in self.runs.into_iter().filter(|run| !run.is_empty()) {
            let end = start + stored_size(run.end - run.start);
            let extents = extents_in(&stored, start..end);
            edit.pieces.push(Piece {
                offset: Some(stored_size(run.start)),
                extents,
                ..Piece::default()
            });
            start = end;
        }
        let read = self.former.map(|reader| reader.info().clone());
        let write = SectorWrite {
            bucket: bucket.to_owned(),
            key: key.to_owned(),
            writer,
            read,
            edit,
            records,
        };
        Ok(Command::WriteSectors(write.into()))
    }
}

/// A record that comes as a stream. It cannot be written twice, so it fails if the file changes meanwhile.
struct RecordWriter {
    files: LocalFiles,
    bucket: String,
    key: String,
    options: CreateOptions,
    writer: SectorWriter,
    hasher: Hasher,
}

#[async_trait]
impl FileWriter for RecordWriter {
    async fn write(&mut self, bytes: Bytes) -> Result<(), FilesError> {
        self.hasher.update(bytes.clone()).await;
        self.writer.write(&bytes).await
    }

    async fn finish(self: Box<Self>, finish: FinishOptions) -> Result<FileInfo, FilesError> {
        let Self { files, bucket, key, options, writer, mut hasher } = *self;
        etag::check(finish.expected_md5, hasher.finish().await)?;
        let asked = writer.former_size();
        let mut attributes = Attributes::default();
        attributes.complete(
            writer.former.iter().flat_map(|reader| reader.info().attributes.encryption()),
        );
        attributes.complete(writer.edit.encryption.iter().cloned());
        let records =
            NewRecords { lengths: vec![writer.position() - asked], options, offset: Some(asked) };
        let command = writer.into_command((&bucket, &key), rand::random(), Some(records)).await?;
        match files.commands.run(&command).await? {
            Reply::Outdated => {
                let size = files.find(&bucket, &key).await?.info.size;
                if size != asked {
                    return Err(FilesError::WrongOffset { bucket, key, asked, size });
                }
                Err(busy())
            }
            reply => Ok(FileInfo { attributes, ..reply.into_response()?.try_into()? }),
        }
    }

    async fn abort(self: Box<Self>) {}
}
