//! Uploads by HTML form ("Browser-based uploads using POST", S3 API reference).
//!
//! A form is a PutObject whose headers came as fields, signed by a policy that says what they may be.
//! So it becomes one: fields are read and judged, and then the file streams into an ordinary request.
//! Fields behind the file are ignored, as in S3.

mod fields;
mod file;
mod parts;
mod policy;
mod reply;

use fields::Fields;
use file::FormFile;
use hyper::header::{
    CONTENT_LENGTH, CONTENT_TYPE, EXPECT, HOST, HeaderMap, HeaderName, HeaderValue,
};
use hyper::{Method, Request, Response, StatusCode};
use onefold_files::validate_key;
use policy::Policy;
use reply::Reply;
use s3s::dto::Tagging;
use s3s::service::S3Service;
use s3s::xml::{Deserialize as _, Deserializer};
use s3s::{Body, HttpError, S3Result, s3_error};

use crate::access::signature_v2::Claim;
use crate::access::{Requester, SESSION_TOKEN};
use crate::addressing::Addressing;
use crate::admission::Ticket;
use crate::body::FaultCell;
use crate::convert::percent_encode;
use crate::credentials::ConnectionAuth;
use crate::errors::not_implemented;
use crate::tags::{self, OBJECT_TAGS_MAX, Tags};
use crate::verified::Verified;

/// Among a request's extensions: its length is that of a form, of which the file is a part.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OfForm;

/// Fields that are headers of the object, under the same name.
const HEADERS: [&str; 6] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-type",
    "expires",
];
/// Prefixes of further fields that become headers. Others that begin with `x-amz-` are refused.
const HEADER_PREFIXES: [&str; 7] = [
    "x-amz-acl",
    "x-amz-checksum-",
    "x-amz-grant-",
    "x-amz-meta-",
    "x-amz-object-lock-",
    "x-amz-server-side-encryption",
    "x-amz-storage-class",
];
/// Fields that say who sends the form.
const SIGNATURE_FIELDS: [&str; 5] = [
    "x-amz-algorithm",
    "x-amz-credential",
    "x-amz-date",
    "x-amz-security-token",
    "x-amz-signature",
];

/// Whether the body of a request is a form.
pub(crate) fn is_form<B>(request: &Request<B>) -> bool {
    let content_type = request.headers().get(CONTENT_TYPE).map(HeaderValue::as_bytes);
    let is_form = content_type
        .and_then(|value| value.get(..FORM.len()))
        .is_some_and(|start| start.eq_ignore_ascii_case(FORM.as_bytes()));
    is_form && request.method() == Method::POST
}

const FORM: &str = "multipart/";

/// What is needed to carry out a form.
pub(crate) struct Forms<'a> {
    pub(crate) service: &'a S3Service,
    pub(crate) auth: &'a ConnectionAuth,
    pub(crate) addressing: &'a Addressing,
}

impl Forms<'_> {
    /// Stores the file of a form.
    ///
    /// # Errors
    /// `MalformedPOSTRequest` and others for a form that is none, `AccessDenied` for one that its policy
    /// does not allow.
    pub(crate) async fn call(
        &self,
        request: Request<Body>,
        fault: FaultCell,
    ) -> S3Result<Result<Response<Body>, HttpError>> {
        let (bucket, rest) = self.addressing.split(request.headers(), request.uri());
        if bucket.is_empty() || !rest.is_empty() {
            return Err(s3_error!(MethodNotAllowed, "a form is sent to a bucket"));
        }
        let bucket = bucket.to_owned();
        let (head, body) = request.into_parts();
        let (fields, file) = Fields::read(&head.headers, body).await?;
        let key = fields.require("key")?;
        validate_key(key).map_err(|_| s3_error!(InvalidArgument, "the field key is empty"))?;
        let requester = self.requester(&fields).await?;
        let policy = fields.get("policy").map(Policy::parse).transpose()?;
        let is_signed = requester.access_key.is_some();
        if is_signed && let Some(policy) = &policy {
            policy.require_bucket()?;
        }
        let sizes = match &policy {
            Some(policy) => policy.judge(&fields, &bucket)?,
            None => 0..=u64::MAX,
        };
        let host = head.headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
        let base = head.uri.path().trim_end_matches('/');
        let path = format!("{base}/{}", percent_encode(key));
        let reply =
            Reply::new(&fields, format!("{}://{host}{path}", self.auth.peer().scheme()), bucket);
        let mut put = Request::new(Body::http_body_unsync(FormFile::new(file, sizes, fault)));
        *put.method_mut() = Method::PUT;
        *put.uri_mut() = path.parse().map_err(|_| s3_error!(InvalidURI))?;
        *put.headers_mut() = headers(&fields)?;
        for name in [HOST, CONTENT_LENGTH, EXPECT] {
            if let Some(value) = head.headers.get(&name) {
                put.headers_mut().insert(name, value.clone());
            }
        }
        put.extensions_mut().insert(OfForm);
        put.extensions_mut().insert(Ticket::of(&head.extensions)?.clone());
        put.extensions_mut().insert(Verified::from(requester));
        let answer = self.service.call(put).await;
        let is_denied =
            answer.as_ref().is_ok_and(|response| response.status() == StatusCode::FORBIDDEN);
        let names_key = fields.get("x-amz-credential").or(fields.get("awsaccesskeyid")).is_some();
        if is_denied && names_key && !is_signed {
            return Err(s3_error!(InvalidArgument, "the form names a key, and has no signature"));
        }
        Ok(answer.map(|response| reply.complete(response)))
    }

    async fn requester(&self, fields: &Fields) -> S3Result<Requester> {
        self.auth.set_session_token(fields.get(SESSION_TOKEN).map(str::to_owned));
        if let Some(signature) = fields.get("signature") {
            let claim = Claim {
                access_key: fields.require("awsaccesskeyid")?,
                signature,
                auth_type: "POST",
            };
            return claim.verify(self.auth, &[fields.require("policy")?.to_owned()]).await;
        }
        if fields.get("x-amz-signature").is_none() {
            return Ok(Requester::default());
        }
        policy::verify(fields, self.auth).await
    }
}

/// The fields that are headers, as headers.
fn headers(fields: &Fields) -> S3Result<HeaderMap> {
    let mut headers = HeaderMap::new();
    for (name, value) in fields.iter() {
        let is_header = HEADERS.contains(&name)
            || HEADER_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
        let (name, value) = match name {
            "acl" => ("x-amz-acl", value.to_owned()),
            "tagging" => (tags::HEADER, tags(value)?),
            "x-amz-website-redirect-location" => (name, value.to_owned()),
            _ if is_header => (name, value.to_owned()),
            _ if name.starts_with("x-minio-")
                || name.starts_with("x-amz-") && !SIGNATURE_FIELDS.contains(&name) =>
            {
                return Err(not_implemented(&format!("the field {name} of a form")));
            }
            _ => continue,
        };
        let parsed = HeaderName::from_bytes(name.as_bytes()).ok();
        let parsed = parsed.zip(HeaderValue::from_bytes(value.as_bytes()).ok());
        let (name, value) = parsed
            .ok_or_else(|| s3_error!(InvalidArgument, "the field {name} cannot be a header"))?;
        headers.insert(name, value);
    }
    Ok(headers)
}

/// Tags as the header has them, from the document that forms have.
fn tags(document: &str) -> S3Result<String> {
    let mut reader = Deserializer::new(document.as_bytes());
    let tagging = Tagging::deserialize(&mut reader)
        .map_err(|_| s3_error!(MalformedXML, "the field tagging is not a Tagging document"))?;
    Ok(Tags::from_set(tagging.tag_set, OBJECT_TAGS_MAX)?.to_header())
}
