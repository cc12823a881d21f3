//! A client of S3 that sends each request once, so that its caller knows what may have happened.

use std::fmt;
use std::time::Duration;

use anyhow::{Context, anyhow};
use bytes::Bytes;
use hyper::{Request, Response, StatusCode};
use onefold_files::limits::PART_BYTES_MIN;
use onefold_local::{S3_ACCESS_KEY, S3_SECRET_KEY};
use rusty_s3::{Bucket, Method, UrlStyle};

use crate::http::{Connection, Endpoint};

pub const BUCKET: &str = "objects";
const REGION: &str = "us-east-1";
const SIGNATURE_SECONDS: u64 = 900;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);

/// An answer that puts the blame on the request. No request of this client deserves one.
#[derive(Debug)]
pub struct Refused(String);

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Refused {}

/// The client at one node. After an error other than [`Refused`] the outcome is unknown.
pub struct S3Client {
    endpoint: Endpoint,
    connection: Connection,
}

impl S3Client {
    pub fn new(endpoint: &Endpoint) -> Self {
        Self { endpoint: endpoint.clone(), connection: Connection::default() }
    }

    pub async fn put(&mut self, key: &str, content: Bytes) -> anyhow::Result<()> {
        success(self.send(Method::Put, key, &[], content).await?).map(drop)
    }

    /// Uploads more than [`PART_BYTES_MIN`] in two parts.
    pub async fn put_in_parts(&mut self, key: &str, mut content: Bytes) -> anyhow::Result<()> {
        let created = self.send(Method::Post, key, &[("uploads", "")], Bytes::new()).await?;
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

    /// `query` is sorted by name, as the signature wants it.
    async fn send(
        &mut self,
        method: Method,
        key: &str,
        query: &[(&str, &str)],
        body: Bytes,
    ) -> anyhow::Result<Response<Bytes>> {
        // The scheme is not signed.
        let origin = format!("http://{}", self.endpoint.address).parse()?;
        let url = rusty_s3::signing::sign(
            &jiff::Timestamp::now(),
            method,
            Bucket::new(origin, UrlStyle::Path, BUCKET, REGION)?.object_url(key),
            S3_ACCESS_KEY,
            S3_SECRET_KEY,
            None,
            REGION,
            SIGNATURE_SECONDS,
            query.iter().copied(),
            std::iter::empty(),
        );
        let target = format!("{}?{}", url.path(), url.query().unwrap_or_default());
        let request = Request::builder().method(method.to_str()).uri(target);
        self.connection.send(&self.endpoint, request, body, ANSWER_TIMEOUT).await
    }
}

fn success(answer: Response<Bytes>) -> anyhow::Result<Response<Bytes>> {
    let status = answer.status();
    if status.is_success() {
        return Ok(answer);
    }
    let said = ["Code", "Message"].map(|name| elements(answer.body(), name).concat()).join(": ");
    let said = format!("S3 answers {} {said}", status.as_u16());
    Err(if status.is_client_error() { Refused(said).into() } else { anyhow!(said) })
}

/// The texts of all XML elements of this name. Nothing that is asked for here needs an escape.
fn elements(xml: &[u8], name: &str) -> Vec<String> {
    let xml = String::from_utf8_lossy(xml);
    let tag = format!("<{name}>");
    let texts = xml.split(&tag).skip(1).filter_map(|rest| rest.split('<').next());
    texts.map(str::to_owned).collect()
}
