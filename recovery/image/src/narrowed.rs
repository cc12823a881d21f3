//! What the target of a load has narrowed without the source hearing of it is narrowed in the source's records too.

use std::collections::BTreeMap;

use bytes::Bytes;
use onefold_authz::narrowing::{self, Narrowing};
use onefold_authz::revocation::{Revocation, Revoked};
use onefold_keyring::{disabled, version_record};
use onefold_records::schema;
use serde_json::Value;

type Records = BTreeMap<Bytes, Bytes>;

/// One narrowing or removal of a record.
struct Entry {
    at_s: u64,
    key: String,
    /// There are none for a removal, or for a named key that was disabled.
    parts: Vec<Narrowing>,
}

impl Entry {
    /// Nothing for any other record.
    fn of(key: &[u8], value: &[u8]) -> Option<Self> {
        key.strip_prefix(schema::REVOCATIONS.prefix.as_bytes())?;
        let Revocation { at_s, revoked } = serde_json::from_slice(value).ok()?;
        let Ok([Revoked::Record { key, parts }]) = <[Revoked; 1]>::try_from(revoked) else {
            return None;
        };
        Some(Self { at_s, key, parts })
    }
}

/// Changes `wanted` by the target's revocations that the source lacks, which are `unheard`. Those that change nothing
/// are dropped from there, or they would strike a record that the source makes later.
pub(crate) fn apply(wanted: &mut Records, unheard: &mut Records, target: &Records) {
    if !unheard.iter().any(|(key, value)| Entry::of(key, value).is_some()) {
        return;
    }
    let are_related = have_shared_past(wanted, target);
    let mut of_source = BTreeMap::<String, Vec<Entry>>::new();
    for entry in wanted.iter().filter_map(|(key, value)| Entry::of(key, value)) {
        of_source.entry(entry.key.clone()).or_default().push(entry);
    }
    unheard.retain(|name, value| {
        let Some(entry) = Entry::of(name, value) else { return true };
        let mut theirs = of_source.get(&entry.key).into_iter().flatten();
        let later = Vec::from_iter(theirs.clone().filter(|other| other.at_s > entry.at_s));
        if let Some(path) = entry.key.strip_prefix(schema::NAMED_KEYS.prefix) {
            let key_name = path.split('/').next().unwrap_or_default();
            return later.is_empty() && disable(wanted, &entry.key, key_name, target);
        }
        let is_removed_there = theirs.any(|other| other.parts.is_empty());
        let brings_denials = |wanted: &mut Records| {
            !is_removed_there && keep_denying_group(wanted, &entry.key, target)
        };
        are_related && (narrow(wanted, &entry, &later, target) || brings_denials(wanted))
    });
}

/// Whether two clusters have a revocation, a user or an access key from one origin. Otherwise their groups and providers
/// only have the same names.
fn have_shared_past(source: &Records, target: &Records) -> bool {
    source.iter().any(|(key, theirs)| {
        let Some(ours) = target.get(key) else { return false };
        let number = json_of(theirs)["number"].as_u64().filter(|number| *number != 0);
        key.starts_with(schema::REVOCATIONS.prefix.as_bytes())
            || number.is_some() && number == json_of(ours)["number"].as_u64()
            || key.starts_with(schema::ACCESS_KEYS.prefix.as_bytes())
                && without_user(theirs) == without_user(ours)
    })
}

/// An access key's record without its user, whom each site may know by a number of its own.
fn without_user(record: &[u8]) -> Result<Value, &[u8]> {
    let mut key: serde_json::Map<_, _> = serde_json::from_slice(record).map_err(|_| record)?;
    key.remove("user");
    Ok(key.into())
}

fn json_of(record: &[u8]) -> Value {
    serde_json::from_slice(record).unwrap_or_default()
}

/// Says whether that has changed anything.
fn narrow(wanted: &mut Records, entry: &Entry, later: &[&Entry], target: &Records) -> bool {
    let key = entry.key.as_bytes();
    let Some(ours) = target.get(key) else {
        let is_made_anew = later.iter().any(|other| other.parts.is_empty());
        return entry.parts.is_empty() && !is_made_anew && wanted.remove(key).is_some();
    };
    let Some(record) = wanted.get_mut(key) else { return false };
    let (ours, mut theirs) = (json_of(ours), json_of(record));
    if ["number", "secret_key"].iter().any(|name| ours[name] != theirs[name]) {
        return false;
    }
    let later = Vec::from_iter(later.iter().flat_map(|other| &other.parts));
    let mut has_changed = false;
    for part in &entry.parts {
        has_changed |= narrowing::apply(part, &later, &ours, &mut theirs);
    }
    if has_changed {
        *record = theirs.to_string().into();
    }
    has_changed
}

/// Keeps a group that only the target has made, if its policy denies something. Says whether it has.
fn keep_denying_group(wanted: &mut Records, key: &str, target: &Records) -> bool {
    if !key.starts_with(schema::USER_GROUPS.prefix) || wanted.contains_key(key.as_bytes()) {
        return false;
    }
    let Some((key, group)) = target.get_key_value(key.as_bytes()) else { return false };
    let denies = json_of(group)["rights"]["policy"]
        .as_str()
        .is_some_and(|policy| policy.contains("\"Deny\""));
    if denies {
        wanted.insert(key.clone(), group.clone());
    }
    denies
}

/// Disables a named key that the target has disabled, unless it is a namesake. Says whether it has.
fn disable(wanted: &mut Records, key: &str, name: &str, target: &Records) -> bool {
    let is_disabled = |record: &Bytes| disabled(record).is_some_and(|disabled| disabled == *record);
    let versions = version_record(name, "");
    let is_shared = |key: &Bytes| key.starts_with(versions.as_bytes()) && wanted.contains_key(key);
    if !target.get(key.as_bytes()).is_some_and(is_disabled) || !target.keys().any(is_shared) {
        return false;
    }
    let enabled = wanted.get_mut(key.as_bytes()).filter(|record| !is_disabled(record));
    let Some(record) = enabled else { return false };
    let Some(changed) = disabled(record) else { return false };
    *record = changed.into();
    true
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const GROUP: &str = "security/user-groups/eng";

    /// A cluster with the user of this number, and perhaps the group.
    fn site(number: u64, has_group: bool) -> Records {
        let user = ("security/users/ann", json!({ "number": number }));
        let group = has_group.then(|| (GROUP, json!({ "members": [] })));
        let all = [user].into_iter().chain(group);
        all.map(|(key, value)| (key.into(), value.to_string().into())).collect()
    }

    fn removal(at_s: u64) -> Records {
        let revocation = Revocation { at_s, revoked: vec![Revoked::record(GROUP, Vec::new())] };
        let key = format!("{}{at_s}", schema::REVOCATIONS.prefix);
        Records::from([(key.into(), serde_json::to_vec(&revocation).unwrap().into())])
    }

    #[test]
    fn a_removal_holds_only_against_the_same_group_and_is_then_kept() {
        let mut made_anew = site(1, true);
        made_anew.extend(removal(6));
        for (case, mut wanted, holds) in [
            ("unheard", site(1, true), true),
            ("of another cluster", site(2, true), false),
            ("removed there since, and made anew", made_anew, false),
            ("not there", site(1, false), false),
        ] {
            let had_group = wanted.contains_key(GROUP.as_bytes());
            let mut unheard = removal(5);
            apply(&mut wanted, &mut unheard, &site(1, false));
            assert_eq!(wanted.contains_key(GROUP.as_bytes()), had_group && !holds, "{case}");
            assert_eq!(!unheard.is_empty(), holds, "{case}");
        }
    }

    #[test]
    fn a_group_that_only_the_target_has_made_stays_if_it_denies() {
        for (effect, is_removed_there, stays) in
            [("Deny", false, true), ("Allow", false, false), ("Deny", true, false)]
        {
            let group = json!({ "rights": { "policy": json!({ "Effect": effect }).to_string() } });
            let parts = narrowing::between(json!({ "rights": {} }), group.clone());
            let revocation = Revocation { at_s: 5, revoked: vec![Revoked::record(GROUP, parts)] };
            let key = format!("{}5", schema::REVOCATIONS.prefix);
            let mut unheard = Records::from([(key.into(), json!(revocation).to_string().into())]);
            let mut target = site(1, false);
            target.insert(GROUP.into(), group.to_string().into());
            let mut wanted = site(1, false);
            wanted.extend(is_removed_there.then(|| removal(6)).into_iter().flatten());
            apply(&mut wanted, &mut unheard, &target);
            assert_eq!(wanted.contains_key(GROUP.as_bytes()), stays, "{effect} {is_removed_there}");
        }
    }
}
