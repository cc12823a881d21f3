//! MinIO's `metadata=true`: a listing that has the metadata and the tags of its objects.

use std::fmt::Write as _;

use bytes::Bytes;
use hyper::Uri;
use memchr::memmem;
use onefold_files::attributes::ContentHeader;
use onefold_files::{FileInfo, content_types};

use crate::access::{Rights, query};
use crate::attributes::DEFAULT_CONTENT_TYPE;
use crate::policy::Action;

/// Further elements for each object of a listing, in its order. Empty if the request wants none.
#[derive(Clone, Debug)]
pub(crate) struct ListedMetadata(Vec<String>);

impl ListedMetadata {
    /// Of each object, as much as the requester may read.
    pub(crate) fn of<'a>(
        uri: &Uri,
        rights: &Rights,
        bucket: &str,
        objects: impl Iterator<Item = (&'a str, &'a FileInfo)>,
    ) -> Self {
        if query::value(uri, "metadata").is_none_or(|value| value != "true") {
            return Self(Vec::new());
        }
        let of_object = |(key, info): (&str, &FileInfo)| {
            let mut elements = String::new();
            let may = |action| rights.may_on_object(action, (bucket, key), info);
            // As with a HEAD, the metadata of an object under a client's key needs that key.
            let is_sealed = onefold_files::encryption::needs_customer_key(&info.attributes);
            if !is_sealed && may(Action::GET_OBJECT) {
                write_metadata(&mut elements, key, info);
            }
            if let Some(tags) = info.attributes.tags()
                && may(Action::GET_TAGS)
            {
                write_element(&mut elements, "UserTags", tags);
            }
            elements
        };
        Self(objects.map(of_object).collect())
    }

    /// Puts each object's elements before its closing tag. No key can look like that tag, since `<` is escaped.
    pub(crate) fn insert_into(&self, document: Bytes, closing_tag: &str) -> Bytes {
        if self.0.is_empty() {
            return document;
        }
        let mut written = Vec::with_capacity(document.len());
        let mut copied = 0;
        for (at, elements) in memmem::find_iter(&document, closing_tag).zip(&self.0) {
            written.extend_from_slice(&document[copied..at]);
            written.extend_from_slice(elements.as_bytes());
            copied = at;
        }
        written.extend_from_slice(&document[copied..]);
        written.into()
    }
}

fn write_metadata(elements: &mut String, key: &str, info: &FileInfo) {
    let attributes = &info.attributes;
    elements.push_str("<UserMetadata>");
    let content_type = content_types::of_file(key, attributes).unwrap_or(DEFAULT_CONTENT_TYPE);
    write_element(elements, "content-type", content_type);
    for header in ContentHeader::ALL {
        if let Some(value) = header.of(attributes) {
            write_element(elements, header.name(), value);
        }
    }
    // HTTP allows more signs in a name than XML does.
    let fits_xml = |sign: char| sign.is_ascii_alphanumeric() || "-_.".contains(sign);
    for (name, value) in attributes.metadata.iter().filter(|(name, _)| name.chars().all(fits_xml)) {
        write_element(elements, &format!("X-Amz-Meta-{}", capitalized(name)), value);
    }
    elements.push_str("</UserMetadata>");
}

fn write_element(elements: &mut String, name: &str, value: &str) {
    let value = value.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    write!(elements, "<{name}>{value}</{name}>").expect("a string takes any text");
}

/// As Go spells the names of headers, which is what MinIO's clients look up.
fn capitalized(name: &str) -> String {
    let mut previous = '-';
    let capitalize = |sign: char| {
        let begins_word = std::mem::replace(&mut previous, sign) == '-';
        if begins_word { sign.to_ascii_uppercase() } else { sign }
    };
    name.chars().map(capitalize).collect()
}
