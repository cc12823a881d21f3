//! The report of a cluster, with what this machine adds to it.

use std::time::{Duration, UNIX_EPOCH};

use futures::{StreamExt, stream};
use onefold_admin::doctor::{ClosedPort, Visitor};
use onefold_admin::{ClusterReport, ReportParts};
use onefold_client::Client;
use onefold_node::client_address;
use tokio::net::TcpStream;

use crate::Global;
use crate::reach::is_loopback;
use crate::status::compat;

const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
const DIALS_AT_ONCE_MAX: usize = 128;

/// The report, and a client of the node that gave it.
pub(super) async fn report(global: &Global) -> anyhow::Result<(Client, ClusterReport)> {
    let client = global.client().await?;
    let answer = client.report(ReportParts::for_doctor()).await;
    let (client, mut report) = match answer {
        Err(error) if compat::is_unknown(&error) => compat::doctor_report(client).await?,
        answer => (client, answer?),
    };
    let now_s = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let expiry_s = client.keys().and_then(|keys| u64::try_from(keys.expiry()?).ok());
    report.visitor = Some(Visitor {
        login_left_s: expiry_s.map(|expiry_s| expiry_s.saturating_sub(now_s)),
        closed_ports: closed_ports(&report).await,
    });
    Ok((client, report))
}

/// Connects to each port that a node says it listens on, and sends nothing.
async fn closed_ports(report: &ClusterReport) -> Vec<ClosedPort> {
    let is_local = |address: &str| is_loopback(onefold_types::address::host(address));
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
