#![allow(clippy::unwrap_used)]

use onefold_node_core::registry::Member;
use onefold_types::ClusterId;

use super::*;

fn formed(incarnation: u64) -> Formed {
    let member = Member { id: NodeId(1), address: "127.0.0.1:7000".into(), incarnation };
    Formed::by(ClusterId(7), vec![member])
}

#[test]
fn a_data_dir_whose_node_was_removed_is_not_opened_again() {
    let data_dir = tempfile::tempdir().unwrap();
    let mut opened = DataDir::open(data_dir.path()).unwrap();
    opened.adopt(formed(opened.incarnation())).unwrap();
    assert!(!DataDir::is_removed(data_dir.path()));
    opened.mark_removed().unwrap();
    drop(opened);
    assert!(DataDir::is_removed(data_dir.path()));
    let error = DataDir::open(data_dir.path()).err().unwrap();
    assert!(matches!(error, DataDirError::Removed { node: NodeId(1), .. }), "{error}");
}

#[test]
fn all_members_of_a_data_dir_of_format_1_are_founders() {
    let data_dir = tempfile::tempdir().unwrap();
    let member = r#"{"id": 1, "address": "h:1", "incarnation": 5}"#;
    let formed = format!(r#"{{"cluster": 7, "members": [{member}]}}"#);
    let text = format!(r#"{{"format": 1, "incarnation": 5, "formed": {formed}}}"#);
    fs::write(data_dir.path().join(IDENTITY_FILE), text).unwrap();
    let opened = DataDir::open(data_dir.path()).unwrap();
    assert_eq!(opened.formed().unwrap().founders(), [NodeId(1)].into());
}

#[test]
fn keeps_incarnation_and_cluster_across_openings() {
    let parent = tempfile::tempdir().unwrap();
    let path = parent.path().join("node");
    let mut data_dir = DataDir::open(&path).unwrap();
    let incarnation = data_dir.incarnation();
    assert!(data_dir.formed().is_none());
    assert!(!data_dir.is_log_begun());
    data_dir.begin_log().unwrap();
    data_dir.adopt(formed(incarnation)).unwrap();
    drop(data_dir);
    let data_dir = DataDir::open(&path).unwrap();
    assert!(data_dir.is_log_begun());
    assert_eq!(data_dir.incarnation(), incarnation);
    assert_eq!(data_dir.formed(), Some(&formed(incarnation)));
}

#[test]
fn refuses_a_data_dir_with_other_files_and_leaves_them_alone() {
    let data_dir = tempfile::tempdir().unwrap();
    fs::write(data_dir.path().join("thesis.txt"), "mine").unwrap();
    assert!(matches!(DataDir::open(data_dir.path()), Err(DataDirError::Foreign(_))));
    assert_eq!(fs::read_dir(data_dir.path()).unwrap().count(), 1);
}

#[test]
fn refuses_a_newer_format_by_its_number() {
    let data_dir = tempfile::tempdir().unwrap();
    fs::write(data_dir.path().join(IDENTITY_FILE), r#"{"format": 99, "soul": true}"#).unwrap();
    let error = DataDir::open(data_dir.path()).err().unwrap();
    assert!(matches!(error, DataDirError::Newer { found: 99, .. }), "{error}");
}

#[test]
fn either_identity_file_comes_back_from_the_other_whatever_happened_to_it() {
    let data_dir = tempfile::tempdir().unwrap();
    let mut opened = DataDir::open(data_dir.path()).unwrap();
    let formed = formed(opened.incarnation());
    opened.adopt(formed.clone()).unwrap();
    drop(opened);
    let paths = [IDENTITY_FILE, IDENTITY_COPY].map(|name| data_dir.path().join(name));
    let text = fs::read(&paths[0]).unwrap();
    let flipped = (0..text.len()).step_by(29).map(|byte| {
        let mut damaged = text.clone();
        damaged[byte] ^= 1;
        damaged
    });
    let damaged = flipped.chain([Vec::new(), text[..text.len() / 2].to_vec()]).map(Some);
    for damaged in damaged.chain([None]) {
        for path in &paths {
            match &damaged {
                Some(damaged) => fs::write(path, damaged).unwrap(),
                None => fs::remove_file(path).unwrap(),
            }
            let opened = DataDir::open(data_dir.path()).unwrap();
            assert_eq!(opened.formed(), Some(&formed), "{damaged:?}");
            assert!(paths.iter().all(|path| fs::read(path).unwrap() == text));
        }
    }
    for path in &paths {
        fs::write(path, &text[1..]).unwrap();
    }
    assert!(matches!(DataDir::open(data_dir.path()), Err(DataDirError::Damaged { .. })));
}

#[test]
fn the_log_says_whose_the_data_dir_is_when_nothing_else_does_and_outvotes_foreign_files() {
    let data_dir = tempfile::tempdir().unwrap();
    let mut opened = DataDir::open(data_dir.path()).unwrap();
    let (own, formed) = (opened.incarnation(), formed(opened.incarnation()));
    opened.adopt(formed.clone()).unwrap();
    drop(opened);
    let options =
        onefold_log::LogOptions { owner: own, segment_bytes: 4 << 10, ..Default::default() };
    drop(onefold_log::Log::open(&data_dir.path().join("log"), options).unwrap());
    let paths = [IDENTITY_FILE, IDENTITY_COPY].map(|name| data_dir.path().join(name));
    let other = tempfile::tempdir().unwrap();
    drop(DataDir::open(other.path()).unwrap());
    fs::copy(other.path().join(IDENTITY_FILE), &paths[0]).unwrap();
    let opened = DataDir::open(data_dir.path()).unwrap();
    assert_eq!((opened.incarnation(), opened.formed()), (own, Some(&formed)));
    drop(opened);
    paths.iter().for_each(|path| fs::remove_file(path).unwrap());
    let opened = DataDir::open(data_dir.path()).unwrap();
    assert_eq!((opened.incarnation(), opened.formed()), (own, None));
    assert!(opened.is_log_begun(), "it must not begin another one");
}

#[test]
fn a_renewed_data_dir_is_nobodys_and_keeps_what_it_had() {
    let data_dir = tempfile::tempdir().unwrap();
    let mut opened = DataDir::open(data_dir.path()).unwrap();
    let former = opened.incarnation();
    opened.adopt(formed(former)).unwrap();
    opened.begin_log().unwrap();
    fs::create_dir(opened.part("log")).unwrap();
    fs::write(opened.part("log").join("x"), "votes").unwrap();
    let aside = opened.renew(["h:2".to_owned()].into()).unwrap();
    drop(opened);
    let opened = DataDir::open(data_dir.path()).unwrap();
    assert!(opened.incarnation() != former && opened.formed().is_none());
    assert!(!opened.is_log_begun() && !opened.part("log").exists());
    assert_eq!(opened.rejoins().len(), 1);
    assert_eq!(fs::read(aside.join("log").join("x")).unwrap(), b"votes");
}

#[test]
fn refuses_a_data_dir_that_is_in_use() {
    let data_dir = tempfile::tempdir().unwrap();
    let _first = DataDir::open(data_dir.path()).unwrap();
    assert!(matches!(DataDir::open(data_dir.path()), Err(DataDirError::InUse(_))));
}
