//! The headers that describe an object's content in an answer: as they were stored, or as the query overrides them.
//!
//! They do not pass through the fields of `s3s`, which carry only ASCII. Names of files often have more.

use hyper::Uri;
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use onefold_files::attributes::ContentHeader;
use onefold_files::{Attributes, content_types};
use s3s::{S3Result, s3_error};

use crate::access::query;
use crate::attributes::DEFAULT_CONTENT_TYPE;

/// # Errors
/// `InvalidRequest` for an override that cannot be a header.
pub(crate) fn of(key: &str, attributes: &Attributes, uri: &Uri) -> S3Result<HeaderMap> {
    let content_type = content_types::of_file(key, attributes).unwrap_or(DEFAULT_CONTENT_TYPE);
    let others =
        ContentHeader::ALL.map(|kind| (HeaderName::from_static(kind.name()), kind.of(attributes)));
    let parameters = query::pairs(uri);
    let mut headers = HeaderMap::new();
    for (name, stored) in [(CONTENT_TYPE, Some(content_type))].into_iter().chain(others) {
        let is_override =
            |parameter: &str| parameter.strip_prefix("response-") == Some(name.as_str());
        if let Some((parameter, text)) =
            parameters.iter().find(|(parameter, _)| is_override(parameter))
        {
            let value = HeaderValue::from_bytes(text.as_bytes())
                .map_err(|_| s3_error!(InvalidRequest, "{parameter} cannot be a header"))?;
            headers.insert(name, value);
        } else if let Some(Ok(value)) = stored.map(str::as_bytes).map(HeaderValue::from_bytes) {
            headers.insert(name, value);
        }
    }
    Ok(headers)
}
