//! All nodes of a local cluster: start, watch, stop.

use std::fs::File;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, anyhow, bail, ensure};
use futures::future::{join_all, try_join_all};
use onefold_admin::{NewNode, NewS3Key, NodeInfo, NodeRemoval, NodeState};
use onefold_client::Client;
use onefold_data_dir::DataDir;
use onefold_types::NodeId;
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::layout::{
    NODES_DEFAULT, NODES_MAX, NodeEntry, Ports, S3_ACCESS_KEY, S3_SECRET_KEY, founders_among,
    read_state, write_state,
};
use crate::process::{NodeProcess, raise_open_files_limit};
use crate::readiness::{POLL_INTERVAL, READY_TIMEOUT, StartingNode, answers, serves};
use crate::retry::retry_for;

/// How long a cluster that is just stopping may keep its ports.
const PORT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a node that was removed may take to end by itself.
const REMOVED_TIMEOUT: Duration = Duration::from_secs(15);
/// Pause between two looks at the registry, each of which is a call to every node.
const REGISTRY_INTERVAL: Duration = Duration::from_millis(500);

/// Nodes that join, or are checked, side by side. Many more would starve the leaders on a small machine.
const BATCH_NODES: usize = 10;

/// How tokio is told the number of its threads, which is otherwise that of the processors.
const THREADS_VARIABLE: &str = "TOKIO_WORKER_THREADS";

/// What a local cluster shall be.
pub struct ClusterOptions {
    /// How many nodes; without it as many as the folder has, or three.
    pub nodes: Option<usize>,
    /// Holds the data directory and the log of each node.
    pub folder: PathBuf,
    /// See [`Ports::of`].
    pub base_port: Option<u16>,
    /// Further flags of `onefold start`, for every node.
    pub node_flags: Vec<String>,
    /// Over how many zones the nodes are spread; 0 for none.
    pub zones: u64,
}

struct Slot {
    entry: NodeEntry,
    process: Option<NodeProcess>,
    /// Whether the node is meant to run: false once somebody stopped or killed it on purpose.
    wanted: bool,
    /// Who waits for the node to start, and is told if it ends instead.
    starter: Option<oneshot::Sender<String>>,
}

impl Slot {
    fn new(entry: NodeEntry) -> Self {
        Self { entry, process: None, wanted: true, starter: None }
    }
}

/// A cluster of node processes that this process started.
pub struct LocalCluster {
    folder: PathBuf,
    base_port: Option<u16>,
    node_flags: Vec<String>,
    zones: u64,
    /// The peer addresses of the founders, through which other nodes join.
    join: String,
    slots: Vec<Slot>,
    /// Whether the nodes have served what clients ask since they were started.
    serves: bool,
    // Held for its lock, which the system drops with the process.
    _lock: File,
}

impl LocalCluster {
    /// Starts every node and waits until the cluster answers.
    pub async fn start(options: ClusterOptions) -> anyhow::Result<Self> {
        Self::start_unless(options, std::future::pending::<()>()).await
    }

    /// As [`Self::start`], but fails if `interruption` comes first. No node runs any more by then, whereas the nodes
    /// of a start that is dropped end some time later.
    pub async fn start_unless(
        options: ClusterOptions,
        interruption: impl Future<Output = ()>,
    ) -> anyhow::Result<Self> {
        if let Some(nodes) = options.nodes {
            ensure!(
                (1..=NODES_MAX).contains(&nodes),
                "a local cluster has 1 to {NODES_MAX} nodes, not {nodes}; choose another --nodes"
            );
        }
        raise_open_files_limit();
        onefold_disk::create_folders(&options.folder)
            .with_context(|| format!("cannot create {}", options.folder.display()))?;
        let folder = std::fs::canonicalize(&options.folder)?;
        let lock = take_lock(&folder)?;
        let before = read_state(&folder)?;
        let existed = before.is_some();
        let ids = match &before {
            Some(before) => ids_before(&folder, before, &options)?,
            None => (1..=options.nodes.unwrap_or(NODES_DEFAULT) as u64).collect(),
        };
        let entry = |id| NodeEntry::new(&folder, id, options.base_port);
        let entries = ids.into_iter().map(entry).collect::<anyhow::Result<Vec<_>>>()?;
        if existed {
            // What was written when it ran last would be taken for this time.
            write_state(&folder, &entries, false)?;
        }
        check_ports(&entries, options.base_port).await?;
        let founders = entries.iter().take(founders_among(entries.len()));
        let join = founders.map(|entry| entry.peer.as_str()).collect::<Vec<_>>().join(",");
        let ClusterOptions { base_port, node_flags, zones, .. } = options;
        let slots = entries.into_iter().map(Slot::new).collect();
        let serves = false;
        let mut cluster =
            Self { folder, base_port, node_flags, zones, join, slots, serves, _lock: lock };
        let brought_up = tokio::select! {
            outcome = cluster.bring_up(existed) => outcome,
            () = interruption => Err(anyhow!("interrupted")),
        };
        match brought_up {
            Ok(()) => Ok(cluster),
            Err(error) => {
                cluster.stop().await?;
                Err(error)
            }
        }
    }

    /// Starts the founders and all nodes that have data at once, then has the others join. A new cluster
    /// needs all of them; one that existed goes on with a majority, and says what is wrong with the others.
    async fn bring_up(&mut self, existed: bool) -> anyhow::Result<()> {
        let count = self.slots.len();
        let is_first =
            |at: &usize| *at < founders_among(count) || self.slots[*at].entry.data_dir.exists();
        let (first, later): (Vec<usize>, Vec<usize>) = (0..count).partition(is_first);
        let later: Vec<NodeEntry> = later.iter().map(|at| self.slots[*at].entry.clone()).collect();
        for position in first {
            self.spawn(position)?;
        }
        let mut tolerated = if existed { (count - 1) / 2 } else { 0 };
        self.wait_until_ready(&mut tolerated).await?;
        for batch in later.chunks(BATCH_NODES) {
            let running = self.slots.iter().filter(|slot| slot.process.is_some()).count();
            eprintln!("{running} of {count} nodes are ready");
            self.start_joining(batch).await?;
            self.wait_until_ready(&mut tolerated).await?;
        }
        if !later.is_empty() {
            self.wait_until_joined().await?;
        }
        self.wait_until_serving().await
    }

    /// Invites nodes in order, so that the cluster gives them the numbers that they have here, and starts them.
    async fn start_joining(&mut self, batch: &[NodeEntry]) -> anyhow::Result<()> {
        let client = self.client()?;
        let known = retry_for(READY_TIMEOUT, || async { Ok(client.nodes().await?) }).await?;
        for NodeEntry { id, peer, .. } in batch {
            // A member that has lost its folder needs no invitation.
            if !known.iter().any(|node| node.address == *peer && node.state.is_member()) {
                let new = NewNode { address: peer.clone(), replaces: None };
                let invite = || async { Ok(client.add_node(new.clone()).await?) };
                let invited = retry_for(READY_TIMEOUT, invite).await;
                invited.with_context(|| format!("node {id} cannot be added"))?;
            }
            self.spawn(self.slot(*id)?)?;
        }
        Ok(())
    }

    /// Waits until no node that runs is still joining.
    async fn wait_until_joined(&self) -> anyhow::Result<()> {
        let client = self.client()?;
        let joined = || async {
            tokio::time::sleep(REGISTRY_INTERVAL).await;
            let nodes = client.nodes().await?;
            let joining = nodes.iter().filter(|it| it.up && it.state == NodeState::Joining).count();
            ensure!(joining == 0, "{joining} nodes run, but have not joined");
            Ok(())
        };
        retry_for(READY_TIMEOUT, joined).await
    }

    /// Creates the access key, and waits until each running node answers what clients ask: on a busy
    /// machine a leader may change once more after all were ready.
    async fn wait_until_serving(&self) -> anyhow::Result<()> {
        let key = NewS3Key {
            access_key: Some(S3_ACCESS_KEY.to_owned()),
            secret_key: Some(S3_SECRET_KEY.to_owned()),
            loopback_only: true,
            policy: None,
        };
        let running = self.slots.iter().filter(|slot| slot.process.is_some());
        let peers: Vec<&str> = running.map(|slot| slot.entry.peer.as_str()).collect();
        let create = || async {
            let client = self.client()?;
            // A standby has the keys of its primary.
            if let Err(error) = client.create_s3_key(key.clone()).await
                && client.s3_keys().await?.is_empty()
            {
                return Err(error.into());
            }
            Ok(())
        };
        let complaint = "the nodes run, but do not serve";
        retry_for(READY_TIMEOUT, create).await.context(complaint)?;
        for batch in peers.chunks(BATCH_NODES) {
            let serving = || try_join_all(batch.iter().map(|peer| serves(peer, peers.len())));
            retry_for(READY_TIMEOUT, serving).await.context(complaint)?;
        }
        Ok(())
    }

    /// Lists the nodes in `dev.json`, for programs that wait for it.
    pub fn announce(&mut self) -> anyhow::Result<()> {
        self.serves = true;
        self.save()
    }

    /// A client of the cluster.
    pub fn client(&self) -> anyhow::Result<Client> {
        Ok(Client::new(self.slots.iter().map(|slot| slot.entry.peer.clone()).collect())?)
    }

    /// The nodes as `dev.json` lists them.
    pub fn entries(&self) -> Vec<NodeEntry> {
        self.slots.iter().map(|slot| slot.entry.clone()).collect()
    }

    fn slot(&self, id: u64) -> anyhow::Result<usize> {
        let position = self.slots.iter().position(|slot| slot.entry.id == id);
        position.with_context(|| {
            let ids: Vec<_> = self.slots.iter().map(|slot| slot.entry.id.to_string()).collect();
            format!("there is no node {id}; the nodes are {}", ids.join(", "))
        })
    }

    fn spawn(&mut self, position: usize) -> anyhow::Result<()> {
        let threads = threads_of_each(self.slots.len());
        let slot = &mut self.slots[position];
        let zone = slot
            .entry
            .id
            .saturating_sub(1)
            .checked_rem(self.zones)
            .map(|zone| format!("z{}", zone + 1));
        let program = std::env::current_exe().context("cannot find this program's own file")?;
        let mut command = NodeProcess::command(&program, &slot.entry);
        command
            .args(["--join", &self.join])
            .args(["--keyspace-port-offset", &slot.entry.keyspace_port_offset().to_string()])
            .args(&self.node_flags)
            .args(zone.map(|zone| format!("--zone={zone}")))
            .envs(threads.map(|threads| (THREADS_VARIABLE, threads.to_string())));
        let process = NodeProcess::spawn(command, &slot.entry)?;
        slot.entry.pid = process.pid();
        slot.process = Some(process);
        slot.wanted = true;
        self.save()
    }

    fn save(&self) -> anyhow::Result<()> {
        write_state(&self.folder, &self.entries(), self.serves)
    }

    fn take(&mut self, position: usize) -> anyhow::Result<Option<NodeProcess>> {
        let slot = &mut self.slots[position];
        slot.wanted = false;
        slot.starter = None;
        slot.entry.pid = 0;
        let process = slot.process.take();
        self.save()?;
        Ok(process)
    }

    /// Starts a further node, which joins the cluster. Its number is the one that the cluster gives it.
    pub async fn add_node(&mut self) -> anyhow::Result<StartingNode> {
        let client = self.client()?;
        let id = client.nodes().await?.iter().map(|node| node.node.get()).max().unwrap_or(0) + 1;
        let entry = NodeEntry::new(&self.folder, id, self.base_port)?;
        check_ports(std::slice::from_ref(&entry), self.base_port).await?;
        let new = NewNode { address: entry.peer.clone(), replaces: None };
        let invitation = client.add_node(new).await?;
        ensure!(invitation.node.get() == id, "another node was added at the same time; try again");
        self.slots.push(Slot::new(entry));
        self.save()?;
        self.start_node(id)
    }

    /// Removes a node from the cluster and forgets it. Its data directory stays.
    pub async fn remove_node(&mut self, id: u64) -> anyhow::Result<()> {
        let position = self.slot(id)?;
        let others = self.slots.iter().filter(|slot| slot.entry.id != id);
        let client = Client::new(others.map(|slot| slot.entry.peer.clone()).collect())?;
        let address = &self.slots[position].entry.peer;
        // A node that lost its folder has another number in the cluster.
        let is_meant = |node: &&NodeInfo| node.address == *address && node.state.is_member();
        let nodes = client.nodes().await?;
        let meant: Vec<NodeId> = nodes.iter().filter(is_meant).map(|node| node.node).collect();
        for node in meant {
            client.remove_node(NodeRemoval { node, force: false }).await?;
        }
        let give_up = Instant::now() + READY_TIMEOUT;
        loop {
            let nodes = client.nodes().await;
            if nodes.is_ok_and(|nodes| !nodes.iter().any(|node| is_meant(&node))) {
                break;
            }
            ensure!(
                Instant::now() < give_up,
                "node {id} is still being removed; `onefold node list` shows what is left"
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        if let Some(mut process) = self.take(position)? {
            // It learns by itself that it was removed, and notes that in its folder.
            let give_up = Instant::now() + REMOVED_TIMEOUT;
            while process.ended().is_none() && Instant::now() < give_up {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            process.stop().await;
        }
        self.slots.remove(position);
        self.save()
    }

    /// Starts a node that does not run.
    pub fn start_node(&mut self, id: u64) -> anyhow::Result<StartingNode> {
        let position = self.slot(id)?;
        ensure!(self.slots[position].process.is_none(), "node {id} is running");
        self.spawn(position)?;
        let (slot, (starter, ended)) = (&mut self.slots[position], oneshot::channel());
        slot.starter = Some(starter);
        Ok(StartingNode { id, http: slot.entry.http.clone(), ended })
    }

    /// Stops a node gracefully.
    pub async fn stop_node(&mut self, id: u64) -> anyhow::Result<()> {
        let position = self.slot(id)?;
        let process = self.take(position)?.with_context(|| format!("node {id} does not run"))?;
        process.stop().await;
        Ok(())
    }

    /// Kills a node with SIGKILL.
    pub async fn kill_node(&mut self, id: u64) -> anyhow::Result<()> {
        let position = self.slot(id)?;
        let process = self.take(position)?.with_context(|| format!("node {id} does not run"))?;
        process.kill().await;
        Ok(())
    }

    /// Notices nodes that ended without being asked to, and says which and why.
    pub fn reap(&mut self) -> anyhow::Result<Vec<(u64, String)>> {
        let (mut ended, mut starters) = (Vec::new(), Vec::new());
        for slot in &mut self.slots {
            let Some(reason) = slot.process.as_mut().and_then(NodeProcess::ended) else { continue };
            starters.extend(slot.starter.take().map(|starter| (starter, reason.clone())));
            ended.push((slot.entry.id, reason));
            slot.process = None;
            slot.entry.pid = 0;
        }
        if !ended.is_empty() {
            self.slots.retain(|slot| {
                slot.process.is_some() || !DataDir::is_removed(&slot.entry.data_dir)
            });
            self.save()?;
        }
        for (starter, reason) in starters {
            // Nobody waits any more for a node that has answered.
            let _ = starter.send(reason);
        }
        Ok(ended)
    }

    /// Starts again every node that ended without being asked to.
    pub fn restart_ended(&mut self) -> anyhow::Result<()> {
        for position in 0..self.slots.len() {
            if self.slots[position].wanted && self.slots[position].process.is_none() {
                self.spawn(position)?;
            }
        }
        Ok(())
    }

    /// Stops all nodes gracefully.
    pub async fn stop(mut self) -> anyhow::Result<()> {
        let mut processes = Vec::new();
        for position in 0..self.slots.len() {
            processes.extend(self.take(position)?);
        }
        join_all(processes.into_iter().map(NodeProcess::stop)).await;
        Ok(())
    }

    /// Waits until each running node has been ready. The time counts anew whenever one is.
    async fn wait_until_ready(&mut self, tolerated: &mut usize) -> anyhow::Result<()> {
        let (mut ready_up_to, mut give_up) = (0, Instant::now() + READY_TIMEOUT);
        loop {
            for (id, reason) in self.reap()? {
                ensure!(*tolerated > 0, "node {id} did not start: {reason}");
                *tolerated -= 1;
                eprintln!("node {id} did not start, the others go on without it: {reason}");
            }
            let is_next = |slot: &&Slot| slot.process.is_some() && slot.entry.id > ready_up_to;
            let next = self.slots.iter().filter(is_next).min_by_key(|slot| slot.entry.id);
            let Some(Slot { entry, .. }) = next else { return Ok(()) };
            if answers(&entry.http, "/readyz").await {
                (ready_up_to, give_up) = (entry.id, Instant::now() + READY_TIMEOUT);
                continue;
            }
            ensure!(
                Instant::now() <= give_up,
                "node {} is not ready after {} s; its messages are in {}",
                entry.id,
                READY_TIMEOUT.as_secs(),
                entry.log_path().display()
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// The threads of each node's runtime in a large cluster, unless the user has chosen: a hundred nodes with one
/// for each processor would have thousands.
fn threads_of_each(nodes: usize) -> Option<usize> {
    let is_bounded = nodes > founders_among(nodes) && std::env::var_os(THREADS_VARIABLE).is_none();
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    is_bounded.then(|| (processors * BATCH_NODES / nodes).max(2))
}

/// Keeps a second `onefold dev` off the folder.
fn take_lock(folder: &Path) -> anyhow::Result<File> {
    let path = folder.join("dev.lock");
    let file = File::create(&path).with_context(|| format!("cannot write {}", path.display()))?;
    let give_up = Instant::now() + PORT_TIMEOUT;
    while let Err(error) = flock(&file, FlockOperation::NonBlockingLockExclusive) {
        ensure!(error == Errno::WOULDBLOCK, "cannot lock {}: {error}", path.display());
        ensure!(
            Instant::now() < give_up,
            "another `onefold dev` runs on {}; stop it or choose another --data-dir",
            folder.display()
        );
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(file)
}

/// The nodes of a cluster that was here before. It keeps them, and their addresses.
fn ids_before(
    folder: &Path,
    before: &[NodeEntry],
    options: &ClusterOptions,
) -> anyhow::Result<Vec<u64>> {
    let (removed, left): (Vec<_>, Vec<_>) =
        before.iter().map(|node| node.id).partition(|id| is_removed(folder, *id));
    for id in removed {
        eprintln!("node {id} was removed from the cluster and is left out");
    }
    ensure!(!left.is_empty(), "every node in {} was removed", folder.display());
    let count = left.len();
    if let Some(nodes) = options.nodes.filter(|nodes| *nodes != count) {
        bail!(
            "{} holds a cluster of {count} nodes, not {nodes}; give --nodes {count} or another \
             --data-dir, and change its size with `onefold dev node add` and `remove`",
            folder.display(),
        );
    }
    if let Some(then) = before.first() {
        let now = NodeEntry::new(folder, then.id, options.base_port)?;
        ensure!(
            then.peer == now.peer,
            "the cluster in {} was formed with its first node at {}, not {}; give the --base-port \
             that it was started with before, or another --data-dir",
            folder.display(),
            then.peer,
            now.peer
        );
    }
    Ok(left)
}

/// Whether a node was removed from the cluster by somebody else than `dev`.
fn is_removed(folder: &Path, id: u64) -> bool {
    DataDir::is_removed(&NodeEntry::data_dir_of(folder, id))
}

/// Fails with the name of the first port that something else keeps.
pub async fn check_ports(entries: &[NodeEntry], base: Option<u16>) -> anyhow::Result<()> {
    let give_up = Instant::now() + PORT_TIMEOUT;
    for NodeEntry { id, .. } in entries {
        for (purpose, port) in Ports::of_node(*id, base)?.named() {
            while let Err(error) = TcpListener::bind(("127.0.0.1", port)) {
                if Instant::now() > give_up {
                    bail!(
                        "port {port} ({purpose} of node {id}) cannot be used: {error}; stop what \
                         listens there or choose other ports with --base-port"
                    );
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    }
    Ok(())
}
