//! What either of two sites has revoked stays revoked when one takes the records of the other.
//!
//! The lists of revocations are joined, and a load leaves out the users and access keys that the target's list has.
//! Revoked logins stand in a user's record, which `onefold-security` defines. A standby that replaced its record, or
//! kept its own administrator's, would otherwise lose those of one site.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use onefold_authz::revocation::{Issued, REVOCATIONS_MAX, RevocationList};
use onefold_authz::{Revocations, Role};
use onefold_keyring::{disabled, key_record, version_record};
use onefold_records::schema;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::narrowed;

type Records = BTreeMap<Bytes, Bytes>;

fn is_revocation(key: &[u8]) -> bool {
    key.starts_with(schema::REVOCATIONS.prefix.as_bytes())
}

/// The list of revocations among some records. The cluster that has a damaged one reports it.
pub(crate) fn list_in(records: &Records) -> RevocationList {
    let mut list = RevocationList::default();
    for (_, value) in records.iter().filter(|(key, _)| is_revocation(key)) {
        if let Ok(revocation) = serde_json::from_slice(value) {
            list.add(revocation, 0);
        }
    }
    list
}

/// Changes what a load is to bring, so that it undoes no revocation of the target.
pub(crate) fn uphold(wanted: &mut Records, target: &Records) {
    let list = list_in(target);
    wanted.retain(|key, value| !is_revoked(&list, key, value));
    // A primary revokes an administrator before it changes the record, since a standby may follow with that login.
    let announced = list_in(wanted);
    wanted.retain(|key, value| !is_revoked_user(&announced, key, value));
    for (key, value) in wanted.iter_mut() {
        if key.starts_with(schema::USERS.prefix.as_bytes())
            && let Some(changed) = amended(value, &announced)
        {
            *value = changed;
        }
    }
    // A standby never makes room in its list, so it keeps only so many of those that its primary lacks.
    let own =
        target.iter().rev().filter(|(key, _)| is_revocation(key) && !wanted.contains_key(*key));
    let own =
        Vec::from_iter(own.take(REVOCATIONS_MAX).map(|(key, value)| (key.clone(), value.clone())));
    let mut news = Records::from_iter(own);
    let unheard = list_in(&news);
    wanted.retain(|key, value| !has_secret_from_before(&unheard, key, value, target));
    disable_removed_keys(wanted, &unheard);
    narrowed::apply(wanted, &mut news, target);
    wanted.extend(news);
}

/// Whether the source had given an access key its secret before the target revoked that. Two clusters that were each
/// given the same secret have different numbers for it. A secret that the target uses again is no longer revoked.
fn has_secret_from_before(
    revoked: &RevocationList,
    key: &[u8],
    value: &[u8],
    target: &Records,
) -> bool {
    let Some(access_key) = access_key_of(key) else { return false };
    let record = json_of(value);
    let secret_key = secret_of(&record);
    let is_used = target.get(key).is_some_and(|own| secret_of(&json_of(own)) == secret_key);
    let given = Issued::AtSecond(record["created_s"].as_u64().unwrap_or(0));
    !is_used && revoked.ends_secret(access_key, secret_key, given)
}

fn access_key_of(key: &[u8]) -> Option<&str> {
    str::from_utf8(key).ok()?.strip_prefix(schema::ACCESS_KEYS.prefix)
}

fn json_of(record: &[u8]) -> Value {
    serde_json::from_slice(record).unwrap_or_default()
}

fn secret_of(record: &Value) -> &str {
    record["secret_key"].as_str().unwrap_or_default()
}

/// The source has not heard that these named keys were removed, and may have written files under them since. So they
/// are neither left out nor usable: a person decides.
fn disable_removed_keys(wanted: &mut Records, removed: &RevocationList) {
    for (name, versions) in removed.named_keys() {
        let is_same_key =
            versions.iter().any(|id| wanted.contains_key(version_record(name, id).as_bytes()));
        if is_same_key
            && let Some(record) = wanted.get_mut(key_record(name).as_bytes())
            && let Some(changed) = disabled(record)
        {
            *record = changed.into();
        }
    }
}

/// The named keys of a backup that a cluster lacks after restoring it, since it has removed them.
pub(crate) fn removed_keys(backup: &Records, restored: &Records) -> BTreeSet<String> {
    let removed = backup.keys().filter(|key| !restored.contains_key(*key));
    let paths =
        removed.filter_map(|key| str::from_utf8(key).ok()?.strip_prefix(schema::NAMED_KEYS.prefix));
    paths.filter_map(|path| path.split('/').next()).map(str::to_owned).collect()
}

/// Whether a record is that of an access key with a secret that another cluster has revoked.
pub(crate) fn has_revoked_secret(list: &RevocationList, key: &[u8], value: &[u8]) -> bool {
    let Some(access_key) = access_key_of(key) else { return false };
    list.has_secret(access_key, secret_of(&json_of(value)), None)
}

fn is_revoked_user(list: &RevocationList, key: &[u8], value: &[u8]) -> bool {
    key.starts_with(schema::USERS.prefix.as_bytes())
        && json_of(value)["number"].as_u64().is_some_and(|number| list.has_user(number))
}

fn is_revoked(list: &RevocationList, key: &[u8], value: &[u8]) -> bool {
    let Some(access_key) = access_key_of(key) else { return is_revoked_user(list, key, value) };
    let record = json_of(value);
    let number = record["number"].as_u64().unwrap_or(0);
    list.has_secret(access_key, secret_of(&record), Some(number))
        || record["user"][1].as_u64().is_some_and(|user| list.has_user(user))
}

fn revocations(record: &Value) -> serde_json::Result<Revocations> {
    let stored = Option::<Revocations>::deserialize(&record["amended"]["revocations"])?;
    Ok(stored.unwrap_or_default())
}

/// A user's record with the amendments that it does not have yet, if there are any.
fn amended(stored: &[u8], announced: &RevocationList) -> Option<Bytes> {
    let mut record = json_of(stored);
    let mut role = Role::deserialize(&record["user"]["role"]).ok()?;
    let before = revocations(&record).ok()?;
    let mut after = before.clone();
    for amendment in announced.amendments_of(record["number"].as_u64()?) {
        amendment.apply(&mut role, &mut after);
    }
    if after == before {
        return None;
    }
    record["user"]["role"] = json!(role);
    Some(with_revocations(record, &after))
}

fn with_revocations(mut record: Value, revocations: &Revocations) -> Bytes {
    if !record["amended"].is_object() {
        record["amended"] = json!({ "rights": record["rights"].take() });
    }
    record["amended"]["revocations"] = json!(revocations);
    record.to_string().into()
}

/// What the target stores of a user whose name both sites have: the source's record, or with `keeps_own` its own,
/// with the revocations of both. A damaged record is not merged, or it would become a sound one that revokes less;
/// the site that has it reports it.
pub(crate) fn merged(source: &Bytes, target: &Bytes, keeps_own: bool) -> Bytes {
    let unchanged = if keeps_own { target } else { source }.clone();
    let read = |bytes: &Bytes| serde_json::from_slice::<Value>(bytes).ok().filter(Value::is_object);
    let (Some(source), Some(target)) = (read(source), read(target)) else { return unchanged };
    let Ok(theirs) = revocations(&source) else { return unchanged };
    let Ok(ours) = revocations(&target) else { return unchanged };
    // Another user of the same name takes the place of the target's, whose generations end with it.
    let is_one_person = keeps_own || source["number"] == target["number"];
    let (record, before) = if keeps_own { (target, &ours) } else { (source, &theirs) };

    let mut both = Revocations { role_changes: before.role_changes, ..theirs.clone() };
    // A later generation has voided all that the target lists, so the list does not grow for ever.
    if theirs.generation <= ours.generation {
        both.logins.extend(ours.logins.iter().copied());
    }
    if is_one_person {
        both.generation = theirs.generation.max(ours.generation);
    }
    if both == *before {
        return unchanged;
    }
    with_revocations(record, &both)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The part of a named key's record that matters here.
    #[derive(serde::Serialize, Deserialize)]
    struct Key {
        current: String,
    }

    impl onefold_types::tagged::Record for Key {
        const NAME: &'static str = "a named key";
    }

    fn user(number: u64, generation: u32, logins: &[&str]) -> Value {
        let rights = json!({ "grants": [format!("read:bucket/{number}")] });
        if generation == 0 && logins.is_empty() {
            return json!({ "number": number, "rights": rights });
        }
        let logins: Vec<_> = logins.iter().map(|digit| digit.repeat(16)).collect();
        let revocations = json!({ "logins": logins, "generation": generation, "role_changes": 0 });
        let amended = json!({ "rights": rights, "revocations": revocations });
        json!({ "number": number, "rights": null, "amended": amended })
    }

    #[test]
    fn a_load_brings_nothing_that_the_target_has_revoked_and_leaves_its_list() {
        let records = |all: &[(&'static str, Value)]| {
            Records::from_iter(
                all.iter().map(|(key, value)| (Bytes::from(*key), value.to_string().into())),
            )
        };
        let key = onefold_authz::revocation::Revoked::access_key("app", "secret", 3);
        let revoked = json!({ "at_s": 1, "revoked": [{ "kind": "user", "number": 7 }, key] });
        let revocation = ("security/user-revocations/1", revoked);
        let other = ("security/users/bob", json!({ "number": 8 }));
        let mut wanted = records(&[
            ("security/users/ann", json!({ "number": 7 })),
            ("s3/keys/anns", json!({ "secret_key": "other", "user": ["ann", 7] })),
            ("s3/keys/app", json!({ "secret_key": "secret", "number": 3 })),
            other.clone(),
        ]);
        uphold(&mut wanted, &records(std::slice::from_ref(&revocation)));
        assert_eq!(wanted, records(&[revocation, other]));
    }

    #[test]
    fn a_secret_that_both_sites_were_given_stays_revoked_unless_it_was_given_again() {
        let revoked = onefold_authz::revocation::Revoked::access_key("app", "secret", 3);
        let revocation = json!({ "at_s": 100, "revoked": [revoked] }).to_string();
        let list = Records::from([("security/user-revocations/1".into(), revocation.into())]);
        for (created_s, has_heard, is_used_here, arrives) in [
            (100, false, false, false),
            (101, false, false, true),
            (100, true, false, true),
            (100, false, true, true),
        ] {
            let key = json!({ "secret_key": "secret", "number": 4, "created_s": created_s });
            let key = (Bytes::from("s3/keys/app"), Bytes::from(key.to_string()));
            let mut wanted = if has_heard { list.clone() } else { Records::new() };
            wanted.extend([key.clone()]);
            let mut target = list.clone();
            target.extend(is_used_here.then(|| key.clone()));
            uphold(&mut wanted, &target);
            assert_eq!(wanted.contains_key(&key.0), arrives, "{created_s} {has_heard}");
        }
    }

    #[test]
    fn a_named_key_that_only_the_target_has_removed_arrives_disabled() {
        let revoked = json!({ "kind": "named_key", "name": "ledger", "versions": ["first"] });
        let revocation = json!({ "at_s": 1, "revoked": [revoked] }).to_string();
        let target = Records::from([("security/user-revocations/1".into(), revocation.into())]);
        let enabled = onefold_types::tagged::encode(&Key { current: "first".to_owned() });
        for (version, has_heard, is_disabled) in
            [("first", false, true), ("first", true, false), ("of a namesake", false, false)]
        {
            let mut wanted = if has_heard { target.clone() } else { Records::new() };
            wanted.insert(key_record("ledger").into(), enabled.clone());
            wanted.insert(version_record("ledger", version).into(), Bytes::new());
            uphold(&mut wanted, &target);
            let record = &wanted[key_record("ledger").as_bytes()];
            assert_eq!(disabled(&enabled).unwrap() == *record, is_disabled, "{version}");
        }
    }

    #[test]
    fn an_announced_demotion_holds_until_the_role_changes_again() {
        let revocations = json!({ "logins": [], "generation": 0, "role_changes": 1 });
        let amendment = json!({ "kind": "amendment", "number": 7, "role": "member", "revocations": revocations });
        let announcement = json!({ "at_s": 1, "revoked": [amendment] }).to_string();
        for (number, role_changes, role) in [(7, 0, "member"), (7, 2, "admin"), (8, 0, "admin")] {
            let mut record = user(number, 1, &[]);
            record["user"] = json!({ "role": "admin" });
            record["amended"]["revocations"]["role_changes"] = json!(role_changes);
            let mut wanted = Records::from([
                ("security/user-revocations/1".into(), announcement.clone().into()),
                ("security/users/eve".into(), record.to_string().into()),
            ]);
            uphold(&mut wanted, &Records::new());
            assert_eq!(json_of(&wanted[b"security/users/eve".as_slice()])["user"]["role"], role);
        }
    }

    #[test]
    fn damaged_revocations_are_not_replaced_by_fewer() {
        let mut source = user(1, 0, &["a"]);
        source["amended"]["revocations"]["generation"] = json!("first");
        let source = Bytes::from(source.to_string());
        let target = Bytes::from(user(1, 0, &["b"]).to_string());
        assert_eq!(merged(&source, &target, false), source);
    }

    #[test]
    fn no_revocation_of_either_site_is_lost_and_a_second_round_changes_nothing() {
        let plain = |number| user(number, 0, &[]);
        for (case, source, target, keeps_own, expected) in [
            ("none anywhere", plain(1), plain(1), false, plain(1)),
            ("one at each", user(1, 0, &["a"]), user(1, 0, &["b"]), false, user(1, 0, &["a", "b"])),
            ("all at the target", plain(1), user(1, 5, &[]), false, user(1, 5, &[])),
            ("all at the source", user(1, 5, &[]), user(1, 0, &["b"]), false, user(1, 5, &[])),
            ("another user", plain(1), user(2, 5, &[]), false, plain(1)),
            ("one of a namesake", user(1, 0, &["a"]), user(2, 5, &[]), true, user(2, 5, &["a"])),
            ("all of a namesake", user(1, 5, &[]), plain(2), true, user(2, 5, &[])),
        ] {
            let (source, target) = (source.to_string().into(), target.to_string().into());
            let once = merged(&source, &target, keeps_own);
            assert_eq!(serde_json::from_slice::<Value>(&once).unwrap(), expected, "{case}");
            assert_eq!(merged(&source, &once, keeps_own), once, "{case}");
        }
    }
}
