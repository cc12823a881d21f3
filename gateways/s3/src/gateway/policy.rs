//! The policy of a bucket: set and shown here, applied by [`crate::access`].

use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderValue};
use onefold_files::{Setting, VersionedFiles};
use onefold_types::Feature;
use s3s::dto::*;
use s3s::{S3Error, S3ErrorCode, S3Request, S3Response, S3Result, s3_error};

use super::Gateway;
use crate::acl::{Account, PublicAccess};
use crate::errors::from_files;
use crate::{AccessKeys, policy, settings};

impl Gateway {
    /// The policy as it was given, and understood.
    async fn policy(&self, bucket: &str) -> S3Result<(String, policy::Policy)> {
        let kept = self.files.setting(bucket, Setting::Policy).await;
        let kept = kept.map_err(|error| from_files(&error))?;
        let kept =
            kept.ok_or_else(|| s3_error!(NoSuchBucketPolicy, "the bucket policy does not exist"))?;
        let text = String::from_utf8(kept.into()).map_err(S3Error::internal_error)?;
        let policy = policy::Policy::of_bucket(&text, bucket).map_err(S3Error::internal_error)?;
        Ok((text, policy))
    }
}

pub(super) async fn get_bucket_policy(
    gateway: &Gateway,
    request: S3Request<GetBucketPolicyInput>,
) -> S3Result<S3Response<GetBucketPolicyOutput>> {
    let (policy, _) = gateway.policy(&request.input.bucket).await?;
    let mut headers = HeaderMap::new();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    Ok(S3Response::with_headers(GetBucketPolicyOutput { policy: Some(policy) }, headers))
}

pub(super) async fn get_bucket_policy_status(
    gateway: &Gateway,
    request: S3Request<GetBucketPolicyStatusInput>,
) -> S3Result<S3Response<GetBucketPolicyStatusOutput>> {
    let bucket = &request.input.bucket;
    // A list can open a bucket as well as a policy.
    let is_open = gateway.ownership(bucket).await?.grants().are_public();
    let is_public = match gateway.policy(bucket).await {
        Err(error) if is_open && *error.code() == S3ErrorCode::NoSuchBucketPolicy => true,
        found => is_open || found?.1.is_public(),
    };
    let policy_status = Some(PolicyStatus { is_public: Some(is_public) });
    Ok(S3Response::new(GetBucketPolicyStatusOutput { policy_status }))
}

pub(super) async fn put_bucket_policy(
    gateway: &Gateway,
    request: S3Request<PutBucketPolicyInput>,
) -> S3Result<S3Response<PutBucketPolicyOutput>> {
    let PutBucketPolicyInput { bucket, policy: text, .. } = request.input;
    check_policy(&*gateway.files, &*gateway.credentials, &bucket, &text).await?;
    let set = gateway.files.set_setting(&bucket, Setting::Policy, Some(text.into())).await;
    set.map_err(|error| from_files(&error))?;
    Ok(S3Response::new(PutBucketPolicyOutput::default()))
}

/// Refuses a policy that the bucket cannot be given.
pub(crate) async fn check_policy(
    files: &dyn VersionedFiles,
    credentials: &dyn AccessKeys,
    bucket: &str,
    text: &str,
) -> S3Result<()> {
    let policy = policy::Policy::of_bucket(text, bucket)
        .map_err(|error| S3Error::with_message(S3ErrorCode::MalformedPolicy, error.to_string()))?;
    if policy.needs_level_3() && !credentials.has_feature(Feature::PolicyConditions).await {
        return Err(s3_error!(MalformedPolicy, "{}", policy::Policy::NEEDS_LEVEL_3));
    }
    if policy.needs_level_4() && !credentials.has_feature(Feature::ImportedPolicies).await {
        return Err(s3_error!(MalformedPolicy, "{}", policy::Policy::NEEDS_LEVEL_4));
    }
    if policy.needs_level_5() && !credentials.has_feature(Feature::TextNames).await {
        return Err(s3_error!(MalformedPolicy, "{}", policy::Policy::NEEDS_LEVEL_5));
    }
    let accounts = credentials.accounts().await;
    let accounts = accounts.map_err(|error| s3_error!(ServiceUnavailable, "{error}"))?;
    let first = Account::default();
    let is_known = |name: &str| {
        let mut known = accounts.iter().chain([&first]);
        known.any(|account| account.has_name_or_id(name))
    };
    if let Some(unknown) = policy.accounts().find(|name| !is_known(name)) {
        return Err(s3_error!(
            MalformedPolicy,
            "invalid principal in policy: there is no account {unknown:?}; `onefold s3 key create \
             --account` makes one"
        ));
    }
    let access: Option<PublicAccess> = settings::load(files, bucket, Setting::PublicAccess).await?;
    if policy.is_public() && access.is_some_and(|access| access.blocks_policies()) {
        return Err(s3_error!(
            AccessDenied,
            "the policy lets anybody in, which the bucket's public access block prevents"
        ));
    }
    Ok(())
}
