//! Buckets.

use onefold_files::limits::PAGE_ENTRIES_MAX;
use onefold_files::{FilesError, Setting, VersionsRequest};
use s3s::dto::*;
use s3s::{S3Request, S3Response, S3Result, s3_error};

use super::Gateway;
use super::tagging::bucket_tags;
use crate::REGION;
use crate::access::Rights;
use crate::acl::{ToOwner, owner_of};
use crate::convert::{cursor, timestamp, token};
use crate::errors::from_files;

/// Most buckets in one answer.
const PAGE_BUCKETS_MAX: i32 = 10_000;
/// How often a bucket's deletion starts again because an upload was begun meanwhile.
const ATTEMPTS_MAX: usize = 4;

pub(super) async fn list_buckets(
    gateway: &Gateway,
    request: S3Request<ListBucketsInput>,
) -> S3Result<S3Response<ListBucketsOutput>> {
    let S3Request { input, extensions, .. } = request;
    let rights = Rights::of(&extensions)?;
    let account = rights.account().cloned().unwrap_or_default();
    let after = input.continuation_token.as_deref().map(cursor).transpose()?;
    let prefix = input.prefix.clone().unwrap_or_default();
    let limit = input.max_buckets.unwrap_or(PAGE_BUCKETS_MAX);
    if !(1..=PAGE_BUCKETS_MAX).contains(&limit) {
        return Err(s3_error!(InvalidArgument, "max-buckets must be from 1 to {PAGE_BUCKETS_MAX}"));
    }
    let limit = limit.unsigned_abs() as usize;
    let is_here = input.bucket_region.as_deref().is_none_or(|region| region == REGION);
    let found = gateway.files.buckets_with(Setting::Owner).await;
    let mut buckets = Vec::new();
    for (bucket, owner) in found.map_err(|error| from_files(&error))? {
        if is_here
            && rights.sees(&bucket.name)
            && bucket.name.starts_with(&prefix)
            && after.as_ref().is_none_or(|after| bucket.name > *after)
            && owner_of(&bucket.name, owner.as_ref())? == account
        {
            buckets.push(bucket);
        }
    }
    let is_truncated = buckets.len() > limit;
    buckets.truncate(limit);
    let next = buckets.last().filter(|_| is_truncated).map(|bucket| token(&bucket.name));
    let buckets = buckets.into_iter().map(|bucket| Bucket {
        bucket_arn: None,
        bucket_region: Some(REGION.to_owned()),
        creation_date: Some(timestamp(bucket.created)),
        name: Some(bucket.name),
    });
    Ok(S3Response::new(ListBucketsOutput {
        buckets: Some(buckets.collect()),
        continuation_token: next,
        owner: Some(account.to_owner()),
        prefix: input.prefix,
    }))
}

pub(super) async fn create_bucket(
    gateway: &Gateway,
    request: S3Request<CreateBucketInput>,
) -> S3Result<S3Response<CreateBucketOutput>> {
    let S3Request { input, region, headers, extensions, .. } = request;
    let (bucket, with_lock) = (input.bucket, input.object_lock_enabled_for_bucket);
    let with_lock = with_lock.unwrap_or_default();
    let mut settings = gateway.ownership_settings(&extensions, &headers).await?;
    if let Some(tags) = input.create_bucket_configuration.and_then(|given| given.tags) {
        settings.push((Setting::Tagging, bucket_tags(tags)?));
    }
    match gateway.files.create_bucket_with(&bucket, settings).await {
        Ok(()) => {}
        Err(FilesError::BucketExists { .. }) if !gateway.is_own(&extensions, &bucket).await? => {
            return Err(s3_error!(
                BucketAlreadyExists,
                "another account has a bucket of this name; take another name"
            ));
        }
        // In its first region S3 takes it for no mistake to create one's bucket again.
        Err(FilesError::BucketExists { .. })
            if !with_lock && region.is_some_and(|region| region.as_str() == REGION) => {}
        Err(error) => return Err(from_files(&error)),
    }
    if with_lock {
        gateway.enable_lock(&bucket).await?;
    }
    Ok(S3Response::new(CreateBucketOutput {
        bucket_arn: None,
        location: Some(format!("/{bucket}")),
    }))
}

pub(super) async fn delete_bucket(
    gateway: &Gateway,
    request: S3Request<DeleteBucketInput>,
) -> S3Result<S3Response<DeleteBucketOutput>> {
    let bucket = request.input.bucket;
    let mut deleted = gateway.files.delete_bucket(&bucket).await;
    for _ in 1..ATTEMPTS_MAX {
        let is_empty = match &deleted {
            Err(FilesError::BucketNotEmpty { .. }) => !has_versions(gateway, &bucket).await?,
            _ => false,
        };
        if !is_empty {
            break;
        }
        abort_uploads(gateway, &bucket).await.map_err(|error| from_files(&error))?;
        deleted = gateway.files.delete_bucket(&bucket).await;
    }
    deleted.map_err(|error| from_files(&error))?;
    Ok(S3Response::new(DeleteBucketOutput {}))
}

async fn has_versions(gateway: &Gateway, bucket: &str) -> S3Result<bool> {
    let request = VersionsRequest {
        bucket: bucket.to_owned(),
        prefix: String::new(),
        delimiter: None,
        after: None,
        limit: 1,
    };
    let page = gateway.files.list_versions(request).await.map_err(|error| from_files(&error))?;
    Ok(!page.entries.is_empty())
}

/// Uploads that were broken off go with their bucket.
async fn abort_uploads(gateway: &Gateway, bucket: &str) -> Result<(), FilesError> {
    loop {
        let page = gateway.files.list_uploads(bucket, "", None, PAGE_ENTRIES_MAX).await?;
        if page.uploads.is_empty() {
            return Ok(());
        }
        for upload in page.uploads {
            match gateway.files.abort_upload(bucket, &upload.key, &upload.upload).await {
                Ok(()) | Err(FilesError::NoSuchUpload { .. }) => {}
                Err(error) => return Err(error),
            }
        }
    }
}

pub(super) async fn head_bucket(
    gateway: &Gateway,
    request: S3Request<HeadBucketInput>,
) -> S3Result<S3Response<HeadBucketOutput>> {
    let bucket = request.input.bucket;
    gateway.files.head_bucket(&bucket).await.map_err(|error| from_files(&error))?;
    Ok(S3Response::new(HeadBucketOutput {
        access_point_alias: Some(false),
        bucket_region: Some(REGION.to_owned()),
        ..HeadBucketOutput::default()
    }))
}

/// The answer for us-east-1 is, by tradition, an empty constraint.
pub(super) async fn get_bucket_location(
    gateway: &Gateway,
    request: S3Request<GetBucketLocationInput>,
) -> S3Result<S3Response<GetBucketLocationOutput>> {
    let bucket = request.input.bucket;
    gateway.files.head_bucket(&bucket).await.map_err(|error| from_files(&error))?;
    Ok(S3Response::new(GetBucketLocationOutput::default()))
}
