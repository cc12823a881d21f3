//! JSON in, and JSON or one sentence out.

use std::time::Duration;

use axum::Json;
use axum::response::{IntoResponse, Response};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::header::CONTENT_TYPE;
use hyper::{Request, StatusCode};
use onefold_transport::{CallError, RemoteCode, RemoteError};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Room for the largest value of the key-value store in base64.
pub(crate) const REQUEST_BYTES_MAX: usize = 4 << 20;
/// How long such a request may take to arrive.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) type Reply = Result<Response, Refusal>;

/// Why a request is not done.
#[derive(Debug)]
pub(crate) struct Refusal(pub(crate) StatusCode, pub(crate) String);

impl Refusal {
    pub(crate) fn new(status: StatusCode, reason: impl ToString) -> Self {
        Self(status, reason.to_string())
    }

    pub(crate) fn invalid(reason: impl ToString) -> Self {
        Self::new(StatusCode::BAD_REQUEST, reason)
    }

    pub(crate) fn unavailable(reason: impl ToString) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, reason)
    }

    pub(crate) fn unknown() -> Self {
        let reason = "this node has no such page or call; after an upgrade, reload the console";
        Self::new(StatusCode::NOT_FOUND, reason)
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        (self.0, format!("{}\n", self.1)).into_response()
    }
}

impl From<RemoteError> for Refusal {
    fn from(error: RemoteError) -> Self {
        let status = match error.code {
            RemoteCode::Invalid => StatusCode::BAD_REQUEST,
            RemoteCode::Denied => StatusCode::FORBIDDEN,
            RemoteCode::NotFound => StatusCode::NOT_FOUND,
            RemoteCode::AlreadyExists | RemoteCode::Conflict => StatusCode::CONFLICT,
            RemoteCode::Unsupported => StatusCode::NOT_IMPLEMENTED,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self(status, error.message)
    }
}

impl From<CallError> for Refusal {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Remote(error) => error.into(),
            error => Self::unavailable(error),
        }
    }
}

pub(crate) fn json(value: &impl Serialize) -> Reply {
    Ok(Json(value).into_response())
}

/// The body. A page of another origin cannot send its type without asking first, which is never granted.
pub(crate) async fn body(
    request: Request<Incoming>,
    bytes_max: usize,
) -> Result<bytes::Bytes, Refusal> {
    if request.headers().get(CONTENT_TYPE).is_none_or(|it| it != "application/json") {
        return Err(Refusal::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "send application/json"));
    }
    let read = Limited::new(request.into_body(), bytes_max).collect();
    match tokio::time::timeout(REQUEST_TIMEOUT, read).await {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(_)) => Err(Refusal::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("the request is cut off, or has more than {bytes_max} bytes"),
        )),
        Err(_) => Err(Refusal::new(StatusCode::REQUEST_TIMEOUT, "the request arrives too slowly")),
    }
}

pub(crate) fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Refusal> {
    serde_json::from_slice(body)
        .map_err(|error| Refusal::invalid(format!("the request is not understood: {error}")))
}
