//! Object lock: retention and legal holds, which keep versions from being removed. The namespace
//! enforces them; this is where they are set and shown.

use std::time::{Duration, UNIX_EPOCH};

use hyper::StatusCode;
use onefold_authz::s3 as authz;
use onefold_files::attributes::{HasHeaders, Value};
use onefold_files::lock::{BucketLock, DefaultLock, LegalHold, Retention, RetentionMode};
use onefold_files::{Attributes, FilesError, HeaderChanges, Setting, Versioning};
use onefold_types::{ClusterTime, Timestamp as Time};
use s3s::dto::*;
use s3s::{S3Error, S3Request, S3Response, S3Result, s3_error};

use super::Gateway;
use crate::access::Rights;
use crate::convert::{epoch_seconds, now};
use crate::errors::{from_files, from_read};
use crate::policy::{Action, Needed, Resource};
use crate::settings;

/// Longest default retention (S3's bound: 100 years).
const DAYS_MAX: u64 = 36_500;
/// How often a change starts again because another one came between.
const ATTEMPTS_MAX: usize = 4;

pub(crate) fn bucket_lock(configuration: ObjectLockConfiguration) -> S3Result<BucketLock> {
    let retention = configuration.rule.and_then(|rule| rule.default_retention);
    Ok(BucketLock { default: retention.map(default_lock).transpose()? })
}

fn default_lock(retention: DefaultRetention) -> S3Result<DefaultLock> {
    let DefaultRetention { days, mode, years } = retention;
    let mode = mode.ok_or_else(|| s3_error!(MalformedXML, "DefaultRetention needs a Mode"))?;
    let default = DefaultLock { mode: known_mode(mode.as_str())?.name().to_owned(), days, years };
    if days.is_some() == years.is_some() {
        return Err(s3_error!(MalformedXML, "DefaultRetention has either Days or Years"));
    }
    if !(1..=DAYS_MAX).contains(&default.days_long()) {
        return Err(s3_error!(
            InvalidArgument,
            "a default retention lasts from 1 day to 100 years"
        ));
    }
    Ok(default)
}

fn known_mode(name: &str) -> S3Result<RetentionMode> {
    let mode = RetentionMode::named(name);
    if matches!(mode, RetentionMode::Unknown(_)) {
        return Err(s3_error!(MalformedXML, "a retention's mode is GOVERNANCE or COMPLIANCE"));
    }
    Ok(mode)
}

/// What is `MalformedXML` in a document has another code in a header.
fn in_header(mut error: S3Error) -> S3Error {
    error.set_code(s3s::S3ErrorCode::InvalidArgument);
    error
}

fn date(seconds: u64) -> Timestamp {
    Timestamp::from(UNIX_EPOCH + Duration::from_secs(seconds))
}

fn future_seconds(date: &Timestamp) -> S3Result<u64> {
    let seconds = epoch_seconds(date)?;
    if seconds <= now().0 / 1000 {
        return Err(s3_error!(InvalidArgument, "the retain until date must be in the future"));
    }
    Ok(seconds)
}

/// Retention and hold as the headers of an answer show them.
pub(super) struct LockStatus {
    pub(super) mode: Option<ObjectLockMode>,
    pub(super) until: Option<Timestamp>,
    pub(super) hold: Option<ObjectLockLegalHoldStatus>,
}

pub(super) fn lock_status(attributes: &Attributes) -> LockStatus {
    let retention = Retention::of(attributes);
    LockStatus {
        mode: retention.as_ref().map(|retention| retention.mode.name().to_owned().into()),
        until: retention.map(|retention| date(retention.until_s)),
        hold: LegalHold::of(attributes)
            .map(|hold| ObjectLockLegalHoldStatus::from_static(hold.name())),
    }
}

/// What a request that makes a version asks for.
pub(super) struct RequestedLock {
    pub(super) mode: Option<ObjectLockMode>,
    pub(super) until: Option<Timestamp>,
    pub(super) hold: Option<ObjectLockLegalHoldStatus>,
}

impl RequestedLock {
    /// Whether the request says anything of locks.
    pub(super) fn is_given(&self) -> bool {
        self.mode.is_some() || self.until.is_some() || self.hold.is_some()
    }
}

impl Gateway {
    /// The cluster's time: this node's clock alone must neither shorten nor end a lock.
    async fn time(&self) -> S3Result<ClusterTime> {
        self.files.time().await.map_err(|error| from_files(&error))
    }

    /// Locks a new version as was asked for, else as its bucket says.
    pub(super) async fn store_lock(
        &self,
        bucket: &str,
        asked: RequestedLock,
        version: &mut (impl HasHeaders + Send),
    ) -> S3Result<()> {
        let asks = asked.is_given();
        let RequestedLock { mode, until, hold } = asked;
        let setting: Option<BucketLock> =
            settings::load(&*self.files, bucket, Setting::ObjectLock).await?;
        let Some(setting) = setting else {
            if asks {
                return Err(missing_configuration());
            }
            return Ok(());
        };
        match (mode, until, setting.default) {
            (Some(mode), Some(until), _) => {
                let mode = known_mode(mode.as_str()).map_err(in_header)?;
                Retention::new(mode, future_seconds(&until)?).store(version);
            }
            (None, None, Some(default)) => {
                default.retention(self.time().await?.latest()).store(version);
            }
            (None, None, None) => {}
            _ => {
                return Err(s3_error!(
                    InvalidArgument,
                    "x-amz-object-lock-retain-until-date and x-amz-object-lock-mode must both be \
                     supplied"
                ));
            }
        }
        if let Some(hold) = hold {
            known_hold(&hold).map_err(in_header)?.store(version);
        }
        Ok(())
    }

    /// Makes the versions of a bucket lockable, for good.
    pub(super) async fn enable_lock(&self, bucket: &str) -> S3Result<()> {
        let enabled = self.files.set_versioning(bucket, Versioning::Enabled).await;
        enabled.map_err(|error| from_files(&error))?;
        let setting = BucketLock::default();
        settings::store(&*self.files, bucket, Setting::ObjectLock, Some(&setting)).await
    }

    /// Whether the versions of a bucket can be locked.
    pub(super) async fn is_lockable(&self, bucket: &str) -> S3Result<bool> {
        let setting: Option<BucketLock> =
            settings::load(&*self.files, bucket, Setting::ObjectLock).await?;
        Ok(setting.is_some())
    }

    /// Requires the right to set this lock, which conditions of policies may bound.
    async fn admit_lock(
        &self,
        rights: &Rights,
        action: Action,
        (bucket, key, version): (&str, &str, Option<&str>),
        asked: authz::RequestedLock,
    ) -> S3Result<()> {
        let version = version.filter(|id| !id.is_empty()).map(str::to_owned);
        let needed = Needed { version, ..Needed::on(action, &Resource { bucket, key: Some(key) }) };
        let rights = rights.knowing(|attributes| attributes.lock = asked);
        rights.admit(&*self.files, &needed).await.map(drop)
    }

    /// Changes headers of a version as long as `decide` allows it, of what is there at that moment.
    async fn change_lock(
        &self,
        (bucket, key, version): (&str, &str, Option<&str>),
        decide: impl Fn(&Attributes) -> S3Result<HeaderChanges> + Send + Sync,
    ) -> S3Result<()> {
        if !self.is_lockable(bucket).await? {
            return Err(missing_configuration());
        }
        let version = self.version(bucket, key, version).await?;
        let mut attempts = 1;
        loop {
            let found = self.files.open_version(bucket, key, version).await;
            let found = found.map_err(|error| from_read(&error, version))?;
            let attributes = &found.info().attributes;
            let changes = decide(attributes)?;
            let expected =
                [Retention::as_stored(attributes), LegalHold::as_stored(attributes)].concat();
            match self.files.change_headers(bucket, key, version, expected, changes).await {
                Ok(_) => return Ok(()),
                Err(FilesError::PreconditionFailed { .. }) if attempts < ATTEMPTS_MAX => {
                    attempts += 1;
                }
                Err(error) => return Err(from_read(&error, version)),
            }
        }
    }
}

fn missing_configuration() -> S3Error {
    s3_error!(InvalidRequest, "bucket is missing Object Lock Configuration")
}

fn known_hold(hold: &ObjectLockLegalHoldStatus) -> S3Result<LegalHold> {
    match hold.as_str() {
        ObjectLockLegalHoldStatus::ON => Ok(LegalHold::On),
        ObjectLockLegalHoldStatus::OFF => Ok(LegalHold::Off),
        _ => Err(s3_error!(MalformedXML, "a legal hold is ON or OFF")),
    }
}

pub(super) async fn get_object_lock_configuration(
    gateway: &Gateway,
    request: S3Request<GetObjectLockConfigurationInput>,
) -> S3Result<S3Response<GetObjectLockConfigurationOutput>> {
    let setting: Option<BucketLock> =
        settings::load(&*gateway.files, &request.input.bucket, Setting::ObjectLock).await?;
    let setting = setting.ok_or_else(|| {
        let mut error = s3_error!(
            ObjectLockConfigurationNotFoundError,
            "Object Lock configuration does not exist for this bucket"
        );
        error.set_status_code(StatusCode::NOT_FOUND);
        error
    })?;
    let rule = setting.default.map(|default| ObjectLockRule {
        default_retention: Some(DefaultRetention {
            days: default.days,
            mode: Some(ObjectLockRetentionMode::from(default.mode)),
            years: default.years,
        }),
    });
    Ok(S3Response::new(GetObjectLockConfigurationOutput {
        object_lock_configuration: Some(ObjectLockConfiguration {
            object_lock_enabled: Some(ObjectLockEnabled::from_static(ObjectLockEnabled::ENABLED)),
            rule,
        }),
    }))
}

pub(super) async fn put_object_lock_configuration(
    gateway: &Gateway,
    request: S3Request<PutObjectLockConfigurationInput>,
) -> S3Result<S3Response<PutObjectLockConfigurationOutput>> {
    let input = request.input;
    let asked = input.object_lock_configuration.unwrap_or_default();
    let enabled = asked.object_lock_enabled.as_ref().map(ObjectLockEnabled::as_str);
    if enabled != Some(ObjectLockEnabled::ENABLED) {
        return Err(s3_error!(MalformedXML, "ObjectLockEnabled must be Enabled"));
    }
    let versioning = gateway.files.versioning(&input.bucket).await;
    if versioning.map_err(|error| from_files(&error))? != Versioning::Enabled {
        return Err(s3_error!(
            InvalidBucketState,
            "versioning must be 'Enabled' on the bucket to apply an Object Lock configuration"
        ));
    }
    let setting = bucket_lock(asked)?;
    settings::store(&*gateway.files, &input.bucket, Setting::ObjectLock, Some(&setting)).await?;
    Ok(S3Response::new(PutObjectLockConfigurationOutput::default()))
}

pub(super) async fn get_object_retention(
    gateway: &Gateway,
    request: S3Request<GetObjectRetentionInput>,
) -> S3Result<S3Response<GetObjectRetentionOutput>> {
    let input = request.input;
    let found = find(gateway, (&input.bucket, &input.key, input.version_id.as_deref())).await?;
    let (Some(mode), Some(until)) = (found.mode, found.until) else { return Err(no_lock()) };
    Ok(S3Response::new(GetObjectRetentionOutput {
        retention: Some(ObjectLockRetention {
            mode: Some(ObjectLockRetentionMode::from(mode.as_str().to_owned())),
            retain_until_date: Some(until),
        }),
    }))
}

pub(super) async fn get_object_legal_hold(
    gateway: &Gateway,
    request: S3Request<GetObjectLegalHoldInput>,
) -> S3Result<S3Response<GetObjectLegalHoldOutput>> {
    let input = request.input;
    let found = find(gateway, (&input.bucket, &input.key, input.version_id.as_deref())).await?;
    let status = Some(found.hold.ok_or_else(no_lock)?);
    Ok(S3Response::new(GetObjectLegalHoldOutput {
        legal_hold: Some(ObjectLockLegalHold { status }),
    }))
}

async fn find(
    gateway: &Gateway,
    (bucket, key, version): (&str, &str, Option<&str>),
) -> S3Result<LockStatus> {
    if !gateway.is_lockable(bucket).await? {
        return Err(missing_configuration());
    }
    let version = gateway.version(bucket, key, version).await?;
    let found = gateway.files.open_version(bucket, key, version).await;
    let found = found.map_err(|error| from_read(&error, version))?;
    Ok(lock_status(&found.info().attributes))
}

fn no_lock() -> S3Error {
    let mut error = s3_error!(
        NoSuchObjectLockConfiguration,
        "the specified object does not have a ObjectLock configuration"
    );
    error.set_status_code(StatusCode::NOT_FOUND);
    error
}

pub(super) async fn put_object_retention(
    gateway: &Gateway,
    request: S3Request<PutObjectRetentionInput>,
) -> S3Result<S3Response<PutObjectRetentionOutput>> {
    let S3Request { input, extensions, .. } = request;
    let resource = Resource { bucket: &input.bucket, key: Some(&input.key) };
    let bypass = input.bypass_governance_retention.unwrap_or_default()
        && Rights::of(&extensions)?.may(Action::BYPASS_GOVERNANCE, &resource);
    let ObjectLockRetention { mode, retain_until_date } = input.retention.unwrap_or_default();
    let wanted = match (mode, retain_until_date) {
        (Some(mode), Some(until)) => {
            Some(Retention::new(known_mode(mode.as_str())?, future_seconds(&until)?))
        }
        (None, None) => None,
        _ => return Err(s3_error!(MalformedXML, "a retention has a Mode and a RetainUntilDate")),
    };
    let mode = wanted.as_ref().map(|wanted| wanted.mode.name().to_owned());
    let until_s = wanted.as_ref().map(|wanted| wanted.until_s);
    let asked = authz::RequestedLock { mode, until_s, hold: None };
    let path = (input.bucket.as_str(), input.key.as_str(), input.version_id.as_deref());
    gateway.admit_lock(Rights::of(&extensions)?, Action::PUT_RETENTION, path, asked).await?;
    let now = gateway.time().await?.earliest();
    let decide = |attributes: &Attributes| {
        if overrides(attributes, wanted.as_ref(), bypass, now) {
            return Err(s3_error!(AccessDenied, "the object is protected by its retention"));
        }
        Ok(Retention::change_to(wanted.clone()))
    };
    gateway.change_lock(path, decide).await?;
    Ok(S3Response::new(PutObjectRetentionOutput::default()))
}

/// Whether a new retention would do more than prolong the one that is there. Nobody may do that in
/// compliance mode, and in governance mode who asks to bypass it: a change to compliance mode, too,
/// since it cannot be taken back.
fn overrides(attributes: &Attributes, wanted: Option<&Retention>, bypass: bool, now: Time) -> bool {
    let Some(present) = Retention::in_force(attributes, now) else { return false };
    if present.mode == RetentionMode::Governance && bypass {
        return false;
    }
    wanted.is_none_or(|wanted| wanted.until_s < present.until_s || wanted.mode != present.mode)
}

pub(super) async fn put_object_legal_hold(
    gateway: &Gateway,
    request: S3Request<PutObjectLegalHoldInput>,
) -> S3Result<S3Response<PutObjectLegalHoldOutput>> {
    let S3Request { input, extensions, .. } = request;
    let status = input.legal_hold.and_then(|hold| hold.status);
    let status = status.ok_or_else(|| s3_error!(MalformedXML, "a legal hold has a Status"))?;
    let hold = known_hold(&status)?;
    let decide = |_: &Attributes| Ok(LegalHold::change_to(Some(hold)));
    let path = (input.bucket.as_str(), input.key.as_str(), input.version_id.as_deref());
    let asked = authz::RequestedLock { hold: Some(hold.name().to_owned()), ..Default::default() };
    gateway.admit_lock(Rights::of(&extensions)?, Action::PUT_LEGAL_HOLD, path, asked).await?;
    gateway.change_lock(path, decide).await?;
    Ok(S3Response::new(PutObjectLegalHoldOutput::default()))
}
