//! Gathers what a decision on a request needs, and asks `onefold-authz` for it.

use std::sync::{Arc, LazyLock};

use hyper::http::Extensions;
use hyper::{HeaderMap, Uri};
use onefold_authz::s3::{
    self, Attributes, Bucket, Level, Object, Purpose, RequestedLock, Requester,
};
use onefold_authz::{self as authz, Actor, Context, Decision, Denial, decide};
use onefold_files::lock::{HOLD_HEADER, MODE_HEADER, UNTIL_HEADER};
use onefold_files::{FileInfo, FileReader, FilesError, Origin, Setting, VersionedFiles};
use s3s::dto::{Timestamp, TimestampFormat};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};

use super::query::pairs;
use crate::acl::{Account, Ownership};
use crate::convert::{epoch_seconds, now};
use crate::credentials::Peer;
use crate::errors::{from_files, from_read};
use crate::policy::{Action, Needed, Policy, Resource};
use crate::tags::Tags;
use crate::version_ids::{find_version, version_id};

/// What is known of a request before anybody looks at what it wants.
pub(crate) struct Request<'a> {
    pub(crate) requester: Requester,
    pub(crate) peer: Peer,
    pub(crate) headers: &'a HeaderMap,
    pub(crate) uri: &'a Uri,
}

/// The rights of whoever sends a request, with one bucket. Operations find them among its extensions.
#[derive(Clone, Debug)]
pub(crate) struct Rights(Arc<Known>);

#[derive(Clone, Debug)]
struct Known {
    requester: Requester,
    attributes: Attributes,
    /// Whether any policy has a say, so that conditions may look at the attributes.
    has_policies: bool,
    /// What the headers ask for. It counts only for an object that the request makes.
    lock_in_headers: RequestedLock,
    /// The values of [`SETTINGS`], if there is such a bucket.
    settings: Stored,
    /// How it encrypts by default.
    encryption: Option<bytes::Bytes>,
    /// Whether it has lifecycle rules.
    has_lifecycle: bool,
    ownership: Ownership,
    bucket: Bucket,
}

/// The rules of a bucket, for deciding a user's request at another port. An absent bucket has none, and belongs
/// to the users' account.
///
/// # Errors
/// [`Denial::Unavailable`] when they cannot be read now; a denial when they are damaged.
pub async fn bucket_rules(files: &dyn VersionedFiles, bucket: &str) -> Result<Bucket, Denial> {
    let stored = stored_settings(files, (bucket, None), true).await;
    let rules = stored.and_then(|(stored, _)| read_rules(bucket, stored, None, None));
    rules.map(|(_, rules)| rules).map_err(|error| {
        let reason = error.message().unwrap_or_default().to_owned();
        match error.code() {
            S3ErrorCode::ServiceUnavailable | S3ErrorCode::SlowDown => Denial::Unavailable(reason),
            _ => Denial::Denied(reason),
        }
    })
}

/// What [`Ownership::read`] wants, then policy, lifecycle rules and encryption.
pub(super) static SETTINGS: LazyLock<Vec<Setting>> = LazyLock::new(|| {
    [&Ownership::SETTINGS[..], &[Setting::Policy, Setting::Lifecycle, Setting::Encryption]].concat()
});

/// The values of [`SETTINGS`]; `None` where there is no bucket.
type Stored = Option<Vec<Option<bytes::Bytes>>>;

/// A linearizable read, so that a setting holds at every node from the moment at which it is acknowledged.
/// The object of a key comes with it, if there is one.
async fn stored_settings(
    files: &dyn VersionedFiles,
    (bucket, key): (&str, Option<&str>),
    may_be_absent: bool,
) -> S3Result<(Stored, Option<FileReader>)> {
    if bucket.is_empty() {
        return Ok((None, None));
    }
    let read = match key {
        Some(key) => files.settings_and_file(bucket, &SETTINGS, key).await,
        None => files.settings(bucket, &SETTINGS, None).await.map(|stored| (stored, None)),
    };
    match read {
        Ok((stored, object)) => Ok((Some(stored), object)),
        Err(FilesError::NoSuchBucket { .. }) if may_be_absent => Ok((None, None)),
        Err(error) => Err(from_files(&error)),
    }
}

const DENY_ALL: &str =
    r#"{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"*"}}"#;

/// An absent bucket counts as that of `requester`, who could create it.
fn read_rules(
    bucket: &str,
    stored: Stored,
    requester: Option<&Account>,
    uri: Option<&Uri>,
) -> S3Result<(Ownership, Bucket)> {
    let (ownership, policy) = match stored {
        None => (Ownership::of_absent_bucket(requester.cloned().unwrap_or_default()), None),
        Some(mut stored) => {
            stored.truncate(Ownership::SETTINGS.len() + 1);
            let policy = stored.pop().flatten();
            (Ownership::read(bucket, &stored)?, policy)
        }
    };
    let policy = policy.map(|stored| {
        let text = std::str::from_utf8(&stored).unwrap_or_default();
        let mut policy = Policy::of_bucket(text, bucket);
        // No policy can keep the bucket's owner from replacing it, so neither does a damaged one.
        if policy.is_err() && uri.into_iter().flat_map(pairs).any(|(name, _)| name == "policy") {
            policy = Policy::of_bucket(DENY_ALL, bucket);
        }
        policy.map_err(|error| damaged(bucket, &error))
    });
    let rules = Bucket {
        owner: ownership.owner.clone(),
        acl: ownership.grants(),
        policy: policy.transpose()?,
        restricts_public: ownership.public().is_restricted(),
    };
    Ok((ownership, rules))
}

impl Rights {
    /// Reads the rules of a bucket.
    ///
    /// # Errors
    /// `NoSuchBucket` for those who could not create it; `ServiceUnavailable` where nobody knows.
    pub(crate) async fn load(
        files: &dyn VersionedFiles,
        bucket: &str,
        request: &Request<'_>,
    ) -> S3Result<Self> {
        Ok(Self::load_with_object(files, (bucket, None), request).await?.0)
    }

    /// The same, and with one read the latest version of a key, if there is one. Nobody is allowed it yet.
    ///
    /// # Errors
    /// As [`load`](Self::load).
    pub(super) async fn load_with_object(
        files: &dyn VersionedFiles,
        (bucket, key): (&str, Option<&str>),
        request: &Request<'_>,
    ) -> S3Result<(Self, Option<FileReader>)> {
        let may_be_absent = request.requester.access_key.is_some();
        let (stored, object) = stored_settings(files, (bucket, key), may_be_absent).await?;
        Ok((Self::from_settings(bucket, stored, request)?, object))
    }

    /// The rights by these settings of a bucket.
    ///
    /// # Errors
    /// When a setting is damaged, or the request's tags are malformed.
    pub(super) fn from_settings(
        bucket: &str,
        stored: Stored,
        request: &Request<'_>,
    ) -> S3Result<Self> {
        let Request { requester, peer, headers, uri } = request;
        let settings = stored.clone();
        let mut from_last = stored.iter().flatten().rev();
        let encryption = from_last.next().cloned().flatten();
        let has_lifecycle = from_last.next().is_some_and(Option::is_some);
        let (ownership, bucket) =
            read_rules(bucket, stored, requester.account.as_ref(), Some(uri))?;
        let mut attributes = Attributes::new(peer.address, peer.is_encrypted, now().0 / 1000);
        // Only conditions of policies look at these.
        let has_policies = requester.has_policies() || bucket.policy.is_some();
        let mut lock_in_headers = RequestedLock::default();
        if has_policies {
            let header =
                |name: &'static str| Some((name, headers.get(name)?.to_str().ok()?.to_owned()));
            attributes.headers = Attributes::header_names().filter_map(header).collect();
            attributes.query = pairs(uri);
            attributes.signature_age_ms = signature_age_ms(requester);
            lock_in_headers = requested_lock(headers);
        }
        if requester.tests_tags() || bucket.policy.as_ref().is_some_and(Policy::tests_tags) {
            attributes.tags =
                Some(s3::Tags { requested: Tags::of_request(headers)?.0, existing: Vec::new() });
        }
        let requester = requester.clone();
        let known = Known {
            requester,
            attributes,
            has_policies,
            lock_in_headers,
            settings,
            encryption,
            has_lifecycle,
            ownership,
            bucket,
        };
        Ok(Self(Arc::new(known)))
    }

    /// What they were made from, if there is such a bucket.
    pub(super) fn settings(&self) -> Option<&[Option<bytes::Bytes>]> {
        self.0.settings.as_deref()
    }

    /// Whether the decision on a write can depend on the tags or the owner of the object that it replaces.
    pub(super) fn may_look_at_objects(&self) -> bool {
        let Known { attributes, ownership, .. } = &*self.0;
        let is_owner = self.account() == Some(&ownership.owner) && !self.has_policies();
        attributes.tags.is_some() || ownership.has_lists() && !is_owner
    }

    /// Those that the checks behind the signature left with the request.
    ///
    /// # Errors
    /// `AccessDenied` where nothing was checked.
    pub(crate) fn of(extensions: &Extensions) -> S3Result<&Self> {
        extensions.get().ok_or_else(|| s3_error!(AccessDenied, "nobody checked the request"))
    }

    /// The sender, as events name it.
    pub(crate) fn origin(&self) -> Origin {
        let requester = self.0.requester.access_key.as_deref().unwrap_or("Anonymous").to_owned();
        let address = Some(self.0.attributes.address.to_canonical());
        Origin { requester, address, action: None }
    }

    /// The same rights, with more known of tags.
    pub(crate) fn with_tags(&self, learn: impl FnOnce(&mut s3::Tags)) -> Self {
        let mut rights = self.clone();
        if self.0.attributes.tags.is_some() {
            learn(Arc::make_mut(&mut rights.0).attributes.tags.get_or_insert_default());
        }
        rights
    }

    /// The same rights, with more known of the request.
    pub(crate) fn knowing(&self, learn: impl FnOnce(&mut Attributes)) -> Self {
        let mut rights = self.clone();
        if self.0.has_policies {
            learn(&mut Arc::make_mut(&mut rights.0).attributes);
        }
        rights
    }

    /// The same rights, as if the headers asked for this lock.
    pub(super) fn with_lock(mut self, lock: RequestedLock) -> Self {
        Arc::make_mut(&mut self.0).lock_in_headers = lock;
        self
    }

    /// Whether the requester may list what begins with this key.
    fn may_list(&self, (bucket, key): (&str, &str), purpose: Option<Purpose>) -> bool {
        let rights = self.knowing(|attributes| {
            attributes.query = vec![("prefix".to_owned(), key.to_owned())];
            attributes.purpose = purpose;
        });
        rights.may(Action::LIST_BUCKET, &Resource { bucket, key: None })
    }

    /// Whose key signed the request; `None` if nobody's.
    pub(crate) fn account(&self) -> Option<&Account> {
        self.0.requester.account.as_ref()
    }

    /// The bucket's encryption setting, if it encrypts by default.
    pub(crate) fn default_encryption(&self) -> Option<&[u8]> {
        self.0.encryption.as_deref()
    }

    /// Whether any policy has a say.
    pub(super) fn has_policies(&self) -> bool {
        self.0.has_policies
    }

    /// Whether there is such a bucket.
    pub(crate) fn exists(&self) -> bool {
        self.0.settings.is_some()
    }

    /// Whether the bucket has lifecycle rules.
    pub(crate) fn has_lifecycle(&self) -> bool {
        self.0.has_lifecycle
    }

    /// Whether a bucket is in the requester's list of them.
    pub(crate) fn sees(&self, bucket: &str) -> bool {
        let (actor, bucket) = (Actor::S3Client(&self.0.requester), authz::Resource::Bucket(bucket));
        decide(actor, authz::Action::Monitor, bucket, &Context::default()).is_allowed()
    }

    /// Whose the bucket is, and how it treats lists.
    pub(crate) fn ownership(&self) -> &Ownership {
        &self.0.ownership
    }

    /// Compares the bucket's owner with the one that a header names.
    ///
    /// # Errors
    /// `AccessDenied` for another one.
    pub(crate) fn expect_owner(&self, headers: &HeaderMap, name: &'static str) -> S3Result<()> {
        let expected = headers.get(name).filter(|_| self.0.settings.is_some());
        let Some(expected) = expected.map(|value| value.to_str().unwrap_or("?").trim()) else {
            return Ok(());
        };
        match self.ownership().owner.has_name_or_id(expected) {
            true => Ok(()),
            false => Err(s3_error!(AccessDenied, "{name}: the bucket is not owned by {expected}")),
        }
    }

    /// Whether an action is allowed, on the bucket or on one of its objects.
    pub(crate) fn may(&self, action: Action, resource: &Resource<'_>) -> bool {
        self.require(action, resource).is_ok()
    }

    /// Whether an action is allowed on an object that is at hand, whose ACL and tags may have a say.
    pub(crate) fn may_on_object(
        &self,
        action: Action,
        (bucket, key): (&str, &str),
        info: &FileInfo,
    ) -> bool {
        let Ok(existing) = Tags::of_object(&info.attributes) else { return false };
        let ownership = self.ownership();
        let owner = &ownership.owner_of(&info.attributes);
        let acl = &ownership.grants_of(&info.attributes);
        let object =
            if ownership.has_lists() { Object::Present { owner, acl } } else { Object::Unknown };
        let rights = self.with_tags(|tags| tags.existing = existing.0);
        rights.decide(action, &Resource { bucket, key: Some(key) }, object, false).is_ok()
    }

    /// Whether a policy denies an action on an object that is at hand. That is more than not allowing it.
    pub(crate) fn forbids(
        &self,
        action: Action,
        (bucket, key): (&str, &str),
        info: &FileInfo,
    ) -> bool {
        if !self.0.has_policies {
            return false;
        }
        let Ok(existing) = Tags::of_object(&info.attributes) else { return true };
        let rights = self.with_tags(|tags| tags.existing = existing.0);
        let Known { requester, attributes, bucket: rules, .. } = &*rights.0;
        let context =
            Context { s3: Some(s3::Context::new(attributes, rules)), ..Context::default() };
        let resource = authz::Resource::File { bucket, key };
        authz::forbids(Actor::S3Client(requester), action, resource, &context)
    }

    /// The error for a requester who may read this key. Only one who may also list it learns that it is missing.
    pub(super) fn hide_absence(&self, error: S3Error, path: (&str, &str)) -> S3Error {
        let is_absence = *error.code() == S3ErrorCode::NoSuchKey;
        if !is_absence || self.may_list(path, Some(Purpose::MissingKey)) {
            return error;
        }
        s3_error!(AccessDenied, "there is no such object that you may read")
    }

    /// Requires an action that the bucket's owner rules over, whatever the ACLs of objects say.
    fn require(&self, action: Action, resource: &Resource<'_>) -> S3Result<()> {
        self.decide(action, resource, Object::Unknown, false)
    }

    fn decide(
        &self,
        action: Action,
        &Resource { bucket, key }: &Resource<'_>,
        object: Object<'_>,
        creates_object: bool,
    ) -> S3Result<()> {
        let Known { requester, attributes, bucket: rules, .. } = &*self.0;
        let resource = key
            .map_or(authz::Resource::Bucket(bucket), |key| authz::Resource::File { bucket, key });
        let s3 = Some(s3::Context { attributes, bucket: rules, object, creates_object });
        let context = Context { s3, ..Context::default() };
        match decide(Actor::S3Client(requester), authz::Action::S3(action), resource, &context) {
            Decision::Allow(_) => Ok(()),
            Decision::Deny { reason, .. } => Err(s3_error!(AccessDenied, "{reason}")),
        }
    }

    /// Requires what a request needs. Where ACL or tags of an object have a say, the object is opened, and whoever
    /// reads it must use the reader that this returns: another object may have taken its key since.
    ///
    /// # Errors
    /// `AccessDenied`, with who does not allow it; those of the file system.
    pub(crate) async fn admit(
        &self,
        files: &dyn VersionedFiles,
        needed: &Needed,
    ) -> S3Result<Option<FileReader>> {
        let shown_id = self.shown_version_id(files, needed).await?;
        if !needed.is_new && shown_id.is_none() {
            return self.admit_as_known(files, needed).await;
        }
        let rights = self.knowing(|attributes| {
            if needed.is_new {
                attributes.lock = self.0.lock_in_headers.clone();
                attributes.purpose = Some(Purpose::NewObject);
            }
            if let Some(id) = shown_id {
                attributes.query.insert(0, ("versionId".to_owned(), id));
            }
        });
        rights.admit_as_known(files, needed).await
    }

    /// What `s3:VersionId` is compared with, if a policy has it. A denial of an imported version must not be
    /// escaped by naming its other id.
    async fn shown_version_id(
        &self,
        files: &dyn VersionedFiles,
        needed: &Needed,
    ) -> S3Result<Option<String>> {
        const KEY: &str = "s3:versionid";
        let (Some(key), Some(id)) = (&needed.key, &needed.version) else { return Ok(None) };
        let of_bucket = self.0.bucket.policy.as_ref();
        if !self.0.requester.tests_key(KEY)
            && !of_bucket.is_some_and(|policy| policy.tests_key(KEY))
        {
            return Ok(None);
        }
        match open(files, needed, key).await {
            Ok(found) => Ok(version_id(key, found.info()).or_else(|| Some(id.clone()))),
            Err(FilesError::DeleteMarker { version, .. }) => Ok(Some(version.to_string())),
            Err(error) if is_absence(&error) => Ok(Some(id.clone())),
            Err(error) => Err(from_files(&error)),
        }
    }

    async fn admit_as_known(
        &self,
        files: &dyn VersionedFiles,
        needed: &Needed,
    ) -> S3Result<Option<FileReader>> {
        let (action, resource, ownership) = (needed.action, needed.resource(), &self.0.ownership);
        let sees_tags =
            self.0.attributes.tags.is_some() && action.sees_existing_tags() && !needed.is_new;
        let level = if sees_tags {
            Some(Level::Object)
        } else {
            action
                .permission_for(needed.is_new)
                .filter(|_| ownership.has_lists())
                .map(|(level, _)| level)
        };
        let (Some(key), Some(level)) = (resource.key, level) else {
            return self.require(action, &resource).map(|()| None);
        };
        let decide_on = |found: &FileReader| -> S3Result<()> {
            let attributes = &found.info().attributes;
            let (owner, acl) = (&ownership.owner_of(attributes), &ownership.grants_of(attributes));
            let object = if ownership.has_lists() {
                Object::Present { owner, acl }
            } else {
                Object::Unknown
            };
            let existing = match Tags::of_object(attributes) {
                Ok(existing) => existing,
                // A policy may deny by one of them.
                Err(damaged) if sees_tags => return Err(damaged),
                Err(_) => Tags::default(),
            };
            let rights = self.with_tags(|tags| tags.existing = existing.0);
            rights.decide(action, &resource, object, needed.is_new)
        };
        if level == Level::Bucket {
            if self.decide(action, &resource, Object::Unknown, needed.is_new).is_ok() {
                return Ok(None);
            }
            // The object is opened only if the bucket's ACL allows the request in the best case.
            self.decide(action, &resource, Object::Absent, needed.is_new)?;
            return match open(files, needed, key).await {
                Ok(found) => decide_on(&found).map(|()| None),
                Err(error) if is_absence(&error) => Ok(None),
                Err(error) => Err(from_files(&error)),
            };
        }
        match open(files, needed, key).await {
            Ok(found) => decide_on(&found).map(|()| Some(found)),
            // Whoever may list the bucket learns that there is no such object.
            Err(error) => {
                let path = (resource.bucket, key);
                if is_absence(&error) && !self.may_list(path, None) {
                    self.require(action, &resource)?;
                }
                let asked = match (&error, &needed.version) {
                    (FilesError::DeleteMarker { version, .. }, Some(_)) => Some(*version),
                    _ => None,
                };
                Err(self.hide_absence(from_read(&error, asked), path))
            }
        }
    }
}

async fn open(
    files: &dyn VersionedFiles,
    needed: &Needed,
    key: &str,
) -> Result<FileReader, FilesError> {
    let version = match &needed.version {
        Some(id) => Some(find_version(files, (&needed.bucket, key), id).await?),
        None => None,
    };
    files.open_recent(&needed.bucket, key, version).await
}

/// Version 2 does not say when a URL or a form was signed, so it counts as older than any bound.
fn signature_age_ms(requester: &Requester) -> Option<u64> {
    if requester.is_signature_v2 && requester.auth_type != Some("REST-HEADER") {
        return Some(u64::MAX);
    }
    Some(now().0.saturating_sub(requester.signed_at_s?.saturating_mul(1000)))
}

/// What is malformed here makes the operation refuse the request.
fn requested_lock(headers: &HeaderMap) -> RequestedLock {
    let header = |name: &str| headers.get(name)?.to_str().ok();
    let until = header(UNTIL_HEADER).map(|text| Timestamp::parse(TimestampFormat::DateTime, text));
    RequestedLock {
        mode: header(MODE_HEADER).map(str::to_owned),
        until_s: until.and_then(|until| epoch_seconds(&until.ok()?).ok()),
        hold: header(HOLD_HEADER).map(str::to_owned),
    }
}

fn is_absence(error: &FilesError) -> bool {
    use FilesError::{DeleteMarker, NoSuchKey, NoSuchVersion};
    matches!(error, DeleteMarker { .. } | NoSuchKey { .. } | NoSuchVersion { .. })
}

fn damaged(bucket: &str, error: &crate::PolicyError) -> S3Error {
    tracing::warn!(bucket, %error, "the policy of a bucket is damaged");
    s3_error!(InternalError, "the policy of the bucket is damaged; set it again")
}
