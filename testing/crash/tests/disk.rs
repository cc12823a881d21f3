//! The functions of `onefold-disk` keep their promises, and the model finds the usual ways to break them.

#![allow(clippy::unwrap_used)]

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::Path;

use onefold_crash::{Recording, Violation, scratch_folder};
use onefold_disk::{Staged, sync_all, sync_folder};

const OLD: [u8; 3000] = [1; 3000];
const NEW: [u8; 5000] = [2; 5000];

/// Judges a way to replace a file.
fn replacement(replace: impl FnOnce(&Path)) -> Result<usize, Violation> {
    let root = scratch_folder();
    fs::write(root.path().join("file"), OLD).unwrap();
    let recording = Recording::start(root.path());
    replace(&root.path().join("file"));
    recording.acknowledge();
    recording.finish().check(|crash| match fs::read(crash.root.join("file"))? {
        found if found == NEW || (found == OLD && crash.acknowledged == 0) => Ok(()),
        found if found == OLD => Err("the old content is back".into()),
        _ => Err("it is neither old nor new".into()),
    })
}

#[test]
fn a_replaced_file_is_old_or_new_and_then_stays_new() {
    replacement(|path| onefold_disk::replace(path, &NEW).unwrap()).unwrap();
    replacement(|path| {
        let staged = Staged::unique(path, ".staged-").unwrap();
        staged.file().write_all(&NEW).unwrap();
        staged.commit().unwrap();
    })
    .unwrap();
}

#[test]
fn a_rename_before_the_sync_of_the_data_is_found() {
    let violation = replacement(|path| {
        fs::write(path.with_extension("new"), NEW).unwrap();
        onefold_disk::rename(&path.with_extension("new"), path).unwrap();
        sync_all(&File::open(path).unwrap(), path).unwrap();
    });
    assert!(violation.unwrap_err().to_string().contains("neither old nor new"));
}

#[test]
fn a_rename_without_a_sync_of_the_folder_is_found() {
    let violation = replacement(|path| {
        onefold_disk::write_new(&path.with_extension("new"), &NEW).unwrap();
        fs::rename(path.with_extension("new"), path).unwrap();
    });
    assert!(violation.unwrap_err().to_string().contains("the old content is back"));
}

#[test]
fn a_write_in_place_is_found_torn() {
    let violation = replacement(|path| {
        let file = File::options().write(true).open(path).unwrap();
        file.write_all_at(&NEW, 0).unwrap();
        sync_all(&file, path).unwrap();
    });
    assert!(violation.unwrap_err().to_string().contains("Torn"));
}

/// Judges a way to create `a/b`, in which a file is then stored.
fn creation(create: impl FnOnce(&Path)) -> Result<usize, Violation> {
    let root = scratch_folder();
    let recording = Recording::start(root.path());
    create(&root.path().join("a/b"));
    onefold_disk::replace(&root.path().join("a/b/file"), &NEW).unwrap();
    recording.acknowledge();
    recording.finish().since(1).check(|crash| Ok(fs::read(crash.root.join("a/b/file")).map(drop)?))
}

#[test]
fn created_folders_stay_and_those_that_were_not_synced_are_found() {
    creation(|path| onefold_disk::create_folders(path).unwrap()).unwrap();
    creation(|path| fs::create_dir_all(path).unwrap()).unwrap_err();
}

#[test]
fn creating_folders_finishes_what_a_killed_process_began() {
    creation(|path| {
        fs::create_dir(path.parent().unwrap()).unwrap();
        onefold_disk::create_folders(path).unwrap();
    })
    .unwrap();
}

#[test]
fn a_folder_is_created_below_one_that_cannot_be_listed() {
    let root = scratch_folder();
    let set_mode = |mode| fs::set_permissions(root.path(), fs::Permissions::from_mode(mode));
    set_mode(0o300).unwrap();
    let created = onefold_disk::create_folders(&root.path().join("data"));
    set_mode(0o700).unwrap();
    created.unwrap();
}

#[test]
fn a_file_in_the_way_of_a_folder_is_named_as_such() {
    let root = scratch_folder();
    fs::write(root.path().join("file"), "").unwrap();
    let refusal = |path| onefold_disk::create_folders(&root.path().join(path)).unwrap_err().kind();
    assert_eq!(refusal("file"), ErrorKind::AlreadyExists);
    assert_eq!(refusal("file/a/b"), ErrorKind::NotADirectory);
}

#[test]
fn what_is_moved_has_one_name_and_what_is_removed_stays_away() {
    let root = scratch_folder();
    let [from, to] = ["from", "folder/to"].map(|name| root.path().join(name));
    fs::write(&from, OLD).unwrap();
    fs::create_dir(root.path().join("folder")).unwrap();
    let recording = Recording::start(root.path());
    onefold_disk::rename(&from, &to).unwrap();
    recording.acknowledge();
    onefold_disk::remove_file(&to).unwrap();
    recording.acknowledge();
    onefold_disk::remove_file(&to).unwrap();
    let checked = recording.finish().check(|crash| {
        let names = ["from", "folder/to"].map(|name| crash.root.join(name).exists());
        match (crash.acknowledged, names) {
            (0, [true, false]) | (0 | 1, [false, true]) | (1 | 2, [false, false]) => Ok(()),
            _ => Err("these names must not be there".into()),
        }
    });
    assert_eq!(checked.unwrap(), 5);
}

#[test]
fn a_staged_file_leaves_nothing_unless_it_is_committed() {
    let root = scratch_folder();
    let path = root.path().join("file");
    drop(Staged::beside(&path).unwrap());
    for content in ["first", "second"] {
        let staged = Staged::unique(&path, ".staged-").unwrap();
        staged.file().write_all(content.as_bytes()).unwrap();
        staged.commit_unless_present().unwrap();
    }
    assert_eq!(fs::read(&path).unwrap(), b"first");
    assert_eq!(fs::read_dir(root.path()).unwrap().count(), 1);
}

#[test]
fn a_failed_sync_of_the_folder_is_told_apart_from_errors_that_change_nothing() {
    let root = scratch_folder();
    let _recording = Recording::start(root.path()).failing_sync(1);
    let error = onefold_disk::replace(&root.path().join("file"), &NEW).unwrap_err();
    assert!(error.kind() == ErrorKind::Other && error.to_string().contains("cannot sync"));
    sync_folder(root.path()).unwrap();
}
