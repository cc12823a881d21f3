//! Answers that the front gives itself.

use std::borrow::Cow;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{Either, Full};
use hyper::header::{CONNECTION, CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use hyper::{Response, StatusCode};
use onefold_pair::{KEY_REUSED, KEYS_EXHAUSTED, Reply};

use super::answer::Body;
use crate::upstream::{RequestId, UpstreamError};

/// A line that says what is wrong.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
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

    /// For a reply that is not the answer.
    pub(super) fn of_reply(reply: Reply, request: RequestId) -> Self {
        match reply {
            Reply::Failed(reason) if reason == KEYS_EXHAUSTED => {
                Self::new(StatusCode::SERVICE_UNAVAILABLE, reason)
            }
            Reply::Failed(reason) if reason == KEY_REUSED => {
                Self::new(StatusCode::UNPROCESSABLE_ENTITY, reason)
            }
            // The reason may quote the program, and so its secrets and the data of other clients.
            Reply::Failed(_) => {
                let reason = format!(
                    "the service failed at this request; its log says why, under the id {request}"
                );
                Self::of_program(StatusCode::INTERNAL_SERVER_ERROR, reason)
            }
            Reply::Interrupted(reason) => {
                Self::new(StatusCode::SERVICE_UNAVAILABLE, format!("{reason}; try again"))
            }
            Reply::NotKept => {
                let reason = "a request with this Idempotency-Key has reached the service, and was cut off or \
                              has an answer too long to keep; check its effect before you send it with a new key";
                Self::new(StatusCode::CONFLICT, reason)
            }
            _ => {
                let reason = "the service closed the connection instead of answering";
                Self::new(StatusCode::BAD_GATEWAY, reason)
            }
        }
    }

    pub(super) fn unanswered(time: Duration) -> Self {
        let reason = format!("the service has not answered within {} s", time.as_secs());
        Self::new(StatusCode::GATEWAY_TIMEOUT, reason)
    }

    pub(super) fn slow_body(time: Duration) -> Self {
        let reason = format!("the request's body did not come within {} s", time.as_secs());
        Self::new(StatusCode::REQUEST_TIMEOUT, reason)
    }

    pub(super) fn into_response(self) -> Response<Body> {
        let mut line = self.reason.lines().collect::<Vec<_>>().join(" ");
        line.push('\n');
        let mut response = Response::new(Either::Left(Full::new(Bytes::from(line))));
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
