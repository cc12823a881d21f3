//! A third mount is the only writer of another bucket. S3 has to see all that its callers have closed or synced.

use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use onefold_local::retry_for;
use tokio::process::Command;

use super::clients::{REST_MAX, Workplace, keep_killing};
use super::daemon::Daemon;
use super::programs::Role;
use super::recorder::Recorder;
use crate::cluster::{Node, TIMEOUT};
use crate::run::{Round, Run};
use crate::workloads::s3_client::S3Client;
use crate::workloads::{Caller, Callers, change_bucket_soon, create_bucket};

const BUCKET: &str = "exclusive";
const FOLDER: &str = "builds";
const BUILDERS: usize = 2;

pub struct ExclusiveMount {
    pub daemon: Arc<Daemon>,
    place: Workplace,
    /// That of the client of S3.
    recorder: Recorder,
}

impl ExclusiveMount {
    /// Its callers are like those of another workplace. Nothing if a node runs a release without such mounts.
    pub async fn prepare(
        run: &Run,
        like: Workplace,
        recorder: Recorder,
    ) -> anyhow::Result<Option<Self>> {
        let cluster = &run.cluster;
        let oldest = cluster.machines.older_program().unwrap_or(&cluster.program.path);
        let help = Command::new(oldest).args(["fs", "mount", "--help"]).output().await?;
        if !String::from_utf8_lossy(&help.stdout).contains("--exclusive") {
            return Ok(None);
        }
        create_bucket(cluster, BUCKET).await?;
        let node = &cluster.members()[0];
        retry_for(TIMEOUT, || put(node)).await?;
        let daemon =
            Daemon::new(cluster.program.clone(), run.folder.join("mount3"))?.exclusive(BUCKET);
        daemon.start().await?;
        let place = Workplace {
            directory: daemon.directory.join(FOLDER),
            recorder: Recorder { by: "the exclusive mount".to_owned(), ..recorder.clone() },
            ..like
        };
        Ok(Some(Self { daemon: Arc::new(daemon), place, recorder }))
    }

    pub fn start(&self, clients: &mut Callers<()>, run: &Run, round: Round) {
        for _ in 0..BUILDERS {
            clients.spawn(run, round, |caller| {
                self.place.clone().keep_playing(Role::Builder, caller).map(|()| Vec::new())
            });
        }
        clients.spawn(run, round, |caller| {
            keep_using_s3(self.recorder.clone(), caller).map(|()| Vec::new())
        });
        clients.spawn(run, round, |caller| {
            keep_killing(self.daemon.clone(), self.place.clone(), caller).map(|()| Vec::new())
        });
        change_bucket_soon(run, BUCKET);
    }

    /// Reads every file of the round through S3.
    pub async fn read_back(&self, run: &Run) -> anyhow::Result<()> {
        self.daemon.check_running().await?;
        let files = self.recorder.history.lock().built.clone();
        let node = &run.cluster.members()[0];
        for file in &files {
            retry_for(TIMEOUT, || read(node, file, &self.recorder)).await?;
        }
        Ok(())
    }
}

async fn put(node: &Node) -> anyhow::Result<()> {
    S3Client::new(node, BUCKET).put(&format!("{FOLDER}/put"), Bytes::new()).await
}

async fn read(node: &Node, file: &str, recorder: &Recorder) -> anyhow::Result<()> {
    let called = recorder.now();
    let content = S3Client::new(node, BUCKET).get(&format!("{FOLDER}/{file}")).await?;
    recorder.saw_whole(file, &content.unwrap_or_default(), called);
    Ok(())
}

/// Reads the newest file, and tries to write: that ends the mount's lease if a fault has let it run out.
async fn keep_using_s3(recorder: Recorder, mut caller: Caller) {
    while caller.rest(REST_MAX).await {
        let node = caller.any_node();
        let node = &caller.nodes[node];
        let newest = recorder.history.lock().built.last().cloned();
        if let Some(file) = newest
            && read(node, &file, &recorder).await.is_ok()
        {
            recorder.count("S3 requests");
        }
        match put(node).await {
            Ok(()) => recorder.count("puts between exclusive leases"),
            Err(_) => recorder.count("failed puts beside the exclusive mount"),
        }
    }
}
