//! The machines of one scenario, and the judge of what they answer.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use futures::future::join_all;
use onefold_client::Client;
use onefold_local::{NodeEntry, NodeProcess, S3_ACCESS_KEY, S3_SECRET_KEY, retry_for};
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

use super::NOTICE_TIME;
use crate::cluster::{Node, TIMEOUT};
use crate::program::Program;
use crate::run::Run;
use crate::workloads::s3_client::S3Client;
use crate::workloads::{SITES, payload};

/// A scene has three members, and a spare machine for a standby or a restore.
pub const MACHINES: usize = 4;

pub(super) const BUCKET: &str = "scene";

/// One node, whose folder holds its data directory and its disk for chunks.
pub(super) struct Machine {
    pub(super) folder: PathBuf,
    pub(super) entry: NodeEntry,
    pub(super) program: Program,
    node: Node,
    pub(super) founders: String,
    process: Mutex<Option<NodeProcess>>,
}

impl Machine {
    fn new(run: &Run, scene: &Path, place: usize) -> anyhow::Result<Self> {
        let id = (run.cluster.nodes.len() + SITES + place + 1) as u64;
        let folder = scene.join(format!("machine-{id}"));
        std::fs::create_dir_all(&folder)?;
        let entry = NodeEntry::new(&folder, id, Some(run.base_port))?;
        let endpoints = vec![entry.peer.clone()];
        let node = Node::new(&entry, &Client::new(endpoints.clone())?, None)?;
        let program = Program { endpoints, login: None, ..run.cluster.program.clone() };
        let founders = entry.peer.clone();
        Ok(Self { folder, entry, program, node, founders, process: Mutex::default() })
    }

    pub(super) fn disk(&self) -> PathBuf {
        self.folder.join("disk")
    }

    pub(super) fn start(&self) -> anyhow::Result<()> {
        let mut command = NodeProcess::command(&self.program.path, &self.entry);
        // Without an undelete period, nothing is saved merely because the scenario is short.
        command.args(["--undelete-hours=0", "--join", &self.founders]);
        command.arg(format!("--s3-key={S3_ACCESS_KEY}:{S3_SECRET_KEY}"));
        command.arg("--chunk-dir").arg(self.disk());
        command.env("XDG_CONFIG_HOME", &self.program.config_home).kill_on_drop(true);
        *self.process.lock() = Some(NodeProcess::spawn(command, &self.entry)?);
        Ok(())
    }

    pub(super) async fn create_bucket(&self, name: &str) -> anyhow::Result<()> {
        let create = || async { S3Client::new(&self.node, name).create_bucket().await };
        retry_for(TIMEOUT, create).await?;
        Ok(())
    }

    /// Sends a signal to its process, if it has one.
    pub(super) fn signal(&self, send: fn(&NodeProcess)) {
        if let Some(process) = &*self.process.lock() {
            send(process);
        }
    }

    /// The last words of its process, if that has ended by itself.
    pub(super) fn last_words(&self) -> Option<String> {
        self.process.lock().as_mut()?.ended()
    }

    /// Fails unless it gives back all these objects, and `fs unavailable` names none.
    pub(super) async fn expect_all(&self, objects: &[u64]) -> anyhow::Result<()> {
        self.expect_unreadable(objects, &[]).await
    }

    /// Fails unless exactly the `lost` ones among the objects cannot be read, `fs unavailable` names exactly those,
    /// and `doctor` fails for them.
    pub(super) async fn expect_unreadable(
        &self,
        objects: &[u64],
        lost: &[u64],
    ) -> anyhow::Result<()> {
        let expected = BTreeSet::from_iter(lost.iter().map(|id| format!("/{BUCKET}/{id}")));
        // The inner error is a wrong answer, which no later one makes up for.
        let attempt = || async {
            let unreadable = match self.unreadable(objects).await {
                Ok(unreadable) => unreadable,
                Err(wrong) => return Ok(Err(wrong)),
            };
            ensure!(unreadable == expected, "{unreadable:?} cannot be read, not {expected:?}");
            let listed = self.program.attempt(&["fs", "unavailable"]).await?;
            let mut named = BTreeSet::from_iter(objects.iter().map(|id| format!("/{BUCKET}/{id}")));
            named.retain(|path| listed.printed.contains(path));
            ensure!(named == expected, "`fs unavailable` names {named:?}, not {expected:?}");
            ensure!(listed.has_succeeded == lost.is_empty(), "`fs unavailable`: {}", listed.said);
            if !lost.is_empty() {
                let doctor = self.program.attempt(&["doctor"]).await?;
                ensure!(!doctor.has_succeeded, "`doctor` passes beside {expected:?}");
            }
            Ok(Ok(()))
        };
        retry_for(NOTICE_TIME, attempt).await?
    }

    /// The paths of the objects whose reads fail. It is an error if one is denied to exist, or has other bytes.
    pub(super) async fn unreadable(&self, objects: &[u64]) -> anyhow::Result<BTreeSet<String>> {
        let get =
            |id: u64| async move { S3Client::new(&self.node, BUCKET).get(&id.to_string()).await };
        let answers = join_all(Vec::from_iter(objects.iter().copied().map(get))).await;
        let mut unreadable = BTreeSet::new();
        for (id, answer) in objects.iter().zip(answers) {
            match answer {
                Ok(Some(bytes)) => ensure!(bytes == payload::bytes(*id), "{id} has other bytes"),
                Ok(None) => bail!("the acknowledged object {id} is said not to exist"),
                Err(_) => drop(unreadable.insert(format!("/{BUCKET}/{id}"))),
            }
        }
        Ok(unreadable)
    }

    /// Waits until `doctor` fails with these words.
    pub(super) async fn expect_finding(&self, words: &str) -> anyhow::Result<()> {
        let attempt = || async {
            let doctor = self.program.attempt(&["doctor"]).await?;
            let is_found = !doctor.has_succeeded && doctor.printed.contains(words);
            ensure!(is_found, "`doctor` does not fail with {words:?}");
            Ok(())
        };
        retry_for(NOTICE_TIME, attempt).await
    }
}

/// Starts these machines, and waits until they are ready.
pub(super) async fn start(machines: &[Machine]) -> anyhow::Result<()> {
    for machine in machines {
        machine.start()?;
    }
    for machine in machines {
        let ready = retry_for(TIMEOUT, || machine.node.check("/readyz")).await;
        ready.with_context(|| {
            machine.last_words().unwrap_or_else(|| "a node is not ready".into())
        })?;
    }
    Ok(())
}

pub(super) async fn kill(machines: &[Machine]) {
    let processes =
        Vec::from_iter(machines.iter().filter_map(|machine| machine.process.lock().take()));
    join_all(processes.into_iter().map(NodeProcess::kill)).await;
}

/// A cluster with a bucket, and a machine that does not run yet.
pub(super) struct Scene {
    pub(super) folder: PathBuf,
    /// The members, in an order that the seed has chosen.
    pub(super) members: Vec<Machine>,
    pub(super) spare: Machine,
    pub(super) random: SmallRng,
}

impl Scene {
    pub(super) async fn form(run: &Run, folder: &Path, seed: u64) -> anyhow::Result<Self> {
        let spare = Machine::new(run, folder, 0)?;
        let members = (1..MACHINES).map(|place| Machine::new(run, folder, place));
        let mut members = members.collect::<anyhow::Result<Vec<_>>>()?;
        let founders = Vec::from_iter(members.iter().map(|member| &*member.entry.peer)).join(",");
        for member in &mut members {
            member.founders.clone_from(&founders);
        }
        let mut random = SmallRng::seed_from_u64(seed);
        members.shuffle(&mut random);
        start(&members).await?;
        members[0].create_bucket(BUCKET).await?;
        Ok(Self { folder: folder.to_owned(), members, spare, random })
    }

    /// Writes two objects through each of the first so many members. Each object has a block of its chunk to itself.
    pub(super) async fn write(&mut self, members: usize) -> anyhow::Result<Vec<u64>> {
        let mut written = Vec::new();
        for member in self.members[..members].iter().cycle().take(2 * members) {
            let id = payload::fresh(self.random.random_range(200_000..600_000));
            let put = || async {
                S3Client::new(&member.node, BUCKET).put(&id.to_string(), payload::bytes(id)).await
            };
            retry_for(TIMEOUT, put).await?;
            written.push(id);
        }
        Ok(written)
    }

    pub(super) async fn start_spare(&self) -> anyhow::Result<()> {
        start(std::slice::from_ref(&self.spare)).await
    }

    /// The target for the scene's backups.
    pub(super) fn backups(&self) -> String {
        self.folder.join("backups").display().to_string()
    }

    pub(super) async fn end(mut self) {
        self.members.push(self.spare);
        kill(&self.members).await;
    }
}
