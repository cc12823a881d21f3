//! The ports of the services on this node.

use std::collections::BTreeMap;
use std::sync::Arc;

use onefold_tls::{Acceptor, Listener};
use onefold_types::service::ServiceEndpoint;
use onefold_types::{DurationCounts, DurationHistogram, NodeId};
use onefold_worker::spawn;
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::catalog::{Known, Services};
use crate::front::{Front, Routes};
use crate::router::Router;
use crate::supervisor::Supervisor;

/// Where a node listens for the clients of services.
#[derive(Clone, Debug)]
pub struct Listening {
    /// The host to listen on.
    pub host: String,
    /// The host that clients are told.
    pub advertised: String,
    /// What this node adds to a service's port.
    pub offset: u16,
    /// How the ports are encrypted, if they are.
    pub acceptor: Option<Acceptor>,
}

impl Listening {
    fn port(&self, known: &Known) -> Option<u16> {
        known.deployment.port.checked_add(self.offset)
    }
}

enum Port {
    Open {
        token: u64,
        stop: CancellationToken,
        serving: JoinHandle<()>,
        durations: Arc<DurationHistogram>,
    },
    Failed {
        token: u64,
        problem: String,
    },
}

/// The ports by service.
pub(crate) struct Ports {
    supervisor: Arc<Supervisor>,
    listening: Listening,
    front: Front,
    ports: Mutex<BTreeMap<String, Port>>,
}

impl Ports {
    pub(crate) fn new(
        supervisor: Arc<Supervisor>,
        listening: Listening,
        front: Front,
    ) -> Arc<Self> {
        Arc::new(Self { supervisor, listening, front, ports: Mutex::default() })
    }

    /// Opens and closes ports as services come and go, until it shall stop; then open requests end first.
    pub(crate) async fn run(self: Arc<Self>, stop: CancellationToken) {
        let mut news = self.supervisor.catalog.subscribe();
        // The services may have been read before this began.
        news.mark_changed();
        let mut looks = tokio::time::interval(std::time::Duration::from_secs(1));
        looks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = stop.cancelled() => break,
                _ = news.changed() => {}
                // A port that was taken may be free now.
                _ = looks.tick(), if self.has_failed() => {}
            }
            let services = Arc::clone(&news.borrow_and_update());
            self.open(&services).await;
        }
        let ports = std::mem::take(&mut *self.ports.lock());
        for port in ports.into_values() {
            if let Port::Open { stop, serving, .. } = port {
                stop.cancel();
                // A panic in it was logged by its task.
                let _ = serving.await;
            }
        }
    }

    /// What the channels of this node's clients have in common.
    pub(crate) fn front(&self) -> u64 {
        self.front.id()
    }

    /// The latency of requests at each open port, by service.
    pub(crate) fn request_durations(&self) -> Vec<(String, DurationCounts)> {
        let counts = |(name, port): (&String, &Port)| match port {
            Port::Open { durations, .. } => Some((name.clone(), durations.counts())),
            Port::Failed { .. } => None,
        };
        self.ports.lock().iter().filter_map(counts).collect()
    }

    fn has_failed(&self) -> bool {
        self.ports.lock().values().any(|port| matches!(port, Port::Failed { .. }))
    }

    async fn open(&self, services: &Services) {
        self.close_unless(services);
        for (name, known) in services {
            let token = known.deployment.token;
            let is_open = matches!(self.ports.lock().get(name), Some(Port::Open { .. }));
            if is_open {
                continue;
            }
            let port = match self.listening.port(known) {
                Some(port) => match TcpListener::bind((self.listening.host.as_str(), port)).await {
                    Ok(listener) => self.serve(name, known, listener),
                    Err(error) => Port::Failed { token, problem: error.to_string() },
                },
                None => Port::Failed { token, problem: "there is no such port".to_owned() },
            };
            let mut ports = self.ports.lock();
            if let (Port::Failed { problem, .. }, None) = (&port, ports.get(name)) {
                tracing::warn!(service = name, "cannot listen: {problem}");
            }
            ports.insert(name.clone(), port);
        }
    }

    fn serve(&self, name: &str, known: &Known, listener: TcpListener) -> Port {
        let (supervisor, durations) = (Arc::clone(&self.supervisor), Arc::default());
        let router =
            Router { supervisor, service: name.to_owned(), durations: Arc::clone(&durations) };
        let (stop, protocol) = (CancellationToken::new(), known.deployment.protocol);
        let listener = Listener::new(listener, self.listening.acceptor.clone());
        let route = self.front.route(Arc::new(router), protocol, None);
        let serving = self.front.clone().serve(listener, Routes::Only(route).fixed(), stop.clone());
        Port::Open { token: known.deployment.token, stop, serving: spawn(serving), durations }
    }

    fn close_unless(&self, services: &Services) {
        self.ports.lock().retain(|name, port| {
            let (Port::Open { token, .. } | Port::Failed { token, .. }) = port;
            let is_wanted = services.get(name).is_some_and(|it| it.deployment.token == *token);
            if let (Port::Open { stop, .. }, false) = (port, is_wanted) {
                stop.cancel();
            }
            is_wanted
        });
    }

    /// Where clients of a service come in here.
    pub(crate) fn endpoint(
        &self,
        node: NodeId,
        name: &str,
        known: &Known,
    ) -> Option<ServiceEndpoint> {
        let port = self.listening.port(known).unwrap_or_default();
        let problem = match self.ports.lock().get(name)? {
            Port::Open { .. } => None,
            Port::Failed { problem, .. } => Some(problem.clone()),
        };
        let address = format!("{}:{port}", self.listening.advertised);
        Some(ServiceEndpoint { node, address, problem })
    }
}
