//! The ACL that a request asks for, in its headers or its body.

use std::collections::HashMap;

use hyper::HeaderMap;
use s3s::dto::{AccessControlPolicy, Grant, Grantee as GranteeDocument, Type};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};

use super::Account;
use crate::acl::ToOwner;
use crate::credentials::AccessKeys;
use onefold_authz::s3::acl::{GRANTS_MAX, Grantee, Grants, Group, Permission};

const CANNED_HEADER: &str = "x-amz-acl";
/// Headers that grant, each a permission.
const GRANT_HEADERS: [(&str, Permission); 5] = [
    ("x-amz-grant-full-control", Permission::FullControl),
    ("x-amz-grant-read", Permission::Read),
    ("x-amz-grant-read-acp", Permission::ReadList),
    ("x-amz-grant-write", Permission::Write),
    ("x-amz-grant-write-acp", Permission::WriteList),
];

/// A list, before anybody looked whose names are in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RequestedAcl {
    Canned(Canned),
    Grants(Vec<(Named, Permission)>),
}

/// Lists that have a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Canned {
    Private,
    PublicRead,
    PublicReadWrite,
    AuthenticatedRead,
    /// For machine images, which nobody starts here: as private.
    ExecRead,
    BucketOwnerRead,
    BucketOwnerFullControl,
    LogDeliveryWrite,
}

/// A grantee as requests name it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Named {
    Id(String),
    Group(Group),
}

/// The accounts that a list may name.
pub(crate) struct Directory<'a> {
    pub(crate) credentials: &'a dyn AccessKeys,
    /// Of what the list is for.
    pub(crate) owner: &'a Account,
    pub(crate) bucket_owner: &'a Account,
}

impl Canned {
    fn named(name: &str) -> Option<Self> {
        Some(match name {
            "private" => Self::Private,
            "public-read" => Self::PublicRead,
            "public-read-write" => Self::PublicReadWrite,
            "authenticated-read" => Self::AuthenticatedRead,
            "aws-exec-read" => Self::ExecRead,
            "bucket-owner-read" => Self::BucketOwnerRead,
            "bucket-owner-full-control" => Self::BucketOwnerFullControl,
            "log-delivery-write" => Self::LogDeliveryWrite,
            _ => return None,
        })
    }

    fn grants(self, owner: &Account, bucket_owner: &Account) -> Grants {
        use Permission::{FullControl, Read, ReadList, Write};
        let grants = Grants::of_owner(owner);
        let to_bucket_owner = |permission| match owner == bucket_owner {
            true => grants.clone(),
            false => grants.clone().and(Grantee::Account(bucket_owner.clone()), &[permission]),
        };
        match self {
            Self::Private | Self::ExecRead => grants,
            Self::PublicRead => grants.and(Grantee::Group(Group::AllUsers), &[Read]),
            Self::PublicReadWrite => grants.and(Grantee::Group(Group::AllUsers), &[Read, Write]),
            Self::AuthenticatedRead => {
                grants.and(Grantee::Group(Group::AuthenticatedUsers), &[Read])
            }
            Self::BucketOwnerRead => to_bucket_owner(Read),
            Self::BucketOwnerFullControl => to_bucket_owner(FullControl),
            Self::LogDeliveryWrite => {
                grants.and(Grantee::Group(Group::LogDelivery), &[Write, ReadList])
            }
        }
    }
}

impl RequestedAcl {
    /// What the headers ask for; `None` if they say nothing.
    ///
    /// # Errors
    /// `InvalidArgument` for what is no list, `InvalidRequest` for two; those of [`Named`].
    pub(crate) fn from_headers(headers: &HeaderMap) -> S3Result<Option<Self>> {
        let mut grants = Vec::new();
        for (name, permission) in GRANT_HEADERS {
            for value in headers.get_all(name) {
                let value = value.to_str().unwrap_or("?");
                for grantee in value.split(',').map(str::trim).filter(|text| !text.is_empty()) {
                    grants.push((Named::from_header(grantee)?, permission));
                }
            }
        }
        let canned = headers.get(CANNED_HEADER).map(|value| value.to_str().unwrap_or("?").trim());
        let canned = canned.filter(|name| !name.is_empty());
        let Some(name) = canned else {
            return Ok((!grants.is_empty()).then_some(Self::Grants(grants)));
        };
        if !grants.is_empty() {
            return Err(s3_error!(
                InvalidRequest,
                "specifying both canned ACLs and header grants is not allowed"
            ));
        }
        let canned = Canned::named(name);
        let canned =
            canned.ok_or_else(|| s3_error!(InvalidArgument, "there is no ACL {name:?}"))?;
        Ok(Some(Self::Canned(canned)))
    }

    /// What a document asks for.
    ///
    /// # Errors
    /// `MalformedACLError` for what is no list; those of [`Named`].
    pub(crate) fn from_document(policy: AccessControlPolicy) -> S3Result<Self> {
        let grants = policy.grants.unwrap_or_default().into_iter().map(|grant| {
            let permission = grant.permission.as_ref();
            let permission = permission.and_then(|name| Permission::named(name.as_str()));
            let permission = permission.ok_or_else(|| malformed("a grant has no Permission"))?;
            let grantee = grant.grantee.ok_or_else(|| malformed("a grant has no Grantee"))?;
            Ok((Named::from_document(grantee)?, permission))
        });
        Ok(Self::Grants(grants.collect::<S3Result<_>>()?))
    }

    /// Whether it is the list by which the bucket's owner gets everything.
    pub(crate) fn is_for_bucket_owner(&self) -> bool {
        *self == Self::Canned(Canned::BucketOwnerFullControl)
    }

    /// Whether objects have no such list.
    pub(crate) fn is_for_buckets(&self) -> bool {
        *self == Self::Canned(Canned::LogDeliveryWrite)
    }

    /// Whether it may be asked for where lists do not count: it gives everything to the bucket's owner,
    /// and nothing to others.
    pub(crate) fn is_owner_only(&self, bucket_owner: &Account) -> bool {
        match self {
            Self::Canned(canned) => {
                matches!(canned, Canned::Private | Canned::BucketOwnerFullControl)
            }
            Self::Grants(grants) => grants.iter().all(|(named, permission)| {
                let is_owner = matches!(named, Named::Id(id) if bucket_owner.has_name_or_id(id));
                is_owner && *permission == Permission::FullControl
            }),
        }
    }

    /// The list with the accounts that it means.
    ///
    /// # Errors
    /// `InvalidArgument` for an account that does not exist; `MalformedACLError` for too many grants.
    pub(crate) async fn resolve(self, directory: &Directory<'_>) -> S3Result<Grants> {
        let named = match self {
            Self::Canned(canned) => {
                return Ok(canned.grants(directory.owner, directory.bucket_owner));
            }
            Self::Grants(named) => named,
        };
        if named.len() > GRANTS_MAX {
            return Err(malformed("a list has at most 100 grants"));
        }
        let has_ids = named.iter().any(|(named, _)| matches!(named, Named::Id(_)));
        let accounts = if has_ids { directory.accounts().await? } else { HashMap::new() };
        let mut grants = Grants::default();
        for (named, permission) in named {
            let grantee = match named {
                Named::Group(group) => Grantee::Group(group),
                Named::Id(id) => Grantee::Account(accounts.get(&id).cloned().ok_or_else(|| {
                    s3_error!(InvalidArgument, "invalid id: there is no account {id:?}")
                })?),
            };
            let grant = (grantee, permission);
            if !grants.0.contains(&grant) {
                grants.0.push(grant);
            }
        }
        Ok(grants)
    }
}

impl Directory<'_> {
    /// The accounts by name and by canonical id.
    async fn accounts(&self) -> S3Result<HashMap<String, Account>> {
        let known = self.credentials.accounts().await;
        let known = known.map_err(|error| s3_error!(ServiceUnavailable, "{error}"))?;
        let others = [Account::default(), self.owner.clone(), self.bucket_owner.clone()];
        let all = known.into_iter().chain(others);
        let names = |account: Account| {
            [account.name().to_owned(), account.canonical_id()].map(|name| (name, account.clone()))
        };
        Ok(all.flat_map(names).collect())
    }
}

impl Named {
    /// One of a header's: `id="ID"`, `uri="URI"` or `emailAddress="ADDRESS"`.
    fn from_header(text: &str) -> S3Result<Self> {
        let (kind, value) = text.split_once('=').unwrap_or((text, ""));
        let value = value.trim().trim_matches('"');
        match kind.trim() {
            "id" => Ok(Self::Id(value.to_owned())),
            "uri" => Self::group(value),
            "emailAddress" => Err(no_addresses()),
            _ => Err(s3_error!(
                InvalidArgument,
                "the grantee {text:?} is neither id=\"…\" nor uri=\"…\""
            )),
        }
    }

    /// # Errors
    /// `UnresolvableGrantByEmailAddress`, since accounts have no addresses; `InvalidArgument` for a group
    /// that does not exist; `MalformedACLError`.
    fn from_document(grantee: GranteeDocument) -> S3Result<Self> {
        let GranteeDocument { email_address, id, type_, uri, .. } = grantee;
        match type_.as_str() {
            Type::AMAZON_CUSTOMER_BY_EMAIL => return Err(no_addresses()),
            _ if email_address.is_some() => return Err(no_addresses()),
            _ => {}
        }
        match (id, uri) {
            (Some(id), None) => Ok(Self::Id(id)),
            (None, Some(uri)) => Self::group(&uri),
            _ => Err(malformed("a Grantee has either an ID or a URI")),
        }
    }

    fn group(uri: &str) -> S3Result<Self> {
        let group = Group::of_uri(uri).map(Self::Group);
        group.ok_or_else(|| s3_error!(InvalidArgument, "invalid group uri {uri:?}"))
    }
}

fn no_addresses() -> S3Error {
    s3_error!(
        UnresolvableGrantByEmailAddress,
        "accounts have no e-mail addresses here; name the account or its canonical user id"
    )
}

fn malformed(why: &'static str) -> S3Error {
    S3Error::with_message(S3ErrorCode::MalformedACLError, why)
}

/// A list as documents have it.
pub(crate) fn document(grants: &Grants) -> Vec<Grant> {
    let grants = grants.0.iter().map(|(grantee, permission)| {
        let (owner, uri, kind) = match grantee {
            Grantee::Account(account) => (Some(account.to_owner()), None, Type::CANONICAL_USER),
            Grantee::Group(group) => (None, Some(group.uri()), Type::GROUP),
        };
        let (display_name, id) = owner.map_or((None, None), |owner| (owner.display_name, owner.id));
        let type_ = Type::from_static(kind);
        let grantee = GranteeDocument { display_name, email_address: None, id, type_, uri };
        let permission = s3s::dto::Permission::from_static(permission.name());
        Grant { grantee: Some(grantee), permission: Some(permission) }
    });
    grants.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asked(headers: &[(&'static str, &str)]) -> S3Result<Option<RequestedAcl>> {
        let headers = headers.iter().map(|(name, value)| {
            (hyper::header::HeaderName::from_static(name), value.parse().unwrap())
        });
        RequestedAcl::from_headers(&headers.collect())
    }

    #[test]
    fn headers_grant_to_accounts_and_groups() {
        let all = "uri=http://acs.amazonaws.com/groups/global/AllUsers";
        let value = format!("id=\"anna\", {all}");
        let read = Permission::Read;
        let expected =
            vec![(Named::Id("anna".to_owned()), read), (Named::Group(Group::AllUsers), read)];
        assert_eq!(
            asked(&[("x-amz-grant-read", &value)]).unwrap(),
            Some(RequestedAcl::Grants(expected))
        );
        assert_eq!(asked(&[("x-amz-acl", "")]).unwrap(), None);
        for (headers, code) in [
            (&[("x-amz-acl", "public")][..], "InvalidArgument"),
            (&[("x-amz-acl", "private"), ("x-amz-grant-read", all)], "InvalidRequest"),
            (&[("x-amz-grant-read", "anna")], "InvalidArgument"),
            (&[("x-amz-grant-read", "uri=http://example.com")], "InvalidArgument"),
            (&[("x-amz-grant-read", "emailAddress=a@b.c")], "UnresolvableGrantByEmailAddress"),
        ] {
            assert_eq!(asked(headers).unwrap_err().code().as_str(), code, "{headers:?}");
        }
    }

    #[test]
    fn canned_lists_grant_what_their_names_say() {
        let (anna, otto) = (Account::named("anna").unwrap(), Account::named("otto").unwrap());
        for (name, expected) in [
            ("private", ""),
            ("public-read", ",@global/AllUsers=READ"),
            ("public-read-write", ",@global/AllUsers=READ,@global/AllUsers=WRITE"),
            ("authenticated-read", ",@global/AuthenticatedUsers=READ"),
            ("bucket-owner-read", ",otto=READ"),
            ("bucket-owner-full-control", ",otto=FULL_CONTROL"),
            ("log-delivery-write", ",@s3/LogDelivery=WRITE,@s3/LogDelivery=READ_ACP"),
        ] {
            let grants = Canned::named(name).unwrap().grants(&anna, &otto);
            assert_eq!(grants.to_string(), format!("anna=FULL_CONTROL{expected}"), "{name}");
        }
        let own = Canned::BucketOwnerFullControl.grants(&anna, &anna);
        assert_eq!(own, Grants::of_owner(&anna));
    }
}
