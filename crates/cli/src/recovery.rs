//! `onefold node inspect`, and the words for what survivors lack.

use std::fmt::Display;
use std::path::PathBuf;

use clap::Args;
use onefold_disaster::{Candidate, Inspection, Missing, Recovery, StoppedNodes};

use crate::output::{Format, plain, print_json, print_outcome, print_rows, time, time_in_utc};
use crate::security::keys;

/// The folders to compare.
#[derive(Args)]
pub struct InspectArgs {
    /// Data directories of stopped nodes of one cluster. Their logs and tables are copied to TMPDIR.
    #[arg(required = true, value_name = "DIR")]
    data_dirs: Vec<PathBuf>,
    /// Name up to so many of the files that lack chunks.
    #[arg(long, default_value_t = 10, value_name = "N")]
    files: usize,
    /// The file with the key that the data is encrypted with; repeat it if the nodes' keys differ.
    #[arg(long, env = "ONEFOLD_ENCRYPTION_KEY_FILE", value_name = "FILE")]
    encryption_key_file: Vec<PathBuf>,
    /// The same with the key that this shell command prints.
    #[arg(
        long,
        env = "ONEFOLD_ENCRYPTION_KEY_COMMAND",
        hide_env_values = true,
        value_name = "COMMAND",
        conflicts_with = "encryption_key_file"
    )]
    encryption_key_command: Vec<String>,
}

/// Runs the verb.
pub async fn inspect(arguments: InspectArgs, format: Format) -> anyhow::Result<()> {
    let inspecting = tokio::task::spawn_blocking(move || {
        let keys =
            keys::fetch_all(&arguments.encryption_key_file, &arguments.encryption_key_command)?;
        let nodes = StoppedNodes::open(&arguments.data_dirs, &keys)?;
        anyhow::Ok(nodes.inspect(arguments.files)?)
    });
    let Inspection { cluster, nodes, missing } = inspecting.await??;
    let best = nodes.first().filter(|best| best.problem.is_none());
    if format == Format::Json {
        return print_json(&serde_json::json!({
            "cluster": cluster.to_string(),
            "best": best.map(|best| best.node),
            "nodes": nodes,
            "missing": missing,
        }));
    }
    let head = [
        "node",
        "folder",
        "newest entry (UTC)",
        "system",
        "default",
        "files",
        "entries behind",
        "keyspaces missing",
        "chunks missing",
        "",
    ];
    print_rows(format, &head, &nodes, row)?;
    print_outcome(format, &(), &advice(best, &missing).join("\n"))
}

fn row(candidate: &Candidate) -> Vec<String> {
    let position = |group: &str| {
        let position = candidate.groups.get(group);
        position.map_or("-".to_owned(), |it| format!("{}/{}", it.term, it.index))
    };
    vec![
        candidate.node.to_string(),
        candidate.data_dir.display().to_string(),
        time_in_utc(candidate.newest_entry.get()),
        position("system"),
        position("kv"),
        position("files"),
        candidate.entries_behind.to_string(),
        candidate.missing.keyspaces.len().to_string(),
        candidate.missing.chunks.to_string(),
        candidate.problem.clone().unwrap_or_default(),
    ]
}

fn advice(best: Option<&Candidate>, missing_in_all: &Missing) -> Vec<String> {
    let merge =
        "`onefold backup create TARGET --data-dir DIR --data-dir DIR…` saves all that they have";
    let mut lines = vec!["(groups show term/index of their last entry)\n".to_owned()];
    let Some(best) = best else {
        lines.push(format!("none of these nodes can be forced; {merge}"));
        return lines;
    };
    let (node, folder) = (best.node, best.data_dir.display());
    lines.push(format!("node {node} in {folder} is best for `onefold start --force-new-cluster`"));
    if !best.others.is_empty() {
        let others = list(&best.others);
        lines.push(format!(
            "forced alone, it gives up node {others}; name those that still exist with --survivors"
        ));
    }
    lines.extend(missing_lines(&best.missing));
    if best.entries_behind > 0 || best.missing != *missing_in_all {
        lines.push(format!("the other folders have data that it lacks; {merge}"));
    }
    lines
}

/// What a node says when it has become a new cluster.
pub fn describe(recovery: &Recovery) -> String {
    let Recovery { cluster, survivor, lost, missing, .. } = recovery;
    let revisions = recovery.revisions.iter().map(|(name, revision)| format!("{name} {revision}"));
    let mut lines = vec![
        format!("node {survivor} is the only member of the new cluster {cluster}"),
        format!("removed for good: node {}", list(lost)),
        format!(
            "may be missing: writes that this node did not get; its newest entry is of {}",
            time(recovery.newest_entry.get())
        ),
        format!("keyspaces go on from these revisions: {}", list(revisions)),
    ];
    lines.extend(missing_lines(missing));
    if !missing.keyspaces.is_empty() {
        lines.push(
            "these keyspaces are deleted; `onefold backup restore --keyspace` brings one back"
                .into(),
        );
    }
    if !missing.buckets.is_empty() {
        lines.push(
            "these buckets are deleted; `onefold backup restore --path /BUCKET` brings one back"
                .into(),
        );
    }
    if missing.chunks > 0 {
        lines.push(format!(
            "if a removed node's disk is left, `onefold disk add {survivor} FOLDER --take-over` brings its chunks back"
        ));
    }
    if missing.keyspaces.is_empty() && missing.buckets.is_empty() && missing.chunks == 0 {
        lines.push("this node has every keyspace and every chunk that it knows of".into());
    }
    lines.push(
        "all data has one copy now: add nodes, and run `onefold backup create TARGET --take-over`"
            .into(),
    );
    lines.join("\n") + "\n"
}

/// A line for each kind of data that is missing, and one for each file that is named.
pub fn missing_lines(missing: &Missing) -> Vec<String> {
    let Missing { keyspaces, buckets, chunks, files, paths } = missing;
    let mut lines = Vec::new();
    if !keyspaces.is_empty() {
        lines.push(format!("missing: no replica of the keyspace {}", list(keyspaces)));
    }
    if !buckets.is_empty() {
        lines.push(format!(
            "missing: no replica of the group that has the bucket {}",
            list(buckets)
        ));
    }
    if *chunks > 0 {
        lines.push(format!("missing: {chunks} chunks, without which {files} files cannot be read"));
        lines.extend(paths.iter().map(|path| format!("  {}", plain(path.clone()))));
    }
    let unnamed = files.saturating_sub(paths.len() as u64);
    if unnamed > 0 {
        lines.push(format!(
            "  and {unnamed} more; `onefold node inspect DIR --files {files}` names all"
        ));
    }
    lines
}

fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}
