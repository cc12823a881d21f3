//! The bytes of one version: read from the source, checked against its ETag, and stored in chunks.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use hyper::HeaderMap;
use md5::{Digest, Md5};
use onefold_cipher::{SECTOR_BYTES, Sectors};
use onefold_files::encryption::FileKey;
use onefold_files::limits::FILE_BYTES_MAX;
use onefold_files::{Attributes, Content, Extent, Hasher, Version, etag};
use onefold_image::ImageError;
use onefold_image::methods::Keep;
use onefold_s3::import::store_part_sizes;
use onefold_s3_client::{Backoff, Error as SourceError, Listed, Method, Response, next_bytes};
use onefold_transport::Class;
use onefold_types::ChunkId;
use parking_lot::Mutex;
use tokio::sync::SemaphorePermit;

use crate::importer::Job;
use crate::methods::{BLOCK_BYTES, DigestRange, Store};
use crate::source::{VersionError, check_etag, header, request, whole};

/// Files up to this size are stored together with others, when they are committed.
const SMALL_BYTES_MAX: u64 = 64 << 10;
/// Ranges of one object that are read at once.
const RANGES_AT_ONCE: usize = 4;
/// Bytes that are handed to the hasher at once. It keeps a few such pieces, and so at most one more block.
const HASHED_BYTES: usize = 512 << 10;
/// So many fit into a command, beside other steps. Each has 1 MiB or more.
const EXTENTS_MAX: usize = 250_000;
/// How often the cluster hears that what was stored is still needed.
const KEEP_INTERVAL: Duration = Duration::from_secs(60);
const ENCRYPTION_HEADER: &str = "x-amz-server-side-encryption";
const SSE_S3: &str = "AES256";

/// A range of a version. After a broken connection it goes on where it was.
struct Download<'a> {
    job: &'a Job,
    listed: &'a Listed,
    /// What has not been received.
    range: Range<u64>,
    response: Option<Response>,
    received: Bytes,
    _buffers: SemaphorePermit<'a>,
}

impl<'a> Download<'a> {
    async fn new(job: &'a Job, listed: &'a Listed, range: Range<u64>) -> Self {
        // One block is read while another is stored.
        let bytes = (range.end - range.start).min(2 * BLOCK_BYTES as u64) as u32;
        let _buffers = job.buffers.acquire_many(bytes).await.expect("it is never closed");
        Self { job, listed, range, response: None, received: Bytes::new(), _buffers }
    }

    async fn response(&mut self) -> Result<&mut Response, VersionError> {
        if self.response.is_none() {
            let Range { start, end } = self.range;
            let is_whole = self.range == (0..self.listed.size);
            let mut asked = if is_whole { whole } else { request }(Method::GET, self.listed);
            asked
                .headers
                .extend((!is_whole).then(|| ("range", format!("bytes={start}-{}", end - 1))));
            let response = match self.job.source.send(&asked).await {
                Err(error) if error.refusal().0 == 416 => return Err(VersionError::Changed),
                response => response?,
            };
            let headers = response.headers();
            check_etag(self.listed, headers)?;
            let is_at_start = header(headers, "content-range")
                .map_or(is_whole, |it| it.starts_with(&format!("bytes {start}-")));
            if !is_at_start
                || header(headers, "content-length").is_some_and(|it| it.parse() != Ok(end - start))
            {
                return Err(other_bytes());
            }
            self.response = Some(response);
        }
        Ok(self.response.as_mut().expect("it was opened above"))
    }

    async fn receive(&mut self) -> Result<Bytes, VersionError> {
        let mut backoff = Backoff::default();
        loop {
            let error = match next_bytes(self.response().await?).await {
                Ok(Some(bytes)) if bytes.len() as u64 > self.range.end - self.range.start => {
                    return Err(other_bytes());
                }
                Ok(Some(bytes)) => {
                    self.range.start += bytes.len() as u64;
                    self.job.run.throttle(bytes.len() as u64).await;
                    return Ok(bytes);
                }
                Ok(None) => SourceError::Connection("S3's answer ends too early".into()),
                Err(error) => error,
            };
            self.response = None;
            backoff.wait(error).await?;
        }
    }

    /// The next block with its offset; an empty one at the end.
    async fn block(&mut self) -> Result<(u64, Bytes), VersionError> {
        let offset = self.range.start - self.received.len() as u64;
        let length = (self.range.end - offset).min(BLOCK_BYTES as u64) as usize;
        let mut block = BytesMut::with_capacity(length);
        while block.len() < length {
            if self.received.is_empty() {
                self.received = self.receive().await?;
            }
            block.extend_from_slice(
                &self.received.split_to(self.received.len().min(length - block.len())),
            );
        }
        Ok((offset, block.freeze()))
    }
}

fn other_bytes() -> VersionError {
    VersionError::Unfit("the source sends another range or size than was asked for".into())
}

/// The MD5 of each of some consecutive parts.
struct PartHasher<'a> {
    /// Where they end in their object.
    ends: &'a [u64],
    md5: Hasher,
    digests: Vec<String>,
}

impl PartHasher<'_> {
    async fn update(&mut self, mut offset: u64, mut block: Bytes) {
        while let Some(&end) = self.ends.get(self.digests.len())
            && end - offset <= block.len() as u64
        {
            self.hash(block.split_to((end - offset) as usize)).await;
            let digest = std::mem::take(&mut self.md5).finish().await;
            self.digests.push(etag::plain(digest));
            offset = end;
        }
        self.hash(block).await;
    }

    async fn hash(&mut self, bytes: Bytes) {
        for piece in bytes.chunks(HASHED_BYTES) {
            self.md5.update(bytes.slice_ref(piece)).await;
        }
    }
}

/// One reading of a version.
struct Transfer<'a> {
    job: &'a Job,
    listed: &'a Listed,
    cipher: Option<Sectors>,
    chunks: Mutex<BTreeSet<ChunkId>>,
}

impl Transfer<'_> {
    /// Stores a range that consists of parts with these ends; answers where it is, and the MD5 of each part.
    async fn store_range(
        &self,
        mut download: Download<'_>,
        ends: &[u64],
    ) -> Result<(Content, Vec<String>), VersionError> {
        let mut hasher = PartHasher { ends, md5: Hasher::new(), digests: Vec::new() };
        let (mut offset, mut block) = download.block().await?;
        if self.listed.size <= SMALL_BYTES_MAX || block.is_empty() {
            hasher.update(offset, block.clone()).await;
            return Ok((Content::inline(self.encrypted(offset, block)), hasher.digests));
        }
        let mut content = Content::default();
        while !block.is_empty() {
            let hashing = hasher.update(offset, block.clone()).map(Ok);
            let storing = async {
                let extents = self.job.store(self.encrypted(offset, block)).await?;
                self.chunks.lock().extend(extents.iter().map(|extent| extent.chunk));
                append(&mut content, extents)
            };
            ((), (), (offset, block)) = tokio::try_join!(storing, hashing, download.block())?;
        }
        Ok((content, hasher.digests))
    }

    fn encrypted(&self, offset: u64, block: Bytes) -> Bytes {
        let Some(cipher) = &self.cipher else { return block };
        let mut block = BytesMut::from(block);
        cipher.encrypt(offset, &mut block);
        block.freeze()
    }

    /// Parts are read side by side, each hashed by itself. A range begins only where a sector of the cipher does.
    async fn store_parts(&self, sizes: &[u64]) -> Result<(Content, Vec<String>), VersionError> {
        let ends = Vec::from_iter(sizes.iter().scan(0, |end, size| {
            *end += size;
            Some(*end)
        }));
        let (mut ranges, mut start) = (Vec::new(), 0);
        for ends in ends.split_inclusive(|end| end.is_multiple_of(SECTOR_BYTES as u64)) {
            let range = start..ends[ends.len() - 1];
            start = range.end;
            ranges.push((range, ends.to_vec()));
        }
        let mut stored = stream::iter(ranges)
            .map(|(range, ends)| {
                async move {
                    self.store_range(Download::new(self.job, self.listed, range).await, &ends).await
                }
                .boxed()
            })
            .buffered(RANGES_AT_ONCE);
        let (mut content, mut digests) = (Content::default(), Vec::new());
        while let Some((more, more_digests)) = stored.try_next().await? {
            append(&mut content, more.extents)?;
            digests.extend(more_digests);
        }
        Ok((content, digests))
    }

    /// Keeps the stored chunks from being collected. Ends only when that fails.
    async fn keep_chunks(&self) -> ImageError {
        loop {
            tokio::time::sleep(KEEP_INTERVAL).await;
            let chunks = self.chunks.lock().iter().copied().collect();
            if let Err(error) = self.job.cluster.ask::<Keep>(&chunks).await {
                return error;
            }
        }
    }
}

fn append(content: &mut Content, extents: Vec<Extent>) -> Result<(), VersionError> {
    for extent in extents {
        content.push(extent);
    }
    if content.extents.len() > EXTENTS_MAX {
        return Err(VersionError::Unfit(
            "it is too large for an import; copy it with an S3 client".into(),
        ));
    }
    Ok(())
}

/// What one reading gave.
struct Reading {
    headers: HeaderMap,
    attributes: Attributes,
    content: Content,
    /// The ETag that these bytes have in S3, unless the sizes of their parts are unknown.
    etag: Option<String>,
    /// The MD5 of each part, or of the whole.
    digests: Vec<String>,
}

impl Job {
    pub(crate) async fn store(&self, bytes: Bytes) -> Result<Vec<Extent>, ImageError> {
        Ok(self.cluster.call::<Store>(Class::Bulk, &self.bucket, bytes).await?.0)
    }

    /// The attributes and the content of a version. The bytes of a small one are all inline.
    pub(crate) async fn transfer(
        &self,
        listed: &Listed,
        encrypts: bool,
    ) -> Result<(Attributes, Content), VersionError> {
        if listed.size > FILE_BYTES_MAX {
            return Err(VersionError::Unfit("it has more than 5 TiB".into()));
        }
        let first = self.read(listed, encrypts).boxed().await?;
        let encryption = header(&first.headers, ENCRYPTION_HEADER);
        if encryption.is_some_and(|it| it.starts_with("aws:kms")) {
            self.run.report().warn("objects under SSE-KMS are encrypted with SSE-S3 here, unless the bucket here has a default key");
        }
        if self.matches_etag(listed, &first) {
            return Ok((first.attributes, first.content));
        }
        // The bytes were damaged on their way, or the ETag cannot tell. A second reading shows which.
        let second = self.read(listed, encrypts).boxed().await?;
        if self.matches_etag(listed, &second) {
            return Ok((second.attributes, second.content));
        }
        if self.must_match_etag(listed, &second) {
            return Err(VersionError::Unfit(
                "its bytes do not match its ETag, read twice; check it in the source".into(),
            ));
        }
        let mut agreed = second;
        if first.digests != agreed.digests {
            let third = self.read(listed, encrypts).boxed().await?;
            if third.digests != first.digests && third.digests != agreed.digests {
                return Err(VersionError::Unfit(
                    "three readings gave different bytes; check the source and the network".into(),
                ));
            }
            agreed = third;
        }
        self.run.report().warn(
            "some ETags are no MD5 of their objects; those objects were read twice and compared",
        );
        Ok((agreed.attributes, agreed.content))
    }

    fn matches_etag(&self, listed: &Listed, read: &Reading) -> bool {
        let matches = read.etag.iter().zip(&listed.etag).any(|(a, b)| a.eq_ignore_ascii_case(b));
        if matches && header(&read.headers, ENCRYPTION_HEADER) == Some(SSE_S3) {
            self.has_md5_under_sse.store(true, Ordering::Relaxed);
        }
        matches
    }

    /// Whether the ETag is known to be made from the MD5 of the right bytes.
    fn must_match_etag(&self, listed: &Listed, read: &Reading) -> bool {
        let Some(etag) = listed.etag.as_deref().filter(|_| read.etag.is_some()) else {
            return false;
        };
        let (digest, parts) = etag.split_once('-').unwrap_or((etag, ""));
        // Without an MD5, MinIO makes up an ETag that ends in -1.
        if etag::from_hexadecimal::<16>(digest).is_none()
            || parts == "1"
            || etag::has_appended(etag)
        {
            return false;
        }
        match header(&read.headers, ENCRYPTION_HEADER) {
            None => true,
            // Stores differ in this, most of all for uploads in parts.
            Some(SSE_S3) => parts.is_empty() && self.has_md5_under_sse.load(Ordering::Relaxed),
            Some(_) => false,
        }
    }

    async fn read(&self, listed: &Listed, encrypts: bool) -> Result<Reading, VersionError> {
        let sizes = self
            .part_sizes(listed)
            .await
            .filter(|it| it.len() == 1 || listed.size > SMALL_BYTES_MAX);
        let parts = sizes.as_deref().filter(|sizes| sizes.len() > 1);
        let mut download = None;
        let headers = match parts {
            Some(_) => self.head(listed).await?,
            None => download
                .insert(Download::new(self, listed, 0..listed.size).await)
                .response()
                .await?
                .headers()
                .clone(),
        };
        let mut attributes = self.attributes(listed, &headers, false).await?;
        if let Some(sizes) = &sizes {
            store_part_sizes(sizes, &mut attributes);
        }
        let cipher = (encrypts || headers.contains_key(ENCRYPTION_HEADER))
            .then(|| FileKey::create(&mut attributes, None).cipher());
        let transfer = Transfer { job: self, listed, cipher, chunks: Mutex::default() };
        let storing = async {
            match download {
                Some(download) => transfer.store_range(download, &[listed.size]).await,
                None => transfer.store_parts(parts.unwrap_or_default()).await,
            }
        };
        let (content, digests) = tokio::select! {
            stored = storing => stored?,
            error = transfer.keep_chunks() => return Err(error.into()),
        };
        let etag = match sizes {
            Some(_) => Some(etag::multipart(digests.iter().map(String::as_str))),
            None => digests
                .last()
                .cloned()
                .filter(|_| listed.etag.as_ref().is_some_and(|it| !it.contains('-'))),
        };
        Ok(Reading { headers, attributes, content, etag, digests })
    }

    /// Reads a version on both sides.
    pub(crate) async fn compare_content(
        &self,
        listed: &Listed,
        version: Version,
    ) -> Result<(), VersionError> {
        let mut download = Download::new(self, listed, 0..listed.size).await;
        loop {
            let (offset, block) = download.block().await?;
            if block.is_empty() {
                return Ok(());
            }
            let range = (
                self.bucket.clone(),
                listed.key.clone(),
                version,
                offset..offset + block.len() as u64,
            );
            if self.cluster.ask::<DigestRange>(&range).await?[..] != Md5::digest(block)[..] {
                return Err(VersionError::Unfit(format!(
                    "its bytes differ; save and remove version {version} here, and import again"
                )));
            }
        }
    }
}
