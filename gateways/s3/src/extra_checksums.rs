//! `s3s` has fields for five checksum algorithms. The others pass through its SHA256 field, prefixed with their
//! name, and the front gives them their own headers and elements.

use bytes::Bytes;
use hyper::Response;
use hyper::header::{CONTENT_LENGTH, HeaderName, HeaderValue};
use memchr::memmem;
use s3s::Body;

use crate::checksums::Algorithm;

const CARRIER: Algorithm = Algorithm::Sha256;

/// A value as the field of SHA256 has it.
pub(crate) fn value(algorithm: Algorithm, value: &str) -> String {
    format!("{} {value}", algorithm.name())
}

/// What a field of SHA256 has: another algorithm, or its own.
pub(crate) fn read(text: &str) -> (Algorithm, &str) {
    let carried = text.split_once(' ');
    let carried = carried.and_then(|(name, value)| Some((Algorithm::from_name(name)?, value)));
    carried.unwrap_or((CARRIER, text))
}

/// Whether a document has one of the other checksums.
pub(crate) fn is_in(document: &[u8]) -> bool {
    let open = |algorithm: &Algorithm| format!("<Checksum{}>", algorithm.name());
    Algorithm::CARRIED.iter().any(|other| memmem::find(document, open(other).as_bytes()).is_some())
}

/// Puts the other checksums of a request's document where `s3s` reads them.
pub(crate) fn pack(mut document: String) -> String {
    let carrier = CARRIER.name();
    for name in Algorithm::CARRIED.map(Algorithm::name) {
        document = document
            .replace(&format!("<Checksum{name}>"), &format!("<Checksum{carrier}>{name} "))
            .replace(&format!("</Checksum{name}>"), &format!("</Checksum{carrier}>"));
    }
    document
}

/// Gives the other checksums of an answer their names.
pub(crate) fn unpack(response: &mut Response<Body>) {
    let header = response.headers().get(CARRIER.header()).and_then(|value| value.to_str().ok());
    if let Some((algorithm, value)) = header.map(read).filter(|(found, _)| *found != CARRIER) {
        let name = HeaderName::from_static(algorithm.header());
        let value = HeaderValue::from_str(value);
        response.headers_mut().remove(CARRIER.header());
        response.headers_mut().extend(value.ok().map(|value| (name, value)));
    }
    let Some(document) = response.body().bytes() else { return };
    if let Some(document) = unpacked(&document) {
        response.headers_mut().remove(CONTENT_LENGTH);
        *response.body_mut() = Body::from(document);
    }
}

fn unpacked(document: &Bytes) -> Option<String> {
    let (open, close) =
        (format!("<Checksum{}>", CARRIER.name()), format!("</Checksum{}>", CARRIER.name()));
    memmem::find(document, open.as_bytes())?;
    let mut pieces = std::str::from_utf8(document).ok()?.split(&open);
    let mut written = pieces.next()?.to_owned();
    for piece in pieces {
        let (text, rest) = piece.split_once(&close)?;
        let (algorithm, value) = read(text);
        let name = algorithm.name();
        written.push_str(&format!("<Checksum{name}>{value}</Checksum{name}>{rest}"));
    }
    Some(written)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documents_go_through_the_library_and_back() {
        let document =
            "<P><ChecksumXXHASH3>a=</ChecksumXXHASH3></P><ChecksumSHA256>b</ChecksumSHA256>";
        assert!(is_in(document.as_bytes()));
        let packed = pack(document.to_owned());
        assert!(packed.starts_with("<P><ChecksumSHA256>XXHASH3 a=</ChecksumSHA256></P>"));
        assert_eq!(unpacked(&packed.into()).unwrap(), document);
        assert!(!is_in(b"<ChecksumCRC32>a</ChecksumCRC32>"));
    }

    #[test]
    fn headers_get_their_names() {
        let mut response = Response::new(Body::empty());
        let carried = value(Algorithm::Md5, "x==").parse().unwrap();
        response.headers_mut().insert("x-amz-checksum-sha256", carried);
        unpack(&mut response);
        assert_eq!(response.headers()["x-amz-checksum-md5"], "x==");
        assert_eq!(response.headers().len(), 1);
    }
}
