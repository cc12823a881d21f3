//! Bucket configurations that S3 has and Onefold does not. Tools ask for them first, and go on when the answer is
//! that there is none.

use hyper::StatusCode;
use s3s::S3Result;
use s3s::dto::*;

use crate::errors::{custom, not_implemented};

pub(super) fn empty<I, O: Default>(_: &I) -> S3Result<O> {
    Ok(O::default())
}

/// The messages are S3's: older versions of Terraform's provider look for their words.
fn none<O>(code: &'static str, message: &'static str) -> S3Result<O> {
    Err(custom(code, StatusCode::NOT_FOUND, message))
}

pub(super) fn no_encryption<I, O>(_: &I) -> S3Result<O> {
    none(
        "ServerSideEncryptionConfigurationNotFoundError",
        "The server side encryption configuration was not found",
    )
}

pub(super) fn no_replication<I, O>(_: &I) -> S3Result<O> {
    none("ReplicationConfigurationNotFoundError", "The replication configuration was not found")
}

pub(super) fn no_website<I, O>(_: &I) -> S3Result<O> {
    none("NoSuchWebsiteConfiguration", "The specified bucket does not have a website configuration")
}

/// Of the configurations of which a bucket can have several, by id.
pub(super) fn no_such_id<I, O>(_: &I) -> S3Result<O> {
    none("NoSuchConfiguration", "The specified configuration does not exist.")
}

pub(super) fn no_analytics<I>(_: &I) -> S3Result<ListBucketAnalyticsConfigurationsOutput> {
    Ok(ListBucketAnalyticsConfigurationsOutput { is_truncated: Some(false), ..Default::default() })
}

pub(super) fn no_tiering<I>(_: &I) -> S3Result<ListBucketIntelligentTieringConfigurationsOutput> {
    Ok(ListBucketIntelligentTieringConfigurationsOutput {
        is_truncated: Some(false),
        ..Default::default()
    })
}

pub(super) fn no_inventory<I>(_: &I) -> S3Result<ListBucketInventoryConfigurationsOutput> {
    Ok(ListBucketInventoryConfigurationsOutput { is_truncated: Some(false), ..Default::default() })
}

pub(super) fn no_metrics<I>(_: &I) -> S3Result<ListBucketMetricsConfigurationsOutput> {
    Ok(ListBucketMetricsConfigurationsOutput { is_truncated: Some(false), ..Default::default() })
}

pub(super) fn owner_pays<I>(_: &I) -> S3Result<GetBucketRequestPaymentOutput> {
    Ok(GetBucketRequestPaymentOutput { payer: Some(Payer::from_static(Payer::BUCKET_OWNER)) })
}

/// A bucket may be set to what it is.
fn keep<O: Default>(is_so: bool, what: &'static str) -> S3Result<O> {
    if is_so { Ok(O::default()) } else { Err(not_implemented(what)) }
}

pub(super) fn keep_logging_off<O: Default>(input: &PutBucketLoggingInput) -> S3Result<O> {
    keep(input.bucket_logging_status.logging_enabled.is_none(), "access logging")
}

pub(super) fn keep_acceleration_off<O: Default>(
    input: &PutBucketAccelerateConfigurationInput,
) -> S3Result<O> {
    let status = input.accelerate_configuration.status.as_ref().map(|status| status.as_str());
    keep(status == Some(BucketAccelerateStatus::SUSPENDED), "transfer acceleration")
}

pub(super) fn keep_payer<O: Default>(input: &PutBucketRequestPaymentInput) -> S3Result<O> {
    let payer = input.request_payment_configuration.payer.as_str();
    keep(payer == Payer::BUCKET_OWNER, "payment by whoever requests")
}
