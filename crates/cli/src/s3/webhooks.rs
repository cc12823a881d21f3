//! `onefold s3 webhook`: where buckets may send their events, and how far those have come.

use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use clap::{Args, Subcommand};
use onefold_admin::words::duration;
use onefold_admin::{Deliveries, EventSkip, ReportParts, Secret, Webhook};
use onefold_client::{Client, ClientError};
use serde::Serialize;
use serde_json::json;

use crate::output::{Format, fields_of, print_fields, print_outcome, print_rows};
use crate::text_file;

const FILE_BYTES_MAX: u64 = 512 << 10;

const HEAD: [&str; 5] = ["name", "url", "token", "buckets", "batch"];

/// What can be done with webhooks.
#[derive(Subcommand)]
pub enum WebhookCommand {
    /// Create a webhook, and print the ARN by which buckets name it.
    Create(AddArgs),
    /// List the webhooks, without their tokens.
    List,
    /// Show one webhook with its ARN, without its token.
    Show {
        /// The webhook.
        name: String,
    },
    /// Remove a webhook. The events of buckets that still name it wait until it is added again.
    Remove {
        /// The webhook.
        name: String,
    },
    /// Show how far each bucket's events have been delivered.
    Status,
    /// Give up the event that a webhook keeps refusing. The receiver is told of the gap.
    Skip {
        /// The webhook.
        name: String,
        /// The bucket whose events are held up.
        bucket: String,
        /// Give up all events of the bucket that wait for this webhook.
        #[arg(long)]
        all: bool,
    },
}

/// A new webhook.
#[derive(Args)]
pub struct AddArgs {
    /// Its name in ARNs.
    name: String,
    /// Where the nodes post events: http://… or https://….
    url: String,
    /// A file with a bearer token, or with a whole value of Authorization such as `Basic …`.
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// A PEM file of the authorities to trust, in place of those of the nodes' systems.
    #[arg(long, value_name = "FILE")]
    ca_bundle: Option<PathBuf>,
    /// Let only these buckets use it: names or PREFIX*, separated by commas.
    #[arg(long, value_name = "BUCKETS", value_delimiter = ',')]
    buckets: Vec<String>,
    /// Most records in one request, up to 250. Many receivers read only the first.
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    batch: usize,
    /// Replace all settings of the webhook with this name. Events that wait go to the new URL.
    #[arg(long)]
    replace: bool,
}

/// A webhook without its secrets.
#[derive(Serialize)]
struct ListedWebhook {
    name: String,
    arn: String,
    url: String,
    has_token: bool,
    has_ca_bundle: bool,
    buckets: Vec<String>,
    batch: usize,
}

impl From<Webhook> for ListedWebhook {
    fn from(webhook: Webhook) -> Self {
        Self {
            arn: format!("arn:minio:sqs::{}:webhook", webhook.name),
            name: webhook.name,
            url: webhook.url,
            has_token: webhook.token.is_some(),
            has_ca_bundle: webhook.authorities.is_some(),
            buckets: webhook.buckets,
            batch: webhook.batch.unwrap_or(1),
        }
    }
}

/// Runs the command.
pub async fn run(command: WebhookCommand, client: &Client, format: Format) -> anyhow::Result<()> {
    match command {
        WebhookCommand::Create(arguments) => add(arguments, client, format).await,
        WebhookCommand::List => list(client, format).await,
        WebhookCommand::Show { name } => show(client, &name, format).await,
        WebhookCommand::Status => status(client, format).await,
        WebhookCommand::Remove { name } => {
            ensure!(client.remove_webhook(&name).await?, unknown(&name));
            print_outcome(format, &json!({ "removed": name }), &format!("removed {name}"))
        }
        WebhookCommand::Skip { name, bucket, all } => {
            let mut skip = EventSkip::default();
            skip.webhook = name;
            skip.bucket = bucket.trim_matches('/').to_owned();
            skip.all = all;
            let skipped = client.skip_events(&skip).await;
            if skipped.as_ref().is_err_and(ClientError::is_unanswered) {
                eprintln!(
                    "warning: it may have been skipped; see `onefold s3 webhook status` before you try again"
                );
            }
            skipped?;
            let text = if all { "skipped all events that waited" } else { "skipped one record" };
            print_outcome(format, &skip, text)
        }
    }
}

async fn add(arguments: AddArgs, client: &Client, format: Format) -> anyhow::Result<()> {
    let mut webhook = Webhook::default();
    webhook.name = arguments.name;
    webhook.url = arguments.url;
    webhook.token = arguments.token_file.as_deref().map(read).transpose()?.map(Secret);
    webhook.authorities = arguments.ca_bundle.as_deref().map(read).transpose()?;
    webhook.buckets = arguments.buckets;
    webhook.batch = Some(arguments.batch);
    client.add_webhook(&webhook, arguments.replace).await.map_err(crate::usage::if_invalid)?;
    let added = ListedWebhook::from(webhook);
    print_outcome(format, &added, &added.arn)
}

fn read(path: &Path) -> anyhow::Result<String> {
    let text = text_file::read(path, FILE_BYTES_MAX);
    Ok(text.with_context(|| format!("cannot read {}", path.display()))?.trim().to_owned())
}

async fn list(client: &Client, format: Format) -> anyhow::Result<()> {
    let all: Vec<_> = client.webhooks().await?.into_iter().map(ListedWebhook::from).collect();
    print_rows(format, &HEAD, &all, row)
}

async fn show(client: &Client, name: &str, format: Format) -> anyhow::Result<()> {
    let found = client.webhooks().await?.into_iter().find(|webhook| webhook.name == name);
    let webhook = ListedWebhook::from(found.with_context(|| unknown(name))?);
    let mut fields = fields_of(&HEAD, row(&webhook));
    fields.push(("arn", webhook.arn.clone()));
    print_fields(format, &webhook, &fields)
}

fn unknown(name: &str) -> String {
    format!("there is no webhook {name:?}; `onefold s3 webhook list` shows them")
}

fn row(webhook: &ListedWebhook) -> Vec<String> {
    let token = if webhook.has_token { "yes" } else { "no" };
    let buckets = if webhook.buckets.is_empty() { "*".into() } else { webhook.buckets.join(",") };
    let batch = webhook.batch.to_string();
    vec![webhook.name.clone(), webhook.url.clone(), token.to_owned(), buckets, batch]
}

async fn status(client: &Client, format: Format) -> anyhow::Result<()> {
    let mut parts = ReportParts::default();
    parts.delays = true;
    parts.notifications = true;
    let report = client.report(parts).await?;
    let deliveries = report.notifications.context(
        "deliveries name buckets, and your role is not allowed to read those; ask an administrator",
    )?;
    for member in report.nodes.iter().filter(|member| member.error.is_some()) {
        eprintln!("warning: node {} does not answer, so its deliveries are missing", member.node);
    }
    if let more @ 1.. = deliveries.count.saturating_sub(deliveries.listed.len() as u64) {
        eprintln!("warning: further deliveries that are not listed: {more}");
    }
    let head = ["webhook", "bucket", "node", "backlog", "lag", "gap", "error"];
    print_rows(format, &head, &deliveries.listed, |status| {
        let missing = status.is_webhook_missing.then(|| "no such webhook".to_owned());
        vec![
            status.webhook.clone(),
            status.bucket.clone(),
            status.node.to_string(),
            status.backlog.to_string(),
            duration(status.lag_seconds),
            status.gap.clone().unwrap_or_default(),
            status.error.clone().or(missing).unwrap_or_default(),
        ]
    })
}

/// The line for `onefold status`, if any bucket names a webhook.
pub fn summary(deliveries: &Deliveries) -> Option<String> {
    let Deliveries { count, backlog, listed, .. } = deliveries;
    let lag = duration(listed.iter().map(|status| status.lag_seconds).max()?);
    let mut line = format!("deliveries to webhooks: {count}, backlog {backlog}, lag {lag}");
    if listed.iter().any(|status| status.error.is_some() || status.gap.is_some()) {
        line += "; for errors and gaps see `onefold s3 webhook status`";
    }
    Some(line)
}
