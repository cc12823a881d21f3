//! Removing a user, with all that it holds.

use std::sync::Arc;
use std::time::Duration;

use onefold_admin::RemoveUser;
use onefold_authz::revocation::Revoked;
use onefold_authz::s3::{PolicyWithoutUser, without_user};
use onefold_files::BucketSetting;
use onefold_files::{FilesError, Setting, VersionedFiles};
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::Feature;
use tokio::time::timeout;

use crate::directory::Directory;
use crate::record::{Federation, LATEST_TOKENS, USERS, UserRecord};
use crate::users::{current, note_removal, remove};
use crate::{AccessControl, access_keys, invalid, logins, propagated, revocations, standbys};

/// How long a removal waits for the policies of buckets, after its wait for standbys.
const POLICIES_TIMEOUT: Duration = Duration::from_secs(3);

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
    if let Some(record) = directory.users.get(name).map(|entry| &entry.record) {
        changes = note_removal(&directory, record);
        let announced = revocations::add(control, revoked_with(record, &directory));
        standbys::announce(control, record, [changes.clone(), announced].concat()).await?;
        changes.push(logins::of_user(record.number).delete_all());
        changes.push(LATEST_TOKENS.record(record.number).delete());
        // A second entry also ends the tokens that were issued during the wait for standbys.
        changes.extend(revocations::add(control, revoked_with(record, &directory)));
    }
    let existed = remove(control, USERS.record(name), changes).await?;
    revocations::until_next_second(control).await;
    // The command is run again if this part has failed.
    if existed || directory.removed_admins.contains_key(name) {
        let narrowing = timeout(POLICIES_TIMEOUT, remove_from_bucket_policies(control, name)).await;
        let outcome = narrowing.map_err(|elapsed| elapsed.to_string());
        if let Err(reason) = outcome.and_then(|done| done.map_err(|error| error.to_string())) {
            return Err(RemoteError::new(
                RemoteCode::Conflict,
                format!(
                    "{name} is removed, but bucket policies may still name that user: {reason}; run the command again"
                ),
            ));
        }
    }
    Ok(existed)
}

/// Takes a name out of what bucket policies allow, unless an access key goes by it.
async fn remove_from_bucket_policies(
    control: &AccessControl,
    name: &str,
) -> Result<(), FilesError> {
    if control.keys.has_principal(name)
        || !control.cluster.has_feature(Feature::ReplacedSettings).await
    {
        return Ok(());
    }
    for (bucket, policy) in control.files.buckets_with(Setting::Policy).await? {
        let Some(policy) = policy else { continue };
        let narrowed = match without_user(&policy, name) {
            PolicyWithoutUser::Narrowed(text) => Some(text.into()),
            PolicyWithoutUser::Empty => None,
            _ => continue,
        };
        control
            .files
            .replace_setting(&bucket.name, BucketSetting::Policy, policy, narrowed)
            .await?;
    }
    Ok(())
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
