//! The operator who does what the program advises, and nothing else, until `onefold doctor` is content.
//!
//! This operator knows which machines are gone for good, and starts nodes again as a service manager would.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use serde::Deserialize;

use crate::command::note;
use crate::node::KEY_FILE;
use crate::run::Run;

/// A finding may pass by itself, so it is acted on after this time, and then no more often.
const PATIENCE: Duration = Duration::from_secs(20);

/// The pause between two looks doubles up to the longer one.
const LOOK_PAUSE_MIN: Duration = Duration::from_secs(1);
const LOOK_PAUSE_MAX: Duration = Duration::from_secs(10);

/// `doctor` has to be content at so many looks in a row.
const CONTENT_LOOKS: u32 = 2;

/// Most commands that follow from each other's errors.
const CHAIN_MAX: usize = 3;

#[derive(Deserialize)]
struct Diagnosis {
    findings: Vec<Finding>,
}

#[derive(Debug, Deserialize)]
struct Finding {
    severity: String,
    check: String,
    problem: String,
    remedy: String,
}

#[derive(Deserialize)]
struct FileCheck {
    unreadable: Vec<Unreadable>,
}

#[derive(Deserialize)]
struct Unreadable {
    path: String,
    /// None for the latest one.
    version: Option<String>,
}

impl Finding {
    /// Some warnings tell of what has happened, and only time ends them.
    fn needs_healing(&self) -> bool {
        let is_past = self.check == "disk" && self.problem.contains("syncs");
        self.severity != "note" && !is_past
    }

    /// It lasts until the removed files expire, which takes a day.
    fn is_about_removed_files(&self) -> bool {
        self.problem.starts_with("every file can be read")
            || self.problem.contains("; every file could be read")
    }

    fn is_about_damage(&self) -> bool {
        self.problem.contains("returned wrong bytes") || self.problem.contains("damaged replica")
    }
}

pub(crate) async fn heal(run: &mut Run) -> anyhow::Result<()> {
    follow_doctor(run, Finding::needs_healing).await
}

/// Heals only until every group has a leader.
pub(crate) async fn until_led(run: &mut Run) -> anyhow::Result<()> {
    tokio::time::sleep(PATIENCE).await;
    follow_doctor(run, |finding| finding.check == "leaders").await
}

async fn follow_doctor(run: &mut Run, matters: fn(&Finding) -> bool) -> anyhow::Result<()> {
    let give_up = Instant::now() + run.healing_time_max;
    let mut due_at = BTreeMap::<String, Instant>::new();
    let mut pause = LOOK_PAUSE_MIN;
    let mut content_looks = 0;
    run.has_lost_data |= run.harm.may_lose_files;
    run.has_orphans |= run.has_lost_data || run.harm.has_rolled_back;
    while content_looks < CONTENT_LOOKS {
        let were_all_running = restart_nodes(run).await?;
        tokio::time::sleep(pause).await;
        let Diagnosis { mut findings } = run.site.ask("doctor --output json").await?.json()?;
        findings.retain(matters);
        if run.has_lost_data && findings.iter().any(Finding::is_about_removed_files) {
            findings
                .retain(|finding| !finding.is_about_removed_files() && !finding.is_about_damage());
        }
        // A damaged replica that a file needs has a second finding, that its chunk lacks a copy.
        if run.has_orphans && findings.iter().all(Finding::is_about_damage) {
            findings.clear();
        }
        let is_content = were_all_running && findings.is_empty();
        content_looks = if is_content { content_looks + 1 } else { 0 };
        pause = if is_content { LOOK_PAUSE_MIN } else { LOOK_PAUSE_MAX.min(pause * 2) };
        if !is_content && Instant::now() >= give_up {
            let status = run.site.ask("status").await?.output;
            bail!("the cluster does not heal: {findings:#?}\n{status}");
        }

        due_at.retain(|remedy, _| findings.iter().any(|finding| finding.remedy == *remedy));
        for Finding { problem, remedy, .. } in &findings {
            let due = due_at.entry(remedy.clone()).or_insert(Instant::now() + PATIENCE);
            if *due <= Instant::now() {
                *due = Instant::now() + PATIENCE;
                note(format_args!("doctor: {problem}; {remedy}"));
                take_over_own_disk(run, problem, remedy).await?;
                follow(run, remedy).await?;
            }
        }
    }
    Ok(())
}

/// Starts the nodes that do not run, after doing what their last words advise. Says whether all were running.
async fn restart_nodes(run: &mut Run) -> anyhow::Result<bool> {
    let mut were_all_running = true;
    for position in (0..run.site.nodes.len()).rev() {
        let node = &mut run.site.nodes[position];
        let machine = node.machine.0;
        if let Some(last_words) = node.take_ending()? {
            note(format_args!("machine {machine} has stopped: {last_words}"));
            ensure!(run.harm.may_stop_nodes, "machine {machine} has stopped: {last_words}");
            run.harm.witnessed_until = None;
            if last_words.contains("was removed") {
                run.site.retire(position).await?;
                run.direct_clients()?;
                were_all_running = false;
                continue;
            }
            repair(run, position, &last_words).await?;
        }
        if !run.site.nodes[position].is_started() {
            run.site.start(position)?;
            were_all_running = false;
        }
    }
    Ok(were_all_running)
}

/// Runs the `node repair` that a node has advised, on its machine.
async fn repair(run: &Run, position: usize, last_words: &str) -> anyhow::Result<()> {
    let Some(advised) = commands_in(last_words).find(|line| line.starts_with("node repair")) else {
        return Ok(());
    };
    let mut line = format!("node repair --data-dir {}", run.site.nodes[position].path("data"));
    if advised.contains("--renew") {
        line = format!("{line} --renew --join {}", run.site.addresses());
    }
    if run.site.plan.is_encrypted_at_rest {
        line = format!("{line} --encryption-key-file {KEY_FILE}");
    }
    let said = run.ask(&line).await?;
    if !said.has_succeeded() && said.errors.contains("--force") && run.has_lost_data {
        run.ask(&format!("{line} --force")).await?;
    }
    Ok(())
}

/// The command lines that a message quotes, without the program's name.
pub(crate) fn commands_in(message: &str) -> impl Iterator<Item = &str> {
    message.split('`').skip(1).step_by(2).filter_map(|quoted| quoted.strip_prefix("onefold "))
}

/// A forced node that was renewed is told to take over its own disks, which name the former cluster.
async fn take_over_own_disk(run: &Run, problem: &str, remedy: &str) -> anyhow::Result<()> {
    let words = Vec::from_iter(problem.split_whitespace());
    if let ["node", id, "the", "chunk", "folder", folder, "belongs", ..] = words[..]
        && remedy.contains("take the disk over")
    {
        run.ask(&take_over_command(run, id.trim_end_matches(':'), folder)).await?;
    }
    Ok(())
}

pub(crate) fn take_over_command(run: &Run, node: impl Display, folder: &str) -> String {
    let line = format!("disk add {node} {folder} --take-over");
    if !run.site.plan.is_encrypted_at_rest {
        return line;
    }
    format!("{line} --former-key-file {}/{KEY_FILE}", std::env::temp_dir().display())
}

/// Runs the commands of a remedy whose conditions hold, and then those that their errors advise.
async fn follow(run: &mut Run, remedy: &str) -> anyhow::Result<()> {
    let mut advice = remedy.to_owned();
    for _ in 0..CHAIN_MAX {
        let mut errors = String::new();
        for line in commands_in(&advice) {
            if line == "fs unavailable" || line == "fs check" {
                give_up_lost_files(run).await?;
            } else if line == "fs storage /BUCKET auto" {
                for bucket in bucket_names(run).await? {
                    run.ask(&line.replace("BUCKET", &bucket)).await?;
                }
            } else if applies(run, line)? {
                let said = run.ask(line).await?;
                errors.push_str(&said.errors);
                // A removal names the flag, and not the whole command.
                if line.starts_with("node remove") && said.errors.contains("with --force") {
                    errors.push_str(&format!("`onefold {line} --force`"));
                }
            }
        }
        advice = errors;
    }
    Ok(())
}

/// None while the files do not answer. The advice then comes again.
async fn bucket_names(run: &Run) -> anyhow::Result<Vec<String>> {
    let buckets = run.site.accesses()?[0].client.files().list_buckets().await;
    Ok(buckets.into_iter().flatten().map(|bucket| bucket.name).collect())
}

fn applies(run: &Run, line: &str) -> anyhow::Result<bool> {
    let is_gone = |id: &str| id.parse().is_ok_and(|id| run.site.gone.contains(&id));
    let is_placeholder =
        |word: &&str| word.chars().any(char::is_uppercase) && !word.contains("/tmp");
    Ok(match Vec::from_iter(line.split_whitespace()).as_slice() {
        ["node", "revive", "--accept-rollback" | "--lost-replicas"]
            if !run.harm.has_rolled_back =>
        {
            bail!("the cluster advises `onefold {line}`, although nothing was rolled back")
        }
        ["node", "remove", id, "--force"] => is_gone(id) && run.has_lost_data,
        ["node", "remove", id] => is_gone(id),
        ["node", "revive", "--lost", ids] => ids.split(',').all(is_gone),
        // These name a command without being one.
        ["node" | "disk", "remove" | "drain" | "repair"] | ["backup", ..] => false,
        words => !words.iter().any(is_placeholder),
    })
}

/// Removes the files that the cluster names as lost. That is a violation unless all their copies were destroyed.
pub(crate) async fn give_up_lost_files(run: &mut Run) -> anyhow::Result<()> {
    if !run.harm.may_lose_files {
        return run.ask("fs unavailable").await.map(drop);
    }
    // In a bucket with versions, the first round leaves each file as an older version.
    for _ in 0..2 {
        let said = run.ask("fs check --output json").await?;
        if said.output.is_empty() {
            break;
        }
        for file in said.json::<FileCheck>()?.unreadable {
            give_up(run, file).await?;
        }
    }
    Ok(())
}

async fn give_up(run: &Run, Unreadable { path, version }: Unreadable) -> anyhow::Result<()> {
    if let Some(version) = version {
        note(format_args!("version {version} of {path} is deleted"));
        let (bucket, key) = path[1..].split_once('/').context("a path has a bucket")?;
        // If this fails, the file is named again.
        drop(run.site.accesses()?[0].delete_version(bucket, key, &version).await);
        return Ok(());
    }
    let names = run.load.ledger.borrow().names();
    if let Some(name) = names.iter().find(|name| name.to_string() == path) {
        run.load.ledger.borrow_mut().give_up(name, Instant::now());
    }
    run.ask(&format!("fs rm {path}")).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_quoted_lines_of_the_program_are_commands() {
        let remedy =
            "onefold says `ulimit -n`; run `onefold node remove 3`, or `onefold node revive`";
        assert_eq!(Vec::from_iter(commands_in(remedy)), ["node remove 3", "node revive"]);
    }
}
