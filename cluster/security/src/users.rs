//! Adding, changing and removing users and groups.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use onefold_admin::{
    AddUser, ChangeRights, Holder, HolderInfo, HolderMatch, ListRights, ListUsers, MatchHolder,
    RemoveGroup, Rights, RightsChange, User,
};
use onefold_kv::Operation;
use onefold_records::{Consistency, Record, UpdateError, commit};
use onefold_tls::Role;
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::Feature;

use crate::AccessControl;
use crate::directory::Directory;
use crate::record::{Federation, GROUPS, GroupRecord, REMOVED, USERS, UserRecord};
use crate::tokens::{self, Invited};
use crate::{invalid, json, names, propagated, revocations, unavailable};

/// Of users, of groups, and of the records of removed administrators.
pub(crate) const HOLDERS_MAX: usize = 10_000;
/// Of each of them.
pub(crate) const GRANTS_MAX: usize = 1000;
/// A page of a listing ends with the holder that takes it beyond this.
pub(crate) const PAGE_BYTES: usize = 512 << 10;

pub(crate) fn register(control: &Arc<AccessControl>, router: &mut Router) {
    router.answer(AddUser, control, async |control, (user, lifetime)| {
        let record = UserRecord {
            rights: Rights::default(),
            network: BTreeSet::new(),
            ..add(&control, user).await?
        };
        if control.security.ca.is_none() {
            return Ok(String::new());
        }
        tokens::make(&control, Invited::User(Box::new(record)), lifetime).await
    });
    router.answer(ListUsers, control, async |control, ()| {
        Ok(current(&control).await?.users.values().map(|it| it.record.user.clone()).collect())
    });
    router.answer(RemoveGroup, control, async |control, name| {
        let mut writes = revocations::of_rights(&control, &Holder::Group(name.clone()));
        writes.extend(revocations::of_removal(&control, &GROUPS.record(&name)));
        propagated(&control, remove(&control, GROUPS.record(name), writes)).await
    });
    router.answer(MatchHolder, control, async |control, holder| {
        match_holder(&control, &holder).await
    });
    router.answer(ChangeRights, control, async |control, (holder, wanted)| {
        propagated(&control, change(&control, &holder, &wanted)).await
    });
    router.answer(ListRights, control, async |control, after| list(&control, after, None).await);
}

pub(crate) async fn current(control: &AccessControl) -> Result<Arc<Directory>, RemoteError> {
    control
        .security
        .directory
        .load(&control.system, Consistency::Linearizable)
        .await
        .map_err(unavailable)
}

pub(crate) fn absent(kind: &str, name: &str) -> RemoteError {
    RemoteError::new(
        RemoteCode::NotFound,
        format!("there is no {kind} {name:?}; `onefold {kind} create` makes one"),
    )
}

fn check_room(kind: &str, count: usize) -> Result<(), RemoteError> {
    if count >= HOLDERS_MAX {
        return invalid(format!("there are {HOLDERS_MAX} {kind}s, which is the most; remove some"));
    }
    Ok(())
}

/// Changes a record, which this node knows afterwards.
pub(crate) async fn update<T>(
    control: &AccessControl,
    record: Record<T>,
    change: impl Fn(Option<T>) -> Result<T, RemoteError>,
) -> Result<T, RemoteError> {
    update_with(control, record, |known| Ok((change(known)?, Vec::new()))).await
}

/// As [`update`], with further changes in the same transaction.
pub(crate) async fn update_with<T>(
    control: &AccessControl,
    record: Record<T>,
    change: impl Fn(Option<T>) -> Result<(T, Vec<Operation>), RemoteError>,
) -> Result<T, RemoteError> {
    match record.update(&control.system, change).await {
        Ok(after) => current(control).await.map(|_| after),
        Err(UpdateError::Refused(error)) => Err(error),
        Err(UpdateError::Damaged) => {
            invalid("the record cannot be read; remove it, and add it again")
        }
        Err(UpdateError::Kv(error)) => Err(unavailable(error)),
    }
}

/// Deletes a record and makes further changes, if it exists. Says whether it did.
pub(crate) async fn remove<T>(
    control: &AccessControl,
    record: Record<T>,
    mut changes: Vec<Operation>,
) -> Result<bool, RemoteError> {
    changes.push(record.delete());
    let existed =
        commit(&control.system, vec![record.exists()], changes).await.map_err(unavailable)?;
    current(control).await.map(|_| existed)
}

/// The changes by which another site learns that an administrator has lost that role. There are none for other users.
pub(crate) fn note_demotion(directory: &Directory, user: &UserRecord) -> Vec<Operation> {
    if user.user.role == Role::Admin { note_removal(directory, user) } else { Vec::new() }
}

/// The changes by which another site learns that a user was removed, and is not just unknown here. Whatever the role
/// here, that person may be an administrator there.
pub(crate) fn note_removal(directory: &Directory, user: &UserRecord) -> Vec<Operation> {
    let name = &user.user.name;
    let note = REMOVED.record(name).put(&user.number);
    let others = directory.removed_admins.iter().filter(|(other, _)| *other != name);
    let is_full = directory.removed_admins.len() >= HOLDERS_MAX;
    let oldest = others.min_by_key(|(_, revision)| **revision).filter(|_| is_full);
    let eviction = oldest.map(|(other, _)| REMOVED.record(other).delete());
    eviction.into_iter().chain([note]).collect()
}

/// Refuses a role that this user cannot have.
pub(crate) fn check_role(user: &User) -> Result<(), RemoteError> {
    if user.name == "root" && user.role != Role::Admin {
        return invalid(
            "root may do everything at the etcd API; choose another name, or the role admin",
        );
    }
    if user.role == Role::Node {
        return invalid("nodes are no users; run `onefold node invite`");
    }
    Ok(())
}

async fn add(control: &AccessControl, user: User) -> Result<UserRecord, RemoteError> {
    let (name, count) = (&user.name, control.security.directory.with(|it| it.users.len()));
    check_role(&user)?;
    names::check(control, "user", name).await?;
    control.cluster.require_feature(Feature::Users, "adding users").await?;
    update(control, USERS.record(name), |known: Option<UserRecord>| match known {
        Some(UserRecord { federation: Some(Federation { provider, .. }), .. }) => invalid(format!(
            "{name} signs in with `onefold login --provider {provider}`; choose another name for a user who needs no provider"
        )),
        Some(known) if known.user == user => Ok(known),
        Some(known) => invalid(format!(
            "{name} has another role, {}; leave --role out for a further login. To change it, run `onefold user set-role`",
            known.user.role.name()
        )),
        None => check_room("user", count).map(|()| UserRecord {
            user: user.clone(),
            number: rand::random(),
            rights: Rights::default(),
            network: BTreeSet::new(),
            revocations: None,
            federation: None,
        }),
    })
    .await
}

async fn change(
    control: &AccessControl,
    holder: &Holder,
    wanted: &RightsChange,
) -> Result<(), RemoteError> {
    control.cluster.require_feature(Feature::Users, "changing rights").await?;
    if let RightsChange::Policy(policy) = wanted {
        control.check_level_for(policy.as_deref()).await?;
    }
    let bars_import = |former: &Rights| {
        let loses_policy = matches!(wanted, RightsChange::Policy(policy) if former.policy.is_some() && former.policy != *policy);
        let bars = loses_policy || matches!(wanted, RightsChange::Leave(_));
        if bars { revocations::of_rights(control, holder) } else { Vec::new() }
    };
    match holder {
        Holder::User(name) => {
            let change = |known: Option<UserRecord>| {
                let former = known.ok_or_else(|| absent("user", name))?;
                let mut record = former.clone();
                change_rights(&mut record.rights, wanted)?;
                let mut writes = bars_import(&former.rights);
                if may_narrow(wanted, &former.rights) {
                    writes.extend(revocations::of_narrowing(
                        control,
                        &USERS.record(name),
                        &former,
                        &record,
                    ));
                }
                Ok((record, writes))
            };
            update_with(control, USERS.record(name), change).await.map(drop)
        }
        Holder::Group(name) => {
            names::check(control, "group", name).await?;
            let directory = current(control).await?;
            let change = |known: Option<GroupRecord>| {
                let group = change_group(&directory, name, known.clone(), wanted)?;
                let Some(former) = known else { return Ok((group, Vec::new())) };
                let mut writes = bars_import(&former.rights);
                if may_narrow(wanted, &former.rights) {
                    writes.extend(revocations::of_narrowing(
                        control,
                        &GROUPS.record(name),
                        &former,
                        &group,
                    ));
                }
                Ok((group, writes))
            };
            update_with(control, GROUPS.record(name), change).await.map(drop)
        }
    }
}

/// Whether a change of a holder with these rights can leave somebody with less.
fn may_narrow(wanted: &RightsChange, former: &Rights) -> bool {
    match wanted {
        RightsChange::Revoke(_) | RightsChange::Leave(_) | RightsChange::Policy(_) => true,
        RightsChange::Join(_) => former.policy.as_ref().is_some_and(|it| it.contains("\"Deny\"")),
        RightsChange::Grant(_) => false,
    }
}

async fn match_holder(
    control: &AccessControl,
    holder: &Holder,
) -> Result<HolderMatch, RemoteError> {
    let directory = current(control).await?;
    if let Holder::User(name) = holder
        && directory.users.get(name).is_some_and(|user| user.record.federation.is_some())
    {
        return Ok(HolderMatch::Federated);
    }
    if revocations::has_rights_of(control, holder) {
        return Ok(HolderMatch::Revoked);
    }
    Ok(HolderMatch::Untouched)
}

fn change_group(
    directory: &Directory,
    name: &str,
    known: Option<GroupRecord>,
    wanted: &RightsChange,
) -> Result<GroupRecord, RemoteError> {
    let mut group = match (known, wanted) {
        (Some(group), _) => group,
        (None, RightsChange::Join(_)) => {
            check_room("group", directory.groups.len()).map(|()| GroupRecord::default())?
        }
        (None, _) => return Err(absent("group", name)),
    };
    let numbers = |users: &[String]| {
        users.iter().map(|it| number_of(directory, it)).collect::<Result<BTreeSet<_>, _>>()
    };
    match wanted {
        RightsChange::Join(names) => group.members.extend(numbers(names)?),
        RightsChange::Leave(names) => {
            let leaving = numbers(names)?;
            let stays = |user: &&String| {
                let record = &directory.users[*user].record;
                record.is_claimed_by(name) && !group.members.contains(&record.number)
            };
            if let Some(user) = names.iter().find(stays) {
                return invalid(format!(
                    "{user} is in {name} by an identity provider; change that there"
                ));
            }
            group.members = &group.members - &leaving;
        }
        _ => change_rights(&mut group.rights, wanted)?,
    }
    if group.members.len() > HOLDERS_MAX {
        // So many can it have only with users who were removed.
        group.members =
            &group.members & &directory.users.values().map(|it| it.record.number).collect();
    }
    Ok(group)
}

pub(crate) fn number_of(directory: &Directory, name: &str) -> Result<u64, RemoteError> {
    Ok(directory.users.get(name).ok_or_else(|| absent("user", name))?.record.number)
}

fn change_rights(rights: &mut Rights, wanted: &RightsChange) -> Result<(), RemoteError> {
    match wanted {
        RightsChange::Grant(grants) => rights.grants.extend(grants.iter().cloned()),
        RightsChange::Revoke(grants) => rights.grants.retain(|it| !grants.contains(it)),
        RightsChange::Policy(policy) => {
            policy
                .as_deref()
                .map_or(Ok(()), onefold_s3::check_key_policy)
                .or_else(|error| invalid(error.to_string()))?;
            rights.policy.clone_from(policy);
        }
        RightsChange::Join(_) | RightsChange::Leave(_) => {
            return invalid("only a group has members");
        }
    }
    if rights.grants.len() > GRANTS_MAX {
        return invalid(format!(
            "more than {GRANTS_MAX} grants are too many; use names that end in *"
        ));
    }
    Ok(())
}

/// A page of holders; with `only`, of that user and its groups.
pub(crate) async fn list(
    control: &AccessControl,
    after: Option<Holder>,
    only: Option<u64>,
) -> Result<Vec<HolderInfo>, RemoteError> {
    let (directory, mut keys) = (current(control).await?, BTreeMap::<u64, Vec<String>>::new());
    for (access_key, (_, number)) in control.keys.of_users().await? {
        keys.entry(number).or_default().push(access_key);
    }
    let records = directory.users.values().map(|it| &it.record);
    let names: BTreeMap<_, _> = records.clone().map(|it| (it.number, &it.user.name)).collect();
    let mut claimed = BTreeMap::<&String, Vec<String>>::new();
    for record in records.clone() {
        for group in record.federation.iter().flat_map(|federation| &federation.groups) {
            claimed.entry(group).or_default().push(record.user.name.clone());
        }
    }
    let is_own = only.map(|user| directory.group_filter(user));
    let users = records.filter(|it| only.is_none_or(|only| only == it.number)).map(
        |record @ UserRecord { user, number, rights, .. }| HolderInfo {
            holder: Holder::User(user.name.clone()),
            role: Some(user.role),
            rights: rights.clone(),
            memberships: directory.groups_of(record).map(|(name, _)| name.clone()).collect(),
            access_keys: keys.remove(number).unwrap_or_default(),
        },
    );
    let groups = directory
        .groups
        .iter()
        .filter(|(name, group)| is_own.as_ref().is_none_or(|is_own| is_own(name, group)))
        .map(|(name, group)| {
            let mut members: BTreeSet<_> =
                group.members.iter().filter_map(|it| names.get(it).copied().cloned()).collect();
            members.extend(claimed.remove(name).unwrap_or_default());
            HolderInfo {
                holder: Holder::Group(name.clone()),
                role: None,
                rights: group.rights.clone(),
                memberships: Vec::from_iter(members),
                access_keys: Vec::new(),
            }
        });
    let mut budget = Some(PAGE_BYTES);
    let fits = |it: &HolderInfo| {
        budget.inspect(|left| budget = left.checked_sub(json(it).len())).is_some()
    };
    Ok(users
        .chain(groups)
        .filter(|it| Some(&it.holder) > after.as_ref())
        .take_while(fits)
        .collect())
}
