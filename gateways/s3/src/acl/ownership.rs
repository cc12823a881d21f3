//! The owners of a bucket and its objects, and their ACLs.

use bytes::Bytes;
use onefold_authz::s3::acl::Grants;
use onefold_files::attributes::Value;
use onefold_files::{Attributes, Setting};
use s3s::{S3Result, s3_error};
use serde::de::DeserializeOwned;

use super::{Account, PublicAccess};
use crate::fields::{ObjectAcl, ObjectOwner};
use crate::object_ownership::ObjectOwnership;

/// What says besides its policy who may do what with a bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Ownership {
    pub(crate) owner: Account,
    /// `None` where it was removed, which leaves objects to their writers.
    pub(crate) objects: Option<ObjectOwnership>,
    grants: Option<Grants>,
    public: PublicAccess,
}

impl Ownership {
    /// What it is read from, in this order.
    pub(crate) const SETTINGS: [Setting; 4] =
        [Setting::Owner, Setting::Ownership, Setting::Grants, Setting::PublicAccess];

    /// A bucket that is not there, which whoever asks could create.
    pub(crate) fn of_absent_bucket(owner: Account) -> Self {
        let objects = Some(ObjectOwnership::BucketOwnerEnforced);
        Self { owner, objects, grants: None, public: PublicAccess::default() }
    }

    /// The ownership that a bucket's [`SETTINGS`](Self::SETTINGS) say.
    ///
    /// # Errors
    /// `InternalError` where one is damaged.
    pub(crate) fn read(bucket: &str, settings: &[Option<Bytes>]) -> S3Result<Self> {
        let [owner, objects, grants, public] = settings else {
            return Err(damaged(bucket, "number of settings"));
        };
        let text = |kept: &Bytes| std::str::from_utf8(kept).unwrap_or_default().to_owned();
        let grants = grants.as_ref().map(|kept| Grants::parse(&text(kept)));
        let enforced = Some(ObjectOwnership::BucketOwnerEnforced);
        Ok(Self {
            owner: owner_of(bucket, owner.as_ref())?,
            objects: parse(bucket, objects.as_ref())?.unwrap_or(enforced),
            grants: grants
                .map(|grants| grants.ok_or_else(|| damaged(bucket, "ACL")))
                .transpose()?,
            public: parse(bucket, public.as_ref())?.unwrap_or_default(),
        })
    }

    /// Whether lists count.
    pub(crate) fn has_lists(&self) -> bool {
        self.objects != Some(ObjectOwnership::BucketOwnerEnforced)
    }

    pub(crate) fn public(&self) -> PublicAccess {
        self.public
    }

    /// The list of the bucket, as far as it counts.
    pub(crate) fn grants(&self) -> Grants {
        self.in_force(self.grants.clone(), &self.owner)
    }

    /// Whose an object with these attributes is.
    pub(crate) fn owner_of(&self, object: &Attributes) -> Account {
        let named = ObjectOwner::of(object).filter(|_| self.has_lists());
        named.map_or_else(|| self.owner.clone(), |owner| owner.0)
    }

    /// Its list, as far as it counts.
    pub(crate) fn grants_of(&self, object: &Attributes) -> Grants {
        let kept = ObjectAcl::of(object).map(|acl| acl.0);
        self.in_force(kept, &self.owner_of(object))
    }

    fn in_force(&self, kept: Option<Grants>, owner: &Account) -> Grants {
        match kept.filter(|_| self.has_lists()) {
            None => Grants::of_owner(owner),
            Some(grants) if self.public.ignores_lists() => grants.without_public(),
            Some(grants) => grants,
        }
    }
}

/// The account that a bucket's [`Setting::Owner`] names.
///
/// # Errors
/// `InternalError` where it is damaged.
pub(crate) fn owner_of(bucket: &str, kept: Option<&Bytes>) -> S3Result<Account> {
    let Some(kept) = kept else { return Ok(Account::default()) };
    let name = std::str::from_utf8(kept).unwrap_or_default();
    Account::named(name).map_err(|_| damaged(bucket, "owner"))
}

fn parse<T: DeserializeOwned>(bucket: &str, kept: Option<&Bytes>) -> S3Result<Option<T>> {
    let parsed = kept.map(|kept| serde_json::from_slice(kept)).transpose();
    parsed.map_err(|error| damaged(bucket, &error.to_string()))
}

fn damaged(bucket: &str, what: &str) -> s3s::S3Error {
    tracing::warn!(bucket, what, "a setting of a bucket is damaged");
    s3_error!(InternalError, "the bucket's {what} is damaged; set it again")
}
