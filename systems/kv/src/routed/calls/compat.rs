//! Holders of release 0.3.0, which serve only the calls of that release.

use std::time::Duration;

use onefold_transport::{CallError, Peers, RemoteCode};
use onefold_types::{GroupId, NodeId};

use super::barrier;
use crate::remote::error_of_call;
use crate::remote::methods::{At, Range, Status};
use crate::{Caller, Kv, KvError, RangeRequest, RangeResponse, Standing};

/// The answer to a call that is newer than that release; none if the holder does not know it.
pub(crate) fn if_served<T>(outcome: Result<T, CallError>) -> Result<Option<T>, KvError> {
    match outcome {
        Ok(response) => Ok(Some(response)),
        Err(error) if error.remote_code() == Some(RemoteCode::Unsupported) => Ok(None),
        Err(error) => Err(error_of_call(error)),
    }
}

/// How such a holder stands. It does not say who leads, but a linearizable read shows that it reaches the leader.
pub(super) async fn standing(
    peers: &Peers,
    node: NodeId,
    group: GroupId,
    timeout: Duration,
) -> Option<Standing> {
    peers.ask::<Range>(node, &barrier(group), timeout).await.ok()?;
    let request = At { group, caller: Caller::Trusted, request: () };
    let store = peers.ask::<Status>(node, &request, timeout).await.ok()?;
    Some(Standing { has_leader: true, has_caught_up: true, ..Standing::of_store(&store) })
}

/// A large range, as a client from outside reads it. Any holder may answer, so it is read linearizably.
pub(super) async fn range_by_pages(
    remote: &dyn Kv,
    request: RangeRequest,
) -> Result<RangeResponse, KvError> {
    remote.range(RangeRequest { serializable: false, ..request }).await
}
