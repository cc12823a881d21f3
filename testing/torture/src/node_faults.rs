//! Faults that leave a node running on a machine that is not well: it is slow, or its disk is slow,
//! full, failing or not mounted.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use onefold_checker::Guarantee;
use onefold_local::{NodeProcess, retry_for};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::disks::{self, InodeBallast};
use crate::excuses::Cause;
use crate::faults::{Hit, pick};
use crate::machines::{Ending, Machines};
use crate::plan::Fault;
use crate::replicas::{self, Demand};
use crate::run::Run;

/// A slow node runs for a hundredth of the time.
const SLOW_RUN: Duration = Duration::from_millis(2);
const SLOW_PAUSE: Duration = Duration::from_millis(198);

/// What a slow disk adds to each read, write and sync, in milliseconds.
const DISK_DELAYS_MS: [u64; 3] = [20, 100, 500];

/// How long a node without its data is given to find its place in the cluster.
const UNMOUNTED_TIME: Duration = Duration::from_secs(10);

/// How long it may take until a node has its votes and replicas again.
const RETURN_TIME_MAX: Duration = Duration::from_secs(120);

/// Does a fault to the victim, and mends it when `lasting` has ended.
pub async fn inject(
    run: &Run,
    fault: Fault,
    hit: &Hit,
    lasting: impl AsyncFnOnce(&Hit),
) -> anyhow::Result<()> {
    let machines = &run.cluster.machines;
    let lasting = lasting(hit);
    let began = run.cluster.now();
    let _full = fault.fills_data_dirs().then(|| run.cluster.excuses.begin(Cause::FullDisk));
    let done = match fault {
        Fault::SlowNode => {
            slow_node(machines, hit.victim, lasting).await;
            Ok(())
        }
        Fault::SlowDisk => slow_disk(machines, hit, lasting).await,
        Fault::FillNode => fill(&machines.entry(hit.victim).data_dir, lasting).await,
        Fault::FillInodes => fill_inodes(&machines.entry(hit.victim).data_dir, lasting).await,
        Fault::FailSync => fail_syncs(run, hit, lasting).await,
        Fault::BootUnmounted => boot_unmounted(run, hit.victim, lasting).await,
        _ => unreachable!("{fault} is not done to a machine"),
    };
    if fault.may_take_both_memories() {
        run.pair_losses.lock().push(began..run.cluster.now());
    }
    done.with_context(|| format!("{fault} of node {}", hit.victim))
}

async fn slow_node(machines: &Machines, id: u64, lasting: impl Future<Output = ()>) {
    let throttling = async {
        loop {
            machines.signal(id, NodeProcess::pause);
            sleep(SLOW_PAUSE).await;
            machines.signal(id, NodeProcess::resume);
            sleep(SLOW_RUN).await;
        }
    };
    tokio::select! {
        () = throttling => {}
        () = lasting => {}
    }
    machines.signal(id, NodeProcess::resume);
}

async fn slow_disk(
    machines: &Machines,
    hit: &Hit,
    lasting: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    let mut folders = machines.chunk_dirs(hit.victim);
    folders.push(machines.entry(hit.victim).data_dir.clone());
    let folder = &folders[(hit.detail >> 8) as usize % folders.len()];
    let delay = Duration::from_millis(pick(&DISK_DELAYS_MS, hit.detail >> 16));
    let controls = machines.controls(hit.victim)?;
    controls.slow_down(folder, delay)?;
    lasting.await;
    controls.slow_down(folder, Duration::ZERO)
}

async fn fill(data_dir: &Path, lasting: impl Future<Output = ()>) -> anyhow::Result<()> {
    let _ballast = disks::fill(data_dir, 0)?;
    lasting.await;
    Ok(())
}

async fn fill_inodes(data_dir: &Path, lasting: impl Future<Output = ()>) -> anyhow::Result<()> {
    let data_dir = data_dir.to_owned();
    let ballast = spawn_blocking(move || InodeBallast::take(&data_dir)).await??;
    lasting.await;
    spawn_blocking(move || ballast.release()).await?
}

/// A node whose log could not be synced has to stop: the kernel may have dropped the pages, and a second
/// sync would succeed without them. So the syncs work again before the node is expected to be gone.
async fn fail_syncs(run: &Run, hit: &Hit, lasting: impl Future<Output = ()>) -> anyhow::Result<()> {
    let id = hit.victim;
    let machines = &run.cluster.machines;
    let controls = machines.controls(id)?;
    let failed_before = controls.failed_log_syncs()?;
    let usual = machines.allow_ending(id, Ending::Anyhow);
    controls.fail_syncs(true)?;
    lasting.await;
    controls.fail_syncs(false)?;
    if controls.failed_log_syncs()? > failed_before {
        let has_ended = || async {
            ensure!(!machines.is_running(id), "node {id} goes on after a sync of its log failed");
            Ok(())
        };
        if let Err(error) = retry_for(run.stop_timeout(), has_ended).await {
            run.report.lock().add_violation(Guarantee::Durable, error.to_string());
        }
    }
    // A node that goes on has given up the disk of its chunks.
    machines.kill(&[id]).await;
    // The pages that were not written are still in the cache, unless the disk is mounted anew.
    if Fault::cut_power(&run.faults) && (hit.detail >> 8).is_multiple_of(2) {
        machines.cut_power(&[id]).await?;
    }
    machines.allow_ending(id, usual);
    machines.start(&[id])
}

/// Without its data the node may do anything but harm. With it, it has to be the member that it was.
async fn boot_unmounted(
    run: &Run,
    id: u64,
    lasting: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    let machines = &run.cluster.machines;
    let usual = machines.allow_ending(id, Ending::Anyhow);
    machines.kill(&[id]).await;
    machines.hide_data_dir(id).await?;
    machines.start(&[id])?;
    tokio::join!(lasting, sleep(UNMOUNTED_TIME));
    machines.kill(&[id]).await;
    machines.return_data_dir(id).await?;
    machines.allow_ending(id, usual);
    machines.start(&[id])?;
    // The node that stood in for it may have got its votes, which are missing until it has them back.
    let cluster = &run.cluster;
    let healed = || async {
        replicas::check(&cluster.client.status().await?, &cluster.living(), Demand::Healed)
    };
    retry_for(RETURN_TIME_MAX, healed).await.map(drop)
}
