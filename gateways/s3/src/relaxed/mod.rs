//! Rewrites requests that S3 accepts and `s3s` would refuse or misread.
//!
//! A signature covers a request as it was sent. So `s3s` verifies it like that, and asks this
//! route before it does anything else: the route changes the request, and has it carried out on behalf
//! of whoever sent it.

mod document;
mod head;

use async_trait::async_trait;
use hyper::header::{CONTENT_LENGTH, HeaderMap, HeaderValue};
use hyper::http::Extensions;
use hyper::{Method, Request, Uri};
use s3s::route::S3Route;
use s3s::service::S3Service;
use s3s::{Body, S3Error, S3ErrorCode, S3Request, S3Response, S3Result, StdError, s3_error};

use crate::access::requester;
use crate::addressing::Addressing;
use crate::admission::{Ticket, Work};
use crate::credentials::ConnectionAuth;
use crate::errors::from_body;
use crate::verified::Verified;

pub(crate) use head::join_repeated;

/// Parsing a longer document is heavy work.
const LIGHT_DOCUMENT_BYTES_MAX: usize = 16 << 10;

/// The route, for one connection.
pub(crate) struct Relaxed {
    /// `s3s` without this route.
    pub(crate) service: S3Service,
    pub(crate) auth: ConnectionAuth,
    pub(crate) addressing: Addressing,
    pub(crate) xml_bytes_max: usize,
}

#[async_trait]
impl S3Route for Relaxed {
    fn is_match(
        &self,
        method: &Method,
        uri: &Uri,
        headers: &HeaderMap,
        _: &mut Extensions,
    ) -> bool {
        head::needs_rewrite(method, uri, headers) || self.has_document(method, uri, headers)
    }

    /// Who may do what is judged when the changed request is carried out.
    async fn check_access(&self, _: &mut S3Request<Body>) -> S3Result<()> {
        Ok(())
    }

    async fn call(&self, request: S3Request<Body>) -> S3Result<S3Response<Body>> {
        let S3Request { method, mut uri, mut headers, mut extensions, credentials, .. } = request;
        let mut verified: Verified = match extensions.remove::<Verified>() {
            Some(verified) => verified,
            None => requester(&self.auth, credentials.as_ref(), &headers, &uri)?.into(),
        };
        let mut body = request.input;
        if self.has_document(&method, &uri, &headers) {
            let ticket = Ticket::of(&extensions)?.clone();
            ticket.enter(verified.requester.account.as_ref()).await?;
            let document = self.read(body, &headers).await?;
            ticket.resume().await?;
            if document.len() > LIGHT_DOCUMENT_BYTES_MAX {
                ticket.begin(Work::Heavy).await;
            }
            let document = document::relax(document)?;
            headers.insert(CONTENT_LENGTH, HeaderValue::from(document.len()));
            body = Body::from(document);
        }
        verified.withheld = head::relax(&method, &mut uri, &mut headers)?;
        verified.region = request.region.or(verified.region);
        verified.trailers = request.trailing_headers;
        extensions.insert(verified);
        let mut relaxed = Request::new(body);
        *relaxed.method_mut() = method;
        *relaxed.uri_mut() = uri;
        *relaxed.headers_mut() = headers;
        *relaxed.extensions_mut() = extensions;
        let answer = self.service.call(relaxed).await.map_err(|error| {
            S3Error::with_source(S3ErrorCode::InternalError, StdError::from(error))
        });
        let (head, body) = answer?.into_parts();
        let mut response = S3Response::with_status(body, head.status);
        (response.headers, response.extensions) = (head.headers, head.extensions);
        Ok(response)
    }
}

impl Relaxed {
    /// Whether the body is a document, and not the bytes of an object.
    fn has_document(&self, method: &Method, uri: &Uri, headers: &HeaderMap) -> bool {
        let is_empty = headers.get(CONTENT_LENGTH).is_none_or(|length| length == "0");
        let (_, key) = self.addressing.split(headers, uri);
        !is_empty
            && match *method {
                Method::POST => true,
                Method::PUT => key.is_empty() || crate::access::names_subresource(uri),
                _ => false,
            }
    }

    async fn read(&self, mut body: Body, headers: &HeaderMap) -> S3Result<bytes::Bytes> {
        let length = headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok());
        let length: usize = length.and_then(|length| length.parse().ok()).unwrap_or(usize::MAX);
        if length > self.xml_bytes_max {
            return Err(s3_error!(MaxMessageLengthExceeded));
        }
        let read = body.store_all_limited(length).await;
        read.map_err(|error| from_body(&error))
    }
}
