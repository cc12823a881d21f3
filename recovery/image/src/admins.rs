//! Which administrators a cluster keeps when it takes the users of another one.
//!
//! A standby or the target of a restore keeps its own administrators: without them nobody could log in there. But
//! an administrator whom the other cluster lacks may also be one whom it has removed. So each removal of a
//! user leaves a record, which images carry.
//!
//! An administrator whom both have is one person with two records, and keeps the access keys of both.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use onefold_records::schema;
use serde_json::{Value, json};

use crate::records;
use crate::{ImageError, Source};

const USERS: &str = schema::USERS.prefix;
const REMOVED: &str = schema::REMOVED_ADMINS.prefix;

type Records = BTreeMap<Bytes, Bytes>;

/// The keys that a load from `source` must leave as they are in `target`.
///
/// With `are_partners`, the two have served the same users before. Then a removal that is news to the target also
/// removes its own administrator of that name, since each site may have its own record of one person.
///
/// A standby gives the keys that it has kept `before`, and keeps no others.
///
/// # Errors
/// When the records cannot be read, or a damaged one of the source decides whether an administrator stays.
pub async fn kept_records(
    source: &dyn Source,
    target: &dyn Source,
    are_partners: bool,
    before: Option<&BTreeSet<String>>,
) -> Result<BTreeSet<String>, ImageError> {
    let source = records::read(source).await?;
    let target = records::read(target).await?;
    kept(&source, &target, are_partners, before)
}

fn kept(
    source: &Records,
    target: &Records,
    are_partners: bool,
    before: Option<&BTreeSet<String>>,
) -> Result<BTreeSet<String>, ImageError> {
    let theirs = admins(source);
    let ours = admins(target);
    let may_stay = |key: &String| before.is_none_or(|before| before.contains(key));
    let mut kept = BTreeSet::new();
    for (name, number) in &ours {
        let key = format!("{USERS}{name}");
        if theirs.get(name) == Some(number) || !may_stay(&key) {
            continue;
        }
        let is_removed = match removal(source, name) {
            Removal::Never => false,
            Removal::Of(gone) => {
                gone == *number || are_partners && removal(target, name) != Removal::Of(gone)
            }
            Removal::Damaged(_) => return Err(undecided(name)),
        };
        if !is_removed {
            kept.insert(key);
        }
    }
    // The source has not heard of a removal in the target, and must not undo it.
    for (name, number) in &theirs {
        // A demotion leaves the same note. It is undone only by a later change of that user's role.
        let changes = role_changes(source, name, *number).zip(role_changes(target, name, *number));
        let is_promoted =
            changes.is_some_and(|(theirs, ours)| theirs > ours) || ours.get(name) == Some(number);
        let is_removed = match removal(target, name) {
            Removal::Never => false,
            Removal::Of(gone) => gone == *number,
            // It may be of this administrator, unless it came from the source. An error would be for good, since
            // nobody can repair a record in a closed cluster.
            damaged @ Removal::Damaged(_) => {
                damaged != removal(source, name) && !ours.contains_key(name)
            }
        };
        if is_removed && !is_promoted {
            kept.extend([format!("{USERS}{name}"), format!("{REMOVED}{name}")]);
        }
    }
    kept.retain(may_stay);
    Ok(kept)
}

/// Gives the access keys of the source's administrators to their namesakes, whose records the target has `kept`.
/// A key names its user by number, and would else work nowhere.
pub(crate) fn adopt_access_keys(source: &mut Records, target: &Records, kept: &BTreeSet<String>) {
    let theirs = admins(source);
    let mut successors = Vec::new();
    for (name, own_number) in admins(target) {
        let is_kept = kept.contains(&format!("{USERS}{name}"));
        let was_removed = kept.contains(&format!("{REMOVED}{name}"));
        if let Some(number) = theirs.get(name).filter(|_| is_kept && !was_removed) {
            successors.push((json!([name, number]), json!([name, own_number])));
        }
    }
    if successors.is_empty() {
        return;
    }
    for (key, value) in source {
        if !key.starts_with(schema::ACCESS_KEYS.prefix.as_bytes()) {
            continue;
        }
        let Ok(mut record) = serde_json::from_slice::<Value>(value) else { continue };
        if let Some((_, successor)) = successors.iter().find(|(user, _)| record["user"] == *user) {
            record["user"] = successor.clone();
            *value = record.to_string().into();
        }
    }
}

fn undecided(name: &str) -> ImageError {
    ImageError::Refused(format!(
        "the source's record \"{REMOVED}{name}\" is damaged, so nobody knows whether this cluster's administrator \
         {name} was removed there. Before a restore, remove {name} here. For a standby, make {name} an \
         administrator of its primary, and remove or demote that user"
    ))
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

/// The last removal of an administrator of one name.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Removal<'a> {
    Never,
    /// With the number of that user.
    Of(u64),
    /// There was one, and this is left of its record.
    Damaged(&'a Bytes),
}

fn removal<'a>(records: &'a Records, name: &str) -> Removal<'a> {
    let key = format!("{REMOVED}{name}");
    let Some(stored) = records.get(key.as_bytes()) else { return Removal::Never };
    serde_json::from_slice(stored).map_or(Removal::Damaged(stored), Removal::Of)
}

#[cfg(test)]
mod tests {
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
    fn an_access_key_passes_only_from_an_administrator_to_a_namesake_who_was_never_removed() {
        let key = Bytes::from(format!("{}app", schema::ACCESS_KEYS.prefix));
        let number_after_load = |mut source: Records, target: Records| {
            source.insert(key.clone(), json!({ "user": ["ada", 1] }).to_string().into());
            let kept = kept(&source, &target, false, None).unwrap();
            adopt_access_keys(&mut source, &target, &kept);
            serde_json::from_slice::<Value>(&source[&key]).unwrap()["user"][1].clone()
        };
        assert_eq!(number_after_load(site(Some(1), None), site(Some(2), None)), 2);
        assert_eq!(number_after_load(site(Some(1), None), site(None, None)), 1);
        assert_eq!(number_after_load(site(Some(1), None), site(Some(2), Some(1))), 1);
        assert_eq!(number_after_load(site(Some(3), Some(1)), site(Some(2), None)), 1);
        assert_eq!(number_after_load(changed("reader", 1), site(Some(2), None)), 1);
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
            let keys = kept(&source, &target, are_partners, None).unwrap();
            assert_eq!(keys.len(), kept_keys, "{case}");
        }
    }

    /// A cluster whose record of her removal is damaged.
    fn damaged(has: Option<u64>) -> Records {
        let mut records = site(has, None);
        records.insert(format!("{REMOVED}ada").into(), Bytes::from_static(b"one"));
        records
    }

    #[test]
    fn a_damaged_removal_does_not_pass_for_none() {
        let error = kept(&damaged(None), &site(Some(1), None), false, None).unwrap_err();
        assert!(error.to_string().contains("security/user-removed/ada"), "{error}");

        let nobody = BTreeSet::new();
        for (case, source, target, before, kept_keys) in [
            ("she is not at the target", damaged(None), site(None, None), None, 0),
            ("the same at both", damaged(Some(1)), site(Some(1), None), None, 0),
            ("a standby has only a copy", damaged(None), site(Some(1), None), Some(&nobody), 0),
            ("removed at the target", site(Some(1), None), damaged(None), None, 2),
            ("the damage came from the source", damaged(Some(1)), damaged(None), None, 0),
            ("repaired at the source", site(Some(2), Some(1)), damaged(None), Some(&nobody), 0),
        ] {
            let keys = kept(&source, &target, true, before).unwrap();
            assert_eq!(keys.len(), kept_keys, "{case}");
        }
    }
}
