//! Machines that go back to snapshots of their disks.

use std::time::Instant;

use rand::RngExt;
use rustix::process::Signal;

use crate::command::tool;
use crate::run::{Run, note};

/// A snapshot of running machines, as a hypervisor takes it.
struct Snapshot {
    /// The positions of the nodes, each with the folder that was copied.
    folders: Vec<(usize, String)>,
    taken: Instant,
}

impl Snapshot {
    /// Disks for chunks are left out every second time.
    async fn take(run: &mut Run, positions: Vec<usize>) -> anyhow::Result<Self> {
        let is_whole = run.random.random();
        let mut folders = Vec::new();
        for position in positions {
            let node = &run.site.nodes[position];
            folders.push((position, if is_whole { node.folder() } else { node.path("data") }));
            node.signal(Signal::STOP)?;
        }
        let taken = Instant::now();
        for (_, folder) in &folders {
            note(format_args!("{folder} gets a snapshot"));
            tool(&format!("cp -a --sparse=always {folder} {folder}.older")).await?;
        }
        for (position, _) in &folders {
            run.site.nodes[*position].signal(Signal::CONT)?;
        }
        tokio::time::sleep(std::time::Duration::from_secs(2)).await;
        run.pass_time(60).await;
        Ok(Self { folders, taken })
    }

    async fn roll_back(self, run: &mut Run) -> anyhow::Result<()> {
        note("the snapshots are put back");
        run.harm.has_rolled_back = true;
        run.harm.may_stop_nodes = true;
        for (position, _) in &self.folders {
            run.site.nodes[*position].lose_power().await?;
        }
        for (_, folder) in &self.folders {
            tool(&format!("rm -r {folder}; mv {folder}.older {folder}")).await?;
        }
        for (position, _) in self.folders {
            run.site.start(position)?;
        }
        Ok(())
    }
}

/// One machine is a minority of every group, so nothing may be lost.
pub(super) async fn minority(run: &mut Run) -> anyhow::Result<()> {
    let positions = run.any_nodes(1);
    Snapshot::take(run, positions).await?.roll_back(run).await
}

/// The newer machines run on, or are stopped until the others have gone on without them.
pub(super) async fn majority(run: &mut Run) -> anyhow::Result<()> {
    let size = run.site.nodes.len();
    let count = run.random.random_range(size / 2 + 1..size);
    let mut positions = run.any_nodes(size);
    let newer = positions.split_off(count);
    let snapshot = Snapshot::take(run, positions).await?;
    run.allow_loss_since(snapshot.taken);
    run.harm.may_lose_files = true;
    if run.random.random() {
        note("the other machines are stopped");
        for position in newer {
            run.site.nodes[position].kill().await?;
        }
    }
    snapshot.roll_back(run).await?;
    run.pass_time(60).await;
    Ok(())
}

pub(super) async fn all(run: &mut Run) -> anyhow::Result<()> {
    let positions = run.any_nodes(usize::MAX);
    let snapshot = Snapshot::take(run, positions).await?;
    run.allow_loss_since(snapshot.taken);
    snapshot.roll_back(run).await
}
