//! `onefold dev`: a local cluster that a person can play with.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::builder::RangedU64ValueParser;
use clap::{Args, Subcommand};
use futures::FutureExt;
use futures::future::{BoxFuture, join_all, ready};
use onefold_local::{Action, ClusterOptions, Control, LocalCluster, S3_ACCESS_KEY, S3_SECRET_KEY};
use onefold_local::{NODES_MAX, StopSignals, founders_among};
use onefold_worker::spawn;

use crate::etcd_options::EtcdArgs;
use crate::output::{Format, print_rows};
use crate::reach;

/// How often ended nodes are noticed, and the pause before one is started again.
const WATCH_INTERVAL: Duration = Duration::from_millis(500);

/// Run a local cluster of separate node processes, until Ctrl-C or SIGTERM.
///
/// Everything is kept in the data directory; the same command on the same folder goes on with it.
#[derive(Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct DevArgs {
    /// How many nodes, up to 100; three survive the loss of one [default: as many as there are in the data
    /// folder, or 3].
    #[arg(long, env = "ONEFOLD_NODES", value_parser = RangedU64ValueParser::<usize>::new().range(1..=NODES_MAX as u64))]
    nodes: Option<usize>,

    /// Where the nodes keep their data.
    #[arg(long, env = "ONEFOLD_DATA_DIR", default_value = "onefold-data", value_name = "DIR")]
    data_dir: PathBuf,

    /// Node k (from 0) uses ports P+10k (peer), P+10k+1 (etcd), P+10k+2 (S3), P+10k+3 (http).
    /// Without it: 7000, 2379, 9000 and 8080, each plus 10k.
    #[arg(long, env = "ONEFOLD_BASE_PORT", value_name = "P")]
    base_port: Option<u16>,

    /// Spread the nodes over this many zones, z1, z2 and so on.
    #[arg(long, env = "ONEFOLD_ZONES", default_value_t = 0, value_name = "N")]
    zones: u64,

    /// Start a node again when it ends without being asked to.
    #[arg(long, env = "ONEFOLD_RESTART")]
    restart: bool,

    #[command(flatten)]
    etcd: EtcdArgs,

    #[command(subcommand)]
    command: Option<DevCommand>,
}

impl DevArgs {
    /// What the command destroys, if anything.
    pub fn consequence(&self) -> Option<String> {
        match &self.command {
            Some(DevCommand::Node { action: NodeCommand::Remove { id }, .. }) => {
                Some(format!("removes node {id} permanently"))
            }
            _ => None,
        }
    }
}

#[derive(Subcommand)]
enum DevCommand {
    /// Add, remove, start, stop or kill a node of a running local cluster.
    Node {
        /// What to do.
        #[command(subcommand)]
        action: NodeCommand,
        /// The data directory of the running `onefold dev`.
        #[arg(
            long,
            global = true,
            env = "ONEFOLD_DATA_DIR",
            default_value = "onefold-data",
            value_name = "DIR"
        )]
        data_dir: PathBuf,
    },
}

#[derive(Subcommand)]
enum NodeCommand {
    /// Start a further node, which joins the cluster.
    Add,
    /// Remove a node from the cluster for good.
    Remove {
        /// The node's number.
        id: u64,
    },
    /// Start nodes that do not run, side by side.
    Start(Nodes),
    /// Shut nodes down gracefully.
    Stop(Nodes),
    /// Kill nodes with SIGKILL, as a crash would.
    Kill(Nodes),
}

#[derive(Args)]
struct Nodes {
    /// The nodes' numbers, as in the table that `onefold dev` prints.
    #[arg(required = true)]
    id: Vec<u64>,
}

/// Runs the verb.
pub async fn run(arguments: DevArgs, format: Format) -> anyhow::Result<()> {
    match arguments.command {
        Some(DevCommand::Node { action, data_dir }) => command(&data_dir, action).await,
        None => run_cluster(arguments, format).await,
    }
}

/// Has the running `onefold dev` act on the nodes. A node that fails does not keep it from the others.
async fn command(data_dir: &Path, command: NodeCommand) -> anyhow::Result<()> {
    let each = |nodes: Nodes, action: fn(u64) -> Action| nodes.id.into_iter().map(action).collect();
    let actions: Vec<Action> = match command {
        NodeCommand::Add => vec![Action::Add],
        NodeCommand::Remove { id } => vec![Action::Remove(id)],
        NodeCommand::Start(nodes) => each(nodes, Action::Start),
        NodeCommand::Stop(nodes) => each(nodes, Action::Stop),
        NodeCommand::Kill(nodes) => each(nodes, Action::Kill),
    };
    let asking = actions.iter().map(|action| onefold_local::command(data_dir, *action));
    let mut problems = Vec::new();
    for (action, outcome) in actions.iter().zip(join_all(asking).await) {
        match (action, outcome) {
            (Action::Add, Ok(id)) => println!("node {id} has been added"),
            (Action::Remove(_), Ok(id)) => println!("node {id} has been removed"),
            (_, Ok(_)) => {}
            (_, Err(error)) => problems.push(format!("{error:#}")),
        }
    }
    problems.dedup();
    anyhow::ensure!(problems.is_empty(), "{}", problems.join("; "));
    Ok(())
}

async fn run_cluster(arguments: DevArgs, format: Format) -> anyhow::Result<()> {
    // Listened to from the start, so that a signal while nodes start still stops them in order.
    let mut signals = StopSignals::listen()?;
    let last = onefold_local::Ports::of(
        arguments.nodes.unwrap_or(onefold_local::NODES_DEFAULT).saturating_sub(1),
        arguments.base_port,
    );
    last.map_err(|error| crate::usage::WrongUsage(error.to_string()))?;
    let options = ClusterOptions {
        nodes: arguments.nodes,
        folder: arguments.data_dir,
        base_port: arguments.base_port,
        node_flags: arguments.etcd.arguments(),
        zones: arguments.zones,
    };
    let folder = options.folder.clone();
    let mut cluster = tokio::select! {
        started = LocalCluster::start(options) => started?,
        // Dropping the cluster closes the nodes' standard input, at which they stop.
        () = signals.received() => return Ok(()),
    };
    let (_control, mut actions) = Control::listen(&folder).await?;
    // A command that knows one of the nodes finds the others, even if that one is gone by then.
    reach::learn(&cluster.client()?).await;
    cluster.announce()?;
    print_endpoints(&cluster, &folder, format)?;
    let mut watch = tokio::time::interval(WATCH_INTERVAL);
    loop {
        tokio::select! {
            () = signals.received() => break,
            Some((action, done)) = actions.recv() => {
                let begun = tokio::select! {
                    begun = begin(&mut cluster, action) => begun,
                    () = signals.received() => break,
                };
                // A node may be ready only once others run, so the next action does not wait for it.
                spawn(async move {
                    let outcome = async { begun?.await }.await;
                    if done.send(outcome.map_err(|error| format!("{error:#}"))).is_err() {
                        tracing::debug!("the caller did not wait for the outcome");
                    }
                });
            }
            _ = watch.tick() => {
                if let Err(error) = supervise(&mut cluster, arguments.restart) {
                    eprintln!("{error:#}");
                }
            }
        }
    }
    eprintln!("stopping");
    cluster.stop().await
}

/// Does an action. What it returns waits for a node that was started, and gives the node's number.
async fn begin(
    cluster: &mut LocalCluster,
    action: Action,
) -> anyhow::Result<BoxFuture<'static, anyhow::Result<u64>>> {
    let done = |id| ready(Ok(id)).boxed();
    match action {
        Action::Add => Ok(cluster.add_node().await?.wait().boxed()),
        Action::Start(id) => Ok(cluster.start_node(id)?.wait().boxed()),
        Action::Remove(id) => cluster.remove_node(id).await.map(|()| done(id)),
        Action::Stop(id) => cluster.stop_node(id).await.map(|()| done(id)),
        Action::Kill(id) => cluster.kill_node(id).await.map(|()| done(id)),
    }
}

/// Says which nodes ended by themselves, and starts them again if that is wanted.
fn supervise(cluster: &mut LocalCluster, restart: bool) -> anyhow::Result<()> {
    if restart {
        cluster.restart_ended()?;
    }
    for (id, reason) in cluster.reap()? {
        eprintln!("node {id} ended: {reason}");
    }
    Ok(())
}

fn print_endpoints(cluster: &LocalCluster, folder: &Path, format: Format) -> anyhow::Result<()> {
    let head = ["node", "pid", "peer", "etcd", "s3", "http", "data"];
    let nodes = cluster.entries();
    // The rows of a large cluster would push the lines below them off the screen.
    let shown = if format == Format::Table { founders_among(nodes.len()) } else { nodes.len() };
    print_rows(format, &head, &nodes[..shown], |node| {
        vec![
            node.id.to_string(),
            node.pid.to_string(),
            node.peer.clone(),
            node.etcd.clone(),
            format!("http://{}", node.s3),
            format!("http://{}", node.http),
            node.data_dir.display().to_string(),
        ]
    })?;
    if format == Format::Table {
        if let more @ 1.. = nodes.len() - shown {
            let list = folder.join("dev.json");
            println!("and {more} more nodes, ten ports apart; {} lists all", list.display());
        }
        let peers: Vec<&str> = nodes[..shown].iter().map(|node| node.peer.as_str()).collect();
        println!("\nIn other terminals, `onefold` finds these nodes after this line:");
        println!("export ONEFOLD_ENDPOINT={}", peers.join(","));
        println!("\nThe console is at each http address; sign in with the S3 access key.");
        println!("S3 access key {S3_ACCESS_KEY}, secret {S3_SECRET_KEY}. Ctrl-C stops the nodes.");
    }
    Ok(())
}
