//! `onefold doctor`: what is wrong or soon will be, one line each with the remedy.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use clap::{Args, ValueEnum};
use onefold_admin::doctor::{Check, Finding, Severity, judge_machine, judge_report};
use onefold_admin::{ClusterReport, ReportParts, ServiceOwner};
use onefold_client::{Client, ClientError};
use onefold_doctor::bundle::{Bundle, Findings};
use onefold_doctor::{machine, ports};
use onefold_transport::RemoteCode;
use serde::Serialize;

use crate::Global;
use crate::output::{self, Format, bytes, print_outcome};
use crate::status::compat;

/// Lines of one check in a table; JSON has all.
const LINES_SHOWN_MAX: usize = 10;

/// While a group lacks a leader, these do not pass: their work stands still, or what nodes know of it is out of date.
const CHECKS_NEEDING_LEADERS: [Check; 5] =
    [Check::Services, Check::Backups, Check::Writes, Check::Workers, Check::Notifications];

/// The flags.
#[derive(Args)]
pub struct DoctorArgs {
    /// The lowest severity that makes the exit code 1.
    #[arg(long, default_value = "warning", value_name = "SEVERITY")]
    fail_on: FailOn,

    /// Also write a support bundle, a .tar.gz with the findings and each node's settings, metrics and
    /// recent log. It has no secrets and none of the stored data. The exit code then says whether it was written.
    #[arg(long, value_name = "FILE")]
    bundle: Option<PathBuf>,

    /// Ask no cluster, and check whether this machine suits a node with its data in this folder:
    /// syncs, space, open files.
    #[arg(long, value_name = "DIR", conflicts_with = "bundle")]
    machine: Option<PathBuf>,
}

#[derive(Clone, Copy, ValueEnum)]
enum FailOn {
    /// Something that may be intended.
    Note,
    /// What works, and may not for long.
    Warning,
    /// What does not work.
    Failure,
}

impl From<FailOn> for Severity {
    fn from(chosen: FailOn) -> Self {
        match chosen {
            FailOn::Note => Self::Note,
            FailOn::Warning => Self::Warning,
            FailOn::Failure => Self::Failure,
        }
    }
}

/// What is printed.
#[derive(Serialize)]
struct Report {
    /// What was looked at, in words.
    subject: String,
    findings: Vec<Finding>,
    /// Checks that looked, and found nothing.
    passed: Vec<Check>,
    /// What the cluster has not told this user, in words.
    skipped: Vec<&'static str>,
}

impl Report {
    fn new(subject: String, findings: Vec<Finding>, checks: &[Check]) -> Self {
        let is_passed = |check: &Check| findings.iter().all(|finding| finding.check != *check);
        let passed = checks.iter().copied().filter(is_passed).collect();
        Self { subject, findings, passed, skipped: Vec::new() }
    }

    fn of_cluster(cluster: &ClusterReport, owners: &[ServiceOwner]) -> Self {
        let answering = cluster.statuses().count();
        let subject = format!(
            "cluster {}: {answering} of {} nodes answer",
            cluster.cluster,
            cluster.nodes.len()
        );
        let checks: &[Check] = if cluster.healths().next().is_some() {
            Check::ALL
        } else {
            &[Check::Nodes, Check::Leaders, Check::Replicas]
        };
        let mut findings = judge_report(cluster);
        findings.extend(owners.iter().filter_map(ServiceOwner::finding));
        findings.sort_by_key(|finding| (Reverse(finding.severity), finding.check));
        let mut report = Self::new(subject, findings, checks);
        if cluster.mounts.is_none() {
            report.passed.retain(|check| *check != Check::Mounts);
            report.skipped.push("the mounts");
        }
        if cluster.account_quotas.is_none() {
            report.skipped.push("the quotas of accounts");
        }
        if cluster.notifications.is_none() {
            report.passed.retain(|check| *check != Check::Notifications);
            report.skipped.push("the webhooks");
        }
        if cluster.nodes.iter().all(|member| member.workers.is_none()) {
            report.passed.retain(|check| *check != Check::Workers);
        }
        let lacks_leader = |finding: &Finding| {
            finding.check == Check::Leaders && finding.severity != Severity::Note
        };
        if report.findings.iter().any(lacks_leader) {
            report.passed.retain(|check| !CHECKS_NEEDING_LEADERS.contains(check));
        }
        report
    }

    fn of_machine(folder: &Path) -> anyhow::Result<Self> {
        let machine = machine::examine(folder).with_context(|| {
            format!("cannot write in {folder:?}; name a folder on the node's disk that this user may write in")
        })?;
        let free = machine.disk.map(|disk| format!(", {} are free", bytes(disk.free_bytes)));
        let free = free.unwrap_or_default();
        let subject = format!("{folder:?}: a sync takes {:.2} ms{free}", machine.syncs.mean_ms());
        let findings = judge_machine("this machine", &machine);
        Ok(Self::new(subject, findings, &[Check::Space, Check::Disk, Check::OpenFiles]))
    }

    fn of_silence(error: &anyhow::Error) -> Self {
        let is_denied = matches!(
            error.downcast_ref(),
            Some(ClientError::Call(call)) if call.remote_code() == Some(RemoteCode::Denied)
        );
        let remedy = if is_denied {
            "log in as a reader, an operator or an administrator"
        } else {
            "a node that does not start says why in its log (`journalctl -u onefold`), \
             one that waits at /readyz of its HTTP port"
        };
        let finding = Finding::new(Severity::Failure, Check::Nodes, error.to_string(), remedy);
        Self::new("no node could be asked".to_owned(), vec![finding], &[])
    }

    fn text(&self) -> String {
        let mut lines = vec![self.subject.clone(), String::new()];
        for alike in self.findings.chunk_by(|a, b| (a.severity, a.check) == (b.severity, b.check)) {
            let head = format!("{:8} {:13}", alike[0].severity.name(), alike[0].check.name());
            let shown = alike.iter().take(LINES_SHOWN_MAX);
            lines.extend(shown.map(|finding| format!("{head} {}", plain(&finding.to_string()))));
            if let Some(more @ 1..) = alike.len().checked_sub(LINES_SHOWN_MAX) {
                lines.push(format!("{head} and {more} more, which --output json lists"));
            }
        }
        if !self.skipped.is_empty() {
            let parts = self.skipped.join(" and ");
            let why = "the cluster has not reported them; that takes a majority of its nodes, and an administrator or a reader";
            lines.push(format!("{:8} {parts}: {why}", "skipped"));
        }
        if !self.passed.is_empty() {
            let names: Vec<_> = self.passed.iter().map(|check| check.name()).collect();
            lines.push(format!("{:8} {}", "ok", names.join(", ")));
        }
        lines.join("\n")
    }
}

/// Findings quote other machines, and a terminal must not obey those.
fn plain(text: &str) -> String {
    output::plain(text.replace(char::is_control, " "))
}

/// The report, and a client of the node that gave it.
async fn gather(global: &Global) -> anyhow::Result<(Client, ClusterReport)> {
    let client = global.client().await?;
    let answer = client.report(ReportParts::for_doctor()).await;
    let (client, mut report) = match answer {
        Err(error) if compat::is_unknown(&error) => compat::doctor_report(client).await?,
        answer => (client, answer?),
    };
    report.visitor = Some(ports::visit(&client, &report).await);
    Ok((client, report))
}

/// As with the parts of the report, what is missing is not judged.
async fn owners(client: &Client, cluster: &ClusterReport) -> Vec<ServiceOwner> {
    if cluster.services.is_empty() {
        return Vec::new();
    }
    client.service_owners().await.unwrap_or_default()
}

/// Runs the verb.
pub async fn run(arguments: DoctorArgs, global: &Global) -> anyhow::Result<ExitCode> {
    // Before the cluster is troubled.
    let bundle = arguments.bundle.as_deref().map(Bundle::begin).transpose()?;
    let (report, cluster) = match &arguments.machine {
        Some(folder) => (Report::of_machine(folder)?, None),
        None => match gather(global).await {
            Ok((client, cluster)) => {
                let owners = owners(&client, &cluster).await;
                (Report::of_cluster(&cluster, &owners), Some((client, cluster)))
            }
            Err(error) => (Report::of_silence(&error), None),
        },
    };
    if let Some((bundle, path)) = bundle.zip(arguments.bundle) {
        let findings =
            Findings { text: report.text() + "\n", json: serde_json::to_vec_pretty(&report)? };
        let mut written = format!("the support bundle is {path:?}");
        for line in bundle.write(&findings, cluster).await? {
            written += &format!("\nnot in it: {}", plain(&line));
        }
        print_outcome(global.format(), &report, &report.text())?;
        match global.format() {
            Format::Table => println!("\n{written}"),
            Format::Json => eprintln!("{written}"),
        }
        return Ok(ExitCode::SUCCESS);
    }
    print_outcome(global.format(), &report, &report.text())?;
    let fails = report.findings.iter().any(|it| it.severity >= arguments.fail_on.into());
    Ok(if fails { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finding_is_one_line_and_many_alike_are_counted() {
        let problem = "a\n\u{1b}[2Jb".to_owned();
        let finding = Finding::new(Severity::Warning, Check::Ports, problem, "c");
        let text =
            Report::new("x".to_owned(), vec![finding; 12], &[Check::Ports, Check::Disk]).text();
        let lines: Vec<_> = text.lines().skip(2 + LINES_SHOWN_MAX - 1).collect();
        let expected = [
            "warning  ports         a  [2Jb; c",
            "warning  ports         and 2 more, which --output json lists",
            "ok       disk",
        ];
        assert_eq!(lines, expected);
    }
}
