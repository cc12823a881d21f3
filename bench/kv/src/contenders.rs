//! The servers that are measured beside each other.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use clap::Args;
use onefold_bench_common::NODES;
use onefold_bench_common::fleet::Fleet;
use onefold_bench_common::members::{Kind, Members};
use onefold_bench_common::status::zookeeper_version;
use onefold_bench_common::tls::Transport;
use onefold_bench_common::turns::count;

use crate::wire::Wire;

/// Which servers to measure, and where their data goes.
#[derive(Args, Clone)]
pub(crate) struct Servers {
    /// The product's program; several, to compare builds.
    #[arg(long, required = true)]
    onefold: Vec<PathBuf>,
    /// Programs of etcd, of any versions.
    #[arg(long)]
    etcd: Vec<PathBuf>,
    /// The jar of ZooKeeper, which `java` runs. It is measured only without TLS.
    #[arg(long, requires = "plain")]
    zookeeper: Option<PathBuf>,
    /// No TLS, neither for clients nor between the members.
    #[arg(long)]
    plain: bool,
    /// Folder on the disk to measure.
    #[arg(long, default_value_os_t = std::env::temp_dir())]
    pub(crate) data_dir: PathBuf,
    /// Clients that share a connection; 1 gives each its own.
    #[arg(long, default_value_t = 16, value_parser = count)]
    clients_per_connection: usize,
}

/// A cluster under test.
pub(crate) struct Contender {
    pub(crate) name: String,
    pub(crate) members: Members,
    clients_per_connection: usize,
}

impl Servers {
    /// Starts all clusters; they stay up, and take turns.
    ///
    /// # Errors
    ///
    /// A program cannot be started or finds no leader.
    pub(crate) async fn start(&self) -> Result<Vec<Contender>> {
        println!("{}", self.transport());
        let mut contenders = Vec::new();
        for server in self.list().chain(self.zookeeper.as_deref().map(Server::zookeeper)) {
            contenders.push(self.start_one(server).await?);
        }
        Ok(contenders)
    }

    pub(crate) fn transport(&self) -> Transport {
        Transport::from_flag(self.plain)
    }

    /// Starts the first Onefold without TLS, for a load that has no peer.
    ///
    /// # Errors
    ///
    /// The program cannot be started or finds no leader.
    pub(crate) async fn start_plain_onefold(&self) -> Result<Members> {
        println!("{}", Transport::Plain);
        let program = self.onefold.first().context("a program")?;
        Members::start(Kind::Onefold, program, &self.data_dir, Transport::Plain).await
    }

    /// How clients reach the members, in words.
    pub(crate) fn connections(&self) -> String {
        match self.clients_per_connection {
            1 => "each client has a connection of its own".to_owned(),
            clients => format!("{clients} clients share a connection"),
        }
    }

    /// As [`Self::start`], but only those that speak the etcd API.
    pub(crate) async fn start_etcd_api(&self) -> Result<Vec<Contender>> {
        println!("{}", self.transport());
        let mut contenders = Vec::new();
        for server in self.list() {
            contenders.push(self.start_one(server).await?);
        }
        Ok(contenders)
    }

    /// The servers that speak the etcd API.
    pub(crate) fn list(&self) -> impl Iterator<Item = Server<'_>> {
        let onefold = self.onefold.iter().map(|program| Server { kind: Kind::Onefold, program });
        let etcd = self.etcd.iter().map(|program| Server { kind: Kind::Etcd, program });
        onefold.chain(etcd)
    }

    /// Starts one cluster.
    ///
    /// # Errors
    ///
    /// A program cannot be started or finds no leader.
    pub(crate) async fn start_one(&self, server: Server<'_>) -> Result<Contender> {
        let members = Members::start(server.kind, server.program, &self.data_dir, self.transport())
            .await
            .with_context(|| format!("{} cannot be measured", server.program.display()))?;
        let name = match server.kind {
            Kind::Onefold if self.onefold.len() == 1 => "onefold".to_owned(),
            Kind::Onefold => server.program.display().to_string(),
            Kind::Etcd => format!("etcd {}", etcd_version(server.program)?),
            Kind::ZooKeeper => {
                format!("zookeeper {}", zookeeper_version(&members.clients()[0]).await?)
            }
        };
        Ok(Contender { name, members, clients_per_connection: self.clients_per_connection })
    }
}

/// A program to measure.
#[derive(Clone, Copy)]
pub(crate) struct Server<'a> {
    kind: Kind,
    program: &'a Path,
}

impl<'a> Server<'a> {
    fn zookeeper(jar: &'a Path) -> Self {
        Self { kind: Kind::ZooKeeper, program: jar }
    }
}

fn etcd_version(program: &Path) -> Result<String> {
    let output = Command::new(program).arg("--version").output()?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let version = text.lines().find_map(|line| line.strip_prefix("etcd Version: "));
    Ok(version.context("etcd tells no version")?.to_owned())
}

impl Contender {
    /// The connections of so many clients.
    pub(crate) fn connections(&self, clients: usize) -> usize {
        let connections = clients.div_ceil(self.clients_per_connection);
        let is_spread = connections > 1 && self.clients_per_connection > 1;
        if is_spread { connections.next_multiple_of(NODES) } else { connections }
    }

    /// Connects so many clients: to all members in turn, the leader first.
    ///
    /// # Errors
    ///
    /// A member cannot be reached or there is no leader.
    pub(crate) async fn connect<W: Wire>(&self, clients: usize) -> Result<Fleet<W>> {
        let leader = self.members.wait_for_leader().await?;
        let connections = self.connections(clients);
        let addresses = self.members.clients();
        let order = (0..connections).map(|at| addresses[(leader + at) % NODES].as_str());
        Fleet::connect_with(self.members.tls(), order)
    }
}
