//! Changing a user's role, and listing, renewing and revoking its logins.
//!
//! Roles and revocations stand in the user's record, so backups and standbys carry them. The list of logins does not: it says
//! what this cluster's CA has issued, and a standby, whose records of users are read-only, issues logins too.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use onefold_admin::{ListLogins, LoginInfo, Logins, RenewLogin, RevokeLogins, SetRole, User};
use onefold_authz::revocation::Revoked;
use onefold_authz::{LoginId, Role, Subject};
use onefold_records::{Consistency, Table, commit, schema};
use onefold_tls::subject_of_pem;
use onefold_transport::{RemoteCode, RemoteError, Router, methods};
use serde::{Deserialize, Serialize};

use crate::record::{Federation, USERS, UserRecord};
use crate::users::{absent, check_role, current, note_demotion, update_with};
use crate::{
    AccessControl, PEER_TIMEOUT, invalid, now, propagated, revocations, standbys, unavailable,
};

pub(crate) const LOGIN_LIFETIME: Duration = Duration::from_secs(365 * 24 * 3600);
/// Of one user's listed logins, where the oldest gives way, and of its revoked ones.
const LOGINS_MAX: usize = 1000;

const NOT_RENEWABLE: &str =
    "only a login from a token of `onefold user create` is renewed, and only by itself";

methods! {
    /// Answered by every node that enforces changed roles and revoked logins; release 0.2.0 does not know it.
    474 EnforcesRevocations "node.enforces_revocations" () => (), Peer on Cluster;
}

/// What is stored of a login, as JSON.
#[derive(Serialize, Deserialize)]
pub(crate) struct Issued {
    pub(crate) id: LoginId,
    pub(crate) generation: u32,
    issued_s: u64,
    pub(crate) expires_s: u64,
}

pub(crate) const LOGINS: Table<Issued> = schema::LOGINS.of();

/// The logins of the user with this number.
pub(crate) fn of_user(user: u64) -> Table<Issued> {
    LOGINS.within(format_args!("{user:016x}"))
}

pub(crate) fn register(control: &Arc<AccessControl>, router: &mut Router) {
    router.answer(SetRole, control, async |control, user| {
        propagated(&control, set_role(&control, &user)).await
    });
    router.answer(RevokeLogins, control, async |control, (name, logins)| {
        propagated(&control, revoke(&control, &name, logins)).await
    });
    router.answer(ListLogins, control, async |control, name| list(&control, &name).await);
    // The calls of users do not get here.
    router.answer(RenewLogin, &(), async |(), _| invalid(NOT_RENEWABLE));
    router.answer_node(EnforcesRevocations, &(), async |(), _, ()| Ok(()));
}

/// Refuses `what` while a node runs a release that does not know it. A node that does not answer is no obstacle:
/// revoking must work while one is down, and an old one locks the user out when it is back (see `record`).
async fn require_support(control: &AccessControl, what: &str) -> Result<(), RemoteError> {
    let ask = |id| async move {
        (id, control.peers.ask::<EnforcesRevocations>(id, &(), PEER_TIMEOUT).await)
    };
    let others = control.cluster.members().into_iter().filter(|id| *id != control.id);
    for (id, answer) in join_all(others.map(ask).collect::<Vec<_>>()).await {
        if answer.is_err_and(|error| error.remote_code() == Some(RemoteCode::Unsupported)) {
            let reason = format!(
                "{what} needs release 0.3.0 on every node, and node {id} runs an older one or is starting; upgrade it first, or remove the user"
            );
            return Err(RemoteError::new(RemoteCode::Conflict, reason));
        }
    }
    Ok(())
}

/// Whether the certificates come from somebody else's CA, and so name no user's number or generation.
fn has_foreign_ca(control: &AccessControl) -> bool {
    control.security.ca.is_none() && control.security.ports.peer.is_some()
}

async fn set_role(control: &AccessControl, user: &User) -> Result<(), RemoteError> {
    let User { name, role } = user;
    check_role(user)?;
    if has_foreign_ca(control) {
        return invalid(
            "with your own CA the role stands in the certificate; remove the user, and issue another one",
        );
    }
    require_support(control, "changing a role").await?;
    let directory = current(control).await?;
    let change = |known: Option<UserRecord>| {
        let mut record = known.ok_or_else(|| absent("user", name))?;
        if let Some(Federation { provider, .. }) = &record.federation {
            return invalid(format!(
                "{name} gets a role from the groups at the provider {provider}; change those, or its --role"
            ));
        }
        // Other sites keep their administrators unless they hear that one has stopped being one.
        let mut notes =
            if *role == Role::Admin { Vec::new() } else { note_demotion(&directory, &record) };
        let former = record.clone();
        record.set_role(*role);
        if *role != Role::Admin {
            notes.extend(revocations::of_narrowing(control, &USERS.record(name), &former, &record));
        }
        Ok((record, notes))
    };
    standbys::announce_amendment(control, name, &change).await?;
    update_with(control, USERS.record(name), change).await.map(drop)
}

async fn revoke(control: &AccessControl, name: &str, logins: Logins) -> Result<(), RemoteError> {
    require_support(control, "revoking a login").await?;
    let change = |known: Option<UserRecord>| {
        let mut record = known.ok_or_else(|| absent("user", name))?;
        let revoked = record.revocations.get_or_insert_default();
        match logins {
            Logins::One(id)
                if revoked.logins.len() < LOGINS_MAX || revoked.logins.contains(&id) =>
            {
                revoked.logins.insert(id);
            }
            Logins::One(_) => {
                return invalid(format!(
                    "{name} has {LOGINS_MAX} revoked logins, which is the most; use --all"
                ));
            }
            Logins::All if name == crate::directory::root().name => {
                return invalid(
                    "each node issues root's admin.pem without a generation, so --all would not end it; name each login with --certificate",
                );
            }
            Logins::All if !has_foreign_ca(control) => {
                record.raise_generation();
                let tokens = Revoked::Tokens { user: name.to_owned() };
                return Ok((record, revocations::add(control, vec![tokens])));
            }
            _ => {
                return invalid(
                    "this cluster does not know what your CA has issued; name each with --certificate",
                );
            }
        }
        Ok((record, Vec::new()))
    };
    standbys::announce_amendment(control, name, &change).await?;
    update_with(control, USERS.record(name), change).await?;
    revocations::until_next_second(control).await;
    Ok(())
}

/// Certificates for another [`LOGIN_LIFETIME`]. They have the caller's key and generation, so what revokes its login
/// revokes them too. A person who has signed in at a provider has to do that again.
pub(crate) async fn renew(
    control: &AccessControl,
    caller: &Subject,
    public_key: &[u8],
) -> Result<String, RemoteError> {
    let directory = current(control).await?;
    let user = caller.user.and_then(|number| directory.find(&caller.name, number));
    let record = user.map(|user| &user.record).filter(|record| {
        let is_root = record.user.name == crate::directory::root().name;
        record.federation.is_none() && !record.has_revoked(caller) && !is_root
    });
    let (Some(record), Some(id)) = (record, caller.login) else { return invalid(NOT_RENEWABLE) };
    let subject = Subject { generation: caller.generation, ..record.subject() };
    let signed = control.security.ca()?.sign(public_key, &subject, &[], LOGIN_LIFETIME);
    let is_own =
        |certificates: &String| subject_of_pem(certificates).is_ok_and(|new| new.login == Some(id));
    let Some(certificates) = signed.ok().filter(is_own) else { return invalid(NOT_RENEWABLE) };
    note_issued(control, record, id, LOGIN_LIFETIME).await?;
    Ok(certificates)
}

/// The listed logins of a user.
#[derive(Default)]
struct Listed {
    /// Oldest first.
    issued: Vec<Issued>,
    /// The names of those that cannot be read.
    damaged: Vec<String>,
}

async fn issued_to(control: &AccessControl, user: u64) -> Result<Listed, RemoteError> {
    let logins = of_user(user);
    let mut found =
        logins.list(&control.system, Consistency::Linearizable).await.map_err(unavailable)?;
    found.sort_unstable_by_key(|stored| stored.revision);
    let mut listed = Listed::default();
    for stored in found {
        match stored.value {
            Some(issued) => listed.issued.push(issued),
            None => listed.damaged.push(logins.name_of(&stored).to_owned()),
        }
    }
    Ok(listed)
}

async fn list(control: &AccessControl, name: &str) -> Result<Vec<LoginInfo>, RemoteError> {
    let directory = current(control).await?;
    let record = &directory.users.get(name).ok_or_else(|| absent("user", name))?.record;
    let describe = |Issued { id, generation, issued_s, expires_s }| {
        let subject = Subject { login: Some(id), generation, ..record.subject() };
        LoginInfo::new(id, issued_s, expires_s, record.has_revoked(&subject))
    };
    let listed = issued_to(control, record.number).await?;
    // A login that is left out in silence would be one that nobody revokes.
    if let Some(login) = listed.damaged.first() {
        let key = of_user(record.number).record(login).key().to_owned();
        let reason = format!(
            "the cluster's record {key:?} is damaged. Its key ends in the login, which can be \
             revoked; the next login of {name} removes the record"
        );
        return Err(RemoteError::new(RemoteCode::Corrupt, reason));
    }
    Ok(listed.issued.into_iter().map(describe).collect())
}

/// Lists a login before its certificate is handed out, and drops those of the user that have expired or are damaged.
pub(crate) async fn note_issued(
    control: &AccessControl,
    user: &UserRecord,
    id: LoginId,
    lifetime: Duration,
) -> Result<(), RemoteError> {
    let now_s = now().as_secs();
    let logins = of_user(user.number);
    let Listed { issued: mut others, damaged } = issued_to(control, user.number).await?;
    others.retain(|it| it.id != id);
    let expired = others.iter().take_while(|it| it.expires_s < now_s).count();
    // A few at a time keep the transaction small, and are more than the one that is added.
    let dropped = expired.max((others.len() + 1).saturating_sub(LOGINS_MAX)).min(8);
    let mut changes =
        Vec::from_iter(others[..dropped].iter().map(|it| logins.record(it.id).delete()));
    if let Some(damaged) = damaged.into_iter().find(|damaged| *damaged != id.to_string()) {
        changes.push(logins.record(damaged).delete());
    }
    let expires_s = now_s + lifetime.as_secs();
    let issued = Issued { id, generation: user.generation(), issued_s: now_s, expires_s };
    changes.push(logins.record(id).put(&issued));
    commit(&control.system, Vec::new(), changes).await.map(drop).map_err(unavailable)
}
