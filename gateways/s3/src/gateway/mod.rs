//! The operations, each over [`VersionedFiles`]. One file a family; this one is the table of contents.
//!
//! Nothing in here knows of signatures, sockets or limits on time: the layers above did that.
//!
//! A new call needs a line in the table below, its function, and an action in `policy.rs`.

mod acl;
mod buckets;
mod copy;
mod cors;
mod delete;
mod describe;
mod download;
mod encryption;
mod kms;
mod lifecycle;
mod listing;
mod lock;
mod multipart;
mod notifications;
mod pacing;
mod policy;
mod public_access;
mod read;
mod tagging;
mod unconfigured;
mod upload;
mod upload_id;
mod versions;

use std::sync::Arc;

use async_trait::async_trait;
use onefold_files::{Origin, Setting, UserAction, VersionedFiles, on_behalf_of};
use s3s::dto::*;
use s3s::{S3, S3Request, S3Response, S3Result};

pub(crate) use self::lock::bucket_lock;
pub(crate) use self::policy::check_policy;
pub(crate) use self::public_access::public_access;
pub(crate) use self::tagging::bucket_tags;
use crate::access::{Rights, SoughtObject};
use crate::credentials::AccessKeys;
use crate::destinations::Destinations;
use crate::errors::{from_files, printable};
use crate::forms::OfForm;
use crate::verified::Verified;

type Answer<T> = S3Result<S3Response<T>>;

/// S3 over a file system. What is not listed below answers `NotImplemented`.
#[derive(Clone)]
pub(crate) struct Gateway {
    files: Arc<dyn VersionedFiles>,
    credentials: Arc<dyn AccessKeys>,
    destinations: Option<Arc<dyn Destinations>>,
}

impl Gateway {
    pub(crate) fn new(
        files: Arc<dyn VersionedFiles>,
        credentials: Arc<dyn AccessKeys>,
        destinations: Option<Arc<dyn Destinations>>,
    ) -> Self {
        Self { files, credentials, destinations }
    }
}

/// Where a request comes from, for the events of its changes.
fn origin_of<Input>(request: &S3Request<Input>) -> Origin {
    let mut origin = Rights::of(&request.extensions).map(Rights::origin).unwrap_or_default();
    if request.extensions.get::<OfForm>().is_some() {
        origin.action = Some(UserAction::FormUpload);
    } else if request.headers.contains_key("x-amz-copy-source") {
        origin.action = Some(UserAction::Copy);
    }
    origin
}

/// Makes a method of each line. What stands behind its `=` depends on the section:
/// - `handled`: the module whose function of the same name answers;
/// - `removing`: the [`Setting`] that is removed from the bucket;
/// - `unconfigured`: the function of that module which answers, once the bucket is found.
macro_rules! operations {
    (
        [handled] $($name:ident: $input:ident -> $output:ident = $module:ident;)*
        [removing] $($remove:ident: $remove_in:ident -> $remove_out:ident = $setting:ident;)*
        [unconfigured] $($fixed:ident: $fixed_in:ident -> $fixed_out:ident = $answer:ident;)*
    ) => {
        #[async_trait]
        impl S3 for Gateway {
            $(async fn $name(&self, mut request: S3Request<$input>) -> Answer<$output> {
                Verified::restore(&mut request);
                let origin = origin_of(&request);
                let sought = request.extensions.get().cloned();
                let answer = on_behalf_of(origin, $module::$name(self, request)).await;
                answer.map_err(|error| printable(SoughtObject::hide_absence(sought, error)))
            })*

            $(async fn $remove(&self, mut request: S3Request<$remove_in>) -> Answer<$remove_out> {
                Verified::restore(&mut request);
                let set = self.files.set_setting(&request.input.bucket, Setting::$setting, None);
                set.await.map_err(|error| from_files(&error))?;
                Ok(S3Response::new($remove_out::default()))
            })*

            $(async fn $fixed(&self, mut request: S3Request<$fixed_in>) -> Answer<$fixed_out> {
                Verified::restore(&mut request);
                let found = self.files.head_bucket(&request.input.bucket).await;
                found.map_err(|error| from_files(&error))?;
                unconfigured::$answer(&request.input).map(S3Response::new)
            })*
        }
    };
}

operations! {
    [handled]
    list_buckets: ListBucketsInput -> ListBucketsOutput = buckets;
    create_bucket: CreateBucketInput -> CreateBucketOutput = buckets;
    delete_bucket: DeleteBucketInput -> DeleteBucketOutput = buckets;
    head_bucket: HeadBucketInput -> HeadBucketOutput = buckets;
    get_bucket_location: GetBucketLocationInput -> GetBucketLocationOutput = buckets;
    get_bucket_versioning: GetBucketVersioningInput -> GetBucketVersioningOutput = versions;
    put_bucket_versioning: PutBucketVersioningInput -> PutBucketVersioningOutput = versions;
    list_object_versions: ListObjectVersionsInput -> ListObjectVersionsOutput = versions;
    get_object_lock_configuration:
        GetObjectLockConfigurationInput -> GetObjectLockConfigurationOutput = lock;
    put_object_lock_configuration:
        PutObjectLockConfigurationInput -> PutObjectLockConfigurationOutput = lock;
    get_object_retention: GetObjectRetentionInput -> GetObjectRetentionOutput = lock;
    put_object_retention: PutObjectRetentionInput -> PutObjectRetentionOutput = lock;
    get_object_legal_hold: GetObjectLegalHoldInput -> GetObjectLegalHoldOutput = lock;
    put_object_legal_hold: PutObjectLegalHoldInput -> PutObjectLegalHoldOutput = lock;
    get_bucket_encryption: GetBucketEncryptionInput -> GetBucketEncryptionOutput = encryption;
    put_bucket_encryption: PutBucketEncryptionInput -> PutBucketEncryptionOutput = encryption;
    delete_bucket_encryption:
        DeleteBucketEncryptionInput -> DeleteBucketEncryptionOutput = encryption;
    get_bucket_cors: GetBucketCorsInput -> GetBucketCorsOutput = cors;
    put_bucket_cors: PutBucketCorsInput -> PutBucketCorsOutput = cors;
    get_bucket_lifecycle_configuration:
        GetBucketLifecycleConfigurationInput -> GetBucketLifecycleConfigurationOutput = lifecycle;
    put_bucket_lifecycle_configuration:
        PutBucketLifecycleConfigurationInput -> PutBucketLifecycleConfigurationOutput = lifecycle;
    get_bucket_notification_configuration: GetBucketNotificationConfigurationInput
        -> GetBucketNotificationConfigurationOutput = notifications;
    put_bucket_notification_configuration: PutBucketNotificationConfigurationInput
        -> PutBucketNotificationConfigurationOutput = notifications;
    get_bucket_tagging: GetBucketTaggingInput -> GetBucketTaggingOutput = tagging;
    put_bucket_tagging: PutBucketTaggingInput -> PutBucketTaggingOutput = tagging;
    get_bucket_policy: GetBucketPolicyInput -> GetBucketPolicyOutput = policy;
    get_bucket_policy_status: GetBucketPolicyStatusInput -> GetBucketPolicyStatusOutput = policy;
    put_bucket_policy: PutBucketPolicyInput -> PutBucketPolicyOutput = policy;
    get_public_access_block:
        GetPublicAccessBlockInput -> GetPublicAccessBlockOutput = public_access;
    put_public_access_block:
        PutPublicAccessBlockInput -> PutPublicAccessBlockOutput = public_access;
    get_bucket_ownership_controls:
        GetBucketOwnershipControlsInput -> GetBucketOwnershipControlsOutput = acl;
    put_bucket_ownership_controls:
        PutBucketOwnershipControlsInput -> PutBucketOwnershipControlsOutput = acl;
    delete_bucket_ownership_controls:
        DeleteBucketOwnershipControlsInput -> DeleteBucketOwnershipControlsOutput = acl;
    get_bucket_acl: GetBucketAclInput -> GetBucketAclOutput = acl;
    put_bucket_acl: PutBucketAclInput -> PutBucketAclOutput = acl;
    get_object_acl: GetObjectAclInput -> GetObjectAclOutput = acl;
    put_object_acl: PutObjectAclInput -> PutObjectAclOutput = acl;
    list_objects: ListObjectsInput -> ListObjectsOutput = listing;
    list_objects_v2: ListObjectsV2Input -> ListObjectsV2Output = listing;
    get_object: GetObjectInput -> GetObjectOutput = read;
    get_object_attributes: GetObjectAttributesInput -> GetObjectAttributesOutput = describe;
    head_object: HeadObjectInput -> HeadObjectOutput = read;
    get_object_tagging: GetObjectTaggingInput -> GetObjectTaggingOutput = tagging;
    put_object_tagging: PutObjectTaggingInput -> PutObjectTaggingOutput = tagging;
    delete_object_tagging: DeleteObjectTaggingInput -> DeleteObjectTaggingOutput = tagging;
    put_object: PutObjectInput -> PutObjectOutput = upload;
    copy_object: CopyObjectInput -> CopyObjectOutput = copy;
    delete_object: DeleteObjectInput -> DeleteObjectOutput = delete;
    delete_objects: DeleteObjectsInput -> DeleteObjectsOutput = delete;
    create_multipart_upload: CreateMultipartUploadInput -> CreateMultipartUploadOutput = multipart;
    upload_part: UploadPartInput -> UploadPartOutput = upload;
    upload_part_copy: UploadPartCopyInput -> UploadPartCopyOutput = copy;
    complete_multipart_upload:
        CompleteMultipartUploadInput -> CompleteMultipartUploadOutput = multipart;
    abort_multipart_upload: AbortMultipartUploadInput -> AbortMultipartUploadOutput = multipart;
    list_parts: ListPartsInput -> ListPartsOutput = multipart;
    list_multipart_uploads: ListMultipartUploadsInput -> ListMultipartUploadsOutput = multipart;

    [removing]
    delete_bucket_cors: DeleteBucketCorsInput -> DeleteBucketCorsOutput = Cors;
    delete_bucket_lifecycle: DeleteBucketLifecycleInput -> DeleteBucketLifecycleOutput = Lifecycle;
    delete_bucket_tagging: DeleteBucketTaggingInput -> DeleteBucketTaggingOutput = Tagging;
    delete_bucket_policy: DeleteBucketPolicyInput -> DeleteBucketPolicyOutput = Policy;
    delete_public_access_block:
        DeletePublicAccessBlockInput -> DeletePublicAccessBlockOutput = PublicAccess;

    [unconfigured]
    get_bucket_website: GetBucketWebsiteInput -> GetBucketWebsiteOutput = no_website;
    delete_bucket_website: DeleteBucketWebsiteInput -> DeleteBucketWebsiteOutput = empty;
    get_bucket_replication:
        GetBucketReplicationInput -> GetBucketReplicationOutput = no_replication;
    delete_bucket_replication:
        DeleteBucketReplicationInput -> DeleteBucketReplicationOutput = empty;
    get_bucket_logging: GetBucketLoggingInput -> GetBucketLoggingOutput = empty;
    get_bucket_accelerate_configuration:
        GetBucketAccelerateConfigurationInput -> GetBucketAccelerateConfigurationOutput = empty;
    get_bucket_request_payment:
        GetBucketRequestPaymentInput -> GetBucketRequestPaymentOutput = owner_pays;
    get_bucket_analytics_configuration:
        GetBucketAnalyticsConfigurationInput -> GetBucketAnalyticsConfigurationOutput = no_such_id;
    delete_bucket_analytics_configuration: DeleteBucketAnalyticsConfigurationInput
        -> DeleteBucketAnalyticsConfigurationOutput = no_such_id;
    get_bucket_intelligent_tiering_configuration: GetBucketIntelligentTieringConfigurationInput
        -> GetBucketIntelligentTieringConfigurationOutput = no_such_id;
    delete_bucket_intelligent_tiering_configuration:
        DeleteBucketIntelligentTieringConfigurationInput
        -> DeleteBucketIntelligentTieringConfigurationOutput = no_such_id;
    get_bucket_inventory_configuration:
        GetBucketInventoryConfigurationInput -> GetBucketInventoryConfigurationOutput = no_such_id;
    delete_bucket_inventory_configuration: DeleteBucketInventoryConfigurationInput
        -> DeleteBucketInventoryConfigurationOutput = no_such_id;
    get_bucket_metrics_configuration:
        GetBucketMetricsConfigurationInput -> GetBucketMetricsConfigurationOutput = no_such_id;
    delete_bucket_metrics_configuration: DeleteBucketMetricsConfigurationInput
        -> DeleteBucketMetricsConfigurationOutput = no_such_id;
    list_bucket_analytics_configurations: ListBucketAnalyticsConfigurationsInput
        -> ListBucketAnalyticsConfigurationsOutput = no_analytics;
    list_bucket_intelligent_tiering_configurations: ListBucketIntelligentTieringConfigurationsInput
        -> ListBucketIntelligentTieringConfigurationsOutput = no_tiering;
    list_bucket_inventory_configurations: ListBucketInventoryConfigurationsInput
        -> ListBucketInventoryConfigurationsOutput = no_inventory;
    list_bucket_metrics_configurations:
        ListBucketMetricsConfigurationsInput -> ListBucketMetricsConfigurationsOutput = no_metrics;
    put_bucket_logging: PutBucketLoggingInput -> PutBucketLoggingOutput = keep_logging_off;
    put_bucket_accelerate_configuration: PutBucketAccelerateConfigurationInput
        -> PutBucketAccelerateConfigurationOutput = keep_acceleration_off;
    put_bucket_request_payment:
        PutBucketRequestPaymentInput -> PutBucketRequestPaymentOutput = keep_payer;
}
