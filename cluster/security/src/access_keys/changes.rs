//! Creating, naming, rotating and removing access keys. None of these widens what a key may do unless it is asked to,
//! and each secret that ends is revoked.

use onefold_admin::{NewS3Key, S3Key, S3KeyMatch};
use onefold_kv::KvError;
use onefold_records::Consistency::Linearizable;
use onefold_records::commit;
use onefold_s3::Account;
use onefold_transport::{RemoteCode, RemoteError};
use onefold_types::{Feature, Revision};

use crate::key_store::record::{KEYS, KeyUser, StoredKey, USES, draw};
use crate::users::{current, number_of, update_with};
use crate::{AccessControl, invalid, now, revocations, unavailable};

const USER_KEYS_MAX: usize = 100;
const NAME_BYTES_MAX: usize = 255;
const OVERLAP_SECONDS_MAX: u64 = 90 * 24 * 3600;

/// Whose a key is to be.
pub(super) enum Owner {
    Account(Account),
    User(KeyUser),
}

fn absent(access_key: &str) -> RemoteError {
    let reason = format!("there is no access key {access_key:?}; `onefold s3 key list` shows them");
    RemoteError::new(RemoteCode::NotFound, reason)
}

/// Creates a key. One of that name gets the secret, and keeps the owner and the limits that are not given.
pub(super) async fn create(
    control: &AccessControl,
    owner: Option<Owner>,
    new: NewS3Key,
) -> Result<S3Key, RemoteError> {
    control.check_level_for(new.policy.as_deref()).await?;
    let S3Key { access_key, secret_key, loopback_only, policy } = draw(new)?;
    let record = KEYS.record(&access_key);
    // Not `Record::update`, since this also replaces a damaged key.
    loop {
        let found = record.get(&control.system, Linearizable).await.map_err(unavailable)?;
        let unchanged = record.is_at(found.as_ref().map_or(Revision::ZERO, |found| found.revision));
        let mut writes = Vec::new();
        let known = found.and_then(|found| found.value);
        let keeps_secret = known
            .as_ref()
            .is_some_and(|known| known.secret_key == secret_key && !known.has_expired());
        let mut key = match known {
            Some(known) if known.expires_s.is_some() && !known.has_expired() => {
                return invalid(format!(
                    "{access_key:?} was rotated, and ends with its overlap; change its successor, rotate it again if it has none, or remove it first"
                ));
            }
            Some(known) if known.has_expired() => {
                writes = revocations::add(control, vec![known.revoked(&access_key)]);
                StoredKey::default().with_secret(secret_key.clone())
            }
            Some(known) if known.secret_key == secret_key => known,
            Some(known) => {
                writes = revocations::add(control, vec![known.revoked(&access_key)]);
                known.with_secret(secret_key.clone())
            }
            None => StoredKey::default().with_secret(secret_key.clone()),
        };
        let former = key.clone();
        key.loopback_only |= loopback_only;
        key.policy = policy.clone().or(key.policy);
        match &owner {
            Some(Owner::Account(account)) => {
                key.account = (!account.is_first()).then(|| account.name().to_owned());
                key.user = key.user.filter(|_| account.is_first());
            }
            Some(Owner::User(user)) => {
                key.account = None;
                key.user = Some(user.clone());
            }
            None => {}
        }
        // With a new secret, no other site's record of the key counts any more.
        if keeps_secret {
            writes = revocations::of_narrowing(control, &record, &former, &key);
        }
        writes.push(record.put(&key));
        if commit(&control.system, vec![unchanged], writes).await.map_err(unavailable)? {
            return Ok(key.reveal(&access_key));
        }
    }
}

pub(crate) async fn create_for_user(
    control: &AccessControl,
    name: &str,
    new: NewS3Key,
) -> Result<S3Key, RemoteError> {
    // A node that knows no users' keys would let this one do everything.
    control.cluster.require_feature(Feature::Users, "an access key of a user").await?;
    let user = (name.to_owned(), number_of(&*current(control).await?, name)?);
    check_room(control, &user).await?;
    create(control, Some(Owner::User(user)), new).await
}

async fn check_room(control: &AccessControl, user: &KeyUser) -> Result<(), RemoteError> {
    if control.keys.of_users().await?.values().filter(|owner| *owner == user).count()
        >= USER_KEYS_MAX
    {
        return invalid(format!(
            "{} has {USER_KEYS_MAX} access keys, which is the most; remove some",
            user.0
        ));
    }
    Ok(())
}

pub(super) async fn set_name(
    control: &AccessControl,
    access_key: &str,
    name: String,
) -> Result<(), RemoteError> {
    if name.len() > NAME_BYTES_MAX {
        return invalid(format!("the name of an access key has at most {NAME_BYTES_MAX} bytes"));
    }
    let name = Some(name).filter(|name| !name.is_empty());
    let change = |known: Option<StoredKey>| {
        let mut key = known.ok_or_else(|| absent(access_key))?;
        key.name.clone_from(&name);
        Ok((key, Vec::new()))
    };
    update_with(control, KEYS.record(access_key), change).await.map(drop)
}

/// Makes a successor with the rights of a key, and has the key expire.
pub(super) async fn rotate(
    control: &AccessControl,
    access_key: &str,
    overlap_s: u64,
    secret_key: String,
) -> Result<S3Key, RemoteError> {
    control.cluster.require_feature(Feature::KeyRotation, "rotating an access key").await?;
    if overlap_s > OVERLAP_SECONDS_MAX {
        return invalid("--overlap is at most 90d");
    }
    let mut successors = control.keys.successors(access_key).await?;
    // A failover can keep the end of a key, and lose its successor.
    let has_successor = !successors.is_empty();
    successors.retain(|(_, key)| key.secret_key == secret_key && key.expires_s.is_none());
    if let Some((name, made_by_earlier_attempt)) = successors.pop() {
        return Ok(made_by_earlier_attempt.reveal(&name));
    }
    if let Some(user) = control.keys.of_users().await?.get(access_key) {
        check_room(control, user).await?;
    }
    let drawn = draw(NewS3Key { secret_key: Some(secret_key), ..NewS3Key::default() })?;
    let change = |known: Option<StoredKey>| {
        let mut key = known.ok_or_else(|| absent(access_key))?;
        if key.expires_s.is_some() && has_successor || key.has_expired() {
            return invalid(format!(
                "{access_key:?} was rotated already; remove it to end it now, or rotate its successor"
            ));
        }
        let mut successor = key.clone().with_secret(drawn.secret_key.clone());
        successor.acts_as.get_or_insert_with(|| access_key.to_owned());
        successor.expires_s = None;
        let former = key.clone();
        let ends_s = now().as_secs() + overlap_s;
        key.expires_s = Some(former.expires_s.map_or(ends_s, |former_s| former_s.min(ends_s)));
        let mut writes =
            revocations::of_narrowing(control, &KEYS.record(access_key), &former, &key);
        writes.push(KEYS.record(&drawn.access_key).put(&successor));
        Ok((key, writes))
    };
    let rotated = update_with(control, KEYS.record(access_key), change).await?;
    Ok(S3Key { loopback_only: rotated.loopback_only, policy: rotated.policy, ..drawn })
}

/// Removes a key; says whether there was one.
pub(crate) async fn remove(control: &AccessControl, access_key: &str) -> Result<bool, RemoteError> {
    remove_if(control, access_key, |_| true).await.map_err(unavailable)
}

/// The same if the key meets a condition, which a damaged one does.
pub(super) async fn remove_if(
    control: &AccessControl,
    access_key: &str,
    condition: fn(&StoredKey) -> bool,
) -> Result<bool, KvError> {
    let record = KEYS.record(access_key);
    loop {
        let found = record.get(&control.system, Linearizable).await?;
        let Some(found) = found.filter(|found| found.value.as_ref().is_none_or(condition)) else {
            return Ok(false);
        };
        let mut writes = vec![record.delete(), USES.record(access_key).delete()];
        if let Some(key) = found.value {
            writes.extend(revocations::add(control, vec![key.revoked(access_key)]));
        }
        if commit(&control.system, vec![record.is_at(found.revision)], writes).await? {
            return Ok(true);
        }
    }
}

pub(super) async fn match_secret(
    control: &AccessControl,
    access_key: &str,
    secret_key: &str,
) -> Result<S3KeyMatch, RemoteError> {
    let key =
        KEYS.record(access_key).value(&control.system, Linearizable).await.map_err(unavailable)?;
    if key.is_some_and(|key| key.secret_key == secret_key) {
        return Ok(S3KeyMatch::Current);
    }
    let is_revoked = current(control).await?.revocations.has_secret(access_key, secret_key, None);
    Ok(if is_revoked { S3KeyMatch::Revoked } else { S3KeyMatch::Unknown })
}
