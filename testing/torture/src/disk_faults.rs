//! Faults of the disks that hold chunks.
//!
//! They follow each other, so one disk at a time is away or full. One that destroys data waits until the
//! last such one has been repaired. Together that is never more than two lost disks.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use onefold_admin::DiskName;
use onefold_files::DiskState;
use onefold_local::retry_for;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use tokio::time::{sleep, timeout};

use crate::cluster::{Cluster, TIMEOUT};
use crate::disks;
use crate::excuses::Cause;
use crate::faults::Injector;
use crate::plan::{Fault, Step};
use crate::replicas::{self, Demand};

/// How long a fault that destroys data holds up the others while it waits; then it is left out.
const REPAIR_WAIT: Duration = Duration::from_secs(25);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// By then the master has had a heartbeat that is newer than what a node just said.
const REPORT_TIME: Duration = Duration::from_secs(2);

/// Files of a disk that are damaged at once.
const DAMAGED_FILES_MAX: usize = 8;

/// A file that is created just when its disk goes leaves no more than its header below the mount point.
const STRAY_BYTES_MAX: u64 = 16 << 10;

/// Does one fault, and ends it.
pub async fn inject(injector: &Injector<'_>, cluster: &Cluster, step: &Step) -> anyhow::Result<()> {
    let mut suspension = None;
    if matches!(step.fault, Fault::DamageDisk | Fault::ReplaceDisk) {
        suspension = Some(injector.suspend().await);
        if !matches!(timeout(REPAIR_WAIT, until_repaired(cluster)).await, Ok(Ok(()))) {
            eprintln!("{} is left out: not every chunk has its replicas yet", step.fault);
            return Ok(());
        }
    }
    let machine = injector.find(step.fault, step.victim, step.detail).await.victim;
    let folders = cluster.machines.chunk_dirs(machine);
    let folder = &folders[(step.detail >> 8) as usize % folders.len()];
    injector.count(step.fault, step.victim);
    // A node with further disks still has room.
    let fills_node = step.fault == Fault::FillDisk && folders.len() == 1;
    let _full = fills_node.then(|| cluster.excuses.begin(Cause::FullDisk));
    let done = match step.fault {
        Fault::PullDisk => pull(folder, step.lasts).await,
        Fault::FillDisk => fill(folder, step.lasts).await,
        Fault::DamageDisk => damage(folder, step.detail).map_err(Into::into),
        Fault::ReplaceDisk => replace(cluster, machine, folder).await,
        fault => unreachable!("{fault} is not done to a disk"),
    };
    drop(suspension);
    done.with_context(|| format!("{} of {}", step.fault, folder.display()))
}

/// Waits until all disks are active and verified, and every chunk has its replicas.
pub async fn until_repaired(cluster: &Cluster) -> anyhow::Result<()> {
    let until_active = async |is_verified: bool| {
        let check = || async {
            sleep(POLL_INTERVAL).await;
            let all = cluster.client.status_details().await?.disks;
            ensure!(all.keys().eq(&cluster.living()), "not every node tells of its disks");
            for disk in all.values().flatten() {
                ensure!(disk.state == DiskState::Active, "{} is {}", disk.path, disk.state.name());
                ensure!(!(is_verified && disk.scrub.runs), "{} is being verified", disk.path);
            }
            Ok(())
        };
        retry_for(TIMEOUT, check).await
    };
    until_active(false).await?;
    let scrub = || async {
        let began = cluster.client.scrub_files().await?;
        ensure!(began.keys().eq(&cluster.living()), "not every node begins a scrub");
        Ok(())
    };
    retry_for(TIMEOUT, scrub).await?;
    until_active(true).await?;
    let healed = || async {
        sleep(REPORT_TIME).await;
        replicas::check(&cluster.client.status().await?, &cluster.living(), Demand::Healed)
    };
    retry_for(TIMEOUT, healed).await.map(drop)
}

fn files_in(folder: &Path) -> io::Result<Vec<PathBuf>> {
    fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect()
}

async fn pull(folder: &Path, lasts: Duration) -> anyhow::Result<()> {
    let away = folder.with_extension("away");
    fs::create_dir_all(&away)?;
    disks::move_mount(folder, &away).await?;
    sleep(lasts).await;
    for path in files_in(folder)? {
        let is_small = path.metadata().map_or(true, |it| it.len() <= STRAY_BYTES_MAX);
        let is_harmless = is_small && !path.ends_with("chunks.format");
        ensure!(is_harmless, "the node wrote {} on the system's disk", path.display());
    }
    disks::move_mount(&away, folder).await
}

async fn fill(folder: &Path, lasts: Duration) -> anyhow::Result<()> {
    let _ballast = disks::fill(folder, 0)?;
    sleep(lasts).await;
    Ok(())
}

/// Flips a bit in each of some replicas.
fn damage(folder: &Path, seed: u64) -> io::Result<()> {
    let (mut paths, mut random) = (files_in(folder)?, SmallRng::seed_from_u64(seed));
    paths.retain(|path| path.extension().is_some_and(|it| it == "chunk"));
    paths.shuffle(&mut random);
    let mut flip = |path| {
        let file = File::options().read(true).write(true).open(path)?;
        let (at, mut byte) = (random.random_range(0..file.metadata()?.len().max(1)), [0]);
        file.read_exact_at(&mut byte, at)?;
        file.write_all_at(&[byte[0] ^ 0x10], at)
    };
    paths.iter().take(DAMAGED_FILES_MAX).try_for_each(|path| match flip(path) {
        // The node has just removed or sealed it.
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::UnexpectedEof) => {
            Ok(())
        }
        flipped => flipped,
    })
}

/// Destroys a disk, and does what an operator would with a new one.
async fn replace(cluster: &Cluster, machine: u64, folder: &Path) -> anyhow::Result<()> {
    let node = cluster.living().into_iter().find(|it| cluster.machine_of(*it) == Some(machine));
    let name = DiskName::new(node.context("it has no node")?, folder.display().to_string());
    disks::remove(folder).await?;
    cluster.client.remove_disk(name.clone(), true).await?;
    disks::create(folder).await?;
    Ok(cluster.client.add_disk(name).await?)
}
