//! What a file looks like as an object of another store, and how an object differs from that.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};
use onefold_files::attributes::{Field, Operation};
use onefold_files::{Attributes, FileInfo, encryption, etag, posix};
use onefold_s3::import::DEFAULT_CONTENT_TYPE;

use crate::Error;

/// Has the [`identity`] of an object's bytes, where its ETag is not the file's.
pub(crate) const IDENTITY_HEADER: &str = "x-amz-meta-onefold-etag";
pub(crate) const ENCRYPTION_HEADER: &str = "x-amz-server-side-encryption";
const METADATA_HEADERS: &str = "x-amz-meta-";
pub(crate) const KEY_ID_HEADER: &str = "x-amz-server-side-encryption-aws-kms-key-id";

/// By their names in lower case.
pub(crate) type Headers = BTreeMap<String, String>;

/// A header that an object does not have as it was sent. Values are [normalized], and empty if absent.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Difference {
    pub(crate) name: String,
    sent: Vec<u8>,
    shown: Vec<u8>,
}

/// What no other bytes have. A file that is changed in place has a counter for its ETag, which a restore sets back.
pub(crate) fn identity(file: &FileInfo) -> String {
    if etag::has_appended(&file.etag) {
        return format!("{} {}", file.etag, file.modified.get());
    }
    file.etag.clone()
}

/// Empty if absent.
pub(crate) fn header<'a>(headers: &'a HeaderMap, name: &str) -> &'a str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// Whether the object with these headers has the file's bytes.
pub(crate) fn has_bytes_of(file: &FileInfo, shown: &HeaderMap) -> bool {
    header(shown, "content-length").parse() == Ok(file.size)
        && (header(shown, "etag").trim_matches('"') == file.etag
            || header(shown, IDENTITY_HEADER) == identity(file))
}

/// The headers of a file's upload, apart from its encryption.
///
/// # Errors
/// If the file cannot be exported.
pub(crate) fn headers_of(attributes: &Attributes) -> Result<Headers, Error> {
    if encryption::needs_customer_key(attributes) {
        let reason = "it is encrypted with a client's key (SSE-C); copy it with an S3 client that has the key";
        return Err(Error::Refused(reason.into()));
    }
    let exported = attributes.after(Operation::Export, &Attributes::default());
    let Attributes { content_type, mut headers, metadata } = exported;
    let content_type = content_type.unwrap_or_else(|| DEFAULT_CONTENT_TYPE.into());
    headers.insert("content-type".into(), content_type);
    for (name, value) in &metadata {
        headers.insert(format!("{METADATA_HEADERS}{}", name.to_lowercase()), encoded_word(value));
    }
    // That of an export which was imported again.
    headers.remove(IDENTITY_HEADER);
    for (name, value) in &headers {
        if HeaderName::try_from(name).is_err() || HeaderValue::from_bytes(value.as_bytes()).is_err()
        {
            return Err(Error::Refused(format!(
                "HTTP cannot carry its header {name:?}; change or remove that"
            )));
        }
    }
    Ok(headers)
}

/// S3 takes metadata beyond ASCII as in RFC 2047.
fn encoded_word(value: &str) -> String {
    if value.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
        return value.to_owned();
    }
    format!("=?UTF-8?B?{}?=", STANDARD.encode(value))
}

/// Warnings about what a file has, and its object will not.
pub(crate) fn losses(attributes: &Attributes) -> impl Iterator<Item = &'static str> {
    let losses = [
        (
            posix::is_symlink(attributes),
            "symbolic links become objects that hold the path which they lead to",
        ),
        (
            attributes.has(Field::Inode),
            "modes, owners and extended attributes are not exported, and hard links become copies",
        ),
        (
            attributes.has(Field::Retention) || attributes.has(Field::LegalHold),
            "retentions and legal holds are not exported",
        ),
        (attributes.has(Field::Acl), "the ACLs of objects are not exported"),
    ];
    losses.into_iter().filter_map(|(applies, warning)| applies.then_some(warning))
}

/// In content headers, metadata, and encryption if that was asked for.
pub(crate) fn differences(sent: &Headers, shown: &HeaderMap) -> Vec<Difference> {
    let mut names: BTreeSet<&str> = sent.keys().map(String::as_str).collect();
    names.extend(shown.keys().map(HeaderName::as_str));
    names.retain(|name| match *name {
        IDENTITY_HEADER => false,
        ENCRYPTION_HEADER => !shown.contains_key(ENCRYPTION_HEADER),
        "content-type" => true,
        _ => Field::of(name) == Field::Content || name.starts_with(METADATA_HEADERS),
    });
    let both = names.into_iter().map(|name| Difference {
        name: name.to_owned(),
        sent: normalized(name, sent.get(name).map_or(&[], String::as_bytes)),
        shown: normalized(name, shown.get(name).map_or(&[], HeaderValue::as_bytes)),
    });
    both.filter(|values| values.sent != values.shown).collect()
}

/// A header's value without the whitespace that means nothing, and that stores may add or drop: at its ends, between
/// encoded words, and around the separators of a content header.
fn normalized(name: &str, value: &[u8]) -> Vec<u8> {
    let value = value.trim_ascii();
    if value.starts_with(b"=?") {
        return value.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).collect();
    }
    if name.starts_with(METADATA_HEADERS) {
        return value.to_vec();
    }
    let mut normal = Vec::new();
    // Every other piece stood between quotes.
    for (number, piece) in value.split_inclusive(|byte| *byte == b'"').enumerate() {
        if number % 2 == 1 {
            normal.extend(piece);
            continue;
        }
        for item in piece.split_inclusive(|byte| b",;".contains(byte)) {
            let (last, text) = item.split_last().expect("no item is empty");
            if b",;".contains(last) {
                normal.extend(text.trim_ascii());
                normal.push(*last);
            } else {
                normal.extend(item.trim_ascii());
            }
        }
    }
    normal
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whitespace_without_a_meaning_is_no_difference() {
        for (name, sent, shown, differs) in [
            ("x-amz-meta-ids", "1 23", "12 3", true),
            ("x-amz-meta-ids", "1, 2", "1,2", true),
            ("x-amz-meta-ids", " 1 2 ", "1 2", false),
            ("content-disposition", "inline; filename=\"a; b\"", "inline; filename=\"a;b\"", true),
            ("content-disposition", "inline ; filename=\"a b\"", "inline;filename=\"a b\"", false),
            ("content-encoding", "gzip, br", "gzip,br", false),
        ] {
            let headers = Headers::from([(name.to_owned(), sent.to_owned())]);
            let object = HeaderMap::from_iter([(name.parse().unwrap(), shown.parse().unwrap())]);
            assert_eq!(!differences(&headers, &object).is_empty(), differs, "{sent}");
        }
    }

    #[test]
    fn no_key_or_other_internal_header_leaves_the_cluster() {
        let mut attributes = posix::example(0o120_777);
        encryption::FileKey::create(&mut attributes, None);
        attributes.metadata.insert("city".into(), "Köln".into());
        attributes.metadata.insert("onefold-etag".into(), "of other bytes".into());
        let headers = headers_of(&attributes).unwrap();
        assert_eq!(Vec::from_iter(headers.keys()), ["content-type", "x-amz-meta-city"]);
        assert_eq!(headers["x-amz-meta-city"], "=?UTF-8?B?S8O2bG4=?=");
        assert_eq!(losses(&attributes).count(), 2);

        attributes.content_type = Some("a\r\nx-amz-acl: public-read".into());
        assert!(headers_of(&attributes).is_err());
    }
}
