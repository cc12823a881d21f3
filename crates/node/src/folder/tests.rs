#![allow(clippy::unwrap_used)]

use super::*;

fn formed(incarnation: u64) -> Formed {
    let member = Member { id: NodeId(1), address: "127.0.0.1:7000".into(), incarnation };
    Formed::by(ClusterId(7), vec![member])
}

#[test]
fn a_folder_whose_node_was_removed_is_not_opened_again() {
    let folder = tempfile::tempdir().unwrap();
    let mut opened = Folder::open(folder.path()).unwrap();
    opened.adopt(formed(opened.incarnation())).unwrap();
    assert!(!Folder::is_removed(folder.path()));
    opened.mark_removed().unwrap();
    drop(opened);
    assert!(Folder::is_removed(folder.path()));
    let error = Folder::open(folder.path()).err().unwrap();
    assert!(matches!(error, FolderError::Removed { node: NodeId(1), .. }), "{error}");
}

#[test]
fn all_members_of_a_folder_of_format_1_are_founders() {
    let folder = tempfile::tempdir().unwrap();
    let member = r#"{"id": 1, "address": "h:1", "incarnation": 5}"#;
    let formed = format!(r#"{{"cluster": 7, "members": [{member}]}}"#);
    let text = format!(r#"{{"format": 1, "incarnation": 5, "formed": {formed}}}"#);
    fs::write(folder.path().join(IDENTITY_FILE), text).unwrap();
    let opened = Folder::open(folder.path()).unwrap();
    assert_eq!(opened.formed().unwrap().founders(), [NodeId(1)].into());
}

#[test]
fn keeps_incarnation_and_cluster_across_openings() {
    let parent = tempfile::tempdir().unwrap();
    let path = parent.path().join("node");
    let mut folder = Folder::open(&path).unwrap();
    let incarnation = folder.incarnation();
    assert!(folder.formed().is_none());
    assert!(!folder.is_log_begun());
    folder.begin_log().unwrap();
    folder.adopt(formed(incarnation)).unwrap();
    drop(folder);
    let folder = Folder::open(&path).unwrap();
    assert!(folder.is_log_begun());
    assert_eq!(folder.incarnation(), incarnation);
    assert_eq!(folder.formed(), Some(&formed(incarnation)));
}

#[test]
fn refuses_a_folder_with_other_files_and_leaves_them_alone() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("thesis.txt"), "mine").unwrap();
    assert!(matches!(Folder::open(folder.path()), Err(FolderError::Foreign(_))));
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
}

#[test]
fn refuses_a_newer_format_by_its_number() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join(IDENTITY_FILE), r#"{"format": 99, "soul": true}"#).unwrap();
    let error = Folder::open(folder.path()).err().unwrap();
    assert!(matches!(error, FolderError::Newer { found: 99, .. }), "{error}");
}

#[test]
fn either_identity_file_comes_back_from_the_other_whatever_happened_to_it() {
    let folder = tempfile::tempdir().unwrap();
    let mut opened = Folder::open(folder.path()).unwrap();
    let formed = formed(opened.incarnation());
    opened.adopt(formed.clone()).unwrap();
    drop(opened);
    let paths = [IDENTITY_FILE, IDENTITY_COPY].map(|name| folder.path().join(name));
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
            let opened = Folder::open(folder.path()).unwrap();
            assert_eq!(opened.formed(), Some(&formed), "{damaged:?}");
            assert!(paths.iter().all(|path| fs::read(path).unwrap() == text));
        }
    }
    for path in &paths {
        fs::write(path, &text[1..]).unwrap();
    }
    assert!(matches!(Folder::open(folder.path()), Err(FolderError::Damaged { .. })));
}

#[test]
fn the_log_says_whose_the_folder_is_when_nothing_else_does_and_outvotes_foreign_files() {
    let folder = tempfile::tempdir().unwrap();
    let mut opened = Folder::open(folder.path()).unwrap();
    let (own, formed) = (opened.incarnation(), formed(opened.incarnation()));
    opened.adopt(formed.clone()).unwrap();
    drop(opened);
    let options =
        onefold_log::LogOptions { owner: own, segment_bytes: 4 << 10, ..Default::default() };
    drop(onefold_log::Log::open(&folder.path().join("log"), options).unwrap());
    let paths = [IDENTITY_FILE, IDENTITY_COPY].map(|name| folder.path().join(name));
    let other = tempfile::tempdir().unwrap();
    drop(Folder::open(other.path()).unwrap());
    fs::copy(other.path().join(IDENTITY_FILE), &paths[0]).unwrap();
    let opened = Folder::open(folder.path()).unwrap();
    assert_eq!((opened.incarnation(), opened.formed()), (own, Some(&formed)));
    drop(opened);
    paths.iter().for_each(|path| fs::remove_file(path).unwrap());
    let opened = Folder::open(folder.path()).unwrap();
    assert_eq!((opened.incarnation(), opened.formed()), (own, None));
    assert!(opened.is_log_begun(), "it must not begin another one");
}

#[test]
fn a_renewed_folder_is_nobodys_and_keeps_what_it_had() {
    let folder = tempfile::tempdir().unwrap();
    let mut opened = Folder::open(folder.path()).unwrap();
    let former = opened.incarnation();
    opened.adopt(formed(former)).unwrap();
    opened.begin_log().unwrap();
    fs::create_dir(opened.part("log")).unwrap();
    fs::write(opened.part("log").join("x"), "votes").unwrap();
    let aside = opened.renew(["h:2".to_owned()].into()).unwrap();
    drop(opened);
    let opened = Folder::open(folder.path()).unwrap();
    assert!(opened.incarnation() != former && opened.formed().is_none());
    assert!(!opened.is_log_begun() && !opened.part("log").exists());
    assert_eq!(opened.rejoins().len(), 1);
    assert_eq!(fs::read(aside.join("log").join("x")).unwrap(), b"votes");
}

#[test]
fn refuses_a_folder_that_is_in_use() {
    let folder = tempfile::tempdir().unwrap();
    let _first = Folder::open(folder.path()).unwrap();
    assert!(matches!(Folder::open(folder.path()), Err(FolderError::InUse(_))));
}
