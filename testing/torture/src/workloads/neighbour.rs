//! The fault `greedy-neighbour`: another account floods the S3 port of one node. Nothing is promised to that account.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use futures::future::try_join_all;
use onefold_admin::NewAccountKey;
use onefold_local::retry_for;
use onefold_worker::boxed;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::s3_client::{S3Client, S3User};
use super::s3_key;
use crate::cluster::{Cluster, Node, TIMEOUT};
use crate::run::Run;
use crate::system::System;

/// The name of the account, its access key and its bucket.
const NAME: &str = "neighbour";
const LISTERS: usize = 32;
const WRITERS: usize = 64;
const SLOW_UPLOADS: usize = 200;
/// The keys of each writer. It overwrites them, so that the bucket does not grow.
const KEYS_PER_WRITER: usize = 8;
const CONTENT: &[u8] = &[b'n'; 1_000];
/// How long the flood takes to fill the node's queues.
const RISE_TIME: Duration = Duration::from_secs(1);
/// Rest after a request has failed: the node may be down.
const FAILURE_PAUSE: Duration = Duration::from_millis(100);

#[derive(Clone, Copy)]
enum Greed {
    List,
    Put,
    PutSlowly,
}

/// Creates the account and its bucket, with keys to list.
pub async fn prepare(cluster: &Cluster) -> anyhow::Result<()> {
    let key = NewAccountKey { account: NAME.to_owned(), key: s3_key(NAME) };
    let create = || async { Ok(cluster.client.create_account_key(key.clone()).await?) };
    retry_for(TIMEOUT, create).await?;
    let node = &cluster.members()[0];
    retry_for(TIMEOUT, || async { client(node).create_bucket().await }).await?;
    let mut writers = Vec::new();
    for writer in 0..WRITERS {
        writers.push(retry_for(TIMEOUT, move || write_keys(node, writer)));
    }
    try_join_all(writers).await?;
    Ok(())
}

/// Floods the node on the machine `victim` until `lasting` has ended, which begins when the flood has risen.
pub async fn flood(
    run: &Run,
    victim: u64,
    lasting: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    let node = run.cluster.nodes.iter().find(|node| node.id == victim);
    let node = node.with_context(|| format!("there is no machine {victim}"))?;
    let served = Arc::new(AtomicUsize::new(0));
    let mut clients = JoinSet::new();
    for (greed, count) in
        [(Greed::List, LISTERS), (Greed::Put, WRITERS), (Greed::PutSlowly, SLOW_UPLOADS)]
    {
        for number in 0..count {
            clients.spawn(boxed(insist(client(node), greed, number, served.clone())));
        }
    }
    sleep(RISE_TIME).await;
    lasting.await;
    clients.shutdown().await;
    let served = served.load(Ordering::Relaxed);
    run.report.lock().count(System::S3, "requests of a greedy neighbour", served);
    Ok(())
}

/// Makes one request after the other, for as long as it is polled.
async fn insist(mut s3: S3Client, greed: Greed, number: usize, served: Arc<AtomicUsize>) {
    for turn in (0..KEYS_PER_WRITER).cycle() {
        let outcome = match greed {
            Greed::List => s3.list_first_page().await,
            Greed::Put => s3.put(&key_of(number, turn), Bytes::from_static(CONTENT)).await,
            Greed::PutSlowly => s3.put_slowly(&format!("slow/{number}")).await,
        };
        if outcome.is_ok() {
            served.fetch_add(1, Ordering::Relaxed);
        } else {
            sleep(FAILURE_PAUSE).await;
        }
    }
}

async fn write_keys(node: &Node, writer: usize) -> anyhow::Result<()> {
    let mut s3 = client(node);
    for turn in 0..KEYS_PER_WRITER {
        s3.put(&key_of(writer, turn), Bytes::from_static(CONTENT)).await?;
    }
    Ok(())
}

fn key_of(writer: usize, turn: usize) -> String {
    format!("small/{writer}-{turn}")
}

fn client(node: &Node) -> S3Client {
    S3Client::new(node, NAME).of(&S3User { access_key: NAME.to_owned() })
}
