//! Removing a user, with all that it holds.

use std::sync::Arc;

use onefold_admin::RemoveUser;
use onefold_authz::revocation::Revoked;
use onefold_transport::{RemoteError, Router};

use crate::directory::Directory;
use crate::record::{Federation, LATEST_TOKENS, USERS, UserRecord};
use crate::users::{current, note_removal, remove};
use crate::{AccessControl, access_keys, invalid, logins, propagated, revocations};

pub(crate) fn register(control: &Arc<AccessControl>, router: &mut Router) {
    router.answer(RemoveUser, control, async |control, name| {
        propagated(&control, remove_user(&control, &name)).await
    });
}

async fn remove_user(control: &AccessControl, name: &str) -> Result<bool, RemoteError> {
    // An admin.pem is valid without any record, so only this one keeps a revoked copy out.
    if name == crate::directory::root().name
        && let Some(entry) = current(control).await?.users.get(name)
        && entry.record.revocations.as_ref().is_some_and(|it| !it.logins.is_empty())
    {
        return invalid("root has revoked logins, which would be valid again without it; keep it");
    }
    for (access_key, _) in control.keys.of_users().await?.iter().filter(|(_, user)| user.0 == name)
    {
        access_keys::remove(control, access_key).await?;
    }
    let directory = current(control).await?;
    let mut changes = Vec::new();
    if let Some(record) = directory.users.get(name).map(|it| &it.record) {
        changes = note_removal(&directory, record);
        changes.push(logins::of_user(record.number).delete_all());
        changes.push(LATEST_TOKENS.record(record.number).delete());
        changes.extend(revocations::add(control, revoked_with(record, &directory)));
    }
    let existed = remove(control, USERS.record(name), changes).await?;
    revocations::until_next_second(control).await;
    Ok(existed)
}

/// What ends with a user.
fn revoked_with(record: &UserRecord, directory: &Directory) -> Vec<Revoked> {
    let mut revoked = vec![
        Revoked::User { number: record.number },
        Revoked::Tokens { user: record.user.name.clone() },
        Revoked::UserRights { user: record.user.name.clone() },
    ];
    if let Some(Federation { provider, subject, .. }) = record.federation.clone() {
        // The issuer may be known under further names, which take the same tokens.
        let issuer = directory.providers.get(&provider).map(|known| &known.provider.issuer);
        for (name, other) in &directory.providers {
            if *name != provider && Some(&other.provider.issuer) == issuer {
                revoked.push(Revoked::Person { provider: name.clone(), subject: subject.clone() });
            }
        }
        revoked.push(Revoked::Person { provider, subject });
    }
    revoked.extend(record.revocations.clone().map(|own| Revoked::Logins { ids: own.logins }));
    revoked
}
