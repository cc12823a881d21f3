//! Tags of objects, which are kept among their headers, and of buckets.

use bytes::Bytes;
use hyper::StatusCode;
use onefold_files::attributes::{EncodedTags, Value};
use onefold_files::{FileInfo, Setting};
use s3s::dto::*;
use s3s::{S3Request, S3Response, S3Result, s3_error};

use super::Gateway;
use crate::access::{Opened, Rights};
use crate::errors::{custom, from_files, from_read};
use crate::policy::{Action, Needed, Resource};
use crate::tags::{BUCKET_TAGS_MAX, OBJECT_TAGS_MAX, Tags};
use crate::version_ids::version_id;

/// How many tags an object has, for the header that tells it.
pub(super) fn count(info: &FileInfo) -> Option<i32> {
    let tags = info.attributes.tags()?;
    i32::try_from(Tags::from_header(tags).ok()?.0.len()).ok()
}

pub(super) async fn get_object_tagging(
    gateway: &Gateway,
    request: S3Request<GetObjectTaggingInput>,
) -> S3Result<S3Response<GetObjectTaggingOutput>> {
    let input = request.input;
    let version = gateway.version(&input.bucket, &input.key, input.version_id.as_deref()).await?;
    let found =
        Opened::open(&request.extensions, &*gateway.files, (&input.bucket, &input.key), version)
            .await;
    let found = found.map_err(|error| from_read(&error, version))?;
    let header = found.info().attributes.tags();
    let tags = header.map(Tags::from_header).transpose()?.unwrap_or_default();
    Ok(S3Response::new(GetObjectTaggingOutput {
        tag_set: tags.into_set(),
        version_id: version_id(&input.key, found.info()),
    }))
}

pub(super) async fn put_object_tagging(
    gateway: &Gateway,
    request: S3Request<PutObjectTaggingInput>,
) -> S3Result<S3Response<PutObjectTaggingOutput>> {
    let input = request.input;
    let tags = Tags::from_set(input.tagging.tag_set, OBJECT_TAGS_MAX)?;
    let version = input.version_id.clone().filter(|id| !id.is_empty());
    let action = if version.is_some() { Action::PUT_TAGS.on_version() } else { Action::PUT_TAGS };
    let object = Resource { bucket: &input.bucket, key: Some(&input.key) };
    let rights = Rights::of(&request.extensions)?.with_tags(|it| it.requested.clone_from(&tags.0));
    rights.admit(&*gateway.files, &Needed { version, ..Needed::on(action, &object) }).await?;
    let tags = tags.to_header();
    let tags = (!tags.is_empty()).then_some(tags);
    let version_id =
        change(gateway, &input.bucket, &input.key, input.version_id.as_deref(), tags).await?;
    Ok(S3Response::new(PutObjectTaggingOutput { version_id }))
}

pub(super) async fn delete_object_tagging(
    gateway: &Gateway,
    request: S3Request<DeleteObjectTaggingInput>,
) -> S3Result<S3Response<DeleteObjectTaggingOutput>> {
    let input = request.input;
    let version_id =
        change(gateway, &input.bucket, &input.key, input.version_id.as_deref(), None).await?;
    Ok(S3Response::new(DeleteObjectTaggingOutput { version_id }))
}

/// Sets or removes the tags, and answers the version that has them.
async fn change(
    gateway: &Gateway,
    bucket: &str,
    key: &str,
    version: Option<&str>,
    tags: Option<String>,
) -> S3Result<Option<String>> {
    let version = gateway.version(bucket, key, version).await?;
    let changes = EncodedTags::change_to(tags.map(EncodedTags));
    let changed = gateway.files.change_headers(bucket, key, version, Vec::new(), changes).await;
    Ok(version_id(key, &changed.map_err(|error| from_read(&error, version))?))
}

pub(super) async fn get_bucket_tagging(
    gateway: &Gateway,
    request: S3Request<GetBucketTaggingInput>,
) -> S3Result<S3Response<GetBucketTaggingOutput>> {
    let kept = gateway.files.setting(&request.input.bucket, Setting::Tagging).await;
    let kept = kept
        .map_err(|error| from_files(&error))?
        .ok_or_else(|| custom("NoSuchTagSet", StatusCode::NOT_FOUND, "the bucket has no tags"))?;
    let text = std::str::from_utf8(&kept)
        .map_err(|_| s3_error!(InternalError, "the bucket's tags are damaged; set them again"))?;
    let pairs = text.lines().filter_map(|line| line.split_once('\t'));
    let tags = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
    Ok(S3Response::new(GetBucketTaggingOutput { tag_set: Tags(tags).into_set() }))
}

/// The tags of a bucket as they are kept: as lines of `KEY<tab>VALUE`, since neither may hold such a sign.
///
/// # Errors
/// `InvalidTag`, `MalformedXML`.
pub(crate) fn bucket_tags(set: Vec<Tag>) -> S3Result<Bytes> {
    let tags = Tags::from_set(set, BUCKET_TAGS_MAX)?.0.into_iter();
    let lines: String = tags.map(|(key, value)| format!("{key}\t{value}\n")).collect();
    Ok(lines.into())
}

pub(super) async fn put_bucket_tagging(
    gateway: &Gateway,
    request: S3Request<PutBucketTaggingInput>,
) -> S3Result<S3Response<PutBucketTaggingOutput>> {
    let input = request.input;
    let tags = bucket_tags(input.tagging.tag_set)?;
    let set = gateway.files.set_setting(&input.bucket, Setting::Tagging, Some(tags));
    set.await.map_err(|error| from_files(&error))?;
    Ok(S3Response::new(PutBucketTaggingOutput::default()))
}
