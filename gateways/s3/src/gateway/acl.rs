//! Access control lists and object ownership: set and shown here, applied by [`crate::access`].

use bytes::Bytes;
use hyper::http::Extensions;
use hyper::{HeaderMap, StatusCode};
use onefold_files::Attributes;
use onefold_files::Setting;
use onefold_files::attributes::Value;
use s3s::dto::*;
use s3s::{S3Error, S3Request, S3Response, S3Result, s3_error};

use super::Gateway;
use crate::access::{Opened, Rights};
use crate::acl::{Account, Directory, Grants, Ownership, RequestedAcl, ToOwner, document};
use crate::errors::{custom, from_files, from_read};
use crate::fields::{ObjectAcl, ObjectOwner};
use crate::object_ownership::ObjectOwnership;
use crate::settings;

const OWNERSHIP_HEADER: &str = "x-amz-object-ownership";

/// The answer to a list that asks for something where lists do not count.
fn not_supported() -> S3Error {
    s3_error!(
        AccessControlListNotSupported,
        "the bucket does not allow ACLs: send none and let a bucket policy say who may read, or allow \
         them by setting the bucket's object ownership to ObjectWriter"
    )
}

fn not_with_enforced() -> S3Error {
    s3_error!(
        InvalidBucketAclWithObjectOwnership,
        "a bucket cannot have an ACL that lets others in while its object ownership is \
         BucketOwnerEnforced; ask for ObjectWriter with it"
    )
}

impl Gateway {
    /// Whose a bucket is, and what its list says, as it is now.
    pub(super) async fn ownership(&self, bucket: &str) -> S3Result<Ownership> {
        let kept = self.files.settings(bucket, &Ownership::SETTINGS, None).await;
        Ownership::read(bucket, &kept.map_err(|error| from_files(&error))?)
    }

    /// Whether a bucket is of the account that sends a request.
    pub(super) async fn is_own(&self, extensions: &Extensions, bucket: &str) -> S3Result<bool> {
        let account = Rights::of(extensions)?.account();
        Ok(account == Some(&self.ownership(bucket).await?.owner))
    }

    /// The list that is asked for, for something of an account in a bucket.
    async fn grants(
        &self,
        asked: RequestedAcl,
        owner: &Account,
        ownership: &Ownership,
    ) -> S3Result<Grants> {
        let credentials = &*self.credentials;
        let directory = Directory { credentials, owner, bucket_owner: &ownership.owner };
        let grants = asked.resolve(&directory).await?;
        if grants.are_public() && ownership.public().blocks_lists() {
            return Err(s3_error!(
                AccessDenied,
                "the ACL lets anybody in, which the bucket's public access block prevents"
            ));
        }
        Ok(grants)
    }

    /// The headers by which an object that is to be stored keeps whose it is and what its list says.
    ///
    /// # Errors
    /// `AccessControlListNotSupported` where lists do not count; `InvalidArgument` and others for what is
    /// no list.
    pub(super) async fn store_ownership(
        &self,
        extensions: &Extensions,
        bucket: &str,
        headers: &HeaderMap,
        attributes: &mut Attributes,
    ) -> S3Result<()> {
        let rights = Rights::of(extensions)?;
        let Some(asked) = RequestedAcl::from_headers(headers)? else {
            let writer = rights.account().filter(|_| rights.ownership().has_lists());
            let writer = writer.filter(|writer| **writer != rights.ownership().owner);
            ObjectOwner::replace(writer.cloned().map(ObjectOwner), attributes);
            return Ok(());
        };
        let ownership = self.ownership(bucket).await?;
        if !ownership.has_lists() {
            return asked.is_owner_only(&ownership.owner).then_some(()).ok_or_else(not_supported);
        }
        if asked.is_for_buckets() {
            return Err(s3_error!(InvalidArgument, "objects cannot have this ACL"));
        }
        let is_given = ownership.objects == Some(ObjectOwnership::BucketOwnerPreferred)
            && asked.is_for_bucket_owner();
        let owner = rights.account().filter(|_| !is_given).unwrap_or(&ownership.owner);
        let grants = self.grants(asked, owner, &ownership).await?;
        if *owner != ownership.owner {
            ObjectOwner(owner.clone()).store(attributes);
        }
        ObjectAcl::replace(ObjectAcl::new(grants, owner), attributes);
        Ok(())
    }

    /// The settings that a bucket has from its beginning: whose it is, and how it treats lists.
    ///
    /// # Errors
    /// `InvalidBucketAclWithObjectOwnership` for a list where lists do not count.
    pub(super) async fn ownership_settings(
        &self,
        extensions: &Extensions,
        headers: &HeaderMap,
    ) -> S3Result<Vec<(Setting, Bytes)>> {
        let owner = Rights::of(extensions)?.account().cloned().unwrap_or_default();
        let mut ownership = Ownership::of_absent_bucket(owner);
        ownership.objects = Some(match headers.get(OWNERSHIP_HEADER) {
            Some(name) => ObjectOwnership::named(name.to_str().unwrap_or("?"))
                .map_err(|error| s3_error!(InvalidArgument, "{error}"))?,
            None => {
                let usual = self.credentials.object_ownership().await;
                usual.map_err(|error| s3_error!(ServiceUnavailable, "{error}"))?
            }
        });
        let mut settings = Vec::new();
        let owner = &ownership.owner;
        if !owner.is_first() {
            settings.push((Setting::Owner, Bytes::from(owner.name().to_owned())));
        }
        if ownership.has_lists() {
            let objects =
                serde_json::to_vec(&ownership.objects).map_err(S3Error::internal_error)?;
            settings.push((Setting::Ownership, objects.into()));
        }
        if let Some(asked) = RequestedAcl::from_headers(headers)? {
            if !ownership.has_lists() && !asked.is_owner_only(owner) {
                return Err(not_with_enforced());
            }
            let grants = self.grants(asked, owner, &ownership).await?;
            if grants != Grants::of_owner(owner) {
                settings.push((Setting::Grants, grants.to_string().into()));
            }
        }
        Ok(settings)
    }
}

/// The list in the headers or in the body of a request that sets one.
fn requested_acl(
    headers: &HeaderMap,
    policy: Option<AccessControlPolicy>,
) -> S3Result<(RequestedAcl, Option<String>)> {
    match (RequestedAcl::from_headers(headers)?, policy) {
        (Some(asked), None) => Ok((asked, None)),
        (None, Some(mut policy)) => {
            let owner = policy.owner.take().and_then(|owner| owner.id);
            Ok((RequestedAcl::from_document(policy)?, owner))
        }
        (Some(_), Some(_)) => {
            Err(s3_error!(UnexpectedContent, "an ACL is either in the headers or in the body"))
        }
        (None, None) => Err(s3_error!(
            MissingSecurityHeader,
            "the request has no ACL: give x-amz-acl, x-amz-grant-… or a document"
        )),
    }
}

/// Nobody gives his things away by a list.
fn check_owner(named: Option<&str>, owner: &Account) -> S3Result<()> {
    match named {
        Some(named) if !owner.has_name_or_id(named) => {
            Err(s3_error!(AccessDenied, "the owner is {}, and stays so", owner.name()))
        }
        _ => Ok(()),
    }
}

pub(super) async fn get_bucket_acl(
    gateway: &Gateway,
    request: S3Request<GetBucketAclInput>,
) -> S3Result<S3Response<GetBucketAclOutput>> {
    let ownership = gateway.ownership(&request.input.bucket).await?;
    Ok(S3Response::new(GetBucketAclOutput {
        grants: Some(document(&ownership.grants())),
        owner: Some(ownership.owner.to_owner()),
    }))
}

pub(super) async fn put_bucket_acl(
    gateway: &Gateway,
    request: S3Request<PutBucketAclInput>,
) -> S3Result<S3Response<PutBucketAclOutput>> {
    let S3Request { input, headers, .. } = request;
    let ownership = gateway.ownership(&input.bucket).await?;
    let (asked, named_owner) = requested_acl(&headers, input.access_control_policy)?;
    let owner = &ownership.owner;
    if !ownership.has_lists() {
        let allowed = asked.is_owner_only(owner).then(PutBucketAclOutput::default);
        return allowed.map(S3Response::new).ok_or_else(not_supported);
    }
    check_owner(named_owner.as_deref(), owner)?;
    let grants = gateway.grants(asked, owner, &ownership).await?;
    let kept = (grants != Grants::of_owner(owner)).then(|| grants.to_string().into());
    let set = gateway.files.set_setting(&input.bucket, Setting::Grants, kept).await;
    set.map_err(|error| from_files(&error))?;
    Ok(S3Response::new(PutBucketAclOutput::default()))
}

pub(super) async fn get_object_acl(
    gateway: &Gateway,
    request: S3Request<GetObjectAclInput>,
) -> S3Result<S3Response<GetObjectAclOutput>> {
    let S3Request { input, extensions, .. } = request;
    let version = gateway.version(&input.bucket, &input.key, input.version_id.as_deref()).await?;
    let path = (input.bucket.as_str(), input.key.as_str());
    let found = Opened::open(&extensions, &*gateway.files, path, version).await;
    let found = found.map_err(|error| from_read(&error, version))?;
    let ownership = gateway.ownership(&input.bucket).await?;
    let attributes = &found.info().attributes;
    Ok(S3Response::new(GetObjectAclOutput {
        grants: Some(document(&ownership.grants_of(attributes))),
        owner: Some(ownership.owner_of(attributes).to_owner()),
        ..GetObjectAclOutput::default()
    }))
}

pub(super) async fn put_object_acl(
    gateway: &Gateway,
    request: S3Request<PutObjectAclInput>,
) -> S3Result<S3Response<PutObjectAclOutput>> {
    let S3Request { input, headers, extensions, .. } = request;
    let version = gateway.version(&input.bucket, &input.key, input.version_id.as_deref()).await?;
    let (bucket, key) = (input.bucket.as_str(), input.key.as_str());
    let found = Opened::open(&extensions, &*gateway.files, (bucket, key), version).await;
    let found = found.map_err(|error| from_read(&error, version))?;
    let ownership = gateway.ownership(bucket).await?;
    let (asked, named_owner) = requested_acl(&headers, input.access_control_policy)?;
    if !ownership.has_lists() {
        let allowed = asked.is_owner_only(&ownership.owner).then(PutObjectAclOutput::default);
        return allowed.map(S3Response::new).ok_or_else(not_supported);
    }
    if asked.is_for_buckets() {
        return Err(s3_error!(InvalidArgument, "objects cannot have this ACL"));
    }
    let attributes = &found.info().attributes;
    let owner = ownership.owner_of(attributes);
    check_owner(named_owner.as_deref(), &owner)?;
    let grants = gateway.grants(asked, &owner, &ownership).await?;
    // Another owner's object may have come in its place.
    let expected = ObjectOwner::as_stored(attributes);
    let changes = ObjectAcl::change_to(ObjectAcl::new(grants, &owner));
    let changed = gateway.files.change_headers(bucket, key, version, expected, changes).await;
    changed.map_err(|error| from_read(&error, version))?;
    Ok(S3Response::new(PutObjectAclOutput::default()))
}

pub(super) async fn get_bucket_ownership_controls(
    gateway: &Gateway,
    request: S3Request<GetBucketOwnershipControlsInput>,
) -> S3Result<S3Response<GetBucketOwnershipControlsOutput>> {
    let ownership = gateway.ownership(&request.input.bucket).await?;
    let objects = ownership.objects.ok_or_else(|| {
        custom(
            "OwnershipControlsNotFoundError",
            StatusCode::NOT_FOUND,
            "the bucket ownership controls were not found",
        )
    })?;
    let object_ownership = s3s::dto::ObjectOwnership::from_static(objects.name());
    let rules = vec![OwnershipControlsRule { object_ownership }];
    Ok(S3Response::new(GetBucketOwnershipControlsOutput {
        ownership_controls: Some(OwnershipControls { rules }),
    }))
}

pub(super) async fn put_bucket_ownership_controls(
    gateway: &Gateway,
    request: S3Request<PutBucketOwnershipControlsInput>,
) -> S3Result<S3Response<PutBucketOwnershipControlsOutput>> {
    let PutBucketOwnershipControlsInput { bucket, ownership_controls, .. } = request.input;
    let [rule] = &ownership_controls.rules[..] else {
        return Err(s3_error!(MalformedXML, "OwnershipControls has one Rule"));
    };
    let objects = ObjectOwnership::named(rule.object_ownership.as_str())
        .map_err(|error| s3_error!(MalformedXML, "{error}"))?;
    let is_default = objects == ObjectOwnership::BucketOwnerEnforced;
    if is_default {
        let ownership = gateway.ownership(&bucket).await?;
        if ownership.grants() != Grants::of_owner(&ownership.owner) {
            return Err(not_with_enforced());
        }
    }
    let kept = (!is_default).then_some(&objects);
    settings::store(&*gateway.files, &bucket, Setting::Ownership, kept).await?;
    Ok(S3Response::new(PutBucketOwnershipControlsOutput::default()))
}

pub(super) async fn delete_bucket_ownership_controls(
    gateway: &Gateway,
    request: S3Request<DeleteBucketOwnershipControlsInput>,
) -> S3Result<S3Response<DeleteBucketOwnershipControlsOutput>> {
    let (bucket, setting) = (&request.input.bucket, Setting::Ownership);
    let removed = None::<ObjectOwnership>;
    settings::store(&*gateway.files, bucket, setting, Some(&removed)).await?;
    Ok(S3Response::new(DeleteBucketOwnershipControlsOutput::default()))
}
