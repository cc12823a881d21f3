//! `onefold s3 account`: the accounts, their limits, and what they use.

use std::collections::BTreeSet;

use anyhow::ensure;
use clap::{Args, Subcommand};
use onefold_admin::{AccountLimit, AccountLimitChanges, AccountUsage, S3Account, UsageByAccount};
use onefold_client::Client;
use serde::Serialize;

use crate::output::{Format, bytes, fields_of, print_fields, print_outcome, print_rows};
use crate::size;

const USAGE_HEAD: [&str; 8] =
    ["account", "buckets", "objects", "size", "requests", "refused", "received", "sent"];

/// What can be done with accounts.
#[derive(Subcommand)]
pub enum AccountCommand {
    /// List the accounts with their canonical user ids and access keys.
    List,
    /// Show one account with its access keys, its limits and what it uses.
    Show {
        /// The account.
        account: String,
    },
    /// Show or set what an account may use of the whole cluster. A limit that is not named stays as it is.
    Limit(LimitArgs),
    /// Show what the accounts store, and what they have asked of the S3 ports since each node started.
    Usage {
        /// Only this account.
        account: Option<String>,
    },
}

/// The limits to change.
#[derive(Args)]
pub struct LimitArgs {
    /// The account.
    account: String,
    /// Most S3 requests in a second, or `none`.
    #[arg(long, value_name = "NUMBER", value_parser = parse_count)]
    requests_per_second: Option<Bound>,
    /// Most bytes that it uploads and downloads by S3 in a second: a number, with K, M, G or T, or `none`.
    #[arg(long, value_name = "SIZE", value_parser = parse_rate)]
    bytes_per_second: Option<Bound>,
    /// Most bytes in all its buckets: a number, with K, M, G or T, or `none`.
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    bytes: Option<Bound>,
    /// Most objects in all its buckets, all versions counted, or `none`.
    #[arg(long, value_name = "NUMBER", value_parser = parse_count)]
    objects: Option<Bound>,
    /// Lift all its limits.
    #[arg(long, conflicts_with_all = ["requests_per_second", "bytes_per_second", "bytes", "objects"])]
    none: bool,
}

/// The value of a flag: a number, or that there is no limit.
#[derive(Clone, Copy)]
struct Bound(Option<u64>);

fn parse_count(text: &str) -> Result<Bound, String> {
    if text == "none" {
        return Ok(Bound(None));
    }
    let count = text.parse::<u64>().map_err(|_| "write a whole number, or none".to_owned())?;
    Ok(Bound(Some(count)))
}

fn parse_size(text: &str) -> anyhow::Result<Bound> {
    if text == "none" {
        return Ok(Bound(None));
    }
    Ok(Bound(Some(size::parse(text)?)))
}

fn parse_rate(text: &str) -> anyhow::Result<Bound> {
    if text == "none" {
        return Ok(Bound(None));
    }
    Ok(Bound(Some(size::parse_rate(text)?)))
}

impl LimitArgs {
    fn changes(&self) -> AccountLimitChanges {
        let mut changes = AccountLimitChanges::new();
        for (limit, flag) in [
            (AccountLimit::RequestsPerSecond, self.requests_per_second),
            (AccountLimit::BytesPerSecond, self.bytes_per_second),
            (AccountLimit::Bytes, self.bytes),
            (AccountLimit::Objects, self.objects),
        ] {
            if let Some(Bound(value)) = flag {
                changes.insert(limit, value);
            } else if self.none {
                changes.insert(limit, None);
            }
        }
        changes
    }
}

/// Runs the verb.
pub async fn run(command: AccountCommand, client: &Client, format: Format) -> anyhow::Result<()> {
    match command {
        AccountCommand::List => list(client, format).await,
        AccountCommand::Show { account } => show(&account, client, format).await,
        AccountCommand::Limit(arguments) => limit(&arguments, client, format).await,
        AccountCommand::Usage { account } => usage(account.as_deref(), client, format).await,
    }
}

async fn list(client: &Client, format: Format) -> anyhow::Result<()> {
    let mut accounts = client.s3_accounts().await?;
    // An account outlasts its last key while it has buckets or limits. Below level 4 no node tells of those.
    let counted = client.account_usage().await.unwrap_or_default();
    for AccountUsage { name, canonical_id, .. } in counted.accounts {
        accounts.push(S3Account { name, canonical_id, access_keys: Vec::new() });
    }
    let mut names = BTreeSet::new();
    accounts.retain(|account| names.insert(account.name.clone()));
    let head = ["account", "canonical id", "access keys"];
    print_rows(format, &head, &accounts, |account| {
        let S3Account { name, canonical_id, access_keys } = account.clone();
        vec![name, canonical_id, access_keys.join(" ")]
    })
}

async fn show(name: &str, client: &Client, format: Format) -> anyhow::Result<()> {
    #[derive(Serialize)]
    struct Shown {
        #[serde(flatten)]
        usage: AccountUsage,
        access_keys: Vec<String>,
    }

    let usage = usage_of(Some(name), client).await?.accounts.swap_remove(0);
    let listed = client.s3_accounts().await?.into_iter().find(|account| account.name == name);
    let access_keys = listed.map(|account| account.access_keys).unwrap_or_default();
    let mut fields = fields_of(&USAGE_HEAD, usage_row(&usage));
    fields.extend([
        ("requests a second", usage.limits.requests_per_second.map(count).unwrap_or_default()),
        ("bytes a second", usage.limits.bytes_per_second.map(bytes).unwrap_or_default()),
        ("canonical id", usage.canonical_id.clone()),
        ("access keys", access_keys.join(" ")),
    ]);
    print_fields(format, &Shown { usage, access_keys }, &fields)
}

async fn limit(arguments: &LimitArgs, client: &Client, format: Format) -> anyhow::Result<()> {
    let changes = arguments.changes();
    let limits = if changes.is_empty() {
        // Readers may ask for this, too.
        usage_of(Some(&arguments.account), client).await?.accounts[0].limits
    } else {
        client.limit_account(&arguments.account, changes).await?
    };
    let line = |what: &str, limit: Option<String>| {
        format!("{what:<17}  {}", limit.as_deref().unwrap_or("no limit"))
    };
    let lines = [
        line("requests a second", limits.requests_per_second.map(count)),
        line("bytes a second", limits.bytes_per_second.map(bytes)),
        line("bytes", limits.bytes.map(bytes)),
        line("objects", limits.objects.map(count)),
    ];
    print_outcome(format, &limits, &lines.join("\n"))
}

async fn usage_of(only: Option<&str>, client: &Client) -> anyhow::Result<UsageByAccount> {
    let mut usage = client.account_usage().await?;
    if let Some(name) = only {
        usage.accounts.retain(|account| account.name == name);
        ensure!(
            !usage.accounts.is_empty(),
            "there is no account {name:?}; `onefold s3 account list` shows them"
        );
    }
    Ok(usage)
}

async fn usage(only: Option<&str>, client: &Client, format: Format) -> anyhow::Result<()> {
    let usage = usage_of(only, client).await?;
    for node in &usage.unreachable_nodes {
        eprintln!(
            "warning: node {node} does not answer, so the requests that it served are missing"
        );
    }
    print_rows(format, &USAGE_HEAD, &usage.accounts, usage_row)
}

fn usage_row(usage: &AccountUsage) -> Vec<String> {
    let of = |quota: Option<String>| quota.map_or_else(String::new, |quota| format!(" of {quota}"));
    vec![
        usage.name.clone(),
        count(usage.buckets),
        format!("{}{}", usage.objects, of(usage.limits.objects.map(count))),
        format!("{}{}", bytes(usage.bytes), of(usage.limits.bytes.map(bytes))),
        count(usage.requests),
        count(usage.refused_requests),
        bytes(usage.received_bytes),
        bytes(usage.sent_bytes),
    ]
}

fn count(number: u64) -> String {
    number.to_string()
}
