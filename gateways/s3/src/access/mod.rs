//! Who may do what, and which headers must not be ignored.
//!
//! After the signature it is checked that it covers what it must, that nobody asks for a guarantee that
//! we would silently not give, and what the policies of the access key and of the bucket say, and the
//! lists of the bucket and its objects.

mod absence;
mod dates;
mod minio;
mod opened;
mod parts;
mod presumed;
pub(crate) mod query;
mod refusals;
mod rights;
pub(crate) mod signature_v2;
mod signed;

use std::sync::Arc;

use async_trait::async_trait;
use hyper::Uri;
use hyper::header::{AUTHORIZATION, HeaderMap};
use onefold_files::VersionedFiles;
use s3s::access::{S3Access, S3AccessContext};
use s3s::auth::Credentials;
use s3s::dto::GetObjectInput;
use s3s::{S3Request, S3Result, s3_error};

use crate::admission::{Ticket, Work};
use crate::credentials::ConnectionAuth;
use crate::errors;
use crate::policy::{Needed, Resource, needed};
use crate::verified::Verified;

pub(crate) use absence::{SoughtObject, hide_missing_target};
pub(crate) use dates::{check_presigned, signed_at_s, supply_amz_date};
pub(crate) use onefold_authz::s3::Requester;
pub(crate) use opened::Opened;
pub(crate) use presumed::{LastSettings, Presumed};
pub(crate) use refusals::names_subresource;
pub use rights::bucket_rules;
pub(crate) use rights::{Request, Rights};

/// The name of the header, parameter or field of a form that has the token of a temporary key.
pub(crate) const SESSION_TOKEN: &str = "x-amz-security-token";

/// The checks behind the signature, for the requests of one connection.
#[derive(Clone)]
pub(crate) struct Access {
    pub(crate) auth: ConnectionAuth,
    pub(crate) files: Arc<dyn VersionedFiles>,
    pub(crate) last_settings: Arc<LastSettings>,
}

#[async_trait]
impl S3Access for Access {
    async fn check(&self, context: &mut S3AccessContext<'_>) -> S3Result<()> {
        self.authorize(context).await.map_err(errors::printable)
    }

    /// Keeps `s3s` from making headers of the overrides. The operation reads them from the query.
    async fn get_object(&self, request: &mut S3Request<GetObjectInput>) -> S3Result<()> {
        let input = &mut request.input;
        input.response_cache_control = None;
        input.response_content_disposition = None;
        input.response_content_encoding = None;
        input.response_content_language = None;
        input.response_content_type = None;
        input.response_expires = None;
        Ok(())
    }
}

impl Access {
    async fn authorize(&self, context: &mut S3AccessContext<'_>) -> S3Result<()> {
        let verified = context.extensions_mut().get::<Verified>().cloned();
        // A form is verified before, and nobody knows the length of its file.
        let is_plain_put =
            verified.is_none() && presumed::is_plain_put(context.s3_op().name(), context.headers());
        let requester = match verified {
            Some(verified) => verified.requester,
            None => requester(&self.auth, context.credentials(), context.headers(), context.uri())?,
        };
        refusals::check(context, self.auth.peer())?;
        let ticket = Ticket::of(context.extensions_mut())?.clone();
        let (headers, uri, path) = (context.headers(), context.uri(), context.s3_path());
        let operation = context.s3_op().name();
        self.auth.note_operation(operation);
        let work = Work::of(operation);
        // Reading the bucket's rules is work already.
        ticket.enter(requester.account.as_ref()).await?;
        let bucket = path.get_bucket_name().unwrap_or_default();
        let resource = Resource { bucket, key: path.get_object_key() };
        let version = query::value(uri, "versionId").filter(|version| !version.is_empty());
        let request = rights::Request { requester, peer: self.auth.peer(), headers, uri };
        let needed = needed(operation, &resource, version.as_deref(), headers)?;
        if is_plain_put
            && let Some((presumed, rights)) = Presumed::admit(self, &request, &needed).await
        {
            context.extensions_mut().insert(rights);
            context.extensions_mut().insert(presumed);
            ticket.begin(work).await;
            return Ok(());
        }
        let Admitted { rights, opened, sought } =
            self.admit(operation, &resource, &request, &needed).await?;
        if is_plain_put {
            self.last_settings.remember(bucket, &rights);
        }
        context.extensions_mut().insert(rights);
        context.extensions_mut().insert(opened);
        if let Some(sought) = sought {
            context.extensions_mut().insert(sought);
        }
        ticket.begin(work).await;
        Ok(())
    }
}

/// What the checks leave for the operation.
struct Admitted {
    rights: Rights,
    opened: Opened,
    sought: Option<SoughtObject>,
}

impl Access {
    /// Lets a request in that is allowed all that it needs.
    async fn admit(
        &self,
        operation: &str,
        resource: &Resource<'_>,
        request: &rights::Request<'_>,
        needed: &[Needed],
    ) -> S3Result<Admitted> {
        let bucket = resource.bucket;
        // Nobody's rules hold for a bucket that is to be created.
        let ruled = if operation == "CreateBucket" { "" } else { bucket };
        let reads_latest = matches!(operation, "GetObject" | "HeadObject");
        let read = needed.first().filter(|it| reads_latest && it.version.is_none());
        let key = read.and_then(|it| it.key.as_deref());
        let (rights, object) =
            Rights::load_with_object(&*self.files, (ruled, key), request).await?;
        rights.expect_owner(request.headers, "x-amz-expected-bucket-owner")?;
        let mut opened = Opened::default();
        let mut sought = SoughtObject::of(operation, &rights, resource);
        for needed in needed {
            let elsewhere;
            let there = if !needed.is_source || needed.bucket == bucket {
                &rights
            } else {
                elsewhere = Rights::load(&*self.files, &needed.bucket, request).await?;
                &elsewhere
            };
            if needed.is_source {
                there.expect_owner(request.headers, "x-amz-source-expected-bucket-owner")?;
                // Other operations ignore the header, which must not lend them the rights of another bucket.
                if matches!(operation, "CopyObject" | "UploadPartCopy") {
                    sought = SoughtObject::of(operation, there, &needed.resource());
                }
            }
            let mut admitted = there.admit(&*self.files, needed).await;
            if admitted.is_err()
                && let Some(of_upload) =
                    parts::rights_of_upload(&*self.files, there, operation, request, needed).await?
            {
                admitted = of_upload.admit(&*self.files, needed).await;
            }
            opened.add(needed, admitted?);
        }
        // Behind any that an ACL was read from, which is the one to serve.
        if let Some(needed) = read {
            opened.add(needed, object);
        }
        Ok(Admitted { rights, opened, sought })
    }
}

/// The session token in a request's headers or query. Version 2 of the signature writes its name in lower case.
pub(crate) fn session_token(headers: &HeaderMap, uri: &Uri) -> Option<String> {
    if let Some(value) = headers.get(SESSION_TOKEN) {
        return Some(String::from_utf8_lossy(value.as_bytes()).into_owned());
    }
    let mut pairs = query::pairs(uri).into_iter();
    pairs.find_map(|(name, value)| name.eq_ignore_ascii_case(SESSION_TOKEN).then_some(value))
}

/// Who signed a request, and with it all that must be signed; or anybody.
///
/// # Errors
/// `AccessDenied`, `InvalidRequest` for a signature that does not cover the request.
pub(crate) fn requester(
    auth: &ConnectionAuth,
    credentials: Option<&Credentials>,
    headers: &HeaderMap,
    uri: &Uri,
) -> S3Result<Requester> {
    if let Some(credentials) = credentials {
        signed::check(headers, uri)?;
        let is_in_header = headers.contains_key(AUTHORIZATION);
        let auth_type = if is_in_header { "REST-HEADER" } else { "REST-QUERY-STRING" };
        let mut requester = auth.requester(&credentials.access_key, auth_type)?;
        // `s3s` verifies the signature in the query if there is one, whatever the headers have.
        if query::has(uri, "X-Amz-Signature") {
            let date = query::value(uri, "X-Amz-Date").unwrap_or_default();
            requester.signed_at_s = Some(signed_at_s(&date));
        }
        return Ok(requester);
    }
    if headers.contains_key(AUTHORIZATION) {
        return Err(s3_error!(AccessDenied, "the signature was not verified"));
    }
    if query::pairs(uri).iter().any(|(name, _)| name.starts_with("response-")) {
        return Err(s3_error!(
            InvalidRequest,
            "request specific response headers cannot be used for anonymous GET requests"
        ));
    }
    Ok(Requester::default())
}
