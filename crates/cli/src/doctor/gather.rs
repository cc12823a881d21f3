//! The facts of a cluster, with what this machine adds to them.

use std::time::{Duration, UNIX_EPOCH};

use futures::{StreamExt, stream};
use onefold_admin::ClusterStatus;
use onefold_admin::doctor::{ClosedPort, Facts, Visitor};
use onefold_client::{Client, ClientError, RemoteCode};
use onefold_node::client_address;
use tokio::net::TcpStream;

use crate::Global;
use crate::reach::is_loopback;
use crate::status::ask_others;

const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
const DIALS_AT_ONCE_MAX: usize = 128;

/// The facts, and a client of the node that gave them.
pub(super) async fn facts(global: &Global) -> anyhow::Result<(Client, Facts)> {
    let client = global.client().await?;
    let (client, mut facts) = match client.brief_facts().await {
        Err(ClientError::Call(error)) if error.remote_code() == Some(RemoteCode::Unsupported) => {
            of_older(client).await?
        }
        facts => (client, facts?),
    };
    let now_s = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let expiry_s = client.keys().and_then(|keys| u64::try_from(keys.expiry()?).ok());
    facts.visitor = Some(Visitor {
        login_left_s: expiry_s.map(|it| it.saturating_sub(now_s)),
        closed_ports: closed_ports(&facts.status).await,
    });
    Ok((client, facts))
}

/// An older build tells only the status, and in it where a newer one may be.
async fn of_older(client: Client) -> Result<(Client, Facts), ClientError> {
    let status = client.status().await?;
    let newer = ask_others(&client, &status, async |other| other.brief_facts().await).await;
    Ok(newer.unwrap_or_else(|| (client, status.into())))
}

/// Connects to each port that a node says it listens on, and sends nothing.
async fn closed_ports(status: &ClusterStatus) -> Vec<ClosedPort> {
    let is_local = |address: &str| is_loopback(onefold_types::address::host(address));
    let mut ports = Vec::new();
    for report in &status.nodes {
        let (Some(node), peer) = (&report.status, &report.address) else { continue };
        for (purpose, listen) in
            [("peer", peer), ("etcd", &node.etcd), ("S3", &node.s3), ("HTTP", &node.http)]
        {
            let address = client_address(peer, listen);
            // Another machine's loopback is not this one's.
            if is_local(peer) || !is_local(&address) {
                ports.push((node.node, purpose, address));
            }
        }
    }
    let dials = stream::iter(ports).map(async |(node, purpose, address)| {
        let reason = match tokio::time::timeout(DIAL_TIMEOUT, TcpStream::connect(&address)).await {
            Ok(connected) => connected.err()?.to_string(),
            Err(_) => format!("no answer within {} s", DIAL_TIMEOUT.as_secs()),
        };
        Some(ClosedPort { node, purpose: purpose.to_owned(), address, reason })
    });
    dials.buffered(DIALS_AT_ONCE_MAX).filter_map(std::future::ready).collect().await
}
