//! Random steps.

use super::*;

#[derive(Clone, Debug)]
pub(super) enum Step {
    Put(String, Condition, u8),
    Remove(Vec<String>),
    RemoveTree(String, Removal),
    Rename(String, String, bool),
    Copy(String, String, bool),
    MakeDirectory(String),
    Upload(String),
    Part(usize, u16, u8),
    Complete(usize, Vec<u16>, bool),
    Abort(usize),
    List(String, Option<String>, Option<String>, usize),
    ListUploads(String, Option<(String, Option<usize>)>, usize),
    Enable(bool),
    RemoveLatest(String, u8),
    RemoveVersion(usize),
    CopyVersion(usize, String),
    ChangeHeaders(usize, String),
    ListVersions(String, Option<String>, Option<usize>, usize),
    Snapshot(String, String),
    Replace(String, String),
    Append(String, Vec<u8>),
    Change(String, u8, Option<u8>),
    Restore(String),
    Tidy(u32),
}

pub(super) fn removal() -> impl Strategy<Value = Removal> {
    prop::sample::select(vec![Removal::Undoable, Removal::Final])
}

/// A folder's key, or the empty one of the whole bucket.
pub(super) fn folder() -> impl Strategy<Value = String> {
    prop_oneof![
        1 => Just(String::new()),
        6 => key().prop_map(|key| format!("{}/", key.strip_suffix('/').unwrap_or(&key))),
    ]
}

/// What changes files and folders where there are no versions.
pub(super) fn native_step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (folder(), folder()).prop_map(|(a, b)| Step::Snapshot(a, b)),
        3 => (folder(), folder()).prop_map(|(a, b)| Step::Replace(a, b)),
        4 => (key(), prop::collection::vec(1..9_u8, 1..4)).prop_map(|(k, l)| Step::Append(k, l)),
        2 => (key(), any::<u8>(), prop::option::of(1..9_u8))
            .prop_map(|(k, at, n)| Step::Change(k, at, n)),
        2 => key().prop_map(Step::Restore),
        2 => (1..4_u32).prop_map(Step::Tidy),
    ]
}

pub(super) fn key() -> impl Strategy<Value = String> {
    let component = prop::sample::select(vec!["a", "b", "ab", "a-", "", "é", "a0", "\0"]);
    let name = prop::sample::select(vec!["a", "b", "x", "", "a\0"]);
    (prop::collection::vec(component, 0..3), name)
        .prop_map(|(path, name)| path.iter().map(|c| format!("{c}/")).collect::<String>() + name)
        .prop_filter("a key has a byte", |key| !key.is_empty())
}

pub(super) fn prefix() -> impl Strategy<Value = String> {
    prop_oneof![
        Just(String::new()),
        key(),
        key().prop_map(|key| {
            let end = key.char_indices().nth(1).map_or(key.len(), |(at, _)| at);
            key[..end].to_owned()
        })
    ]
}

pub(super) fn step() -> impl Strategy<Value = Step> {
    let condition = prop_oneof![
        4 => Just(Condition::Always),
        1 => Just(Condition::IfAbsent),
        1 => Just(Condition::InTree),
        1 => any::<u8>().prop_map(|n| Condition::IfMatch(format!("etag{}", n % 4))),
    ];
    let delimiter = prop::option::of(prop::sample::select(vec!["/", "a", "b/", ""]))
        .prop_map(|delimiter| delimiter.map(str::to_owned));
    let after = prop::option::of((key(), prop::option::of(0..4_usize)));
    prop_oneof![
        6 => (key(), condition, any::<u8>()).prop_map(|(k, c, n)| Step::Put(k, c, n)),
        2 => prop::collection::vec(key(), 1..4).prop_map(Step::Remove),
        1 => (prefix(), removal()).prop_map(|(p, r)| Step::RemoveTree(p, r)),
        3 => (key(), key(), any::<bool>()).prop_map(|(a, b, c)| Step::Rename(a, b, c)),
        2 => (key(), key(), any::<bool>()).prop_map(|(a, b, c)| Step::Copy(a, b, c)),
        1 => key().prop_map(Step::MakeDirectory),
        1 => key().prop_map(Step::Upload),
        2 => (0..4_usize, 1..4_u16, any::<u8>()).prop_map(|(u, n, e)| Step::Part(u, n, e)),
        1 => (0..4_usize, prop::collection::vec(1..4_u16, 0..3), any::<bool>())
            .prop_map(|(u, p, c)| Step::Complete(u, p, c)),
        1 => (0..4_usize).prop_map(Step::Abort),
        6 => (prefix(), delimiter, prop::option::of(key()), 1..5_usize)
            .prop_map(|(p, d, a, l)| Step::List(p, d, a, l)),
        1 => (prefix(), after, 1..4_usize).prop_map(|(p, a, l)| Step::ListUploads(p, a, l)),
    ]
}

pub(super) fn versions_step() -> impl Strategy<Value = Step> {
    let delimiter = prop::option::of(prop::sample::select(vec!["/", "a", "b/"]))
        .prop_map(|delimiter| delimiter.map(str::to_owned));
    let at = prop::option::of(0..20_usize);
    prop_oneof![
        1 => any::<bool>().prop_map(Step::Enable),
        2 => (key(), any::<u8>()).prop_map(|(k, n)| Step::RemoveLatest(k, n)),
        3 => (0..20_usize).prop_map(Step::RemoveVersion),
        1 => (0..20_usize, key()).prop_map(|(n, k)| Step::CopyVersion(n, k)),
        1 => (folder(), folder()).prop_map(|(a, b)| Step::Replace(a, b)),
        1 => (0..20_usize, key()).prop_map(|(n, v)| Step::ChangeHeaders(n, v)),
        3 => (prefix(), delimiter, at, 1..5_usize)
            .prop_map(|(p, d, a, l)| Step::ListVersions(p, d, a, l)),
    ]
}
