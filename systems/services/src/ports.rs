//! The ports of the services on this node.

use std::collections::BTreeMap;
use std::sync::Arc;

use onefold_pair::process::ProcessKind;
use onefold_tls::{Acceptor, Listener};
use onefold_types::service::ServiceEndpoint;
use onefold_types::service_options::ServiceKind;
use onefold_types::{DurationCounts, DurationHistogram, NodeId};
use onefold_worker::spawn;
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::catalog::{Known, Services};
use crate::front::{Front, Route, Routes};
use crate::router::Router;
use crate::supervisor::Supervisor;

/// Knows the certificate that a node shows to the clients of services.
pub trait CertificateCheck: Send + Sync {
    /// Whether it is valid for a host name.
    fn covers(&self, host: &str) -> bool;
}

/// Where a node listens for the clients of services.
#[derive(Clone)]
pub struct Listening {
    /// The host to listen on.
    pub host: String,
    /// The host that clients are told.
    pub advertised: String,
    /// What this node adds to a service's port.
    pub offset: u16,
    /// How the ports are encrypted, if they are.
    pub acceptor: Option<Acceptor>,
    /// Their certificate, if they are.
    pub certificate: Option<Arc<dyn CertificateCheck>>,
}

struct OpenPort {
    routes: watch::Sender<Routes>,
    stop: CancellationToken,
    serving: JoinHandle<()>,
}

/// The way from this node's clients to one service.
#[derive(Clone)]
struct Entrance {
    token: u64,
    kind: ServiceKind,
    route: Arc<Route>,
    durations: Arc<DurationHistogram>,
    /// Why no client comes in.
    problem: Option<String>,
}

/// The ports of all services. Those with host names may share one.
pub(crate) struct Ports {
    supervisor: Arc<Supervisor>,
    listening: Listening,
    front: Front,
    entrances: Mutex<BTreeMap<String, Entrance>>,
}

impl Ports {
    pub(crate) fn new(
        supervisor: Arc<Supervisor>,
        listening: Listening,
        front: Front,
    ) -> Arc<Self> {
        Arc::new(Self { supervisor, listening, front, entrances: Mutex::default() })
    }

    /// Opens and closes ports as services come and go, until it shall stop; then open requests end first.
    pub(crate) async fn run(self: Arc<Self>, stop: CancellationToken) {
        let mut news = self.supervisor.catalog.subscribe();
        // The services may have been read before this began.
        news.mark_changed();
        let mut looks = tokio::time::interval(std::time::Duration::from_secs(1));
        looks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut open = BTreeMap::new();
        loop {
            tokio::select! {
                () = stop.cancelled() => break,
                _ = news.changed() => {}
                // A port that was taken may be free now.
                _ = looks.tick(), if self.has_failed() => {}
            }
            let services = Arc::clone(&news.borrow_and_update());
            self.reconcile(&mut open, &services).await;
        }
        self.entrances.lock().clear();
        for port in open.into_values() {
            port.stop.cancel();
            // A panic in it was logged by its task.
            let _ = port.serving.await;
        }
    }

    /// What the channels of this node's clients have in common.
    pub(crate) fn front(&self) -> u64 {
        self.front.id()
    }

    /// What this node adds to the port of a service.
    pub(crate) fn offset(&self) -> u16 {
        self.listening.offset
    }

    /// Whether clients would refuse this node's certificate under one of a service's host names.
    pub(crate) fn lacks_certificate_for(&self, known: &Known) -> bool {
        let Some(certificate) = &self.listening.certificate else { return false };
        known.profile.hosts.iter().any(|host| !certificate.covers(host.as_str()))
    }

    /// The latency of requests at each open port, by service.
    pub(crate) fn request_durations(&self) -> Vec<(String, DurationCounts)> {
        let entrances = self.entrances.lock();
        let open = entrances.iter().filter(|(_, entrance)| entrance.problem.is_none());
        open.map(|(name, entrance)| (name.clone(), entrance.durations.counts())).collect()
    }

    fn has_failed(&self) -> bool {
        self.entrances.lock().values().any(|entrance| entrance.problem.is_some())
    }

    /// Makes the open ports, by the number that services name, and their routes what the catalog says.
    async fn reconcile(&self, open: &mut BTreeMap<u16, OpenPort>, services: &Services) {
        let mut entrances = self.entrances_for(services);
        let (wanted, displaced) = routes_by_port(services, &entrances);
        for (_, port) in open.extract_if(.., |number, _| !wanted.contains_key(number)) {
            port.stop.cancel();
        }
        let mut failures = BTreeMap::new();
        for (number, routes) in wanted {
            if let Some(port) = open.get(&number) {
                port.routes.send_replace(routes);
                continue;
            }
            match self.listen(number, routes).await {
                Ok(port) => drop(open.insert(number, port)),
                Err(problem) => drop(failures.insert(number, problem)),
            }
        }
        for (name, entrance) in &mut entrances {
            let problem = if displaced.contains(&name.as_str()) {
                Some("an older service has that port".to_owned())
            } else {
                failures.get(&services[name].deployment.port).cloned()
            };
            if let (Some(problem), None) = (&problem, &entrance.problem) {
                tracing::warn!(service = name, "cannot listen: {problem}");
            }
            entrance.problem = problem;
        }
        *self.entrances.lock() = entrances;
    }

    /// An entrance for each service. Those of services that are gone are closed.
    fn entrances_for(&self, services: &Services) -> BTreeMap<String, Entrance> {
        let mut entrances = BTreeMap::new();
        for (name, entrance) in self.entrances.lock().iter() {
            if services.get(name).is_some_and(|known| known.deployment.token == entrance.token) {
                entrances.insert(name.clone(), entrance.clone());
            } else {
                entrance.route.close();
            }
        }
        for (name, known) in services {
            let entrance = entrances.entry(name.clone()).or_insert_with(|| self.entrance(known));
            entrance.route.trust(known.profile.trusted_proxies.iter().copied().collect());
            if entrance.kind != known.profile.kind {
                entrance.kind = known.profile.kind;
                entrance.route.set_kind(process_kind(entrance.kind));
            }
        }
        entrances
    }

    fn entrance(&self, Known { deployment, profile, .. }: &Known) -> Entrance {
        let durations = Arc::default();
        let router = Router {
            supervisor: Arc::clone(&self.supervisor),
            service: deployment.name.clone(),
            durations: Arc::clone(&durations),
        };
        let route =
            self.front.route(Arc::new(router), deployment.protocol, process_kind(profile.kind));
        Entrance { token: deployment.token, kind: profile.kind, route, durations, problem: None }
    }

    async fn listen(&self, number: u16, routes: Routes) -> Result<OpenPort, String> {
        let Listening { host, offset, acceptor, .. } = &self.listening;
        let port = number.checked_add(*offset).ok_or("there is no such port")?;
        let socket =
            TcpListener::bind((host.as_str(), port)).await.map_err(|error| error.to_string())?;
        let listener = Listener::new(socket, acceptor.clone());
        let (routes, followed) = watch::channel(routes);
        let stop = CancellationToken::new();
        let serving = spawn(self.front.clone().serve(listener, followed, stop.clone()));
        Ok(OpenPort { routes, stop, serving })
    }

    /// Where clients of a service come in here.
    pub(crate) fn endpoint(
        &self,
        node: NodeId,
        name: &str,
        known: &Known,
    ) -> Option<ServiceEndpoint> {
        let port = known.deployment.port.checked_add(self.listening.offset).unwrap_or_default();
        let problem = self.entrances.lock().get(name)?.problem.clone();
        let address = format!("{}:{port}", self.listening.advertised);
        Some(ServiceEndpoint { node, address, problem })
    }
}

fn process_kind(kind: ServiceKind) -> Option<ProcessKind> {
    match kind {
        ServiceKind::Handler => Some(ProcessKind::Handler),
        ServiceKind::Command => Some(ProcessKind::Command),
        _ => None,
    }
}

/// The routes of each port, and the services that cannot share theirs with an older one. There are such only if
/// both were deployed at the same moment.
fn routes_by_port<'a>(
    services: &'a Services,
    entrances: &BTreeMap<String, Entrance>,
) -> (BTreeMap<u16, Routes>, Vec<&'a str>) {
    let mut by_age: Vec<&Known> = services.values().collect();
    by_age.sort_by_key(|known| known.deployment.deployed);
    let mut ports = BTreeMap::new();
    let mut displaced = Vec::new();
    for Known { deployment, profile, .. } in by_age {
        let route = &entrances[&deployment.name].route;
        let has_hosts = !profile.hosts.is_empty();
        let own = profile.hosts.iter().map(|host| (host.to_string(), Arc::clone(route)));
        match ports.get_mut(&deployment.port) {
            Some(Routes::ByHost(shared)) if has_hosts => shared.extend(own),
            Some(_) => displaced.push(deployment.name.as_str()),
            None => {
                let routes = if has_hosts {
                    Routes::ByHost(own.collect())
                } else {
                    Routes::Only(Arc::clone(route))
                };
                ports.insert(deployment.port, routes);
            }
        }
    }
    (ports, displaced)
}
