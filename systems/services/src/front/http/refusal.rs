//! Answers that the front gives itself.

use std::borrow::Cow;

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{CONNECTION, CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use hyper::{Response, StatusCode};

use crate::UpstreamError;

/// A line that says what is wrong.
#[derive(Debug)]
pub(super) struct Refusal {
    pub(super) status: StatusCode,
    reason: Cow<'static, str>,
    /// Whether the connection cannot go on: a body was not read, or nobody knows what became of the
    /// request, so that a late answer could be taken for the next one's.
    is_last: bool,
}

impl Refusal {
    pub(super) fn new(status: StatusCode, reason: impl Into<Cow<'static, str>>) -> Self {
        Self { status, reason: reason.into(), is_last: true }
    }

    /// The request is over, and the program is to blame.
    pub(super) fn of_program(status: StatusCode, reason: impl Into<Cow<'static, str>>) -> Self {
        Self { status, reason: reason.into(), is_last: false }
    }

    pub(super) fn into_response(self) -> Response<Full<Bytes>> {
        let mut line = self.reason.lines().collect::<Vec<_>>().join(" ");
        line.push('\n');
        let mut response = Response::new(Full::new(Bytes::from(line)));
        *response.status_mut() = self.status;
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
        if self.status == StatusCode::SERVICE_UNAVAILABLE {
            headers.insert(RETRY_AFTER, HeaderValue::from_static("1"));
        }
        if self.is_last {
            headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        response
    }
}

impl From<UpstreamError> for Refusal {
    fn from(error: UpstreamError) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, error.to_string())
    }
}
