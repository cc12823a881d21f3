//! `onefold status`: the cluster at a glance.
//!
//! A small cluster is shown node by node, with its troubles last. A large one begins with its troubles, and has a
//! summary in place of the nodes that are well.

mod nodes;

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

use futures::{StreamExt, stream};
use onefold_admin::doctor::{
    Finding, Severity, explain_repairs, judge_delays, judge_disks, judge_full_nodes, judge_status,
    judge_workers, namespace_tolerance,
};
use onefold_admin::words::duration;
use onefold_admin::{ClusterStatus, ServiceInfo, ServiceState, StatusDetails, WorkerState};
use onefold_client::{Client, ClientError};
use onefold_image::Cluster;
use onefold_image::records::{UNFINISHED, Unfinished};
use onefold_kv::RangeRequest;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout, timeout_at};

pub use self::nodes::{SMALL_CLUSTER_NODES_MAX, names};
use crate::copying::copying;
use crate::fs::mount;
use crate::output::{Format, bytes, plain, print_json, print_rows, time};
use crate::placement;

/// Troubles of one kind that are named without `--all`; further ones are only counted.
const TROUBLES_SHOWN_MAX: usize = 10;

/// How long all may take that is shown beside the status. What is later is left out.
const EXTRAS_TIMEOUT: Duration = Duration::from_secs(10);

/// How long other nodes are asked for the details. This machine may not reach them.
const DETAILS_TIMEOUT: Duration = Duration::from_secs(3);

/// Other nodes that are asked at once. Each of them asks all nodes.
const OTHERS_AT_ONCE_MAX: usize = 3;

/// The flags of the verb.
#[derive(clap::Args)]
pub struct StatusArgs {
    /// Also list each node's background workers, with their states and last errors.
    #[arg(long)]
    workers: bool,
    /// Also list where each group is, and the load of nodes, groups and buckets, the busiest first.
    #[arg(long)]
    placement: bool,
    /// Also list the latest events: nodes that joined, fell silent or died, replicas that moved, elections.
    #[arg(long)]
    events: bool,
    /// Shorten nothing: list every node of a cluster of more than 20, and every group, worker and trouble.
    #[arg(long)]
    all: bool,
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
    let asking = ask_others(client, status, async |other| other.status_details().await);
    Some(timeout(DETAILS_TIMEOUT, asking).await.ok()??.1)
}

/// The first answer of a node other than the one that gave `status`, and a client of it. Nodes of another
/// version are asked first.
pub async fn ask_others<T>(
    client: &Client,
    status: &ClusterStatus,
    ask: impl AsyncFn(&Client) -> Result<T, ClientError>,
) -> Option<(Client, T)> {
    let answering = status.nodes.iter().filter_map(|it| Some((it, &it.status.as_ref()?.version)));
    let (first, mut others): (Vec<_>, Vec<_>) =
        answering.partition(|(it, _)| it.node == status.answered_by);
    others.sort_by_key(|(_, version)| first.iter().any(|(_, of_first)| of_first == version));
    let answers = stream::iter(others).map(async |(node, _)| {
        let other = client.at(Some(status.cluster), vec![node.address.clone()]).ok()?;
        let answer = ask(&other).await.ok()?;
        Some((other, answer))
    });
    answers
        .buffer_unordered(OTHERS_AT_ONCE_MAX)
        .filter_map(std::future::ready)
        .boxed_local()
        .next()
        .await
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
    let (deadline, is_text) = (Instant::now() + EXTRAS_TIMEOUT, format == Format::Table);
    let (status, answer, full, placement, buckets, events, mounts, delays, extras) = tokio::join!(
        async { if is_text { client.brief_status().await } else { client.status().await } },
        client.status_details(),
        client.full_nodes(),
        client.placement(),
        async {
            let asking =
                arguments.placement.then(|| timeout_at(deadline, client.busiest_buckets()))?;
            asking.await.ok()?.ok()?
        },
        async { if arguments.events { client.events().await.map(Some) } else { Ok(None) } },
        mount::for_status(client),
        client.delays(),
        async { if is_text { Extras::gather(client, deadline).await } else { Extras::default() } },
    );
    let (status, events, mounts) = (status?, events?, mounts.unwrap_or_default().live);
    // An older node, or a cluster without a controller, still has a status.
    let placement = if arguments.placement { Some(placement?) } else { placement.ok() };
    let details = details(client, answer, &status).await;
    let mut troubles = judge_status(&status);
    troubles
        .extend(details.iter().flat_map(judge_disks).filter(|it| it.severity == Severity::Failure));
    let full = full.unwrap_or_default();
    troubles.extend(judge_full_nodes(&full));
    placement.iter().for_each(|it| placement::heed_maintenance(&mut troubles, it));
    let delays = delays.ok();
    if let Some(delays) = &delays {
        explain_repairs(&mut troubles, delays);
    }
    let code = if troubles.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE };
    if !is_text {
        let mut value = serde_json::to_value(&status)?;
        // The number does not fit into what many readers of JSON take for numbers.
        value["cluster"] = status.cluster.to_string().into();
        add_details(&mut value, &status, details.as_ref());
        value["full_nodes"] = json!(full);
        value["placement"] = json!(placement);
        value["delays"] = json!(delays);
        value["mounts"] = mounts.iter().map(mount::as_json).collect();
        if arguments.placement {
            value["busiest_buckets"] = json!(buckets);
        }
        if let Some(events) = events {
            value["events"] = json!(events);
        }
        return print_json(&value).map(|()| code);
    }

    let is_large = status.nodes.len() > SMALL_CLUSTER_NODES_MAX;
    let troubles = trouble_lines(&troubles, extras.has_unfinished_restore, arguments.all);
    println!("cluster {}\n", status.cluster);
    if is_large && !troubles.is_empty() {
        println!("{}\n", troubles.join("\n"));
    }
    if is_large {
        nodes::summary(&status).iter().for_each(|line| println!("{line}"));
    }
    if !is_large || arguments.all {
        nodes::print_table(&status)?;
    }
    if let Some(details) = &details {
        crate::disk::print_status(&details.disks, arguments.all)?;
    }
    print_files(&status);
    let redundancy = details.as_ref().and_then(|it| it.redundancy.as_ref());
    redundancy.and_then(crate::fs::storage::summary).inspect(|line| println!("{line}"));
    mount::print_summary(&mounts, arguments.all);
    print_services(&extras.services);
    extras.sites.iter().for_each(|sites| println!("{sites}"));
    details.iter().flat_map(notices).for_each(|line| println!("{line}"));
    for finding in delays.iter().flat_map(judge_delays) {
        println!("{}", plain(finding.to_string()));
    }
    if let Some(placement) = &placement {
        let notices = placement::notices(placement, arguments.placement || arguments.all);
        notices.iter().for_each(|line| println!("{line}"));
        if arguments.placement {
            placement::print_loads(placement, arguments.all)?;
            placement::print_buckets(&buckets.unwrap_or_default())?;
        }
    }
    if let Some(events) = events {
        placement::print_events(&events)?;
    }
    if arguments.workers {
        print_workers(&status, details.as_ref(), !is_large || arguments.all)?;
    }
    if !is_large {
        troubles.iter().for_each(|line| println!("{line}"));
    }
    Ok(code)
}

/// What only the text shows.
#[derive(Default)]
struct Extras {
    services: Vec<ServiceInfo>,
    sites: Option<String>,
    has_unfinished_restore: bool,
}

impl Extras {
    async fn gather(client: &Client, deadline: Instant) -> Self {
        let (services, sites, has_unfinished_restore) = tokio::join!(
            timeout_at(deadline, client.services()),
            crate::standby::summary(client),
            has_unfinished_restore(client),
        );
        let services = services.ok().and_then(Result::ok).unwrap_or_default();
        Self { services, sites, has_unfinished_restore }
    }
}

fn trouble_lines(
    troubles: &[Finding],
    has_unfinished_restore: bool,
    shows_all: bool,
) -> Vec<String> {
    let mut lines = Vec::new();
    if has_unfinished_restore {
        let text = "! a restore has begun and not ended: no writes are taken; wait for it, or run it again";
        lines.push(text.to_owned());
    }
    let mut counts = BTreeMap::<_, usize>::new();
    for trouble in troubles {
        let count = counts.entry(trouble.check).or_default();
        *count += 1;
        if shows_all || *count <= TROUBLES_SHOWN_MAX {
            lines.push(format!("! {trouble}"));
        }
    }
    for (check, count) in
        counts.into_iter().filter(|(_, count)| !shows_all && *count > TROUBLES_SHOWN_MAX)
    {
        let (more, check) = (count - TROUBLES_SHOWN_MAX, check.name());
        lines.push(format!("! and {more} more about {check}; see `onefold status --all`"));
    }
    lines
}

/// What no node could report is `null`.
fn add_details(value: &mut Value, status: &ClusterStatus, details: Option<&StatusDetails>) {
    value["redundancy"] = json!(details.and_then(|it| it.redundancy.as_ref()));
    value["namespace_tolerance"] = json!(namespace_tolerance(status));
    for (place, report) in status.nodes.iter().enumerate() {
        value["nodes"][place]["disks"] = json!(details.and_then(|it| it.disks.get(&report.node)));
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

fn print_workers(
    status: &ClusterStatus,
    details: Option<&StatusDetails>,
    shows_all: bool,
) -> anyhow::Result<()> {
    let (mut rows, mut unknown) = (Vec::new(), Vec::new());
    for report in status.nodes.iter().filter(|report| report.status.is_some()) {
        match details.and_then(|it| it.workers.get(&report.node)) {
            Some(workers) => rows.extend(workers.iter().map(|worker| (report.node, worker))),
            None => unknown.push(report.node),
        }
    }
    let count = rows.len();
    rows.retain(|(_, worker)| shows_all || worker.state == WorkerState::Failing);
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
    if let hidden @ 1.. = count - rows.len() {
        println!("{hidden} workers are idle or busy; --all lists them");
    }
    for node in unknown {
        println!(
            "node {node} does not report its workers: it runs an older release, or answered late"
        );
    }
    Ok(())
}

fn print_files(status: &ClusterStatus) {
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

#[cfg(test)]
mod tests {
    use onefold_admin::doctor::Check;

    use super::*;

    #[test]
    fn many_troubles_of_one_kind_hide_no_other_kind() {
        let trouble = |check| Finding::new(Severity::Failure, check, format!("{check:?}"), "r");
        let mut troubles = vec![trouble(Check::Leaders); 1000];
        troubles.push(trouble(Check::Space));
        let lines = trouble_lines(&troubles, false, false);
        let more = "! and 990 more about leaders; see `onefold status --all`";
        assert_eq!(lines[TROUBLES_SHOWN_MAX - 1..], ["! Leaders; r", "! Space; r", more]);
        assert_eq!(trouble_lines(&troubles, false, true).len(), 1001);
    }
}
