//! The head of a request, as `s3s` understands it.

use hyper::header::{
    AUTHORIZATION, CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_LANGUAGE, CONTENT_LENGTH, EXPIRES,
    Entry, HOST, HeaderMap, HeaderName, HeaderValue, IF_MATCH, IF_MODIFIED_SINCE, IF_NONE_MATCH,
    IF_UNMODIFIED_SINCE, RANGE,
};
use hyper::{Method, Uri};
use s3s::dto::{ETagCondition, Range, Timestamp, TimestampFormat};
use s3s::{S3Result, s3_error};

use crate::access::query;
use crate::checksums::{Algorithm, Hasher, SDK_ALGORITHM_HEADER, encode};

const COPY_SOURCE: HeaderName = HeaderName::from_static("x-amz-copy-source");
/// Headers that say one thing. Of two, neither would be safe to believe.
const SINGLE: [HeaderName; 4] = [AUTHORIZATION, CONTENT_LENGTH, COPY_SOURCE, HOST];
/// What of a query is the signature, and no header.
const OF_SIGNATURE: [&str; 8] = [
    "x-amz-algorithm",
    "x-amz-content-sha256",
    "x-amz-credential",
    "x-amz-date",
    "x-amz-expires",
    "x-amz-security-token",
    "x-amz-signature",
    "x-amz-signedheaders",
];

/// Makes one header of several with the same name: a list (RFC 9110, section 5.3). Signatures cover
/// them like that, too.
pub(crate) fn join_repeated(headers: &mut HeaderMap) {
    if headers.len() == headers.keys_len() {
        return;
    }
    let names: Vec<HeaderName> = headers.keys().cloned().collect();
    for name in names.into_iter().filter(|name| !SINGLE.contains(name)) {
        let Entry::Occupied(mut entry) = headers.entry(name) else { continue };
        let values: Vec<&[u8]> = entry.iter().map(HeaderValue::as_bytes).collect();
        if values.len() > 1
            && let Ok(joined) = HeaderValue::from_bytes(&values.join(&b","[..]))
        {
            entry.insert(joined);
        }
    }
}

/// Whether a request has to be changed.
pub(super) fn needs_rewrite(method: &Method, uri: &Uri, headers: &HeaderMap) -> bool {
    let is_encoded_as_form = |source: &HeaderValue| source.as_bytes().contains(&b'+');
    headers.get(COPY_SOURCE).is_some_and(is_encoded_as_form)
        || query::pairs(uri)
            .iter()
            .any(|(name, value)| header_of(name).is_some() || is_unset(name, value))
        || !unreadable(method, headers).is_empty()
}

/// Changes a request whose signature was verified, and answers the headers that were taken out: those
/// that `s3s` would refuse. S3 ignores them where they make no sense.
///
/// # Errors
/// `InvalidArgument` for a parameter that cannot be a header.
pub(super) fn relax(
    method: &Method,
    uri: &mut Uri,
    headers: &mut HeaderMap,
) -> S3Result<HeaderMap> {
    headers.remove(AUTHORIZATION);
    let is_checksum = |name: &str| name.starts_with("x-amz-checksum-") || name == "x-amz-trailer";
    let has_checksum = headers.keys().any(|name| is_checksum(name.as_str()));
    for (parameter, value) in query::pairs(uri) {
        let Some(name) = header_of(&parameter) else { continue };
        if name == SDK_ALGORITHM_HEADER
            || is_checksum(&name) && (has_checksum || is_checksum_of_empty_body(&name, &value))
        {
            continue;
        }
        let parsed = HeaderName::from_bytes(name.as_bytes()).ok();
        let parsed = parsed.zip(HeaderValue::from_bytes(value.as_bytes()).ok());
        let (name, value) =
            parsed.ok_or_else(|| s3_error!(InvalidArgument, "{parameter} cannot be a header"))?;
        headers.entry(name).or_insert(value);
    }
    *uri = query::without(uri, |name, value| {
        name.to_ascii_lowercase().starts_with("x-amz-") || is_unset(name, value)
    });
    if let Some(source) = headers.get_mut(COPY_SOURCE) {
        let text = String::from_utf8_lossy(source.as_bytes()).replace('+', "%20");
        *source = HeaderValue::from_bytes(text.as_bytes())
            .map_err(|_| s3_error!(InvalidArgument, "the copy source is malformed"))?;
    }
    let names = unreadable(method, headers).into_iter();
    Ok(names.filter_map(|name| headers.remove(&name).map(|value| (name, value))).collect())
}

/// The header that a parameter stands for. Presigned URLs carry in this way what the request is to say.
fn header_of(parameter: &str) -> Option<String> {
    let name = parameter.to_ascii_lowercase();
    (name.starts_with("x-amz-") && !OF_SIGNATURE.contains(&name.as_str())).then_some(name)
}

/// Programs that sign a URL before they know the bytes write the checksum of none into it.
fn is_checksum_of_empty_body(name: &str, value: &str) -> bool {
    let algorithm = Algorithm::of_header(name);
    algorithm.is_some_and(|algorithm| encode(&Hasher::new(algorithm).finish()) == value)
}

/// Clients write an option that is not set so, and MinIO lets them.
fn is_unset(name: &str, value: &str) -> bool {
    value.is_empty()
        && (name.starts_with("max-")
            || ["encoding-type", "fetch-owner", "part-number-marker"].contains(&name))
}

/// The headers of a request that `s3s` has no type for: senseless ranges and dates, lists of
/// entity tags, and text beyond ASCII, as in the names of files.
fn unreadable(method: &Method, headers: &HeaderMap) -> Vec<HeaderName> {
    let is_date = |text: &str| Timestamp::parse(TimestampFormat::HttpDate, text).is_ok();
    let mut names = match *method {
        Method::GET | Method::HEAD => {
            vec![RANGE, IF_MODIFIED_SINCE, IF_UNMODIFIED_SINCE, IF_MATCH, IF_NONE_MATCH]
        }
        _ => vec![EXPIRES, CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_LANGUAGE],
    };
    names.retain(|name| {
        let Some(value) = headers.get(name) else { return false };
        let text = value.to_str().unwrap_or_default();
        !match *name {
            RANGE => Range::parse(text).is_ok(),
            IF_MATCH | IF_NONE_MATCH => ETagCondition::parse_http_header(text.as_bytes()).is_ok(),
            EXPIRES | CACHE_CONTROL | CONTENT_DISPOSITION | CONTENT_LANGUAGE => {
                value.to_str().is_ok()
            }
            _ => is_date(text),
        }
    });
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        let pairs = pairs.iter();
        let parse = |(name, value): &(&'static str, &'static str)| {
            (HeaderName::from_static(name), HeaderValue::from_static(value))
        };
        let mut headers = HeaderMap::new();
        for (name, value) in pairs.map(parse) {
            headers.append(name, value);
        }
        headers
    }

    #[test]
    fn only_what_makes_no_sense_is_ignored() {
        let ignored = |method: &str, name: &'static str, value: &'static str| {
            !unreadable(&method.parse().unwrap(), &headers(&[(name, value)])).is_empty()
        };
        for range in ["bytes=0-1,3-4", "bytes=5-3", "bytes=x", "lines=1-2", ""] {
            assert!(ignored("GET", "range", range), "{range}");
        }
        for range in ["bytes=0-1", "bytes=-5", "bytes=99-"] {
            assert!(!ignored("GET", "range", range), "{range}");
        }
        assert!(ignored("HEAD", "if-modified-since", "yesterday"));
        assert!(!ignored("HEAD", "if-modified-since", "Wed, 21 Oct 2015 07:28:00 GMT"));
        assert!(!ignored("PUT", "range", "x"));
        assert!(!ignored("PUT", "expires", "0"));
    }

    #[test]
    fn what_a_presigned_url_says_is_a_header() {
        let mut uri = Uri::from_static(
            "/b/k?versionId=null&X-Amz-Date=1&X-Amz-Signature=2&x-id=Put&X-Amz-Meta-Shelf=n%207\
             &x-amz-checksum-crc32=AAAAAA%3D%3D&x-amz-copy-source=b/a%2Bb",
        );
        assert!(needs_rewrite(&Method::PUT, &uri, &HeaderMap::new()));
        let mut found = headers(&[("authorization", "x")]);
        relax(&Method::PUT, &mut uri, &mut found).unwrap();
        assert_eq!(uri, "/b/k?versionId=null&x-id=Put");
        let expected = [("x-amz-meta-shelf", "n 7"), ("x-amz-copy-source", "b/a%20b")];
        assert_eq!(found, headers(&expected));
        assert!(!needs_rewrite(&Method::PUT, &uri, &HeaderMap::new()));
    }

    #[test]
    fn repeated_headers_are_a_list() {
        let mut found = headers(&[
            ("content-encoding", "gzip"),
            ("host", "a"),
            ("content-encoding", "aws-chunked"),
            ("host", "b"),
        ]);
        join_repeated(&mut found);
        assert_eq!(found["content-encoding"], "gzip,aws-chunked");
        assert_eq!(found.get_all("host").iter().count(), 2);
    }
}
