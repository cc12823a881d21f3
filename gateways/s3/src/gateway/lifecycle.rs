//! Lifecycle rules: set and shown here, carried out by [`crate::lifecycle`].

use std::time::Duration;

use onefold_files::{FileInfo, Setting};
use onefold_types::Timestamp as Time;
use s3s::dto::*;
use s3s::{S3Request, S3Response, S3Result, s3_error};

use super::Gateway;
use crate::convert::{now, percent_encode, timestamp};
use crate::lifecycle::rules::{Candidate, Rules, ScheduledAction};
use crate::settings;
use crate::tags::Tags;

/// How long answers may go on to tell what was changed at another node.
const LAG_MAX: Duration = Duration::from_secs(1);

impl Gateway {
    async fn recent_rules(&self, bucket: &str) -> Option<Rules> {
        let kept = self.files.recent_setting(bucket, Setting::Lifecycle, LAG_MAX).await.ok()?;
        settings::parse(kept, bucket, Setting::Lifecycle).ok()?
    }

    /// When the latest version of an object expires, as a header tells it.
    pub(super) async fn expiration(
        &self,
        bucket: &str,
        key: &str,
        info: &FileInfo,
    ) -> Option<String> {
        let rules = self.recent_rules(bucket).await?;
        let tags = info.attributes.tags();
        let tags = tags.and_then(|tags| Tags::from_header(tags).ok()).unwrap_or_default();
        let candidate = Candidate {
            key,
            tags: &tags.0,
            size: Some(info.size),
            modified_ms: info.modified.get(),
            noncurrent: None,
            is_alone: false,
        };
        let ScheduledAction { at_ms, rule } = rules.expiry(&candidate)?;
        let mut date = Vec::new();
        timestamp(Time(at_ms)).format(TimestampFormat::HttpDate, &mut date).ok()?;
        let rule = percent_encode(&rule).replace('/', "%2F");
        Some(format!("expiry-date=\"{}\", rule-id=\"{rule}\"", String::from_utf8_lossy(&date)))
    }

    /// When an upload that is begun now ends by itself, and by which rule.
    pub(super) async fn upload_end(&self, bucket: &str, key: &str) -> Option<(Timestamp, String)> {
        let ScheduledAction { at_ms, rule } =
            self.recent_rules(bucket).await?.end(key, now().get())?;
        Some((timestamp(Time(at_ms)), rule))
    }
}

pub(super) async fn get_bucket_lifecycle_configuration(
    gateway: &Gateway,
    request: S3Request<GetBucketLifecycleConfigurationInput>,
) -> S3Result<S3Response<GetBucketLifecycleConfigurationOutput>> {
    let bucket = &request.input.bucket;
    let rules: Option<Rules> = settings::load(&*gateway.files, bucket, Setting::Lifecycle).await?;
    let rules = rules.ok_or_else(|| {
        s3_error!(NoSuchLifecycleConfiguration, "the lifecycle configuration does not exist")
    })?;
    Ok(S3Response::new(GetBucketLifecycleConfigurationOutput {
        transition_default_minimum_object_size: Some(rules.minimum_size()),
        rules: Some(rules.into_document()),
    }))
}

pub(super) async fn put_bucket_lifecycle_configuration(
    gateway: &Gateway,
    request: S3Request<PutBucketLifecycleConfigurationInput>,
) -> S3Result<S3Response<PutBucketLifecycleConfigurationOutput>> {
    let input = request.input;
    let document = input
        .lifecycle_configuration
        .ok_or_else(|| s3_error!(MalformedXML, "the request has no lifecycle configuration"))?;
    let minimum_size = input.transition_default_minimum_object_size;
    let rules = Rules::from_document(document, minimum_size.as_ref())?;
    settings::store(&*gateway.files, &input.bucket, Setting::Lifecycle, Some(&rules)).await?;
    Ok(S3Response::new(PutBucketLifecycleConfigurationOutput {
        transition_default_minimum_object_size: Some(rules.minimum_size()),
    }))
}
