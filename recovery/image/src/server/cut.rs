//! One moment across all groups. [`onefold_replica::Pause`] says why it is one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::manifest::FIRST_FORMAT;
use crate::methods::{Condition, Holder, Take, Taken};
use crate::{BucketImage, DEFAULT_KEYSPACE, KeyspaceImage, Manifest};
use futures::StreamExt;
use futures::future::try_join_all;
use futures::stream::FuturesUnordered;
use onefold_admin::{KeyspaceState, group_name};
use onefold_files::{GroupState, TransferId, finished, unfinished};
use onefold_kv::StoreHead;
use onefold_node_core::catalog::{Catalog, KeyspaceRecord};
use onefold_transport::{RemoteCode, RemoteError, Router, methods};
use onefold_types::{ClusterId, GroupId, NodeId, Timestamp};
use onefold_worker::try_blocking;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::{ImageServer, from_call, from_files, lineage, pins, read, unavailable};

/// The longest that writes wait for one attempt.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// How long a node may take to say how its groups stand. They take writes meanwhile.
pub(super) const PIN_TIMEOUT: Duration = Duration::from_secs(15);

/// The time between two attempts, in which writes go on; and for how long attempts are made.
const ATTEMPT_PAUSE: Duration = Duration::from_secs(1);
const TAKE_TIMEOUT: Duration = Duration::from_secs(10);

methods! {
    /// Pauses those of the groups that the node leads, and says which.
    528 pub(super) PauseGroups "image.pause" (u64, BTreeSet<GroupId>) => Vec<GroupId>, Peer on Cluster;
    /// Ends the pauses, and holds a view of each of these groups.
    529 pub(super) Pin "image.pin" (u64, Vec<GroupId>) => Vec<(GroupId, Head)>, Peer on Cluster;
    /// Finishes transfers in the view of their source, as of this time.
    532 FinishTransfers "image.finish_transfers" (u64, GroupId, Vec<TransferId>, Timestamp) => Head, Peer on Cluster;
    /// Tells the holder of the root's view who holds the buckets of the other groups: clients ask it for all.
    533 Delegate "image.delegate" (u64, BTreeMap<String, Holder>) => (), Peer on Cluster;
}

/// The state of a group in a view. Nodes send it to each other, so it is a format.
#[derive(Serialize, Deserialize)]
pub enum Head {
    /// The system group, with the records of the catalog as JSON.
    System(Condition, Vec<bytes::Bytes>),
    /// A group of the namespace.
    Files {
        /// Its buckets.
        buckets: Vec<BucketImage>,
        /// The last identifier that it gave out.
        last_number: u64,
        /// Whether it refuses writes.
        is_closed: bool,
        /// The log indexes between which the view lies.
        between: (u64, u64),
    },
    /// A keyspace.
    Keyspace(StoreHead),
    /// The head of a group of the namespace that has transfers under way, and those.
    Transferring(Box<Head>, GroupState),
    /// The system group from level 4 on: as [`System`](Self::System), with the format of the image.
    LaterSystem(Condition, Vec<bytes::Bytes>, u32),
}

impl Head {
    /// Keeps these of its buckets, if it has any.
    pub fn retain_buckets(&mut self, is_kept: &dyn Fn(&str) -> bool) {
        match self {
            Self::Files { buckets, .. } => buckets.retain(|bucket| is_kept(&bucket.name)),
            Self::Transferring(head, _) => head.retain_buckets(is_kept),
            Self::System(..) | Self::LaterSystem(..) | Self::Keyspace(_) => {}
        }
    }
}

pub(super) fn register(server: &Arc<ImageServer>, router: &mut Router) {
    router.answer(Take, server, async |server, _| take(&server).await);
    router.answer_node(PauseGroups, server, async |server, _, (id, groups)| {
        let pause = |group| Some((group, server.member.host.group(group)?.pause(PAUSE_MAX)?));
        let pauses: BTreeMap<_, _> = groups.into_iter().filter_map(pause).collect();
        let paused = pauses.keys().copied().collect();
        server.pins.begin(id, pauses).map(|()| paused)
    });
    router.answer_node(Pin, server, async |server, _, (id, groups)| pin(&server, id, groups).await);
    router.answer_node(FinishTransfers, server, async |server, _, (id, group, ids, time)| {
        let view = server.pins.view(id, group)?;
        let finish = move || finished(group, view, &ids, time).map_err(from_files);
        let view = try_blocking(unavailable, finish).await?;
        server.pins.replace(id, group, view.clone());
        try_blocking(unavailable, move || read::head(group, &view, (0, 0))).await
    });
    router.answer_node(Delegate, server, async |server, _, (id, holders)| {
        server.pins.delegate(id, holders);
        Ok(())
    });
}

async fn pin(
    server: &ImageServer,
    id: u64,
    groups: Vec<GroupId>,
) -> Result<Vec<(GroupId, Head)>, RemoteError> {
    let mut pauses = server.pins.take_pauses(id);
    let replicas =
        groups.iter().filter(|it| it.is_namespace()).filter_map(|it| server.member.host.group(*it));
    let namespaces: Vec<_> = replicas.collect();
    let wanted: Vec<_> = groups.into_iter().map(|group| (group, pauses.remove(&group))).collect();
    drop(pauses);
    let applied: Vec<_> = namespaces.iter().map(|it| it.applied().get()).collect();
    let views = try_join_all(wanted.into_iter().map(async |(group, pause)| {
        let late = || {
            let name = describe(&server.member.catalog.get(), group);
            unavailable(format!("{name} was too slow, or changed its leader"))
        };
        let view = pause.ok_or_else(late)?.view().await.map_err(unavailable)?;
        Ok::<_, RemoteError>((group, view.ok_or_else(late)?))
    }));
    let views = views.await?;
    let between = namespaces
        .iter()
        .zip(applied)
        .map(|(it, applied)| (it.id(), (applied, it.status().last.get())));
    let between: BTreeMap<_, _> = between.collect();
    server.pins.pin(id, views.iter().cloned().collect());
    try_blocking(unavailable, move || {
        let head = |group: GroupId, view| {
            read::head(group, view, between.get(&group).copied().unwrap_or_default())
        };
        views.iter().map(|(group, view)| Ok((*group, head(*group, view)?))).collect()
    })
    .await
}

async fn take(server: &ImageServer) -> Result<Taken, RemoteError> {
    let give_up = Instant::now() + TAKE_TIMEOUT;
    loop {
        let (id, nodes) = (
            rand::random(),
            server.member.registry.get().members().map(|it| it.id).collect::<Vec<_>>(),
        );
        let error = match attempt(server, id, &nodes).await {
            Ok(taken) => return Ok(taken),
            Err(error) => error,
        };
        pins::hold(server, id, nodes, false).await;
        let may_pass = matches!(error.code, RemoteCode::Unavailable | RemoteCode::NotLeader);
        if !may_pass || Instant::now() >= give_up {
            return Err(RemoteError {
                message: format!("no image can be taken: {error}"),
                ..error
            });
        }
        sleep(ATTEMPT_PAUSE).await;
    }
}

async fn attempt(server: &ImageServer, id: u64, nodes: &[NodeId]) -> Result<Taken, RemoteError> {
    let catalog = server.member.catalog.read().await?;
    let named =
        catalog.all.values().filter(|it| it.state == KeyspaceState::Active).map(|it| it.group);
    let groups = named.chain([GroupId::SYSTEM, GroupId::KV, GroupId::NAMESPACE]).collect();
    let time = server.member.routes.system.time().await;
    let taken = time.ok_or_else(|| unavailable("the cluster's time is not known"))?.latest();
    let leaders = pause(server, id, nodes, groups).await?;
    let pinning = nodes.iter().filter_map(|&holder| {
        let led: Vec<_> =
            leaders.iter().filter(|(_, it)| **it == holder).map(|(group, _)| *group).collect();
        (!led.is_empty()).then_some(async move {
            server.member.peers.ask::<Pin>(holder, &(id, led), PIN_TIMEOUT).await
        })
    });
    let heads = try_join_all(pinning.collect::<Vec<_>>()).await.map_err(from_call)?;
    let mut heads: BTreeMap<_, _> = heads.into_iter().flatten().collect();
    let peers = &server.member.peers;
    for (group, ids) in unfinished(&take_transfers(&mut heads)) {
        let head = peers
            .ask::<FinishTransfers>(leaders[&group], &(id, group, ids, taken), PIN_TIMEOUT)
            .await;
        let mut finished = BTreeMap::from([(group, head.map_err(from_call)?)]);
        take_transfers(&mut finished);
        if let (Some(Head::Files { buckets, .. }), Some(Head::Files { buckets: left, .. })) =
            (heads.get_mut(&group), finished.remove(&group))
        {
            *buckets = left;
        }
    }
    let Contents { manifest, keyspaces, buckets, condition } =
        contents(server.member.cluster, taken, heads)?;
    let holder = |group: GroupId| (leaders[&group], group);
    let elsewhere = buckets.into_iter().filter(|(_, group)| *group != GroupId::NAMESPACE);
    let elsewhere: BTreeMap<_, _> =
        elsewhere.map(|(bucket, group)| (bucket, holder(group))).collect();
    if !elsewhere.is_empty() {
        let root = leaders[&GroupId::NAMESPACE];
        peers.ask::<Delegate>(root, &(id, elsewhere), PIN_TIMEOUT).await.map_err(from_call)?;
    }
    lineage::announce_holders(server, id, &leaders).await?;
    Ok(Taken {
        id,
        manifest,
        system: holder(GroupId::SYSTEM),
        files: holder(GroupId::NAMESPACE),
        keyspaces: keyspaces.into_iter().map(|(name, group)| (name, holder(group))).collect(),
        condition,
    })
}

/// Leaves plain heads, and answers the transfers that they had.
fn take_transfers(heads: &mut BTreeMap<GroupId, Head>) -> BTreeMap<GroupId, GroupState> {
    let mut states = BTreeMap::new();
    for (group, mut head) in std::mem::take(heads) {
        if let Head::Transferring(plain, state) = head {
            head = *plain;
            states.insert(group, state);
        }
        heads.insert(group, head);
    }
    states
}

/// What an image has.
pub struct Contents {
    /// Its keyspaces and buckets.
    pub manifest: Manifest,
    /// The group of each keyspace.
    pub keyspaces: BTreeMap<String, GroupId>,
    /// The group of each bucket.
    pub buckets: BTreeMap<String, GroupId>,
    /// Whether the cluster was a standby, closed, or half loaded.
    pub condition: Condition,
}

/// Puts the heads of all groups together.
///
/// # Errors
/// When the head of a group that the catalog names is missing.
pub fn contents(
    cluster: ClusterId,
    taken: Timestamp,
    mut heads: BTreeMap<GroupId, Head>,
) -> Result<Contents, RemoteError> {
    take_transfers(&mut heads);
    let (mut condition, catalog, format) = match heads.remove(&GroupId::SYSTEM) {
        Some(Head::System(condition, catalog)) => (condition, catalog, FIRST_FORMAT),
        Some(Head::LaterSystem(condition, catalog, format)) => (condition, catalog, format),
        _ => {
            let reason = "a node answered for another group";
            return Err(RemoteError::new(RemoteCode::Internal, reason));
        }
    };
    let mut namespaces = vec![GroupId::NAMESPACE];
    let mut named = vec![(
        GroupId::KV,
        KeyspaceImage { name: DEFAULT_KEYSPACE.to_owned(), ..Default::default() },
    )];
    for record in catalog {
        let KeyspaceRecord { name, group, state, port, limits, .. } =
            serde_json::from_slice(&record).map_err(unavailable)?;
        if state == KeyspaceState::Active && group.is_namespace() {
            namespaces.push(group);
        } else if state == KeyspaceState::Active {
            named.push((group, KeyspaceImage { name, port, limits, head: StoreHead::default() }));
        }
    }
    let (mut keyspaces, mut groups) = (Vec::new(), BTreeMap::new());
    for (group, keyspace) in named {
        let Some(Head::Keyspace(mut head)) = heads.remove(&group) else {
            return Err(unavailable("a keyspace was created meanwhile"));
        };
        // Clusters are numbered at random, and a cluster numbers no two groups alike.
        head.line.get_or_insert(cluster.0.wrapping_add(group.get()));
        condition.is_closed &= head.is_closed;
        groups.insert(keyspace.name.clone(), group);
        keyspaces.push(KeyspaceImage { head, ..keyspace });
    }
    let (mut all, mut last_number) = (BTreeMap::new(), 0);
    for group in namespaces {
        let Some(Head::Files { buckets, last_number: last, is_closed, between }) =
            heads.remove(&group)
        else {
            return Err(unavailable("the namespace got a group meanwhile"));
        };
        last_number = last.max(last_number);
        // A group that was formed after the root closed gets no bucket until that opens.
        condition.is_closed &= is_closed || group != GroupId::NAMESPACE && buckets.is_empty();
        condition.files = (condition.files.0 + between.0, condition.files.1 + between.1);
        all.extend(buckets.into_iter().map(|bucket| (bucket.name.clone(), (group, bucket))));
    }
    let (places, buckets) =
        all.into_iter().map(|(name, (group, bucket))| ((name, group), bucket)).unzip();
    Ok(Contents {
        manifest: Manifest { format, cluster, taken, keyspaces, buckets, last_number },
        keyspaces: groups,
        buckets: places,
        condition,
    })
}

/// Says who has paused each group. A node that leads none is not waited for.
async fn pause(
    server: &ImageServer,
    id: u64,
    nodes: &[NodeId],
    groups: BTreeSet<GroupId>,
) -> Result<BTreeMap<GroupId, NodeId>, RemoteError> {
    let request = &(id, groups);
    let ask = |&other: &NodeId| async move {
        (other, server.member.peers.ask::<PauseGroups>(other, request, PAUSE_MAX).await)
    };
    let mut answers: FuturesUnordered<_> = nodes.iter().map(ask).collect();
    let (mut leaders, mut refusal) = (BTreeMap::new(), None);
    while let Some(&missing) = request.1.iter().find(|group| !leaders.contains_key(*group)) {
        match answers.next().await {
            Some((other, Ok(paused))) => {
                leaders.extend(paused.into_iter().map(|group| (group, other)))
            }
            Some((_, Err(error))) if error.remote_code().is_some() => {
                refusal = Some(from_call(error))
            }
            Some((_, Err(error))) => tracing::debug!("a node pauses nothing: {error}"),
            None => return Err(refusal.unwrap_or_else(|| leaderless(server, missing))),
        }
    }
    Ok(leaders)
}

/// What a group is called in a sentence.
pub fn describe(catalog: &Catalog, group: GroupId) -> String {
    match catalog.of_group(group).filter(|_| group.is_keyspace()) {
        Some(record) => format!("the keyspace {}", record.name),
        None if group == GroupId::KV => format!("the keyspace {DEFAULT_KEYSPACE}"),
        None => format!("the group {}", group_name(group)),
    }
}

/// The error for a group that no node leads. That of a keyspace has a code of its own, so that the caller asks
/// no other node: this one has a majority of the system group, so the others would pause all writes for as long
/// again, and find the same.
fn leaderless(server: &ImageServer, group: GroupId) -> RemoteError {
    let catalog = server.member.catalog.get();
    let Some(KeyspaceRecord { name, members, .. }) = catalog.of_group(group) else {
        return unavailable(format!(
            "{} has no leader",
            describe(&server.member.catalog.get(), group)
        ));
    };
    let nodes: Vec<_> = members.iter().map(ToString::to_string).collect();
    let (command, lost) = match group.is_keyspace() {
        true => (format!("kv keyspace remove {name} --force"), "it"),
        false => (format!("fs groups --give-up {name}"), "its buckets"),
    };
    let reason = format!(
        "{} has no leader, since a majority of its nodes ({}) does not answer; start them. If they \
         are gone for good, `onefold node revive` goes on from a replica that is left. Only if none is left, \
         run `onefold {command}` and restore {lost} from a standby or an earlier backup",
        describe(&server.member.catalog.get(), group),
        nodes.join(", ")
    );
    RemoteError::new(RemoteCode::NotLeader, reason)
}
