//! Backups that are made under faults. One may fail, but one that says that it is made has to verify, and
//! to hold the cluster as it was at one moment after it began.

use std::ops::Range;
use std::time::Duration;

use anyhow::Context;
use async_trait::async_trait;
use onefold_admin::Mode;
use onefold_checker::Guarantee;
use onefold_checker::history::Nanos;
use onefold_files::FilesError;
use onefold_local::retry_for;
use tokio::time::Instant;

use super::sequence::Sequence;
use super::site::{Purpose, Site};
use super::{Callers, System, Workload, remove_files};
use crate::cluster::{Cluster, Node, TIMEOUT};
use crate::findings::Findings;
use crate::program::Program;
use crate::run::{Round, Run};

/// Of the bucket and the keyspace that are compared.
const NAME: &str = "backed-up";
const REST_MAX: Duration = Duration::from_secs(15);
/// How many of a round's backups are restored, beside the one that is made after its faults.
const RESTORED_MAX: usize = 2;

/// A backup that was made.
struct Made {
    name: String,
    /// The steps that were acknowledged before it began.
    steps_before: u64,
    began: Nanos,
}

/// The folder of backups, and who writes there.
#[derive(Clone)]
struct Target {
    program: Program,
    folder: String,
}

/// The backups of a run.
pub struct Backups {
    target: Target,
    sequence: Sequence,
    callers: Callers<Made>,
}

impl Backups {
    pub async fn prepare(run: &Run) -> anyhow::Result<Self> {
        Sequence::prepare(&run.cluster, NAME).await?;
        let folder = run.folder.join("backups").display().to_string();
        let target = Target { program: run.cluster.program.clone(), folder };
        Ok(Self { target, sequence: Sequence::new(NAME, 0), callers: Callers::new() })
    }

    /// Restores the bucket and the keyspace under another name, and compares them.
    async fn check(&self, cluster: &Cluster, made: &Made, copy: &str) -> anyhow::Result<()> {
        let Target { program, folder } = &self.target;
        for what in [format!("--path=/{NAME}"), format!("--keyspace={NAME}")] {
            let words = ["backup", "restore", folder, "--backup", &made.name, &what, "--to", copy];
            retry_for(TIMEOUT, || program.run(&words)).await?;
        }
        let node = &cluster.members()[0];
        let held = retry_for(TIMEOUT, || self.sequence.list(node, copy)).await?;
        held.check(made.steps_before)?;
        retry_for(TIMEOUT, || self.sequence.compare(node, copy, &held.objects)).await
    }

    /// Judges the WASI services of a backup, if there are any. Services are restored only into an empty cluster.
    async fn check_services(&self, run: &Run, made: &Made) -> anyhow::Result<()> {
        let journals = run.journals.lock().clone();
        if journals.is_empty() {
            return Ok(());
        }
        let (site, node) = Site::start(run, Purpose::Restore).await?;
        site.program
            .run(&["backup", "restore", &self.target.folder, "--backup", &made.name])
            .await?;
        for journal in journals {
            // Of mode pair a backup has some snapshot, in which memory and file still have to agree.
            let moment = if journal.mode == Mode::Durable { made.began } else { 0 };
            journal.check_copy(&node, moment).await?;
            run.report.lock().count(System::Backups, "services compared", 1);
        }
        site.remove().await
    }
}

impl Target {
    async fn back_up(&self, sequence: &Sequence, began: Nanos) -> anyhow::Result<Made> {
        let steps_before = sequence.acknowledged();
        let printed = self.program.run(&["backup", "create", &self.folder]).await?;
        let name = printed["name"].as_str().context("the backup has no name")?.to_owned();
        Ok(Made { name, steps_before, began })
    }
}

#[async_trait]
impl Workload for Backups {
    fn system(&self) -> System {
        System::Backups
    }

    fn start(&mut self, run: &Run, round: Round) {
        self.sequence = Sequence::new(NAME, round.number);
        let sequence = self.sequence.clone();
        self.callers.spawn(run, round, |caller| async {
            sequence.write(caller).await;
            Vec::new()
        });
        let sequence = self.sequence.clone();
        let target = self.target.clone();
        self.callers.spawn(run, round, |mut caller| async move {
            let mut made = Vec::new();
            while caller.rest(REST_MAX).await {
                made.extend(target.back_up(&sequence, caller.now()).await.ok());
            }
            made
        });
    }

    /// A backup takes as long as there is data, so it has no bound. The judge asks for one.
    async fn probe(&self, _: &[Node], _: Instant) -> anyhow::Result<()> {
        Ok(())
    }

    async fn judge(&mut self, run: &Run, round: Round, _: &Range<Nanos>) -> anyhow::Result<()> {
        let cluster = &run.cluster;
        let mut made = self.callers.finish().await;
        run.report.lock().count(System::Backups, "made under faults", made.len());
        made.drain(..made.len().saturating_sub(RESTORED_MAX));
        let mut found = Findings::default();
        match retry_for(TIMEOUT, || self.target.back_up(&self.sequence, cluster.now())).await {
            Ok(last) => made.push(last),
            Err(error) => found.add(Guarantee::Live, || format!("after all faults: {error:#}")),
        }
        let Target { program, folder } = &self.target;
        let keep = format!("--keep-last={}", RESTORED_MAX + 1);
        let checked = async {
            program.run(&["backup", "verify", folder]).await?;
            for (number, made) in made.iter().enumerate() {
                let copy = format!("restored-{}-{number}", round.number);
                let checked = self.check(cluster, made, &copy).await;
                checked.with_context(|| format!("the backup {}", made.name))?;
                run.report.lock().count(System::Backups, "restored", 1);
                remove_copy(cluster, &copy).await?;
            }
            if let Some(oldest) = made.first() {
                let checked = self.check_services(run, oldest).await;
                checked.with_context(|| format!("the backup {}", oldest.name))?;
            }
            // The next round verifies that this took nothing from the others.
            program.run(&["backup", "prune", folder, &keep]).await
        };
        if let Err(error) = checked.await {
            found.add(Guarantee::Copied, || format!("{error:#}"));
        }
        run.report.lock().add(System::Backups, found.into_violations());
        self.sequence.remove(cluster).await
    }
}

async fn remove_copy(cluster: &Cluster, copy: &str) -> anyhow::Result<()> {
    remove_files(cluster, copy, "").await?;
    let delete_bucket = || async {
        match cluster.client.files().delete_bucket(copy).await {
            Ok(()) | Err(FilesError::NoSuchBucket { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    };
    retry_for(TIMEOUT, delete_bucket).await?;
    let delete_keyspace = || async {
        let known = cluster.client.keyspaces().await?;
        if known.iter().any(|keyspace| keyspace.name == copy) {
            cluster.client.delete_keyspace(copy).await?;
        }
        Ok(())
    };
    retry_for(TIMEOUT, delete_keyspace).await
}
