//! Whether whoever sends a request may do what it asks for.
//!
//! With what is of its own account, an access key without a policy may do whatever the bucket's policy
//! does not deny; a key with one needs a permission from one of the two. What is of another account needs
//! more: that its owner lets the key's account in, by the bucket's policy or by a list. Whoever has no key
//! needs only that.

use std::sync::Arc;

use hyper::http::Extensions;
use hyper::{HeaderMap, Uri};
use onefold_files::{FileReader, FilesError, Setting, VersionedFiles};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};

use super::query::pairs;
use crate::acl::{Account, Grants, Ownership, Permission};
use crate::credentials::Peer;
use crate::errors::from_files;
use crate::gateway::convert::now;
use crate::gateway::versions::from_read;
use crate::policy::{Action, Facts, Level, Needed, Policy, Resource, Verdict};

/// Who sends a request.
#[derive(Clone, Debug, Default)]
pub(crate) struct Requester {
    /// `None` for anybody.
    pub(crate) access_key: Option<String>,
    /// Whose the key is; `None` for anybody.
    pub(crate) account: Option<Account>,
    /// How the key was shown, as `s3:authType` names it.
    pub(crate) auth_type: Option<&'static str>,
    /// What the key may do, where that is not everything.
    pub(crate) policy: Option<Arc<Policy>>,
    /// What the user may do, whose key it is. Then `access_key` is that user's name, and `policy` only narrows.
    pub(crate) of_user: Option<Arc<Policy>>,
}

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

#[derive(Debug)]
struct Known {
    requester: Requester,
    /// Whether there is such a bucket.
    exists: bool,
    /// Whether it encrypts by default.
    encrypts: bool,
    ownership: Ownership,
    /// `None` where neither the key nor the bucket has one.
    policies: Option<Policies>,
    /// The bucket's policy lets anybody in, and only its own account may make use of it.
    is_restricted: bool,
}

#[derive(Debug)]
struct Policies {
    facts: Facts,
    of_bucket: Option<Policy>,
}

/// Why something is not allowed.
struct Refusal {
    why: &'static str,
    /// As whom a list may allow it all the same; `None` if nobody can.
    grantee: Option<Option<Account>>,
}

impl Rights {
    /// Finds out about a bucket with a linearizable read, so that a setting holds at every node from
    /// the moment at which it is acknowledged.
    ///
    /// # Errors
    /// `NoSuchBucket` for those who could not create it; `ServiceUnavailable` where nobody knows.
    pub(crate) async fn load(
        files: &dyn VersionedFiles,
        bucket: &str,
        request: &Request<'_>,
    ) -> S3Result<Self> {
        let Request { requester, peer, headers, uri } = request;
        let mut kept = match settings(files, bucket).await {
            Err(FilesError::NoSuchBucket { .. }) if requester.access_key.is_some() => None,
            kept => kept.map_err(|error| from_files(&error))?,
        };
        let exists = kept.is_some();
        let encrypts = kept.as_mut().and_then(Vec::pop).flatten().is_some();
        let (ownership, policy) = match kept {
            None => {
                (Ownership::of_absent_bucket(requester.account.clone().unwrap_or_default()), None)
            }
            Some(mut kept) => {
                let policy = kept.pop().flatten();
                (Ownership::read(bucket, &kept)?, policy)
            }
        };
        let policy = policy.map(|kept| {
            let text = std::str::from_utf8(&kept).unwrap_or_default();
            Policy::of_bucket(text, bucket).map_err(|error| damaged(bucket, &error))
        });
        let policy = policy.transpose()?;
        let is_restricted = ownership.public().is_restricted()
            && requester.account.as_ref() != Some(&ownership.owner)
            && policy.as_ref().is_some_and(Policy::is_public);
        let policies = (requester.policy.is_some()
            || requester.of_user.is_some()
            || policy.is_some())
        .then(|| {
            let owner = ownership.owner.clone();
            let facts = Facts::new(requester, owner, *peer, now(), headers, pairs(uri));
            Policies { facts, of_bucket: policy }
        });
        let requester = requester.clone();
        Ok(Self(Arc::new(Known {
            requester,
            exists,
            encrypts,
            ownership,
            policies,
            is_restricted,
        })))
    }

    /// Those that the checks behind the signature left with the request.
    ///
    /// # Errors
    /// `AccessDenied` where nothing was checked.
    pub(crate) fn of(extensions: &Extensions) -> S3Result<&Self> {
        extensions.get().ok_or_else(|| s3_error!(AccessDenied, "nobody checked the request"))
    }

    /// Whose key signed the request; `None` if nobody's.
    pub(crate) fn account(&self) -> Option<&Account> {
        self.0.requester.account.as_ref()
    }

    /// Whether the bucket encrypts by default.
    pub(crate) fn encrypts(&self) -> bool {
        self.0.encrypts
    }

    /// Whether a bucket is in the requester's list of them.
    pub(crate) fn sees(&self, bucket: &str) -> bool {
        self.0.requester.of_user.as_ref().is_none_or(|it| it.mentions(bucket))
    }

    /// Requires an action on every key that begins with that of `resource`.
    ///
    /// # Errors
    /// `AccessDenied`, with who does not allow it.
    pub(super) fn require_below(&self, action: Action, resource: &Resource<'_>) -> S3Result<()> {
        let judged = self.combine_verdicts(action, &self.0.ownership.owner, |policy, facts| {
            policy.judge_below(action, resource, facts)
        });
        let key = format!("{}*", resource.key.unwrap_or_default());
        judged
            .map_err(|refusal| refusal.explain(action, &Resource { key: Some(&key), ..*resource }))
    }

    /// Whose the bucket is, and how it treats lists.
    pub(crate) fn ownership(&self) -> &Ownership {
        &self.0.ownership
    }

    /// Compares the bucket's owner with the one that a header names.
    ///
    /// # Errors
    /// `AccessDenied` for another one.
    pub(super) fn expect_owner(&self, headers: &HeaderMap, name: &'static str) -> S3Result<()> {
        let expected = headers.get(name).filter(|_| self.0.exists);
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

    /// An error as whoever may not list the bucket gets it: he does not learn what is not in it.
    pub(crate) fn hide_absence(&self, error: S3Error, bucket: &str) -> S3Error {
        let is_absence = *error.code() == S3ErrorCode::NoSuchKey;
        if !is_absence || self.may(Action::LIST_BUCKET, &Resource { bucket, key: None }) {
            return error;
        }
        s3_error!(AccessDenied, "there is no such object that you may read")
    }

    /// Requires an action that the bucket's owner rules over, whatever the lists of objects say.
    ///
    /// # Errors
    /// `AccessDenied`, with who does not allow it.
    pub(crate) fn require(&self, action: Action, resource: &Resource<'_>) -> S3Result<()> {
        let ownership = &self.0.ownership;
        let Err(refusal) = self.judge(action, resource, &ownership.owner) else { return Ok(()) };
        let permission = match action.permission() {
            Some((Level::Bucket, permission)) if resource.key.is_none() => Some(permission),
            _ => None,
        };
        match permission.is_some_and(|asked| refusal.is_overruled(&ownership.grants(), asked)) {
            true => Ok(()),
            false => Err(refusal.explain(action, resource)),
        }
    }

    /// Requires what a request needs. Where the list of an object has a say, it is opened, and whoever
    /// reads it is to take what this answers: another one may have come in its place.
    ///
    /// # Errors
    /// `AccessDenied`, with who does not allow it; those of the file system.
    pub(crate) async fn admit(
        &self,
        files: &dyn VersionedFiles,
        needed: &Needed,
    ) -> S3Result<Option<FileReader>> {
        let (action, resource) = (needed.action, needed.resource());
        let ownership = &self.0.ownership;
        let permission = match action.permission() {
            _ if needed.is_new => Some((Level::Bucket, Permission::Write)),
            permission => permission,
        };
        let (Some(key), Some((level, permission)), true) =
            (resource.key, permission, ownership.has_lists())
        else {
            return self.require(action, &resource).map(|()| None);
        };
        let found = async || files.open_recent(resource.bucket, key, needed.version).await;
        if level == Level::Bucket {
            let Err(refusal) = self.judge(action, &resource, &ownership.owner) else {
                return Ok(None);
            };
            // Who may only write does not touch what others wrote.
            if refusal.is_overruled(&ownership.grants(), permission)
                && match found().await {
                    Ok(found) => {
                        self.account() == Some(&ownership.owner_of(&found.info().attributes))
                    }
                    Err(error) if is_absence(&error) => true,
                    Err(error) => return Err(from_files(&error)),
                }
            {
                return Ok(None);
            }
            return Err(refusal.explain(action, &resource));
        }
        let found = match found().await {
            Ok(found) => found,
            // Who may list the bucket learns that there is no such object.
            Err(error) => {
                let of_bucket = Resource { key: None, ..resource };
                if is_absence(&error) && !self.may(Action::LIST_BUCKET, &of_bucket) {
                    self.require(action, &resource)?;
                }
                return Err(self.hide_absence(from_read(&error, needed.version), resource.bucket));
            }
        };
        let attributes = &found.info().attributes;
        match self.judge(action, &resource, &ownership.owner_of(attributes)) {
            Err(refusal) if !refusal.is_overruled(&ownership.grants_of(attributes), permission) => {
                Err(refusal.explain(action, &resource))
            }
            _ => Ok(Some(found)),
        }
    }

    /// What the policies say of an action on what an account owns.
    fn judge(
        &self,
        action: Action,
        resource: &Resource<'_>,
        owner: &Account,
    ) -> Result<(), Refusal> {
        self.combine_verdicts(action, owner, |policy, facts| policy.judge(action, resource, facts))
    }

    /// Puts together what each policy `says`.
    fn combine_verdicts(
        &self,
        action: Action,
        owner: &Account,
        says: impl Fn(&Policy, &Facts) -> Verdict,
    ) -> Result<(), Refusal> {
        let Known { requester, ownership, policies, is_restricted, .. } = &*self.0;
        let has_key = requester.access_key.is_some();
        let mut own = if has_key { Verdict::Allowed } else { Verdict::Silent };
        let mut of_bucket = Verdict::Silent;
        if let Some(Policies { facts, of_bucket: policy }) = policies {
            if let Some(policy) = &requester.policy {
                own = says(policy, facts);
            }
            if let Some(policy) = &requester.of_user {
                own = if own == Verdict::Allowed { says(policy, facts) } else { Verdict::Denied };
            }
            if let Some(policy) = policy {
                of_bucket = says(policy, facts);
            }
        }
        let refuse = |why, grantee| Err(Refusal { why, grantee });
        let account = requester.account.as_ref();
        let is_own = account == Some(owner);
        let is_unlimited = has_key
            && requester.policy.is_none()
            && requester.of_user.as_ref().is_none_or(|it| it.is_unlimited());
        match (own, of_bucket) {
            (Verdict::Denied, _) if requester.of_user.is_some() => {
                refuse("a policy of the user or of the key denies it", None)
            }
            (Verdict::Denied, _) => refuse("the policy of the access key denies it", None),
            // Otherwise nobody could take back a policy that denies everything.
            (_, Verdict::Denied) if is_unlimited && is_own && action.is_on_policy() => Ok(()),
            (_, Verdict::Denied) => refuse("the policy of the bucket denies it", None),
            (Verdict::Allowed, _) if is_own => Ok(()),
            _ if *is_restricted => {
                refuse("the bucket's public access block keeps other accounts out", None)
            }
            (Verdict::Silent, _) if has_key && !is_own => refuse(
                "it is another account's, and the policy of the access key does not allow it",
                (account == Some(&ownership.owner)).then_some(None),
            ),
            // Over what others own in it the bucket has no say.
            (_, Verdict::Allowed) if *owner == ownership.owner => Ok(()),
            _ if !has_key => refuse(
                "the request is not signed, and neither the policy of the bucket nor an ACL allows \
                 it to anybody",
                Some(None),
            ),
            (Verdict::Allowed, _) => refuse(
                "it is another account's, and neither the policy of the bucket nor an ACL allows it",
                Some(account.cloned()),
            ),
            _ if requester.of_user.is_some() => {
                refuse("the user has no grant or policy for it; ask an administrator", Some(None))
            }
            _ => refuse(
                "neither the policy of the access key nor that of the bucket allows it",
                Some(None),
            ),
        }
    }
}

impl Refusal {
    /// Whether a list allows what no policy does.
    fn is_overruled(&self, grants: &Grants, permission: Permission) -> bool {
        let grantee = self.grantee.as_ref();
        grantee.is_some_and(|account| grants.allow(account.as_ref(), permission))
    }

    fn explain(&self, action: Action, resource: &Resource<'_>) -> S3Error {
        s3_error!(AccessDenied, "s3:{} on {}: {}", action.name(), resource.arn(), self.why)
    }
}

fn is_absence(error: &FilesError) -> bool {
    use FilesError::{DeleteMarker, NoSuchKey, NoSuchVersion};
    matches!(error, DeleteMarker { .. } | NoSuchKey { .. } | NoSuchVersion { .. })
}

/// What [`Ownership::read`] wants, then policy and encryption; `None` for a request about no bucket.
async fn settings(
    files: &dyn VersionedFiles,
    bucket: &str,
) -> Result<Option<Vec<Option<bytes::Bytes>>>, FilesError> {
    if bucket.is_empty() {
        return Ok(None);
    }
    let mut settings = Ownership::SETTINGS.to_vec();
    settings.extend([Setting::Policy, Setting::Encryption]);
    files.settings(bucket, &settings, None).await.map(Some)
}

fn damaged(bucket: &str, error: &crate::PolicyError) -> S3Error {
    tracing::warn!(bucket, %error, "the policy of a bucket is damaged");
    s3_error!(InternalError, "the policy of the bucket is damaged; set it again")
}
