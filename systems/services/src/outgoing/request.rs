//! From a program's call to the request that is sent.

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{CONTENT_LENGTH, HOST, HeaderName, HeaderValue};
use hyper::{Method, Request, Uri};
use onefold_pair::process::{Call, CallError};
use onefold_types::service_options::{Origin, ServiceOptions, is_connection_header};

use super::Failure;

fn malformed(reason: impl std::fmt::Display) -> Failure {
    Failure::new(CallError::InvalidUrl, reason)
}

/// The origin of a URL. The checks, the connection and the `Host` header all come from this one reading.
pub(super) fn origin(url: &str) -> Result<Origin, Failure> {
    let url: Uri = url.parse().map_err(malformed)?;
    let (Some(scheme), Some(authority)) = (url.scheme(), url.authority()) else {
        return Err(malformed("it names no scheme or no host"));
    };
    format!("{scheme}://{authority}").parse().map_err(malformed)
}

/// The request, with the secret headers of its origin in place of the program's own of those names.
pub(super) fn build(
    origin: &Origin,
    call: Call,
    options: &ServiceOptions,
) -> Result<Request<Full<Bytes>>, Failure> {
    // One would make a tunnel, the other would show the program its secret headers.
    if ["CONNECT", "TRACE"].contains(&call.method.to_ascii_uppercase().as_str()) {
        let reason = format!("the method {} is not allowed", call.method);
        return Err(Failure::new(CallError::Denied, reason));
    }
    let method = Method::from_bytes(call.method.as_bytes()).map_err(malformed)?;
    let url: Uri = call.url.parse().map_err(malformed)?;
    let target = match url.query() {
        Some(query) => format!("{}?{query}", url.path()),
        None => url.path().to_owned(),
    };
    let mut builder = Request::builder().uri(target).header(HOST, origin.authority());
    // Servers ask for the length of these also when it is 0 (RFC 9110, section 8.6).
    if [Method::POST, Method::PUT, Method::PATCH].contains(&method) {
        builder = builder.header(CONTENT_LENGTH, call.body.len());
    }
    for (name, value) in &call.headers {
        let name = name.to_ascii_lowercase();
        if !is_connection_header(&name) && name != "content-length" {
            builder = builder.header(name, &value[..]);
        }
    }
    let mut request = builder.method(method).body(Full::new(call.body)).map_err(malformed)?;
    for (header, secret) in &options.secret_headers {
        if header.origin() == origin {
            let name = HeaderName::try_from(header.name()).map_err(malformed)?;
            let mut value =
                HeaderValue::from_bytes(secret.expose().as_bytes()).map_err(malformed)?;
            value.set_sensitive(true);
            request.headers_mut().try_insert(name, value).map_err(malformed)?;
        }
    }
    Ok(request)
}
