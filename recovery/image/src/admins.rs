//! Which administrators a cluster keeps when it takes the users of another one.
//!
//! A standby or the target of a restore keeps its own administrators: without them nobody could log in there. But
//! an administrator whom the other cluster lacks may also be one whom it has removed. So each removal of an
//! administrator leaves a record, which images carry.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde_json::Value;

use crate::records::{self, USERS};
use crate::{ImageError, Source};

/// In front of the name of an administrator who was removed, or given another role. The value is the number of that user's record.
pub const REMOVED: &str = "security/user-removed/";

type Records = BTreeMap<Bytes, Bytes>;

/// The keys that a load from `source` must leave as they are in `target`.
///
/// With `are_partners`, the two have served the same users before. Then a removal that is news to the target also
/// removes its own administrator of that name, since each site may have its own record of one person.
///
/// # Errors
/// When the records cannot be read.
pub async fn kept_records(
    source: &dyn Source,
    target: &dyn Source,
    are_partners: bool,
) -> Result<BTreeSet<String>, ImageError> {
    Ok(kept(&records::read(source).await?, &records::read(target).await?, are_partners))
}

fn kept(source: &Records, target: &Records, are_partners: bool) -> BTreeSet<String> {
    let (theirs, ours) = (admins(source), admins(target));
    let mut kept = BTreeSet::new();
    for (name, number) in &ours {
        let is_removed = removed(source, name).is_some_and(|gone| {
            gone == *number || are_partners && removed(target, name) != Some(gone)
        });
        if !is_removed && theirs.get(name) != Some(number) {
            kept.insert(format!("{USERS}{name}"));
        }
    }
    // The source has not heard of a removal in the target, and must not undo it.
    for (name, number) in &theirs {
        // A demotion leaves the same note. It is undone only by a later change of that user's role.
        let changes = role_changes(source, name, *number).zip(role_changes(target, name, *number));
        let is_promoted =
            changes.is_some_and(|(theirs, ours)| theirs > ours) || ours.get(name) == Some(number);
        if removed(target, name) == Some(*number) && !is_promoted {
            kept.extend([format!("{USERS}{name}"), format!("{REMOVED}{name}")]);
        }
    }
    kept
}

/// The number of each administrator, by name.
fn admins(records: &Records) -> BTreeMap<&str, u64> {
    let admins = records.iter().filter_map(|(key, value)| {
        let name = str::from_utf8(key).ok()?.strip_prefix(USERS)?;
        let record = serde_json::from_slice::<Value>(value).ok()?;
        (record["user"]["role"] == "admin").then_some((name, record["number"].as_u64()?))
    });
    admins.collect()
}

/// How often the role of this user was changed; none if there is no user of this name and number.
fn role_changes(records: &Records, name: &str, number: u64) -> Option<u64> {
    let record = records.get(format!("{USERS}{name}").as_bytes())?;
    let record = serde_json::from_slice::<Value>(record).ok()?;
    let changes = record["amended"]["revocations"]["role_changes"].as_u64();
    (record["number"] == number).then(|| changes.unwrap_or(0))
}

/// The number of the last administrator of this name who was removed.
fn removed(records: &Records, name: &str) -> Option<u64> {
    serde_json::from_slice(records.get(format!("{REMOVED}{name}").as_bytes())?).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// A cluster that has the administrator `ada` with one number, and has removed her with another.
    fn site(has: Option<u64>, removed: Option<u64>) -> Records {
        let user =
            has.map(|number| (USERS, json!({ "user": { "role": "admin" }, "number": number })));
        let removal = removed.map(|number| (REMOVED, json!(number)));
        let record = |(prefix, value): (&str, Value)| {
            (Bytes::from(format!("{prefix}ada")), Bytes::from(value.to_string()))
        };
        user.into_iter().chain(removal).map(record).collect()
    }

    /// A cluster that has demoted `ada` once, and has changed her role so many times in all.
    fn changed(role: &str, times: u64) -> Records {
        let amended = json!({ "revocations": { "role_changes": times } });
        let record = json!({ "user": { "role": role }, "number": 1, "amended": amended });
        let mut records = site(None, Some(1));
        records.insert(format!("{USERS}ada").into(), record.to_string().into());
        records
    }

    #[test]
    fn a_target_keeps_its_own_administrators_and_no_removal_is_undone() {
        for (case, source, target, are_partners, kept_keys) in [
            ("unknown to the source", site(None, None), site(Some(1), None), true, 1),
            ("a namesake at the source", site(Some(2), None), site(Some(1), None), true, 1),
            ("the same at both", site(Some(1), None), site(Some(1), None), true, 0),
            ("removed at the source", site(None, Some(1)), site(Some(1), None), false, 0),
            ("removed and added again", site(Some(2), Some(1)), site(Some(1), None), false, 0),
            ("her namesake was removed", site(None, Some(2)), site(Some(1), None), true, 0),
            ("that was before they met", site(None, Some(2)), site(Some(1), None), false, 1),
            ("that is no news", site(None, Some(2)), site(Some(1), Some(2)), true, 1),
            ("removed at the target", site(Some(1), None), site(None, Some(1)), true, 2),
            ("promoted again at the source", changed("admin", 2), changed("member", 1), true, 0),
            ("then demoted at the target", changed("admin", 2), changed("member", 3), true, 2),
            ("promoted again at both", changed("admin", 2), changed("admin", 2), true, 0),
            ("then removed at the target", site(Some(1), Some(1)), site(None, Some(1)), true, 2),
        ] {
            assert_eq!(kept(&source, &target, are_partners).len(), kept_keys, "{case}");
        }
    }
}
