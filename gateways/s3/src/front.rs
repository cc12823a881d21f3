//! The outermost layer of a request: gives it its ticket, wraps its body, and completes its response.

use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Instant;

use bytes::Bytes;
use futures::future::BoxFuture;
use hyper::body::{Body as _, Frame, Incoming, SizeHint};
use hyper::header::{
    ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD, AUTHORIZATION, CONNECTION,
    CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, EXPECT, HeaderMap, HeaderName, HeaderValue,
    ORIGIN, SERVER,
};
use hyper::http::request::Parts;
use hyper::{Method, Request, Response, StatusCode};
use onefold_files::{Setting, VersionedFiles, allowing_staleness};
use s3s::service::S3Service;
use s3s::{Body, S3Error, S3Result, StdError, s3_error};

use crate::REGION;
use crate::access::{
    LastSettings, check_presigned, names_subresource, query, session_token, signature_v2,
    supply_amz_date,
};
use crate::access_line::Entry;
use crate::addressing::Addressing;
use crate::admission::{Connection, TRANSFER_BYTES, Ticket};
use crate::body::{
    BodyChecks, FaultCell, Framing, LINGER_BYTES_MAX, RequestBody, SIGNED_CHUNK_BYTES_MAX,
    TrailerCell,
};
use crate::busiest::Counts;
use crate::config::Config;
use crate::cors::Rules;
use crate::credentials::ConnectionAuth;
use crate::forms::{Forms, is_form};
use crate::health::Probe;
use crate::meters::{Meter, RatePause};
use crate::relaxed::join_repeated;
use crate::response_patch::{ResponsePatch, with_references};
use crate::traffic::Traffic;
use crate::verified::Verified;
use crate::{errors, settings, staleness, sts};

const REQUEST_ID: HeaderName = HeaderName::from_static("x-amz-request-id");
const HOST_ID: HeaderName = HeaderName::from_static("x-amz-id-2");

/// A long download is counted for its bucket after each so many bytes, and not only at its end.
const UNCOUNTED_BYTES_MAX: u64 = 4 << 20;

/// The half of a request's id that requests of one life of a node have in common.
fn host_id(request_id: &str) -> &str {
    request_id.split_at_checked(8).map_or(request_id, |(host, _)| host)
}

/// What all connections of a listener share.
pub(crate) struct Shared {
    pub(crate) addressing: Addressing,
    pub(crate) config: Config,
    pub(crate) files: Arc<dyn VersionedFiles>,
    pub(crate) next_request: AtomicU64,
    pub(crate) last_settings: Arc<LastSettings>,
}

/// One connection's requests.
#[derive(Clone)]
pub(crate) struct Front {
    pub(crate) service: S3Service,
    pub(crate) auth: ConnectionAuth,
    pub(crate) connection: Arc<Connection>,
    pub(crate) shared: Arc<Shared>,
}

impl Front {
    /// Answers a request. What goes wrong becomes an answer, too.
    pub(crate) async fn handle(
        self,
        mut request: Request<Incoming>,
    ) -> Result<Response<AnswerBody>, Infallible> {
        let id = format!("{:016X}", self.shared.next_request.fetch_add(1, Ordering::Relaxed));
        let (began, traffic) = (Instant::now(), Arc::clone(&self.shared.config.traffic));
        let resource = Resource::of(&request, &self.shared.addressing);
        let method = request.method().clone();
        self.auth.note_operation(method.as_str());
        let (expects, length) =
            (request.headers().contains_key(EXPECT), request.body().size_hint().lower());
        let page = PageRequest::of(&request, &self.shared.addressing);
        let ticket = Ticket::new(Arc::clone(&self.connection), self.claim_bytes(&request));
        let is_for_sts = sts::claim(&mut request, &resource.bucket, &id);
        let probe = Probe::of(&request, &resource.bucket);
        let access_log = traffic.access_log.clone().filter(|_| probe.is_none());
        let mut entry = access_log.map(|log| {
            Entry::begin(log, &self.auth, &mut request, &id, (&resource.bucket, &resource.key))
        });
        let served = match probe {
            Some(probe) => probe.answer(&self.shared).await,
            None if method == Method::OPTIONS => self.preflight(page.as_ref(), &ticket).await,
            None => {
                let serving = pin!(self.serve(request, &ticket));
                ticket.drive(serving).await
            }
        };
        let mut response = served.unwrap_or_else(error_response);
        if response.status().is_success() {
            ticket.observe(response.body().size_hint().lower());
        }
        let received_bytes = ticket.received_bytes();
        // The client is told when the rest of its body will not be read (RFC 9110, section 10.1.1). That includes an
        // empty one: without `100 Continue`, botocore takes the next answer for a part of this one.
        let is_last = (expects && received_bytes == 0)
            || length.saturating_sub(received_bytes) > LINGER_BYTES_MAX
            || self.connection.is_refused();
        ResponsePatch::apply(&mut response);
        if let Some(page) = page.filter(|_| method != Method::OPTIONS)
            && let Some(headers) = self.cors_headers(&page, method.as_str()).await
        {
            response.headers_mut().extend(headers);
        }
        let status = response.status();
        let error = (!status.is_success())
            .then(|| complete_error(&mut response, &resource, &id).unwrap_or_default());
        if let Some(entry) = &mut entry {
            entry.note_answer(status.as_u16(), error.as_deref(), received_bytes);
        }
        if is_for_sts && error.is_some() {
            sts::rewrite_error(&mut response, &id);
        }
        self.auth.end_request((&resource.bucket, &resource.key), status.as_u16(), error.as_deref());
        tracing::debug!(%method, resource = resource.path, status = response.status().as_u16(), id, "answered");
        let headers = response.headers_mut();
        headers.insert(SERVER, HeaderValue::from_static("Onefold"));
        if is_last {
            headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        for (name, id) in [(REQUEST_ID, id.as_str()), (HOST_ID, host_id(&id))] {
            if let Ok(id) = HeaderValue::from_str(id) {
                headers.insert(name, id);
            }
        }
        traffic.record(&self.auth.operation(), began.elapsed());
        // After any other error the name may be no bucket's, and strangers could fill the list with names.
        let exists = status.is_success()
            || status == StatusCode::NOT_MODIFIED
            || matches!(error.as_deref(), Some("NoSuchKey" | "PreconditionFailed"));
        let bucket =
            Some(resource.bucket).filter(|name| exists && probe.is_none() && !name.is_empty());
        let uncounted = Counts { requests: 1, received_bytes, sent_bytes: 0 };
        // A document waits in memory. A download has bounds of its own.
        if let Some(document) = response.body().bytes().filter(|document| !document.is_empty()) {
            *response.body_mut() = Body::from(ticket.hold_answer(document));
        }
        let meter = ticket.meter();
        let rate_pause = RatePause::default();
        Ok(response.map(|body| AnswerBody {
            body,
            traffic,
            bucket,
            uncounted,
            meter,
            rate_pause,
            entry,
        }))
    }

    /// [`Self::handle`] behind a pointer, so that other crates do not compile all of it again.
    pub(crate) fn handle_boxed(
        self,
        request: Request<Incoming>,
    ) -> BoxFuture<'static, Result<Response<AnswerBody>, Infallible>> {
        Box::pin(self.handle(request))
    }

    /// Answers a browser that asks what a page may do. It needs no signature, and learns nothing
    /// but the rules.
    async fn preflight(
        &self,
        page: Option<&PageRequest>,
        ticket: &Ticket,
    ) -> S3Result<Response<Body>> {
        ticket.enter(None).await?;
        let page = page.ok_or_else(|| errors::bad_request("a preflight needs an Origin header"))?;
        let headers = self.cors_headers(page, Rules::asked_method(&page.headers)?).await;
        let headers = headers.ok_or_else(|| {
            let status = StatusCode::FORBIDDEN;
            let why = "CORSResponse: this CORS request is not allowed by the rules of the bucket";
            errors::custom("AccessForbidden", status, why)
        })?;
        let mut response = Response::new(Body::empty());
        response.headers_mut().extend(headers);
        Ok(response)
    }

    async fn cors_headers(&self, page: &PageRequest, method: &str) -> Option<HeaderMap> {
        let files = &*self.shared.files;
        let rules = settings::load::<Rules>(files, &page.bucket, Setting::Cors).await;
        rules.ok()??.judge(method, &page.headers)
    }

    async fn serve(
        &self,
        mut request: Request<Incoming>,
        ticket: &Ticket,
    ) -> S3Result<Response<Body>> {
        request.extensions_mut().insert(ticket.clone());
        join_repeated(request.headers_mut());
        refuse_region(request.headers())?;
        refuse_expectation(request.headers())?;
        check_presigned(request.uri())?;
        let staleness = staleness::allowed(request.method(), request.headers())?;
        supply_amz_date(request.headers_mut())?;
        self.auth.set_session_token(session_token(request.headers(), request.uri()));
        signature_v2::authenticate(&mut request, &self.auth, &self.shared.addressing).await?;
        let fault = FaultCell::default();
        let request = self.wrap(request, fault.clone(), ticket.clone())?;
        let answer = if is_form(&request) {
            self.forms().call(request, fault.clone()).await?
        } else if let Some(age) = staleness {
            Box::pin(allowing_staleness(age, self.service.call(request))).await
        } else {
            self.service.call(request).await
        };
        let response = match (answer, fault.get()) {
            (Ok(response), None) => response,
            (Ok(response), _) if response.status().is_success() => response,
            (_, Some(fault)) => error_response(fault.to_s3_error()),
            (Err(error), None) => {
                let error = StdError::from(error);
                tracing::warn!(%error, "an answer could not be made");
                error_response(s3_error!(InternalError))
            }
        };
        Ok(response)
    }

    fn forms(&self) -> Forms<'_> {
        let addressing = &self.shared.addressing;
        Forms { service: &self.service, auth: &self.auth, addressing }
    }

    /// What the request reserves for its body if its account is short of memory.
    fn claim_bytes(&self, request: &Request<Incoming>) -> u64 {
        let length = request.body().size_hint().exact().unwrap_or(u64::MAX);
        if request.method() == Method::POST {
            return length.min(self.shared.config.xml_bytes_max as u64);
        }
        let framing = if streaming(request.headers()) == Some(Streaming::Signed) {
            SIGNED_CHUNK_BYTES_MAX
        } else {
            0
        };
        length.min(TRANSFER_BYTES + framing)
    }

    fn wrap(
        &self,
        request: Request<Incoming>,
        fault: FaultCell,
        ticket: Ticket,
    ) -> S3Result<Request<Body>> {
        let (mut head, body) = request.into_parts();
        let (_, key) = self.shared.addressing.split(&head.headers, &head.uri);
        let is_setting =
            head.method == Method::PUT && (key.is_empty() || names_subresource(&head.uri));
        let is_object = head.method == Method::PUT && !is_setting;
        let framing = if is_object && is_anonymous(&head) && has_unsigned_chunks(&head.headers) {
            let trailers = TrailerCell::default();
            head.extensions.insert(trailers.clone());
            Some(Framing::decoding(trailers))
        } else {
            streaming(&head.headers).map(|_| Framing::new())
        };
        let checks = if (is_setting || head.method == Method::POST) && framing.is_none() {
            let query = head.uri.query().unwrap_or_default();
            let is_delete = query.split('&').any(|pair| pair.split('=').next() == Some("delete"));
            Some(BodyChecks::from_headers(&head.headers, is_setting || is_delete)?)
        } else if head.extensions.get::<Verified>().is_some()
            && head.headers.contains_key("x-amz-content-sha256")
        {
            // `s3s` compares it only under a signature that it has verified itself.
            Some(BodyChecks::from_headers(&head.headers, false)?)
        } else {
            None
        };
        let expects_continue = head.headers.contains_key(EXPECT);
        let config = &self.shared.config;
        let body = RequestBody::new(body, config, fault, framing, checks, expects_continue, ticket);
        Ok(Request::from_parts(head, Body::http_body_unsync(body)))
    }
}

/// What a request is about, for the document of an error.
struct Resource {
    path: String,
    bucket: String,
    key: String,
}

impl Resource {
    fn of(request: &Request<Incoming>, addressing: &Addressing) -> Self {
        let (bucket, key) = addressing.split(request.headers(), request.uri());
        let decoded = query::decode(&key.replace('+', "%2B"));
        let path = request.uri().path().to_owned();
        Self { path, bucket: bucket.to_owned(), key: decoded }
    }
}

/// A request that a browser makes for a web page: it says whose.
struct PageRequest {
    bucket: String,
    headers: HeaderMap,
}

impl PageRequest {
    fn of(request: &Request<Incoming>, addressing: &Addressing) -> Option<Self> {
        request.headers().get(ORIGIN)?;
        let (bucket, _) = addressing.split(request.headers(), request.uri());
        let asked = [ORIGIN, ACCESS_CONTROL_REQUEST_METHOD, ACCESS_CONTROL_REQUEST_HEADERS];
        let headers = asked.into_iter().filter_map(|name| {
            let value = request.headers().get(&name)?.clone();
            Some((name, value))
        });
        Some(Self { bucket: bucket.to_owned(), headers: headers.collect() })
    }
}

/// Whether the body has the framing of `aws-chunked`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Streaming {
    Signed,
    Unsigned,
}

fn streaming(headers: &HeaderMap) -> Option<Streaming> {
    let value = headers.get("x-amz-content-sha256")?.to_str().ok()?;
    if value.starts_with("STREAMING-UNSIGNED") {
        Some(Streaming::Unsigned)
    } else {
        value.starts_with("STREAMING-").then_some(Streaming::Signed)
    }
}

fn is_anonymous(head: &Parts) -> bool {
    !head.headers.contains_key(AUTHORIZATION)
        && !query::has(&head.uri, "X-Amz-Signature")
        && head.extensions.get::<Verified>().is_none()
}

/// botocore writes `x-amz-content-sha256` only when it signs.
fn has_unsigned_chunks(headers: &HeaderMap) -> bool {
    if let Some(streaming) = streaming(headers) {
        return streaming == Streaming::Unsigned;
    }
    let codings = headers.get(CONTENT_ENCODING).and_then(|value| value.to_str().ok());
    let mut codings = codings.unwrap_or_default().split(',');
    headers.contains_key("x-amz-trailer")
        && codings.any(|coding| coding.trim().eq_ignore_ascii_case("aws-chunked"))
}

/// `s3s` takes any region of lower-case letters, digits and hyphens, and has no answer
/// from which a client could learn a better one; s3cmd, whose default is `US`, asks for that.
fn refuse_region(headers: &HeaderMap) -> S3Result<()> {
    let authorization = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    let credential = authorization.and_then(|text| text.split_once("Credential="));
    let Some(region) = credential.and_then(|(_, scope)| scope.split('/').nth(2)) else {
        return Ok(());
    };
    let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    if region.bytes().all(is_plain) {
        return Ok(());
    }
    Err(s3_error!(
        AuthorizationHeaderMalformed,
        "the authorization header is malformed; the region {region:?} is wrong; expecting {REGION:?}"
    ))
}

fn refuse_expectation(headers: &HeaderMap) -> S3Result<()> {
    match headers.get(EXPECT) {
        Some(it) if !it.is_empty() && !it.as_bytes().eq_ignore_ascii_case(b"100-continue") => {
            Err(errors::custom(
                "ExpectationFailed",
                StatusCode::EXPECTATION_FAILED,
                "only 100-continue can be expected",
            ))
        }
        _ => Ok(()),
    }
}

fn error_response(error: S3Error) -> Response<Body> {
    error.to_http_response().unwrap_or_else(|_| {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
        response
    })
}

/// Adds to an error's document what `s3s` does not know: words for every code, the
/// resource and the request's id. Answers the code.
fn complete_error(response: &mut Response<Body>, resource: &Resource, id: &str) -> Option<String> {
    if response.status() == StatusCode::NOT_MODIFIED {
        *response.body_mut() = Body::empty();
        return None;
    }
    let bytes = response.body().bytes()?;
    let mut text = std::str::from_utf8(&bytes).ok()?.strip_suffix("</Error>")?.to_owned();
    let has_message = text.contains("<Message>");
    let code = text.split_once("<Code>").and_then(|(_, rest)| rest.split_once("</Code>"));
    let code = code.map_or("", |(code, _)| code).to_owned();
    let mut add = |name: &str, value: &str| {
        let value = value.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
        text.push_str(&format!("<{name}>{value}</{name}>"));
    };
    if !has_message {
        add("Message", errors::default_message(&code));
    }
    match code.as_str() {
        "AuthorizationHeaderMalformed" => add("Region", REGION),
        "NoSuchKey" => add("Key", &resource.key),
        _ if code.contains("Bucket") => add("BucketName", &resource.bucket),
        _ => {}
    }
    add("Resource", &resource.path);
    add("RequestId", id);
    add("HostId", host_id(id));
    text.push_str("</Error>");
    response.headers_mut().remove(CONTENT_LENGTH);
    // An error with headers of its own has lost it.
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/xml"));
    *response.body_mut() = Body::from(with_references(text.into()));
    Some(code)
}

/// An answer's body, which is counted as it is sent.
pub(crate) struct AnswerBody {
    body: Body,
    traffic: Arc<Traffic>,
    /// The bucket for which the request counts, and what it has yet to be told.
    bucket: Option<String>,
    uncounted: Counts,
    /// That of the account which asked.
    meter: Option<Arc<Meter>>,
    rate_pause: RatePause,
    /// Its line of the access log.
    entry: Option<Entry>,
}

impl AnswerBody {
    fn count(&mut self) {
        let counts = std::mem::take(&mut self.uncounted);
        if let Some(bucket) = &self.bucket {
            self.traffic.buckets.add(bucket, counts, Instant::now());
        }
    }
}

impl Drop for AnswerBody {
    fn drop(&mut self) {
        self.count();
    }
}

impl hyper::body::Body for AnswerBody {
    type Data = Bytes;
    type Error = StdError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, StdError>>> {
        if !self.body.is_end_stream() {
            ready!(self.rate_pause.poll_over(context));
        }
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        if let Some(bytes) = frame.iter().flatten().find_map(Frame::data_ref) {
            self.traffic.sent_bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
            let pause = self.meter.as_ref().map(|meter| meter.count_sent(bytes.len() as u64));
            self.rate_pause.begin(pause.unwrap_or_default());
            self.uncounted.sent_bytes += bytes.len() as u64;
            if let Some(entry) = &mut self.entry {
                entry.count_sent(bytes.len() as u64);
            }
            if self.uncounted.sent_bytes > UNCOUNTED_BYTES_MAX {
                self.count();
            }
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
