//! Rights that were taken away end at every node before the change is acknowledged.
//!
//! Nodes judge requests by their own copies of users and access keys, so that checking a key or a grant
//! costs no round trip. The rare change pays instead, by having each node catch up.

use std::sync::Arc;

use futures::future::join_all;
use onefold_records::Consistency;
use onefold_transport::{RemoteCode, RemoteError, Router, methods};
use onefold_worker::spawn;

use crate::AccessControl;
use crate::PEER_TIMEOUT;
use crate::users::current;

methods! {
    /// Answered once the node knows all users and access keys that were acknowledged before the call.
    349 CatchUp "node.catch_up" () => (), Peer on Cluster;
}

pub(crate) fn register(control: &Arc<AccessControl>, router: &mut Router) {
    router.answer_node(CatchUp, control, async |control, _, ()| {
        // It goes on when the caller has stopped waiting, as it does while this node turns to another holder.
        let loading = spawn(async move { catch_up(&control).await });
        loading.await.map_err(|error| RemoteError::new(RemoteCode::Internal, error.to_string()))?
    });
}

async fn catch_up(control: &AccessControl) -> Result<(), RemoteError> {
    let (users, keys) =
        tokio::join!(current(control), control.keys.load(Consistency::Linearizable));
    users.and(keys.map_err(crate::unavailable))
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
    drop(tokio::join!(others, catch_up(control)));
    Ok(outcome)
}
