//! As many nodes die at once as the cluster says that a bucket survives.

use anyhow::Context;
use onefold_local::retry_for;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom;
use tokio::time::Instant;

use super::{SAMPLE_BYTES, Samples};
use crate::cluster::{Cluster, TIMEOUT};
use crate::faults::Injector;
use crate::liveness::OVERTIME;
use crate::plan::Fault;
use crate::run::{Round, Run};
use crate::workloads::payload;
use crate::workloads::probe::at_each;

/// Kills holders of the bucket's metadata, and then any nodes. Each time the bucket has to be read and
/// written at every other node.
pub(super) async fn run(
    run: &Run,
    injector: &Injector<'_>,
    round: Round,
    samples: &Samples,
) -> anyhow::Result<()> {
    let cluster = &run.cluster;
    let bucket = &samples.bucket;
    let mut random = SmallRng::seed_from_u64(round.seed);
    for is_aimed in [true, false] {
        let claim = || async { Ok(cluster.client.storage(bucket).await??.tolerance.nodes) };
        let tolerated = retry_for(TIMEOUT, claim).await? as usize;
        if tolerated == 0 {
            eprintln!("{} is left out: {bucket} claims to survive no death", Fault::KillTolerated);
            return Ok(());
        }
        let mut victims = cluster.members();
        victims.shuffle(&mut random);
        if is_aimed {
            let holders = retry_for(TIMEOUT, || holders(cluster, bucket)).await?;
            victims.sort_by_key(|node| !holders.contains(&node.id));
        }
        let survivors = victims.split_off(tolerated.min(victims.len() - 1));
        let dead: Vec<u64> = victims.iter().map(|node| node.id).collect();

        run.report.lock().count_fault(Fault::KillTolerated);
        injector.take_down(Fault::KillTolerated, &dead, None).await?;
        let began = Instant::now();
        let served = at_each(&survivors, began + run.liveness_bound + OVERTIME, |node| async {
            samples.put(node, payload::fresh(SAMPLE_BYTES[1])).await.context("a put")?;
            samples.get_all(node).await
        })
        .await;
        let waited = began.elapsed();
        let when =
            format!("with the nodes {dead:?} dead, where {tolerated} are said to be survived");
        eprintln!("waited {when}: {waited:.1?}");
        run.report.lock().judge_wait(bucket, served, waited, &when);
        cluster.machines.start(&dead)?;
        if !run.wait_until_whole(&format!("after the nodes {dead:?} came back")).await {
            break;
        }
    }
    Ok(())
}

/// The machines that hold the namespace group of a bucket.
async fn holders(cluster: &Cluster, bucket: &str) -> anyhow::Result<Vec<u64>> {
    let groups = cluster.client.namespace_groups().await??;
    let group =
        groups.iter().find(|group| group.buckets.iter().any(|placed| placed.name == bucket));
    let group = group.with_context(|| format!("no namespace group has {bucket}"))?;
    Ok(group.nodes.iter().filter_map(|node| cluster.machine_of(*node)).collect())
}
