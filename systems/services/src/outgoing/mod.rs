//! The outgoing HTTP calls of processes: a [`Call`] goes in, and a stream of [`CallProgress`] comes out.
//!
//! ```text
//! URL ─▶ allow-list, owner's grants ─▶ resolve ─▶ the same for a restricted address ─▶ connect to that address
//! ```
//!
//! Only a primary calls, and only once the output rule lets the call leave; the host sees to both. Nothing here
//! repeats a request, follows a redirect or uses a proxy.

mod cluster;
mod exchange;
mod request;
#[cfg(test)]
mod tests;

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use onefold_authz::{Denial, Principal};
use onefold_pair::ModuleId;
use onefold_pair::process::{Call, CallError, CallProgress, ProcessKind};
use onefold_transport::Peers;
use onefold_types::service_options::{
    Destination, NetworkGrant, Origin, Restriction, ServiceOptions,
};
use onefold_types::share::{Pool, Share, Taken};
use tokio::time::timeout;

use self::cluster::ClusterAddresses;
use self::exchange::{Connector, Limits, Response};
use crate::store::{Deployment, Store};

/// Most calls that all services of a node have open, each with a socket.
const NODE_CALLS_MAX: usize = 512;

/// Most addresses of one host that are tried.
const ADDRESSES_MAX: usize = 8;

/// Knows what users may do on the network.
#[async_trait]
pub trait NetworkRights: Send + Sync {
    /// Decides by the rights that the owner of a service has now, and records a denial.
    async fn authorize(
        &self,
        owner: &Principal,
        service: &str,
        needed: &NetworkGrant,
    ) -> Result<(), Denial>;
}

/// What the calls of all services on a node share.
pub(crate) struct Outgoing {
    store: Store,
    /// None on a plain cluster.
    rights: Option<Arc<dyn NetworkRights>>,
    cluster: ClusterAddresses,
    connector: Connector,
    sockets: Pool,
}

/// Makes the calls of one service.
pub(crate) struct Caller {
    outgoing: Arc<Outgoing>,
    deployment: Deployment,
    sockets: Share,
    log: Box<dyn Fn(&str) + Send + Sync>,
}

/// Why a call has failed: for the program, and for the service's log.
#[derive(Debug)]
struct Failure {
    error: CallError,
    reason: String,
}

impl Failure {
    fn new(error: CallError, reason: impl fmt::Display) -> Self {
        Self { error, reason: reason.to_string() }
    }

    fn unchecked(reason: impl fmt::Display) -> Self {
        let reason = format!("the service's rights cannot be read now: {reason}");
        Self::new(CallError::ConnectionRefused, reason)
    }
}

/// What a service may call at this moment.
struct Policy {
    options: ServiceOptions,
    owner: Option<Principal>,
}

/// How far a call is.
enum Stage {
    New(Call),
    Reading(Origin, Response, Taken),
    Ended,
}

impl Outgoing {
    pub(crate) fn new(
        store: Store,
        peers: Peers,
        rights: Option<Arc<dyn NetworkRights>>,
    ) -> Arc<Self> {
        Arc::new(Self {
            store,
            rights,
            cluster: ClusterAddresses::new(peers),
            connector: Connector::default(),
            sockets: Pool::new(NODE_CALLS_MAX),
        })
    }

    /// The caller of one replica. `log` gets one line for each call that fails.
    pub(crate) fn caller(
        self: &Arc<Self>,
        deployment: &Deployment,
        log: impl Fn(&str) + Send + Sync + 'static,
    ) -> Arc<Caller> {
        Arc::new(Caller {
            outgoing: Arc::clone(self),
            deployment: deployment.clone(),
            sockets: self.sockets.share(),
            log: Box::new(log),
        })
    }
}

impl Caller {
    /// Makes a call of this module. The stream ends after [`CallProgress::End`] or [`CallProgress::Failed`].
    ///
    /// Nothing leaves before it is polled, the response is read no faster than it is polled, and dropping it closes
    /// the connection.
    pub(crate) fn call(
        self: &Arc<Self>,
        module: ModuleId,
        kind: ProcessKind,
        call: Call,
    ) -> BoxStream<'static, CallProgress> {
        let caller = Arc::clone(self);
        let advance = move |stage| {
            let caller = Arc::clone(&caller);
            async move { caller.advance(module, kind, stage).await }
        };
        stream::unfold(Stage::New(call), advance).boxed()
    }

    async fn advance(
        &self,
        module: ModuleId,
        kind: ProcessKind,
        stage: Stage,
    ) -> Option<(CallProgress, Stage)> {
        Some(match stage {
            Stage::New(call) => match request::origin(&call.url) {
                Ok(origin) => {
                    let begun = self.begin(module, kind, &origin, call).await;
                    begun.unwrap_or_else(|failure| self.fail(&origin, &failure))
                }
                Err(failure) => self.fail(&"a malformed URL", &failure),
            },
            Stage::Reading(origin, mut response, socket) => match response.next_piece().await {
                Ok(Some(piece)) => {
                    (CallProgress::Piece(piece), Stage::Reading(origin, response, socket))
                }
                Ok(None) => (CallProgress::End, Stage::Ended),
                Err(failure) => self.fail(&origin, &failure),
            },
            Stage::Ended => return None,
        })
    }

    /// The line names neither path nor query, which may hold secrets.
    fn fail(&self, target: &dyn fmt::Display, failure: &Failure) -> (CallProgress, Stage) {
        (self.log)(&format!("a call to {target} failed: {}", failure.reason));
        (CallProgress::Failed(failure.error), Stage::Ended)
    }

    async fn begin(
        &self,
        module: ModuleId,
        kind: ProcessKind,
        origin: &Origin,
        call: Call,
    ) -> Result<(CallProgress, Stage), Failure> {
        let limits = Limits::new(call.timeouts);
        let Some(socket) = self.sockets.take(1) else {
            let reason = "this node has as many calls open as it may; try again in a moment";
            return Err(Failure::new(CallError::ConnectionRefused, reason));
        };
        let policy = self.policy(module).await?;
        // Before the name is resolved, since a query to DNS is output too.
        self.require(&policy, origin.destination(), CallError::Denied).await?;
        let request = request::build(origin, call, &policy.options)?;
        let addresses = self.permitted_addresses(&policy, origin, &limits).await?;
        if kind == ProcessKind::Handler && self.is_own(&policy.options, origin, &addresses).await {
            let reason = "that is this service, which answers nobody until its handler returns";
            return Err(Failure::new(CallError::Loop, reason));
        }
        let sending = self.outgoing.connector.send(origin, &addresses, request, limits);
        let (head, response) = sending.await?;
        Ok((head, Stage::Reading(origin.clone(), response, socket)))
    }

    /// The reads are linearizable, so that no call begins under a rule whose end was acknowledged.
    async fn policy(&self, module: ModuleId) -> Result<Policy, Failure> {
        let Outgoing { store, rights, .. } = &*self.outgoing;
        let owner = async {
            if rights.is_none() {
                return Ok(None);
            }
            store.owner(&self.deployment, module).await
        };
        let (options, owner) = tokio::join!(store.options(&self.deployment), owner);
        let options = options.map_err(Failure::unchecked)?;
        Ok(Policy { options, owner: owner.map_err(Failure::unchecked)? })
    }

    /// Requires a destination of both the allow-list and the owner's grants.
    async fn require(
        &self,
        policy: &Policy,
        destination: Destination,
        error: CallError,
    ) -> Result<(), Failure> {
        let service = &self.deployment.name;
        if !policy.options.allows(&destination) {
            let reason = format!(
                "it is not on the allow-list; `onefold service set {service} --allow {destination}` adds it"
            );
            return Err(Failure::new(error, reason));
        }
        let (Some(rights), Some(owner)) = (&self.outgoing.rights, &policy.owner) else {
            return Ok(());
        };
        match rights.authorize(owner, service, &NetworkGrant::Call(destination)).await {
            Ok(()) => Ok(()),
            Err(Denial::Denied(reason)) => Err(Failure::new(error, reason)),
            Err(Denial::Unavailable(reason)) => Err(Failure::unchecked(reason)),
        }
    }

    /// Those addresses of a host that the service may call, at least one. The name is resolved here and never again.
    async fn permitted_addresses(
        &self,
        policy: &Policy,
        origin: &Origin,
        limits: &Limits,
    ) -> Result<Vec<SocketAddr>, Failure> {
        let resolving = tokio::net::lookup_host((origin.host(), origin.port()));
        let resolved = timeout(limits.connect, resolving).await;
        let resolved = resolved
            .map_err(|_| Failure::new(CallError::HostNotFound, "DNS did not answer in time"))?
            .map_err(|error| Failure::new(CallError::HostNotFound, error))?;
        let mut permitted = Vec::new();
        let mut refusal = Failure::new(CallError::HostNotFound, "the host has no address");
        for address in resolved.take(ADDRESSES_MAX) {
            let is_of_cluster = self.outgoing.cluster.contains(address.ip()).await;
            let Some(restriction) = Restriction::of(address.ip(), is_of_cluster) else {
                permitted.push(address);
                continue;
            };
            let destination = origin.at(address.ip()).destination();
            match self.require(policy, destination, CallError::AddressProhibited).await {
                Ok(()) => permitted.push(address),
                Err(Failure { error, reason }) => {
                    let reason =
                        format!("its address {} is {restriction}, and {reason}", address.ip());
                    refusal = Failure { error, reason };
                }
            }
        }
        if permitted.is_empty() {
            return Err(refusal);
        }
        Ok(permitted)
    }

    /// Whether a call would arrive at this very service.
    async fn is_own(&self, options: &ServiceOptions, origin: &Origin, at: &[SocketAddr]) -> bool {
        if !options.hosts.is_empty() {
            let host = origin.host();
            if !options.hosts.iter().any(|own| own.as_str() == host) {
                return false;
            }
            // A load balancer may stand in between.
            if origin.has_default_port() || origin.port() == self.deployment.port {
                return true;
            }
        }
        for address in at {
            if self.outgoing.cluster.serves(*address, self.deployment.port).await {
                return true;
            }
        }
        false
    }
}
