//! `onefold disk`: the disks on which nodes keep files' data.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use clap::{Args, Subcommand};
use onefold_admin::DiskName;
use onefold_client::Client;
use onefold_files::{DiskInfo, DiskState};
use onefold_types::NodeId;
use serde::Serialize;

use crate::output::{
    Format, Progress, Unit, bytes, fields_of, plain, print_fields, print_outcome, print_rows, time,
};

const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// How long the node of a draining disk may be silent, as for a restart.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// After so long without progress, a drain says what it may be waiting for.
const STALLED_AFTER: Duration = Duration::from_secs(45);

/// Up to so many disks, `onefold status` lists each one.
const STATUS_ROWS_MAX: usize = 24;

const HEAD: [&str; 8] = ["node", "disk", "state", "errors", "used", "free", "replicas", "scrub"];

type ByNode = BTreeMap<NodeId, Vec<DiskInfo>>;

/// The verbs.
#[derive(Subcommand)]
pub enum DiskCommand {
    /// List the disks, with their states, room and replicas.
    List {
        /// Only those of this node.
        #[arg(value_parser = crate::usage::node_number)]
        node: Option<u64>,
    },
    /// Show one disk, and what is wrong with it.
    Show {
        #[command(flatten)]
        disk: DiskArgs,
    },
    /// Give a running node another disk: an empty folder, or a disk that it had before. Mount it first.
    Add {
        #[command(flatten)]
        disk: DiskArgs,
        /// Accept the disk of another node, such as a dead one, and use its replicas.
        #[arg(long)]
        take_over: bool,
        /// For an encrypted disk: a file on the node's machine with the key of the disk's former node.
        #[arg(long, value_name = "FILE", requires = "take_over")]
        former_key_file: Option<String>,
    },
    /// Move all replicas off a disk, to the node's other disks or else to other nodes.
    Drain {
        #[command(flatten)]
        disk: DiskArgs,
        /// Have the disk take new chunks again.
        #[arg(long)]
        undo: bool,
        /// Return as soon as the node has noted it.
        #[arg(long)]
        no_wait: bool,
    },
    /// Have a node forget a disk, after draining it if it is in service.
    Remove {
        #[command(flatten)]
        disk: DiskArgs,
        /// Don't drain it: its replicas count as lost, and are made anew from others. Its files stay.
        #[arg(long)]
        force: bool,
    },
}

/// Which disk.
#[derive(Args)]
pub struct DiskArgs {
    /// The node's number.
    #[arg(value_parser = crate::usage::node_number)]
    node: u64,
    /// The disk's folder on that node's machine, as an absolute path.
    #[arg(value_name = "DIR", value_parser = crate::usage::absolute_path)]
    path: String,
}

impl std::fmt::Display for DiskArgs {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "the disk {} of node {}", self.path, self.node)
    }
}

impl DiskArgs {
    fn name(&self) -> DiskName {
        DiskName::new(NodeId(self.node), self.path.clone())
    }

    fn find(&self, disks: Vec<DiskInfo>) -> anyhow::Result<DiskInfo> {
        let Self { node, path } = self;
        let found = disks.into_iter().find(|disk| Path::new(&disk.path) == Path::new(path));
        found.with_context(|| {
            format!("node {node} has no disk {path}; `onefold disk list` names them")
        })
    }

    fn print(&self, format: Format, state: &str, hint: &str) -> anyhow::Result<()> {
        let Self { node, path } = self;
        let text = plain(format!("{self} is {state}; {hint}"));
        print_outcome(
            format,
            &serde_json::json!({ "node": node, "path": path, "state": state }),
            &text,
        )
    }
}

/// Runs the verb.
pub async fn run(command: DiskCommand, client: &Client, format: Format) -> anyhow::Result<()> {
    match command {
        DiskCommand::List { node } => list(client, node.map(NodeId), format).await,
        DiskCommand::Show { disk } => show(client, &disk, format).await,
        DiskCommand::Add { disk, take_over, former_key_file } => {
            if take_over {
                client.take_over_disk(disk.name(), former_key_file).await?;
            } else {
                client.add_disk(disk.name()).await?;
            }
            let added = disk.find(client.disks(NodeId(disk.node)).await?)?;
            let hint = match added.shares_with {
                Some(other) => format!("it is on the same file system as {other}"),
                None => format!("it has {} free", bytes(added.free_bytes)),
            };
            disk.print(format, added.state.name(), &hint)
        }
        DiskCommand::Drain { disk, undo, no_wait } => {
            client.drain_disk(disk.name(), undo).await?;
            if undo {
                return disk.print(format, "active", "it takes new chunks again");
            }
            if no_wait {
                return disk.print(format, "draining", "`onefold disk list` shows what is left");
            }
            until_drained(client, &disk).await?;
            disk.print(format, "drained", "remove it, or use it again with `--undo`")
        }
        DiskCommand::Remove { disk, force } => {
            let state = disk.find(client.disks(NodeId(disk.node)).await?)?.state;
            if !force && !state.is_out_of_service() && state != DiskState::Drained {
                client.drain_disk(disk.name(), false).await?;
                until_drained(client, &disk).await?;
            }
            let has_data = state != DiskState::Drained && (force || state.is_out_of_service());
            if has_data && !force {
                anyhow::ensure!(
                    client.files().usage().await?.chunks_unavailable == 0,
                    "some files cannot be read, and may need this disk (`onefold fs unavailable`); \
                     bring back what is missing, or give it up with --force"
                );
            }
            client.remove_disk(disk.name(), force).await?;
            let hint = match has_data {
                true => {
                    "take it out of --chunk-dir, and keep its files until `onefold status` shows no under-replicated chunks"
                }
                false => "it can be unmounted, and taken out of --chunk-dir",
            };
            disk.print(format, "removed", hint)
        }
    }
}

async fn list(client: &Client, node: Option<NodeId>, format: Format) -> anyhow::Result<()> {
    let disks = match node {
        Some(node) => [(node, client.disks(node).await?)].into(),
        None => {
            let (details, nodes) = tokio::join!(client.status_details(), client.nodes());
            let disks = details?.disks;
            let members =
                nodes.iter().flatten().filter(|it| it.state.is_member()).map(|it| it.node);
            for node in members.filter(|node| !disks.contains_key(node)) {
                eprintln!(
                    "! node {node} is left out: it does not answer, or runs an older release"
                );
            }
            disks
        }
    };
    print_table(&disks, format)?;
    for Row { node, disk } in rows(&disks).filter(|_| format == Format::Table) {
        disk.problem
            .iter()
            .for_each(|problem| println!("! node {node}: {}", plain(problem.clone())));
    }
    Ok(())
}

async fn show(client: &Client, named: &DiskArgs, format: Format) -> anyhow::Result<()> {
    let node = NodeId(named.node);
    let disk = named.find(client.disks(node).await?)?;
    let row = Row { node, disk: &disk };
    let mut fields = fields_of(&HEAD, cells(&row));
    fields.extend([
        ("size", if disk.size_bytes > 0 { bytes(disk.size_bytes) } else { String::new() }),
        ("damaged replicas", disk.replicas_damaged.to_string()),
        ("id", disk.id.clone().unwrap_or_default()),
        ("on one file system with", disk.shares_with.clone().unwrap_or_default()),
        ("problem", disk.problem.clone().unwrap_or_default()),
    ]);
    print_fields(format, &row, &fields)
}

async fn until_drained(client: &Client, disk: &DiskArgs) -> anyhow::Result<()> {
    let mut progress = Progress::new("draining", Unit::Items, 0);
    let (mut most, mut left, mut answered, mut moved) = (0, 0, Instant::now(), Instant::now());
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let found = match client.disks(NodeId(disk.node)).await {
            Ok(disks) => disk.find(disks)?,
            Err(error) if answered.elapsed() > SILENCE_MAX => return Err(error.into()),
            Err(_) => continue,
        };
        answered = Instant::now();
        match (found.state, found.problem) {
            (DiskState::Drained, _) => break,
            (DiskState::Draining | DiskState::Opening, _) => {}
            (_, Some(problem)) => bail!("the drain goes on when the disk is back: {problem}"),
            (_, None) => bail!("somebody else has taken the drain back"),
        }
        if found.replicas != left {
            (most, left, moved) = (most.max(found.replicas), found.replicas, answered);
        }
        let has_only_damage = left > 0 && found.replicas_damaged >= left;
        if has_only_damage
            && moved.elapsed() >= STALLED_AFTER
            && client.files().usage().await?.chunks_unavailable > 0
        {
            bail!(
                "the disk has only damaged replicas left, which cannot be read or fit on no other disk of the node. Add a \
                 disk if room is short, or restore or delete the files that `onefold fs unavailable` names. The drain goes on by itself once the \
                 deleted files can no longer be undeleted. `onefold disk remove --force` leaves the replicas on the disk"
            );
        }
        progress.rename(match moved.elapsed() < STALLED_AFTER {
            true => "draining",
            false => "waiting for a disk or a node that can take the rest",
        });
        progress.set(most - left, most);
    }
    progress.finish();
    Ok(())
}

#[derive(Serialize)]
struct Row<'a> {
    node: NodeId,
    #[serde(flatten)]
    disk: &'a DiskInfo,
}

fn rows(disks: &ByNode) -> impl Iterator<Item = Row<'_>> {
    disks.iter().flat_map(|(node, disks)| disks.iter().map(|disk| Row { node: *node, disk }))
}

fn print_table(disks: &ByNode, format: Format) -> anyhow::Result<()> {
    print_rows(format, &HEAD, &Vec::from_iter(rows(disks)), cells)
}

fn cells(Row { node, disk }: &Row<'_>) -> Vec<String> {
    let (state, errors) = (disk.state.name().to_owned(), disk.errors_total.to_string());
    let mut row = vec![node.to_string(), disk.path.clone(), state, errors];
    if disk.size_bytes > 0 {
        let scrub = match disk.scrub {
            _ if disk.replicas_unread > 0 => {
                format!("{} headers to read", disk.replicas_unread)
            }
            it if it.runs => format!("{} of {}", bytes(it.verified_bytes), bytes(it.bytes)),
            it if it.began.get() == 0 => String::new(),
            it => time(it.began.get()),
        };
        row.extend([
            bytes(disk.replica_bytes),
            bytes(disk.free_bytes),
            disk.replicas.to_string(),
            scrub,
        ]);
    }
    row
}

/// The disks in `onefold status`; nothing where every node has only its default folder.
pub fn print_status(disks: &ByNode, shows_all: bool) -> anyhow::Result<()> {
    if rows(disks).all(|row| row.disk.is_default) {
        return Ok(());
    }
    let count = rows(disks).count();
    if shows_all || count <= STATUS_ROWS_MAX {
        print_table(disks, Format::Table)?;
        println!();
    }
    let mut states = BTreeMap::<_, usize>::new();
    rows(disks).for_each(|row| *states.entry(row.disk.state).or_default() += 1);
    let states: Vec<_> =
        states.iter().map(|(state, count)| format!("{count} {}", state.name())).collect();
    println!("{count} disks: {}", states.join(", "));
    Ok(())
}
