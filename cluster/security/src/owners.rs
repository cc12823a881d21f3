//! What operators are told of the owners of services.

use std::sync::Arc;

use onefold_admin::{ListServiceOwners, ServiceOwner, TakeOverService};
use onefold_authz::Principal;
use onefold_transport::{RemoteCode, RemoteError, Router};

use super::unavailable;
use crate::AccessControl;

pub(super) fn register(node: &Arc<AccessControl>, router: &mut Router) {
    router.answer(ListServiceOwners, node, async |node, ()| list(&node).await);
    // The guard answers authenticated users itself.
    router.answer(TakeOverService, &(), async |(), _| {
        let reason =
            "this cluster is not encrypted, so it has no logins and its services have no owners";
        Err(RemoteError::new(RemoteCode::Invalid, reason))
    });
}

async fn list(node: &AccessControl) -> Result<Vec<ServiceOwner>, RemoteError> {
    let (Some(services), Some(_)) = (&node.services, &node.security.ports.peer) else {
        return Ok(Vec::new());
    };
    let directory = &node.security.door.directory;
    let is_removed = |owner: &Principal| directory.with(|it| it.permit_of_owner(owner).is_none());
    let owners = services.owners().await.map_err(unavailable)?.into_iter();
    let describe = |(service, owner): (String, Option<Principal>)| ServiceOwner {
        service,
        is_removed: owner.as_ref().is_some_and(is_removed),
        user: owner.map(|it| it.name),
    };
    Ok(owners.map(describe).collect())
}
