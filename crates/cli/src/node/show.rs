//! How nodes are printed.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context;
use onefold_admin::words::{counted, duration};
use onefold_admin::{
    MemberReport, NodeInfo, NodeMemory, NodeProcessor, NodeState, ReportParts, Seat, group_name,
    shown_name,
};
use onefold_client::Client;
use onefold_types::{GroupId, NodeId};
use serde::Serialize;

use crate::output::{Format, bytes, fields_of, print_fields, print_rows};
use crate::status::SMALL_CLUSTER_NODES_MAX;

/// How long the names of keyspaces may hold up the list of nodes.
const NAMES_TIMEOUT: Duration = Duration::from_secs(3);

const HEAD: [&str; 9] =
    ["node", "address", "zone/rack", "state", "up", "voter of", "learner of", "leads", "lag"];

/// What only a node itself knows.
#[derive(Serialize)]
struct Process {
    version: String,
    uptime_s: u64,
    etcd: String,
    s3: String,
    http: String,
    processor: Option<NodeProcessor>,
    memory: Option<NodeMemory>,
}

#[derive(Serialize)]
struct Shown {
    #[serde(flatten)]
    info: NodeInfo,
    #[serde(flatten)]
    process: Option<Process>,
}

/// Prints the members, and with `all` the removed nodes too.
pub async fn list(client: &Client, all: bool, format: Format) -> anyhow::Result<()> {
    let mut nodes = client.nodes().await?;
    nodes.retain(|node| all || node.state != NodeState::Removed);
    if format == Format::Table && nodes.len() > SMALL_CLUSTER_NODES_MAX {
        nodes.sort_by_key(|node| {
            (node.state == NodeState::Removed, node.up, node.state == NodeState::Active)
        });
        println!("{}\n", count_by_state(&nodes));
    }
    let keyspaces = keyspace_names(client, &nodes).await;
    print_rows(format, &HEAD, &nodes, |node| row(node, &keyspaces))?;
    if format == Format::Table && nodes.iter().all(|node| node.groups.is_empty()) {
        println!("! no group has a leader: a majority of the nodes must run");
    }
    Ok(())
}

/// Prints one node, also if it does not answer.
pub async fn one(client: &Client, node: NodeId, format: Format) -> anyhow::Result<()> {
    let mut parts = ReportParts::default();
    parts.status = true;
    let (nodes, report) = tokio::try_join!(client.nodes(), crate::status::report(client, parts))?;
    let info = nodes.into_iter().find(|info| info.node == node);
    let info =
        info.with_context(|| format!("there is no node {node}; `onefold node list` shows them"))?;
    let mut fields = fields_of(&HEAD, row(&info, &report.keyspaces));
    let member = report.nodes.into_iter().find(|member| member.node == node);
    let process = member.and_then(Process::of);
    fields.extend(process.iter().flat_map(Process::fields));
    print_fields(format, &Shown { info, process }, &fields)
}

impl Process {
    fn of(member: MemberReport) -> Option<Self> {
        let status = member.status?;
        Some(Self {
            version: status.version,
            uptime_s: status.uptime_s,
            etcd: status.etcd,
            s3: status.s3,
            http: status.http,
            processor: member.processor,
            memory: member.memory,
        })
    }

    fn fields(&self) -> [(&'static str, String); 7] {
        let processor = self.processor.map(|processor| {
            let cores = counted(processor.cores, "core");
            let used = processor.used_millicores.map(|used| used as f64 / 1000.0);
            used.map_or(cores.clone(), |used| format!("{used:.2} of {cores}"))
        });
        let memory = self.memory.map(|memory| {
            let budget = bytes(memory.budget_bytes);
            let used = memory.resident_bytes.map(bytes);
            used.map_or(budget.clone(), |used| format!("{used} of {budget}"))
        });
        [
            ("etcd", self.etcd.clone()),
            ("s3", self.s3.clone()),
            ("http", self.http.clone()),
            ("version", self.version.clone()),
            ("uptime", duration(self.uptime_s)),
            ("processor", processor.unwrap_or_default()),
            ("memory", memory.unwrap_or_default()),
        ]
    }
}

/// As in `100 nodes: 97 active, 1 draining, 2 unreachable`.
fn count_by_state(nodes: &[NodeInfo]) -> String {
    let mut counts = BTreeMap::<_, usize>::new();
    for node in nodes {
        let is_silent = node.state.is_member() && !node.up;
        *counts.entry(if is_silent { "unreachable" } else { node.state.name() }).or_default() += 1;
    }
    let counts: Vec<_> = counts.iter().map(|(state, count)| format!("{count} {state}")).collect();
    format!("{} nodes: {}", nodes.len(), counts.join(", "))
}

/// The keyspaces by their groups. Without a majority they are not known, and the nodes are listed all the same.
async fn keyspace_names(client: &Client, nodes: &[NodeInfo]) -> BTreeMap<GroupId, String> {
    let mut seats = nodes.iter().flat_map(|node| &node.groups);
    if !seats.any(|seat| seat.group.is_keyspace()) {
        return BTreeMap::new();
    }
    let Ok(Ok(keyspaces)) = tokio::time::timeout(NAMES_TIMEOUT, client.keyspaces()).await else {
        return BTreeMap::new();
    };
    keyspaces.into_iter().map(|keyspace| (keyspace.group, keyspace.name)).collect()
}

fn row(node: &NodeInfo, keyspaces: &BTreeMap<GroupId, String>) -> Vec<String> {
    let name = |group| match keyspaces.get(&group) {
        Some(name) => name.clone(),
        None => shown_name(&group_name(group)).to_owned(),
    };
    let seats = |is_meant: fn(Seat) -> bool| {
        let seats = node.groups.iter().filter(|seat| is_meant(seat.seat));
        crate::status::names(seats.map(|seat| seat.group), name)
    };
    let lag = node.groups.iter().filter_map(|seat| seat.lag).max();
    let mut state = node.state.name().to_owned();
    let is_coming = matches!(node.state, NodeState::Invited | NodeState::Joining);
    if let Some(other) = node.replaces.filter(|_| is_coming) {
        state = format!("{state} for {other}");
    }
    if let Some(chunks) = node.chunks_left {
        state = format!("{state}, {chunks} chunks left");
    }
    vec![
        node.node.to_string(),
        node.address.clone(),
        node.location.to_string(),
        state,
        if node.up { "yes" } else { "no" }.to_owned(),
        seats(|seat| seat == Seat::Voter),
        seats(|seat| seat != Seat::Voter),
        node.leads().to_string(),
        lag.map(|lag| lag.to_string()).unwrap_or_default(),
    ]
}
