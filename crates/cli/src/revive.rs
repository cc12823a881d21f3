//! `onefold node revive`.

use std::collections::BTreeSet;

use anyhow::{bail, ensure};
use clap::Args;
use onefold_admin::{Revival, RevivedGroup, shown_name};
use onefold_client::Client;
use onefold_types::{GroupId, NodeId};

use crate::output::{Format, print_outcome, time};

/// What is gone.
#[derive(Args)]
pub struct ReviveArgs {
    /// The numbers of the nodes that will never come back. They are removed for good, with what only they hold.
    #[arg(long, value_name = "NODE,…", value_delimiter = ',')]
    lost: Vec<u64>,
    /// Revive groups whose other nodes all run, but have lost their replicas in a rollback. No node is removed.
    #[arg(long, conflicts_with_all = ["lost", "accept_rollback"])]
    lost_replicas: bool,
    /// Give up the files that were lost when nodes started from older data directories. Their chunks are deleted
    /// after the undelete period.
    #[arg(long, conflicts_with = "lost")]
    accept_rollback: bool,
}

impl ReviveArgs {
    /// What the command gives up; nothing if it only says what it would do.
    pub fn consequence(&self) -> Option<&'static str> {
        if self.accept_rollback {
            return Some("gives up the files that were lost in the rollback");
        }
        let revives = self.lost_replicas || !self.lost.is_empty();
        revives.then_some("gives up the writes that no surviving replica has")
    }
}

/// Runs the verb.
pub async fn run(arguments: ReviveArgs, client: &Client, format: Format) -> anyhow::Result<()> {
    if arguments.accept_rollback {
        return accept_rollback(client, format).await;
    }
    let lost: BTreeSet<NodeId> = arguments.lost.into_iter().map(NodeId).collect();
    if lost.is_empty() && !arguments.lost_replicas {
        let plan = client.plan_revival().await?;
        print_outcome(format, &plan, &group_lines(&plan, "would go on").join("\n"))?;
        if !plan.groups.is_empty() {
            ensure!(
                !plan.lost.is_empty(),
                "nothing was changed. The other nodes of these groups run, but were rolled back to before they had them. \
                 Start them on their newest data directories if you can: that loses nothing. Otherwise run `onefold node \
                 revive --lost-replicas`"
            );
            let numbers = Vec::from_iter(plan.lost.iter().map(ToString::to_string)).join(",");
            bail!(
                "nothing was changed. Start the unreachable nodes if you can: that loses nothing. If they are gone for \
                 good, run `onefold node revive --lost {numbers}`"
            );
        }
        return Ok(());
    }
    let revival = client.revive(&lost).await?;
    let mut text = describe(&revival);
    for line in bucket_lines(client, &revival).await {
        text += &format!("\n{line}");
    }
    print_outcome(format, &revival, &text)?;
    ensure!(revival.without_survivor.is_empty(), "some groups have no survivor");
    Ok(())
}

async fn accept_rollback(client: &Client, format: Format) -> anyhow::Result<()> {
    let was_rolled_back = client.accept_rollback().await?;
    let text = if was_rolled_back {
        "the rollback is accepted; chunks that no file refers to are deleted after the undelete period\n\
         users, access keys and rights that were removed in the lost time may be back; remove them again"
    } else {
        "the cluster knows of no rollback, so nothing was changed"
    };
    print_outcome(format, &serde_json::json!({ "accepted": was_rolled_back }), text)
}

/// What was done, and what may be missing.
pub fn describe(revival: &Revival) -> String {
    let mut lines = group_lines(revival, "goes on");
    if !revival.groups.is_empty() && !revival.lost.is_empty() {
        let lost = Vec::from_iter(revival.lost.iter().map(ToString::to_string)).join(", ");
        lines.push(format!("removed for good: node {lost}"));
        lines.push(
            "`onefold fs unavailable` names the files that have lost too many copies or fragments"
                .to_owned(),
        );
    }
    lines.join("\n")
}

fn group_lines(revival: &Revival, verb: &str) -> Vec<String> {
    let mut lines = Vec::new();
    for RevivedGroup { group, name, survivor, complete_until, .. } in &revival.groups {
        let name = shown_name(name);
        let what = contents(*group);
        let since = match complete_until.get() {
            0 => "the group was created".to_owned(),
            until => time(until),
        };
        lines.push(format!(
            "{name} {verb} from node {survivor}; may be missing: {what} after {since}"
        ));
    }
    for name in revival.without_survivor.iter().map(|name| shown_name(name)) {
        lines.push(format!("{name} has no replica on a node that answers; start one of its nodes, or restore it from a backup"));
    }
    if lines.is_empty() {
        lines.push("every group has a majority, so nothing is revived; `onefold node remove` removes a dead node".to_owned());
    }
    lines
}

fn contents(group: GroupId) -> &'static str {
    match group {
        GroupId::SYSTEM => "changes of users, rights, access keys, keyspaces, jobs and services",
        _ if group.is_namespace() => "changes of files and buckets",
        _ => "changes of keys",
    }
}

/// Names the buckets of each revived group, if the namespace says which they are.
async fn bucket_lines(client: &Client, revival: &Revival) -> Vec<String> {
    let is_revived = |group| revival.groups.iter().any(|revived| revived.group == group);
    let Ok(Ok(groups)) = client.namespace_groups().await else { return Vec::new() };
    let mut lines = Vec::new();
    for group in groups.iter().filter(|group| is_revived(group.group) && !group.buckets.is_empty())
    {
        let buckets =
            Vec::from_iter(group.buckets.iter().map(|bucket| format!("/{}", bucket.name)));
        lines.push(format!("{} has the buckets {}", group.group, buckets.join(", ")));
    }
    lines
}
