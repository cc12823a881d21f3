//! Applies the registry to this node: it learns the members' addresses, refuses removed nodes, keeps its data
//! directory up to date, and stops when it was removed itself.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use onefold_admin::NodeState;
use onefold_data_dir::{DataDir, DataDirError, SharedDataDir};
use onefold_kv::{Kv, RangeRequest};
use onefold_node_core::records::Record;
use onefold_node_core::registry::{Formed, NodeRecord, Registry, change};
use onefold_part::Part;
use onefold_transport::{CallError, IdentityCell, Refusal, Router, methods};
use onefold_types::{GroupId, Location, NodeId, Revision};
use onefold_worker::Worker;
use parking_lot::Mutex;

use crate::joining::announce::AnnounceAddress;
use crate::joining::formation::{Join, JoinRequest};
use crate::joining::probe::{Probe, ProbeResponder};
use crate::member::Membership;

/// Pause between two questions to other nodes about the registry.
const EXCHANGE_INTERVAL: Duration = Duration::from_secs(2);

/// That pause on a node that is being removed: the sooner it stops, the sooner its clients turn to
/// others.
const LEAVING_INTERVAL: Duration = Duration::from_millis(200);

/// Pause between two looks at whether the registry still has this node.
const OWN_RECORD_INTERVAL: Duration = Duration::from_secs(10);

/// How long the cluster may take to note that this node has moved.
const MOVE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long an answer may take.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(2);

methods! {
    /// Asks another node for its registry, if it is later than this revision.
    ///
    /// A node that was away, or does not belong to the system group yet or any more, learns in this way
    /// what its own replica cannot show: where the others are now, or that it was removed.
    326 pub(crate) Exchange "node.exchange" Revision => Option<Registry>, Peer on Cluster;
}

/// Applies each change of the registry to this node.
pub struct RegistrySync {
    member: Arc<Membership>,
    identity: Arc<IdentityCell>,
    responder: ProbeResponder,
    data_dir: SharedDataDir,
    /// Whether clients of the peer port are to go to other nodes.
    refuses_clients: AtomicBool,
    /// Nodes that an operator has declared lost, which the registry cannot record while `system` has no majority.
    lost: Mutex<BTreeSet<NodeId>>,
}

impl RegistrySync {
    /// Does nothing until it is [run](Self::until_removed).
    pub fn new(
        member: Arc<Membership>,
        identity: Arc<IdentityCell>,
        responder: ProbeResponder,
        data_dir: SharedDataDir,
    ) -> Self {
        Self {
            member,
            identity,
            responder,
            data_dir,
            refuses_clients: false.into(),
            lost: Mutex::default(),
        }
    }

    /// Keeps the node in line with the registry, and calls `on_change` with each version of it. Returns when
    /// the node was removed.
    ///
    /// # Errors
    /// When the data directory cannot be written.
    pub async fn until_removed(
        &self,
        on_change: &(dyn Fn(&Registry) + Sync),
    ) -> Result<(), DataDirError> {
        tokio::select! {
            applied = self.apply_changes(on_change) => applied,
            () = exchange(&self.member) => Ok(()),
            () = until_refused_at_start(&self.member) => Ok(()),
        }
    }

    /// Marks the data directory of a removed node, so that no process starts on it again. Returns the error
    /// with which the node stops.
    pub async fn mark_removed(&self) -> DataDirError {
        let path = self.data_dir.path().to_owned();
        let (node, cluster) = (self.member.id, self.member.cluster);
        let marked = self.data_dir.write(DataDir::mark_removed).await;
        marked.err().unwrap_or(DataDirError::Removed { path, node, cluster })
    }

    /// Closes the connections of clients to the peer port, and takes no new ones.
    pub fn refuse_clients(&self) {
        self.refuses_clients.store(true, Ordering::Release);
        self.refuse_removed(&self.member.registry.get());
    }

    /// Refuses these nodes as removed from now on, whatever the registry says.
    pub fn refuse_lost(&self, nodes: &BTreeSet<NodeId>) {
        self.lost.lock().extend(nodes);
        self.refuse_removed(&self.member.registry.get());
    }

    /// Acts on every change of the registry until it says that this node was removed.
    async fn apply_changes(
        &self,
        on_change: &(dyn Fn(&Registry) + Sync),
    ) -> Result<(), DataDirError> {
        let member = &self.member;
        let mut changes = member.registry.subscribe();
        let mut recorded =
            member.formed.members.iter().map(|it| (it.id, it.address.clone())).collect();
        loop {
            let registry = changes.borrow_and_update().clone();
            if registry.state(member.id) == Some(NodeState::Removed)
                && !registry.may_return(member.id)
            {
                return Ok(());
            }
            self.refuse_removed(&registry);
            update_addresses(member, &registry, &mut recorded);
            on_change(&registry);
            self.persist_members(&registry).await?;
            changes.changed().await.expect("the membership has the sender");
        }
    }

    /// Has handshakes refuse the nodes that were removed. A node that is among them itself talks to
    /// nodes only.
    fn refuse_removed(&self, registry: &Registry) {
        let own = self.refuses_clients.load(Ordering::Acquire).then_some(self.member.id);
        // Held until the set is in force, so that no older set replaces it.
        let lost = self.lost.lock();
        self.identity.set_removed(
            registry.refused().into_iter().chain(own).chain(lost.iter().copied()).collect(),
        );
    }

    /// Writes the members into the data directory, so that the node finds them when it starts again.
    async fn persist_members(&self, registry: &Registry) -> Result<(), DataDirError> {
        let members = registry.as_members();
        let responder = self.responder.clone();
        let write = move |data_dir: &mut DataDir| {
            let Some(formed) = data_dir.formed() else { return Ok(()) };
            let is_listed = members.iter().any(|m| m.incarnation == data_dir.incarnation());
            if formed.members == members || !is_listed {
                return Ok(());
            }
            let formed = Formed::joined(formed.cluster, members, formed.founders());
            data_dir.adopt(formed.clone())?;
            responder.set_formed(formed);
            Ok(())
        };
        self.data_dir.write(write).await
    }
}

impl Part for RegistrySync {
    fn register(self: Arc<Self>, router: &mut Router) {
        router.answer(Exchange, &self.member, async |member, revision| {
            let registry = member.registry.get();
            let is_later = registry.next > 0 && registry.revision > revision;
            Ok(is_later.then(|| (*registry).clone()))
        });
    }
}

/// Watches the registry in the system keyspace, where a founder writes the first records. Never ends.
pub async fn watch_registry(member: &Membership, worker: &Worker) {
    let is_founder = member.formed.founders().contains(&member.id);
    member.registry.watch(is_founder.then(|| change::bootstrap(&member.formed)), worker).await;
}

/// Ends when the cluster was rolled back to before this node joined. A voter of the system group finds that out by
/// comparing histories; the other nodes have none.
pub async fn until_forgotten(member: &Membership) {
    let key = format!("{}{}", NodeRecord::PREFIX, member.id);
    let is_founder = member.formed.founders().contains(&member.id);
    let mut misses = 0;
    // One answer may come from a rolled-back node that is about to stop.
    while misses < 2 {
        tokio::time::sleep(OWN_RECORD_INTERVAL).await;
        if is_founder || member.group(GroupId::SYSTEM).status().voters.contains(&member.id) {
            continue;
        }
        let found = member.system.range(RangeRequest::key(key.clone())).await;
        let is_missing = found.is_ok_and(|found| found.kvs.is_empty());
        misses = if is_missing { misses + 1 } else { 0 };
    }
}

/// Sets the addresses of the members. `recorded` has those of the last registry: an unchanged one does not
/// replace an address that the member has announced since.
fn update_addresses(
    member: &Membership,
    registry: &Registry,
    recorded: &mut BTreeMap<NodeId, String>,
) {
    let mut gone = member.peers.addresses();
    for record in registry.members().filter(|record| !registry.is_displaced(record)) {
        let is_known = gone.remove(&record.id).is_some();
        let before = recorded.insert(record.id, record.address.clone());
        let is_news = !is_known || before.as_ref() != Some(&record.address);
        if is_news && record.id != member.id {
            member.peers.set_address(record.id, record.address.clone());
        }
    }
    for id in gone.into_keys().filter(|id| *id != member.id) {
        member.peers.remove_address(id);
    }
}

/// Probes all other members once, and ends only if one says that this node was removed. [`exchange`] finds
/// that out too, but later than an election takes: too late to fence a node of a cluster that was replaced.
async fn until_refused_at_start(member: &Membership) {
    let others = member.formed.members.iter().filter(|other| other.id != member.id);
    let mut answers: FuturesUnordered<_> =
        others.map(|other| member.peers.ask::<Probe>(other.id, &(), EXCHANGE_TIMEOUT)).collect();
    while let Some(answer) = answers.next().await {
        if let Err(CallError::Refused { reason: Refusal::Removed { node: id }, .. }) = answer
            && id == member.id
        {
            return;
        }
    }
    std::future::pending().await
}

/// Asks its [contacts](Membership::contacts) in turn what they know, until one says that this node was removed.
async fn exchange(member: &Membership) {
    let mut last = member.id;
    let mut logged = String::new();
    // The contacts that were told this node's address since they last failed to answer.
    let mut greeted = BTreeSet::new();
    loop {
        let leaves = member.registry.get().state(member.id) == Some(NodeState::Removing);
        let pause = if leaves { LEAVING_INTERVAL } else { EXCHANGE_INTERVAL };
        tokio::time::sleep(pause).await;
        let registry = member.registry.get();
        let mut others = member.contacts();
        others.sort_unstable();
        let next = others.iter().find(|id| **id > last).or(others.first());
        let Some(&other) = next else {
            report_address(member, member.id, &mut logged).await;
            continue;
        };
        last = other;
        let call = member.peers.ask::<Exchange>(other, &registry.revision, EXCHANGE_TIMEOUT);
        match call.await {
            Ok(later) => {
                // The registry of another history would make this node forget its own peers.
                if let Some(later) = later
                    && later.next > member.id.get()
                    && !member.host.forked_nodes().contains(&other)
                {
                    member.registry.offer(&later);
                }
                report_address(member, other, &mut logged).await;
                // A node that was down while all others moved can reach none of them to ask.
                if !greeted.contains(&other) {
                    let greeting =
                        member.peers.ask::<AnnounceAddress>(other, &member.address, MOVE_TIMEOUT);
                    greeted.extend(greeting.await.is_ok().then_some(other));
                }
            }
            Err(CallError::Refused { reason: Refusal::Removed { node: id }, .. })
                if id == member.id =>
            {
                return;
            }
            Err(error) => {
                greeted.remove(&other);
                tracing::debug!("asking node {other} for the members: {error}");
            }
        }
    }
}

/// Has the registry record this node's address, if it has moved or an empty directory has taken its place.
/// `logged` is the last failure, which is not logged again.
async fn report_address(member: &Membership, other: NodeId, logged: &mut String) {
    let registry = member.registry.get();
    let own = registry.all.get(&member.id).filter(|_| registry.next > 0);
    let moved = own.filter(|own| own.address != member.address || registry.may_return(own.id));
    let Some(incarnation) = moved.and_then(|own| own.incarnation) else { return };
    let request = JoinRequest { incarnation, address: member.address.clone() };
    let call = member.peers.ask::<Join>(other, &request, MOVE_TIMEOUT);
    let problem = call.await.err().map(|error| error.to_string()).unwrap_or_default();
    if !problem.is_empty() && problem != *logged {
        tracing::warn!("the cluster does not note this node's address: {problem}");
    }
    *logged = problem;
}

/// Records this node's zone and rack in the registry, whenever that has others. Never ends.
pub async fn publish_location(member: &Membership, location: &Location, worker: &Worker) {
    let publish = || async {
        let registry = member.registry.get();
        let own = registry.all.get(&member.id).filter(|_| registry.next > 0);
        if own.is_none_or(|own| own.location == *location) {
            return Ok(());
        }
        member.registry.change(|registry| change::place(registry, member.id, location)).await
    };
    let mut changes = member.registry.subscribe();
    loop {
        worker.until_done(publish).await;
        changes.changed().await.expect("the membership has the sender");
    }
}
