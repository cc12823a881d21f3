//! How full the nodes' disks are, and whether what lies there is whole.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::bail;
use futures::future::join_all;
use onefold_client::Client;
use onefold_files::{DiskInfo, Scrub, ServerUsage};
use onefold_types::NodeId;

use super::Files;
use crate::copying::copying;
use crate::output::{Format, Progress, Unit, bytes, counted, print_json, print_rows};

/// How often it is looked how far nodes are.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(super) async fn scrub(client: &Client, no_wait: bool, format: Format) -> anyhow::Result<()> {
    let began = client.scrub_files().await?;
    let files = client.files();
    let mut progress = Progress::new("verifying", Unit::Bytes, 0);
    let servers = loop {
        let mut servers = files.usage().await?.servers;
        servers.retain(|server| began.contains_key(&server.node) || !server.alive);
        let sum =
            |of: fn(&Scrub) -> u64| -> u64 { servers.iter().map(|server| of(&server.scrub)).sum() };
        progress.set(sum(|scrub| scrub.verified_bytes), sum(|scrub| scrub.bytes));
        // Who died goes on when it is back.
        let is_over = |server: &ServerUsage| {
            let Scrub { began: latest, runs, .. } = server.scrub;
            !server.alive || (latest >= began[&server.node] && !runs)
        };
        if no_wait || servers.iter().all(is_over) {
            break servers;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    progress.finish();
    if !no_wait {
        warn_of_results(client, &servers).await;
    }
    let head = ["node", "state", "verified", "damaged"];
    print_rows(format, &head, &servers, |server| {
        let Scrub { runs, verified_bytes, damaged, .. } = server.scrub;
        let state = match server.alive {
            true if runs || no_wait => "verifying",
            true => "done",
            false => "dead",
        };
        let node = server.node.to_string();
        vec![node, state.to_owned(), bytes(verified_bytes), damaged.to_string()]
    })
}

/// Says what a scrub has found damaged, and what it could not read.
async fn warn_of_results(client: &Client, servers: &[ServerUsage]) {
    if servers.iter().any(|server| server.scrub.damaged > 0) {
        eprintln!(
            "warning: damaged replicas are repaired only if other copies exist; `onefold fs unavailable` names the files that are lost"
        );
    }
    let is_verified = async |server: &ServerUsage| {
        let lacks_one = |disks: Vec<DiskInfo>| disks.iter().any(|it| it.state.is_out_of_service());
        server.alive && !client.disks(server.node).await.is_ok_and(lacks_one)
    };
    let verdicts = join_all(servers.iter().map(is_verified)).await;
    for (server, _) in servers.iter().zip(verdicts).filter(|(_, is_verified)| !is_verified) {
        eprintln!(
            "warning: not all replicas of node {} were verified, since it or one of its disks is out of service; see `onefold doctor`",
            server.node
        );
    }
}

/// The nodes that have no disk in service. To the master they look like those whose empty disks have no room.
async fn diskless(client: &Client, servers: &[ServerUsage]) -> BTreeSet<NodeId> {
    let mut asked = Vec::new();
    for server in servers {
        if server.is_full && server.used_bytes == 0 && server.free_bytes == 0 {
            asked.push(server.node);
        }
    }
    let answers = join_all(asked.iter().map(|node| client.disks(*node))).await;
    let mut diskless = BTreeSet::new();
    for (node, answer) in asked.into_iter().zip(answers) {
        if answer.is_ok_and(|disks| disks.iter().all(|disk| disk.state.is_out_of_service())) {
            diskless.insert(node);
        }
    }
    diskless
}

pub(super) async fn df(client: &Client, files: &Files, format: Format) -> anyhow::Result<()> {
    let usage = files.usage().await?;
    if format == Format::Json {
        return print_json(&usage);
    }
    if usage.servers.is_empty() {
        bail!("no node has reported its disk yet; try again in a few seconds");
    }
    let diskless = diskless(client, &usage.servers).await;
    print_rows(format, &["node", "state", "used", "free", "chunks"], &usage.servers, |server| {
        vec![
            server.node.to_string(),
            match server.alive {
                true if diskless.contains(&server.node) => "no disk",
                true if server.is_full => "full",
                true => "ready",
                false => "no answer",
            }
            .to_owned(),
            bytes(server.used_bytes),
            bytes(server.free_bytes),
            server.chunks.to_string(),
        ]
    })?;
    println!(
        "\n{}, {} in {}; {} under-replicated, {} unavailable; {} removed and kept for undelete; \
         {} to collect",
        counted(usage.files, "file"),
        bytes(usage.file_bytes),
        counted(usage.chunks, "chunk"),
        usage.chunks_under_replicated,
        usage.chunks_unavailable,
        bytes(usage.removed.bytes),
        bytes(usage.garbage_bytes),
    );
    if let Some(copying) = copying(&usage) {
        println!("{copying}");
    }
    Ok(())
}
