//! `onefold node`: the cluster's nodes.

mod show;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use clap::Subcommand;
use onefold_admin::doctor::judge_zone_loss;
use onefold_admin::words::counted;
use onefold_admin::{Maintenance, NewNode, NodeDrain, NodeInfo, NodeRemoval, NodeState};
use onefold_client::Client;
use onefold_node::{
    Repair, RepairOptions, SecurityConfig, connector_of_encrypted_data_dir, repair,
};
use onefold_tls::{Connector, Protocol};
use onefold_types::NodeId;

use crate::Global;
use crate::output::{Format, Progress, Unit, print_json, print_outcome, time};
use crate::security::keys::KeyArgs;
use crate::security::{TokenArgs, login};
use crate::{duration, recovery, revive};

/// How often a node that goes is looked at.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How long the cluster may give no answer while a node goes, as it may when leaders change.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// A node that is in no group is removed within this time, unless a group has no leader.
const LAST_STEP_TIME: Duration = Duration::from_secs(10);

/// If no chunk has left a node for this long, lost chunks are looked for.
const STALL_TIME: Duration = Duration::from_secs(60);

/// What can be done.
#[derive(Subcommand)]
pub enum NodeCommand {
    /// List the nodes, and the Raft groups that each is a member of.
    List {
        /// Show removed nodes too.
        #[arg(long)]
        all: bool,
    },
    /// Show one node: its groups, addresses, version, processor and memory.
    Show {
        /// The node's number.
        #[arg(value_parser = crate::usage::node_number)]
        node: u64,
    },
    /// Print a token with which one more node joins an encrypted cluster.
    Invite(TokenArgs),
    /// Reserve a number for a new node, and print how to start it.
    ///
    /// A node can join without this, by `onefold start --join`. With it the number is known before,
    /// and --replace says whose place the node takes.
    Add {
        /// Where the new node will be reached by the others.
        #[arg(value_name = "HOST:PORT", value_parser = crate::usage::address)]
        address: String,
        /// Remove this node as soon as the new one has taken its place.
        #[arg(long, value_name = "NODE")]
        replace: Option<u64>,
    },
    /// Decommission a node: move its data to other nodes, and remove it for good.
    Remove {
        /// The node's number.
        #[arg(value_parser = crate::usage::node_number)]
        node: u64,
        /// Give up what only this node holds, instead of waiting until it is copied.
        #[arg(long)]
        force: bool,
        /// Return as soon as the cluster has noted it.
        #[arg(long)]
        no_wait: bool,
    },
    /// Move leaderships and file data off a node, and its Raft replicas too if other nodes can take them.
    Drain {
        /// The node's number.
        #[arg(value_parser = crate::usage::node_number)]
        node: u64,
        /// Make a drained node an active one again.
        #[arg(long)]
        undo: bool,
        /// Return as soon as the cluster has noted it.
        #[arg(long)]
        no_wait: bool,
    },
    /// Announce that a node will be down for a while, so that it keeps its votes, keyspaces and chunks meanwhile.
    Maintenance {
        /// The node's number.
        #[arg(value_parser = crate::usage::node_number)]
        node: u64,
        /// For how long from now, such as 30m or 4h; at most a week.
        #[arg(long = "for", default_value = "1h", value_name = "TIME", value_parser = duration::parse)]
        time: Duration,
        /// End the maintenance now.
        #[arg(long, conflicts_with = "time")]
        end: bool,
    },
    /// Repair the damaged data directory of a stopped node from the other nodes, or a single node from what is intact.
    ///
    /// Run it on the node's own machine, and start the node again afterwards. Nothing is deleted: what
    /// is damaged is set aside within the folder. A node that is encrypted at rest needs its key, or --login.
    Repair {
        /// The node's data directory.
        #[arg(long, env = "ONEFOLD_DATA_DIR", value_name = "DIR")]
        data_dir: PathBuf,
        /// Have the node come back as a new one although its log can be read: for a node that says that
        /// it lost votes or entries.
        #[arg(long)]
        renew: bool,
        /// Running nodes to ask and to join, if the directory is too old to know any.
        #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
        join: Vec<String>,
        /// Give up files' data that no other running node has, or the writes that the log of a single node has lost.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        key: KeyArgs,
    },
    /// Restart Raft groups that have lost their majority from their best survivor, while other groups keep serving.
    ///
    /// Without --lost it says what it would do and what may be missing then, and changes nothing.
    Revive(revive::ReviveArgs),
    /// Say what the data directories of stopped nodes hold, and which is best for `start
    /// --force-new-cluster`. Needs no cluster, and changes nothing.
    Inspect(recovery::InspectArgs),
}

/// Runs the verb.
pub async fn run(command: NodeCommand, global: &Global) -> anyhow::Result<()> {
    let format = global.format();
    match command {
        NodeCommand::List { all } => show::list(&global.client().await?, all, format).await,
        NodeCommand::Show { node } => {
            show::one(&global.client().await?, NodeId(node), format).await
        }
        NodeCommand::Invite(token) => {
            let text = global.client().await?.invite_node(token.valid_for).await?;
            token.print(format, &text, "onefold start --data-dir DIR --listen HOST:7000")
        }
        NodeCommand::Add { address, replace } => {
            add(&global.client().await?, address, replace, format).await
        }
        NodeCommand::Remove { node, force, no_wait } => {
            let (client, node) = (global.client().await?, NodeId(node));
            client.remove_node(NodeRemoval { node, force }).await?;
            if no_wait {
                return Ok(());
            }
            wait(&client, node, Goal::Removed { force }).await?;
            warn_of_zone_loss(&client).await;
            print_state(format, node, "removed", "its data directory is no longer needed")
        }
        NodeCommand::Drain { node, undo, no_wait } => {
            let (client, node) = (global.client().await?, NodeId(node));
            client.drain_node(NodeDrain { node, undo }).await?;
            if undo {
                return print_state(
                    format,
                    node,
                    "active",
                    "it takes chunks and leaderships again",
                );
            }
            if no_wait {
                return Ok(());
            }
            wait(&client, node, Goal::Drained).await?;
            print_state(
                format,
                node,
                "drained",
                "it can be stopped; `--undo` makes it active again",
            )
        }
        NodeCommand::Maintenance { node, time: length, end } => {
            let (node, seconds) = (NodeId(node), if end { 0 } else { length.as_secs() });
            let set = global.client().await?.set_maintenance(Maintenance::new(node, seconds)).await;
            let until = set.map_err(crate::usage::if_invalid)?;
            let text = match seconds {
                0 => format!("node {node} is not under maintenance"),
                _ => format!("node {node} is under maintenance until {}", time(until.get())),
            };
            print_outcome(format, &serde_json::json!({ "node": node, "until": until }), &text)
        }
        // The folder names the other nodes, and its own, which `--endpoint` may mean, does not run.
        NodeCommand::Repair { data_dir, renew, join, force, key } => {
            // A node of an earlier release that was encrypted at rest has left its login behind.
            let own = Some(SecurityConfig::admin_login(&data_dir))
                .filter(|it| it.is_symlink() && it.canonicalize().is_ok() && it.is_file());
            let named =
                global.login.clone().or(own).map_or(Ok(None), |it| login::find(Some(&it), None))?;
            let mut login = named.map(|it| Connector::new(Protocol::Peer, &it.keys)).transpose()?;
            let key = key.key()?;
            if login.is_none()
                && let Some(key) = &key
            {
                login = connector_of_encrypted_data_dir(&data_dir, key)?;
            }
            let repaired =
                repair(login, &data_dir, RepairOptions { renew, force, join }, key.as_ref())
                    .await?;
            print_repair(format, &data_dir, &repaired)
        }
        NodeCommand::Revive(arguments) => {
            revive::run(arguments, &global.client().await?, format).await
        }
        NodeCommand::Inspect(arguments) => recovery::inspect(arguments, format).await,
    }
}

fn print_repair(format: Format, data_dir: &Path, repaired: &Repair) -> anyhow::Result<()> {
    let (state, damage, text) = match repaired {
        Repair::Whole => ("whole", None, "log and table are whole; nothing was changed".to_owned()),
        Repair::Table { damage } => (
            "table damaged",
            Some(damage),
            "its table is damaged; start the node, and it gets another one from its log or from the others"
                .to_owned(),
        ),
        Repair::Corrected { damage } => (
            "corrected",
            Some(damage),
            "its table is corrected, and nothing is lost. Check the disk, and start the node".to_owned(),
        ),
        Repair::Salvaged { damage, losses, aside } => {
            let lost = if losses.is_empty() { "nothing is lost".to_owned() } else { losses.join("; ") };
            let text = format!(
                "its log is rewritten, and {lost}. Start the node, and run `onefold doctor`. The former log is kept in {}",
                aside.display()
            );
            ("salvaged", Some(damage), text)
        }
        Repair::Renewed { damage, former, aside } => (
            "renewed",
            Some(damage),
            format!(
                "its log is given up, so node {former} cannot come back as what it was. Start the node: it \
                 joins the cluster as a new one, and node {former} is removed by itself. What was in the \
                 folder is in {}; keep that until `onefold doctor` finds nothing wrong",
                aside.display()
            ),
        ),
    };
    match format {
        Format::Json => print_json(&serde_json::json!({
            "data_dir": data_dir,
            "state": state,
            "damage": damage,
            "set_aside": match repaired {
                Repair::Renewed { aside, .. } | Repair::Salvaged { aside, .. } => Some(aside),
                _ => None,
            },
            "losses": match repaired { Repair::Salvaged { losses, .. } => &losses[..], _ => &[] },
        })),
        Format::Table => {
            println!("{}: {text}", data_dir.display());
            if let Some(damage) = damage {
                println!("found: {damage}");
            }
            Ok(())
        }
    }
}

/// The fragments of a node that has left may now crowd into one zone.
async fn warn_of_zone_loss(client: &Client) {
    let Ok(Ok(redundancy)) = client.redundancy().await else { return };
    let Ok(nodes) = client.nodes().await else { return };
    if let Some(finding) = judge_zone_loss(&redundancy, &nodes) {
        eprintln!("warning: {}; {}", finding.problem, finding.remedy);
    }
}

fn print_state(format: Format, node: NodeId, state: &str, hint: &str) -> anyhow::Result<()> {
    let text = format!("node {node} is {state}; {hint}");
    print_outcome(format, &serde_json::json!({ "node": node, "state": state }), &text)
}

async fn add(
    client: &Client,
    address: String,
    replace: Option<u64>,
    format: Format,
) -> anyhow::Result<()> {
    let replaces = replace.map(NodeId);
    let invitation = client.add_node(NewNode { address: address.clone(), replaces }).await?;
    let join = invitation.join.join(",");
    let command = format!("onefold start --data-dir DIR --listen {address} --join {join}");
    match format {
        Format::Json => print_json(&serde_json::json!({
            "node": invitation.node,
            "cluster": invitation.cluster.to_string(),
            "address": address,
            "join": invitation.join,
            "command": command,
        })),
        Format::Table => {
            println!(
                "node {} of cluster {} may come to {address}; start it there on an empty folder:\n",
                invitation.node, invitation.cluster
            );
            println!("    {command}\n");
            if client.keys().is_some() {
                println!("it also needs a --token from `onefold node invite`, or its certificate");
            }
            if let Some(node) = replaces {
                println!("node {node} goes once the new node has taken its place");
            }
            Ok(())
        }
    }
}

/// What a node that goes comes to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Goal {
    Drained,
    Removed {
        /// Whether chunks that only it holds are given up.
        force: bool,
    },
}

/// The nodes but one, at the addresses where they reach each other.
fn all_but(client: &Client, node: NodeId, nodes: &[NodeInfo]) -> Option<Client> {
    let others = nodes.iter().filter(|info| info.up && info.node != node);
    client.at(None, others.map(|info| info.address.clone()).collect()).ok()
}

/// Waits until the node is where it should come to, and shows what is left to do.
async fn wait(client: &Client, node: NodeId, goal: Goal) -> anyhow::Result<()> {
    // Whom the operator asks may be the node that goes, and then answers no more.
    let mut others = None;
    let mut progress = Progress::new(&format!("node {node}"), Unit::Items, 0);
    let mut chunks_most = 0;
    let mut answered = Instant::now();
    let mut last_in_group = Instant::now();
    let mut last_chunks = 0;
    let mut last_progress = Instant::now();
    loop {
        let answer = match (client.nodes().await, &others) {
            (Err(_), Some(others)) => Client::nodes(others).await,
            (answer, _) => answer,
        };
        match answer {
            Ok(nodes) => {
                answered = Instant::now();
                others = others.or_else(|| all_but(client, node, &nodes));
                let are_all_up = nodes.iter().all(|info| info.up || !info.state.is_member());
                let info = nodes.into_iter().find(|info| info.node == node);
                let info = info.with_context(|| format!("node {node} is not listed any more"))?;
                if !info.groups.is_empty() {
                    last_in_group = Instant::now();
                }
                let is_stuck = last_in_group.elapsed() > LAST_STEP_TIME;
                let Some(left) = remaining_work(&info, goal, is_stuck)? else { break };
                let chunks = info.chunks_left.unwrap_or(0);
                // A node that is down may bring a copy back, and a forced removal waits for no chunk.
                let may_end = !are_all_up || goal == (Goal::Removed { force: true });
                if may_end || chunks == 0 || chunks != last_chunks {
                    last_chunks = chunks;
                    last_progress = Instant::now();
                } else if last_progress.elapsed() > STALL_TIME {
                    fail_if_lost(client, node, chunks).await?;
                    last_progress = Instant::now();
                }
                chunks_most = chunks_most.max(chunks);
                progress.rename(&format!("node {node}: {left}"));
                progress.set(chunks_most - chunks, chunks_most);
            }
            // Leaders change on the way.
            Err(error) if answered.elapsed() > SILENCE_MAX => return Err(error.into()),
            Err(_) => {}
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    progress.finish();
    Ok(())
}

/// Fails if the chunks that stay on a node may all be lost ones, since those are never copied.
async fn fail_if_lost(client: &Client, node: NodeId, chunks: u64) -> anyhow::Result<()> {
    let lost = client.files().usage().await.map_or(0, |usage| usage.chunks_unavailable);
    ensure!(
        lost < chunks,
        "node {node} keeps {}, and the cluster has no intact copy of {lost}; the node goes on leaving. Bring back \
         failed disks, or restore or remove the files that `onefold fs unavailable` lists. Chunks of removed files \
         go when those expire. `onefold node remove {node} --force` gives them all up with the node",
        counted(chunks, "chunk")
    );
    Ok(())
}

/// What is left to do in words; nothing when the node is where it should come to.
fn remaining_work(info: &NodeInfo, goal: Goal, is_stuck: bool) -> anyhow::Result<Option<String>> {
    let node = info.node;
    match (info.state, goal) {
        (NodeState::Removed, _) => return Ok(None),
        (NodeState::Removing, _) | (NodeState::Draining, Goal::Drained) => {}
        (state, _) => bail!("somebody else made node {node} {} meanwhile", state.name()),
    }
    if info.leads() > 0 {
        return Ok(Some(format!("hands {} groups over", info.leads())));
    }
    let leaves = || {
        Some(match info.groups.len() {
            0 if !is_stuck => "has left its groups".to_owned(),
            // Only groups with a leader are listed.
            0 => {
                "is in no group that has a leader; if this lasts, `onefold status` names the group \
                  that lost its majority: start its nodes, or run `onefold node revive`"
                    .to_owned()
            }
            groups => format!("leaves {groups} groups"),
        })
    };
    Ok(match info.chunks_left {
        _ if goal == (Goal::Removed { force: true }) => leaves(),
        None => Some("waits for its services to move, or for the count of its chunks".to_owned()),
        Some(0) if goal == Goal::Drained => None,
        Some(0) => leaves(),
        Some(chunks) if info.up => Some(format!("{chunks} chunks are copied to other nodes")),
        Some(chunks) => Some(format!(
            "{chunks} chunks count on it and it does not answer; what other nodes hold is copied. \
             Start the node if this does not end, or give the rest up with --force"
        )),
    })
}
