//! The bytes of one file: sent whole or in parts, and checked against what the target says of them.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::join_all;
use futures::{StreamExt, TryStreamExt, stream};
use onefold_files::limits::{PART_BYTES_MIN, PART_NUMBER_MAX};
use onefold_files::{FileInfo, FileReader, etag};
use onefold_s3::import::part_sizes;
use onefold_worker::blocking;
use tokio::sync::SemaphorePermit;

use crate::object::{ENCRYPTION_HEADER, Headers, IDENTITY_HEADER, identity};
use crate::target::{Body, Receipt};
use crate::{Error, Exporter};

/// Of all uploads together. A larger part is alone.
pub(crate) const BUFFER_BYTES_MAX: u64 = 128 << 20;
/// A file up to this size is sent whole, and a larger one in parts of it.
const PART_BYTES: u64 = 16 << 20;
/// A file's own parts are kept up to this size, which keeps its ETag.
const OWN_PART_BYTES_MAX: u64 = 64 << 20;
/// Of one file.
const PARTS_AT_ONCE: usize = 4;
const ABORT_TIMEOUT: Duration = Duration::from_secs(10);

/// The parts that a file was uploaded in, if they can be sent like that.
fn own_parts(file: &FileInfo) -> Option<Vec<u64>> {
    let sizes = part_sizes(file)?;
    let (last, others) = sizes.split_last()?;
    let fits = |size: &u64| (PART_BYTES_MIN..=OWN_PART_BYTES_MAX).contains(size);
    (*last <= OWN_PART_BYTES_MAX && others.iter().all(fits)).then_some(sizes)
}

fn even_parts(size: u64) -> Vec<u64> {
    let step = PART_BYTES.max(size.div_ceil(PART_NUMBER_MAX.into()));
    (0..size).step_by(step as usize).map(|start| step.min(size - start)).collect()
}

fn ranges(sizes: Vec<u64>) -> impl Iterator<Item = Range<u64>> {
    sizes.into_iter().scan(0, |end, size| {
        *end += size;
        Some(*end - size..*end)
    })
}

impl Exporter {
    /// Afterwards the object has the file's bytes, and its ETag or else its identity.
    pub(crate) async fn upload(
        &self,
        name: &str,
        reader: &FileReader,
        mut headers: Headers,
    ) -> Result<(), Error> {
        let file = reader.info();
        let is_plain =
            file.size <= PART_BYTES && etag::from_hexadecimal::<16>(&file.etag).is_some();
        let may_keep_etag = (is_plain || own_parts(file).is_some())
            && !self.has_opaque_etags(&headers).load(Ordering::Relaxed);
        if may_keep_etag && self.send(name, reader, &headers).await? == file.etag {
            return Ok(());
        }
        headers.insert(IDENTITY_HEADER.into(), identity(file));
        self.send(name, reader, &headers).await.map(drop)
    }

    fn has_opaque_etags(&self, headers: &Headers) -> &AtomicBool {
        &self.opaque_etags[usize::from(headers.contains_key(ENCRYPTION_HEADER))]
    }

    /// Answers the object's ETag.
    async fn send(
        &self,
        name: &str,
        reader: &FileReader,
        headers: &Headers,
    ) -> Result<String, Error> {
        let size = reader.info().size;
        let parts =
            own_parts(reader.info()).or_else(|| (size > PART_BYTES).then(|| even_parts(size)));
        let (expected, receipt) = if let Some(parts) = parts {
            let (upload, _) = self.target.begin_upload(name, headers).await?;
            self.uploads.lock().insert(upload.clone(), name.to_owned());
            let sent = self.send_parts(name, &upload, reader, parts).await;
            if sent.is_err() {
                self.abort_upload(name, &upload).await;
            }
            self.uploads.lock().remove(&upload);
            sent?
        } else {
            let (body, _buffer) = self.read(reader, 0..size).await?;
            (etag::plain(body.md5), self.target.put(name, headers, body).await?)
        };
        if receipt.etag != expected {
            // Without encryption to explain it, the target may have ignored the MD5 of damaged bytes.
            if !receipt.is_encrypted && !self.has_same_content(name, reader).await? {
                self.target.delete(name).await?;
                let reason =
                    "the target has stored other bytes than were sent; check it, and the network";
                return Err(Error::Upload(reason.into()));
            }
            self.has_opaque_etags(headers).store(true, Ordering::Relaxed);
        }
        Ok(receipt.etag)
    }

    /// Also answers the ETag that the bytes should get.
    async fn send_parts(
        &self,
        name: &str,
        upload: &str,
        reader: &FileReader,
        sizes: Vec<u64>,
    ) -> Result<(String, Receipt), Error> {
        let sending = stream::iter((1..).zip(ranges(sizes))).map(|(number, range)| async move {
            let (body, _buffer) = self.read(reader, range).await?;
            let digest = etag::plain(body.md5);
            Ok::<_, Error>((digest, self.target.put_part(name, upload, number, body).await?))
        });
        let (digests, parts): (Vec<String>, Vec<Receipt>) =
            sending.buffered(PARTS_AT_ONCE).try_collect().await?;
        let receipt = self.target.complete_upload(name, upload, &parts).await?;
        Ok((etag::multipart(digests.iter().map(String::as_str)), receipt))
    }

    async fn read(
        &self,
        reader: &FileReader,
        range: Range<u64>,
    ) -> Result<(Body, SemaphorePermit<'_>), Error> {
        let length = range.end - range.start;
        let buffer = self.buffers.acquire_many(length.min(BUFFER_BYTES_MAX) as u32).await;
        self.run.throttle(length).await;
        let bytes = reader.read_bytes(range).await?;
        assert_eq!(bytes.len() as u64, length, "a read that ends without an error is complete");
        Ok((blocking(move || Body::new(bytes)).await, buffer.expect("it is never closed")))
    }

    /// Reads a file only to learn whether that works.
    pub(crate) async fn read_through(&self, name: &str) -> Result<(), Error> {
        let Some(reader) = self.open(name).await? else { return Ok(()) };
        for range in ranges(even_parts(reader.info().size)) {
            drop(self.read(&reader, range).await?);
        }
        Ok(())
    }

    /// Whether a file begins like its object, which has so many bytes and at least one.
    pub(crate) async fn begins_alike(&self, name: &str, object_size: u64) -> Result<bool, Error> {
        const COMPARED_BYTES_MAX: u64 = 64 << 10;
        let Some(reader) = self.open(name).await? else { return Ok(false) };
        let end = object_size.min(COMPARED_BYTES_MAX);
        if reader.info().size < end {
            return Ok(false);
        }
        let here = self.read(&reader, 0..end).await?.0.md5;
        Ok(self.target.digest(name, 0, end).await? == here)
    }

    /// Reads a file on both sides.
    pub(crate) async fn has_same_content(
        &self,
        name: &str,
        reader: &FileReader,
    ) -> Result<bool, Error> {
        for range in ranges(even_parts(reader.info().size)) {
            let here = self.read(reader, range.clone()).await?.0.md5;
            if self.target.digest(name, range.start, range.end).await? != here {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(crate) async fn abort_upload(&self, name: &str, upload: &str) {
        let aborted =
            tokio::time::timeout(ABORT_TIMEOUT, self.target.abort_upload(name, upload)).await;
        if !matches!(aborted, Ok(Ok(()))) {
            self.run
                .report()
                .warn("unfinished multipart uploads are left in the target; abort them there");
        }
    }

    /// Aborts the multipart uploads of work that has failed or was dropped. No other work may be under way.
    pub async fn abort_uploads(&self) {
        let uploads = std::mem::take(&mut *self.uploads.lock());
        join_all(uploads.iter().map(|(upload, name)| self.abort_upload(name, upload))).await;
    }
}

#[cfg(test)]
mod tests {
    use onefold_files::limits::FILE_BYTES_MAX;

    use super::*;

    #[test]
    fn parts_cover_a_file_of_any_size_within_the_bounds_of_s3() {
        for size in [PART_BYTES + 1, 2 * PART_BYTES, 10_000 * PART_BYTES + 1, FILE_BYTES_MAX] {
            let parts = even_parts(size);
            assert!((2..=10_000).contains(&parts.len()), "{size}");
            assert!(parts[..parts.len() - 1].iter().all(|part| *part >= PART_BYTES_MIN));
            assert_eq!(ranges(parts).last().unwrap().end, size);
        }
    }
}
