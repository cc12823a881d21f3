//! One moment across all groups. [`onefold_replica::Pause`] says why it is one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures::StreamExt;
use futures::future::try_join_all;
use futures::stream::FuturesUnordered;
use onefold_admin::KeyspaceState;
use onefold_image::methods::{Condition, Take, Taken};
use onefold_image::{BucketImage, DEFAULT_KEYSPACE, FORMAT, KeyspaceImage, Manifest};
use onefold_kv::StoreHead;
use onefold_node_core::catalog::KeyspaceRecord;
use onefold_transport::{RemoteCode, RemoteError, Router, methods};
use onefold_types::{ClusterId, GroupId, NodeId, Timestamp};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::{blocking, of_call, pins, read, unavailable};
use crate::node::Node;

/// The longest that writes wait for one attempt.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// How long a node may take to say how its groups stand. They take writes meanwhile.
const PIN_TIMEOUT: Duration = Duration::from_secs(15);

/// The time between two attempts, in which writes go on; and for how long attempts are made.
const ATTEMPT_PAUSE: Duration = Duration::from_secs(1);
const PATIENCE: Duration = Duration::from_secs(10);

methods! {
    /// Pauses those of the groups that the node leads, and says which.
    528 pub(super) PauseGroups "image.pause" (u64, BTreeSet<GroupId>) => Vec<GroupId>, Peer on Cluster;
    /// Ends the pauses, and holds a view of each of these groups.
    529 pub(super) Pin "image.pin" (u64, Vec<GroupId>) => Vec<(GroupId, Head)>, Peer on Cluster;
}

/// How a group stands in a view.
#[derive(Serialize, Deserialize)]
pub(super) enum Head {
    /// With the catalog, as JSON.
    System(Condition, Vec<bytes::Bytes>),
    Files {
        buckets: Vec<BucketImage>,
        last_number: u64,
        is_closed: bool,
        between: (u64, u64),
    },
    Keyspace(StoreHead),
}

pub(super) fn register(node: &Arc<Node>, router: &mut Router) {
    router.answer(Take, node, async |node, _| take(&node).await);
    router.answer_node(PauseGroups, node, async |node, _, (id, groups)| {
        let pause = |group| Some((group, node.host.group(group)?.pause(PAUSE_MAX)?));
        let pauses: BTreeMap<_, _> = groups.into_iter().filter_map(pause).collect();
        let paused = pauses.keys().copied().collect();
        node.pins.begin(id, pauses).map(|()| paused)
    });
    router.answer_node(Pin, node, async |node, _, (id, groups)| pin(&node, id, groups).await);
}

async fn pin(
    node: &Node,
    id: u64,
    groups: Vec<GroupId>,
) -> Result<Vec<(GroupId, Head)>, RemoteError> {
    let (mut pauses, files) = (node.pins.take_pauses(id), node.group(GroupId::NAMESPACE));
    let wanted: Vec<_> = groups.into_iter().map(|group| (group, pauses.remove(&group))).collect();
    drop(pauses);
    let applied = files.applied().get();
    let views = try_join_all(wanted.into_iter().map(async |(group, pause)| {
        let late = || unavailable(format!("group {group} was too slow, or changed its leader"));
        let view = pause.ok_or_else(late)?.view().await.map_err(unavailable)?;
        Ok::<_, RemoteError>((group, view.ok_or_else(late)?))
    }));
    let views = views.await?;
    let between = (applied, files.status().last.get());
    node.pins.pin(id, views.iter().cloned().collect());
    blocking(move || {
        views.iter().map(|(group, view)| Ok((*group, read::head(*group, view, between)?))).collect()
    })
    .await
}

async fn take(node: &Node) -> Result<Taken, RemoteError> {
    let give_up = Instant::now() + PATIENCE;
    loop {
        let (id, nodes) =
            (rand::random(), node.registry.get().members().map(|it| it.id).collect::<Vec<_>>());
        let error = match attempt(node, id, &nodes).await {
            Ok(taken) => return Ok(taken),
            Err(error) => error,
        };
        pins::hold(node, id, nodes, false).await;
        if error.code != RemoteCode::Unavailable || Instant::now() >= give_up {
            return Err(RemoteError {
                message: format!("no image can be taken: {error}"),
                ..error
            });
        }
        sleep(ATTEMPT_PAUSE).await;
    }
}

async fn attempt(node: &Node, id: u64, nodes: &[NodeId]) -> Result<Taken, RemoteError> {
    let catalog = node.catalog.read().await?;
    let named =
        catalog.all.values().filter(|it| it.state == KeyspaceState::Active).map(|it| it.group);
    let groups = named.chain([GroupId::SYSTEM, GroupId::KV, GroupId::NAMESPACE]).collect();
    let taken = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let leaders = pause(node, id, nodes, groups).await?;
    let pinning = nodes.iter().filter_map(|&holder| {
        let led: Vec<_> =
            leaders.iter().filter(|(_, it)| **it == holder).map(|(group, _)| *group).collect();
        (!led.is_empty())
            .then_some(async move { node.peers.ask::<Pin>(holder, &(id, led), PIN_TIMEOUT).await })
    });
    let heads = try_join_all(pinning.collect::<Vec<_>>()).await.map_err(of_call)?;
    let taken = Timestamp(taken.as_millis() as u64);
    let Contents { manifest, keyspaces, condition } =
        contents(node.cluster, taken, heads.into_iter().flatten().collect())?;
    let holder = |group: GroupId| (leaders[&group], group);
    Ok(Taken {
        id,
        manifest,
        system: holder(GroupId::SYSTEM),
        files: holder(GroupId::NAMESPACE),
        keyspaces: keyspaces.into_iter().map(|(name, group)| (name, holder(group))).collect(),
        condition,
    })
}

/// What an image has.
pub(super) struct Contents {
    pub(super) manifest: Manifest,
    /// The group of each keyspace.
    pub(super) keyspaces: BTreeMap<String, GroupId>,
    pub(super) condition: Condition,
}

/// Puts the heads of all groups together.
pub(super) fn contents(
    cluster: ClusterId,
    taken: Timestamp,
    mut heads: BTreeMap<GroupId, Head>,
) -> Result<Contents, RemoteError> {
    let (
        Some(Head::System(mut condition, catalog)),
        Some(Head::Files { buckets, last_number, is_closed, between }),
    ) = (heads.remove(&GroupId::SYSTEM), heads.remove(&GroupId::NAMESPACE))
    else {
        return Err(RemoteError::new(RemoteCode::Internal, "a node answered for another group"));
    };
    let mut named = vec![(
        GroupId::KV,
        KeyspaceImage { name: DEFAULT_KEYSPACE.to_owned(), ..Default::default() },
    )];
    for record in catalog {
        let KeyspaceRecord { name, group, state, port, limits, .. } =
            serde_json::from_slice(&record).map_err(unavailable)?;
        if state == KeyspaceState::Active {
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
    Ok(Contents {
        manifest: Manifest { format: FORMAT, cluster, taken, keyspaces, buckets, last_number },
        keyspaces: groups,
        condition: Condition {
            is_closed: condition.is_closed && is_closed,
            files: between,
            ..condition
        },
    })
}

/// Says who has paused each group. A node that leads none is not waited for.
async fn pause(
    node: &Node,
    id: u64,
    nodes: &[NodeId],
    groups: BTreeSet<GroupId>,
) -> Result<BTreeMap<GroupId, NodeId>, RemoteError> {
    let request = &(id, groups);
    let ask = |&other: &NodeId| async move {
        (other, node.peers.ask::<PauseGroups>(other, request, PAUSE_MAX).await)
    };
    let mut answers: FuturesUnordered<_> = nodes.iter().map(ask).collect();
    let (mut leaders, mut refusal) = (BTreeMap::new(), None);
    while let Some(&missing) = request.1.iter().find(|group| !leaders.contains_key(*group)) {
        match answers.next().await {
            Some((other, Ok(paused))) => {
                leaders.extend(paused.into_iter().map(|group| (group, other)))
            }
            Some((_, Err(error))) if error.remote_code().is_some() => {
                refusal = Some(of_call(error))
            }
            Some((_, Err(error))) => tracing::debug!("a node pauses nothing: {error}"),
            None => {
                return Err(refusal
                    .unwrap_or_else(|| unavailable(format!("group {missing} has no leader"))));
            }
        }
    }
    Ok(leaders)
}
