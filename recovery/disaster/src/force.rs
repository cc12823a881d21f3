//! `--force-new-cluster`, up to where the node can open.
//!
//! One write of the identity file decides. Before it, nothing has changed that a normal start would not
//! change. Every step after it can be repeated, and is, by each start until the last one is done.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use onefold_admin::Revival;
use onefold_data_dir::{DataDir, DataDirError, Forcing, SharedDataDir, decrypted};
use onefold_log::{Log, LogError};
use onefold_membership::Membership;
use onefold_membership::joining::PeerConfig;
use onefold_node_core::registry::{Formed, Member};
use onefold_node_core::words::list;
use onefold_replica::{Consistency, StoredReplica};
use onefold_types::retry::RetryPolicy;
use onefold_types::{ClusterId, Feature, GroupId, NodeId};
use onefold_worker::blocking;

use crate::error::RecoveryError;
use crate::replicas::{lacking_common_group, open_replicas};
use crate::revive::Reviver;
use crate::{peers, stranded};

type Replicas = BTreeMap<GroupId, StoredReplica>;

/// How long the survivors that are taken along may take to be ready.
const REVIVAL_TIMEOUT: Duration = Duration::from_secs(60);

/// How often the log names the survivors that are waited for.
const REMINDER_INTERVAL: Duration = Duration::from_secs(30);

/// How long an operator has to start a forgotten survivor, or to stop this node, before data is given up.
const LAST_CALL: Duration = Duration::from_secs(20);

/// How long this node's replica of the namespace's root may take to be readable.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// What a start was asked to do, and with what.
pub struct ForceOptions<'a> {
    /// Whether it has `--force-new-cluster`.
    pub has_flag: bool,
    /// The nodes that `--survivors` names.
    pub awaited: &'a BTreeSet<NodeId>,
    /// How the other nodes are looked for.
    pub peer: &'a PeerConfig,
    /// Most files that the table keeps open.
    pub table_open_files: usize,
}

/// The other nodes that are left when this one is to be forced. They are taken along with their replicas and chunks,
/// by reviving the groups in place once this node serves.
pub struct Survivors {
    /// Those that were running.
    answering: BTreeSet<NodeId>,
    /// Those that the operator has named. They may be started at any time.
    awaited: BTreeSet<NodeId>,
}

impl Survivors {
    /// Waits for the named nodes, revives the groups without the members that have answered neither then nor now, and
    /// spends the flag.
    ///
    /// # Errors
    /// When a named node is no member, the revival has not succeeded within a minute, or the directory cannot be
    /// written.
    pub async fn revive(
        &self,
        reviver: &Reviver,
        data_dir: &SharedDataDir,
    ) -> Result<Revival, RecoveryError> {
        let member = &reviver.member;
        let mut running = self.wait_for_named(member).await?;
        running.extend(&self.answering);
        let mut lost = &BTreeSet::from_iter(member.others()) - &running;
        if announce(reviver, &lost).await {
            tracing::warn!(
                "nothing is changed for {} s: start those of them that still exist, or stop this node and name \
                 them with --survivors",
                LAST_CALL.as_secs()
            );
            tokio::time::sleep(LAST_CALL).await;
            let answering = member.answering().await;
            lost.retain(|node| !answering.contains(node));
        }
        let until = Instant::now() + REVIVAL_TIMEOUT;
        let mut backoff = RetryPolicy::BACKGROUND.backoff();
        let revival = loop {
            match reviver.revive(lost.clone()).await {
                Ok(revival) => break revival,
                // The others may be starting, too.
                Err(error) if Instant::now() < until => {
                    tracing::info!("not revived yet: {}", error.message)
                }
                Err(error) => return Err(RecoveryError::data(error.message)),
            }
            tokio::time::sleep(backoff.next_pause()).await;
        };
        data_dir.write(|data_dir| data_dir.set_force_flag_spent(true)).await?;
        Ok(revival)
    }

    /// The nodes that answer, once all named ones do. There is no time limit: going on without one would remove it
    /// for good, with its chunks.
    async fn wait_for_named(&self, member: &Membership) -> Result<BTreeSet<NodeId>, RecoveryError> {
        let others = BTreeSet::from_iter(member.others());
        if let Some(unknown) = self.awaited.difference(&others).next() {
            return Err(RecoveryError::UnknownSurvivor(*unknown));
        }
        let mut next_reminder = Instant::now();
        let mut backoff = RetryPolicy::BACKGROUND.backoff();
        loop {
            let answering = member.answering().await;
            let silent =
                Vec::from_iter(self.awaited.difference(&answering).map(ToString::to_string));
            if silent.is_empty() {
                return Ok(answering);
            }
            if Instant::now() >= next_reminder {
                let nodes = silent.join(", ");
                tracing::warn!(
                    "waiting for the survivors {nodes}; start them without --force-new-cluster"
                );
                next_reminder = Instant::now() + REMINDER_INTERVAL;
            }
            tokio::time::sleep(backoff.next_pause()).await;
        }
    }
}

/// Logs what goes with the `lost` nodes. Says whether that may be data of which no other node has enough.
async fn announce(reviver: &Reviver, lost: &BTreeSet<NodeId>) -> bool {
    if lost.is_empty() {
        return false;
    }
    tracing::warn!("--force-new-cluster gives up node {}", list(lost));
    let groups = reviver.dry_run().await.without_survivor;
    if !groups.is_empty() {
        tracing::warn!("no other node has a replica of {}", groups.join(", "));
    }
    match count_stranded(&reviver.member, lost.clone()).await {
        Ok(chunks) => {
            tracing::warn!("chunks that cannot be read without them: {chunks}");
            chunks > 0 || !groups.is_empty()
        }
        Err(error) => {
            tracing::warn!("the chunks that only they have cannot be counted: {error}");
            true
        }
    }
}

/// By this node's replica of the root, which may lack the latest chunks.
async fn count_stranded(member: &Membership, lost: BTreeSet<NodeId>) -> Result<u64, RecoveryError> {
    let root = member.group(GroupId::NAMESPACE);
    let view = root.read(Consistency::Local, READ_TIMEOUT).await.map_err(RecoveryError::data)?;
    blocking(move || stranded::count(&view, &lost).map_err(RecoveryError::data)).await
}

/// Makes the directory's node the only member of a new cluster, if that is asked for or was begun. Calls
/// `on_start` first in that case. Changes nothing if it finds survivors that can be taken along.
///
/// # Errors
/// When the cluster is not lost, or the directory lacks what a cluster needs.
pub async fn begin_forcing(
    ForceOptions { has_flag, awaited, peer: config, table_open_files }: ForceOptions<'_>,
    data_dir: &mut DataDir,
    on_start: &(dyn Fn() + Sync),
) -> Result<Option<Survivors>, RecoveryError> {
    let is_begun = data_dir.forcing().is_some();
    if !is_begun && !is_asked(has_flag, config, data_dir)? {
        return Ok(None);
    }
    let (Some(node), Some(formed), true) =
        (data_dir.node(), data_dir.formed().cloned(), data_dir.is_log_begun())
    else {
        return Err(DataDirError::NoData(data_dir.path().to_owned()).into());
    };
    on_start();
    let (log, replicas) = open(data_dir, node, formed.clone(), table_open_files).await?;
    if let Some(group) = lacking_common_group(&replicas) {
        let paths = data_dir.path().display().to_string();
        return Err(RecoveryError::NoState { paths, group });
    }
    if !is_begun {
        let found = peers::discover(config, data_dir, &formed).await?;
        found.refuse_if_majority(formed.cluster, node, &replicas)?;
        if replicas.values().all(|replica| replica.membership().is_quorum(&[node].into())) {
            tracing::warn!(
                "--force-new-cluster changes nothing: this node is a majority by itself"
            );
            data_dir.set_force_flag_spent(true)?;
            return Ok(None);
        }
        // All survivors may have been given the same list.
        let mut awaited = awaited.clone();
        awaited.remove(&node);
        let is_alone = found.answering.is_empty() && awaited.is_empty();
        if !is_alone && data_dir.has(Feature::Revival) {
            return Ok(Some(Survivors { answering: found.answering, awaited }));
        }
        if !awaited.is_empty() {
            return Err(RecoveryError::SurvivorsBeforeUpgrade);
        }
        for other in found.answering {
            tracing::warn!("node {other} still runs; it is removed like the others, and stops");
        }
        leave_cluster(config, data_dir, node, &formed, &replicas)?;
    }
    blocking(move || force_groups(&log, replicas)).await?;
    Ok(None)
}

/// Whether the flag is to act at this start.
fn is_asked(
    has_flag: bool,
    config: &PeerConfig,
    data_dir: &mut DataDir,
) -> Result<bool, DataDirError> {
    if !has_flag {
        data_dir.set_force_flag_spent(false)?;
        return Ok(false);
    }
    if data_dir.is_force_flag_spent() {
        tracing::warn!(
            "--force-new-cluster changes nothing, since the start before had it too; remove it. To \
             force a new cluster once more, start this node once without the flag first"
        );
        return Ok(false);
    }
    // New nodes are likely to get a copy of the survivor's unit file.
    let is_new = data_dir.formed().is_none() && !data_dir.is_log_begun();
    if is_new && config.join.iter().chain(data_dir.rejoins()).any(|it| *it != config.advertise) {
        tracing::warn!("--force-new-cluster changes nothing for a new node; remove it");
        data_dir.set_force_flag_spent(true)?;
        return Ok(false);
    }
    Ok(true)
}

async fn open(
    data_dir: &DataDir,
    node: NodeId,
    formed: Formed,
    open_files: usize,
) -> Result<(Log, Replicas), RecoveryError> {
    let (log, recovered) = data_dir.open_log().await?;
    let options = onefold_table::TableOptions { open_files, ..Default::default() };
    let table = decrypted(data_dir.open_table(options).await?, data_dir.vault());
    let replicas = blocking(move || open_replicas(node, &formed, recovered, &table));
    Ok((log, replicas.await?))
}

/// Gives the directory a new cluster identity, which no node of the former cluster gets past.
fn leave_cluster(
    config: &PeerConfig,
    data_dir: &mut DataDir,
    node: NodeId,
    former: &Formed,
    replicas: &Replicas,
) -> Result<(), DataDirError> {
    let mut lost: BTreeSet<_> = former.members.iter().map(|member| member.id).collect();
    lost.extend(replicas.values().flat_map(|replica| replica.membership().members()));
    lost.remove(&node);
    tracing::warn!("--force-new-cluster gives up node {}", list(&lost));
    let newest_entry = replicas.values().map(StoredReplica::time).max().unwrap_or_default();
    let (address, incarnation) = (config.advertise.clone(), data_dir.incarnation());
    let own = Member { id: node, address, incarnation };
    // The logs begin with the same founders as before.
    let formed = Formed::joined(ClusterId(rand::random()), vec![own], former.founders());
    data_dir.begin_forcing(formed, Forcing { former: former.cluster, lost, newest_entry })
}

/// Makes this node the only member of all groups whose data it has, in one durable append.
fn force_groups(log: &Log, replicas: Replicas) -> Result<(), LogError> {
    let writes = replicas.into_values().flat_map(StoredReplica::force_sole_member).collect();
    let (sender, outcome) = mpsc::channel();
    log.append(writes, Box::new(move |appended| drop(sender.send(appended))))?;
    outcome.recv().unwrap_or(Err(LogError::Closed))
}
