//! ListObjectsV2 and its predecessor.

use onefold_files::attributes::Value;
use onefold_files::{FileInfo, ListEntry, ListPage, ListRequest};
use s3s::dto::*;
use s3s::{S3Request, S3Response, S3Result};

use super::Gateway;
use crate::access::Rights;
use crate::acl::{Ownership, ToOwner};

use crate::checksums::ChecksumKind;
use crate::convert::{KeyEncoding, cursor, etag, page_limit, size, timestamp, token};
use crate::errors::from_files;
use crate::fields;
use crate::listed_metadata::ListedMetadata;
use crate::response_patch::{ResponsePatch, document_of, with_keys};

pub(super) async fn list_objects_v2(
    gateway: &Gateway,
    request: S3Request<ListObjectsV2Input>,
) -> S3Result<S3Response<ListObjectsV2Output>> {
    let S3Request { input, uri, extensions, .. } = request;
    let ownership = Rights::of(&extensions)?.ownership();
    let encoding = KeyEncoding::parse(input.encoding_type.as_ref())?;
    let limit = page_limit(input.max_keys, "max-keys")?;
    let after = match &input.continuation_token {
        Some(token) => Some(cursor(token)?),
        None => input.start_after.clone(),
    };
    let prefix = input.prefix.clone().unwrap_or_default();
    let delimiter = input.delimiter.clone();
    let page = page(gateway, &input.bucket, prefix, delimiter, after, limit).await?;
    let ownership = input.fetch_owner.unwrap_or(false).then_some(ownership);
    let files = page.entries.iter().map(|entry| (&*entry.key, &entry.info));
    let metadata = ListedMetadata::of(&uri, Rights::of(&extensions)?, &input.bucket, files);
    let count = page.entries.len() + page.common_prefixes.len();
    let (contents, common_prefixes) =
        entries(page.entries, page.common_prefixes, encoding, ownership);
    let output = ListObjectsV2Output {
        name: Some(input.bucket),
        prefix: Some(encoding.apply(input.prefix.unwrap_or_default())),
        max_keys: i32::try_from(limit).ok(),
        key_count: i32::try_from(count).ok(),
        continuation_token: input.continuation_token,
        is_truncated: Some(page.next.is_some()),
        next_continuation_token: page.next.as_deref().map(token),
        contents,
        common_prefixes,
        delimiter: input.delimiter.map(|delimiter| encoding.apply(delimiter)),
        encoding_type: encoding.name(),
        start_after: input.start_after.map(|key| encoding.apply(key)),
        ..ListObjectsV2Output::default()
    };
    let document = metadata.insert_into(document_of(&output)?, "</Contents>");
    Ok(ResponsePatch::Document(document).of(ListObjectsV2Output::default()))
}

pub(super) async fn list_objects(
    gateway: &Gateway,
    request: S3Request<ListObjectsInput>,
) -> S3Result<S3Response<ListObjectsOutput>> {
    let S3Request { input, extensions, .. } = request;
    let ownership = Rights::of(&extensions)?.ownership();
    let encoding = KeyEncoding::parse(input.encoding_type.as_ref())?;
    let limit = page_limit(input.max_keys, "max-keys")?;
    let prefix = input.prefix.clone().unwrap_or_default();
    let after = input.marker.clone().filter(|marker| !marker.is_empty());
    let delimiter = input.delimiter.clone();
    let page = page(gateway, &input.bucket, prefix, delimiter, after, limit).await?;
    let (contents, common_prefixes) =
        entries(page.entries, page.common_prefixes, encoding, Some(ownership));
    with_keys(ListObjectsOutput {
        name: Some(input.bucket),
        prefix: Some(encoding.apply(input.prefix.unwrap_or_default())),
        marker: Some(encoding.apply(input.marker.unwrap_or_default())),
        max_keys: i32::try_from(limit).ok(),
        is_truncated: Some(page.next.is_some()),
        contents,
        common_prefixes,
        delimiter: input.delimiter.map(|delimiter| encoding.apply(delimiter)),
        next_marker: page.next.map(|key| encoding.apply(key)),
        encoding_type: encoding.name(),
        ..ListObjectsOutput::default()
    })
}

/// A page that was asked to be empty is empty, and the last.
async fn page(
    gateway: &Gateway,
    bucket: &str,
    prefix: String,
    delimiter: Option<String>,
    start_after: Option<String>,
    limit: usize,
) -> S3Result<ListPage> {
    if limit == 0 {
        gateway.files.head_bucket(bucket).await.map_err(|error| from_files(&error))?;
        return Ok(ListPage::default());
    }
    let delimiter = delimiter.filter(|delimiter| !delimiter.is_empty());
    let start_after = start_after.filter(|key| !key.is_empty());
    let request = ListRequest { bucket: bucket.to_owned(), prefix, delimiter, start_after, limit };
    gateway.files.list(request).await.map_err(|error| from_files(&error))
}

fn entries(
    entries: Vec<ListEntry>,
    prefixes: Vec<String>,
    encoding: KeyEncoding,
    ownership: Option<&Ownership>,
) -> (Option<ObjectList>, Option<CommonPrefixList>) {
    let entries = entries.into_iter().map(|entry| Object {
        checksum_algorithm: checksum_algorithm(&entry.info),
        checksum_type: checksum_type(&entry.info),
        e_tag: Some(etag(&entry.info.etag)),
        key: Some(encoding.apply(entry.key)),
        last_modified: Some(timestamp(entry.info.modified)),
        owner: ownership.map(|ownership| ownership.owner_of(&entry.info.attributes).to_owner()),
        size: Some(size(entry.info.size)),
        storage_class: Some(crate::attributes::storage_class(&entry.info.attributes).into()),
        ..Object::default()
    });
    (Some(entries.collect()), Some(common_prefixes(prefixes, encoding)))
}

/// Which checksum an object has, as listings tell it.
pub(super) fn checksum_algorithm(info: &FileInfo) -> Option<ChecksumAlgorithmList> {
    let (algorithm, _) = fields::checksum(&info.attributes)?;
    Some(vec![ChecksumAlgorithm::from_static(algorithm.name())])
}

/// Of what that checksum is.
pub(super) fn checksum_type(info: &FileInfo) -> Option<ChecksumType> {
    fields::checksum(&info.attributes)?;
    ChecksumKind::of(&info.attributes).map(ChecksumType::from)
}

pub(super) fn common_prefixes(prefixes: Vec<String>, encoding: KeyEncoding) -> CommonPrefixList {
    let prefixes = prefixes.into_iter();
    prefixes.map(|prefix| CommonPrefix { prefix: Some(encoding.apply(prefix)) }).collect()
}
