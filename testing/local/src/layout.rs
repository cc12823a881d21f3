//! Which node of a local cluster listens where and keeps its data where.

use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use serde::{Deserialize, Serialize};

/// The access key that local clusters accept, on loopback only.
pub const S3_ACCESS_KEY: &str = "onefold";
/// The secret of [`S3_ACCESS_KEY`].
pub const S3_SECRET_KEY: &str = "onefold-secret";

/// Most nodes that a local cluster is started with. The customary ports leave room for few more.
pub const NODES_MAX: usize = 100;

/// Most nodes that can found a cluster together.
const FOUNDERS_MAX: usize = 9;

/// The founders of a larger cluster: as many as its groups have replicas, so that none has to move.
const FOUNDERS_OF_LARGE: usize = 5;

/// Nodes of a local cluster unless somebody wishes otherwise.
pub const NODES_DEFAULT: usize = 3;

/// The file that says which nodes run; other programs rely on its name and fields, and on that the nodes
/// serve once it is there.
const STATE_FILE: &str = "dev.json";

/// The same while the nodes start.
const STARTING_FILE: &str = "dev.starting.json";

const PEER_PORT: u16 = 7000;
const ETCD_PORT: u16 = 2379;
const S3_PORT: u16 = 9000;
const HTTP_PORT: u16 = 8080;
/// From the ports of one node to those of the next.
pub const PORT_STRIDE: u16 = 10;

/// How many of a new cluster's nodes found it. The others join.
pub fn founders_among(nodes: usize) -> usize {
    if nodes <= FOUNDERS_MAX { nodes } else { FOUNDERS_OF_LARGE }
}

/// The four ports of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ports {
    /// For other nodes and the `onefold` program.
    pub peer: u16,
    /// For etcd clients.
    pub etcd: u16,
    /// For S3 clients.
    pub s3: u16,
    /// For the console, metrics and health checks.
    pub http: u16,
}

impl Ports {
    /// The ports of the node with this number, from 1.
    pub fn of_node(id: u64, base: Option<u16>) -> anyhow::Result<Self> {
        Self::of(usize::try_from(id.saturating_sub(1)).unwrap_or(usize::MAX), base)
    }

    /// The ports of the node with this position, from 0. With a base port all four follow it;
    /// without one, each protocol has its customary port.
    pub fn of(position: usize, base: Option<u16>) -> anyhow::Result<Self> {
        let shift = u16::try_from(position).ok().and_then(|p| p.checked_mul(PORT_STRIDE));
        let at = |first: u16, plus: u16| {
            shift
                .and_then(|shift| first.checked_add(shift)?.checked_add(plus))
                .context("the ports would pass 65535; choose a smaller --base-port")
        };
        Ok(match base {
            Some(base) => Self {
                peer: at(base, 0)?,
                etcd: at(base, 1)?,
                s3: at(base, 2)?,
                http: at(base, 3)?,
            },
            None => Self {
                peer: at(PEER_PORT, 0)?,
                etcd: at(ETCD_PORT, 0)?,
                s3: at(S3_PORT, 0)?,
                // Further up, these are the S3 ports of the first nodes.
                http: at(HTTP_PORT, u16::from(at(HTTP_PORT, 0)? >= S3_PORT))?,
            },
        })
    }

    /// Each port with what it is for.
    pub fn named(&self) -> [(&'static str, u16); 4] {
        [("peer", self.peer), ("etcd", self.etcd), ("S3", self.s3), ("http", self.http)]
    }
}

/// One entry of `dev.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeEntry {
    /// The node's number, from 1.
    pub id: u64,
    /// 0 while the node does not run.
    pub pid: u32,
    /// Its data directory.
    pub data_dir: PathBuf,
    /// Its address for etcd clients.
    pub etcd: String,
    /// Its address for S3 clients.
    pub s3: String,
    /// The address of its console, metrics and health checks.
    pub http: String,
    /// Its address for other nodes and the `onefold` program.
    pub peer: String,
}

impl NodeEntry {
    /// The entry of the node with this number, not running.
    pub fn new(folder: &Path, id: u64, base: Option<u16>) -> anyhow::Result<Self> {
        let ports = Ports::of_node(id, base)?;
        let address = |port: u16| format!("127.0.0.1:{port}");
        Ok(Self {
            id,
            pid: 0,
            data_dir: Self::data_dir_of(folder, id),
            etcd: address(ports.etcd),
            s3: address(ports.s3),
            http: address(ports.http),
            peer: address(ports.peer),
        })
    }

    /// Where the node with this number keeps its data.
    pub fn data_dir_of(folder: &Path, id: u64) -> PathBuf {
        folder.join(format!("node{id}"))
    }

    /// What the node adds to the ports of keyspaces: all nodes share this host.
    pub fn keyspace_port_offset(&self) -> u64 {
        self.id.saturating_sub(1)
    }

    /// Where the node's messages go.
    pub fn log_path(&self) -> PathBuf {
        self.data_dir.with_extension("log")
    }
}

/// Ports are claimed in blocks of so many.
const BLOCK_PORTS: u16 = 100;

/// Keeps other local clusters from the block of ports that begins at `first`, until the result is dropped. None if
/// another has it. Names of abstract sockets belong to the network namespace as ports do, and end with their process.
pub fn claim_port_block(first: u16) -> Option<UnixListener> {
    let name = SocketAddr::from_abstract_name(format!("onefold-ports-{first}")).ok()?;
    UnixListener::bind_addr(&name).ok()
}

/// A base port from which on that many nodes find all their ports free. They are claimed until this process ends:
/// clients would take another cluster at the ports of a node that is down, or comes later, for their own.
pub fn free_base_port(nodes: usize) -> anyhow::Result<u16> {
    const FIRST: u16 = 20_000;
    // From 32768 on, an outgoing connection could take the port of a node that is down or comes later.
    const TRIES: u16 = 120;
    let start: u16 = rand::random_range(0..TRIES);
    for attempt in 0..TRIES {
        let base = FIRST + (start + attempt) % TRIES * BLOCK_PORTS;
        let mut ports = Vec::new();
        for position in 0..nodes {
            ports.extend(Ports::of(position, Some(base))?.named().map(|(_, port)| port));
        }
        let free = |port: &u16| std::net::TcpListener::bind(("127.0.0.1", *port)).is_ok();
        let last = ports.last().copied().unwrap_or(base);
        let blocks = (base..=last).step_by(BLOCK_PORTS.into());
        let claims: Option<Vec<_>> = blocks.map(claim_port_block).collect();
        if claims.is_some() && ports.iter().all(free) {
            std::mem::forget(claims);
            return Ok(base);
        }
    }
    bail!("no free ports for {nodes} nodes were found between 20000 and 32000; stop some program")
}

/// Reads which nodes a cluster had when it ran last, or began to start; `None` if it never did.
pub(crate) fn read_state(folder: &Path) -> anyhow::Result<Option<Vec<NodeEntry>>> {
    for name in [STATE_FILE, STARTING_FILE] {
        if let Some(nodes) = read_nodes(&folder.join(name))? {
            return Ok(Some(nodes));
        }
    }
    Ok(None)
}

fn read_nodes(path: &Path) -> anyhow::Result<Option<Vec<NodeEntry>>> {
    let text = match std::fs::read(path) {
        Ok(text) => text,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error).with_context(|| format!("cannot read {}", path.display())),
    };
    match serde_json::from_slice(&text) {
        Ok(nodes) => Ok(Some(nodes)),
        Err(error) => bail!(
            "{} is damaged ({error}); delete it and start `onefold dev` again, the data stays",
            path.display()
        ),
    }
}

/// Says which nodes there are, in `dev.json` once they serve, and until then elsewhere. A reader sees
/// the old or the new list, and no `dev.json` while nodes start.
pub(crate) fn write_state(folder: &Path, nodes: &[NodeEntry], serve: bool) -> anyhow::Result<()> {
    let (path, starting) = (folder.join(STATE_FILE), folder.join(STARTING_FILE));
    let (present, absent) = if serve { (&path, &starting) } else { (&starting, &path) };
    let write = || {
        onefold_disk::replace(present, &serde_json::to_vec_pretty(nodes)?)?;
        onefold_disk::remove_file(absent)
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn ports_of_nodes_that_do_not_run_yet_are_claimed() {
        let base = free_base_port(12).unwrap();
        assert!(claim_port_block(base).is_none());
        assert!(claim_port_block(base + BLOCK_PORTS).is_none());
    }

    #[test]
    fn nodes_are_listed_for_others_only_while_they_serve() {
        let folder = tempfile::tempdir().unwrap();
        let nodes = [NodeEntry::new(folder.path(), 1, None).unwrap()];
        let is_listed = || folder.path().join("dev.json").exists();
        assert!(read_state(folder.path()).unwrap().is_none());
        for serve in [false, true, false] {
            write_state(folder.path(), &nodes, serve).unwrap();
            assert_eq!(is_listed(), serve);
            assert_eq!(read_state(folder.path()).unwrap().unwrap(), nodes);
        }
    }

    #[test]
    fn ports_are_the_customary_ones_or_follow_the_base() {
        let plain = Ports::of(1, None).unwrap();
        assert_eq!(plain, Ports { peer: 7010, etcd: 2389, s3: 9010, http: 8090 });
        let moved = Ports::of(2, Some(20000)).unwrap();
        assert_eq!(moved, Ports { peer: 20020, etcd: 20021, s3: 20022, http: 20023 });
        assert!(Ports::of(2, Some(65530)).is_err());
    }

    #[test]
    fn no_two_nodes_of_the_largest_cluster_share_a_port() {
        for base in [None, Some(20000)] {
            let ports = (0..NODES_MAX).flat_map(|at| Ports::of(at, base).unwrap().named());
            let ports: std::collections::BTreeSet<u16> = ports.map(|(_, port)| port).collect();
            assert_eq!(ports.len(), 4 * NODES_MAX);
        }
    }
}
