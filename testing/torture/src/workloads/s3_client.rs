//! A client of S3 that sends each request once, so that its caller knows what may have happened.

use std::fmt;
use std::time::Duration;

use anyhow::{Context, anyhow};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use hyper::{Request, Response, StatusCode};
use jiff::{SignedDuration, Timestamp};
use md5::{Digest, Md5};
use onefold_files::limits::PART_BYTES_MIN;
use onefold_local::{S3_ACCESS_KEY, S3_SECRET_KEY};
use rusty_s3::{Bucket, Method, UrlStyle};
use tokio::io::AsyncWriteExt;

use crate::cluster::Node;
use crate::excuses::Cause;
use crate::http::Connection;

const REGION: &str = "us-east-1";
/// A signature holds for days before and after the node's time, since that may skip while it is under way.
const SIGNATURE_AGE: SignedDuration = SignedDuration::from_hours(3 * 24);
const SIGNATURE_SECONDS: u64 = 2 * SIGNATURE_AGE.as_secs().unsigned_abs();
/// The codes and messages of the refusals that a fault may make right.
const EXCUSABLE: [(&str, Cause); 7] = [
    ("InsufficientStorage", Cause::FullDisk),
    ("RequestTimeout", Cause::SkippedHour),
    ("ExpiredToken", Cause::WrongClock),
    ("RequestTimeTooSkewed", Cause::WrongClock),
    ("Request has expired", Cause::WrongClock),
    ("Request is not valid yet", Cause::WrongClock),
    ("the retain until date must be in the future", Cause::WrongClock),
];
const DELETIONS_AT_ONCE: usize = 200;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
/// A slow upload sends a piece after each pause: 8 KB a second.
const SLOW_PIECE: [u8; 4_000] = [b's'; 4_000];
const SLOW_PAUSE: Duration = Duration::from_millis(500);
const SLOW_PIECES: usize = 2_000;

/// An answer that puts the blame on the request, or on a lack of room.
#[derive(Debug)]
pub struct Refused {
    status: StatusCode,
    /// The fault during which it is right.
    pub excuse: Option<Cause>,
    said: String,
}

impl Refused {
    /// Whether the error says that a right is missing, that a token is void, or that a lock forbids the request.
    pub fn is_denial(error: &anyhow::Error) -> bool {
        let Some(refused) = error.downcast_ref::<Self>() else { return false };
        let is_refused =
            refused.status == StatusCode::FORBIDDEN || refused.said.contains("InvalidToken");
        is_refused && refused.excuse.is_none()
    }
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.said)
    }
}

impl std::error::Error for Refused {}

/// The access key of a user with few rights.
#[derive(Clone)]
pub struct S3User {
    pub access_key: String,
}

/// An access key from STS.
#[derive(Clone)]
pub struct TemporaryKey {
    pub access_key: String,
    pub secret_key: String,
    pub session_token: String,
}

/// An entry in a listing of versions.
#[derive(Debug)]
pub struct ListedVersion {
    pub key: String,
    pub version: String,
    pub is_delete_marker: bool,
}

/// The client of one bucket at one node. After an error other than [`Refused`] the outcome is unknown.
pub struct S3Client {
    node: Node,
    bucket: String,
    access_key: String,
    temporary_key: Option<TemporaryKey>,
    connection: Connection,
    /// The headers that ask for the encryption of new objects.
    encryption: Vec<(&'static str, &'static str)>,
}

impl S3Client {
    /// It signs with the key that may do everything.
    pub fn new(node: &Node, bucket: &str) -> Self {
        Self {
            node: node.clone(),
            bucket: bucket.to_owned(),
            access_key: S3_ACCESS_KEY.to_owned(),
            temporary_key: None,
            connection: Connection::default(),
            encryption: Vec::new(),
        }
    }

    /// The same client with a user's key.
    pub fn of(self, user: &S3User) -> Self {
        Self { access_key: user.access_key.clone(), ..self }
    }

    /// The same client, whose puts and uploads ask for this named key, if there is one.
    pub fn under_key(mut self, name: Option<&'static str>) -> Self {
        if let Some(name) = name {
            self.encryption = vec![
                ("x-amz-server-side-encryption", "aws:kms"),
                ("x-amz-server-side-encryption-aws-kms-key-id", name),
            ];
        }
        self
    }

    /// The same client with a temporary key.
    pub fn with(self, key: &TemporaryKey) -> Self {
        Self { access_key: key.access_key.clone(), temporary_key: Some(key.clone()), ..self }
    }

    /// Creates the bucket, unless its owner has done so.
    pub async fn create_bucket(&mut self) -> anyhow::Result<()> {
        self.create_bucket_with(&[]).await
    }

    /// The same with versions and object locks.
    pub async fn create_bucket_with_locks(&mut self) -> anyhow::Result<()> {
        self.create_bucket_with(&[("x-amz-bucket-object-lock-enabled", "true")]).await
    }

    async fn create_bucket_with(&mut self, headers: &[(&str, &str)]) -> anyhow::Result<()> {
        let answer = self.send_with(Method::Put, "", &[], headers, Bytes::new()).await?;
        if elements(answer.body(), "Code") == ["BucketAlreadyOwnedByYou"] {
            return Ok(());
        }
        success(answer).map(drop)
    }

    /// Has the bucket encrypt new files by default, or no longer.
    pub async fn set_encryption(&mut self, encrypts: bool) -> anyhow::Result<()> {
        const DEFAULT: &str = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
            <SSEAlgorithm>AES256</SSEAlgorithm>\
            </ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>";
        if encrypts {
            return self.configure("encryption", DEFAULT).await;
        }
        success(self.send(Method::Delete, "", &[("encryption", "")], Bytes::new()).await?).map(drop)
    }

    /// Has the bucket keep versions, or suspends that.
    pub async fn set_versioning(&mut self, keeps: bool) -> anyhow::Result<()> {
        let status = if keeps { "Enabled" } else { "Suspended" };
        let body =
            format!("<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>");
        self.configure("versioning", &body).await
    }

    /// Sets a part of the bucket's configuration, such as `lifecycle`.
    pub async fn configure(&mut self, part: &str, xml: &str) -> anyhow::Result<()> {
        let digest = content_md5(xml.as_bytes());
        let headers = [("content-md5", digest.as_str())];
        let body = Bytes::from(xml.to_owned());
        let answer = self.send_with(Method::Put, "", &[(part, "")], &headers, body).await?;
        success(answer).map(drop)
    }

    /// Returns the id of the new version. Its lock, if it has one, is in mode `COMPLIANCE`.
    pub async fn put_version(
        &mut self,
        key: &str,
        content: Bytes,
        locked_until: Option<Timestamp>,
    ) -> anyhow::Result<String> {
        let digest = content_md5(&content);
        let until = locked_until.map(|time| format!("{time:.0}"));
        let mut headers = vec![("content-md5", digest.as_str())];
        if let Some(until) = &until {
            headers.push(("x-amz-object-lock-mode", "COMPLIANCE"));
            headers.push(("x-amz-object-lock-retain-until-date", until));
        }
        let answer = success(self.send_with(Method::Put, key, &[], &headers, content).await?)?;
        let version = answer.headers().get("x-amz-version-id").context("the put has no version")?;
        Ok(version.to_str()?.to_owned())
    }

    pub async fn get_version(&mut self, listed: &ListedVersion) -> anyhow::Result<Bytes> {
        let query = [("versionId", listed.version.as_str())];
        Ok(success(self.send(Method::Get, &listed.key, &query, Bytes::new()).await?)?.into_body())
    }

    pub async fn delete_version(&mut self, key: &str, version: &str) -> anyhow::Result<()> {
        let query = [("versionId", version)];
        success(self.send(Method::Delete, key, &query, Bytes::new()).await?).map(drop)
    }

    pub async fn delete_versions(&mut self, listed: &[ListedVersion]) -> anyhow::Result<()> {
        for batch in listed.chunks(DELETIONS_AT_ONCE) {
            let mut xml = "<Delete>".to_owned();
            for ListedVersion { key, version, .. } in batch {
                xml +=
                    &format!("<Object><Key>{key}</Key><VersionId>{version}</VersionId></Object>");
            }
            xml += "</Delete>";
            let digest = content_md5(xml.as_bytes());
            let headers = [("content-md5", digest.as_str())];
            let query = [("delete", "")];
            let answer =
                success(self.send_with(Method::Post, "", &query, &headers, xml.into()).await?)?;
            let codes = elements(answer.body(), "Code");
            anyhow::ensure!(codes.is_empty(), "some versions are not deleted: {codes:?}");
        }
        Ok(())
    }

    /// The versions and delete markers with this prefix. A key's versions come newest first.
    pub async fn list_versions(&mut self, prefix: &str) -> anyhow::Result<Vec<ListedVersion>> {
        let mut listed = Vec::new();
        let mut after: Option<(String, String)> = None;
        loop {
            let mut query = vec![("max-keys", "100"), ("prefix", prefix), ("versions", "")];
            if let Some((key, version)) = &after {
                query.extend([("key-marker", key.as_str()), ("version-id-marker", version)]);
                query.sort_unstable();
            }
            let page = success(self.send(Method::Get, "", &query, Bytes::new()).await?)?;
            let text = String::from_utf8_lossy(page.body());
            for (tag, is_delete_marker) in [("<Version>", false), ("<DeleteMarker>", true)] {
                for entry in text.split(tag).skip(1) {
                    let key = first_element(entry, "Key")?;
                    let version = first_element(entry, "VersionId")?;
                    listed.push(ListedVersion { key, version, is_delete_marker });
                }
            }
            if elements(page.body(), "IsTruncated") != ["true"] {
                return Ok(listed);
            }
            let key = first_element(&text, "NextKeyMarker")?;
            let next = Some((key, first_element(&text, "NextVersionIdMarker")?));
            anyhow::ensure!(next != after, "a listing of versions stands still");
            after = next;
        }
    }

    pub async fn put(&mut self, key: &str, content: Bytes) -> anyhow::Result<()> {
        let headers = self.encryption.clone();
        success(self.send_with(Method::Put, key, &[], &headers, content).await?).map(drop)
    }

    /// Replaces the metadata of an object, and keeps its bytes.
    pub async fn copy_onto_itself(&mut self, key: &str) -> anyhow::Result<()> {
        let source = format!("/{}/{key}", self.bucket);
        let headers =
            [("x-amz-copy-source", source.as_str()), ("x-amz-metadata-directive", "REPLACE")];
        success(self.send_with(Method::Put, key, &[], &headers, Bytes::new()).await?).map(drop)
    }

    /// Sends an object of 8 MB over a quarter of an hour, and reads no answer. Fails when the node hangs up.
    pub async fn put_slowly(&mut self, key: &str) -> anyhow::Result<()> {
        let target = self.signed_target(Method::Put, key, &[], &[])?;
        let host = &self.node.s3.address;
        let length = SLOW_PIECES * SLOW_PIECE.len();
        let head =
            format!("PUT {target} HTTP/1.1\r\nhost: {host}\r\ncontent-length: {length}\r\n\r\n");
        let mut stream = self.node.s3.stream().await?;
        stream.write_all(head.as_bytes()).await?;
        for _ in 0..SLOW_PIECES {
            stream.write_all(&SLOW_PIECE).await?;
            stream.flush().await?;
            tokio::time::sleep(SLOW_PAUSE).await;
        }
        Ok(())
    }

    /// Uploads more than [`PART_BYTES_MIN`] in two parts.
    pub async fn put_in_parts(&mut self, key: &str, mut content: Bytes) -> anyhow::Result<()> {
        let headers = self.encryption.clone();
        let created =
            self.send_with(Method::Post, key, &[("uploads", "")], &headers, Bytes::new()).await?;
        let created = success(created)?;
        let upload = elements(created.body(), "UploadId").pop().context("no UploadId")?;
        let upload = ("uploadId", upload.as_str());
        let mut parts = String::new();
        for (number, part) in [("1", content.split_to(PART_BYTES_MIN as usize)), ("2", content)] {
            let query = [("partNumber", number), upload];
            let answer = success(self.send(Method::Put, key, &query, part).await?)?;
            let etag = answer.headers().get("etag").context("no ETag")?.to_str()?;
            parts += &format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>");
        }
        let list = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
        let answer = success(self.send(Method::Post, key, &[upload], list.into()).await?)?;
        // This call may fail after it has sent its status.
        elements(answer.body(), "ETag").pop().map(drop).context("the upload is not completed")
    }

    pub async fn get(&mut self, key: &str) -> anyhow::Result<Option<Bytes>> {
        let answer = self.send(Method::Get, key, &[], Bytes::new()).await?;
        if answer.status() == StatusCode::NOT_FOUND
            && elements(answer.body(), "Code") == ["NoSuchKey"]
        {
            return Ok(None);
        }
        Ok(Some(success(answer)?.into_body()))
    }

    pub async fn delete(&mut self, key: &str) -> anyhow::Result<()> {
        success(self.send(Method::Delete, key, &[], Bytes::new()).await?).map(drop)
    }

    /// Asks for up to 1,000 keys, and does not look at them.
    pub async fn list_first_page(&mut self) -> anyhow::Result<()> {
        success(self.send(Method::Get, "", &[("list-type", "2")], Bytes::new()).await?).map(drop)
    }

    /// The keys with this prefix, page by page.
    pub async fn list(&mut self, prefix: &str) -> anyhow::Result<Vec<String>> {
        let mut keys: Vec<String> = Vec::new();
        loop {
            let after = keys.last().cloned().unwrap_or_else(|| prefix.to_owned());
            let query = [
                ("list-type", "2"),
                ("max-keys", "20"),
                ("prefix", prefix),
                ("start-after", &after),
            ];
            let page = success(self.send(Method::Get, "", &query, Bytes::new()).await?)?;
            keys.extend(elements(page.body(), "Key"));
            if elements(page.body(), "IsTruncated") != ["true"] {
                return Ok(keys);
            }
            anyhow::ensure!(
                keys.last().is_some_and(|last| *last > after),
                "a listing stands still"
            );
        }
    }

    async fn send(
        &mut self,
        method: Method,
        key: &str,
        query: &[(&str, &str)],
        body: Bytes,
    ) -> anyhow::Result<Response<Bytes>> {
        self.send_with(method, key, query, &[], body).await
    }

    /// `query` and `headers` are sorted by name, as the signature wants it.
    async fn send_with(
        &mut self,
        method: Method,
        key: &str,
        query: &[(&str, &str)],
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> anyhow::Result<Response<Bytes>> {
        let target = self.signed_target(method, key, query, headers)?;
        let mut request = Request::builder().method(method.to_str()).uri(target);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        self.connection.send(&self.node.s3, request, body, ANSWER_TIMEOUT).await
    }

    /// The path and the query of a request, with its signature.
    fn signed_target(
        &self,
        method: Method,
        key: &str,
        query: &[(&str, &str)],
        headers: &[(&str, &str)],
    ) -> anyhow::Result<String> {
        // The scheme is not signed.
        let origin = format!("http://{}", self.node.s3.address).parse()?;
        let url = rusty_s3::signing::sign(
            &(self.node.wall_clock() - SIGNATURE_AGE),
            method,
            Bucket::new(origin, UrlStyle::Path, self.bucket.clone(), REGION)?.object_url(key),
            &self.access_key,
            self.temporary_key.as_ref().map_or(S3_SECRET_KEY, |key| &key.secret_key),
            self.temporary_key.as_ref().map(|key| key.session_token.as_str()),
            REGION,
            SIGNATURE_SECONDS,
            query.iter().copied(),
            headers.iter().copied(),
        );
        Ok(format!("{}?{}", url.path(), url.query().unwrap_or_default()))
    }
}

pub(super) fn success(answer: Response<Bytes>) -> anyhow::Result<Response<Bytes>> {
    let status = answer.status();
    if status.is_success() {
        return Ok(answer);
    }
    let code = elements(answer.body(), "Code").concat();
    let message = elements(answer.body(), "Message").concat();
    let excusable = EXCUSABLE.into_iter().find(|(text, _)| code == *text || message == *text);
    let excuse = excusable.map(|(_, cause)| cause);
    let said = format!("S3 answers {} {code}: {message}", status.as_u16());
    if status.is_client_error() || excuse.is_some() {
        return Err(Refused { status, excuse, said }.into());
    }
    Err(anyhow!(said))
}

fn content_md5(content: &[u8]) -> String {
    BASE64_STANDARD.encode(Md5::digest(content))
}

fn first_element(xml: &str, name: &str) -> anyhow::Result<String> {
    let tag = format!("<{name}>");
    let text = xml.split_once(&tag).and_then(|(_, rest)| rest.split('<').next());
    text.map(str::to_owned).with_context(|| format!("a listing lacks {name}"))
}

/// The texts of all XML elements of this name. Nothing that is asked for here needs an escape.
pub(super) fn elements(xml: &[u8], name: &str) -> Vec<String> {
    let xml = String::from_utf8_lossy(xml);
    let tag = format!("<{name}>");
    let texts = xml.split(&tag).skip(1).filter_map(|rest| rest.split('<').next());
    texts.map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(status: u16, code: &str, message: &str) -> anyhow::Error {
        let body = format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>");
        let answer = Response::builder().status(status).body(Bytes::from(body)).unwrap();
        success(answer).unwrap_err()
    }

    #[test]
    fn a_refusal_names_the_fault_that_would_excuse_it() {
        for (status, code, message, expected) in [
            (507, "InsufficientStorage", "no space is left", Some(Cause::FullDisk)),
            (400, "RequestTimeout", "the body arrives too slowly", Some(Cause::SkippedHour)),
            (403, "AccessDenied", "Request has expired", Some(Cause::WrongClock)),
            (400, "InvalidArgument", "anything else", None),
        ] {
            let refused: Refused = error(status, code, message).downcast().unwrap();
            assert_eq!(refused.excuse, expected, "{code}");
        }
        assert!(!error(503, "ServiceUnavailable", "no leader").is::<Refused>());
    }

    #[test]
    fn a_signature_that_is_out_of_time_says_nothing_of_rights() {
        assert!(Refused::is_denial(&error(403, "AccessDenied", "Access Denied")));
        assert!(!Refused::is_denial(&error(403, "AccessDenied", "Request has expired")));
    }
}
