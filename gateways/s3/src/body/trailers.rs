//! The trailers of an `aws-chunked` body that `s3s` does not decode.

use std::sync::{Arc, OnceLock};

use hyper::header::{HeaderMap, HeaderName, HeaderValue};

/// Among a request's extensions: its trailers, once the body has ended.
#[derive(Clone, Debug, Default)]
pub(crate) struct TrailerCell(Arc<OnceLock<HeaderMap>>);

impl TrailerCell {
    pub(crate) fn get(&self) -> Option<HeaderMap> {
        self.0.get().cloned()
    }

    pub(super) fn set(&self, trailers: HeaderMap) {
        self.0.get_or_init(|| trailers);
    }
}

/// Reads lines of `NAME:VALUE`.
pub(super) fn parse(bytes: &[u8]) -> Option<HeaderMap> {
    let mut trailers = HeaderMap::new();
    for line in str::from_utf8(bytes).ok()?.lines().filter(|line| !line.is_empty()) {
        let (name, value) = line.split_once(':')?;
        let name = HeaderName::from_bytes(name.as_bytes()).ok()?;
        trailers.append(name, HeaderValue::from_str(value.trim()).ok()?);
    }
    Some(trailers)
}
