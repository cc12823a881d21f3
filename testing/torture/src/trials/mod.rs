//! Faults that have the cluster to themselves, once in each round, and that bring their own check.
//!
//! The clients of the workloads go on meanwhile, and are judged as always.

mod deaths;
mod full;
pub mod recovery;

use anyhow::{Context, ensure};
use futures::future::try_join_all;
use onefold_local::retry_for;

use crate::cluster::{Cluster, Node, TIMEOUT};
use crate::faults::Injector;
use crate::plan::Fault;
use crate::run::{Round, Run};
use crate::workloads::s3_client::S3Client;
use crate::workloads::{create_bucket, create_s3_key, payload, remove_files};

/// An object that lies in the namespace's record, one in a shared chunk, and one with a whole stripe.
const SAMPLE_BYTES: [usize; 3] = [100, 70_000, 5 << 20];

/// Does one such fault to a cluster that is whole, and mends it.
pub async fn run(
    run: &Run,
    injector: &Injector<'_>,
    fault: Fault,
    round: Round,
) -> anyhow::Result<()> {
    let samples = Samples::write(&run.cluster, format!("{fault}-{}", round.number)).await?;
    match fault {
        Fault::KillTolerated => deaths::run(run, injector, round, &samples).await?,
        Fault::FillAll => full::run(run, &samples).await?,
        _ => unreachable!("{fault} is no trial"),
    }
    if run.report.lock().is_clean() {
        remove_files(&run.cluster, &samples.bucket, "").await?;
    }
    Ok(())
}

/// A new bucket with an object of each kind.
struct Samples {
    bucket: String,
    payloads: [u64; SAMPLE_BYTES.len()],
}

impl Samples {
    async fn write(cluster: &Cluster, bucket: String) -> anyhow::Result<Self> {
        create_s3_key(cluster).await?;
        create_bucket(cluster, &bucket).await?;
        let samples = Self { bucket, payloads: SAMPLE_BYTES.map(payload::fresh) };
        let node = &cluster.members()[0];
        for id in samples.payloads {
            retry_for(TIMEOUT, || samples.put(node, id)).await?;
        }
        Ok(samples)
    }

    /// Writes a payload under its number.
    async fn put(&self, node: &Node, id: u64) -> anyhow::Result<()> {
        S3Client::new(node, &self.bucket).put(&id.to_string(), payload::bytes(id)).await
    }

    /// Fails unless a payload that was written reads back.
    async fn get(&self, node: &Node, id: u64) -> anyhow::Result<()> {
        let length = payload::length(id);
        let read = S3Client::new(node, &self.bucket).get(&id.to_string()).await;
        let read = read.with_context(|| format!("an object of {length} bytes cannot be read"))?;
        ensure!(read == Some(payload::bytes(id)), "an object of {length} bytes is gone or changed");
        Ok(())
    }

    async fn get_all(&self, node: &Node) -> anyhow::Result<()> {
        try_join_all(self.payloads.map(|id| self.get(node, id))).await.map(drop)
    }
}
