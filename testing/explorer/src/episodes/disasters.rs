//! The loss of most machines, after which the survivors go on.

use std::time::{Duration, Instant};

use rand::RngExt;

use super::disks::move_disk;
use super::nodes::add_node;
use crate::advice::until_led;
use crate::command::note;
use crate::node::Node;
use crate::run::Run;

/// A healthy survivor has all that was acknowledged so long before the others were lost.
pub(super) const REPLICATION_LAG_MAX: Duration = Duration::from_secs(3);

/// Loses all machines but `survivors`. Each group has one of them only if it is on all nodes, or nearly all.
async fn lose_all_but(run: &mut Run, survivors: usize) -> anyhow::Result<Vec<Node>> {
    run.allow_loss_since(Instant::now() - REPLICATION_LAG_MAX);
    run.harm.may_lose_files = true;
    let mut lost = Vec::new();
    while run.site.nodes.len() > survivors {
        let position = run.any_node();
        lost.push(run.site.retire(position).await?);
    }
    note(format_args!("only {} is left", run.site.addresses()));
    run.direct_clients()?;
    Ok(lost)
}

/// The keyspace with three replicas keeps one, since only two machines are lost.
pub(super) async fn lose_majority(run: &mut Run) -> anyhow::Result<()> {
    let survivors = run.site.nodes.len() - 2;
    let lost = lose_all_but(run, survivors).await?;
    until_led(run).await?;
    rebuild(run, &lost).await
}

pub(super) async fn force(run: &mut Run) -> anyhow::Result<()> {
    let lost = lose_all_but(run, 1).await?;
    run.site.nodes[0].stop().await?;
    note("it is started with --force-new-cluster");
    run.site.start_with(0, "--force-new-cluster")?;
    if run.random.random_ratio(1, 3) {
        run.pass_time(6).await;
        note("it loses power");
        run.site.nodes[0].lose_power().await?;
        run.site.start_with(0, "--force-new-cluster")?;
    }
    run.site.until_ready(0).await?;
    run.site.gone.clear();
    run.direct_clients()?;
    rebuild(run, &lost).await
}

/// Takes over the disks of the lost machines every second time, after which no file may be lost, and adds nodes.
async fn rebuild(run: &mut Run, lost: &[Node]) -> anyhow::Result<()> {
    if run.random.random() {
        for folder in lost.iter().flat_map(Node::chunk_folders) {
            move_disk(run, &folder).await?;
        }
        run.harm.may_lose_files = false;
    }
    for _ in lost {
        add_node(run).await?;
    }
    Ok(())
}
