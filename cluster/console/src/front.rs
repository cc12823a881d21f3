//! Which requests are heard at all, and where each goes.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};

use axum::response::{IntoResponse, Response};
use hyper::body::Incoming;
use hyper::header::{self, HeaderName, HeaderValue};
use hyper::http::uri::Authority;
use hyper::{Method, Request, StatusCode};
use onefold_s3::{Embedded, TrustedProxies};
use onefold_transport::{Peers, Router};
use onefold_types::{ClusterId, NodeId, address};
use parking_lot::RwLock;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;

use crate::ports::ClientPorts;
use crate::reply::{REQUEST_BYTES_MAX, Refusal, Reply, body, json};
use crate::session::{Authenticator, PROOF_HEADER, SIGN_IN_BYTES_MAX};
use crate::{assets, keys, objects};

/// What every answer has, unless it says otherwise itself. Only the page has a wider policy.
const HEADERS: [(HeaderName, &str); 6] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'none'; frame-ancestors 'none'; sandbox allow-downloads",
    ),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::REFERRER_POLICY, "no-referrer"),
    (header::CACHE_CONTROL, "no-store"),
    (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
    (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
];

/// The parts of a node that serves.
pub struct Backend {
    /// Its cluster.
    pub cluster: ClusterId,
    /// The node.
    pub node: NodeId,
    /// Where clients reach it.
    pub ports: ClientPorts,
    /// Users and keys.
    pub authenticator: Box<dyn Authenticator>,
    /// All that the peer port answers, with its interceptor.
    pub router: Arc<Router>,
    /// The node's own.
    pub peers: Peers,
    /// For files.
    pub gateway: Embedded,
    /// Where requests are worked on, since the port's thread belongs to the probes.
    pub runtime: Handle,
    /// Ends the requests.
    pub until: CancellationToken,
}

/// One node's console. Cheap to clone.
#[derive(Clone)]
pub struct Console(Arc<Shared>);

struct Shared {
    names: Vec<String>,
    proxies: TrustedProxies,
    places: Arc<Semaphore>,
    backend: RwLock<Option<Arc<Backend>>>,
}

/// One connection to the HTTP port. Cheap to clone.
#[derive(Clone)]
pub struct Connection {
    console: Console,
    client: SocketAddr,
    is_encrypted: bool,
    /// Taken when it first asks for the console, and kept while it or its work lasts.
    place: Arc<OnceLock<OwnedSemaphorePermit>>,
}

/// One request that needs the node.
pub(crate) struct ApiRequest {
    pub(crate) backend: Arc<Backend>,
    pub(crate) client: SocketAddr,
    pub(crate) is_encrypted: bool,
    /// As the browser knows it; 0 for the usual one.
    pub(crate) port: u16,
}

impl Console {
    /// One for a node with these host names, which takes at most so many connections.
    pub fn new(names: Vec<String>, proxies: TrustedProxies, connections_max: usize) -> Self {
        let places = Arc::new(Semaphore::new(connections_max));
        Self(Arc::new(Shared { names, proxies, places, backend: RwLock::default() }))
    }

    /// Answers calls until the backend's token is cancelled. The page is served before and after, too.
    pub async fn serve(&self, backend: Backend) {
        struct Serving<'a>(&'a Shared);
        impl Drop for Serving<'_> {
            fn drop(&mut self) {
                self.0.backend.write().take();
            }
        }
        let (until, _serving) = (backend.until.clone(), Serving(&self.0));
        *self.0.backend.write() = Some(Arc::new(backend));
        until.cancelled().await;
    }

    /// What a new connection asks through.
    pub fn connection(&self, client: SocketAddr, is_encrypted: bool) -> Connection {
        Connection { console: self.clone(), client, is_encrypted, place: Arc::default() }
    }
}

impl Connection {
    /// Answers a request. `obstacle` says why the node serves nobody, if that is so.
    pub async fn answer(self, request: Request<Incoming>, obstacle: Option<String>) -> Response {
        let mut response = self.hear(request, obstacle).await.into_response();
        let headers = response.headers_mut();
        for (name, value) in HEADERS {
            headers.entry(name).or_insert(HeaderValue::from_static(value));
        }
        if self.place.get().is_none() {
            headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
        response
    }

    async fn hear(&self, request: Request<Incoming>, obstacle: Option<String>) -> Reply {
        let Shared { names, proxies, places, backend } = &*self.console.0;
        let host = request.headers().get(header::HOST);
        let host = host.and_then(|it| Authority::try_from(it.as_bytes()).ok());
        let host = host.ok_or_else(|| Refusal::invalid("the request names no host"))?;
        // Over TLS the browser has checked the name against the certificate.
        if !self.is_encrypted && !is_own(host.host(), names) {
            let reason = "the console does not answer under this name; open it by the node's IP address, or start the node with --tls-name and this name";
            return Err(Refusal::new(StatusCode::MISDIRECTED_REQUEST, reason));
        }
        if self.place.get().is_none() {
            let full = |_| {
                Refusal::unavailable(
                    "this node's console has too many connections; try again, or ask another node",
                )
            };
            drop(self.place.set(Arc::clone(places).try_acquire_owned().map_err(full)?));
        }
        if !["/api/", objects::SHARED].iter().any(|it| request.uri().path().starts_with(it)) {
            return assets::answer(&request);
        }
        let not_now = || {
            let obstacle = obstacle.as_deref().unwrap_or("it starts or stops");
            Refusal::unavailable(format!(
                "this node serves nobody now ({obstacle}); wait, or ask another one"
            ))
        };
        let backend = backend.read().clone();
        let backend = backend.ok_or_else(not_now)?;
        let (runtime, until, place) =
            (backend.runtime.clone(), backend.until.clone(), self.place.clone());
        let port = host.port_u16().unwrap_or_default();
        let (address, is_encrypted) =
            proxies.client(self.client.ip(), self.is_encrypted, request.headers());
        let client = SocketAddr::new(address, self.client.port());
        let visit = ApiRequest { backend, client, is_encrypted, port };
        let work = runtime.spawn(async move {
            let _place = place;
            until.run_until_cancelled(visit.route(request)).await
        });
        let failed = |_| {
            Refusal::new(
                StatusCode::INTERNAL_SERVER_ERROR,
                "the request failed; the node's log says where",
            )
        };
        work.await.map_err(failed)?.ok_or_else(not_now)?
    }
}

/// Whoever owns another name can make it lead here, and their page would be of the console's origin.
fn is_own(host: &str, names: &[String]) -> bool {
    address::without_brackets(host).parse::<IpAddr>().is_ok()
        || names.iter().any(|name| name.eq_ignore_ascii_case(host))
}

impl ApiRequest {
    async fn route(&self, request: Request<Incoming>) -> Reply {
        let (method, uri) = (request.method().clone(), request.uri().clone());
        let Some(path) = uri.path().strip_prefix("/api/") else {
            return self.shared(request).await;
        };
        let site = request.headers().get("sec-fetch-site");
        if site.is_some_and(|it| it != "same-origin" && it != "none") {
            return Err(Refusal::new(StatusCode::FORBIDDEN, "only the console's own page may ask"));
        }
        match (&method, path) {
            (&Method::POST, "session") => {
                return self.sign_in(&body(request, SIGN_IN_BYTES_MAX).await?).await;
            }
            (&Method::GET, "providers") => return json(&self.backend.authenticator.providers()),
            (&Method::POST, "providers") => {
                return self.begin_sign_in(&body(request, SIGN_IN_BYTES_MAX).await?).await;
            }
            _ => {}
        }
        let proof = request.headers().get(PROOF_HEADER).and_then(|it| it.to_str().ok());
        // Downloads and images can send no header.
        let in_query = objects::parameter(&uri, "proof").filter(|_| method == Method::GET);
        let session = self.session(request.headers(), proof.or(in_query.as_deref())).await?;
        match (method, path) {
            (Method::GET, "session") => self.describe(&session),
            (Method::DELETE, "session") => self.sign_out(&session).await,
            (Method::GET, "ports") => json(&self.backend.ports),
            (_, "s3") => self.objects(session.identity, request).await,
            (Method::POST, _) => {
                let body = body(request, REQUEST_BYTES_MAX).await?;
                match path.split_once('/') {
                    Some(("call", name)) => self.calls(&session)?.by_name(name, &body).await,
                    Some(("kv", verb)) => keys::answer(&self.calls(&session)?, verb, &body).await,
                    None if path == "may" => self.may(&session.identity, &body).await,
                    None if path == "share" => self.share(&session, &body).await,
                    _ => Err(Refusal::unknown()),
                }
            }
            _ => Err(Refusal::unknown()),
        }
    }
}
