//! A service whose clients go on through the death of its primary.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use futures::FutureExt;
use futures::future::select_ok;
use onefold_admin::{Mode, ServiceInfo, ServiceState};
use onefold_checker::Violation;
use onefold_client::Client;
use onefold_torture::http::Endpoint;
use onefold_torture::ledger::{
    Clients, History, Seen, Standing, Transfer, judge, read_back, service,
};
use onefold_types::NodeId;

/// Few enough that they cost the job nothing.
const CLIENTS: u64 = 8;
/// How long the service may take to have a backup, or to answer in the end.
const TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// As many as it takes for one of them to run on a given node of three: the second one begins on the node
/// that the first one left free.
const NAMES: [&str; 2] = ["ledger", "ledger-2"];

/// What the clients saw.
pub struct Report {
    /// Requests that were answered.
    pub answered: usize,
    /// Longest time that one of them took.
    pub longest_wait: Duration,
    /// What one program that never fails would not have answered.
    pub wrong: Vec<Violation>,
}

/// The running service with its clients.
pub(crate) struct Service {
    client: Client,
    name: &'static str,
    addresses: Arc<[Endpoint]>,
    clients: Clients,
}

impl Service {
    /// Deploys it so that `node` runs it or takes over, at ports that follow `port`.
    pub(crate) async fn start(client: Client, port: u16, node: NodeId) -> anyhow::Result<Self> {
        for (name, port) in NAMES.into_iter().zip((port..).step_by(super::NODES)) {
            let (new, module) = service(name, port, Mode::Pair);
            client.deploy_service(new, module).await?;
            let info = protected(&client, name).await?;
            if info.primary == node || info.backup == Some(node) {
                let addresses: Arc<[Endpoint]> =
                    info.endpoints.into_iter().map(|end| Endpoint::plain(end.address)).collect();
                let clients = Clients::start(CLIENTS, 0, Instant::now(), &addresses);
                return Ok(Self { client, name, addresses, clients });
            }
        }
        bail!("no service runs on node {node}")
    }

    /// Lets a node run it, if that is one of the two that can, and says which one does.
    pub(crate) async fn lead(&self, node: NodeId) -> anyhow::Result<NodeId> {
        let info = protected(&self.client, self.name).await?;
        if info.backup != Some(node) {
            return Ok(info.primary);
        }
        self.client.move_service(self.name).await?;
        Ok(protected(&self.client, self.name).await?.primary)
    }

    /// Stops the clients, and compares what they saw with what the service holds.
    pub(crate) async fn stop(self) -> anyhow::Result<Report> {
        let Seen { transfers, looks, failures } = self.clients.stop(TIMEOUT).await;
        ensure!(failures.is_empty(), "the service failed: {}", failures.join("; "));
        let is_unanswered = |transfer: &Transfer| transfer.has_key && transfer.answer.is_none();
        ensure!(!transfers.iter().any(is_unanswered), "the service does not answer any more");
        // One of the nodes is gone.
        let reading = self.addresses.iter().map(|address| read_back(address, 0, TIMEOUT).boxed());
        let (page, _) = select_ok(reading).await?;
        let answers = transfers.iter().filter_map(|transfer| {
            let (returned, _) = transfer.answer.as_ref()?;
            Some(Duration::from_nanos(returned - transfer.called))
        });
        let answered = answers.clone().count();
        let longest_wait = answers.max().unwrap_or_default();
        let after = Standing { count: page.count, balances: page.balances };
        let before = Standing::default();
        let history = History { before, transfers, looks, listed: page.transfers, after };
        Ok(Report { answered, longest_wait, wrong: judge(&history) })
    }
}

/// How the service is once another node would take it over.
async fn protected(client: &Client, name: &str) -> anyhow::Result<ServiceInfo> {
    let give_up = Instant::now() + TIMEOUT;
    loop {
        let services = client.services().await?;
        let found = services.into_iter().find(|service| service.name == name);
        match found {
            Some(info) if info.state == ServiceState::Protected => return Ok(info),
            _ => ensure!(Instant::now() < give_up, "the service {name} gets no backup"),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
