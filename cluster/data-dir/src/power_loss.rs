//! Every state that a power loss can leave of a data directory's own files.

#![allow(clippy::unwrap_used)]

use onefold_crash::{Recording, scratch_folder};

use onefold_node_core::registry::Member;
use onefold_types::ClusterId;

use super::*;

/// What a node decides by: its incarnation, whether it is a member, whether it has a log.
fn facts(data_dir: &DataDir) -> (u64, bool, bool) {
    (data_dir.incarnation(), data_dir.formed().is_some(), data_dir.is_log_begun())
}

#[test]
fn a_new_data_dir_keeps_its_identity_from_its_first_use_to_its_renewal() {
    let root = scratch_folder();
    let recording = Recording::start(root.path());
    let mut steps = Vec::new();
    let mut acknowledge = |data_dir: &DataDir| {
        steps.push(facts(data_dir));
        recording.acknowledge();
    };
    let mut data_dir = DataDir::open(&root.path().join("new/node")).unwrap();
    acknowledge(&data_dir);
    let member =
        Member { id: NodeId(1), address: "h:1".into(), incarnation: data_dir.incarnation() };
    data_dir.adopt(Formed::by(ClusterId(7), vec![member])).unwrap();
    acknowledge(&data_dir);
    let options = onefold_log::LogOptions { owner: data_dir.incarnation(), ..Default::default() };
    drop(onefold_log::Log::open(&data_dir.part("log"), options).unwrap());
    data_dir.begin_log().unwrap();
    acknowledge(&data_dir);
    let aside = data_dir.renew(["h:2".to_owned()].into()).unwrap();
    acknowledge(&data_dir);

    let aside = aside.strip_prefix(root.path()).unwrap();
    let checked = recording.finish().check(|crash| {
        let data_dir = DataDir::open(&crash.root.join("new/node"))?;
        let Some(last) = crash.acknowledged.checked_sub(1) else { return Ok(()) };
        if !steps.iter().skip(last).take(2).any(|step| *step == facts(&data_dir)) {
            return Err(format!("it says {:?}", facts(&data_dir)).into());
        }
        let logs = [&data_dir.path, &crash.root.join(aside)].map(|it| log_owner(it).is_some());
        match (crash.acknowledged, logs) {
            (..3, _) | (3, [true, false]) | (3.., [false, true]) => Ok(()),
            _ => Err("the log is neither in its place nor set aside".into()),
        }
    });
    checked.unwrap();
}
