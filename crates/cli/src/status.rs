//! `onefold status`: the cluster at a glance.

use std::process::ExitCode;
use std::time::Duration;

use onefold_admin::doctor::judge_status;
use onefold_admin::{ClusterStatus, NodeReport, Role, ServiceInfo, ServiceState};
use onefold_client::Client;
use onefold_image::Cluster;
use onefold_image::records::{UNFINISHED, Unfinished};
use onefold_kv::{Kv, RangeRequest};
use onefold_types::GroupId;
use tokio::time::timeout;

use crate::copying::copying;
use crate::output::{Format, bytes, print_json, print_rows};

/// Keyspaces that a row names; further ones are only counted.
const KEYSPACES_SHOWN_MAX: usize = 4;

/// False where that cannot be found out at once.
async fn has_unfinished_restore(client: &Client) -> bool {
    let cluster = Cluster::new(client.any_node().clone());
    let note = RangeRequest { serializable: true, ..RangeRequest::key(UNFINISHED) };
    let Ok(Ok(found)) = timeout(Duration::from_secs(2), cluster.system().range(note)).await else {
        return false;
    };
    let mut notes = found.kvs.iter().filter_map(|note| serde_json::from_slice(&note.value).ok());
    notes.any(|note| matches!(note, Unfinished::Restore | Unfinished::Opening))
}

/// Runs the verb. The exit code is 0 when every node answers and every group has a leader.
pub async fn run(client: &Client, format: Format) -> anyhow::Result<ExitCode> {
    let status = client.status().await?;
    let troubles = judge_status(&status);
    match format {
        Format::Json => {
            let mut value = serde_json::to_value(&status)?;
            // The number does not fit into what many readers of JSON take for numbers.
            value["cluster"] = status.cluster.to_string().into();
            print_json(&value)?;
        }
        Format::Table => {
            print_table(&status)?;
            print_services(&client.services().await.unwrap_or_default());
            if let Some(sites) = crate::standby::summary(client).await {
                println!("{sites}");
            }
            if has_unfinished_restore(client).await {
                println!(
                    "! a restore has begun and not ended: no writes are taken; wait for it, or run it again"
                );
            }
            for trouble in &troubles {
                println!("! {trouble}");
            }
        }
    }
    Ok(if troubles.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn print_table(status: &ClusterStatus) -> anyhow::Result<()> {
    println!("cluster {}\n", status.cluster);
    let head = ["node", "state", "peer", "etcd", "s3", "http", "leads", "log", "table"];
    print_rows(Format::Table, &head, &status.nodes, |node| node_cells(status, node))?;
    println!();
    if let Some(files) = &status.files {
        println!(
            "{} files in {} buckets, {}; {} chunks, {} short of replicas, {} unavailable, {} \
             being replicated",
            files.files,
            files.buckets,
            bytes(files.file_bytes),
            files.chunks,
            files.chunks_under_replicated,
            files.chunks_unavailable,
            files.repairs_running,
        );
        if let Some(copying) = copying(files) {
            println!("{copying}");
        }
    }
    Ok(())
}

fn print_services(services: &[ServiceInfo]) {
    if services.is_empty() {
        return;
    }
    let count = |state| services.iter().filter(|service| service.state == state).count();
    println!(
        "{} services: {} protected, {} alone, {} starting, {} unavailable",
        services.len(),
        count(ServiceState::Protected),
        count(ServiceState::Alone),
        count(ServiceState::Starting),
        count(ServiceState::Unavailable),
    );
}

fn node_cells(cluster: &ClusterStatus, report: &NodeReport) -> Vec<String> {
    let mut cells = vec![report.node.to_string()];
    let Some(status) = &report.status else {
        cells.extend(["no answer".to_owned(), report.address.clone()]);
        cells.resize(9, String::new());
        return cells;
    };
    let led = status
        .groups
        .iter()
        .filter(|group| {
            group.role == Role::Leader && cluster.leader(group.group) == Some(report.node)
        })
        .map(|group| group.group);
    cells.extend([
        "ready".to_owned(),
        report.address.clone(),
        status.etcd.clone(),
        status.s3.clone(),
        status.http.clone(),
        names(led, |group| cluster.group_name(group)),
        bytes(status.log_bytes),
        bytes(status.table_bytes),
    ]);
    cells
}

/// The names of groups, as far as a row has room for them.
pub fn names(groups: impl Iterator<Item = GroupId>, name: impl Fn(GroupId) -> String) -> String {
    let groups: Vec<_> = groups.collect();
    let own = groups.iter().filter(|group| !group.is_keyspace()).count();
    let shown = own + KEYSPACES_SHOWN_MAX;
    let mut names: Vec<_> = groups.iter().take(shown).map(|group| name(*group)).collect();
    if groups.len() > shown {
        names.push(format!("+{}", groups.len() - shown));
    }
    names.join(" ")
}
