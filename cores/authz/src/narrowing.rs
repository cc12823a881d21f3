//! What a command has taken out of a record of access, so that the same can be taken out of another site's version.
//!
//! Two sites that have parted change a record independently. Keeping either version whole would undo the other site's
//! revocations, or lose its grants. A [`Narrowing`] names one part, and holds no secret.

use alloc::string::{String, ToString};
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::revocation::digest;

/// The lists whose elements each give access by themselves.
const SETS: [&str; 3] = ["grants", "members", "network"];

/// One changed part of a record's JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Narrowing {
    /// The names that lead to it.
    path: Vec<String>,
    change: Change,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Change {
    /// These elements have left a set.
    Removed(Vec<Value>),
    /// These users have joined a group that denies them something.
    Joined(Vec<Value>),
    /// The value with this digest was replaced.
    Replaced(String),
}

/// The parts in which a narrowed record differs from what it was.
pub fn between(before: Value, after: Value) -> Vec<Narrowing> {
    let mut found = Vec::new();
    compare(&mut Vec::new(), &flattened(before), &flattened(after), &mut found);
    found
}

fn compare(path: &mut Vec<String>, before: &Value, after: &Value, found: &mut Vec<Narrowing>) {
    if before == after {
        return;
    }
    if let (Some(former), Some(present)) = (before.as_object(), after.as_object()) {
        let added = present.keys().filter(|name| !former.contains_key(*name));
        for name in former.keys().chain(added) {
            path.push(name.clone());
            compare(path, &before[name], &after[name], found);
            path.pop();
        }
        return;
    }
    let name = path.last().map_or("", String::as_str);
    let is_set = SETS.contains(&name) && (before.is_array() || after.is_array());
    let change = if !is_set {
        Change::Replaced(digest_of(before))
    } else if name == "members" && missing(before, after).is_empty() {
        Change::Joined(missing(after, before))
    } else {
        Change::Removed(missing(before, after))
    };
    found.push(Narrowing { path: path.clone(), change });
}

/// The elements of one set that another lacks.
fn missing(set: &Value, other: &Value) -> Vec<Value> {
    elements(set).iter().filter(|element| !elements(other).contains(element)).cloned().collect()
}

/// A set that is empty may be left out of its record.
fn elements(set: &Value) -> &[Value] {
    set.as_array().map_or(&[], Vec::as_slice)
}

fn digest_of(value: &Value) -> String {
    digest("", &value.to_string())
}

/// Makes a narrowing in `theirs`, as far as `ours` still has it. What they have changed themselves stays: whatever
/// their `later` narrowings name, and a value other than a policy or a role that is not the former one. Says whether `theirs` has changed.
pub fn apply(
    narrowing: &Narrowing,
    later: &[&Narrowing],
    ours: &Value,
    theirs: &mut Value,
) -> bool {
    let Narrowing { path, change } = narrowing;
    let ours = flattened(ours.clone());
    let ours = path.iter().fold(&ours, |value, name| &value[name]);
    let mut record = flattened(theirs.clone());
    let present = path.iter().fold(&record, |value, name| &value[name]);
    let is_open = |element: &&Value| !later.iter().any(|other| other.names(path, element));
    let wanted = match change {
        Change::Replaced(former) if *former == digest_of(present) => ours.clone(),
        Change::Replaced(_) if is_outdated(path, present, later) => ours.clone(),
        Change::Replaced(_) => return false,
        Change::Removed(removed) => {
            let gone = removed.iter().filter(is_open).filter(|one| !elements(ours).contains(one));
            let kept = missing(present, &Value::from_iter(gone.cloned()));
            if kept.len() == elements(present).len() {
                return false;
            }
            kept.into()
        }
        Change::Joined(joined) => {
            let members = joined.iter().filter(is_open).filter(|one| elements(ours).contains(one));
            let new = missing(&Value::from_iter(members.cloned()), present);
            Value::from_iter(elements(present).iter().cloned().chain(new))
        }
    };
    if wanted == *present || !set(&mut record, path, wanted) {
        return false;
    }
    *theirs = stored(record);
    true
}

/// Whether the other site has replaced a policy or a role too, but earlier. Each such change leaves a narrowing, except
/// for a promotion to administrator.
fn is_outdated(path: &[String], present: &Value, later: &[&Narrowing]) -> bool {
    let is_tracked = path.last().is_some_and(|name| name == "policy" || name == "role");
    is_tracked && present != "admin" && !later.iter().any(|other| other.path == path)
}

impl Narrowing {
    fn names(&self, path: &[String], element: &Value) -> bool {
        match &self.change {
            Change::Removed(all) | Change::Joined(all) => {
                self.path == path && all.contains(element)
            }
            Change::Replaced(_) => false,
        }
    }
}

/// Null removes the part. Says whether the record has a place for it.
fn set(record: &mut Value, path: &[String], value: Value) -> bool {
    let Some((name, above)) = path.split_last() else { return false };
    let parent = above.iter().try_fold(record, |value, name| value.get_mut(name));
    let Some(parent) = parent.and_then(Value::as_object_mut) else { return false };
    if value.is_null() {
        parent.remove(name);
    } else {
        parent.insert(name.clone(), value);
    }
    true
}

/// A user's rights move into `amended` with the first revoked login. Here they always have one place.
fn flattened(mut record: Value) -> Value {
    if let Some(fields) = record.as_object_mut()
        && let Some(Value::Object(amended)) = fields.remove("amended")
    {
        fields.extend(amended);
    }
    record
}

fn stored(mut record: Value) -> Value {
    if let Some(revocations) =
        record.as_object_mut().and_then(|fields| fields.remove("revocations"))
    {
        record["amended"] =
            json!({ "rights": record["rights"].take(), "revocations": revocations });
    }
    record
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(members: &[u64], grants: &[&str]) -> Value {
        json!({ "members": members, "rights": { "grants": grants, "policy": null } })
    }

    /// What becomes of `theirs` if we have made `ours` of `before`.
    fn merged(before: &Value, ours: &Value, mut theirs: Value, later: &[&Narrowing]) -> Value {
        for narrowing in between(before.clone(), ours.clone()) {
            apply(&narrowing, later, ours, &mut theirs);
        }
        theirs
    }

    #[test]
    fn what_either_site_has_removed_is_gone_and_what_the_other_has_added_stays() {
        let before = group(&[1, 2], &["a", "b"]);
        let ours = group(&[2], &["b"]);
        assert_eq!(merged(&before, &ours, group(&[1, 3], &["a", "c"]), &[]), group(&[3], &["c"]));
        let locked_out = group(&[1, 2, 4], &["a", "b"]);
        assert_eq!(merged(&before, &locked_out, group(&[1], &[]), &[]), group(&[1, 4], &[]));
    }

    #[test]
    fn what_the_other_site_has_taken_and_given_again_since_stays() {
        let before = group(&[1], &[]);
        let ours = group(&[], &[]);
        let later = between(before.clone(), ours.clone());
        assert_eq!(merged(&before, &ours, before.clone(), &[&later[0]]), before);
    }

    #[test]
    fn the_later_of_two_policies_counts_and_no_narrowing_shows_either() {
        let before = json!({ "policy": "first secret" });
        let ours = json!({ "policy": "second secret", "expires_s": 9 });
        assert_eq!(merged(&before, &ours, before.clone(), &[]), ours);
        let theirs = json!({ "policy": "theirs" });
        assert_eq!(merged(&before, &ours, theirs.clone(), &[]), ours);
        let later = between(before.clone(), theirs.clone());
        assert_eq!(
            merged(&before, &ours, theirs, &[&later[0]]),
            json!({ "policy": "theirs", "expires_s": 9 })
        );
        assert!(!serde_json::to_string(&between(before, ours)).unwrap().contains("secret"));
    }

    #[test]
    fn a_grant_is_found_wherever_a_users_record_has_its_rights() {
        let plain = |grants: &[&str]| json!({ "rights": { "grants": grants } });
        let amended = |grants: &[&str]| json!({ "rights": null, "amended": { "rights": { "grants": grants }, "revocations": {} } });
        assert_eq!(merged(&plain(&["a"]), &plain(&[]), amended(&["a", "b"]), &[]), amended(&["b"]));
        assert_eq!(merged(&amended(&["a"]), &amended(&[]), plain(&["a", "b"]), &[]), plain(&["b"]));
    }
}
