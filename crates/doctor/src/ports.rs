//! What this machine adds to the report of a cluster.

use std::time::{Duration, UNIX_EPOCH};

use futures::{StreamExt, stream};
use onefold_admin::ClusterReport;
use onefold_admin::doctor::{ClosedPort, Visitor};
use onefold_client::Client;
use onefold_membership::addresses::{client_address, is_loopback};
use onefold_types::address::host;
use tokio::net::TcpStream;

const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
const DIALS_AT_ONCE_MAX: usize = 128;

/// How the cluster of a report looks from here, with the login of this client.
pub async fn visit(client: &Client, report: &ClusterReport) -> Visitor {
    let now_s = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let expiry_s = client.keys().and_then(|keys| u64::try_from(keys.expiry()?).ok());
    Visitor {
        login_left_s: expiry_s.map(|expiry_s| expiry_s.saturating_sub(now_s)),
        closed_ports: closed_ports(report).await,
    }
}

/// Connects to each port that a node says it listens on, and sends nothing.
async fn closed_ports(report: &ClusterReport) -> Vec<ClosedPort> {
    let is_local = |address: &str| is_loopback(host(address));
    let mut ports = Vec::new();
    for member in &report.nodes {
        let Some(node) = &member.status else { continue };
        let peer = &member.address;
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
