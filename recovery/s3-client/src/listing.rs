//! ListObjectsV2 and ListObjectVersions.

use std::cmp::Reverse;
use std::collections::VecDeque;

use percent_encoding::percent_decode_str;
use serde::Deserialize;

use crate::error::one_line;
use crate::{Client, Error, Request};

const PAGE_BYTES_MAX: usize = 16 << 20;
/// Empty pages in a row. S3 gives them where it passes over many delete markers.
const EMPTY_PAGES_MAX: u32 = 10_000;

/// An object, a version of one, or a delete marker.
#[derive(Clone, Debug)]
pub struct Listed {
    /// The whole key.
    pub key: String,
    /// None in a listing without versions.
    pub version: Option<String>,
    /// Without quotes; none for a delete marker.
    pub etag: Option<String>,
    /// Its bytes.
    pub size: u64,
    /// Since the epoch, by the store's clock.
    pub modified_ms: i64,
    /// Whether its storage class is one that must be restored to be read.
    pub is_archived: bool,
    is_latest: bool,
}

/// The query that asks for a page.
type Cursor = Vec<(&'static str, String)>;

/// A listing in the store's order: by key, and of each key the latest version first.
pub struct Listing<'a> {
    client: &'a Client,
    prefix: &'a str,
    with_versions: bool,
    next: Option<Cursor>,
    pages: u64,
    /// The cursor after the last page whose number is a power of two. Any cycle comes back to one of those.
    earlier: Cursor,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Page {
    is_truncated: bool,
    encoding_type: Option<String>,
    next_continuation_token: Option<String>,
    next_key_marker: Option<String>,
    next_version_id_marker: Option<String>,
    #[serde(default, rename = "$value")]
    elements: Vec<Element>,
}

#[derive(Deserialize)]
enum Element {
    Contents(Entry),
    Version(Entry),
    DeleteMarker(Entry),
    #[serde(other)]
    Other,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Entry {
    key: String,
    version_id: Option<String>,
    is_latest: bool,
    last_modified: String,
    e_tag: String,
    size: u64,
    storage_class: String,
}

fn malformed(what: &str) -> Error {
    Error::Malformed(format!("listing {}", one_line(what)))
}

impl<'a> Listing<'a> {
    /// Of the keys that start with `prefix`.
    pub fn new(client: &'a Client, prefix: &'a str, with_versions: bool) -> Self {
        Self {
            client,
            prefix,
            with_versions,
            next: Some(Cursor::new()),
            pages: 0,
            earlier: Cursor::new(),
        }
    }

    /// The next page that is not empty; none at the end.
    ///
    /// # Errors
    /// When the store fails, or its pages would never end.
    pub async fn next_page(&mut self) -> Result<Option<Vec<Listed>>, Error> {
        for _ in 0..EMPTY_PAGES_MAX {
            let Some(mut query) = self.next.clone() else { return Ok(None) };
            let kind = if self.with_versions { ("versions", "") } else { ("list-type", "2") };
            let fixed = [kind, ("prefix", self.prefix), ("encoding-type", "url")];
            query.extend(fixed.map(|(name, value)| (name, value.to_owned())));
            let request = Request { query, ..Request::default() };
            let (mut listed, next) = parse(&self.client.fetch(&request, PAGE_BYTES_MAX).await?.1)?;
            if next == self.next
                || next.as_ref().is_some_and(|it| it.is_empty() || *it == self.earlier)
            {
                return Err(malformed("does not go on"));
            }
            (self.next, self.pages) = (next, self.pages + 1);
            if self.pages.is_power_of_two() {
                self.earlier = self.next.clone().unwrap_or_default();
            }
            listed.retain(|it| it.key.starts_with(self.prefix));
            if !listed.is_empty() {
                return Ok(Some(listed));
            }
        }
        Err(malformed(&format!("has {EMPTY_PAGES_MAX} empty pages in a row")))
    }
}

pub(crate) fn parse(document: &[u8]) -> Result<(Vec<Listed>, Option<Cursor>), Error> {
    let page: Page = quick_xml::de::from_reader(document)
        .map_err(|error| malformed(&format!("cannot be read: {error}")))?;
    let decode = |key: String| match page.encoding_type.as_deref() {
        Some("url") => percent_decode_str(&key.replace('+', " "))
            .decode_utf8()
            .map(String::from)
            .map_err(|_| malformed(&format!("has a key that is not UTF-8: {key}"))),
        _ => Ok(key),
    };
    let (mut files, mut markers) = (VecDeque::new(), VecDeque::new());
    for (at, element) in page.elements.into_iter().enumerate() {
        let (entry, is_file) = match element {
            Element::Contents(entry) | Element::Version(entry) => (entry, true),
            Element::DeleteMarker(entry) => (entry, false),
            Element::Other => continue,
        };
        let modified: jiff::Timestamp =
            entry.last_modified.trim().parse().map_err(|_| malformed("lacks a time"))?;
        let listed = Listed {
            key: decode(entry.key)?,
            version: entry.version_id,
            etag: is_file.then(|| entry.e_tag.trim_matches('"').to_owned()),
            size: entry.size,
            modified_ms: modified.as_millisecond(),
            is_archived: matches!(&*entry.storage_class, "GLACIER" | "DEEP_ARCHIVE"),
            is_latest: entry.is_latest,
        };
        let kind = if is_file { &mut files } else { &mut markers };
        kind.push_back((listed, at));
    }
    let cursor = [
        ("continuation-token", page.next_continuation_token),
        ("key-marker", page.next_key_marker.map(decode).transpose()?),
        ("version-id-marker", page.next_version_id_marker),
    ];
    let cursor = cursor
        .into_iter()
        .filter_map(|(name, value)| Some((name, value.filter(|it| !it.is_empty())?)));
    Ok((merge(files, markers), page.is_truncated.then(|| cursor.collect())))
}

/// Some stores list delete markers apart from versions. Each kind keeps its order, which times alone do not give.
fn merge(
    mut files: VecDeque<(Listed, usize)>,
    mut markers: VecDeque<(Listed, usize)>,
) -> Vec<Listed> {
    fn rank((it, at): &(Listed, usize)) -> impl Ord {
        (&it.key, !it.is_latest, Reverse(it.modified_ms), at)
    }
    let next = || {
        let marker = markers
            .pop_front_if(|marker| files.front().is_none_or(|file| rank(marker) < rank(file)));
        Some(marker.or_else(|| files.pop_front())?.0)
    };
    std::iter::from_fn(next).collect()
}
