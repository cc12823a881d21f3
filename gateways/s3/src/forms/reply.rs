//! What a browser gets to see when its file is stored.

use hyper::header::{CONTENT_LENGTH, CONTENT_TYPE, ETAG, HeaderValue, LOCATION};
use hyper::{Response, StatusCode, Uri};
use s3s::Body;
use s3s::dto::PostResponse;
use s3s::xml::{SerResult, Serialize as _, Serializer};

use super::fields::Fields;
use crate::convert::percent_encode;

/// The answer that a form asks for.
pub(super) struct Reply {
    /// `success_action_redirect`, if a browser could follow it.
    redirect: Option<String>,
    status: StatusCode,
    location: String,
    bucket: String,
    key: String,
}

impl Reply {
    /// An answer about the object at `location`. Actions that make no sense are ignored, as in S3.
    pub(super) fn new(fields: &Fields, location: String, bucket: String) -> Self {
        let redirect = fields.get("success_action_redirect").or(fields.get("redirect"));
        let is_absolute = |url: &&str| url.parse::<Uri>().is_ok_and(|url| url.host().is_some());
        let status = match fields.get("success_action_status") {
            Some("200") => StatusCode::OK,
            Some("201") => StatusCode::CREATED,
            _ => StatusCode::NO_CONTENT,
        };
        Self {
            redirect: redirect.filter(is_absolute).map(str::to_owned),
            status,
            location,
            bucket,
            key: fields.get("key").unwrap_or_default().to_owned(),
        }
    }

    /// Makes the answer to a PutObject that of the form. Errors stay what they are.
    pub(super) fn complete(self, mut response: Response<Body>) -> Response<Body> {
        if !response.status().is_success() {
            return response;
        }
        let etag = response.headers().get(ETAG).and_then(|etag| etag.to_str().ok());
        let etag = etag.unwrap_or_default().to_owned();
        let (status, location) = match &self.redirect {
            Some(url) => (StatusCode::SEE_OTHER, self.redirected(url, &etag)),
            None => (self.status, self.location.clone()),
        };
        *response.status_mut() = status;
        if let Ok(location) = HeaderValue::from_bytes(location.as_bytes()) {
            response.headers_mut().insert(LOCATION, location);
        }
        if status == StatusCode::CREATED
            && let Ok(document) = self.document(&etag)
        {
            let headers = response.headers_mut();
            headers.remove(CONTENT_LENGTH);
            headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/xml"));
            *response.body_mut() = Body::from(document);
        }
        response
    }

    fn redirected(&self, url: &str, etag: &str) -> String {
        let separator = if url.contains('?') { '&' } else { '?' };
        let encode = |text: &str| percent_encode(text).replace('/', "%2F");
        let (bucket, key, etag) = (encode(&self.bucket), encode(&self.key), encode(etag));
        format!("{url}{separator}bucket={bucket}&key={key}&etag={etag}")
    }

    fn document(&self, etag: &str) -> SerResult<Vec<u8>> {
        let Self { location, bucket, key, .. } = self;
        let mut document = Vec::new();
        let mut xml = Serializer::new(&mut document);
        xml.decl()?;
        PostResponse { location, bucket, key, etag }.serialize(&mut xml)?;
        Ok(document)
    }
}
