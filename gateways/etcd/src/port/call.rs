//! The general path of a request: through the router and the interceptor to tonic's services.

use std::time::Duration;

use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, Uri, Version};
use onefold_http2::{Field, Head};
use tonic::Status;
use tonic::body::Body;

use super::Visit;

/// Metadata with the time after which the client wants no answer any more.
pub(super) const TIMEOUT: &str = "grpc-timeout";

/// The head of the answer; its body may be a stream.
pub(super) fn answer(
    visit: &Visit,
    mut request: Request<Body>,
) -> impl Future<Output = Response<Body>> + use<> {
    let time = request.headers().get(TIMEOUT).and_then(|value| time_of(value.as_bytes()));
    request.extensions_mut().insert(visit.client.clone());
    let answer = visit.router.call(request);
    async move { within(time, answer).await.unwrap_or_else(Status::into_http) }
}

/// A request of HTTP/2 as the services take it; nothing if it is malformed.
pub(super) fn request(head: Head, body: Body) -> Option<Request<Body>> {
    let mut request = Request::new(body);
    *request.version_mut() = Version::HTTP_2;
    *request.method_mut() = Method::from_bytes(&head.method).ok()?;
    *request.uri_mut() = Uri::from_maybe_shared(head.path).ok()?;
    *request.headers_mut() = headers(head.fields)?;
    Some(request)
}

/// Nothing if one of them cannot be a header.
pub(super) fn headers(fields: impl IntoIterator<Item = Field>) -> Option<HeaderMap> {
    let mut headers = HeaderMap::new();
    for Field { name, value } in fields {
        let name = HeaderName::from_lowercase(&name).ok()?;
        headers.try_append(name, HeaderValue::from_maybe_shared(value).ok()?).ok()?;
    }
    Some(headers)
}

/// Gives a call up when the client's time is over.
pub(super) async fn within<F: Future + Unpin>(
    time: Option<Duration>,
    call: F,
) -> Result<F::Output, Status> {
    let Some(time) = time else { return Ok(call.await) };
    let answer = tokio::time::timeout(time, call).await;
    answer.map_err(|_| Status::deadline_exceeded("context deadline exceeded"))
}

/// A timeout as gRPC writes it: at most eight digits and a unit.
pub(super) fn time_of(value: &[u8]) -> Option<Duration> {
    let (unit, digits) = value.split_last().filter(|(_, digits)| digits.len() <= 8)?;
    let count: u64 = str::from_utf8(digits).ok()?.parse().ok()?;
    match unit {
        b'H' => Some(Duration::from_hours(count)),
        b'M' => Some(Duration::from_mins(count)),
        b'S' => Some(Duration::from_secs(count)),
        b'm' => Some(Duration::from_millis(count)),
        b'u' => Some(Duration::from_micros(count)),
        b'n' => Some(Duration::from_nanos(count)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_have_a_unit_and_what_is_none_is_ignored() {
        assert_eq!(time_of(b"4999870u"), Some(Duration::from_micros(4_999_870)));
        assert_eq!(time_of(b"99999999H"), Some(Duration::from_hours(99_999_999)));
        for none in ["", "S", "5", "5s", "-5S", "123456789S"] {
            assert_eq!(time_of(none.as_bytes()), None, "{none}");
        }
    }
}
