//! Disks that are swapped or moved, and buckets whose data changes its code.

use rand::seq::IndexedRandom;

use super::faults::disturb;
use super::nodes::{add_node, restart_stopped};
use crate::advice::take_over_command;
use crate::command::{note, tool};
use crate::load::BUCKETS;
use crate::run::Run;

/// The cluster may refuse a code that it has too few nodes for.
pub(super) async fn recode(run: &mut Run) -> anyhow::Result<()> {
    let bucket = BUCKETS.choose(&mut run.random).expect("there are buckets");
    let setting = ["copies", "auto", "2+1", "2+1"].choose(&mut run.random).expect("there are some");
    run.ask(&format!("fs storage /{bucket} {setting}")).await?;
    disturb(run).await?;
    run.pass_time(60).await;
    Ok(())
}

pub(super) async fn swap(run: &mut Run) -> anyhow::Result<()> {
    let position = run.any_node();
    let id = run.id(position);
    let name = run.new_name("disk");
    let old_disks = run.site.nodes[position].chunk_folders();
    let new_disk = run.site.nodes[position].path(&name);
    std::fs::create_dir(&new_disk)?;
    run.must(&format!("disk add {id} {new_disk}")).await?;
    run.site.nodes[position].disks.push(name);

    let old_disk = &old_disks[0];
    run.must_clumsily(&format!("disk drain {id} {old_disk} --no-wait")).await?;
    disturb(run).await?;
    restart_stopped(run)?;
    let mut line = format!("disk remove {id} {old_disk}");
    // Removed files keep their damaged chunks for a day.
    let said = run.ask(&line).await?;
    if run.has_lost_data && said.errors.contains("only damaged replicas") {
        line.push_str(" --force");
    }
    if !said.has_succeeded() {
        run.must(&line).await?;
    }
    let node = &mut run.site.nodes[position];
    node.disks.retain(|disk| !old_disk.ends_with(&format!("/{disk}")));
    Ok(())
}

pub(super) async fn take_over(run: &mut Run) -> anyhow::Result<()> {
    let position = run.any_node();
    let lost = run.site.retire(position).await?;
    note(format_args!("machine {} is lost, but for its disks", lost.machine.0));
    run.pass_time(60).await;
    for folder in lost.chunk_folders() {
        move_disk(run, &folder).await?;
    }
    add_node(run).await
}

/// Puts a disk of a lost machine into any other.
pub(super) async fn move_disk(run: &mut Run, folder: &str) -> anyhow::Result<()> {
    let position = run.any_node();
    let name = run.new_name("disk");
    let mounted = run.site.nodes[position].path(&name);
    tool(&format!("mv {folder} {mounted}")).await?;
    run.must(&take_over_command(run, run.id(position), &mounted)).await?;
    run.site.nodes[position].disks.push(name);
    Ok(())
}
