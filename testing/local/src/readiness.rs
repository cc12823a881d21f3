//! Whether nodes that were started are ready, and serve.

use std::time::Duration;

use anyhow::{bail, ensure};
use onefold_client::Client;
use onefold_kv::RangeRequest;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// How long nodes may take to be ready, recovery of their data included.
pub(crate) const READY_TIMEOUT: Duration = Duration::from_secs(120);
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a node that was started again may take to be ready before that is left to itself.
const NODE_READY_TIMEOUT: Duration = Duration::from_secs(10);

/// A node whose process has just been started. It does not borrow its cluster, so several can be waited for at once.
pub struct StartingNode {
    pub(crate) id: u64,
    pub(crate) http: String,
    /// Gets the node's last words when the cluster [reaps](crate::LocalCluster::reap) it.
    pub(crate) ended: oneshot::Receiver<String>,
}

impl StartingNode {
    /// Waits until the node answers, and returns its number. Whether it is ready depends on the others too, so
    /// that is only waited for a little.
    pub async fn wait(self) -> anyhow::Result<u64> {
        let Self { id, http, ended } = self;
        let started = Instant::now();
        let answering = async {
            loop {
                let is_late = started.elapsed() > NODE_READY_TIMEOUT;
                if answers(&http, "/readyz").await || (is_late && answers(&http, "/livez").await) {
                    return Ok(id);
                }
                ensure!(started.elapsed() < READY_TIMEOUT, "node {id} does not answer");
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            outcome = answering => outcome,
            reason = ended => {
                bail!("node {id} did not start: {}", reason.as_deref().unwrap_or("it was stopped"))
            }
        }
    }
}

/// Fails unless the node answers for keys, files and access keys, and knows of that many nodes that
/// take files' data.
pub(crate) async fn serves(peer: &str, nodes: usize) -> anyhow::Result<()> {
    let client = Client::new(vec![peer.to_owned()])?;
    client.s3_keys().await?;
    client.kv().range(RangeRequest { count_only: true, ..RangeRequest::key("onefold") }).await?;
    let usage = client.files().usage().await?;
    let known = usage.servers.iter().filter(|server| server.alive).count();
    ensure!(known >= nodes, "only {known} of {nodes} nodes take files' data yet");
    Ok(())
}

/// Whether a node's page says yes.
pub(crate) async fn answers(address: &str, page: &str) -> bool {
    let ask = async {
        let mut stream = TcpStream::connect(address).await?;
        let request =
            format!("GET {page} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        let mut answer = [0u8; 12];
        stream.read_exact(&mut answer).await?;
        Ok::<_, std::io::Error>(answer.ends_with(b"200"))
    };
    matches!(tokio::time::timeout(Duration::from_secs(2), ask).await, Ok(Ok(true)))
}
