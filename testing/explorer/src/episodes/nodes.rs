//! Nodes that are restarted, come and go.

use rand::RngExt;

use super::faults::disturb;
use crate::command::{note, tool};
use crate::run::Run;

pub(super) async fn rolling_restart(run: &mut Run) -> anyhow::Result<()> {
    for position in run.any_nodes(usize::MAX) {
        restart(run, position).await?;
    }
    Ok(())
}

async fn restart(run: &mut Run, position: usize) -> anyhow::Result<()> {
    note(format_args!("machine {} is restarted", run.site.nodes[position].machine.0));
    run.site.nodes[position].stop().await?;
    run.pass_time(10).await;
    run.site.start(position)?;
    run.site.until_ready(position).await
}

pub(super) async fn upgrade(run: &mut Run) -> anyhow::Result<()> {
    run.site.program.clone_from(&run.program);
    for position in run.any_nodes(usize::MAX) {
        run.site.nodes[position].program.clone_from(&run.program);
        restart(run, position).await?;
        disturb(run).await?;
        restart_stopped(run)?;
    }
    run.must_clumsily("upgrade finish").await?;
    disturb(run).await
}

pub(super) async fn grow(run: &mut Run) -> anyhow::Result<()> {
    // Two nodes are worse than one, and `doctor` says so.
    let count = if run.site.nodes.len() == 1 { 2 } else { run.random.random_range(1..=2) };
    for _ in 0..count {
        add_node(run).await?;
    }
    disturb(run).await
}

pub(super) async fn add_node(run: &mut Run) -> anyhow::Result<()> {
    let position = run.site.add_node().await?;
    note(format_args!("machine {} joins", run.site.nodes[position].machine.0));
    run.direct_clients()
}

pub(super) async fn shrink(run: &mut Run) -> anyhow::Result<()> {
    let position = run.any_node();
    let id = run.id(position);
    run.must(&format!("node remove {id} --no-wait")).await?;
    run.harm.may_stop_nodes = true;
    disturb(run).await?;
    restart_stopped(run)?;
    if !leave(run, &format!("node remove {id}")).await? {
        run.must(&format!("node remove {id} --force")).await?;
    }
    run.site.retire(position).await?;
    run.direct_clients()
}

/// A command that waits for the cluster needs the nodes that a failed sync has stopped.
pub(super) fn restart_stopped(run: &mut Run) -> anyhow::Result<()> {
    for position in 0..run.site.nodes.len() {
        if let Some(last_words) = run.site.nodes[position].take_ending()? {
            anyhow::ensure!(run.harm.may_stop_nodes, "a node has stopped: {last_words}");
            run.site.start(position)?;
        }
    }
    Ok(())
}

pub(super) async fn drain(run: &mut Run) -> anyhow::Result<()> {
    let position = run.any_node();
    let id = run.id(position);
    run.must(&format!("node drain {id} --no-wait")).await?;
    disturb(run).await?;
    restart_stopped(run)?;
    if run.random.random() {
        leave(run, &format!("node drain {id}")).await?;
    }
    run.must_clumsily(&format!("node drain {id} --undo")).await?;
    Ok(())
}

/// The operator hears from `doctor` that the lost node is to be removed.
pub(super) async fn replace(run: &mut Run) -> anyhow::Result<()> {
    let position = run.any_node();
    let lost = run.site.retire(position).await?;
    note(format_args!("machine {} is lost", lost.machine.0));
    run.pass_time(60).await;
    add_node(run).await?;
    disturb(run).await
}

pub(super) async fn wipe(run: &mut Run) -> anyhow::Result<()> {
    let position = run.any_node();
    let joining = run.site.invite().await?;
    let node = &mut run.site.nodes[position];
    note(format_args!("machine {} gets empty disks", node.machine.0));
    node.lose_power().await?;
    node.joining = joining;
    tool(&format!("cd {}; rm -r *; mkdir -p . {}", node.folder(), node.disks.join(" "))).await?;
    run.site.gone.extend(node.id);
    run.pass_time(60).await;
    run.site.start(position)?;
    disturb(run).await
}

pub(super) async fn unmounted(run: &mut Run) -> anyhow::Result<()> {
    let position = run.any_node();
    let joining = run.site.invite().await?;
    let node = &mut run.site.nodes[position];
    note(format_args!("machine {} starts without its data directory", node.machine.0));
    node.lose_power().await?;
    node.joining = joining;
    let data = node.path("data");
    tool(&format!("mv {data} {data}.unmounted")).await?;
    run.site.start(position)?;
    run.pass_time(90).await;

    note("the data directory is back");
    run.site.nodes[position].take_ending()?;
    run.site.nodes[position].stop().await?;
    tool(&format!("rm -rf {data}; mv {data}.unmounted {data}")).await
}

/// Runs a command that waits until a node has left. Says whether it has, which a lost chunk may prevent.
async fn leave(run: &mut Run, line: &str) -> anyhow::Result<bool> {
    if run.has_lost_data && run.ask(line).await?.errors.contains("no intact copy") {
        return Ok(false);
    }
    run.must_clumsily(line).await?;
    Ok(true)
}
