//! `--force-new-cluster`, from where the groups run to where the node may serve.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use onefold_data_dir::{DataDir, Forcing, SharedDataDir};
use onefold_files::{Command, GroupCommand, Query, StoredChunks};
use onefold_kv::StoreImage;
use onefold_membership::Membership;
use onefold_node_core::catalog::{Catalog, DEFAULT_NAME};
use onefold_node_core::placement::assignments;
use onefold_node_core::recovery::{keep_held, keep_only};
use onefold_node_core::registry::Member;
use onefold_records::Consistency::Linearizable;
use onefold_records::{Record, schema};
use onefold_replica::{Consistency, Group, ReadError};
use onefold_table::SpaceView;
use onefold_types::{ClusterId, Feature, GroupId, NodeId, Revision, Timestamp};
use onefold_worker::blocking;
use serde::{Deserialize, Serialize};

use crate::error::RecoveryError;
use crate::missing::{FILES_NAMED, Missing};
use crate::namespace::Namespaces;

const RECOVERY: Record<Recovery> = schema::RECOVERY.of();

/// How long a group may take to apply its log.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(600);

/// How a cluster was forced, and what it may lack.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// The new cluster.
    pub cluster: ClusterId,
    /// The clusters that it replaces, the latest one last.
    pub former: Vec<ClusterId>,
    /// The node that it began with.
    pub survivor: NodeId,
    /// The nodes that the former clusters began with, if those were forced too. Releases up to 0.4.0 do not record them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub earlier_survivors: BTreeSet<NodeId>,
    /// The other members of the former cluster.
    pub lost: BTreeSet<NodeId>,
    /// When the last command was proposed that the survivor got.
    pub newest_entry: Timestamp,
    /// The revision from which each keyspace goes on.
    pub revisions: BTreeMap<String, Revision>,
    /// What the survivor knew of and did not have.
    pub missing: Missing,
}

impl Recovery {
    /// All nodes that were ever forced. Their disks go on naming a former cluster.
    pub fn survivors(&self) -> BTreeSet<NodeId> {
        self.earlier_survivors.iter().copied().chain([self.survivor]).collect()
    }

    /// The latest one of the node's cluster, if that was ever forced.
    ///
    /// # Errors
    /// When the system keyspace does not answer, or the record is damaged.
    pub async fn read(
        member: &Membership,
        consistency: onefold_records::Consistency,
    ) -> Result<Option<Self>, RecoveryError> {
        let stored =
            RECOVERY.get(&member.system, consistency).await.map_err(RecoveryError::data)?;
        let damaged = || RecoveryError::data(format!("the record {:?} is damaged", RECOVERY.key()));
        stored.map(|stored| stored.value.ok_or_else(damaged)).transpose()
    }
}

/// Makes registry and catalog those of the new cluster that [`begin_forcing`](crate::begin_forcing) began.
/// Gives `report` what that cluster lacks, before the data directory forgets that it was being forced.
///
/// # Errors
/// When the data cannot be read, or the records cannot be written.
pub async fn finish_forcing(
    member: &Membership,
    data_dir: &SharedDataDir,
    forcing: Forcing,
    report: impl FnOnce(Recovery),
) -> Result<(), RecoveryError> {
    let views = views(member).await.map_err(RecoveryError::data)?;
    let held: BTreeSet<_> = views.keys().copied().collect();
    let enrolled = Query(&views[&GroupId::NAMESPACE]).groups().map_err(RecoveryError::data)?;
    let root = member.group(GroupId::NAMESPACE);
    // Release 0.3.0 applies the command differently to a root without further groups.
    let skips_numbers = data_dir.lock().has(Feature::Revival);
    if skips_numbers || !enrolled.is_empty() {
        // At once: the master is about to collect chunks whose pins the root may have lost. And no new chunk may get
        // a number that a lost node has used, since that node's disks may be taken over.
        tell(&root, GroupCommand::Recover).await?;
    }
    if data_dir.lock().has(Feature::ChangeJournal) {
        // The other groups may also have lost changes that readers of their journals have seen.
        let others = enrolled.iter().filter(|other| held.contains(&other.group));
        for group in others.filter_map(|other| member.host.group(other.group)) {
            tell(&group, GroupCommand::Recover).await?;
        }
    }
    // The report is stored first: once the catalog has changed, nothing tells which keyspaces were lost.
    let recovery = match Recovery::read(member, Linearizable).await? {
        Some(stored) if stored.cluster == member.cluster => stored,
        earlier => {
            let recovery = assess(member, data_dir, forcing, earlier, views).await?;
            RECOVERY.set(&member.system, &recovery).await.map_err(RecoveryError::data)?;
            recovery
        }
    };
    if !enrolled.is_empty() {
        let lost = enrolled.iter().map(|it| it.group).filter(|group| !held.contains(group));
        tell(&root, GroupCommand::Dismiss(lost.collect())).await?;
    }
    let incarnation = data_dir.lock().incarnation();
    rewrite_records(member, incarnation, &recovery.lost, &held).await?;
    report(recovery);
    Ok(data_dir.write(DataDir::end_forcing).await?)
}

async fn tell(group: &Group, command: GroupCommand) -> Result<(), RecoveryError> {
    let command = Command::from(command).encode();
    group.propose(command, None, REPLAY_TIMEOUT).await.map(drop).map_err(RecoveryError::data)
}

/// The states of the groups that go on, with their whole logs applied.
async fn views(member: &Membership) -> Result<BTreeMap<GroupId, SpaceView>, ReadError> {
    let mut views = BTreeMap::new();
    for status in member.host.status().into_iter().filter(|it| it.voters == [member.id].into()) {
        if let Some(group) = member.host.group(status.group) {
            views.insert(group.id(), group.read(Consistency::Linearizable, REPLAY_TIMEOUT).await?);
        }
    }
    Ok(views)
}

async fn assess(
    member: &Membership,
    data_dir: &SharedDataDir,
    Forcing { former, lost, newest_entry }: Forcing,
    earlier: Option<Recovery>,
    views: BTreeMap<GroupId, SpaceView>,
) -> Result<Recovery, RecoveryError> {
    let catalog = member.catalog.read().await.map_err(RecoveryError::data)?;
    let open_chunks = {
        let data_dir = data_dir.lock();
        let cluster = data_dir.chunk_cluster().unwrap_or(member.cluster);
        let (vault, folder, node) = (data_dir.vault().clone(), data_dir.part("chunks"), member.id);
        move || StoredChunks::open(vault, &folder, cluster, node).map_err(RecoveryError::data)
    };
    let (missing, revisions) = blocking(move || {
        let held = views.keys().copied().collect();
        let namespace = Namespaces::of(&views, newest_entry).map_err(RecoveryError::data)?;
        let missing = Missing::find(&catalog, &held, &namespace, &[open_chunks()?], FILES_NAMED)?;
        Ok::<_, RecoveryError>((missing, revisions(&catalog, &views)?))
    })
    .await?;
    let earlier_survivors = earlier.as_ref().map(Recovery::survivors).unwrap_or_default();
    let former = earlier.into_iter().flat_map(|it| it.former).chain([former]).collect();
    let (cluster, survivor) = (member.cluster, member.id);
    Ok(Recovery {
        cluster,
        former,
        survivor,
        earlier_survivors,
        lost,
        newest_entry,
        revisions,
        missing,
    })
}

fn revisions(
    catalog: &Catalog,
    views: &BTreeMap<GroupId, SpaceView>,
) -> Result<BTreeMap<String, Revision>, RecoveryError> {
    let named = catalog.keyspaces().map(|record| (record.name.as_str(), record.group));
    let mut revisions = BTreeMap::new();
    for (name, group) in named.chain([(DEFAULT_NAME, GroupId::KV)]) {
        if let Some(view) = views.get(&group) {
            let head = StoreImage(view).head().map_err(RecoveryError::data)?;
            revisions.insert(name.to_owned(), head.revision);
        }
    }
    Ok(revisions)
}

async fn rewrite_records(
    member: &Membership,
    incarnation: u64,
    lost: &BTreeSet<NodeId>,
    held: &BTreeSet<GroupId>,
) -> Result<(), RecoveryError> {
    let own = Member { id: member.id, address: member.address.clone(), incarnation };
    let (registry, catalog) = (&member.registry, &member.catalog);
    registry.change(|it| Ok(keep_only(it, &own, lost))).await.map_err(RecoveryError::data)?;
    catalog.change(|it| Ok(keep_held(it, member.id, held))).await.map_err(RecoveryError::data)?;
    member
        .assignments
        .change(|it| Ok(assignments::clear(it)))
        .await
        .map_err(RecoveryError::data)?;
    // The node's tasks begin with what was read last.
    registry.read().await.map_err(RecoveryError::data)?;
    catalog.read().await.map(drop).map_err(RecoveryError::data)
}
