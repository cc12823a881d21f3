//! MinIO's ListenBucketNotification, `GET /BUCKET?events=…`: a line of JSON for each event, until the client leaves.
//!
//! A listener holds a connection of its account, and no place among the requests at work. The journal is read only
//! when the client has taken the last page, and the client's rights are decided anew after each read.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use hyper::body::Frame;
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderMap, HeaderValue};
use hyper::http::Extensions;
use hyper::{Method, Uri};
use onefold_files::VersionedFiles;
use onefold_files::journal::{ChangeCursor, ChangesRequest};
use onefold_notifications::{Filter, InvalidRules, Support};
use onefold_types::retry::RetryPolicy;
use parking_lot::Mutex;
use s3s::route::S3Route;
use s3s::{Body, S3Request, S3Response, S3Result, s3_error};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::record::{event_line, gap_line};
use crate::access::{Request, Rights, query, requester};
use crate::acl::Account;
use crate::admission::Ticket;
use crate::credentials::HeldKey;
use crate::errors::{from_files, from_rules, not_implemented};
use crate::policy::{Action, Needed, Resource};
use crate::relaxed::Relaxed;
use crate::verified::Verified;

/// On one node. Each reads the journal for itself.
const LISTENERS_MAX: usize = 1024;
const ACCOUNT_LISTENERS_MAX: usize = 256;

const PAGE_CHANGES_MAX: usize = 100;
const PING_LINE: &str = "{\"Records\":null}\n";
const PING_DEFAULT: Duration = Duration::from_secs(10);

/// The listeners of one port.
pub(crate) struct Listeners {
    /// The account of each; `None` for an anonymous one.
    accounts: Mutex<Vec<Option<Account>>>,
    shutdown: CancellationToken,
}

impl Listeners {
    pub(crate) fn new(shutdown: CancellationToken) -> Self {
        Self { accounts: Mutex::default(), shutdown }
    }

    fn admit(self: &Arc<Self>, account: Option<Account>) -> S3Result<ListenerPermit> {
        let mut accounts = self.accounts.lock();
        let own = accounts.iter().filter(|other| **other == account).count();
        if own >= ACCOUNT_LISTENERS_MAX || accounts.len() >= LISTENERS_MAX {
            return Err(s3_error!(SlowDown, "this node has too many listeners; use another one"));
        }
        accounts.push(account.clone());
        Ok(ListenerPermit { listeners: Arc::clone(self), account })
    }
}

struct ListenerPermit {
    listeners: Arc<Listeners>,
    account: Option<Account>,
}

impl Drop for ListenerPermit {
    fn drop(&mut self) {
        let mut accounts = self.listeners.accounts.lock();
        let index = accounts.iter().position(|account| *account == self.account);
        accounts.swap_remove(index.expect("each permit has an entry"));
    }
}

/// The route, for one connection. `s3s` takes only one, so this passes other requests on.
pub(crate) struct ListenRoute {
    pub(crate) next: Relaxed,
    pub(crate) files: Arc<dyn VersionedFiles>,
    /// None in a gateway without a port.
    pub(crate) listeners: Option<Arc<Listeners>>,
}

#[async_trait]
impl S3Route for ListenRoute {
    fn is_match(
        &self,
        method: &Method,
        uri: &Uri,
        headers: &HeaderMap,
        extensions: &mut Extensions,
    ) -> bool {
        self.is_listen(method, uri, headers) || self.next.is_match(method, uri, headers, extensions)
    }

    /// Both routes check when they are called.
    async fn check_access(&self, _: &mut S3Request<Body>) -> S3Result<()> {
        Ok(())
    }

    async fn call(&self, request: S3Request<Body>) -> S3Result<S3Response<Body>> {
        if !self.is_listen(&request.method, &request.uri, &request.headers) {
            return self.next.call(request).await;
        }
        let listener = Box::pin(self.open(request)).await?;
        let shutdown = listener.permit.listeners.shutdown.clone();
        let lines = futures::stream::unfold(listener, Listener::next_lines);
        let lines = lines.take_until(shutdown.cancelled_owned());
        let mut response = S3Response::new(Body::http_body_unsync(Lines(lines.boxed())));
        response.headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
        response.headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
        // Otherwise nginx holds lines back.
        response.headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
        Ok(response)
    }
}

impl ListenRoute {
    fn is_listen(&self, method: &Method, uri: &Uri, headers: &HeaderMap) -> bool {
        method == Method::GET
            && query::has(uri, "events")
            && self.next.addressing.split(headers, uri).1.is_empty()
    }

    async fn open(&self, request: S3Request<Body>) -> S3Result<Listener> {
        let S3Request { uri, headers, mut extensions, credentials, .. } = request;
        let auth = &self.next.auth;
        auth.note_operation("ListenBucketNotification");
        let requester = match extensions.remove::<Verified>() {
            Some(verified) => verified.requester,
            None => requester(auth, credentials.as_ref(), &headers, &uri)?,
        };
        let Some(listeners) = &self.listeners else {
            return Err(not_implemented("listening through the console"));
        };
        // The stream would outlast the URL.
        if requester.auth_type == Some("REST-QUERY-STRING") {
            return Err(not_implemented("listening with a presigned URL"));
        }
        let bucket = self.next.addressing.split(&headers, &uri).0.to_owned();
        if bucket.is_empty() {
            return Err(not_implemented("listening to all buckets at once"));
        }
        let (filter, ping) = parse_query(&uri)?;
        let account = requester.account.clone();
        Ticket::of(&extensions)?.enter(account.as_ref()).await?;

        let key = auth.held_key(&requester);
        let client = Client { files: Arc::clone(&self.files), key, bucket, headers, uri };
        client.authorize().await?;
        let permit = listeners.admit(account)?;
        let end = self.files.changes(ChangesRequest::new(&client.bucket, "", None)).await;
        let cursor = end.map_err(|error| from_files(&error))?.next;
        Ok(Listener { client, filter, ping, cursor, permit })
    }
}

/// Other parameters are refused: a `delimiter` could satisfy a policy's condition without narrowing the stream.
fn parse_query(uri: &Uri) -> S3Result<(Filter, Duration)> {
    let pairs = query::pairs(uri);
    let mut filter = Filter { knows_post: true, ..Filter::default() };
    let mut ping = PING_DEFAULT;
    let mut never_sent = String::new();
    for (name, value) in &pairs {
        let is_first = || query::find(&pairs, name) == Some(value.as_str());
        match name.as_str() {
            "events" => match filter.dialect.support(value) {
                Support::Sent => filter.events.push(value.clone()),
                // MinIO's clients ask for reads by default.
                Support::NeverSent => never_sent.clone_from(value),
                Support::Unknown => {
                    return Err(from_rules(InvalidRules::UnknownEvent(value.clone())));
                }
            },
            "prefix" if is_first() => filter.prefix.clone_from(value),
            "suffix" if is_first() => filter.suffix.clone_from(value),
            "ping" if is_first() => {
                let Ok(seconds @ 1..=3600) = value.parse::<u64>() else {
                    return Err(s3_error!(InvalidArgument, "ping must be 1 to 3600 seconds"));
                };
                ping = Duration::from_secs(seconds);
            }
            _ => {
                return Err(s3_error!(
                    InvalidArgument,
                    "{name:?} is unknown or repeated; a listener takes events, prefix, suffix and ping"
                ));
            }
        }
    }
    filter.events.sort();
    filter.events.dedup();
    if filter.events.is_empty() {
        return Err(from_rules(InvalidRules::NeverSent(never_sent)));
    }
    if filter.has_wildcard() {
        return Err(from_rules(InvalidRules::Wildcard));
    }
    Ok((filter, ping))
}

/// What a decision on a listener needs.
struct Client {
    files: Arc<dyn VersionedFiles>,
    key: HeldKey,
    bucket: String,
    headers: HeaderMap,
    uri: Uri,
}

/// What a listener may see of a change, beside its object.
struct Visible {
    versions: bool,
    requesters: bool,
}

impl Client {
    /// Requires that it may list its prefix now. Says what else it may see.
    async fn authorize(&self) -> S3Result<Visible> {
        let Self { files, key, bucket, headers, uri } = self;
        let request = Request { requester: key.requester().await?, peer: key.peer, headers, uri };
        let rights = Rights::load(&**files, bucket, &request).await?;
        let resource = Resource { bucket, key: None };
        rights.expect_owner(headers, "x-amz-expected-bucket-owner")?;
        rights.admit(&**files, &Needed::on(Action::LIST_BUCKET, &resource)).await?;
        if !rights.exists() {
            return Err(s3_error!(NoSuchBucket, "there is no bucket {bucket:?}"));
        }
        let list_versions = Action::named("ListBucketVersions").expect("S3 has that action");
        Ok(Visible {
            versions: rights.may(list_versions, &resource),
            requesters: rights.may(super::action_to_see_requesters(), &resource),
        })
    }
}

struct Listener {
    client: Client,
    filter: Filter,
    ping: Duration,
    cursor: ChangeCursor,
    permit: ListenerPermit,
}

impl Listener {
    /// Nothing ends the stream. The client then connects again, and is told why.
    async fn next_lines(mut self) -> Option<(Bytes, Self)> {
        let ping_due = Instant::now() + self.ping;
        let mut backoff = RetryPolicy::REQUEST.backoff();
        while let Some(wait) = ping_due.checked_duration_since(Instant::now()) {
            match self.read(wait).await {
                Ok(lines) if lines.is_empty() => {}
                Ok(lines) => return Some((lines.into(), self)),
                Err(error) if error.status_code().is_some_and(|code| code.is_client_error()) => {
                    return None;
                }
                // A new connection would miss what happens during a failover.
                Err(error) => {
                    tracing::debug!(%error, "a listener waits for its bucket");
                    sleep(backoff.next_pause()).await;
                }
            }
        }
        Some((PING_LINE.into(), self))
    }

    async fn read(&mut self, wait: Duration) -> S3Result<String> {
        let Client { files, bucket, .. } = &self.client;
        let mut request =
            ChangesRequest::new(bucket, &self.filter.prefix, Some(self.cursor.clone()));
        request.limit = PAGE_CHANGES_MAX;
        request.wait = wait;
        let mut page = files.changes(request).await.map_err(|error| from_files(&error))?;
        let visible = self.client.authorize().await?;
        if !visible.requesters {
            super::hide_requesters(&mut page.changes);
        }
        if !visible.versions {
            super::hide_versions(&mut page.changes);
        }

        let mut lines = String::new();
        if let Some(gap) = page.gap {
            lines += &gap_line(bucket, gap.into(), &page.next);
        }
        for mut change in page.changes {
            change.details.forget_attributes();
            if let Some(event) = self.filter.select(&change) {
                lines += &event_line(bucket, &event);
            }
        }
        self.cursor = page.next;
        Ok(lines)
    }
}

struct Lines(BoxStream<'static, Bytes>);

impl hyper::body::Body for Lines {
    type Data = Bytes;
    type Error = s3s::StdError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        self.0.poll_next_unpin(context).map(|lines| lines.map(Frame::data).map(Ok))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_account_cannot_take_all_listeners() {
        let listeners = Arc::new(Listeners::new(CancellationToken::new()));
        let mut permits: Vec<_> = std::iter::from_fn(|| listeners.admit(None).ok()).collect();
        assert_eq!(permits.len(), ACCOUNT_LISTENERS_MAX);
        assert!(listeners.admit(Some(Account::default())).is_ok());
        permits.pop();
        assert!(listeners.admit(None).is_ok());
    }
}
