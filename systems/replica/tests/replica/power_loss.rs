//! Every state that a power loss can leave of a replica's log and table together.

use std::error::Error;
use std::path::Path;
use std::sync::Arc;

use onefold_crash::{Crash, Recording};
use onefold_log::Log;
use onefold_replica::{Formation, Host, HostConfig, Limits, ProposeError};
use onefold_table::{FjallTable, TableOptions};
use onefold_transport::{Identity, IdentityCell, Peers};
use onefold_types::{ClusterId, LogIndex, NodeId};
use tokio::runtime::Handle;

use crate::cluster::{Cluster, GROUP, Setup, Storage, counter, log_options, pairs, propose};

const PUTS_MISSED: usize = 30;
const PUTS_RECORDED: usize = 12;

fn key(number: usize) -> String {
    format!("{number:03}")
}

/// Returns the index of the put.
async fn put(cluster: &Cluster, number: usize) -> LogIndex {
    let command = format!("put {} {}", key(number), "v".repeat(100));
    loop {
        match propose(&cluster.group(cluster.leader().await), &command).await {
            // A slow disk cost the leader its place; a put may be repeated.
            Err(ProposeError::Unknown { .. }) => {}
            answer => return LogIndex(answer.expect("a majority runs").parse().expect("an index")),
        }
    }
}

/// The replica starts without anybody's help, has all entries up to `promised`, and its state is that
/// after some of the puts.
fn check(crash: Crash<'_>, node: NodeId, promised: LogIndex) -> Result<(), Box<dyn Error>> {
    let (log, recovered) = Log::open(&crash.root.join("log"), log_options())?;
    let logged = recovered.get(&GROUP).and_then(|state| state.entries.last());
    let logged = logged.map_or(LogIndex::ZERO, |entry| entry.index);
    let table = Arc::new(FjallTable::open(&crash.root.join("table"), TableOptions::default())?);
    let identity = Arc::new(IdentityCell::new(Identity::node(ClusterId(1), node)));
    let peers = Peers::new(identity, onefold_transport::Limits::default());
    let specs = vec![counter(GROUP, Formation::Joining)];
    let host = Host::start(HostConfig::new(node), log, recovered, table, peers, specs)?;
    let group = host.group(GROUP).ok_or("the group is gone")?;
    let (last, state) = (logged.max(group.applied()), pairs(&group.view()));
    let is_state_lost = group.status().is_state_lost;
    Handle::current().block_on(host.shutdown());
    if is_state_lost {
        return Err("its log begins behind the state in its table".into());
    }
    if last < promised {
        return Err(format!("it promised entry {promised}, and ends at {last}").into());
    }
    let mut keys = state.iter().enumerate();
    match keys.find(|(number, (found, _))| *found != format!("key/{}", key(*number))) {
        Some((number, _)) => Err(format!("its state lacks put {number}").into()),
        None => Ok(()),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_keeps_its_promises_while_it_installs_a_snapshot_and_compacts_its_log() {
    let limits = Limits {
        compact_after_entries: 5,
        keep_entries: 1,
        snapshot_chunk_bytes: 1 << 10,
        ..Limits::default()
    };
    let setup = Setup { storage: Storage::Disk, limits, ..Setup::new(3) };
    let mut cluster = Cluster::start(setup).await;
    let recorded = cluster.follower().await;
    cluster.stop(recorded).await;
    for number in 0..PUTS_MISSED {
        put(&cluster, number).await;
    }
    let other = cluster.follower().await;

    // Small values only, so the table's own sync of `blobs` is not needed here.
    let is_synced_by_fjall = |path: &Path| path.starts_with("table/data/store");
    let folder = cluster.folder(recorded.get() as usize - 1);
    let recording = Recording::start(folder).trusting(is_synced_by_fjall);
    cluster.restart(recorded).await;
    cluster.agreed().await;
    assert!(cluster.node(recorded).host.snapshot_metrics().pieces_received > 0);
    // From now on no put is acknowledged without the recorded node.
    cluster.stop(other).await;
    let mut promised = vec![LogIndex::ZERO];
    for number in PUTS_MISSED..PUTS_MISSED + PUTS_RECORDED {
        promised.push(put(&cluster, number).await);
        recording.acknowledge();
    }
    for node in cluster.running() {
        cluster.stop(node).await;
    }

    let history = recording.finish();
    let judge = |crash: Crash<'_>| check(crash, recorded, promised[crash.acknowledged]);
    tokio::task::block_in_place(|| history.check(judge)).expect("every state is good");
}
