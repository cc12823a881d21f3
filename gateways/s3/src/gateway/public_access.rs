//! What keeps a bucket from being open to anybody by mistake ("Blocking public access to your Amazon S3
//! storage").

use onefold_files::Setting;
use s3s::dto::*;
use s3s::{S3Request, S3Response, S3Result};
use serde::{Deserialize, Serialize};

use super::Gateway;
use crate::errors::custom;
use crate::settings;

/// What is blocked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PublicAccess {
    block_acls: bool,
    ignore_acls: bool,
    block_policies: bool,
    restrict_buckets: bool,
}

impl PublicAccess {
    /// Whether no list can be set that lets anybody in.
    pub(crate) fn blocks_lists(self) -> bool {
        self.block_acls
    }

    /// Whether those that are there let nobody in.
    pub(crate) fn ignores_lists(self) -> bool {
        self.ignore_acls
    }

    /// Whether no policy can be set that lets anybody in.
    pub(crate) fn blocks_policies(self) -> bool {
        self.block_policies
    }

    /// Whether one that is there lets nobody in without a key.
    pub(crate) fn is_restricted(self) -> bool {
        self.restrict_buckets
    }
}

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
    let access = PublicAccess {
        block_acls: asked.block_public_acls.unwrap_or_default(),
        ignore_acls: asked.ignore_public_acls.unwrap_or_default(),
        block_policies: asked.block_public_policy.unwrap_or_default(),
        restrict_buckets: asked.restrict_public_buckets.unwrap_or_default(),
    };
    settings::store(&*gateway.files, &bucket, Setting::PublicAccess, Some(&access)).await?;
    Ok(S3Response::new(PutPublicAccessBlockOutput::default()))
}
