//! Small files, which are overwritten while the leader moves them from their rows into chunks.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use rand::RngExt;

use super::buckets::any_bucket;
use super::faults::disturb;
use crate::advice::heal;
use crate::judges::patiently;
use crate::node::Port;
use crate::run::Run;
use crate::site::Site;

const FILES: u32 = 6;
const FILE_BYTES: usize = 2000;
const ROUNDS: u32 = 4;

const PACKING_TIME_MAX: Duration = Duration::from_mins(2);
const LOOK_PAUSE: Duration = Duration::from_secs(3);

/// Whether files are packed within seconds, into copies that survive as much as their rows.
pub(super) fn is_certain(site: &Site) -> bool {
    site.plan.is_impatient && site.plan.zone_distance.is_none() && site.nodes.len() == 3
}

pub(super) async fn pack(run: &mut Run) -> anyhow::Result<()> {
    let bucket = any_bucket(run);
    run.must(&format!("fs storage /{bucket} copies")).await?;
    for _ in 0..ROUNDS {
        write_files(run, bucket).await?;
        disturb(run).await?;
    }
    run.site.outages.end().await?;
    heal(run).await?;
    if !is_certain(&run.site) {
        return Ok(());
    }

    let packed_before = count_packed(&run.site).await?;
    write_files(run, bucket).await?;
    let give_up = Instant::now() + PACKING_TIME_MAX;
    while count_packed(&run.site).await? == packed_before {
        ensure!(Instant::now() < give_up, "no cold file of /{bucket} is packed");
        tokio::time::sleep(LOOK_PAUSE).await;
    }
    Ok(())
}

/// The pauses are about as long as a file has to be unchanged, so that some writes meet a batch.
async fn write_files(run: &mut Run, bucket: &'static str) -> anyhow::Result<()> {
    for number in 0..FILES {
        let position = run.any_node();
        let node = &run.site.accesses()?[position];
        run.load.write_file(node, bucket, format!("small/{number}"), FILE_BYTES).await;
        tokio::time::sleep(Duration::from_millis(run.random.random_range(0..3000))).await;
    }
    Ok(())
}

/// The files that the nodes have packed since they started.
async fn count_packed(site: &Site) -> anyhow::Result<u64> {
    let mut sum = 0;
    for (node, access) in site.nodes.iter().zip(site.accesses()?) {
        let page = patiently(async || access.read_metrics(node.port(Port::Http)).await).await?;
        let line = page.lines().find(|line| line.starts_with("onefold_files_packed_total"));
        let (_, count) = line.and_then(|line| line.rsplit_once(' ')).context("no such metric")?;
        sum += count.parse::<u64>()?;
    }
    Ok(sum)
}
