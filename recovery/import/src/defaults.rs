//! What the source does without being told, and this cluster does not. Applications rely on it unawares.

use onefold_s3_client::{Error as SourceError, Request};

use crate::importer::Job;
use crate::source::{DOCUMENT_BYTES_MAX, header};

/// No CORS rule of a real site names it.
const STRANGE_ORIGIN: &str = "https://import.invalid";

/// What the source's answers show of it.
#[derive(Clone, Copy, Default)]
pub(crate) struct Defaults {
    pub(crate) is_minio: bool,
    allows_every_origin: bool,
}

impl Job {
    pub(crate) async fn find_defaults(&self) -> Result<Defaults, SourceError> {
        let prefix = self.source.target().prefix.clone();
        let request = Request {
            query: vec![("list-type", "2".into()), ("max-keys", "1".into()), ("prefix", prefix)],
            headers: vec![("origin", STRANGE_ORIGIN.into())],
            ..Request::default()
        };
        let (headers, _) = match self.source.fetch(&request, DOCUMENT_BYTES_MAX).await {
            // The same request without an origin has just succeeded.
            Err(error) if matches!(error.refusal().0, 400 | 403) => return Ok(Defaults::default()),
            answer => answer?,
        };
        let is_named = header(&headers, "server").is_some_and(|name| name.starts_with("MinIO"));
        let allows_every_origin = headers.contains_key("access-control-allow-origin");
        Ok(Defaults { is_minio: is_named || self.answers_as_minio().await, allows_every_origin })
    }

    /// A proxy puts its own name into `Server`. MinIO also shows by the example in its answer on logging.
    async fn answers_as_minio(&self) -> bool {
        let request = Request { query: vec![("logging", String::new())], ..Request::default() };
        let answer = self.source.fetch(&request, DOCUMENT_BYTES_MAX).await;
        answer
            .is_ok_and(|(_, body)| String::from_utf8_lossy(&body).contains("<!--<LoggingEnabled>"))
    }

    /// Says what to set. `has_cors` is about the bucket here.
    pub(crate) fn warn_of_defaults(&self, defaults: Defaults, has_cors: bool) {
        let mut report = self.run.report();
        if defaults.allows_every_origin && !has_cors {
            report.warn(
                "the source lets web pages of any origin in, and this bucket lets none in; if browsers use it, \
                 give it CORS rules with `aws s3api put-bucket-cors`",
            );
        }
        if !defaults.is_minio {
            return;
        }
        for warning in [
            "MinIO's users, access keys and quotas are not part of a bucket; bring the first two with \
             `onefold user import`, and set a quota with `onefold fs quota`",
            "MinIO ignores the ACL of an upload, and this bucket refuses one such as public-read; if a client \
             sends one, make it stop, or set the bucket's object ownership to ObjectWriter",
            "MinIO removes unfinished multipart uploads after a day; here that needs a lifecycle rule with \
             AbortIncompleteMultipartUpload",
        ] {
            report.warn(warning);
        }
    }
}
