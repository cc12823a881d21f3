//! `onefold demo`: the whole system in a minute, with a node killed on the way, checked against a
//! count that shares no code with it.

pub mod count;
mod input;
mod pace;
mod probe;
mod service;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, ensure};
use clap::Args;
use onefold_client::Client;
use onefold_files::{FilePath, FileSystem};
use onefold_local::{ClusterOptions, LocalCluster, Ports, StopSignals, free_base_port};
use onefold_mapreduce::limits::SPLIT_BYTES_MAX;
use onefold_mapreduce::{InputFormat, JobId, JobSpec, JobStatus, Phase, Program, Words};
use onefold_torture::word_count;
use onefold_transfer::{self as transfer, Fidelity, Found, Pair};
use onefold_types::{GroupId, NodeId};

use crate::etcd_options::EtcdArgs;
use crate::observer::terminal;
use crate::output::{Progress, Unit, bytes};
use input::{Input, total_bytes};
use pace::Pace;
use probe::Probe;
use service::Service;
use word_count::Counts;

const NODES: usize = 3;
const TOP: usize = 10;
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

/// Show in a minute that it works: a three-node cluster in a temporary folder stores real files and
/// counts their words, while a service has clients; the node that leads the files and runs the service is
/// killed on the way; the result is compared with a plain count over the local files.
#[derive(Args)]
pub struct DemoArgs {
    /// The folder whose files are stored and counted [default: text that this machine has, such as the
    /// source code in cargo's home].
    #[arg(long, env = "ONEFOLD_INPUT", value_name = "DIR")]
    input: Option<PathBuf>,
}

/// What the demo stores and counts.
struct Work {
    pairs: Vec<Pair>,
    /// Whether files may be left out to end in time. Those of `--input` never are.
    may_shrink: bool,
    pace: Pace,
}

/// Runs the verb: exit code 0 when both counts are equal, and nothing that clients were told is lost.
pub async fn run(arguments: DemoArgs) -> anyhow::Result<ExitCode> {
    let started = Instant::now();
    let target: FilePath = format!("/{BUCKET}/input/").parse()?;
    let found = match &arguments.input {
        Some(folder) => Some(Input::of_folder(folder, &target)?),
        None => Input::of_machine(&target),
    };
    // From here on there is something to clean up.
    let mut signals = StopSignals::listen().context("cannot listen for signals")?;
    let data = tempfile::Builder::new()
        .prefix("onefold-demo-")
        .tempdir()
        .context("cannot create a temporary folder")?;
    let mut input = match found {
        Some(input) => input,
        None => Input::made_up(data.path(), &target)?,
    };
    let pace = Pace::measure(&input.pairs);
    let may_shrink = arguments.input.is_none();
    if may_shrink {
        input.shrink_to(pace.input_bytes_max());
    }
    step(started, &format!("input: {}", input.describe()));
    let work = Work { pairs: input.pairs, may_shrink, pace };

    // The ports behind those of the nodes are the service's.
    let base_port = Some(free_base_port(NODES + 1)?);
    let service_port = Ports::of(NODES, base_port)?.peer;
    let options = ClusterOptions {
        nodes: Some(NODES),
        folder: data.path().to_owned(),
        base_port,
        node_flags: EtcdArgs::default().arguments(),
        zones: 0,
    };
    let mut cluster = LocalCluster::start_unless(options, signals.received()).await?;
    step(started, &format!("cluster: {NODES} nodes run in {}", data.path().display()));
    let equal = tokio::select! {
        equal = demonstrate(&mut cluster, service_port, work, started) => equal,
        () = signals.received() => Err(anyhow!("interrupted")),
    };
    // The nodes end before their folder is removed, or they would write into it again.
    cluster.stop().await?;
    Ok(if equal? { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

async fn demonstrate(
    cluster: &mut LocalCluster,
    service_port: u16,
    work: Work,
    started: Instant,
) -> anyhow::Result<bool> {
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
                transfer::upload_until(&files, &pairs, began + STORE_TIME, terminal()).await?;
            pairs.truncate(stored);
        } else {
            let mut found = Found::new(Fidelity::Plain, terminal());
            found.files.clone_from(&pairs);
            transfer::upload_found(&files, found).await?;
        }
        anyhow::Ok(began.elapsed())
    };
    let (stored_in, service) = tokio::try_join!(storing, deploying)?;
    let total = total_bytes(&pairs);
    let rate = bytes((total as f64 / stored_in.as_secs_f64()) as u64);
    step(started, &format!("stored: {} as S3 objects, three copies each, {rate}/s", bytes(total)));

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
    let (killed, status) = run_job(cluster, &client, &service, job, kill_at, started).await?;
    let took = began.elapsed();
    let probed = probe.stop().await?;
    let served = service.stop().await?;
    ensure!(
        status.summary.phase == Phase::Succeeded,
        "the job {}: {}",
        status.summary.phase,
        status.error.unwrap_or_default()
    );
    step(
        started,
        &format!(
            "counted: {} of {} map tasks, {} reduce tasks in {:.1} s",
            status.summary.maps.done,
            status.summary.maps.total,
            status.summary.reduces.done,
            took.as_secs_f64()
        ),
    );

    let counted = word_count::from_cluster(&files, &output.parse()?).await?;
    let local = count::from_files(pairs).await?;
    step(started, "checked: counted the local files again in plain code");
    report(&counted, &local, total, took, &killed, &probed);
    report_service(&served);
    Ok(counted == local && probed.lost == 0 && served.wrong.is_empty())
}

fn target_of(pairs: &[Pair]) -> anyhow::Result<String> {
    let first = pairs.first().context("there is at least one file")?;
    Ok(format!("/{}/input/", first.remote.bucket()))
}

/// What was killed.
struct Killed {
    node: NodeId,
    /// What it led and ran.
    was: String,
    permille: u32,
}

/// Watches the job to its end, and kills a leader's node in the middle of it.
async fn run_job(
    cluster: &mut LocalCluster,
    client: &Client,
    service: &Service,
    job: JobId,
    kill_at_permille: u32,
    started: Instant,
) -> anyhow::Result<(Killed, JobStatus)> {
    let mapreduce = client.mapreduce();
    let mut progress = Progress::new("counting", Unit::Items, 100);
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
                    progress.finish();
                    let killed = killed.context(
                        "the job ended before a node could be killed; give a larger --input",
                    )?;
                    return Ok((killed, status));
                }
                if killed.is_none() && permille >= kill_at_permille {
                    let victim = kill_leader(cluster, client, service, permille).await?;
                    step(
                        started,
                        &format!(
                            "killed: node {} ({}) with SIGKILL, the job at {} %",
                            victim.node,
                            victim.was,
                            permille / 10
                        ),
                    );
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
    let led = led.map(onefold_admin::group_name).collect::<Vec<_>>().join(", ");
    cluster.kill_node(node.get()).await?;
    let was = match led.is_empty() {
        true => "primary of the service".to_owned(),
        false => format!("leader of {led}, primary of the service"),
    };
    Ok(Killed { node, was, permille })
}

fn report_service(served: &service::Report) {
    let service::Report { answered, longest_wait, wrong } = served;
    let wait = longest_wait.as_millis();
    match wrong.first() {
        None => println!(
            "service    {answered} requests answered, each done once; longest wait {wait} ms"
        ),
        Some(wrong) => println!("service    {answered} requests answered, and NOT RIGHT: {wrong}"),
    }
}

fn report(
    counted: &Counts,
    local: &Counts,
    total: u64,
    took: Duration,
    killed: &Killed,
    probed: &probe::Report,
) {
    println!("\n{:>12}  word", "count");
    for (word, count) in count::top(counted, TOP) {
        println!("{count:>12}  {word}");
    }
    let words: u64 = counted.values().sum();
    println!("\nread       {} ({words} words, {} different)", bytes(total), counted.len());
    println!(
        "took       {:.1} s ({}/s)",
        took.as_secs_f64(),
        bytes((total as f64 / took.as_secs_f64()) as u64)
    );
    println!(
        "killed     node {}, {}, with the job at {} %",
        killed.node,
        killed.was,
        killed.permille / 10
    );
    println!(
        "clients    waited at most {} ms between two acknowledged writes ({} writes, {} lost)",
        probed.longest_gap.as_millis(),
        probed.acknowledged,
        probed.lost
    );
    if counted == local {
        println!("result     equal to a plain count over the local files");
    } else {
        println!("result     NOT EQUAL to a plain count over the local files");
        for (word, here, there) in word_count::differences(counted, local, TOP) {
            println!("           {word}: {here} in the cluster, {there} in the local files");
        }
    }
}

fn step(started: Instant, text: &str) {
    println!("[{:6.1} s] {text}", started.elapsed().as_secs_f64());
}
