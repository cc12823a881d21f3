//! `onefold zone`.

use anyhow::ensure;
use clap::{Args, Subcommand};
use onefold_admin::doctor::judge_tie_breaker;
use onefold_admin::{ReportParts, ZoneLink, ZoneSubject, ZoneSummary};
use onefold_client::Client;
use serde::Serialize;
use serde_json::json;

use crate::output::{Format, bytes, print_outcome, print_rows};

/// What can be done.
#[derive(Subcommand)]
pub enum ZoneCommand {
    /// List the zones, with the round trips and the bytes from each to the others.
    List,
    /// Say from which zones the cluster, a keyspace, a bucket or a service is led.
    ///
    /// Leaders go to the first of these zones that can lead, and return there after a failure.
    Prefer {
        /// The zones, the best first.
        #[arg(required_unless_present = "clear")]
        zones: Vec<String>,
        #[command(flatten)]
        subject: SubjectArgs,
        /// End the preference.
        #[arg(long, conflicts_with = "zones")]
        clear: bool,
    },
    /// List the preferences.
    Preferences,
    /// Have the nodes of a zone only vote, so that either of two other zones can be lost.
    ///
    /// They keep replicas of Raft groups, but lead none, and hold no chunks, tasks or services.
    TieBreaker {
        /// The zone.
        #[arg(required_unless_present = "clear")]
        zone: Option<String>,
        /// Make it an ordinary zone again.
        #[arg(long, conflicts_with = "zone")]
        clear: bool,
    },
}

/// What a preference is for. Without any of these it is for all that has none of its own.
#[derive(Args)]
#[group(multiple = false)]
pub struct SubjectArgs {
    /// Only for this keyspace.
    #[arg(long, value_name = "NAME")]
    keyspace: Option<String>,
    /// Only for this bucket, and so for the namespace group that has it.
    #[arg(long, value_name = "NAME")]
    bucket: Option<String>,
    /// Only for the primary of this service.
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
}

impl SubjectArgs {
    fn subject(self) -> ZoneSubject {
        let keyspace = self.keyspace.map(ZoneSubject::Keyspace);
        let bucket = self.bucket.map(ZoneSubject::Bucket);
        let service = self.service.map(ZoneSubject::Service);
        keyspace.or(bucket).or(service).unwrap_or(ZoneSubject::Cluster)
    }
}

#[derive(Serialize)]
struct Preference {
    subject: String,
    zones: Vec<String>,
}

/// Runs the verb.
pub async fn run(command: ZoneCommand, client: &Client, format: Format) -> anyhow::Result<()> {
    match command {
        ZoneCommand::List => {
            let mut parts = ReportParts::default();
            parts.status = true;
            print_zones(&client.report(parts).await?.zones(), format)
        }
        ZoneCommand::Prefer { zones, subject, clear: _ } => {
            prefer(client, subject.subject(), zones, format).await
        }
        ZoneCommand::Preferences => {
            let mut preferences = Vec::new();
            for (subject, zones) in client.zone_rules().await?.preferred {
                preferences.push(Preference { subject: subject.to_string(), zones });
            }
            let row = |preference: &Preference| {
                vec![preference.subject.clone(), preference.zones.join(" ")]
            };
            print_rows(format, &["subject", "zones"], &preferences, row)
        }
        ZoneCommand::TieBreaker { zone, clear: _ } => set_tie_breaker(client, zone, format).await,
    }
}

async fn set_tie_breaker(
    client: &Client,
    zone: Option<String>,
    format: Format,
) -> anyhow::Result<()> {
    client.set_tie_breaker(zone.clone()).await?;
    let outcome = json!({ "tie_breaker": zone });
    let Some(zone) = zone else {
        return print_outcome(format, &outcome, "no zone is the tie-breaker");
    };
    if let Some(finding) = judge_tie_breaker(&zone, &client.nodes().await?) {
        eprintln!("warning: {finding}");
    }
    let text = format!("zone {zone} is the tie-breaker; what its nodes hold moves to the others");
    print_outcome(format, &outcome, &text)
}

async fn prefer(
    client: &Client,
    subject: ZoneSubject,
    zones: Vec<String>,
    format: Format,
) -> anyhow::Result<()> {
    let text = if zones.is_empty() {
        format!("{subject} prefers no zone")
    } else {
        check_exists(client, &subject).await?;
        format!("{subject} prefers {}", zones.join(", then "))
    };
    let preference = Preference { subject: subject.to_string(), zones: zones.clone() };
    client.prefer_zones(subject, zones).await?;
    print_outcome(format, &preference, &text)
}

/// A node keeps the preference of a bucket or a service under any name, so a mistyped one would pass.
async fn check_exists(client: &Client, subject: &ZoneSubject) -> anyhow::Result<()> {
    if let ZoneSubject::Bucket(name) = subject {
        client.files().head_bucket(name).await?;
    }
    if let ZoneSubject::Service(name) = subject {
        let exists = client.services().await?.iter().any(|service| service.name == *name);
        ensure!(exists, "there is no service {name:?}; `onefold service list` shows them");
    }
    Ok(())
}

/// Prints a row for each zone.
pub fn print_zones(zones: &[ZoneSummary], format: Format) -> anyhow::Result<()> {
    let shown = |zone: &str| if zone.is_empty() { "-".to_owned() } else { zone.to_owned() };
    let row = |zone: &ZoneSummary| {
        let nodes = Vec::from_iter(zone.nodes.iter().map(ToString::to_string));
        let role = if zone.is_tie_breaker { "tie-breaker" } else { "full" };
        let links = zone.links.iter().map(|(to, link)| format!("{} {}", shown(to), describe(link)));
        vec![shown(&zone.zone), nodes.join(" "), role.to_owned(), Vec::from_iter(links).join(", ")]
    };
    print_rows(format, &["zone", "nodes", "role", "round trips and bytes sent"], zones, row)
}

fn describe(link: &ZoneLink) -> String {
    let time = link.round_trip_us.map_or("?".to_owned(), |time| time.div_ceil(1000).to_string());
    format!("{time} ms ({})", bytes(link.sent_bytes))
}
