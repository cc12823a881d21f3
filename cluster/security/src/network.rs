//! Rights on the network: whom a user's services may call, and which host names they may have.
//!
//! They lie beside the other grants in the records of users and groups, since the released `Grant` cannot get
//! another kind.

use std::collections::BTreeSet;
use std::sync::Arc;

use onefold_admin::{GrantNetwork, Holder, ListNetworkGrants, NetworkGrant, RevokeNetwork};
use onefold_authz::{Denial, Permissions};
use onefold_transport::{RemoteError, Router};
use onefold_types::Feature;

use crate::directory::Directory;
use crate::record::{GROUPS, GroupRecord, USERS, UserRecord};
use crate::users::{GRANTS_MAX, PAGE_BYTES, absent, current, update_with};
use crate::{AccessControl, invalid, json, propagated, revocations};

pub(crate) fn register(control: &Arc<AccessControl>, router: &mut Router) {
    router.answer(GrantNetwork, control, async |control, (holder, grants)| {
        propagated(&control, change(&control, &holder, &grants, &[])).await
    });
    router.answer(RevokeNetwork, control, async |control, (holder, grants)| {
        propagated(&control, change(&control, &holder, &[], &grants)).await
    });
    router.answer(ListNetworkGrants, control, async |control, after| {
        list(&control, after, None).await
    });
}

/// Says what gives a user a right.
pub(crate) fn require(
    directory: &Directory,
    user: &Permissions,
    needed: &NetworkGrant,
) -> Result<String, Denial> {
    if user.is_admin() {
        return Ok(format!("the role {}", user.role.name()));
    }
    if let Some(entry) = user.number.and_then(|number| directory.find(&user.name, number)) {
        if let Some(grant) = entry.record.network.iter().find(|grant| grant.covers(needed)) {
            return Ok(format!("the grant {grant}"));
        }
        for (name, group) in directory.groups_of(&entry.record) {
            if let Some(grant) = group.network.iter().find(|grant| grant.covers(needed)) {
                return Ok(format!("the grant {grant} of the group {name}"));
            }
        }
    }
    Err(Denial::Denied(format!("{} lacks the grant {needed}; ask an administrator", user.name)))
}

async fn change(
    control: &AccessControl,
    holder: &Holder,
    granted: &[NetworkGrant],
    revoked: &[NetworkGrant],
) -> Result<(), RemoteError> {
    control.cluster.require_feature(Feature::ServiceOptions, "granting call: and serve:").await?;
    let apply = |held: &mut BTreeSet<NetworkGrant>| {
        held.extend(granted.iter().cloned());
        held.retain(|grant| !revoked.contains(grant));
        if held.len() > GRANTS_MAX {
            return invalid(format!("more than {GRANTS_MAX} grants are too many; use *.DOMAIN"));
        }
        Ok(())
    };
    match holder {
        Holder::User(name) => {
            let change = |known: Option<UserRecord>| {
                let former = known.ok_or_else(|| absent("user", name))?;
                let mut record = former.clone();
                apply(&mut record.network)?;
                let mut writes = Vec::new();
                if !revoked.is_empty() {
                    writes =
                        revocations::of_narrowing(control, &USERS.record(name), &former, &record);
                }
                Ok((record, writes))
            };
            update_with(control, USERS.record(name), change).await.map(drop)
        }
        Holder::Group(name) => {
            let change = |known: Option<GroupRecord>| {
                let former = known.ok_or_else(|| absent("group", name))?;
                let mut record = former.clone();
                apply(&mut record.network)?;
                let mut writes = Vec::new();
                if !revoked.is_empty() {
                    writes =
                        revocations::of_narrowing(control, &GROUPS.record(name), &former, &record);
                }
                Ok((record, writes))
            };
            update_with(control, GROUPS.record(name), change).await.map(drop)
        }
    }
}

/// A page of the holders of such rights; with `only`, of that user and its groups.
pub(crate) async fn list(
    control: &AccessControl,
    after: Option<Holder>,
    only: Option<u64>,
) -> Result<Vec<(Holder, Vec<NetworkGrant>)>, RemoteError> {
    let directory = current(control).await?;
    let users = (directory.users.iter())
        .filter(|(_, entry)| only.is_none_or(|user| user == entry.record.number))
        .map(|(name, entry)| (Holder::User(name.clone()), &entry.record.network));
    let is_own = only.map(|user| directory.group_filter(user));
    let groups = (directory.groups.iter())
        .filter(|(name, group)| is_own.as_ref().is_none_or(|is_own| is_own(name, group)))
        .map(|(name, group)| (Holder::Group(name.clone()), &group.network));
    let mut page = Vec::new();
    let mut page_bytes = 0;
    for (holder, grants) in users.chain(groups) {
        if page_bytes < PAGE_BYTES && !grants.is_empty() && Some(&holder) > after.as_ref() {
            page_bytes += json(grants).len();
            page.push((holder, grants.iter().cloned().collect()));
        }
    }
    Ok(page)
}
