//! Which webhooks get a bucket's events: set and shown here, delivered by `onefold-webhooks`.

use onefold_files::BucketSetting;
use onefold_notifications::{POST, Rule, Rules};
use onefold_types::{Feature, tagged};
use s3s::dto::*;
use s3s::{S3Request, S3Response, S3Result, s3_error};

use super::Gateway;
use crate::destinations::DestinationError;
use crate::errors::{from_files, from_rules};

pub(super) async fn get_bucket_notification_configuration(
    gateway: &Gateway,
    request: S3Request<GetBucketNotificationConfigurationInput>,
) -> S3Result<S3Response<GetBucketNotificationConfigurationOutput>> {
    let bucket = &request.input.bucket;
    let mut output = GetBucketNotificationConfigurationOutput::default();
    if !can_have_rules(gateway, bucket).await? {
        return Ok(S3Response::new(output));
    }
    let stored = gateway.files.bucket_setting(bucket, BucketSetting::Notifications).await;
    if let Some(stored) = stored.map_err(|error| from_files(&error))? {
        let rules = tagged::decode::<Rules>(&stored);
        let rules = rules.map_err(|error| s3_error!(InternalError, "{error}; set it again"))?;
        output.queue_configurations = Some(rules.all().iter().map(to_queue).collect());
    }
    Ok(S3Response::new(output))
}

pub(super) async fn put_bucket_notification_configuration(
    gateway: &Gateway,
    request: S3Request<PutBucketNotificationConfigurationInput>,
) -> S3Result<S3Response<PutBucketNotificationConfigurationOutput>> {
    let bucket = &request.input.bucket;
    let rules = from_document(request.input.notification_configuration)?;
    let value = (!rules.all().is_empty()).then(|| tagged::encode(&rules));
    if can_have_rules(gateway, bucket).await? {
        check_events(gateway, &rules).await?;
        for webhook in rules.webhooks() {
            check_destination(gateway, webhook, bucket).await?;
        }
        let stored = gateway.files.set_bucket_setting(bucket, BucketSetting::Notifications, value);
        stored.await.map_err(|error| from_files(&error))?;
    } else if value.is_some() {
        return Err(s3_error!(
            NotImplemented,
            "notifications are off until all nodes are upgraded; then run `onefold upgrade finish`"
        ));
    }
    Ok(S3Response::new(PutBucketNotificationConfigurationOutput::default()))
}

/// A node of an older release cannot even be asked for the setting.
async fn can_have_rules(gateway: &Gateway, bucket: &str) -> S3Result<bool> {
    gateway.files.head_bucket(bucket).await.map_err(|error| from_files(&error))?;
    Ok(gateway.credentials.has_feature(Feature::Notifications).await)
}

/// Below level 5 a form upload is sent as a put, so a rule for posts alone would get nothing.
async fn check_events(gateway: &Gateway, rules: &Rules) -> S3Result<()> {
    let names_post = |rule: &Rule| rule.filter.events.iter().any(|event| event == POST);
    if rules.all().iter().any(names_post)
        && !gateway.credentials.has_feature(Feature::EventDetails).await
    {
        return Err(s3_error!(
            NotImplemented,
            "the event {POST} is off until all nodes are upgraded; then run `onefold upgrade finish`"
        ));
    }
    Ok(())
}

async fn check_destination(gateway: &Gateway, webhook: &str, bucket: &str) -> S3Result<()> {
    let checked = match &gateway.destinations {
        Some(destinations) => destinations.check(webhook, bucket).await,
        None => Err(DestinationError::Unknown),
    };
    checked.map_err(|error| match error {
        DestinationError::Unknown => s3_error!(
            InvalidArgument,
            "there is no webhook {webhook:?} for this bucket; an administrator creates one with `onefold s3 webhook create`"
        ),
        DestinationError::Unavailable(reason) => s3_error!(ServiceUnavailable, "{reason}"),
    })
}

fn from_document(mut document: NotificationConfiguration) -> S3Result<Rules> {
    let queues = document.queue_configurations.take().unwrap_or_default();
    if document != NotificationConfiguration::default() {
        return Err(s3_error!(
            NotImplemented,
            "topics, functions and EventBridge are not implemented by Onefold; name a webhook in a QueueConfiguration"
        ));
    }
    let rules = queues.into_iter().map(from_queue).collect::<S3Result<_>>()?;
    Rules::new(rules).map_err(from_rules)
}

fn from_queue(queue: QueueConfiguration) -> S3Result<Rule> {
    let mut prefix = None;
    let mut suffix = None;
    let conditions = queue.filter.and_then(|filter| filter.key?.filter_rules);
    for FilterRule { name, value } in conditions.unwrap_or_default() {
        let name = name.map(|name| name.as_str().to_ascii_lowercase());
        match name.as_deref() {
            Some("prefix") if prefix.is_none() => prefix = value,
            Some("suffix") if suffix.is_none() => suffix = value,
            _ => {
                return Err(s3_error!(
                    InvalidArgument,
                    "a filter can have one rule named prefix, and one named suffix"
                ));
            }
        }
    }
    let mut rule = Rule::for_arn(&queue.queue_arn).map_err(from_rules)?;
    rule.id = queue.id.unwrap_or_default();
    rule.filter.events = queue.events.into_iter().map(String::from).collect();
    rule.filter.prefix = prefix.unwrap_or_default();
    rule.filter.suffix = suffix.unwrap_or_default();
    rule.filter.knows_post = true;
    Ok(rule)
}

fn to_queue(rule: &Rule) -> QueueConfiguration {
    let mut conditions = Vec::new();
    for (name, value) in [("prefix", &rule.filter.prefix), ("suffix", &rule.filter.suffix)] {
        if !value.is_empty() {
            let name = FilterRuleName::from_static(name);
            conditions.push(FilterRule { name: Some(name), value: Some(value.clone()) });
        }
    }
    let key = (!conditions.is_empty()).then_some(S3KeyFilter { filter_rules: Some(conditions) });
    QueueConfiguration {
        events: rule.filter.events.iter().cloned().map(Event::from).collect(),
        filter: key.map(|key| NotificationConfigurationFilter { key: Some(key) }),
        id: Some(rule.id.clone()),
        queue_arn: rule.arn.clone(),
    }
}
