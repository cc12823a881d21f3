//! The header by which a read accepts data that is some seconds old.

use std::time::Duration;

use hyper::{HeaderMap, Method};
use onefold_files::{STALENESS_MAX, STALENESS_MIN};
use s3s::{S3Result, s3_error};

const HEADER: &str = "x-onefold-max-staleness";

/// The age that a request accepts, if it accepts any.
///
/// # Errors
/// `InvalidArgument` for another request than a read, and for an age out of bounds.
pub(crate) fn allowed(method: &Method, headers: &HeaderMap) -> S3Result<Option<Duration>> {
    let Some(value) = headers.get(HEADER) else { return Ok(None) };
    if !matches!(*method, Method::GET | Method::HEAD) {
        return Err(s3_error!(InvalidArgument, "{HEADER} is only for GET and HEAD"));
    }
    let seconds = value.to_str().ok().and_then(|text| text.parse().ok());
    match seconds.map(Duration::from_secs) {
        Some(Duration::ZERO) => Ok(None),
        Some(age) if (STALENESS_MIN..=STALENESS_MAX).contains(&age) => Ok(Some(age)),
        _ => Err(s3_error!(
            InvalidArgument,
            "{HEADER} must be a whole number of seconds, up to {}",
            STALENESS_MAX.as_secs()
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_read_may_accept_a_bounded_age() {
        let seconds = |method, value: &str| {
            let headers = HeaderMap::from_iter([(HEADER.parse().unwrap(), value.parse().unwrap())]);
            allowed(&method, &headers).ok().map(|age| age.map(|age| age.as_secs()))
        };
        assert_eq!(seconds(Method::GET, "5"), Some(Some(5)));
        assert_eq!(seconds(Method::HEAD, "0"), Some(None));
        assert_eq!(seconds(Method::PUT, "5"), None);
        for value in ["61", "1.5", "-1", "5s", ""] {
            assert_eq!(seconds(Method::GET, value), None, "{value}");
        }
    }
}
