//! Objects in a bucket of any S3.

use std::io::{self, ErrorKind};
use std::ops::Range;

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use md5::{Digest, Md5};
use onefold_s3_client::{Client, Error, Listing, Method, Request};

use super::{ARCHIVED, Listed, OBJECT_BYTES_MAX, Store};

pub(super) struct S3(pub(super) Client);

impl S3 {
    async fn object(
        &self,
        method: Method,
        name: &str,
        header: Option<(&'static str, String)>,
        body: Bytes,
    ) -> io::Result<Bytes> {
        let key = &format!("{}{name}", self.0.target().prefix);
        let mut headers = Vec::from_iter(header);
        if method == Method::PUT {
            headers.push(("content-md5", STANDARD.encode(Md5::digest(&body))));
        }
        let request = Request { method, key, query: Vec::new(), headers, body };
        match self.0.fetch(&request, OBJECT_BYTES_MAX).await {
            Ok((_, body)) => Ok(body),
            // The range begins beyond the end.
            Err(error) if error.refusal().0 == 416 => Ok(Bytes::new()),
            Err(error) => Err(to_io(error)),
        }
    }
}

fn to_io(error: Error) -> io::Error {
    let kind = match error.refusal() {
        (_, "NoSuchBucket") => {
            return io::Error::other(format!("{error}; create the bucket first"));
        }
        (_, "NoSuchKey") => ErrorKind::NotFound,
        (_, "InvalidObjectState") => ARCHIVED,
        (412, _) => ErrorKind::AlreadyExists,
        (501, _) => ErrorKind::Unsupported,
        _ if error.is_full() => ErrorKind::StorageFull,
        _ => ErrorKind::Other,
    };
    io::Error::new(kind, error)
}

#[async_trait]
impl Store for S3 {
    async fn put(&self, name: &str, content: Bytes) -> io::Result<()> {
        self.object(Method::PUT, name, None, content).await.map(drop)
    }

    async fn put_new(&self, name: &str, content: Bytes) -> io::Result<()> {
        match self
            .object(Method::PUT, name, Some(("if-none-match", "*".into())), content.clone())
            .await
        {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
            Err(error) if error.kind() == ErrorKind::Unsupported => self.put(name, content).await,
            written => written.map(drop),
        }
    }

    async fn get(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Bytes> {
        let range =
            range.map(|range| ("range", format!("bytes={}-{}", range.start, range.end - 1)));
        self.object(Method::GET, name, range, Bytes::new()).await
    }

    async fn list(&self, folder: &str) -> io::Result<Vec<Listed>> {
        let prefix = format!("{}{folder}/", self.0.target().prefix);
        let (mut listing, mut listed) = (Listing::new(&self.0, &prefix, false), Vec::new());
        while let Some(page) = listing.next_page().await.map_err(to_io)? {
            listed.extend(page.into_iter().map(|it| Listed {
                name: it.key[prefix.len()..].to_owned(),
                bytes: it.size,
                written_ms: it.modified_ms,
                is_archived: it.is_archived,
            }));
        }
        Ok(listed)
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        match self.object(Method::DELETE, name, None, Bytes::new()).await {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.map(drop),
        }
    }
}
