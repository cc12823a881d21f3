//! Gathering what `onefold doctor` and the console judge. It needs no majority, and writes nothing.

pub(crate) mod dossier;
pub(crate) mod machine;

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use futures::future::join_all;
use onefold_admin::LEVEL;
use onefold_admin::doctor::{
    Certificate, Examined, Facts, GetDossier, GetFacts, GetHealth, Health,
};
use onefold_files::Query;
use onefold_node_core::placement::World;
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::{GroupId, NodeId};

use super::{STATUS_TIMEOUT, cluster_status, usage};
use crate::node::Node;
use crate::{registry, upgrade};

/// Enters the methods into the node's router.
pub(super) fn register(node: &Arc<Node>, router: &mut Router) {
    router.answer(GetHealth, node, async |node, ()| health(&node).await);
    router.answer(GetFacts, node, async |node, ()| Ok(facts(&node).await));
    router.answer(GetDossier, node, async |node, of| dossier::fetch(&node, of).await);
}

/// All that the nodes tell within a few seconds.
pub(crate) async fn facts(node: &Node) -> Facts {
    let known = node.registry.get();
    let examinations = join_all(known.members().map(|member| examine(node, member.id)));
    let services = async {
        match &node.services {
            Some(services) => services.list().await,
            None => Vec::new(),
        }
    };
    let level = tokio::time::timeout(STATUS_TIMEOUT, upgrade::level(node, true));
    let (status, health, services, level) =
        tokio::join!(cluster_status(node), examinations, services, level);
    let statuses = status.nodes.iter().filter_map(|it| Some((it.node, it.status.clone()?)));
    let world =
        World::new((*known).clone(), &node.catalog.get(), &statuses.collect(), Default::default());
    let files = node.group(GroupId::NAMESPACE).view();
    Facts {
        members: registry::infos(&world),
        health: health.into_iter().flatten().collect(),
        services,
        backups: node.backups.get(),
        // Restores, standbys and their bounds close keys and files together.
        refusal: Query(&files).check_open().err().map(|it| it.to_string()),
        buckets_being_restored: Query(&files).buckets_being_restored().unwrap_or_default(),
        standby: node.standby.get().and_then(|status| {
            Some((Duration::from_millis(status.following?.lag_ms), status.problem))
        }),
        level: level.ok().and_then(Result::ok),
        ..status.into()
    }
}

async fn examine(node: &Node, id: NodeId) -> Option<(NodeId, Examined)> {
    let asked_ms = clock_ms();
    let health = match id == node.id {
        true => health(node).await.ok()?,
        false => node.peers.ask::<GetHealth>(id, &(), STATUS_TIMEOUT).await.ok()?,
    };
    Some((id, Examined { health, asked_ms, answered_ms: clock_ms() }))
}

async fn health(node: &Node) -> Result<Health, RemoteError> {
    let machine = tokio::time::timeout(STATUS_TIMEOUT, machine::read(node)).await;
    let machine = machine.ok().flatten().ok_or_else(|| {
        RemoteError::new(RemoteCode::Unavailable, "the system does not say how the disk is")
    })?;
    let clock_ms = clock_ms();
    let certificate = node.security.ports.expiry().map(|expiry_s| Certificate {
        left_s: expiry_s.saturating_sub(clock_ms / 1000),
        own_lifetime_s: node.config.security.certificate_lifetime.as_secs(),
    });
    let lives = node.host.lives().borrow().clone();
    let mut keyspaces = usage(node);
    let leads = |group| node.host.group(group).is_some_and(|group| group.is_leader());
    keyspaces.retain(|it| leads(it.group));
    let closed = node.stores.all_local().into_iter().filter(|kv| kv.is_closed_here());
    Ok(Health {
        clock_ms,
        level: LEVEL,
        machine,
        certificate,
        unheard: lives.into_iter().filter(|(_, life)| life.is_down).map(|(id, _)| id).collect(),
        replicas_damaged: node.files.files().metrics().replicas_damaged,
        keyspaces,
        keyspaces_closed: closed.map(|kv| kv.group()).filter(|group| leads(*group)).collect(),
    })
}

/// Milliseconds since 1970.
pub(super) fn clock_ms() -> u64 {
    UNIX_EPOCH.elapsed().map_or(0, |time| time.as_millis() as u64)
}
