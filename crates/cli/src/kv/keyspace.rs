//! `onefold kv keyspace`: independent key-value stores in one cluster.

use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use clap::{Args, Subcommand};
use onefold_admin::{KeyspaceInfo, KeyspaceState, KeyspaceUsage, LimitsChange, NewKeyspace};
use onefold_client::Client;

use super::limits::LimitArgs;
use crate::output::{Format, bytes, print_json, print_outcome, print_rows};

/// How often a keyspace that comes or goes is looked at.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// How long a keyspace may take to come or to go before the command gives up waiting.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// How long nodes may take to open a port, heed a quota or take a replica, before the keyspace is shown as it is.
const SETTLING_TIMEOUT: Duration = Duration::from_secs(5);

/// What can be done.
#[derive(Subcommand)]
pub enum KeyspaceCommand {
    /// Create a keyspace: a key-value store with revisions, watches and leases of its own.
    Create {
        /// Its name: lower-case letters, digits and hyphens.
        name: String,
        /// Give it a port for etcd clients, on every node. Each node adds its own offset, which is 0
        /// unless nodes share a host.
        #[arg(long, value_name = "PORT")]
        port: Option<u16>,
        #[command(flatten)]
        limits: LimitArgs,
        #[command(flatten)]
        replicas: ReplicaArgs,
    },
    /// Change a keyspace's quota, history or number of replicas.
    Set {
        /// Its name.
        name: String,
        #[command(flatten)]
        limits: LimitArgs,
        #[command(flatten)]
        replicas: ReplicaArgs,
    },
    /// List the keyspaces.
    List,
    /// Show one keyspace, with where its clients connect.
    Show {
        /// Its name.
        name: String,
    },
    /// Remove a keyspace with all that is in it. There is no way back, so a script has to give --yes.
    Remove {
        /// Its name.
        name: String,
        /// The same as --yes.
        #[arg(long)]
        force: bool,
        /// Return as soon as the cluster has noted it.
        #[arg(long)]
        no_wait: bool,
        /// Remove it even if it has lost its majority and `onefold node revive` could bring it back.
        #[arg(long)]
        discard_survivors: bool,
    },
}

/// How many replicas a keyspace has.
#[derive(Args)]
pub struct ReplicaArgs {
    /// Keep it on so many nodes: 3, 5, 7 or 9, which survive the loss of 1, 2, 3 or 4. A new keyspace has 3.
    #[arg(long, value_name = "N", value_parser = crate::placement::replica_count)]
    replicas: Option<u8>,
}

/// Runs the verb.
pub async fn run(command: KeyspaceCommand, client: &Client, format: Format) -> anyhow::Result<()> {
    match command {
        KeyspaceCommand::Create { name, port, limits, replicas } => {
            let new = NewKeyspace { name, port, limits: limits.limits() };
            create(client, new, replicas.replicas, format).await
        }
        KeyspaceCommand::Set { name, limits, replicas } => {
            set(client, limits.change(name), replicas.replicas, format).await
        }
        KeyspaceCommand::List => {
            let keyspaces = client.keyspaces().await?;
            print_rows(format, &HEAD, &keyspaces, row)
        }
        KeyspaceCommand::Show { name } => {
            let found = find(client, &name).await?;
            let found = found.with_context(|| format!("there is no keyspace {name:?}"))?;
            show(&found, format)
        }
        KeyspaceCommand::Remove { name, no_wait, discard_survivors, .. } => {
            if discard_survivors {
                // The call would also take the name of a group of the namespace.
                ensure!(find(client, &name).await?.is_some(), "there is no keyspace {name:?}");
                client.discard_group(&name).await?;
            } else {
                client.delete_keyspace(&name).await?;
            }
            if !no_wait {
                wait(client, &name, |found| found.is_none()).await?;
            }
            let state = if no_wait { "deleting" } else { "deleted" };
            let text = format!("the keyspace {name} is {state}");
            print_outcome(format, &serde_json::json!({ "name": name, "state": state }), &text)
        }
    }
}

async fn create(
    client: &Client,
    new: NewKeyspace,
    replicas: Option<u8>,
    format: Format,
) -> anyhow::Result<()> {
    let name = new.name.clone();
    let quota_bytes = new.limits.quota_bytes;
    let mut info = client.create_keyspace(new).await.map_err(crate::usage::if_invalid)?;
    let serves =
        |info: &KeyspaceInfo| info.state == KeyspaceState::Active && info.unready.is_empty();
    if !serves(&info) {
        let found = wait(client, &name, |found| found.is_none_or(serves)).await?;
        info = found.with_context(|| {
            format!(
                "the keyspace {name} could not be formed and was given up; check that a majority \
                 of the nodes runs"
            )
        })?;
    }
    // Nodes open the port, and the leader sets the quota, a moment after the keyspace serves.
    let is_settled = |info: &KeyspaceInfo| {
        info.endpoints.iter().all(|endpoint| endpoint.problem.is_none())
            && has_quota(info, quota_bytes)
    };
    if !is_settled(&info) {
        info = wait_briefly(client, &name, is_settled).await?;
    }
    if let Some(count) = replicas {
        let chosen = set_replicas(client, &name, count).await;
        info = chosen
            .with_context(|| format!("the keyspace {name} was created, with the usual replicas"))?;
    }
    show(&info, format)?;
    let is_open = info.endpoints.iter().any(|endpoint| endpoint.problem.is_none());
    ensure!(
        info.endpoints.is_empty() || is_open,
        "the keyspace {name} exists, but no node can open its port; they go on trying: free the port, \
         or remove the keyspace and choose another one"
    );
    Ok(())
}

/// Chooses the number of replicas, and waits a little for nodes to be named for them.
async fn set_replicas(client: &Client, name: &str, count: u8) -> anyhow::Result<KeyspaceInfo> {
    client.set_keyspace_replicas(name, count).await?;
    let info = wait_briefly(client, name, |info| info.members.len() == usize::from(count)).await?;
    let placed = info.members.len();
    if placed < usize::from(count) {
        eprintln!(
            "warning: {name} is on {placed} nodes, and gets its other replicas when there are nodes for them"
        );
    }
    Ok(info)
}

async fn set(
    client: &Client,
    change: LimitsChange,
    replicas: Option<u8>,
    format: Format,
) -> anyhow::Result<()> {
    let (name, quota_bytes) = (change.name.clone(), change.quota_bytes.flatten());
    let has_limits = change.quota_bytes.is_some() || change.history.is_some();
    ensure_usage!(
        has_limits || replicas.is_some(),
        "nothing is to be changed; say --quota, --history or --replicas"
    );
    if has_limits {
        client.set_keyspace(change).await?;
    }
    if let Some(count) = replicas {
        set_replicas(client, &name, count).await?;
    }
    show(&wait_briefly(client, &name, |info| has_quota(info, quota_bytes)).await?, format)
}

/// Whether the keyspace's leader has heard of a quota, if one was given.
fn has_quota(info: &KeyspaceInfo, quota_bytes: Option<u64>) -> bool {
    quota_bytes.is_none_or(|bytes| info.usage.is_some_and(|usage| usage.quota_bytes == bytes))
}

/// The keyspace once a change has taken effect, or as it is after a few seconds.
async fn wait_briefly(
    client: &Client,
    name: &str,
    is_settled: impl Fn(&KeyspaceInfo) -> bool,
) -> anyhow::Result<KeyspaceInfo> {
    let settled = wait(client, name, |found| found.is_none_or(&is_settled));
    let found = match tokio::time::timeout(SETTLING_TIMEOUT, settled).await {
        Ok(found) => found?,
        Err(_) => find(client, name).await?,
    };
    found.with_context(|| format!("the keyspace {name} is gone"))
}

async fn find(client: &Client, name: &str) -> anyhow::Result<Option<KeyspaceInfo>> {
    let keyspaces = client.keyspaces().await?;
    Ok(keyspaces.into_iter().find(|keyspace| keyspace.name == name))
}

/// Waits until what the cluster says of a keyspace is as it should be.
async fn wait(
    client: &Client,
    name: &str,
    is_over: impl Fn(Option<&KeyspaceInfo>) -> bool,
) -> anyhow::Result<Option<KeyspaceInfo>> {
    let began = Instant::now();
    loop {
        let found = find(client, name).await?;
        if is_over(found.as_ref()) {
            return Ok(found);
        }
        if began.elapsed() > WAIT_MAX {
            if found.as_ref().is_some_and(|found| found.state == KeyspaceState::Active) {
                bail!(
                    "the keyspace {name} exists, but not all nodes serve it yet; `onefold doctor` says what they wait for"
                );
            }
            let state = found.map_or("gone", |found| found.state.name());
            bail!(
                "the keyspace {name} is still {state}; `onefold kv keyspace show {name}` tells more"
            );
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// What a table of keyspaces shows.
const HEAD: [&str; 8] = ["name", "state", "leader", "nodes", "port", "keys", "size", "clients"];

/// What a keyspace takes, of what it may take.
fn size(usage: KeyspaceUsage) -> String {
    let quota = if usage.quota_bytes == 0 { "none".to_owned() } else { bytes(usage.quota_bytes) };
    let full = if usage.is_full { ", full" } else { "" };
    format!("{} of {quota}{full}", bytes(usage.live_bytes + usage.history_bytes))
}

fn row(info: &KeyspaceInfo) -> Vec<String> {
    let nodes: Vec<_> = info.members.iter().map(ToString::to_string).collect();
    let clients: Vec<_> = info.addresses().collect();
    vec![
        info.name.clone(),
        info.state.name().to_owned(),
        info.leader.map(|node| node.to_string()).unwrap_or_default(),
        nodes.join(" "),
        info.port.map(|port| port.to_string()).unwrap_or_default(),
        info.usage.map(|usage| usage.keys.to_string()).unwrap_or_default(),
        info.usage.map(size).unwrap_or_default(),
        clients.join(","),
    ]
}

fn show(info: &KeyspaceInfo, format: Format) -> anyhow::Result<()> {
    if format == Format::Json {
        return print_json(info);
    }
    print_rows(format, &HEAD, &[info], |info| row(info))?;
    for endpoint in &info.endpoints {
        if let Some(problem) = &endpoint.problem {
            println!("! node {} does not serve {}: {problem}", endpoint.node, endpoint.address);
        }
    }
    Ok(())
}
