//! A node's part of a support bundle.
//!
//! It has no secrets because it is made only of what is named here: no file, variable or command line is read.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use onefold_admin::doctor::{Dossier, GetDossier};
use onefold_transport::{RemoteCode, RemoteError};
use onefold_types::NodeId;
use parking_lot::Mutex;

use crate::admin::{metrics, reading};
use crate::node::Node;

/// Most bytes of the log that a process keeps in memory.
const LOG_BYTES_MAX: usize = 1 << 20;
const FETCH_TIMEOUT: Duration = Duration::from_secs(8);

/// One for the process, as its log is.
static RECENT: Mutex<VecDeque<u8>> = Mutex::new(VecDeque::new());

/// Takes the lines of the process's log that support bundles shall have, and keeps the newest.
#[derive(Clone, Copy, Debug, Default)]
pub struct RecentLog;

impl io::Write for RecentLog {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        keep(&mut RECENT.lock(), bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Makes room by whole lines.
fn keep(log: &mut VecDeque<u8>, bytes: &[u8]) {
    let bytes = &bytes[..bytes.len().min(LOG_BYTES_MAX)];
    while log.len() + bytes.len() > LOG_BYTES_MAX {
        let line = log.iter().position(|byte| *byte == b'\n').map_or(log.len(), |end| end + 1);
        log.drain(..line);
    }
    log.extend(bytes);
}

pub(super) async fn fetch(node: &Arc<Node>, of: NodeId) -> Result<Dossier, RemoteError> {
    let failed = |reason: String| RemoteError::new(RemoteCode::Unavailable, reason);
    if of != node.id {
        let answer = node.peers.ask::<GetDossier>(of, &of, FETCH_TIMEOUT).await;
        return answer.map_err(|error| failed(error.to_string()));
    }
    let node = Arc::clone(node);
    let make = move || {
        let log = Vec::from(RECENT.lock().clone());
        Dossier {
            settings: settings(&node),
            metrics: metrics::render_with_process(&reading(&node)),
            log: String::from_utf8_lossy(&log).into_owned(),
        }
    };
    tokio::task::spawn_blocking(make).await.map_err(|error| failed(error.to_string()))
}

fn settings(node: &Node) -> BTreeMap<String, String> {
    let (config, security) = (&node.config, &node.config.security);
    let system = rustix::system::uname();
    let system = [system.sysname(), system.release(), system.machine()];
    let processors = std::thread::available_parallelism().map_or(0, usize::from);
    let named = [
        ("version", env!("CARGO_PKG_VERSION").to_owned()),
        ("system", system.map(|it| it.to_string_lossy()).join(" ")),
        ("processors", processors.to_string()),
        ("memory-bytes", onefold_sandbox::machine_memory_bytes().to_string()),
        ("connections", format!("{:?}", node.open_files)),
        ("data-dir", config.data_dir.display().to_string()),
        ("listen", config.listen.clone()),
        ("advertise", config.advertise.clone()),
        ("join", config.join.join(",")),
        ("zone", config.location.zone.clone()),
        ("rack", config.location.rack.clone()),
        ("etcd-listen", config.etcd_listen.clone()),
        ("s3-listen", config.s3_listen.clone()),
        ("s3-domain", config.s3_domain.clone().unwrap_or_default()),
        ("http-listen", config.http_listen.clone()),
        ("keyspace-port-offset", config.keyspace_port_offset.to_string()),
        ("copy-bytes-per-second", config.copy_bytes_per_second.to_string()),
        ("undelete-hours", (config.undelete_grace.as_secs() / 3600).to_string()),
        ("lease-reads", config.lease_reads.to_string()),
        ("etcd-quota-bytes", config.kv.quota_bytes.to_string()),
        ("etcd-auto-compaction", format!("{:?}", config.kv.auto_compaction)),
        ("tls", node.security.ports.peer.is_some().to_string()),
        ("tls-name", security.names.join(",")),
        ("encrypted-at-rest", security.at_rest.is_some().to_string()),
        ("job-sandbox", format!("{:?}", security.jobs.as_ref().and_then(|it| it.mode))),
    ];
    named.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_lines_give_way_whole() {
        let mut log = VecDeque::new();
        for number in 0..100_000 {
            keep(&mut log, format!("this is line {number}\n").as_bytes());
        }
        let text = String::from_utf8(log.clone().into()).expect("text");
        assert!(text.starts_with("this is line") && text.ends_with("line 99999\n"));
        assert!((LOG_BYTES_MAX - 20..=LOG_BYTES_MAX).contains(&text.len()));
        keep(&mut log, &vec![b'x'; 2 * LOG_BYTES_MAX]);
        assert_eq!(log.len(), LOG_BYTES_MAX);
    }
}
