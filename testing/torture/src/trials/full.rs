//! Small objects take the last room on all nodes. The cluster has to go on reading and deleting, and to
//! take writes when there is room again.

use std::time::Duration;

use anyhow::Context;
use futures::future::join_all;
use onefold_local::retry_for;
use tokio::time::Instant;

use super::Samples;
use crate::cluster::{Node, TIMEOUT};
use crate::disks;
use crate::excuses::Cause;
use crate::liveness::OVERTIME;
use crate::plan::Fault;
use crate::run::Run;
use crate::workloads::payload;
use crate::workloads::probe::at_each;
use crate::workloads::s3_client::S3Client;

/// What is left on each node's disk for the objects.
const LEFT_BYTES: u64 = 4 << 20;
/// Such objects lie in the log and the table, which no limit on chunks protects.
const OBJECT_BYTES: usize = 4_000;
const WRITERS: usize = 24;
/// The writers stop after this time even if they are never refused.
const WRITING_TIME_MAX: Duration = Duration::from_secs(90);

pub(super) async fn run(run: &Run, samples: &Samples) -> anyhow::Result<()> {
    let members = run.cluster.members();
    run.report.lock().count_fault(Fault::FillAll);
    let full = run.cluster.excuses.begin(Cause::FullDisk);
    let mut ballast = Vec::new();
    for node in &members {
        ballast.push(disks::fill(&run.cluster.machines.entry(node.id).data_dir, LEFT_BYTES)?);
    }
    let give_up = Instant::now() + WRITING_TIME_MAX;
    let writers = members.iter().cycle().take(WRITERS);
    let written = join_all(writers.map(|node| write_until_refused(samples, node, give_up))).await;
    eprintln!("the full cluster has taken {} small objects", written.concat().len());

    let began = Instant::now();
    let served = at_each(&members, began + run.liveness_bound + OVERTIME, |node| async {
        samples.get_all(node).await
    })
    .await;
    let when = "while all disks are full";
    run.report.lock().judge_wait("a read", served, began.elapsed(), when);

    let began = Instant::now();
    let key = samples.payloads[0].to_string();
    let served = at_each(&members, began + run.liveness_bound + OVERTIME, |node| async {
        S3Client::new(node, &samples.bucket).delete(&key).await
    })
    .await;
    run.report.lock().judge_wait("a deletion", served, began.elapsed(), when);

    drop(ballast);
    drop(full);
    let began = Instant::now();
    let served = at_each(&members, began + run.liveness_bound + OVERTIME, |node| {
        samples.put(node, payload::fresh(OBJECT_BYTES))
    })
    .await;
    run.report.lock().judge_wait(
        "a put",
        served,
        began.elapsed(),
        "after the disks had room again",
    );

    // The last writes that were acknowledged are those that a full disk may have lost.
    for id in written.iter().filter_map(|payloads| payloads.last()) {
        let read = retry_for(TIMEOUT, || samples.get(&members[0], *id)).await;
        read.context("an object that was taken before the disks were full")?;
    }
    Ok(())
}

/// Returns the payloads that were acknowledged.
async fn write_until_refused(samples: &Samples, node: &Node, give_up: Instant) -> Vec<u64> {
    let mut s3 = S3Client::new(node, &samples.bucket);
    let mut written = Vec::new();
    while Instant::now() < give_up {
        let id = payload::fresh(OBJECT_BYTES);
        if s3.put(&id.to_string(), payload::bytes(id)).await.is_err() {
            break;
        }
        written.push(id);
    }
    written
}
