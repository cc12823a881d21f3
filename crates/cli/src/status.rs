//! `onefold status`: the cluster at a glance.

use std::process::ExitCode;
use std::time::Duration;

use futures::FutureExt;
use futures::future::select_ok;
use onefold_admin::doctor::{judge_status, judge_workers};
use onefold_admin::words::duration;
use onefold_admin::{ClusterStatus, NodeReport, Role, ServiceInfo, ServiceState, StatusDetails};
use onefold_client::{Client, ClientError};
use onefold_image::Cluster;
use onefold_image::records::{UNFINISHED, Unfinished};
use onefold_kv::{Kv, RangeRequest};
use onefold_types::GroupId;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::copying::copying;
use crate::output::{Format, bytes, plain, print_json, print_rows, time};
use crate::placement;

/// Keyspaces that a row names; further ones are only counted.
const KEYSPACES_SHOWN_MAX: usize = 4;

/// How long other nodes are asked for the details. This machine may not reach them.
const DETAILS_TIMEOUT: Duration = Duration::from_secs(3);

/// The flags of the verb.
#[derive(clap::Args)]
pub struct StatusArgs {
    /// Also list each node's background workers, with their states and last errors.
    #[arg(long)]
    workers: bool,
    /// Also list where each group is, and what groups and nodes take and write, the busiest first.
    #[arg(long)]
    placement: bool,
    /// Also list the latest events: nodes that joined, fell silent or died, replicas that moved, elections.
    #[arg(long)]
    events: bool,
}

/// The details in `answer`. If the node that gave it runs an older release, those of any newer one.
pub async fn details(
    client: &Client,
    answer: Result<StatusDetails, ClientError>,
    status: &ClusterStatus,
) -> Option<StatusDetails> {
    if answer.is_ok() {
        return answer.ok();
    }
    let ask = async |node: &NodeReport| {
        client.at(Some(status.cluster), vec![node.address.clone()])?.status_details().await
    };
    let others =
        status.nodes.iter().filter(|it| it.status.is_some() && it.node != status.answered_by);
    let asking: Vec<_> = others.map(|node| ask(node).boxed_local()).collect();
    if asking.is_empty() {
        return None;
    }
    Some(timeout(DETAILS_TIMEOUT, select_ok(asking)).await.ok()?.ok()?.0)
}

/// False where that cannot be found out at once.
async fn has_unfinished_restore(client: &Client) -> bool {
    let cluster = Cluster::new(client.any_node().clone());
    let note = RangeRequest { serializable: true, ..RangeRequest::key(UNFINISHED) };
    let Ok(Ok(found)) = timeout(Duration::from_secs(2), cluster.system().range(note)).await else {
        return false;
    };
    let mut notes = found.kvs.iter().filter_map(|note| serde_json::from_slice(&note.value).ok());
    notes.any(|note| matches!(note, Unfinished::Restore | Unfinished::Opening))
}

/// Runs the verb. The exit code is 0 when every node answers and every group has a leader.
pub async fn run(
    arguments: StatusArgs,
    client: &Client,
    format: Format,
) -> anyhow::Result<ExitCode> {
    let (status, answer, placement) =
        tokio::join!(client.status(), client.status_details(), client.placement());
    let status = status?;
    // An older node, or a cluster without a controller, still has a status.
    let placement = if arguments.placement { Some(placement?) } else { placement.ok() };
    let events = if arguments.events { Some(client.events().await?) } else { None };
    let details = details(client, answer, &status).await;
    let troubles = judge_status(&status);
    match format {
        Format::Json => {
            let mut value = serde_json::to_value(&status)?;
            // The number does not fit into what many readers of JSON take for numbers.
            value["cluster"] = status.cluster.to_string().into();
            add_details(&mut value, &status, details.as_ref());
            value["placement"] = json!(placement);
            if let Some(events) = events {
                value["events"] = json!(events);
            }
            print_json(&value)?;
        }
        Format::Table => {
            print_table(&status)?;
            print_services(&client.services().await.unwrap_or_default());
            if let Some(sites) = crate::standby::summary(client).await {
                println!("{sites}");
            }
            details.iter().flat_map(notices).for_each(|line| println!("{line}"));
            if let Some(placement) = &placement {
                placement::notices(placement, arguments.placement)
                    .iter()
                    .for_each(|line| println!("{line}"));
                if arguments.placement {
                    placement::print_loads(placement)?;
                }
            }
            if let Some(events) = events {
                placement::print_events(&events)?;
            }
            if arguments.workers {
                print_workers(&status, details.as_ref())?;
            }
            if has_unfinished_restore(client).await {
                println!(
                    "! a restore has begun and not ended: no writes are taken; wait for it, or run it again"
                );
            }
            for trouble in &troubles {
                println!("! {trouble}");
            }
        }
    }
    Ok(if troubles.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// What no node could report is `null`.
fn add_details(value: &mut Value, status: &ClusterStatus, details: Option<&StatusDetails>) {
    for (place, report) in status.nodes.iter().enumerate() {
        value["nodes"][place]["workers"] =
            json!(details.and_then(|it| it.workers.get(&report.node)));
    }
    value["ownerless"] = json!(details.map(|it| &it.ownerless));
    let forced = details.and_then(|it| it.forced);
    value["forced"] = json!(forced);
    if let Some(forced) = forced {
        value["forced"]["former"] = forced.former.to_string().into();
    }
}

/// What an operator should know, and that leaves the exit code as it is.
fn notices(details: &StatusDetails) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(forced) = details.forced {
        lines.push(format!(
            "forced with --force-new-cluster from node {} of cluster {}, whose writes after {} UTC are not here",
            forced.survivor,
            forced.former,
            time(forced.newest_entry.get()),
        ));
    }
    if !details.ownerless.services.is_empty() {
        lines.push(format!(
            "services without an owner, which may change every key and file: {}; run `onefold service take-over` for each",
            plain(details.ownerless.services.join(", ")),
        ));
    }
    if details.ownerless.backup_schedule {
        lines.push("the backup schedule has no owner; set it again as an administrator".to_owned());
    }
    if let failing @ 1.. = judge_workers(details).len() {
        lines.push(format!(
            "background workers that keep failing: {failing}; see `onefold status --workers`"
        ));
    }
    lines
}

fn print_workers(status: &ClusterStatus, details: Option<&StatusDetails>) -> anyhow::Result<()> {
    let (mut rows, mut unknown) = (Vec::new(), Vec::new());
    for report in status.nodes.iter().filter(|report| report.status.is_some()) {
        match details.and_then(|it| it.workers.get(&report.node)) {
            Some(workers) => rows.extend(workers.iter().map(|worker| (report.node, worker))),
            None => unknown.push(report.node),
        }
    }
    println!();
    let head = ["node", "worker", "state", "for", "errors", "last error"];
    print_rows(Format::Table, &head, &rows, |(node, worker)| {
        let error = worker.last_error.as_ref().map(|error| {
            let message = plain(error.message.replace(char::is_control, " "));
            format!("{}: {message}", time(error.at.get()))
        });
        vec![
            node.to_string(),
            plain(worker.name.clone()),
            worker.state.name().to_owned(),
            duration(worker.elapsed_s),
            worker.errors_total.to_string(),
            error.unwrap_or_default(),
        ]
    })?;
    for node in unknown {
        println!(
            "node {node} does not report its workers: it runs an older release, or answered late"
        );
    }
    Ok(())
}

fn print_table(status: &ClusterStatus) -> anyhow::Result<()> {
    println!("cluster {}\n", status.cluster);
    let head = ["node", "state", "peer", "etcd", "s3", "http", "leads", "log", "table"];
    print_rows(Format::Table, &head, &status.nodes, |node| node_cells(status, node))?;
    println!();
    if let Some(files) = &status.files {
        println!(
            "{} files in {} buckets, {}; {} chunks, {} short of replicas, {} unavailable, {} \
             being replicated",
            files.files,
            files.buckets,
            bytes(files.file_bytes),
            files.chunks,
            files.chunks_under_replicated,
            files.chunks_unavailable,
            files.repairs_running,
        );
        if let Some(copying) = copying(files) {
            println!("{copying}");
        }
    }
    Ok(())
}

fn print_services(services: &[ServiceInfo]) {
    if services.is_empty() {
        return;
    }
    let count = |state| services.iter().filter(|service| service.state == state).count();
    println!(
        "{} services: {} protected, {} alone, {} starting, {} unavailable",
        services.len(),
        count(ServiceState::Protected),
        count(ServiceState::Alone),
        count(ServiceState::Starting),
        count(ServiceState::Unavailable),
    );
}

fn node_cells(cluster: &ClusterStatus, report: &NodeReport) -> Vec<String> {
    let mut cells = vec![report.node.to_string()];
    let Some(status) = &report.status else {
        cells.extend(["no answer".to_owned(), report.address.clone()]);
        cells.resize(9, String::new());
        return cells;
    };
    let led = status
        .groups
        .iter()
        .filter(|group| {
            group.role == Role::Leader && cluster.leader(group.group) == Some(report.node)
        })
        .map(|group| group.group);
    cells.extend([
        "ready".to_owned(),
        report.address.clone(),
        status.etcd.clone(),
        status.s3.clone(),
        status.http.clone(),
        names(led, |group| cluster.group_name(group)),
        bytes(status.log_bytes),
        bytes(status.table_bytes),
    ]);
    cells
}

/// The names of groups, as far as a row has room for them.
pub fn names(groups: impl Iterator<Item = GroupId>, name: impl Fn(GroupId) -> String) -> String {
    let groups: Vec<_> = groups.collect();
    let own = groups.iter().filter(|group| !group.is_keyspace()).count();
    let shown = own + KEYSPACES_SHOWN_MAX;
    let mut names: Vec<_> = groups.iter().take(shown).map(|group| name(*group)).collect();
    if groups.len() > shown {
        names.push(format!("+{}", groups.len() - shown));
    }
    names.join(" ")
}
