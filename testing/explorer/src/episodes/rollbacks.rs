//! Machines that go back to snapshots of their disks.

use std::time::{Duration, Instant};

use rand::RngExt;
use rustix::process::Signal;

use super::disasters::REPLICATION_LAG_MAX;
use crate::command::{note, tool};
use crate::run::Run;

/// A snapshot of running machines, as a hypervisor takes it.
pub(super) struct Snapshot {
    /// The positions of the nodes, each with the folder that was copied.
    folders: Vec<(usize, String)>,
    pub(super) taken: Instant,
}

impl Snapshot {
    /// Disks for chunks are left out every second time.
    pub(super) async fn take(run: &mut Run, positions: Vec<usize>) -> anyhow::Result<Self> {
        let is_whole = run.random.random();
        Self::take_of(run, positions, is_whole).await
    }

    async fn take_of(run: &mut Run, positions: Vec<usize>, is_whole: bool) -> anyhow::Result<Self> {
        let mut folders = Vec::new();
        for position in positions {
            let node = &run.site.nodes[position];
            folders.push((position, if is_whole { node.folder() } else { node.path("data") }));
            node.signal(Signal::STOP)?;
        }
        let taken = Instant::now();
        for (_, folder) in &folders {
            note(format_args!("{folder} gets a snapshot"));
            copy(folder, &format!("{folder}.older")).await?;
        }
        for (position, _) in &folders {
            run.site.nodes[*position].signal(Signal::CONT)?;
        }
        if run.random.random_ratio(2, 3) {
            restart_all(run).await?;
        }
        tokio::time::sleep(Duration::from_secs(2)).await;
        run.pass_time(60).await;
        Ok(Self { folders, taken })
    }

    pub(super) async fn power_off(&self, run: &mut Run) -> anyhow::Result<()> {
        for (position, _) in &self.folders {
            run.site.nodes[*position].lose_power().await?;
        }
        Ok(())
    }

    pub(super) async fn roll_back(self, run: &mut Run) -> anyhow::Result<()> {
        note("the snapshots are put back");
        run.harm.has_rolled_back = true;
        run.harm.may_stop_nodes = true;
        self.power_off(run).await?;
        for (_, folder) in &self.folders {
            tool(&format!("rm -r {folder}; mv {folder}.older {folder}")).await?;
        }
        for (position, _) in self.folders {
            run.site.start(position)?;
        }
        Ok(())
    }
}

/// Copies a folder in the order of its names. By itself `cp` goes by inodes, which differ between the runs of a seed.
async fn copy(from: &str, to: &str) -> anyhow::Result<()> {
    tool(&format!("mkdir {to}; chmod --reference={from} {to}")).await?;
    let leaves = "find . -mindepth 1 ! -type d -o -empty | sort";
    tool(&format!("cd {from}; {leaves} | xargs -r cp -a --parents --sparse=always -t {to}")).await
}

/// A restart begins new terms and new chunks, which a rollback then has the cluster give out a second time.
async fn restart_all(run: &mut Run) -> anyhow::Result<()> {
    note("all nodes are restarted");
    for position in 0..run.site.nodes.len() {
        run.site.nodes[position].kill().await?;
        run.site.start(position)?;
    }
    for position in 0..run.site.nodes.len() {
        run.site.until_ready(position).await?;
    }
    Ok(())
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
    // A larger cluster has groups that the newer machines lack.
    if size == 3 {
        run.harm.witnessed_until = Some(snapshot.taken.max(Instant::now() - REPLICATION_LAG_MAX));
    }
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

/// A start from older data directories spares the newer chunks, so the newer directories bring everything back.
pub(super) async fn back_and_forward(run: &mut Run) -> anyhow::Result<()> {
    let positions = run.any_nodes(usize::MAX);
    let snapshot = Snapshot::take_of(run, positions, false).await?;
    run.pause_clients().await;
    snapshot.power_off(run).await?;
    note("the data directories are older ones, but for their chunks");
    exchange_metadata(run, &snapshot).await?;
    let seconds = run.random.random_range(0..120);
    tokio::time::sleep(Duration::from_secs(seconds)).await;
    snapshot.power_off(run).await?;
    note("the newer ones are put back");
    // If the newer directories have no write that the older ones lack, these went on rightly, and are rolled back now.
    // No client has written to them, so nothing may be lost.
    run.harm.has_rolled_back = true;
    exchange_metadata(run, &snapshot).await?;
    for (_, folder) in &snapshot.folders {
        tool(&format!("rm -r {folder}.older")).await?;
    }
    run.direct_clients()
}

/// Starts each node on the other one of its two data directories. Its chunks stay as they are.
async fn exchange_metadata(run: &mut Run, snapshot: &Snapshot) -> anyhow::Result<()> {
    for (position, folder) in &snapshot.folders {
        let other = format!("{folder}.older");
        tool(&format!(
            "rm -rf {other}/chunks; [ ! -e {folder}/chunks ] || mv {folder}/chunks {other}"
        ))
        .await?;
        tool(&format!("mv {folder} {folder}.swap; mv {other} {folder}; mv {folder}.swap {other}"))
            .await?;
        run.site.start(*position)?;
    }
    Ok(())
}
