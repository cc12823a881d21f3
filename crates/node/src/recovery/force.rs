//! `--force-new-cluster`, up to where the node can open.
//!
//! One write of the identity file decides. Before it, nothing has changed that a normal start would not
//! change. Every step after it can be repeated, and is, by each start until the last one is done.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc;

use onefold_log::{Log, LogError};
use onefold_node_core::recovery::is_quorum;
use onefold_node_core::registry::{Formed, Member};
use onefold_replica::StoredReplica;
use onefold_table::{FjallTable, TableOptions};
use onefold_types::{ClusterId, GroupId, NodeId};

use super::{RecoveryError, lacking_common_group, open_replicas, peers};
use crate::config::{NodeConfig, NodeError};
use crate::folder::forced::Forcing;
use crate::folder::{Folder, FolderError, mending};
use crate::process::blocking;
use crate::process::life::{Life, Phase};
use crate::process::open::in_vault;
use crate::process::open_files::OpenFiles;
use onefold_security::Security;

type Replicas = BTreeMap<GroupId, StoredReplica>;

/// Makes the folder's node the only member of a new cluster, if that is asked for or was begun.
pub(crate) async fn begin(
    config: &NodeConfig,
    folder: &mut Folder,
    security: &Security,
    open_files: OpenFiles,
    life: &Life,
) -> Result<(), NodeError> {
    let is_begun = folder.forcing().is_some();
    if !is_begun && !is_asked(config, folder)? {
        return Ok(());
    }
    let (Some(node), Some(formed), true) =
        (folder.node(), folder.formed().cloned(), folder.is_log_begun())
    else {
        return Err(FolderError::NoData(config.data_dir.clone()).into());
    };
    life.set(Phase::Opening("forcing a new cluster"));
    let (log, replicas) = open(folder, node, formed.clone(), open_files).await?;
    if let Some(group) = lacking_common_group(&replicas) {
        let paths = config.data_dir.display().to_string();
        return Err(RecoveryError::NoState { paths, group }.into());
    }
    if !is_begun {
        let found = peers::look_for(config, folder, &formed, security, open_files).await?;
        found.refuse_if_majority(formed.cluster, node, &replicas)?;
        if replicas.values().all(|it| is_quorum(it.membership(), &[node].into())) {
            tracing::warn!(
                "--force-new-cluster changes nothing: this node is a majority by itself"
            );
            return Ok(folder.set_force_flag_spent(true)?);
        }
        for other in found.answering {
            tracing::warn!("node {other} still runs; it is removed like the others, and stops");
        }
        leave_cluster(config, folder, node, &formed, &replicas)?;
    }
    blocking(move || force_groups(&log, replicas)).await
}

/// Whether the flag is to act at this start.
fn is_asked(config: &NodeConfig, folder: &mut Folder) -> Result<bool, FolderError> {
    if !config.force_new_cluster {
        folder.set_force_flag_spent(false)?;
        return Ok(false);
    }
    if folder.is_force_flag_spent() {
        tracing::warn!(
            "--force-new-cluster changes nothing, since the start before had it too; remove it. To \
             force a new cluster once more, start this node once without the flag first"
        );
        return Ok(false);
    }
    // New nodes are likely to get a copy of the survivor's unit file.
    let is_new = folder.formed().is_none() && !folder.is_log_begun();
    if is_new && config.join.iter().chain(folder.rejoins()).any(|it| *it != config.advertise) {
        tracing::warn!("--force-new-cluster changes nothing for a new node; remove it");
        folder.set_force_flag_spent(true)?;
        return Ok(false);
    }
    Ok(true)
}

async fn open(
    folder: &Folder,
    node: NodeId,
    formed: Formed,
    open_files: OpenFiles,
) -> Result<(Log, Replicas), NodeError> {
    let (log, recovered) = mending::open_log(folder).await?;
    let (path, vault, owner) = (folder.part("table"), folder.vault().clone(), folder.incarnation());
    let options = TableOptions { owner, open_files: open_files.table, ..TableOptions::default() };
    let replicas = blocking(move || {
        let table = in_vault(FjallTable::open(&path, options)?, &vault);
        Ok::<_, NodeError>(open_replicas(node, &formed, recovered, &table)?)
    });
    Ok((log, replicas.await?))
}

/// Gives the folder a new cluster identity, which no node of the former cluster gets past.
fn leave_cluster(
    config: &NodeConfig,
    folder: &mut Folder,
    node: NodeId,
    former: &Formed,
    replicas: &Replicas,
) -> Result<(), FolderError> {
    let mut lost: BTreeSet<_> = former.members.iter().map(|member| member.id).collect();
    lost.extend(replicas.values().flat_map(|replica| replica.membership().members()));
    lost.remove(&node);
    let newest_entry = replicas.values().map(StoredReplica::time).max().unwrap_or_default();
    let (address, incarnation) = (config.advertise.clone(), folder.incarnation());
    let own = Member { id: node, address, incarnation };
    // The logs begin with the same founders as before.
    let formed = Formed::joined(ClusterId(rand::random()), vec![own], former.founders());
    folder.begin_forcing(formed, Forcing { former: former.cluster, lost, newest_entry })
}

/// Makes this node the only member of all groups whose data it has, in one durable append.
fn force_groups(log: &Log, replicas: Replicas) -> Result<(), LogError> {
    let writes = replicas.into_values().flat_map(StoredReplica::force_sole_member).collect();
    let (sender, outcome) = mpsc::channel();
    log.append(writes, Box::new(move |appended| drop(sender.send(appended))))?;
    outcome.recv().unwrap_or(Err(LogError::Closed))
}
