//! `onefold fs groups`: which group of the namespace has which bucket.

use anyhow::{Context, bail};
use clap::Args;
use onefold_client::Client;
use onefold_files::{FilePath, NamespaceGroupInfo};
use serde_json::json;

use crate::output::{Format, plain, print_json, print_rows};

/// Buckets that a group's row names.
const BUCKETS_SHOWN_MAX: usize = 3;

#[derive(Args)]
pub struct GroupsArgs {
    /// A row for each bucket, not for each group.
    #[arg(long, conflicts_with_all = ["bucket", "give_up"])]
    buckets: bool,
    /// Move this bucket to the group named with --to, while it serves. The cluster does so by itself, too.
    #[arg(long = "move", value_name = "/BUCKET", requires = "to", conflicts_with = "give_up")]
    bucket: Option<FilePath>,
    /// `files`, or `files/INDEX`.
    #[arg(long, value_name = "GROUP", requires = "bucket")]
    to: Option<String>,
    /// Delete a group whose nodes are gone for good, with all its buckets.
    #[arg(long, value_name = "GROUP")]
    give_up: Option<String>,
    /// Give it up even if `onefold node revive` could bring it back.
    #[arg(long, requires = "give_up")]
    discard_survivors: bool,
}

impl GroupsArgs {
    /// What the command destroys, if anything.
    pub fn consequence(&self) -> Option<String> {
        let group = self.give_up.as_ref()?;
        Some(format!("deletes the group {group} with all its buckets"))
    }
}

pub(super) async fn run(
    client: &Client,
    arguments: GroupsArgs,
    format: Format,
) -> anyhow::Result<()> {
    let groups = client.namespace_groups().await??;
    let (text, object) = match arguments {
        GroupsArgs { bucket: Some(path), to: Some(to), .. } => {
            ensure_usage!(path.is_bucket(), "only whole buckets move; give /{}", path.bucket());
            client.move_bucket(path.bucket(), named(&groups, &to)?.group).await??;
            (
                format!("/{} is in {to}", path.bucket()),
                json!({ "bucket": path.bucket(), "group": to }),
            )
        }
        GroupsArgs { give_up: Some(name), discard_survivors, .. } => {
            let lost = named(&groups, &name)?;
            if discard_survivors {
                client.discard_group(&name).await?;
            } else {
                client.give_up_namespace_group(lost.group).await?;
            }
            let buckets = Vec::from_iter(lost.buckets.iter().map(|it| &it.name));
            let mut text = format!(
                "{name} is given up; `onefold backup restore --path /BUCKET` brings a bucket back"
            );
            text.extend(buckets.iter().map(|bucket| format!("\ndeleted /{bucket}")));
            (text, json!({ "group": name, "state": "deleting", "buckets": buckets }))
        }
        GroupsArgs { buckets: true, .. } => return print_buckets(&groups, format),
        _ => return print_groups(&groups, format),
    };
    match format {
        Format::Json => print_json(&object),
        Format::Table => {
            println!("{text}");
            Ok(())
        }
    }
}

fn named<'a>(
    groups: &'a [NamespaceGroupInfo],
    name: &str,
) -> anyhow::Result<&'a NamespaceGroupInfo> {
    let group = groups.iter().find(|it| it.group.to_string() == name);
    group.with_context(|| format!("there is no group {name:?}; `onefold fs groups` shows them"))
}

fn print_groups(groups: &[NamespaceGroupInfo], format: Format) -> anyhow::Result<()> {
    if format == Format::Json {
        let named = |it: &NamespaceGroupInfo| {
            let mut object = json!(it);
            object["name"] = it.group.to_string().into();
            object
        };
        return print_json(&Vec::from_iter(groups.iter().map(named)));
    }
    let head = ["group", "nodes", "buckets", "files", "requests/s", "busiest"];
    print_rows(format, &head, groups, |group| {
        let mut buckets = Vec::from_iter(&group.buckets);
        buckets.sort_by_key(|it| std::cmp::Reverse((it.requests_per_second, it.files)));
        let busiest = buckets.iter().take(BUCKETS_SHOWN_MAX).map(|it| it.name.as_str());
        let known =
            |number: u64| if group.problem.is_some() { "?".to_owned() } else { number.to_string() };
        vec![
            group.group.to_string(),
            Vec::from_iter(group.nodes.iter().map(ToString::to_string)).join(" "),
            buckets.len().to_string(),
            known(buckets.iter().map(|it| it.files).sum()),
            known(buckets.iter().map(|it| it.requests_per_second).sum()),
            plain(group.problem.clone().unwrap_or_else(|| Vec::from_iter(busiest).join(" "))),
        ]
    })?;
    for bucket in groups.iter().flat_map(|it| &it.buckets) {
        if let Some(to) = bucket.moving_to {
            println!("/{} is moving to {to}", bucket.name);
        }
    }
    Ok(())
}

fn print_buckets(groups: &[NamespaceGroupInfo], format: Format) -> anyhow::Result<()> {
    let mut rows = Vec::new();
    for NamespaceGroupInfo { group, buckets, problem, .. } in groups {
        let known = |number: u64| problem.is_none().then_some(number);
        rows.extend(buckets.iter().map(|it| {
            let moving_to = it.moving_to.map(|it| it.to_string());
            json!({
                "bucket": it.name, "group": group.to_string(), "files": known(it.files),
                "requests_per_second": known(it.requests_per_second), "moving_to": moving_to,
            })
        }));
    }
    rows.sort_by(|a, b| a["bucket"].as_str().cmp(&b["bucket"].as_str()));
    print_rows(format, &["bucket", "group", "files", "requests/s", "moving to"], &rows, |row| {
        let text = |field: &str| row[field].as_str().unwrap_or_default().to_owned();
        let number = |field: &str| row[field].as_u64().map_or("?".to_owned(), |it| it.to_string());
        let (files, requests) = (number("files"), number("requests_per_second"));
        vec![text("bucket"), text("group"), files, requests, text("moving_to")]
    })?;
    match groups.iter().find_map(|it| it.problem.as_ref()) {
        Some(problem) => bail!("figures are missing from this list: {problem}"),
        None => Ok(()),
    }
}
