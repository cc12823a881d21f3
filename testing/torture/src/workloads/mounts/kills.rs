//! Kills at moments that those of single callers seldom hit.

use std::time::Duration;

use futures::future::{join_all, try_join_all};
use rand::RngExt;
use rustix::fs::OFlags;
use tokio::time::{sleep, timeout};

use super::clients::{REST_MAX, Workplace, kill_and_mount_again};
use super::daemon::Daemon;
use super::process::Process;
use super::programs::CREATE;
use crate::cluster::TIMEOUT;
use crate::workloads::Caller;

/// The processes that want one lock, and how long they live.
const WAITERS: usize = 5;
const WAITER_LIFE_MAX: Duration = Duration::from_millis(700);

/// The file that one mount changes while the callers of another read all of it.
const SCANNED: &str = "scanned";
const SCANNED_MIB: usize = 8;
const SCANNERS: usize = 3;
const SCANNING_MOUNT_KILLS: usize = 12;
const SCANNING_MOUNT_LIFE: Duration = Duration::from_secs(1);

/// Kills the holder of a lock together with all who wait for it. None of them may win it afterwards.
pub async fn keep_killing_waiters(place: Workplace, mut caller: Caller) {
    while caller.rest(REST_MAX).await {
        let entering = try_join_all((0..WAITERS).map(|_| place.enter()));
        let Some(Ok(mut processes)) = caller.stop.run_until_cancelled(entering).await else {
            continue;
        };
        let counter = &place.recorder.current("flock-of-waiters");
        place.recorder.history.lock().counter(counter);
        let locks = processes.iter_mut().map(|process| async move {
            process.open(counter, CREATE).await?;
            process.set_lock("flock", true).await
        });
        // Only what they leave behind is judged.
        let _ = timeout(WAITER_LIFE_MAX.mul_f64(caller.random.random()), join_all(locks)).await;
        join_all(processes.into_iter().map(|process| place.kill(process))).await;
        place.recorder.count("holders killed with their waiters");
    }
}

/// Kills a mount again and again while it has the kernel drop pages for which its own callers wait.
pub async fn kill_scanning_mount(
    daemon: &Daemon,
    scanning: &Workplace,
    writing: &Workplace,
) -> anyhow::Result<()> {
    let mut writer = timeout(TIMEOUT, create_scanned(writing)).await??;
    let kills = async {
        for _ in 0..SCANNING_MOUNT_KILLS {
            let entering = try_join_all((0..SCANNERS).map(|_| scanning.enter()));
            let mut scanners = timeout(TIMEOUT, entering).await??;
            let kill = async {
                sleep(SCANNING_MOUNT_LIFE).await;
                kill_and_mount_again(daemon, scanning).await;
            };
            beside(join_all(scanners.iter_mut().map(keep_scanning)), kill).await;
            join_all(scanners.into_iter().map(|process| scanning.kill(process))).await;
        }
        Ok(())
    };
    let killed = beside(keep_changing(&mut writer), kills).await;
    writing.kill(writer).await;
    killed
}

/// Runs `work` to its end, and `load` for at most as long.
async fn beside<T>(load: impl Future, work: impl Future<Output = T>) -> T {
    tokio::pin!(work);
    tokio::select! {
        outcome = &mut work => return outcome,
        _ = load => {}
    }
    work.await
}

async fn create_scanned(place: &Workplace) -> anyhow::Result<Process> {
    let mut process = place.enter().await?;
    process.open(SCANNED, CREATE).await?;
    for _ in 0..SCANNED_MIB {
        process.write("write", 0, &vec![1; 1 << 20]).await?;
    }
    process.call("fsync").await?;
    Ok(process)
}

async fn keep_changing(process: &mut Process) -> anyhow::Result<()> {
    loop {
        process.write("pwrite", 1 << 20, b"changed").await?;
        process.call("fsync").await?;
    }
}

async fn keep_scanning(process: &mut Process) -> anyhow::Result<()> {
    loop {
        process.open(SCANNED, OFlags::RDONLY).await?;
        process.call("scan").await?;
        process.close().await?;
    }
}
