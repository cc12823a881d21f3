//! What the source is asked about one version, besides its bytes.

use futures::{StreamExt, TryStreamExt, stream};
use hyper::HeaderMap;
use onefold_files::Attributes;
use onefold_files::limits::PART_NUMBER_MAX;
use onefold_s3::import::object_attributes;
use onefold_s3_client::{Error as SourceError, Listed, Method, Request};

use crate::importer::Job;

pub(crate) const DOCUMENT_BYTES_MAX: usize = 1 << 20;
const PARTS_AT_ONCE: usize = 4;

/// Why one version is not brought.
#[derive(Debug, thiserror::Error)]
pub(crate) enum VersionError {
    #[error("it has changed since it was listed")]
    Changed,
    #[error("{0}")]
    Unfit(String),
    #[error(transparent)]
    Source(#[from] SourceError),
    #[error(transparent)]
    Cluster(#[from] onefold_image::ImageError),
}

pub(crate) fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

pub(crate) fn request(method: Method, listed: &Listed) -> Request<'_> {
    let query = Vec::from_iter(listed.version.clone().map(|id| ("versionId", id)));
    Request { method, key: &listed.key, query, ..Request::default() }
}

/// A request for the whole version with its checksum.
pub(crate) fn whole(method: Method, listed: &Listed) -> Request<'_> {
    Request { headers: vec![("x-amz-checksum-mode", "ENABLED".into())], ..request(method, listed) }
}

/// Refuses an answer about other bytes than those that were listed.
pub(crate) fn check_etag(listed: &Listed, headers: &HeaderMap) -> Result<(), VersionError> {
    match header(headers, "etag").map(|it| it.trim_matches('"')) {
        Some(etag) if Some(etag) != listed.etag.as_deref() => Err(VersionError::Changed),
        _ => Ok(()),
    }
}

impl Job {
    async fn subresource(
        &self,
        listed: &Listed,
        name: &'static str,
    ) -> Result<bytes::Bytes, SourceError> {
        let mut request = request(Method::GET, listed);
        request.query.push((name, String::new()));
        Ok(self.source.fetch(&request, DOCUMENT_BYTES_MAX).await?.1)
    }

    pub(crate) async fn is_hidden(&self, listed: &Listed, name: &'static str) -> bool {
        self.subresource(listed, name).await.is_err_and(|it| it.refusal().0 == 403)
    }

    /// To a key without the right to read tags and locks, S3 shows objects as if they had none.
    pub(crate) async fn check_rights(&self, sample: &Listed, has_locks: bool) {
        for name in ["tagging"]
            .into_iter()
            .chain(["retention", "legal-hold"].into_iter().filter(|_| has_locks))
        {
            if self.is_hidden(sample, name).await {
                self.run.report().fail(
                    None,
                    None,
                    format!("the access key may not read the {name} of objects"),
                );
            }
        }
    }

    pub(crate) async fn head(&self, listed: &Listed) -> Result<HeaderMap, VersionError> {
        let headers = match self.source.fetch(&whole(Method::HEAD, listed), 0).await {
            // Only the answer to a GET says why.
            Err(error) if matches!(error.refusal().0, 400 | 403) => {
                self.source.send(&whole(Method::GET, listed)).await?.into_parts().0.headers
            }
            answer => answer?.0,
        };
        check_etag(listed, &headers).map(|()| headers)
    }

    /// Tags cost a request, so they are read only if the headers count some, or the caller expects some.
    pub(crate) async fn attributes(
        &self,
        listed: &Listed,
        headers: &HeaderMap,
        expects_tags: bool,
    ) -> Result<Attributes, VersionError> {
        let has_tags =
            expects_tags || header(headers, "x-amz-tagging-count").is_some_and(|it| it != "0");
        let tagging =
            if has_tags { Some(self.subresource(listed, "tagging").await?) } else { None };
        for name in ["x-amz-website-redirect-location", "x-amz-missing-meta"] {
            if headers.contains_key(name) {
                self.run.report().warn(&format!("some objects have {name}, which is not imported"));
            }
        }
        if headers.keys().any(|name| name.as_str().starts_with("x-minio-meta-")) {
            let warning = "some objects have metadata under x-minio-meta-, which is not imported";
            self.run.report().warn(warning);
        }
        object_attributes(headers, tagging.as_deref()).map_err(VersionError::Unfit)
    }

    /// The sizes of the parts that it was uploaded in, if it was, and the source tells them.
    pub(crate) async fn part_sizes(&self, listed: &Listed) -> Option<Vec<u64>> {
        let count = listed
            .etag
            .as_ref()?
            .split_once('-')?
            .1
            .parse()
            .ok()
            .filter(|it| (1..=PART_NUMBER_MAX).contains(it))?;
        if count == 1 {
            return Some(vec![listed.size]);
        }
        let size = |number: u16| async move {
            let mut request = request(Method::HEAD, listed);
            request.query.push(("partNumber", number.to_string()));
            let (headers, _) = self.source.fetch(&request, 0).await.map_err(drop)?;
            header(&headers, "content-length")
                .and_then(|it| it.parse::<u64>().ok())
                .filter(|it| *it < listed.size)
                .ok_or(())
        };
        let sizes: Vec<u64> =
            stream::iter(1..=count).map(size).buffered(PARTS_AT_ONCE).try_collect().await.ok()?;
        (sizes.iter().sum::<u64>() == listed.size).then_some(sizes)
    }

    /// Whether the source says that it lacks a version.
    pub(crate) async fn is_gone(
        &self,
        key: &str,
        version: Option<&str>,
    ) -> Result<bool, SourceError> {
        let query = Vec::from_iter(version.map(|id| ("versionId", id.to_owned())));
        // A HEAD would not tell a missing key from a missing bucket, or from a proxy's 404.
        match self.source.send(&Request { key, query, ..Request::default() }).await {
            Err(error) if matches!(error.refusal().1, "NoSuchKey" | "NoSuchVersion") => Ok(true),
            answer => answer.map(|_| false),
        }
    }
}
