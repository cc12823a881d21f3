//! The master as any node reaches it, and the calls that it answers: numbers 145 to 159, 612 and 619.
//! What it does is in [`onefold_files_master`].

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::BoxFuture;
use onefold_files_chunkserver::{Filling, Heartbeat, HeartbeatAnswer, Reporter};
use onefold_files_client::router::Groups;
use onefold_files_client::write::Allocator;
use onefold_files_host::{Grant, Host};
use onefold_files_layout::Layout;
use onefold_files_master::{CodingRoom, Master, Stock, Voters};
use onefold_transport::{LeaderSearch, Method, Peers, RemoteCode, RemoteError, Router, methods};
use onefold_types::{ChunkId, Feature, NodeId, Timestamp};
use tokio::sync::oneshot;

use crate::api::{FilesError, FilesMetrics, NamespaceGroupInfo, Usage};
use crate::chunk::Scrubber;
use crate::chunk::methods::ScrubNow;
use crate::heartbeat;
use crate::host::NodeHost;
use crate::storage::{Redundancy, Storage, StorageInfo};

/// How long the leader is looked for.
const LEADER_TIMEOUT: Duration = Duration::from_secs(12);

/// Leaders that are asked for one chunk, and how long after a failure the next one may take to become known.
const LEADERS_MAX: usize = 5;
const SUCCESSION_WAIT: Duration = Duration::from_secs(2);

/// How long a chunkserver may take to begin a scrub.
const SCRUB_TIMEOUT: Duration = Duration::from_secs(3);

methods! {
    /// Writer's node to leader: a new chunk, please.
    145 pub(crate) Allocate "files.allocate" NodeId => Result<Grant, FilesError>, Peer on Cluster;
    /// Writer's node to leader: these chunks get no more appends.
    146 pub(crate) SealChunks "files.seal" Vec<ChunkId> => (), Peer on Cluster;
    /// Any node to leader.
    147 pub(crate) GetUsage "files.usage" () => Result<Usage, FilesError>, Peer on Cluster;
    /// Any node to leader: have all chunkservers verify what they hold; answers when each began.
    148 pub(crate) ScrubAll "files.scrub" () => BTreeMap<NodeId, Timestamp>, Peer on Cluster;
    /// Any node to leader, which knows the requests of each bucket.
    152 DescribeGroups "files.describe_groups" () => Result<Vec<NamespaceGroupInfo>, FilesError>, Peer on Cluster;
    /// As `Allocate`, for buckets with another setting than copies.
    154 AllocateFor "files.allocate_for" (NodeId, Storage) => Result<Grant, FilesError>, Peer on Cluster;
    /// Writer's node to leader: a chunk that is coded while it is written, if there can be one now.
    155 AllocateCoded "files.allocate_coded" (NodeId, Storage) => Result<Option<Layout>, FilesError>, Peer on Cluster;
    /// Any node to leader, which knows the nodes' disks.
    156 DescribeStorage "files.describe_storage" Storage => Result<StorageInfo, FilesError>, Peer on Cluster;
    /// Any node to leader: as `GetUsage`, with codes and the chunks that cannot be read.
    157 GetStock "files.stock" () => Result<Stock, FilesError>, Peer on Cluster;
    /// As `AllocateFor`, for compaction in a cluster that is full.
    612 AllocateForCompaction "files.allocate_for_compaction" (NodeId, Storage) => Result<Grant, FilesError>, Peer on Cluster;
    /// A group's leader to the root's: how much compaction may write as copies that have to be coded.
    619 GetCodingRoom "files.coding_room" Storage => Result<Option<CodingRoom>, FilesError>, Peer on Cluster;
}

/// The leader as any node reaches it.
#[derive(Clone)]
pub(crate) struct Leader {
    pub(crate) master: Master<NodeHost>,
    pub(crate) host: NodeHost,
    pub(crate) scrubber: Scrubber,
    pub(crate) peers: Peers,
}

impl Leader {
    /// Calls the leader, whoever it is by then, until it answers or the time is over.
    async fn call<M: Method>(&self, request: &M::Request) -> Result<M::Response, FilesError> {
        let until = Instant::now() + LEADER_TIMEOUT;
        let mut search = LeaderSearch::new(self.host.0.commands.root().leadership(), until.into());
        let mut reason = "the namespace has no leader".to_owned();
        while search.next_attempt().await {
            let Some(leader) = search.leader() else { continue };
            match self.peers.ask::<M>(leader, request, search.time_left()).await {
                Ok(response) => return Ok(response),
                Err(error) => reason = error.to_string(),
            }
        }
        Err(FilesError::Unavailable { reason })
    }

    async fn allocate(
        &self,
        filling: Filling,
        writer: NodeId,
        storage: Storage,
    ) -> Result<Grant, FilesError> {
        let master = self.master.clone();
        self.detached(async move { master.allocate_for(filling, writer, storage).await }).await
    }

    async fn allocate_coded(
        &self,
        writer: NodeId,
        storage: Storage,
    ) -> Result<Option<Layout>, FilesError> {
        let master = self.master.clone();
        self.detached(async move { master.allocate_coded(writer, storage).await }).await
    }

    /// Lets an allocation end although its writer has gone: a record without its files would count as damage.
    async fn detached<T: Send + 'static>(
        &self,
        allocation: impl Future<Output = Result<T, FilesError>> + Send + 'static,
    ) -> Result<T, FilesError> {
        let (sender, outcome) = oneshot::channel();
        self.host.spawn(async move { drop(sender.send(allocation.await)) });
        outcome
            .await
            .map_err(|_| FilesError::Unavailable { reason: "the node stops".to_owned() })?
    }

    pub(crate) fn usage(&self) -> BoxFuture<'_, Result<Usage, FilesError>> {
        Box::pin(async move {
            let usage = match self.master.term() {
                Ok(_) => self.master.stock().await?.usage,
                Err(_) => self.call::<GetUsage>(&()).await??,
            };
            let commands = &self.host.0.commands;
            if commands.groups().has_several() {
                commands.router().add_usage(usage).await
            } else {
                Ok(usage)
            }
        })
    }

    /// What is stored, and how well.
    pub(crate) async fn stock(&self) -> Result<Stock, FilesError> {
        if self.master.term().is_ok() {
            return self.stock_here().await;
        }
        self.host
            .0
            .commands
            .groups()
            .require(Feature::ErasureCoding, "the report on redundancy")
            .await?;
        self.call::<GetStock>(&()).await?
    }

    async fn stock_here(&self) -> Result<Stock, FilesError> {
        let voters = self.host.0.commands.groups().ask_voters().await;
        let mut stock = self.master.stock().await?;
        stock.redundancy = self.with_quorums(stock.redundancy, &voters)?;
        Ok(stock)
    }

    /// How file data was kept some seconds ago, if this node leads.
    pub(crate) fn cached_redundancy(&self) -> Option<Redundancy> {
        let redundancy = self.master.cached_stock()?.redundancy;
        self.with_quorums(redundancy, &self.host.0.commands.groups().known_voters()).ok()
    }

    fn with_quorums(
        &self,
        mut redundancy: Redundancy,
        voters: &[Voters],
    ) -> Result<Redundancy, FilesError> {
        if let Some(of_chunks) = redundancy.tolerance {
            redundancy.tolerance = Some(self.master.margin_with(of_chunks, voters)?);
        }
        Ok(redundancy)
    }

    async fn describe_here(&self, storage: Storage) -> Result<StorageInfo, FilesError> {
        let voters = self.host.0.commands.groups().ask_voters().await;
        let mut info = self.master.describe(storage).await?;
        info.tolerance = self.master.promised_with(info.tolerance, &voters)?;
        Ok(info)
    }

    /// The room for copies that have to be coded. A leader of 0.3.0 does not know the call, so it is made once, and
    /// without an answer there is no room.
    pub(crate) async fn coding_room(
        &self,
        storage: Storage,
    ) -> Result<Option<CodingRoom>, FilesError> {
        if self.master.term().is_ok() {
            return self.master.coding_room(storage);
        }
        let leader = self.known_leader()?;
        match self.peers.ask::<GetCodingRoom>(leader, &storage, LEADER_TIMEOUT).await {
            Ok(answer) => answer,
            Err(error) => {
                tracing::debug!(%error, "the room for coding is not known");
                Ok(None)
            }
        }
    }

    fn known_leader(&self) -> Result<NodeId, FilesError> {
        let leader = self.host.0.commands.root().leadership().borrow().leader;
        leader
            .ok_or_else(|| FilesError::Unavailable { reason: "the namespace has no leader".into() })
    }

    /// What a setting means in the cluster as it is now.
    pub(crate) async fn describe(&self, storage: Storage) -> Result<StorageInfo, FilesError> {
        match self.master.term() {
            Ok(_) => self.describe_here(storage).await,
            Err(_) => self.call::<DescribeStorage>(&storage).await?,
        }
    }

    /// The groups of the namespace, with their nodes and buckets.
    pub(crate) async fn groups(&self) -> Result<Vec<NamespaceGroupInfo>, FilesError> {
        // A leader of the last release does not know the call, and there is one group then.
        if !self.host.0.commands.groups().has_several() {
            return self.describe_groups().await;
        }
        self.call::<DescribeGroups>(&()).await?
    }

    async fn describe_groups(&self) -> Result<Vec<NamespaceGroupInfo>, FilesError> {
        let groups = self.host.0.commands.groups();
        let mut all = groups.router().describe(&groups.load.rates()).await?;
        all.iter_mut().for_each(|it| it.nodes = groups.holders(it.group));
        Ok(all)
    }

    /// Has every node that answers verify all its replicas now; says when each began.
    pub(crate) fn scrub(&self) -> BoxFuture<'_, Result<BTreeMap<NodeId, Timestamp>, FilesError>> {
        Box::pin(async move {
            if let Ok(term) = self.master.term() {
                return Ok(self.scrub_all(term).await);
            }
            self.call::<ScrubAll>(&()).await
        })
    }

    async fn scrub_all(&self, term: u64) -> BTreeMap<NodeId, Timestamp> {
        let asked = self.master.alive(term).into_iter().map(|node| async move {
            if node == self.host.node() {
                return Some((node, self.scrubber.ask()));
            }
            Some((node, self.peers.ask::<ScrubNow>(node, &(), SCRUB_TIMEOUT).await.ok()?))
        });
        futures::future::join_all(asked).await.into_iter().flatten().collect()
    }

    /// What this node holds and, if it leads, how the file system is.
    pub(crate) fn metrics(&self) -> FilesMetrics {
        let store = self.host.0.chunks.store();
        let (replicas, replica_bytes) = store.used();
        let scrub = self.scrubber.progress();
        let stock = self.master.cached_stock().unwrap_or_default().usage;
        FilesMetrics {
            replicas,
            replica_bytes,
            replicas_damaged: store.damaged(),
            copied_bytes: self.host.0.chunks.copied_bytes(),
            scrub_began_s: scrub.began.0 / 1000,
            scrub_verified_bytes: scrub.verified_bytes,
            scrub_damaged: scrub.damaged,
            chunks_short: stock.chunks_under_replicated,
            chunks_unavailable: stock.chunks_unavailable,
            missing_bytes: stock.missing_bytes,
            uneven_bytes: stock.uneven_bytes,
            ..FilesMetrics::default()
        }
    }

    /// Tells the leader that this node lives and what it has, until it is dropped.
    pub(crate) async fn heartbeats(self, writing: impl Fn() -> Vec<ChunkId>) {
        let (chunks, mut reporter) = (&self.host.0.chunks, Reporter::default());
        let mut leadership = self.host.0.commands.root().leadership();
        let mut ticks = tokio::time::interval(Reporter::INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                Ok(()) = leadership.changed() => reporter = Reporter::default(),
            }
            let heartbeat = self.next_heartbeat(&mut reporter, writing());
            let sent = Instant::now();
            match self.send_heartbeat(heartbeat).await {
                Ok(answer) => {
                    chunks.renew_lease(sent, answer.term);
                    if reporter.heard(&answer) {
                        ticks.reset_immediately();
                    }
                    self.host.0.slow.hear(answer.slow_nodes, &self.peers);
                }
                Err(error) => tracing::debug!(%error, "a heartbeat was not heard"),
            }
        }
    }

    fn next_heartbeat(&self, reporter: &mut Reporter, writing: Vec<ChunkId>) -> Heartbeat {
        let chunks = &self.host.0.chunks;
        let nodes = self.host.hosts().len();
        let mut slowness = *self.host.0.slow.own.read();
        let replicas = chunks.store().replicas();
        slowness.writes |= replicas.writes_slowly();
        slowness.reads |= replicas.reads_slowly();
        let mut heartbeat = reporter.report(&replicas, nodes, replicas.free_bytes(), writing);
        drop(replicas);
        heartbeat.slowness = slowness;
        heartbeat.served = chunks.served();
        heartbeat.scrub = self.scrubber.progress();
        heartbeat
    }

    /// Tries once, since the next heartbeat comes soon.
    async fn send_heartbeat(&self, heartbeat: Heartbeat) -> Result<HeartbeatAnswer, FilesError> {
        if self.master.term().is_ok() {
            return self.master.heartbeat(heartbeat);
        }
        heartbeat::send(&self.peers, self.known_leader()?, heartbeat).await
    }

    /// Enters the leader's methods into the node's router.
    pub(crate) fn register(&self, router: &mut Router) {
        let master = self.master.clone();
        heartbeat::register(router, move |heartbeat| leader_only(master.heartbeat(heartbeat)));
        self.route::<Allocate, _>(router, async |own, _, writer| {
            own.allocate(Filling::Data, writer, Storage::Copies).await
        });
        self.route::<AllocateFor, _>(router, async |own, _, (writer, storage)| {
            own.allocate(Filling::Data, writer, storage).await
        });
        self.route::<AllocateForCompaction, _>(router, async |own, _, (writer, storage)| {
            own.allocate(Filling::Compaction, writer, storage).await
        });
        self.route::<AllocateCoded, _>(router, async |own, _, (writer, storage)| {
            own.allocate_coded(writer, storage).await
        });
        self.route::<DescribeStorage, _>(router, async |own, _, it| own.describe_here(it).await);
        self.route::<GetCodingRoom, _>(router, async |own, _, it| own.master.coding_room(it));
        self.route::<GetStock, _>(router, async |own, _, ()| own.stock_here().await);
        self.route::<SealChunks, _>(router, async |own, _, chunks| {
            chunks.into_iter().for_each(|chunk| own.master.seal_soon(chunk));
        });
        self.route::<ScrubAll, _>(router, async |own, term, ()| own.scrub_all(term).await);
        self.route::<DescribeGroups, _>(router, async |own, _, ()| own.describe_groups().await);
        self.route::<GetUsage, _>(router, async |own, _, ()| Ok(own.master.stock().await?.usage));
    }

    /// Enters a method that is answered only while this node leads.
    fn route<M: Method, F: Future<Output = M::Response> + Send + 'static>(
        &self,
        router: &mut Router,
        answer: impl Fn(Self, u64, M::Request) -> F + Send + Sync + 'static,
    ) {
        let own = self.clone();
        router.node_call::<M, _, _>(move |_, request, _| {
            let answer = own.master.term().map(|term| answer(own.clone(), term, request));
            async move { Ok((leader_only(answer)?.await, Bytes::new())) }
        });
    }
}

/// The leader, to the writers of buckets with one setting.
#[derive(Clone)]
pub(crate) struct ChunkAllocator {
    pub(crate) leader: Leader,
    pub(crate) storage: Storage,
    pub(crate) filling: Filling,
}

impl ChunkAllocator {
    /// Leaders change routinely, for balance and upgrades, and an upload over S3 cannot be resumed. A chunk that the
    /// old leader has entered is sealed empty when its lease ends.
    async fn across_leaders<T, F: Future<Output = Result<T, FilesError>>>(
        &self,
        allocate: impl Fn() -> F,
    ) -> Result<T, FilesError> {
        let mut leadership = self.host().0.commands.root().leadership();
        for _ in 1..LEADERS_MAX {
            let term = leadership.borrow().term;
            let outcome = allocate().await;
            if matches!(outcome, Ok(_) | Err(FilesError::NoSpace { .. })) {
                return outcome;
            }
            let successor = leadership.wait_for(|it| it.term > term && it.leader.is_some());
            if !matches!(tokio::time::timeout(SUCCESSION_WAIT, successor).await, Ok(Ok(_))) {
                return outcome;
            }
        }
        allocate().await
    }

    async fn allocate_coded_once(&self) -> Result<Option<Layout>, FilesError> {
        let (leader, node) = (&self.leader, self.host().node());
        match leader.master.term() {
            Ok(_) => leader.allocate_coded(node, self.storage).await,
            Err(_) => leader.call::<AllocateCoded>(&(node, self.storage)).await?,
        }
    }

    async fn allocate_once(&self) -> Result<Grant, FilesError> {
        let (leader, node) = (&self.leader, self.host().node());
        match (leader.master.term(), self.storage) {
            (Ok(_), storage) => leader.allocate(self.filling, node, storage).await,
            (Err(_), storage) if self.filling == Filling::Compaction => {
                leader.call::<AllocateForCompaction>(&(node, storage)).await?
            }
            (Err(_), Storage::Copies) => leader.call::<Allocate>(&node).await?,
            (Err(_), storage) => leader.call::<AllocateFor>(&(node, storage)).await?,
        }
    }
}

impl Allocator for ChunkAllocator {
    type Host = NodeHost;

    fn host(&self) -> &NodeHost {
        &self.leader.host
    }

    async fn allocate(&self) -> Result<Grant, FilesError> {
        self.across_leaders(|| self.allocate_once()).await
    }

    async fn allocate_coded(&self) -> Result<Option<Layout>, FilesError> {
        self.across_leaders(|| self.allocate_coded_once()).await
    }

    async fn seal(&self, chunk: ChunkId) -> Result<(), FilesError> {
        if self.leader.master.term().is_ok() {
            self.leader.master.seal_soon(chunk);
            return Ok(());
        }
        self.leader.call::<SealChunks>(&vec![chunk]).await
    }
}

fn leader_only<T>(result: Result<T, FilesError>) -> Result<T, RemoteError> {
    result.map_err(|error| RemoteError::new(RemoteCode::NotLeader, error.to_string()))
}
