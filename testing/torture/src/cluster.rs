//! The cluster under torture: how it is formed, grows and shrinks, and how clients reach its nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bytes::Bytes;
use futures::future::{join_all, try_join_all};
use hyper::Request;
use jiff::{SignedDuration, Timestamp};
use onefold_admin::{Claimant, NodeInfo, NodeRemoval, NodeState, User, redeem};
use onefold_checker::history::Nanos;
use onefold_client::Client;
use onefold_local::retry_for;
use onefold_local::{NodeEntry, check_ports, founders_among, raise_open_files_limit};
use onefold_security::SecurityConfig;
use onefold_tls::{Connector, Login, NewKey, Protocol, Role, write_secret};
use onefold_types::{ClusterId, NodeId};
use parking_lot::Mutex;

use crate::certificates;
use crate::client_faults::ClientLink;
use crate::etcd::session::Address;
use crate::excuses::Excuses;
use crate::foreign::ForeignCluster;
use crate::http::{Connection, Endpoint};
use crate::interposer::{self, Controls};
use crate::machines::{Admission, Ending, Launch, Machines};
use crate::network::Network;
use crate::program::Program;

/// How long a cluster without faults may take to be whole again, and its clients to be told everything.
pub const TIMEOUT: Duration = Duration::from_secs(120);

/// How long a change of membership may take: it goes on through the faults of a round.
pub const CHANGE_TIMEOUT: Duration = TIMEOUT.saturating_mul(2);
/// Pause between two looks at the registry, each of which is a call to every node.
const REGISTRY_INTERVAL: Duration = Duration::from_millis(500);
/// How long a node that was removed is given to end by itself.
const REMOVED_TIMEOUT: Duration = Duration::from_secs(15);
const HEALTH_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause between two looks at the ports where no node runs, and the time for an answer there.
const VACANCY_INTERVAL: Duration = Duration::from_millis(500);
const VACANCY_TIMEOUT: Duration = Duration::from_secs(3);
const TOKEN_LIFETIME: Duration = Duration::from_secs(3600);

/// What the cluster shall be.
pub struct Options {
    pub folder: PathBuf,
    pub base_port: u16,
    /// Nodes at the beginning.
    pub nodes: u64,
    /// The most that there will be.
    pub machines: u64,
    pub program: PathBuf,
    /// That of an earlier release, on which the cluster is formed.
    pub older_program: Option<PathBuf>,
    pub node_flags: Vec<String>,
    pub is_encrypted: bool,
    pub has_disks: bool,
    /// Whether clocks are wrong or skip, so that nodes cannot issue their own certificates.
    pub changes_clocks: bool,
    /// Whether clocks or syncs have faults.
    pub has_interposer: bool,
    /// Whether the connections of clients have faults.
    pub has_client_links: bool,
    /// Disks for chunks of each machine; without any they are in its data directory.
    pub chunk_disks: usize,
}

/// How clients reach one machine.
#[derive(Clone)]
pub struct Node {
    /// The machine's number.
    pub id: u64,
    /// Asks this node and no other.
    pub client: Client,
    pub etcd: Address,
    pub s3: Endpoint,
    http: Endpoint,
    controls: Option<Arc<Controls>>,
}

impl Node {
    /// Reaches a machine with the login of `any`.
    pub fn new(
        entry: &NodeEntry,
        any: &Client,
        controls: Option<Arc<Controls>>,
    ) -> anyhow::Result<Self> {
        let endpoint = |address: &String, protocol| {
            let tls = any.keys().map(|keys| Connector::new(protocol, keys)).transpose()?;
            anyhow::Ok(Endpoint { address: address.clone(), tls, link: None })
        };
        Ok(Self {
            id: entry.id,
            client: any.at(None, vec![entry.peer.clone()])?,
            etcd: Address { node: NodeId(entry.id), etcd: endpoint(&entry.etcd, Protocol::Grpc)? },
            s3: endpoint(&entry.s3, Protocol::Web)?,
            http: endpoint(&entry.http, Protocol::Web)?,
            controls,
        })
    }

    /// Has all connections but those for its health pass through a new link.
    async fn put_behind_link(&mut self) -> anyhow::Result<Arc<ClientLink>> {
        let mut link = ClientLink::default();
        let peer = link.listen_for(&self.client.addresses()[0]).await?;
        self.client = self.client.at(None, vec![peer])?;
        let link = Arc::new(link);
        self.etcd.etcd.link = Some(link.clone());
        self.s3.link = Some(link.clone());
        Ok(link)
    }

    /// What the machine's wall clock shows.
    pub fn wall_clock(&self) -> Timestamp {
        let ahead = self.controls.as_ref().map_or(0, |controls| controls.wall_ahead_seconds());
        Timestamp::now() + SignedDuration::from_secs(ahead)
    }

    /// Fails unless a page of the node's health, such as `/readyz`, says yes.
    pub async fn check(&self, page: &str) -> anyhow::Result<()> {
        let (request, mut connection) = (Request::get(page), Connection::default());
        let answer = connection.send(&self.http, request, Bytes::new(), HEALTH_TIMEOUT).await;
        let answer = answer.with_context(|| format!("node {} does not answer", self.id))?;
        let said = String::from_utf8_lossy(answer.body());
        ensure!(answer.status().is_success(), "node {} says at {page}: {}", self.id, said.trim());
        Ok(())
    }

    /// Where it serves the service that was deployed at this port.
    pub fn service(&self, port: u16) -> Endpoint {
        Endpoint { address: self.address_of(port), ..self.s3.clone() }
    }

    /// Where it serves the keyspace that was created with this port.
    pub fn keyspace(&self, port: u16) -> Address {
        let etcd = Endpoint { address: self.address_of(port), ..self.etcd.etcd.clone() };
        Address { node: self.etcd.node, etcd }
    }

    fn address_of(&self, port: u16) -> String {
        format!("127.0.0.1:{}", u64::from(port) + Machines::port_offset(self.id))
    }
}

/// The cluster and its network.
pub struct Cluster {
    pub machines: Machines,
    pub network: Network,
    /// One for each machine, with or without a node.
    pub nodes: Vec<Node>,
    /// The same as the workloads' clients reach them: through `client_links`, if there are any.
    pub nodes_for_clients: Vec<Node>,
    pub client_links: BTreeMap<u64, Arc<ClientLink>>,
    /// Asks any node, as an administrator.
    pub client: Client,
    /// The same by the command line.
    pub program: Program,
    /// All times of a run are counted from here.
    pub epoch: Instant,
    pub excuses: Arc<Excuses>,
    /// Whether the cluster is its own certificate authority, and so lets nodes in by tokens.
    has_authority: bool,
    /// The machines whose nodes have joined and are not leaving, with the numbers of these in the cluster.
    members: Mutex<BTreeMap<u64, NodeId>>,
}

impl Cluster {
    /// Starts the nodes, and waits until all of them are active.
    pub async fn form(options: Options) -> anyhow::Result<Self> {
        let Options { folder, base_port, nodes, program, is_encrypted, has_disks, .. } = options;
        let entry = |id| NodeEntry::new(&folder, id, Some(base_port));
        let entries = (1..=options.machines).map(entry).collect::<anyhow::Result<Vec<_>>>()?;
        check_ports(&entries, Some(base_port)).await?;
        raise_open_files_limit();
        let peers: Vec<String> = entries.iter().map(|entry| entry.peer.clone()).collect();
        let network = Network::start(&(1..).zip(peers.clone()).collect()).await?;
        // Removed files make room at once, and jobs need no more of the kernel than on a plain node.
        let mut flags = vec!["--undelete-hours=0".to_owned(), "--job-sandbox=relaxed".to_owned()];
        if is_encrypted {
            let path = folder.join("encryption.key");
            let key = format!("{:032x}{:032x}", rand::random::<u128>(), rand::random::<u128>());
            write_secret(&path, &key)?;
            flags.push(format!("--encryption-key-file={}", path.display()));
        }
        let has_authority = is_encrypted && !options.changes_clocks;
        let mut login = None;
        if is_encrypted && !has_authority {
            let issued = certificates::issue(&folder)?;
            flags.extend(issued.node_flags);
            login = Some(issued.login);
        }
        flags.extend(options.node_flags);
        let mut controls = BTreeMap::new();
        if options.has_interposer {
            let library = interposer::compile(&folder).await?;
            for entry in &entries {
                let path = entry.data_dir.with_extension("controls");
                controls.insert(entry.id, Arc::new(Controls::create(&library, path)?));
            }
        }
        let mut program = Program {
            path: program,
            endpoints: peers.clone(),
            login: None,
            config_home: folder.join("client"),
        };
        let launch = Launch {
            program: program.path.clone(),
            older_program: options.older_program,
            controls: controls.clone(),
            flags,
            routes: network.routes(),
            has_disks,
            chunk_disks: options.chunk_disks,
        };
        let machines = Machines::new(launch, entries);
        let founders = if has_authority { 1 } else { founders_among(nodes as usize) as u64 };
        if has_authority {
            machines.install(1, Admission::Found).await?;
            let logging_in = retry_for(TIMEOUT, || log_in(&machines));
            login = Some(while_running(&machines, logging_in).await?);
        } else {
            for id in 1..=founders {
                machines.install(id, Admission::Join(peers[..founders as usize].to_vec())).await?;
            }
        }
        let mut client = Client::new(peers.clone())?;
        if let Some(login) = login {
            let path = folder.join("login.pem");
            Login::write(&path, &[], &login)?;
            client = client.with_login(&Login::read(&path)?)?;
            program.login = Some(path);
        }
        let reach = |id| Node::new(machines.entry(id), &client, controls.get(&id).cloned());
        let all: Vec<Node> = (1..=options.machines).map(reach).collect::<anyhow::Result<_>>()?;
        let mut nodes_for_clients = all.clone();
        let mut client_links = BTreeMap::new();
        if options.has_client_links {
            for node in &mut nodes_for_clients {
                client_links.insert(node.id, node.put_behind_link().await?);
            }
        }
        let epoch = Instant::now();
        let cluster = Self {
            machines,
            network,
            nodes: all,
            nodes_for_clients,
            client_links,
            client,
            program,
            epoch,
            excuses: Arc::new(Excuses::new(epoch)),
            has_authority,
            members: Mutex::default(),
        };
        let forming = async {
            try_join_all((1..=founders).map(|id| cluster.wait_until_active(id))).await?;
            try_join_all((founders + 1..=nodes).map(|id| cluster.add(id))).await
        };
        while_running(&cluster.machines, forming).await?;
        if let Some(founder) = controls.get(&1) {
            founder.check_loaded()?;
        }
        Ok(cluster)
    }

    /// The time of the run.
    pub fn now(&self) -> Nanos {
        u64::try_from(self.epoch.elapsed().as_nanos()).unwrap_or(Nanos::MAX)
    }

    /// The nodes that have joined and are not leaving.
    pub fn members(&self) -> Vec<Node> {
        let members = self.members.lock();
        self.nodes.iter().filter(|node| members.contains_key(&node.id)).cloned().collect()
    }

    /// The numbers of the members in the cluster.
    pub fn living(&self) -> BTreeSet<NodeId> {
        self.members.lock().values().copied().collect()
    }

    /// The id of the cluster, as its first member tells it.
    pub async fn id(&self) -> anyhow::Result<ClusterId> {
        let members = self.members();
        let first = members.first().context("the cluster has no member")?;
        Ok(first.client.status().await?.cluster)
    }

    /// Asks again and again who answers at the machines where no node runs. Clients go on asking there, and only
    /// the answers of the etcd port name their cluster. Never ends.
    pub async fn check_vacant_ports(&self, own: ClusterId, foreign: &ForeignCluster) {
        loop {
            tokio::time::sleep(VACANCY_INTERVAL).await;
            let mut checks = Vec::new();
            for node in &self.nodes {
                checks.push(self.check_if_vacant(node, own, foreign));
            }
            join_all(checks).await;
        }
    }

    async fn check_if_vacant(&self, node: &Node, own: ClusterId, foreign: &ForeignCluster) {
        if self.machines.is_running(node.id) {
            return;
        }
        let asked = tokio::time::timeout(VACANCY_TIMEOUT, node.client.status()).await;
        // A node that has started meanwhile is for the judges.
        if let Ok(Ok(status)) = asked
            && !self.machines.is_running(node.id)
        {
            foreign.check(status.cluster.0, own.0);
        }
    }

    /// The machines without a node.
    pub fn empty_machines(&self) -> Vec<u64> {
        let used = self.machines.in_use();
        self.nodes.iter().map(|node| node.id).filter(|id| !used.contains(id)).collect()
    }

    /// The machine of the member that has this number in the cluster.
    pub fn machine_of(&self, node: NodeId) -> Option<u64> {
        self.members.lock().iter().find(|(_, it)| **it == node).map(|(id, _)| *id)
    }

    /// Has a new node join from an empty machine, and says which number it got.
    pub async fn add(&self, id: u64) -> anyhow::Result<NodeId> {
        let admission = if self.has_authority {
            let invite = || async { Ok(self.client.invite_node(TOKEN_LIFETIME).await?) };
            Admission::Token(retry_for(CHANGE_TIMEOUT, invite).await?)
        } else {
            let peer = |node: &Node| self.machines.entry(node.id).peer.clone();
            Admission::Join(self.members().iter().map(peer).collect())
        };
        self.machines.install(id, admission).await?;
        self.wait_until_active(id).await
    }

    async fn wait_until_active(&self, id: u64) -> anyhow::Result<NodeId> {
        let active = || async {
            let info = self.look_up(id).await?;
            let info = info.with_context(|| format!("node {id} is not let in"))?;
            ensure!(info.state == NodeState::Active, "node {id} is still {}", info.state.name());
            Ok(info.node)
        };
        let node = retry_for(CHANGE_TIMEOUT, active).await?;
        self.members.lock().insert(id, node);
        Ok(node)
    }

    /// Removes a member from the cluster, and wipes its machine.
    pub async fn remove(&self, id: u64) -> anyhow::Result<()> {
        let Some(node) = self.disown(id) else { return Ok(()) };
        self.machines.allow_ending(id, Ending::WhenRemoved);
        self.decommission(id, node).await?;
        let give_up = Instant::now() + REMOVED_TIMEOUT;
        while self.machines.is_running(id) && Instant::now() < give_up {
            tokio::time::sleep(REGISTRY_INTERVAL).await;
        }
        self.machines.wipe(id).await
    }

    /// Expects nothing more of the member on a machine, and returns its number in the cluster.
    pub fn disown(&self, id: u64) -> Option<NodeId> {
        self.members.lock().remove(&id)
    }

    /// Has the cluster remove the node of a machine, living or dead, without giving up any chunk.
    pub async fn decommission(&self, id: u64, node: NodeId) -> anyhow::Result<()> {
        let removed = || async {
            let Some(info) = self.look_up(id).await? else { return Ok(()) };
            if info.state != NodeState::Removing {
                // That is refused while too few of the others answer.
                self.client.remove_node(NodeRemoval { node, force: false }).await?;
            }
            let (groups, chunks) = (info.groups.len(), info.chunks_left.unwrap_or(0));
            anyhow::bail!("node {id} still has {groups} groups and {chunks} chunks")
        };
        retry_for(CHANGE_TIMEOUT, removed).await
    }

    /// What the registry says of the member on a machine, after a pause.
    async fn look_up(&self, id: u64) -> anyhow::Result<Option<NodeInfo>> {
        tokio::time::sleep(REGISTRY_INTERVAL).await;
        let peer = &self.machines.entry(id).peer;
        let nodes = self.client.nodes().await?;
        Ok(nodes.into_iter().find(|info| info.address == *peer && info.state.is_member()))
    }
}

/// Waits until a node ends that was not told to, and says which did and why.
pub async fn next_ended(machines: &Machines) -> Vec<(u64, String)> {
    const INTERVAL: Duration = Duration::from_millis(200);
    loop {
        tokio::time::sleep(INTERVAL).await;
        let ended = machines.reap();
        if !ended.is_empty() {
            return ended;
        }
    }
}

/// Does something that needs the nodes, and fails as soon as one of them ends.
async fn while_running<T>(
    machines: &Machines,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    tokio::select! {
        done = work => done.context("the cluster does not form"),
        ended = next_ended(machines) => {
            let (id, reason) = &ended[0];
            anyhow::bail!("node {id} did not start: {reason}")
        }
    }
}

/// Adds an administrator, whose login outlasts the founder and its folder. Returns its certificates and key.
async fn log_in(machines: &Machines) -> anyhow::Result<String> {
    let founder = machines.entry(1);
    let root = Login::read(SecurityConfig::admin_login(&founder.data_dir))?;
    let client = Client::new(vec![founder.peer.clone()])?.with_login(&root)?;
    let user = User { name: "torture".to_owned(), role: Role::Admin };
    let token = client.add_user(user, TOKEN_LIFETIME).await?.parse()?;
    let key = NewKey::generate()?;
    let certificates = redeem(&token, Claimant::User(key.public().to_vec())).await?;
    Ok(certificates + &key.secret_pem())
}
