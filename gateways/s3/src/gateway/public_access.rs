//! The operations of Block Public Access ("Blocking public access to your Amazon S3 storage").

use onefold_files::Setting;
use s3s::dto::*;
use s3s::{S3Request, S3Response, S3Result};

use super::Gateway;
use crate::acl::PublicAccess;
use crate::errors::custom;
use crate::settings;

pub(super) async fn get_public_access_block(
    gateway: &Gateway,
    request: S3Request<GetPublicAccessBlockInput>,
) -> S3Result<S3Response<GetPublicAccessBlockOutput>> {
    let access: Option<PublicAccess> =
        settings::load(&*gateway.files, &request.input.bucket, Setting::PublicAccess).await?;
    let access = access.ok_or_else(|| {
        custom(
            "NoSuchPublicAccessBlockConfiguration",
            hyper::StatusCode::NOT_FOUND,
            "the public access block configuration was not found",
        )
    })?;
    Ok(S3Response::new(GetPublicAccessBlockOutput {
        public_access_block_configuration: Some(PublicAccessBlockConfiguration {
            block_public_acls: Some(access.block_acls),
            block_public_policy: Some(access.block_policies),
            ignore_public_acls: Some(access.ignore_acls),
            restrict_public_buckets: Some(access.restrict_buckets),
        }),
    }))
}

pub(super) async fn put_public_access_block(
    gateway: &Gateway,
    request: S3Request<PutPublicAccessBlockInput>,
) -> S3Result<S3Response<PutPublicAccessBlockOutput>> {
    let PutPublicAccessBlockInput { bucket, public_access_block_configuration: asked, .. } =
        request.input;
    let access = public_access(&asked);
    settings::store(&*gateway.files, &bucket, Setting::PublicAccess, Some(&access)).await?;
    Ok(S3Response::new(PutPublicAccessBlockOutput::default()))
}

pub(crate) fn public_access(asked: &PublicAccessBlockConfiguration) -> PublicAccess {
    PublicAccess {
        block_acls: asked.block_public_acls.unwrap_or_default(),
        ignore_acls: asked.ignore_public_acls.unwrap_or_default(),
        block_policies: asked.block_public_policy.unwrap_or_default(),
        restrict_buckets: asked.restrict_public_buckets.unwrap_or_default(),
    }
}
