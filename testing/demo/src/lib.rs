//! The engine of `onefold demo`: the whole system in a minute, with a node killed on the way, checked against a count
//! that shares no code with it.
//!
//! ```text
//! input, pace   which text is taken, and how much of it
//! count         the plain count over the local files
//! probe         a client that writes all the time
//! service       a service whose clients go on through the death of its primary
//! ```
//!
//! What this crate must never do: leave a process or a file behind, or print.
//!
//! Internal to Onefold: this crate has no stable API.

pub mod count;
mod input;
mod pace;
pub mod probe;
pub mod service;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, ensure};
use onefold_admin::words::bytes;
use onefold_client::Client;
use onefold_copy::{Observer, Unit};
use onefold_files::{FilePath, FileSystem};
use onefold_local::{ClusterOptions, LocalCluster, Ports, StopSignals, free_base_port};
use onefold_mapreduce::limits::SPLIT_BYTES_MAX;
use onefold_mapreduce::{InputFormat, JobId, JobSpec, JobStatus, Phase, Program, Words};
use onefold_torture::word_count::{self, Counts};
use onefold_transfer::{self as transfer, Fidelity, Found, Pair};
use onefold_types::{GroupId, NodeId};

use input::{Input, total_bytes};
use pace::Pace;
use probe::Probe;
use service::Service;

const NODES: usize = 3;
const BUCKET: &str = "demo";
/// Enough map tasks that the job is in the middle for a while.
const MAP_TASKS_AIM: u64 = 60;
const SPLIT_BYTES_MIN: u64 = 16 << 10;
/// The share of the job, in thousandths, after which the node is killed.
const KILL_AT_PERMILLE: u32 = 100;
/// How long text that the demo chose is stored. What is left then is not counted: a slow disk is not known before.
const STORE_TIME: Duration = Duration::from_secs(15);
/// How long to look at a job's status before looking again.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long a cluster that lost a node may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// One run.
pub struct Demo<'a> {
    /// The folder whose files are stored and counted. Without it, text of this machine is taken.
    pub input: Option<PathBuf>,
    /// Further flags of the nodes.
    pub node_flags: Vec<String>,
    /// Who is told of progress, and of files that are left out.
    pub observer: Arc<dyn Observer>,
    /// Who is told of each step when it is done.
    pub on_step: &'a dyn Fn(&str),
}

/// What a run has found.
pub struct Outcome {
    /// The words as the job has counted them.
    pub counted: Counts,
    /// The words as plain code has counted them.
    pub local: Counts,
    /// The size of the input.
    pub input_bytes: u64,
    /// How long the job took.
    pub took: Duration,
    /// The node that was killed.
    pub killed: Killed,
    /// What the client of the key-value store saw.
    pub probed: probe::Report,
    /// What the clients of the service saw.
    pub served: service::Report,
}

impl Outcome {
    /// Whether both counts are equal, and nothing that clients were told is lost.
    pub fn is_right(&self) -> bool {
        self.counted == self.local && self.probed.lost == 0 && self.served.wrong.is_empty()
    }
}

/// What the demo stores and counts.
struct Work {
    pairs: Vec<Pair>,
    /// Whether files may be left out to end in time. Those of `--input` never are.
    may_shrink: bool,
    pace: Pace,
}

/// Starts a cluster in a temporary folder, shows it at work, and removes it.
///
/// # Errors
/// When the input cannot be read, the cluster fails, or a signal ends the run.
pub async fn run(demo: &Demo<'_>) -> anyhow::Result<Outcome> {
    let Demo { observer, on_step, .. } = demo;
    let target: FilePath = format!("/{BUCKET}/input/").parse()?;
    let found = match &demo.input {
        Some(folder) => Some(Input::of_folder(folder, &target, observer)?),
        None => Input::of_machine(&target, observer),
    };
    // From here on there is something to clean up.
    let mut signals = StopSignals::listen().context("cannot listen for signals")?;
    let data = tempfile::Builder::new()
        .prefix("onefold-demo-")
        .tempdir()
        .context("cannot create a temporary folder")?;
    let mut input = match found {
        Some(input) => input,
        None => Input::made_up(data.path(), &target, observer)?,
    };
    let pace = Pace::measure(&input.pairs);
    let may_shrink = demo.input.is_none();
    if may_shrink {
        input.shrink_to(pace.input_bytes_max());
    }
    on_step(&format!("input: {}", input.describe()));
    let work = Work { pairs: input.pairs, may_shrink, pace };

    // The ports behind those of the nodes are the service's.
    let base_port = Some(free_base_port(NODES + 1)?);
    let service_port = Ports::of(NODES, base_port)?.peer;
    let options = ClusterOptions {
        nodes: Some(NODES),
        folder: data.path().to_owned(),
        base_port,
        node_flags: demo.node_flags.clone(),
        zones: 0,
    };
    let mut cluster = LocalCluster::start_unless(options, signals.received()).await?;
    on_step(&format!("cluster: {NODES} nodes run in {}", data.path().display()));
    let outcome = tokio::select! {
        outcome = demonstrate(demo, &mut cluster, service_port, work) => outcome,
        () = signals.received() => Err(anyhow!("interrupted")),
    };
    // The nodes end before their folder is removed, or they would write into it again.
    cluster.stop().await?;
    outcome
}

async fn demonstrate(
    demo: &Demo<'_>,
    cluster: &mut LocalCluster,
    service_port: u16,
    work: Work,
) -> anyhow::Result<Outcome> {
    let Demo { observer, on_step, .. } = demo;
    let Work { mut pairs, may_shrink, pace } = work;
    let client = cluster.client()?;
    let files: Arc<dyn FileSystem> = client.files();
    files.create_bucket(BUCKET).await?;
    let leader = client.status().await?.leader(GroupId::NAMESPACE);
    let leader = leader.context("the file system has no leader although nothing was killed yet")?;
    let deploying = Service::start(client.clone(), service_port, leader);
    let began = Instant::now();
    let storing = async {
        if may_shrink {
            let stored =
                transfer::upload_until(&files, &pairs, began + STORE_TIME, observer.clone())
                    .await?;
            pairs.truncate(stored);
        } else {
            let mut found = Found::new(Fidelity::Plain, observer.clone());
            found.files.clone_from(&pairs);
            transfer::upload_found(&files, found).await?;
        }
        anyhow::Ok(began.elapsed())
    };
    let (stored_in, service) = tokio::try_join!(storing, deploying)?;
    let total = total_bytes(&pairs);
    let rate = bytes((total as f64 / stored_in.as_secs_f64()) as u64);
    on_step(&format!("stored: {} as S3 objects, three copies each, {rate}/s", bytes(total)));

    let probe = Probe::start(client.kv());
    let output = format!("/{BUCKET}/counts");
    let mut spec = JobSpec::new(Program::WordCount, vec![target_of(&pairs)?], &output);
    // By the rule that plain code follows in a few lines.
    spec.set_input_format(InputFormat::Raw);
    spec.set_words(Words::Ascii);
    spec.split_bytes = (total / MAP_TASKS_AIM).clamp(SPLIT_BYTES_MIN, SPLIT_BYTES_MAX);
    let began = Instant::now();
    let job = client.mapreduce().submit(spec).await?;
    let kill_at = if pace.is_brief(total) { 0 } else { KILL_AT_PERMILLE };
    let (killed, status) = run_job(demo, cluster, &client, &service, job, kill_at).await?;
    let took = began.elapsed();
    let probed = probe.stop().await?;
    let served = service.stop().await?;
    ensure!(
        status.summary.phase == Phase::Succeeded,
        "the job {}: {}",
        status.summary.phase,
        status.error.unwrap_or_default()
    );
    on_step(&format!(
        "counted: {} of {} map tasks, {} reduce tasks in {:.1} s",
        status.summary.maps.done,
        status.summary.maps.total,
        status.summary.reduces.done,
        took.as_secs_f64()
    ));

    let counted = word_count::from_cluster(&files, &output.parse()?).await?;
    let local = count::from_files(pairs, &**observer).await?;
    on_step("checked: counted the local files again in plain code");
    Ok(Outcome { counted, local, input_bytes: total, took, killed, probed, served })
}

fn target_of(pairs: &[Pair]) -> anyhow::Result<String> {
    let first = pairs.first().context("there is at least one file")?;
    Ok(format!("/{}/input/", first.remote.bucket()))
}

/// What was killed.
pub struct Killed {
    /// The node.
    pub node: NodeId,
    /// What it led and ran.
    pub was: String,
    /// How far the job was, in thousandths.
    pub permille: u32,
}

/// Watches the job to its end, and kills a leader's node in the middle of it.
async fn run_job(
    demo: &Demo<'_>,
    cluster: &mut LocalCluster,
    client: &Client,
    service: &Service,
    job: JobId,
    kill_at_permille: u32,
) -> anyhow::Result<(Killed, JobStatus)> {
    let Demo { observer, on_step, .. } = demo;
    let mapreduce = client.mapreduce();
    let mut progress = observer.gauge("counting", Unit::Items);
    let mut killed = None;
    let mut answered = Instant::now();
    loop {
        match mapreduce.status(job).await {
            Ok(status) => {
                answered = Instant::now();
                let permille = status.permille();
                progress.set(u64::from(permille / 10), 100);
                let ended = status.summary.phase.is_ended();
                if ended {
                    let killed = killed.context(
                        "the job ended before a node could be killed; give a larger --input",
                    )?;
                    return Ok((killed, status));
                }
                if killed.is_none() && permille >= kill_at_permille {
                    let victim = kill_leader(cluster, client, service, permille).await?;
                    on_step(&format!(
                        "killed: node {} ({}) with SIGKILL, the job at {} %",
                        victim.node,
                        victim.was,
                        permille / 10
                    ));
                    killed = Some(victim);
                }
            }
            Err(error) if answered.elapsed() > ANSWER_TIMEOUT => return Err(error.into()),
            Err(error) => tracing::debug!("asking for the job: {error}"),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Kills the node that leads the file system's namespace, and whatever else it leads. The service runs there,
/// unless the namespace got another leader since it was deployed: then its node is killed.
async fn kill_leader(
    cluster: &mut LocalCluster,
    client: &Client,
    service: &Service,
    permille: u32,
) -> anyhow::Result<Killed> {
    let leader = client.status().await?.leader(GroupId::NAMESPACE);
    let leader = leader.context("the file system has no leader although nothing was killed yet")?;
    let node = service.lead(leader).await?;
    let status = client.status().await?;
    let led = status.groups().into_iter().filter(|group| status.leader(*group) == Some(node));
    let name = |group| onefold_admin::shown_name(&onefold_admin::group_name(group)).to_owned();
    let led = Vec::from_iter(led.map(name)).join(", ");
    cluster.kill_node(node.get()).await?;
    let was = if led.is_empty() {
        "primary of the service".to_owned()
    } else {
        format!("leader of {led}, primary of the service")
    };
    Ok(Killed { node, was, permille })
}
