//! Two real mounts and a client of S3 on the same files, while callers and mounts are killed.
//!
//! ```text
//! clients    who works and who is killed; `programs` has what callers do
//! kills      waiters that die together, and a mount that dies while it drops pages
//! process    one caller, which runs `caller.c`; `daemon` is one mount
//! exclusive  a third mount, which has a bucket to itself
//! recorder   enters calls and their answers into the `history`, for the `judge`
//! ```

mod clients;
mod daemon;
mod exclusive;
mod history;
mod judge;
mod kills;
mod process;
mod programs;
mod recorder;

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use async_trait::async_trait;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::{join_all, try_join_all};
use onefold_checker::history::Nanos;
use onefold_local::{NodeProcess, retry_for};
use rand::SeedableRng;
use rand::rngs::SmallRng;
use tokio::time::{Instant, sleep, timeout};

use self::clients::{Workplace, keep_killing, keep_using_s3};
use self::daemon::{BUCKET, Daemon, LEASE};
use self::exclusive::ExclusiveMount;
use self::history::History;
use self::kills::{keep_killing_waiters, kill_scanning_mount};
use self::process::Process;
use self::programs::{CREATE, Program, Role};
use self::recorder::{Recorder, SAVED};
use super::s3_client::S3Client;
use super::{
    Callers, System, Workload, create_bucket, create_s3_key, payload, probe, remove_files,
};
use crate::cluster::{Node, TIMEOUT};
use crate::compiler;
use crate::run::{Round, Run};

/// The callers on each mount.
const ROLES: [Role; 7] = [
    Role::Appender,
    Role::Follower,
    Role::Editor,
    Role::Editor,
    Role::Saver,
    Role::Locker,
    Role::Locker,
];

/// In the end, callers work for so long before the cluster stands still, and for as long before all are killed.
const STANDSTILL_DELAY: Duration = Duration::from_secs(2);

/// The mounts of a run.
pub struct Mounts {
    daemons: Vec<Arc<Daemon>>,
    /// Runs as in a container, and only while the cluster stands still.
    contained: Daemon,
    exclusive: Option<ExclusiveMount>,
    caller: PathBuf,
    /// That of the client of S3.
    recorder: Recorder,
    /// Of this round, in the bucket.
    folder: String,
    bound: Duration,
    clients: Callers<()>,
}

impl Mounts {
    pub async fn prepare(run: &Run) -> anyhow::Result<Self> {
        let cluster = &run.cluster;
        create_s3_key(cluster).await?;
        create_bucket(cluster, BUCKET).await?;
        let caller = run.folder.join("caller");
        compiler::compile(process::SOURCE, &caller, &[]).await?;
        let recorder = Recorder {
            history: Arc::default(),
            excuses: cluster.excuses.clone(),
            page_bytes: Process::spawn(&caller)?.call("page-size").await?,
            by: "S3".to_owned(),
        };
        let mut second = cluster.program.clone();
        if let Some(older) = cluster.machines.older_program() {
            second.path = older.to_owned();
        }
        let daemons = vec![
            Arc::new(Daemon::new(cluster.program.clone(), run.folder.join("mount1"))?),
            Arc::new(Daemon::new(second, run.folder.join("mount2"))?),
        ];
        let mut mounts = Self {
            daemons,
            contained: Daemon::new(cluster.program.clone(), run.folder.join("mount4"))?.contained(),
            exclusive: None,
            caller,
            recorder,
            folder: String::new(),
            bound: run.liveness_bound,
            clients: Callers::new(),
        };
        mounts.begin_folder(run, 0).await?;
        try_join_all(mounts.daemons.iter().map(|daemon| daemon.start())).await?;
        let place = mounts.workplaces().swap_remove(0);
        mounts.exclusive = ExclusiveMount::prepare(run, place, mounts.recorder.clone()).await?;
        Ok(mounts)
    }

    async fn begin_folder(&mut self, run: &Run, round: u64) -> anyhow::Result<()> {
        self.folder = format!("round{round}");
        let node = &run.cluster.members()[0];
        // An older mount cannot read what a newer one has encrypted.
        if round > 0 && run.cluster.machines.older_program().is_none() {
            let encrypt =
                || async { S3Client::new(node, BUCKET).set_encryption(round % 2 == 1).await };
            retry_for(TIMEOUT, encrypt).await?;
        }
        if round >= 2 {
            let keep_versions =
                || async { S3Client::new(node, BUCKET).set_versioning(round % 4 >= 2).await };
            retry_for(TIMEOUT, keep_versions).await?;
        }
        let key = format!("{}/{SAVED}", self.folder);
        let put = || async { S3Client::new(node, BUCKET).put(&key, Bytes::new()).await };
        retry_for(TIMEOUT, put).await
    }

    /// One on each mount.
    fn workplaces(&self) -> Vec<Workplace> {
        let mut places = Vec::new();
        for (number, daemon) in (1..).zip(&self.daemons) {
            places.push(Workplace {
                program: self.caller.clone(),
                directory: daemon.directory.join(&self.folder),
                recorder: Recorder { by: format!("mount {number}"), ..self.recorder.clone() },
                kill_timeout: self.bound,
            });
        }
        places
    }

    fn start_callers(&mut self, run: &Run, round: Round) {
        for place in self.workplaces() {
            for role in ROLES {
                self.clients.spawn(run, round, |caller| {
                    place.clone().keep_playing(role, caller).map(|()| Vec::new())
                });
            }
        }
    }

    /// Takes every lock and reads every file through both mounts, and then the logs through S3.
    async fn read_back(&self, run: &Run) -> anyhow::Result<()> {
        let history = &self.recorder.history;
        let counters: Vec<String> = history.lock().counters.keys().cloned().collect();
        let logs: Vec<String> = history.lock().logs.keys().cloned().collect();
        for place in &self.workplaces() {
            let reading = retry_for(self.bound, || read_files(place, &logs));
            let read = timeout(TIMEOUT, reading).await.context("a call hangs");
            if let Err(error) = read.flatten() {
                history.lock().outages.push(format!("{}: {error:#}", place.recorder.by));
                continue;
            }
            let locks = counters.iter().map(|counter| async move {
                let locking = retry_for(TIMEOUT, || read_counter(place, counter));
                let last = timeout(LEASE + self.bound, locking).await.ok().and_then(Result::ok);
                history.lock().counter(counter).last.push(last);
            });
            join_all(locks).await;
        }
        let node = &run.cluster.members()[0];
        for log in &logs {
            let key = format!("{}/{log}", self.folder);
            let get = || async { S3Client::new(node, BUCKET).get(&key).await };
            let content = retry_for(TIMEOUT, get).await?.unwrap_or_default();
            history.lock().log(log).content = content.to_vec();
        }
        Ok(())
    }

    /// Judges what was recorded since the last time, and returns it.
    async fn settle(&self, run: &Run) -> anyhow::Result<History> {
        for daemon in &self.daemons {
            daemon.check_running().await?;
        }
        self.read_back(run).await?;
        if let Some(exclusive) = &self.exclusive {
            exclusive.read_back(run).await?;
        }
        let history = std::mem::take(&mut *self.recorder.history.lock());
        let violations = judge::judge(&history);
        if !violations.is_empty() {
            run.keep(&format!("mounts-{}.json", self.folder), &serde_json::to_vec(&history)?)?;
        }
        let mut report = run.report.lock();
        report.add(System::Mounts, violations);
        for (what, count) in &history.counts {
            report.count(System::Mounts, what, *count);
        }
        Ok(history)
    }
}

async fn read_files(place: &Workplace, logs: &[String]) -> anyhow::Result<()> {
    let recorder = &place.recorder;
    let tables = recorder.history.lock().tables.clone();
    let process = &mut place.enter().await?;
    let mut program = Program { process, recorder, random: &mut SmallRng::seed_from_u64(0) };
    for table in &tables {
        program.read_table(table).await?;
    }
    for log in logs {
        program.follow(log, 1).await?;
    }
    program.read_saved().await
}

async fn read_counter(place: &Workplace, counter: &str) -> anyhow::Result<u64> {
    let process = &mut place.enter().await?;
    let random = &mut SmallRng::seed_from_u64(0);
    Program { process, recorder: &place.recorder, random }.lock_counter(counter).await
}

async fn write_new_file(place: &Workplace) -> anyhow::Result<()> {
    let value = payload::fresh(programs::PAYLOAD_BYTES_MAX);
    let mut process = place.enter().await?;
    process.open(&format!("probe-{value}"), CREATE).await?;
    process.write("write", 0, &payload::bytes(value)).await?;
    process.close().await
}

#[async_trait]
impl Workload for Mounts {
    fn system(&self) -> System {
        System::Mounts
    }

    fn start(&mut self, run: &Run, round: Round) {
        self.start_callers(run, round);
        self.clients.spawn(run, round, |caller| {
            keep_using_s3(self.folder.clone(), self.recorder.clone(), caller).map(|()| Vec::new())
        });
        if let Some(exclusive) = &self.exclusive {
            exclusive.start(&mut self.clients, run, round);
        }
        // The other mount lives through the round, since its death would free a lock that it has leaked.
        let victim = round.number as usize % self.daemons.len();
        let mut places = self.workplaces();
        let place = places.swap_remove(victim);
        self.clients.spawn(run, round, |caller| {
            keep_killing_waiters(places.swap_remove(0), caller).map(|()| Vec::new())
        });
        self.clients.spawn(run, round, |caller| {
            keep_killing(self.daemons[victim].clone(), place, caller).map(|()| Vec::new())
        });
    }

    /// A mount chooses its node itself.
    async fn probe(&self, _: &[Node], deadline: Instant) -> anyhow::Result<()> {
        let places = self.workplaces();
        let probes = places.iter().map(|place| probe::hedged(deadline, || write_new_file(place)));
        try_join_all(probes).await.map(drop)
    }

    async fn judge(&mut self, run: &Run, round: Round, _: &Range<Nanos>) -> anyhow::Result<()> {
        self.clients.finish().await;
        let history = self.settle(run).await?;
        ensure!(history.counts.contains_key("appends"), "no caller has synced an append");
        if run.report.lock().is_clean() {
            remove_files(&run.cluster, BUCKET, &format!("{}/", self.folder)).await?;
        }
        self.begin_folder(run, round.number + 1).await
    }

    /// Kills callers and a mount while no node answers. The faults of a round end too soon to show who waits for one.
    async fn conclude(&mut self, run: &Run) -> anyhow::Result<()> {
        let machines = &run.cluster.machines;
        let places = self.workplaces();
        kill_scanning_mount(&self.daemons[0], &places[0], &places[1]).await?;
        self.contained.start().await?;
        let mut outsider = Process::spawn(&self.caller)?;
        self.start_callers(run, Round { number: 0, seed: run.seed });
        sleep(STANDSTILL_DELAY).await;
        for id in machines.in_use() {
            machines.signal(id, NodeProcess::pause);
        }
        let folder = self.contained.directory.join(&self.folder);
        // It waits for the paused nodes.
        let _ = timeout(STANDSTILL_DELAY, outsider.enter(&folder)).await;
        let killed = self.daemons[0].kill(self.bound).await;
        self.recorder.history.lock().note_kill(killed);
        tokio::join!(self.clients.finish(), places[0].kill(outsider));
        self.contained.abort();
        for id in machines.in_use() {
            machines.signal(id, NodeProcess::resume);
        }
        run.wait_until_whole("after all nodes were paused").await;
        self.daemons[0].start().await?;
        self.settle(run).await.map(drop)
    }
}

/// Otherwise the run's folder could not be removed.
impl Drop for Mounts {
    fn drop(&mut self) {
        for daemon in &self.daemons {
            daemon.abort();
        }
        self.contained.abort();
        if let Some(exclusive) = &self.exclusive {
            exclusive.daemon.abort();
        }
    }
}
