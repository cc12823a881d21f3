//! The document of a request, as `s3s` understands it.

use bytes::Bytes;
use memchr::memmem;
use s3s::{S3Result, s3_error};

use crate::errors::not_implemented;

const CDATA: (&str, &str) = ("<![CDATA[", "]]>");
/// Elements that MinIO adds to S3's documents, and what they ask for.
const OF_MINIO: [(&str, &str); 4] = [
    ("<ExcludedPrefixes>", "excluding prefixes from versioning"),
    ("<ExcludeFolders>true", "excluding folders from versioning"),
    ("<ExpiredObjectAllVersions>true", "a rule that expires all versions at once"),
    ("<DelMarkerExpiration>", "a rule that expires all versions behind a delete marker"),
];

/// A document without CDATA sections, which `s3s` passes over.
///
/// # Errors
/// `MalformedXML`; `NotImplemented` for MinIO's extensions.
pub(super) fn relax(document: Bytes) -> S3Result<Bytes> {
    let has = |text: &str| memmem::find(&document, text.as_bytes()).is_some();
    if let Some((_, what)) = OF_MINIO.iter().find(|(element, _)| has(element))
        && (has("<VersioningConfiguration") || has("<LifecycleConfiguration"))
    {
        return Err(not_implemented(what));
    }
    if !has(CDATA.0) {
        return Ok(document);
    }
    let text = std::str::from_utf8(&document)
        .map_err(|_| s3_error!(MalformedXML, "the document is not UTF-8"))?;
    Ok(without_cdata(text).into())
}

/// Character data between brackets becomes text with references.
fn without_cdata(text: &str) -> String {
    let mut written = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, within, after)) = cut_cdata(rest) {
        written.push_str(before);
        let within = within.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
        written.push_str(&within);
        rest = after;
    }
    written + rest
}

fn cut_cdata(text: &str) -> Option<(&str, &str, &str)> {
    let (before, rest) = text.split_once(CDATA.0)?;
    let (within, after) = rest.split_once(CDATA.1)?;
    Some((before, within, after))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn character_data_is_text() {
        let document = Bytes::from_static(b"<Key>a<![CDATA[<&]]>b<![CDATA[c]]></Key>");
        assert_eq!(relax(document).unwrap(), "<Key>a&lt;&amp;bc</Key>");
        let plain = Bytes::from_static(b"<Key>]]></Key>");
        assert_eq!(relax(plain.clone()).unwrap(), plain);
    }
}
