//! Every state that a power loss can leave of a data folder's own files.

#![allow(clippy::unwrap_used)]

use onefold_crash::{Recording, scratch_folder};

use super::*;

/// What a node decides by: its incarnation, whether it is a member, whether it has a log.
fn facts(folder: &Folder) -> (u64, bool, bool) {
    (folder.incarnation(), folder.formed().is_some(), folder.is_log_begun())
}

#[test]
fn a_new_folder_keeps_its_identity_from_its_first_use_to_its_renewal() {
    let root = scratch_folder();
    let recording = Recording::start(root.path());
    let mut steps = Vec::new();
    let mut acknowledge = |folder: &Folder| {
        steps.push(facts(folder));
        recording.acknowledge();
    };
    let mut folder = Folder::open(&root.path().join("new/node")).unwrap();
    acknowledge(&folder);
    let member = Member { id: NodeId(1), address: "h:1".into(), incarnation: folder.incarnation() };
    folder.adopt(Formed::by(ClusterId(7), vec![member])).unwrap();
    acknowledge(&folder);
    let options = onefold_log::LogOptions { owner: folder.incarnation(), ..Default::default() };
    drop(onefold_log::Log::open(&folder.part("log"), options).unwrap());
    folder.begin_log().unwrap();
    acknowledge(&folder);
    let aside = folder.renew(["h:2".to_owned()].into()).unwrap();
    acknowledge(&folder);

    let aside = aside.strip_prefix(root.path()).unwrap();
    let checked = recording.finish().check(|crash| {
        let folder = Folder::open(&crash.root.join("new/node"))?;
        let Some(last) = crash.acknowledged.checked_sub(1) else { return Ok(()) };
        if !steps.iter().skip(last).take(2).any(|step| *step == facts(&folder)) {
            return Err(format!("it says {:?}", facts(&folder)).into());
        }
        let logs = [&folder.path, &crash.root.join(aside)].map(|it| log_owner(it).is_some());
        match (crash.acknowledged, logs) {
            (..3, _) | (3, [true, false]) | (3.., [false, true]) => Ok(()),
            _ => Err("the log is neither in its place nor set aside".into()),
        }
    });
    checked.unwrap();
}
