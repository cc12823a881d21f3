//! `onefold status`: the cluster at a glance.
//!
//! A small cluster is shown node by node, with its troubles last. A large one begins with its troubles, and has a
//! summary in place of the nodes that are well.

pub mod compat;
mod json;
mod nodes;

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

use onefold_admin::doctor::{self, Finding, failing_workers, judge_delays, judge_zones};
use onefold_admin::words::duration;
use onefold_admin::{ClusterReport, PlacementStatus, ReportParts, ServiceState, WorkerState};
use onefold_client::{CallError, Client, ClientError};
use onefold_files::mount::MountInfo;
use onefold_image::Cluster;
use onefold_image::records::Unfinished;
use onefold_kv::RangeRequest;
use onefold_records::schema;
use onefold_transport::RemoteError;
use tokio::time::timeout;

pub use self::nodes::{SMALL_CLUSTER_NODES_MAX, names};
use crate::copying::copying;
use crate::fs::mount;
use crate::output::{Format, bytes, counted, plain, print_json, print_rows, time};
use crate::placement;

/// Troubles of one kind that are named without `--all`; further ones are only counted.
const TROUBLES_SHOWN_MAX: usize = 10;

/// The flags of the verb.
#[derive(clap::Args)]
pub struct StatusArgs {
    /// Also list each node's background workers, with their states and last errors.
    #[arg(long)]
    workers: bool,
    /// Also list where each group is, and the load of nodes, groups and buckets, the busiest first.
    #[arg(long)]
    placement: bool,
    /// Also list the latest events: nodes that joined, became unreachable or died, replicas that moved, elections.
    #[arg(long)]
    events: bool,
    /// Shorten nothing: list every node of a cluster of more than 20, and every group, worker and trouble.
    #[arg(long)]
    all: bool,
}

impl StatusArgs {
    /// No more than is shown, since some parts grow with the cluster.
    fn parts(&self, format: Format) -> ReportParts {
        let is_json = format == Format::Json;
        let mut parts = ReportParts::default();
        parts.status = true;
        parts.all_keyspaces = is_json;
        parts.details = true;
        parts.all_workers = is_json || self.workers;
        parts.services = !is_json;
        parts.delays = true;
        parts.placement = true;
        parts.events = self.events;
        parts.mounts = true;
        parts.notifications = true;
        parts.imports = true;
        parts.busiest_buckets = self.placement;
        parts
    }
}

/// The report, also from a node of an earlier release.
pub async fn report(client: &Client, parts: ReportParts) -> Result<ClusterReport, ClientError> {
    match client.report(parts).await {
        Err(error) if compat::is_unknown(&error) => compat::status_report(client, parts).await,
        answer => answer,
    }
}

/// None on an older node, and in a cluster without a controller.
fn placement_of(report: &ClusterReport) -> Option<&PlacementStatus> {
    report.placement.as_ref()?.as_ref().ok()
}

fn live_mounts(report: &ClusterReport) -> &[MountInfo] {
    match &report.mounts {
        Some(mounts) => &mounts.live,
        None => &[],
    }
}

/// Why a part is missing that a flag has asked for, in the form that [`explain`](crate::reach::explain) knows.
fn missing(error: &RemoteError) -> anyhow::Error {
    ClientError::Call(CallError::Remote(error.clone())).into()
}

/// False where that cannot be found out at once.
async fn has_unfinished_restore(client: &Client) -> bool {
    let cluster = Cluster::new(client.any_node().clone());
    let note =
        RangeRequest { serializable: true, ..RangeRequest::key(schema::UNFINISHED_LOAD.key) };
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
    let (answer, extras) =
        tokio::join!(report(client, arguments.parts(format)), Extras::gather(client, format));
    let report = answer?;
    if let Some(Err(error)) = &report.events {
        return Err(missing(error));
    }
    if arguments.placement
        && let Some(Err(error)) = &report.placement
    {
        return Err(missing(error));
    }
    let mut troubles = doctor::troubles(&report);
    if let Some(placement) = placement_of(&report) {
        placement::heed_maintenance(&mut troubles, placement);
    }
    match format {
        Format::Json => print_json(&json::of_cluster(&report, &arguments))?,
        Format::Table => print_text(&report, &troubles, &extras, &arguments)?,
    }
    Ok(if troubles.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn print_text(
    report: &ClusterReport,
    troubles: &[Finding],
    extras: &Extras,
    arguments: &StatusArgs,
) -> anyhow::Result<()> {
    let is_large = report.nodes.len() > SMALL_CLUSTER_NODES_MAX;
    let troubles = trouble_lines(troubles, extras.has_unfinished_restore, arguments.all);
    println!("cluster {}\n", report.cluster);
    if is_large && !troubles.is_empty() {
        println!("{}\n", troubles.join("\n"));
    }
    if is_large {
        print_lines(&nodes::summary(report));
    }
    if !is_large || arguments.all {
        nodes::print_table(report)?;
    }
    let zones = report.zones();
    if zones.len() > 1 {
        println!();
        crate::zone::print_zones(&zones, Format::Table)?;
    }
    let disks = report.nodes.iter().filter_map(|member| Some((member.node, member.disks.clone()?)));
    crate::disk::print_status(&disks.collect(), arguments.all)?;
    print_files(report);
    let redundancy = report.redundancy.as_ref().filter(|_| !counts_on_silent_node(report));
    if let Some(line) = redundancy.and_then(crate::fs::storage::summary) {
        println!("{line}");
    }
    mount::print_summary(live_mounts(report), arguments.all);
    if let Some(line) = report.notifications.as_ref().and_then(crate::s3::webhooks::summary) {
        println!("{line}");
    }
    for import in &report.imports {
        println!("{}", crate::fs::import::summary(import));
    }
    if let Some(line) = crate::s3::kms::summary(report) {
        println!("{line}");
    }
    print_services(report);
    if let Some(sites) = &extras.sites {
        println!("{sites}");
    }
    print_lines(&notices(report));
    if let Some(placement) = placement_of(report) {
        print_lines(&placement::notices(placement, arguments.placement || arguments.all));
        if arguments.placement {
            placement::print_loads(placement, arguments.all)?;
            placement::print_buckets(report.busiest_buckets.as_deref().unwrap_or_default())?;
        }
    }
    if let Some(Ok(events)) = &report.events {
        placement::print_events(events)?;
    }
    if arguments.workers {
        print_workers(report, !is_large || arguments.all)?;
    }
    if !is_large {
        print_lines(&troubles);
    }
    Ok(())
}

fn print_lines(lines: &[String]) {
    for line in lines {
        println!("{line}");
    }
}

/// What the text shows beside the report: the records of standbys and restores, which their own commands read.
#[derive(Default)]
struct Extras {
    sites: Option<String>,
    has_unfinished_restore: bool,
}

impl Extras {
    async fn gather(client: &Client, format: Format) -> Self {
        if format == Format::Json {
            return Self::default();
        }
        let (sites, has_unfinished_restore) =
            tokio::join!(crate::standby::summary(client), has_unfinished_restore(client));
        Self { sites, has_unfinished_restore }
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

/// What an operator should know, and that leaves the exit code as it is.
fn notices(report: &ClusterReport) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(forced) = report.forced {
        lines.push(format!(
            "forced with --force-new-cluster from node {} of cluster {}, whose writes after {} are not here",
            forced.survivor,
            forced.former,
            time(forced.newest_entry.get()),
        ));
    }
    lines.extend(judge_zones(report).iter().map(ToString::to_string));
    let ownerless = report.ownerless.clone().unwrap_or_default();
    if !ownerless.services.is_empty() {
        lines.push(format!(
            "services without an owner, which may change every key and file: {}; run `onefold service take-over` for each",
            plain(ownerless.services.join(", ")),
        ));
    }
    if ownerless.backup_schedule {
        lines.push("the backup schedule has no owner; set it again as an administrator".to_owned());
    }
    if let failing @ 1.. = failing_workers(report).len() {
        lines.push(format!(
            "background workers that keep failing: {failing}; see `onefold status --workers`"
        ));
    }
    for finding in report.delays.iter().flat_map(judge_delays) {
        lines.push(plain(finding.to_string()));
    }
    lines
}

fn print_workers(report: &ClusterReport, shows_all: bool) -> anyhow::Result<()> {
    let mut rows = Vec::new();
    let mut unknown = Vec::new();
    for member in report.nodes.iter().filter(|member| member.status.is_some()) {
        match &member.workers {
            Some(workers) => rows.extend(workers.iter().map(|worker| (member.node, worker))),
            None => unknown.push(member.node),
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

/// Whether the figures of files still count on a node that has not answered, as they do for some seconds.
fn counts_on_silent_node(report: &ClusterReport) -> bool {
    let is_silent =
        |node| report.nodes.iter().any(|member| member.node == node && member.status.is_none());
    let mut servers = report.files.iter().flat_map(|files| &files.servers);
    servers.any(|server| server.alive && is_silent(server.node))
}

fn print_files(report: &ClusterReport) {
    if let Some(files) = &report.files {
        println!(
            "{} in {}, {}; {}, {} under-replicated, {} unavailable, {} being replicated",
            counted(files.files, "file"),
            counted(files.buckets, "bucket"),
            bytes(files.file_bytes),
            counted(files.chunks, "chunk"),
            files.chunks_under_replicated,
            files.chunks_unavailable,
            files.repairs_running,
        );
        if let Some(copying) = copying(files) {
            println!("{copying}");
        }
    }
    if let Some(check) = report.file_check().filter(|check| check.files > 0) {
        let rest = if check.unchecked_groups > 0 { "; others are not checked yet" } else { "" };
        println!(
            "{} checked {} ago, {} unreadable{rest}",
            counted(check.files, "file"),
            duration(check.age_s),
            check.unreadable_files,
        );
    }
}

fn print_services(report: &ClusterReport) {
    let services = &report.services;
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
    for (name, details) in &report.service_details {
        if details.failure().is_some() {
            println!("the program of service {name} has failed; see `onefold service show {name}`");
        }
        if let Some(program) = details.program.as_ref().filter(|program| program.waiting_orders > 0)
        {
            println!("orders of service {name} that wait: {}", program.waiting_orders);
        }
    }
}

#[cfg(test)]
mod tests {
    use onefold_admin::doctor::{Check, Severity};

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
