//! `onefold backup schedule`: backups that the cluster makes itself.

use std::time::Duration;

use clap::Subcommand;
use onefold_admin::{BackupPlan, BackupSchedule, BackupTarget, Retention, Secret};
use onefold_client::{Client, ClientError, RemoteCode};
use onefold_image::Cluster;
use onefold_types::Timestamp;

use super::flags::{KeepArgs, RateArgs, TargetArgs, moment};
use super::warn_if_inside;
use crate::output::{Format, bytes, print_outcome, time};
use crate::{Global, duration};

/// How long this machine tries to reach the target of a new schedule.
const OPEN_TIMEOUT: Duration = Duration::from_secs(3);

/// What can be done.
#[derive(Subcommand)]
pub enum ScheduleCommand {
    /// Set or replace the schedule. The cluster keeps the access key and the key of the backups; a
    /// folder has to be the same on every node.
    Set {
        #[command(flatten)]
        target: Box<TargetArgs>,
        /// How often, like 1h or 24h.
        #[arg(long, value_name = "TIME", value_parser = interval)]
        every: Duration,
        /// When the first is due, which also sets the hour of the others [default: now].
        #[arg(long, value_name = "TIME", value_parser = moment)]
        first: Option<Timestamp>,
        #[command(flatten)]
        keep: KeepArgs,
        #[command(flatten)]
        rate: RateArgs,
    },
    /// Show the schedule, its last success and its last failure.
    Show,
    /// End the schedule. Its backups stay.
    Remove,
}

/// Runs the verb.
pub async fn run(command: ScheduleCommand, global: &Global) -> anyhow::Result<()> {
    let (client, format) = (global.client().await?, global.format());
    match command {
        ScheduleCommand::Set { target, every, first, keep, rate } => {
            let place = target.place()?;
            let plan = BackupPlan {
                target: place.target.clone(),
                key: place.key.as_ref().map(|key| Secret(key.reveal())),
                first,
                interval: every,
                retention: keep.retention(),
                bytes_per_second: rate.bytes_per_second,
            };
            answered(client.set_backup_schedule(plan).await)?;
            // If only the nodes reach the target, `onefold doctor` warns after the first backup.
            if matches!(place.target, BackupTarget::S3(_))
                && let Ok(Ok(repository)) = tokio::time::timeout(OPEN_TIMEOUT, place.open()).await
            {
                warn_if_inside(&repository, &Cluster::new(client.any_node().clone())).await;
            }
            crate::security::users::warn_of_expiring_rights(&client, "this schedule").await;
            show(&client, format).await
        }
        ScheduleCommand::Show => show(&client, format).await,
        ScheduleCommand::Remove => {
            let removed = answered(client.remove_backup_schedule().await)?;
            let text = if removed { "the schedule is removed" } else { "there was no schedule" };
            print_outcome(format, &serde_json::json!({ "removed": removed }), text)
        }
    }
}

fn answered<T>(answer: Result<T, ClientError>) -> anyhow::Result<T> {
    if matches!(&answer, Err(ClientError::Call(error)) if error.remote_code() == Some(RemoteCode::Unsupported))
    {
        anyhow::bail!(
            "a node runs a release without schedules of backups; upgrade all nodes first"
        );
    }
    Ok(answer?)
}

async fn show(client: &Client, format: Format) -> anyhow::Result<()> {
    let schedule = answered(client.backup_schedule().await)?;
    let none = || "there is no schedule; `onefold backup schedule set` makes one".into();
    print_outcome(format, &schedule, &schedule.as_ref().map_or_else(none, describe))
}

fn describe(schedule: &BackupSchedule) -> String {
    let utc = |moment: Timestamp| time(moment.get());
    let encrypted = if schedule.encrypted { "encrypted" } else { "not encrypted" };
    let every = i64::try_from(schedule.interval_seconds).unwrap_or(i64::MAX);
    let mut lines = vec![
        ("target", format!("{} ({encrypted})", schedule.target)),
        ("every", format!("{:#}", jiff::SignedDuration::from_secs(every))),
        ("keeps", schedule.retention.map_or_else(|| "all".into(), describe_retention)),
    ];
    if schedule.bytes_per_second > 0 {
        lines.push(("at most", format!("{}/s", bytes(schedule.bytes_per_second))));
    }
    lines.push(match schedule.running_on {
        Some(node) => ("running", format!("on node {node}")),
        None => ("next", utc(schedule.next)),
    });
    let success = schedule.last_success.as_ref().map(|it| {
        let seconds = it.duration_ms.div_ceil(1000);
        format!("{}: {}, {} added in {seconds} s", utc(it.began), it.backup, bytes(it.stored_bytes))
    });
    lines.push(("last success", success.unwrap_or_else(|| "none yet".into())));
    if let Some(failure) = &schedule.last_failure {
        let reason = failure.reason.replace(char::is_control, " ");
        lines.push((
            "last failure",
            format!("{} on node {}: {reason}", utc(failure.at), failure.node),
        ));
    }
    lines.iter().map(|(name, value)| format!("{name:14}{value}")).collect::<Vec<_>>().join("\n")
}

fn describe_retention(Retention { last, daily, weekly, monthly }: Retention) -> String {
    let rules = [(last, "last"), (daily, "daily"), (weekly, "weekly"), (monthly, "monthly")];
    let rules = rules.iter().filter(|(count, _)| *count > 0);
    rules.map(|(count, name)| format!("{count} {name}")).collect::<Vec<_>>().join(", ")
}

fn interval(text: &str) -> anyhow::Result<Duration> {
    let interval = duration::parse(text)?;
    anyhow::ensure!(interval.as_secs() >= 1, "backups are at least a second apart");
    Ok(interval)
}
