//! Rights that were taken away end at every node before the change is acknowledged.
//!
//! Nodes judge requests by their own copies of users and access keys, so that checking a key or a grant
//! costs no round trip. The rare change pays instead, by having each node catch up.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use onefold_kv::{Kv, KvError, RemoteKv};
use onefold_records::Consistency::Linearizable;
use onefold_transport::{RemoteCode, RemoteError, Router, methods};
use onefold_types::{GroupId, NodeId};
use onefold_worker::spawn;
use tokio::time::sleep;

use crate::AccessControl;
use crate::PEER_TIMEOUT;

/// A node that has not caught up after this long also reads through the node that has made the change.
const HEDGE_DELAY: Duration = Duration::from_millis(500);

methods! {
    /// Answered once the node knows all users and access keys that were acknowledged before the call.
    349 CatchUp "node.catch_up" () => (), Peer on Cluster;
}

pub(crate) fn register(control: &Arc<AccessControl>, router: &mut Router) {
    router.answer_node(CatchUp, control, async |control, caller, ()| {
        // It goes on when the caller has stopped waiting, as it does while this node turns to another holder.
        let loading = spawn(async move { catch_up_hedged(&control, caller).await });
        loading.await.map_err(|error| RemoteError::new(RemoteCode::Internal, error.to_string()))?
    });
}

async fn catch_up(control: &AccessControl, system: &dyn Kv) -> Result<(), KvError> {
    let users = control.security.directory.load(system, Linearizable);
    let (users, keys) = tokio::join!(users, control.keys.load_from(system, Linearizable));
    users.and(keys)
}

/// The own replica may have stalled a moment ago, and is read until that is noticed.
async fn catch_up_hedged(control: &AccessControl, caller: NodeId) -> Result<(), RemoteError> {
    let through_caller = async {
        sleep(HEDGE_DELAY).await;
        let addresses = vec![control.peers.address(caller)?];
        let system = RemoteKv::new(control.peers.clone(), GroupId::SYSTEM, addresses);
        catch_up(control, &system).await.ok()
    };
    tokio::select! {
        outcome = catch_up(control, &control.system) => outcome.map_err(crate::unavailable),
        Some(()) = through_caller => Ok(()),
    }
}

/// Makes a change, and then waits until every node that answers has it.
pub(crate) async fn propagated<T, E: Into<RemoteError>>(
    control: &AccessControl,
    change: impl Future<Output = Result<T, E>>,
) -> Result<T, RemoteError> {
    let outcome = change.await.map_err(Into::into)?;
    let others = control.cluster.members().into_iter().filter(|id| *id != control.id);
    let others = join_all(others.map(|id| control.peers.ask::<CatchUp>(id, &(), PEER_TIMEOUT)));
    // One that is cut off, or of an earlier release, learns of it from the log.
    drop(tokio::join!(others, catch_up(control, &control.system)));
    Ok(outcome)
}
