//! The rules for buckets and objects, at whichever port they are asked for: how policies and ACLs combine
//! ("How Amazon S3 authorizes a request", S3 user guide).
//!
//! Within its own account, an access key without a policy may do whatever the bucket's policy does not deny; a key
//! with one, or a user, needs a permission from one of the two. For what another account owns, that account also has
//! to let the key's account in, by the bucket's policy or by an ACL. An anonymous client needs only that.
//!
//! A temporary key is judged as the key or user that it came from, once each of its session policies has allowed the
//! request.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::grants::RESERVED_NAME;
use crate::iam::acl::{Grants, Permission};
pub use crate::iam::{
    Account, Action, Attributes, InvalidAccount, Level, Policy, PolicyError, PolicyWithoutUser,
    Purpose, RequestedLock, Resource, Tags, acl, check_key_policy, minio, without_user,
};
use crate::iam::{FIRST_ACCOUNT, Facts, Verdict};
use crate::{Basis, Decision, Permissions, Source};

/// Who sent a request to the S3 API. The default is an anonymous client.
#[derive(Clone, Debug, Default)]
pub struct Requester {
    /// The access key, or the name of its user; `None` for an anonymous client.
    pub access_key: Option<String>,
    /// The key's account; `None` for an anonymous client.
    pub account: Option<Account>,
    /// How the key was shown, as `s3:authType` names it.
    pub auth_type: Option<&'static str>,
    /// Whether it signed with Signature Version 2, for `s3:signatureversion`.
    pub is_signature_v2: bool,
    /// When a presigned URL or a form was signed, in seconds since 1970, if it says so.
    pub signed_at_s: Option<u64>,
    /// What the key may do, where that is not everything. For a user's key it only narrows.
    pub policy: Option<Arc<Policy>>,
    /// The permissions of the key's user.
    pub user: Option<Arc<Permissions>>,
    /// The policies of a temporary key. What one of them does not allow, nothing else can.
    pub session_policies: Vec<Arc<Policy>>,
}

impl Requester {
    /// Whether any policy of its own binds it.
    pub fn has_policies(&self) -> bool {
        self.policies().next().is_some()
    }

    /// Whether a policy of the key or of its user has a condition on tags.
    pub fn tests_tags(&self) -> bool {
        self.policies().any(Policy::tests_tags)
    }

    /// Whether a policy of the key or of its user has a condition on this key, given in lower case.
    pub fn tests_key(&self, key: &str) -> bool {
        self.policies().any(|policy| policy.tests_key(key))
    }

    /// Whether its own policies allow the action on anything. This decides nothing: it is for menus.
    pub fn might(&self, action: Action) -> bool {
        self.policies().all(|policy| policy.allows_somewhere(action))
    }

    fn policies(&self) -> impl Iterator<Item = &Policy> {
        let of_key = self.policy.iter().chain(&self.session_policies).map(Arc::as_ref);
        of_key.chain(self.user.as_ref().map(|user| &user.policy))
    }

    /// The holder of a key of this user that has no policy of its own.
    pub fn of_user(user: Arc<Permissions>) -> Self {
        let (access_key, account) = (Some(user.name.clone()), Some(Account::default()));
        Self { access_key, account, user: Some(user), ..Self::default() }
    }
}

/// The rules of one bucket.
#[derive(Clone, Debug)]
pub struct Bucket {
    /// The account that owns it.
    pub owner: Account,
    /// Its ACL, as far as that is in force.
    pub acl: Grants,
    /// Its policy.
    pub policy: Option<Policy>,
    /// `RestrictPublicBuckets`: a public policy counts only for the bucket's own account.
    pub restricts_public: bool,
}

/// What is known of the object that a request is about.
#[derive(Clone, Copy, Debug)]
pub enum Object<'a> {
    /// It was not looked up, so no ACL can allow anything on it.
    Unknown,
    /// There is none of that key.
    Absent,
    /// It exists.
    Present {
        /// The account that owns it.
        owner: &'a Account,
        /// Its ACL, as far as that is in force.
        acl: &'a Grants,
    },
}

/// What a decision on a bucket or an object depends on.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a> {
    /// What conditions of policies can ask about the request.
    pub attributes: &'a Attributes,
    /// The bucket.
    pub bucket: &'a Bucket,
    /// The object.
    pub object: Object<'a>,
    /// Whether the request creates the object, whose own ACL then has no say.
    pub creates_object: bool,
}

impl<'a> Context<'a> {
    /// The context of a request that the bucket's rules alone decide.
    pub fn new(attributes: &'a Attributes, bucket: &'a Bucket) -> Self {
        Self { attributes, bucket, object: Object::Unknown, creates_object: false }
    }
}

/// A client of the S3 API, or a user at another port.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Signer<'a> {
    /// The account, and the access key or the user's name.
    key: Option<(&'a Account, &'a str)>,
    auth_type: Option<&'static str>,
    is_signature_v2: bool,
    policy: Option<&'a Policy>,
    user: Option<&'a Permissions>,
    session_policies: &'a [Arc<Policy>],
}

impl<'a> From<&'a Requester> for Signer<'a> {
    fn from(requester: &'a Requester) -> Self {
        Self {
            key: requester.account.as_ref().zip(requester.access_key.as_deref()),
            auth_type: requester.auth_type,
            is_signature_v2: requester.is_signature_v2,
            policy: requester.policy.as_deref(),
            user: requester.user.as_deref(),
            session_policies: &requester.session_policies,
        }
    }
}

impl<'a> From<&'a Permissions> for Signer<'a> {
    fn from(user: &'a Permissions) -> Self {
        let key = Some((&FIRST_ACCOUNT, user.name.as_str()));
        Self {
            key,
            auth_type: None,
            is_signature_v2: false,
            policy: None,
            user: Some(user),
            session_policies: &[],
        }
    }
}

impl<'a> Signer<'a> {
    /// Whether a bucket is in its list of buckets.
    pub(crate) fn sees(&self, bucket: &str) -> bool {
        self.user.map_or(bucket != RESERVED_NAME, |user| user.policy.mentions(bucket))
            && self.policy.is_none_or(|policy| policy.lists(bucket))
            && self.session_policies.iter().all(|policy| policy.lists(bucket))
    }

    fn account(&self) -> Option<&'a Account> {
        self.key.map(|(account, _)| account)
    }
}

/// Why the policies do not allow something.
struct Refusal<'a> {
    why: &'static str,
    source: Option<&'a Source>,
    acl: AclScope<'a>,
}

/// Which grants of an ACL can still allow what the policies do not.
#[derive(Clone, Copy)]
enum AclScope<'a> {
    Nothing,
    /// Those to everybody.
    Public,
    /// Also those to this account, and to all who have a key.
    Account(&'a Account),
}

impl AclScope<'_> {
    fn allows(self, acl: &Grants, permission: Permission) -> bool {
        match self {
            Self::Nothing => false,
            Self::Public => acl.allow(None, permission),
            Self::Account(account) => acl.allow(Some(account), permission),
        }
    }
}

/// Decides an action on a bucket or an object; with `is_prefix`, on every key that begins with that of `resource`.
pub(crate) fn decide<'a>(
    signer: Signer<'a>,
    action: Action,
    resource: Resource<'_>,
    is_prefix: bool,
    context: &Context<'_>,
) -> Decision<'a> {
    let Context { bucket, object, creates_object, .. } = *context;
    let object = if is_prefix { Object::Unknown } else { object };
    let permission = action.permission_for(creates_object && resource.key.is_some());
    let owner = match (permission, object) {
        (Some((Level::Object, _)), Object::Present { owner, .. }) => owner,
        _ => &bucket.owner,
    };
    let Refusal { why, source, acl: scope } =
        match combine_policies(signer, action, (resource, is_prefix), owner, context) {
            Ok(basis) => return Decision::Allow(basis),
            Err(refusal) => refusal,
        };
    let is_in_acl = match (permission, resource.key, object) {
        (Some((Level::Bucket, asked)), None, _)
        | (Some((Level::Bucket, asked)), _, Object::Absent) => scope.allows(&bucket.acl, asked),
        // Whoever may only write into a bucket does not touch what others wrote.
        (Some((Level::Bucket, asked)), Some(_), Object::Present { owner, .. }) => {
            scope.allows(&bucket.acl, asked) && signer.account() == Some(owner)
        }
        (Some((Level::Object, asked)), Some(_), Object::Present { acl, .. }) => {
            scope.allows(acl, asked)
        }
        _ => false,
    };
    if is_in_acl {
        return Decision::Allow(Basis::Rule("an ACL"));
    }
    let (name, arn, star) = (action.name(), resource.arn(), if is_prefix { "*" } else { "" });
    Decision::Deny { reason: format!("s3:{name} on {arn}{star}: {why}"), source }
}

/// Whether a statement of any policy denies an action, or with `is_prefix` may deny it on some key.
pub(crate) fn has_denial(
    signer: Signer<'_>,
    action: Action,
    resource: Resource<'_>,
    is_prefix: bool,
    Context { attributes, bucket, .. }: &Context<'_>,
) -> bool {
    let Signer { key, auth_type, is_signature_v2, policy, user, session_policies } = signer;
    let facts =
        Facts { requester: key, owner: &bucket.owner, auth_type, is_signature_v2, attributes };
    let denies = |policy: &Policy| {
        let (verdict, _) = if is_prefix {
            policy.judge_below(action, &resource, &facts)
        } else {
            policy.judge(action, &resource, &facts)
        };
        verdict == Verdict::Denied
    };
    session_policies.iter().any(|policy| denies(policy))
        || policy.is_some_and(denies)
        || user.is_some_and(|user| denies(&user.policy))
        || bucket.policy.as_ref().is_some_and(denies)
}

/// What the policies of key, user and bucket say of an action on something that `owner` owns.
fn combine_policies<'a>(
    signer: Signer<'a>,
    action: Action,
    (resource, is_prefix): (Resource<'_>, bool),
    owner: &Account,
    Context { attributes, bucket, .. }: &Context<'_>,
) -> Result<Basis<'a>, Refusal<'a>> {
    let Signer { key, auth_type, is_signature_v2, policy, user, session_policies } = signer;
    let facts =
        Facts { requester: key, owner: &bucket.owner, auth_type, is_signature_v2, attributes };
    let evaluate = |policy: &Policy| match is_prefix {
        true => policy.judge_below(action, &resource, &facts),
        false => policy.judge(action, &resource, &facts),
    };
    if session_policies.iter().any(|policy| evaluate(policy).0 != Verdict::Allowed) {
        let why = "the session policy of the temporary key does not allow it";
        return Err(Refusal { why, source: None, acl: AclScope::Nothing });
    }
    // The permissions of a user have this rule among their own.
    if user.is_none() && resource.bucket == RESERVED_NAME {
        let why = "this bucket is for administrators only; use a key of one, or `onefold fs`";
        return Err(Refusal { why, source: None, acl: AclScope::Nothing });
    }
    let (account, has_key) = (signer.account(), key.is_some());
    let mut own = match policy {
        Some(policy) => evaluate(policy).0,
        None if has_key => Verdict::Allowed,
        None => Verdict::Silent,
    };
    let mut source = None;
    match user {
        Some(user) if own == Verdict::Allowed => {
            let (verdict, statement) = evaluate(&user.policy);
            (own, source) = (verdict, statement.and_then(|at| user.statement_sources.get(at)));
        }
        Some(_) => own = Verdict::Denied,
        None => {}
    }
    let of_bucket = bucket.policy.as_ref().map_or(Verdict::Silent, |policy| evaluate(policy).0);

    let is_own = account == Some(owner);
    let is_unlimited =
        || has_key && policy.is_none() && user.is_none_or(|it| it.policy.is_unlimited());
    let is_restricted = || {
        bucket.restricts_public
            && account != Some(&bucket.owner)
            && bucket.policy.as_ref().is_some_and(Policy::is_public)
    };
    let refuse = |why: &'static str, acl: AclScope<'a>| Err(Refusal { why, source: None, acl });
    match (own, of_bucket) {
        (Verdict::Denied, _) if user.is_some() => {
            let why = "a policy of the user or of the key denies it";
            Err(Refusal { why, source, acl: AclScope::Nothing })
        }
        (Verdict::Denied, _) => refuse("the policy of the access key denies it", AclScope::Nothing),
        // Otherwise nobody could take back a policy that denies everything.
        (_, Verdict::Denied) if is_own && action.is_on_policy() && is_unlimited() => {
            Ok(Basis::Rule("the rule that a bucket's owner can always change its policy"))
        }
        (_, Verdict::Denied) => refuse("the policy of the bucket denies it", AclScope::Nothing),
        (Verdict::Allowed, _) if is_own => {
            Ok(source.map_or(Basis::Rule("the access key"), Basis::Held))
        }
        _ if is_restricted() => {
            refuse("the bucket's public access block keeps other accounts out", AclScope::Nothing)
        }
        (Verdict::Silent, _) if has_key && !is_own => refuse(
            "it is another account's, and the policy of the access key does not allow it",
            if account == Some(&bucket.owner) { AclScope::Public } else { AclScope::Nothing },
        ),
        // The bucket has no say over what others own in it.
        (_, Verdict::Allowed) if *owner == bucket.owner => {
            Ok(Basis::Rule("the policy of the bucket"))
        }
        _ if !has_key => refuse(
            "the request is not signed, and neither the policy of the bucket nor an ACL allows \
             it to anybody",
            AclScope::Public,
        ),
        (Verdict::Allowed, _) => refuse(
            "it is another account's, and neither the policy of the bucket nor an ACL allows it",
            account.map_or(AclScope::Public, AclScope::Account),
        ),
        _ if user.is_some() => {
            refuse("the user has no grant or policy for it; ask an administrator", AclScope::Public)
        }
        _ => refuse(
            "neither the policy of the access key nor that of the bucket allows it",
            AclScope::Public,
        ),
    }
}
