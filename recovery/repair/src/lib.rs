//! Repair of a data directory whose log or table is damaged.
//!
//! The table only holds what follows from the log, so a node gets another one by itself: from its log
//! and from the groups' leaders. The log holds promises (votes, acknowledged entries). A node that lost
//! them can only come back as a new node. That gives up a member, and the chunks that only it held, so an
//! operator asks for it with [`repair`].
//!
//! Both need healthy peers. If all nodes gave up their tables at once, nobody could send
//! anything; and nothing is deleted, so that an operator can undo a repair. The only node of a cluster
//! has promised nothing to any peer, and is repaired from what it has itself (`alone`).
//!
//! Internal to Onefold: this crate has no stable API.

mod alone;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use onefold_admin::{
    ClusterStatus, GetClusterStatus, GetNodeStatus, NodeStatus, group_name, shown_name,
};
use onefold_cipher::Key;
use onefold_data_dir::{DataDir, DataDirError};
use onefold_disaster::{RecoveryError, is_uncompacted};
use onefold_log::{LogError, Recovered};
use onefold_node_core::placement::{COMMON_GROUPS, GroupView, views};
use onefold_node_core::registry::Formed;
use onefold_table::{FjallTable, TableError, TableOptions};
use onefold_tls::Connector;
use onefold_transport::{Class, Identity, IdentityCell, Limits, Peers};
use onefold_types::{GroupId, NodeId};
use onefold_worker::blocking;
use tokio::time::Instant;

/// How long the other nodes may take to become healthy: they may be starting, too.
const OTHERS_TIMEOUT: Duration = Duration::from_secs(20);
/// Pause between two questions to them.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long one of them may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// Why a data directory is not repaired.
#[derive(Debug, thiserror::Error)]
pub enum RepairError {
    /// The directory cannot be used.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// Its log cannot be opened.
    #[error(transparent)]
    Log(#[from] LogError),
    /// Its table cannot be opened.
    #[error(transparent)]
    Table(#[from] TableError),
    /// Its replicas cannot be restored.
    #[error(transparent)]
    Recovery(#[from] RecoveryError),
    /// The only node of a cluster can go on only if an operator accepts a loss.
    #[error(
        "{path} is left as it is, since a part of its log is gone: {losses}. If the log is on a disk that is not \
         mounted, mount that. Otherwise save all that is intact with `onefold backup create TARGET --data-dir {path} \
         --allow-missing`, and repeat this command with --force to go on from it"
    )]
    Loss {
        /// The directory.
        path: PathBuf,
        /// What is or may be lost.
        losses: String,
    },
    /// The only node of a cluster lacks what it needs to go on.
    #[error(
        "the only node of this cluster cannot go on from {path}: {reason}. Keep the directory. Try `onefold backup \
         create TARGET --data-dir {path} --allow-missing`, and restore that or else an earlier backup into a new cluster"
    )]
    Irreparable {
        /// The directory.
        path: PathBuf,
        /// What it lacks.
        reason: String,
    },
    /// The only node of a cluster has met damage in its table.
    #[error(
        "{damage}. No other node has this data. Run `onefold node repair --data-dir {path}`. If that cannot correct \
         it, `onefold backup create TARGET --data-dir {path} --allow-missing` saves what is intact"
    )]
    OnlyTable {
        /// The directory.
        path: PathBuf,
        /// What is wrong with its table.
        damage: String,
    },
    /// No client certificate can be made to ask the other nodes with.
    #[error("{0}")]
    Connector(String),
    /// It holds what no other node has.
    #[error(
        "{path} is left as it is, since its node can only come back as a new one and {reason}. If the others \
         are gone for good, `onefold backup create TARGET --data-dir {path} --allow-missing` saves all that is \
         intact. What is wrong with it: {damage}"
    )]
    Unsafe {
        /// The directory.
        path: PathBuf,
        /// What is wrong with it.
        damage: String,
        /// What the others lack.
        reason: String,
    },
}

impl RepairError {
    /// The error for damage that the only node of a cluster has met in the table of its directory.
    pub fn of_only_table(path: &Path, error: &TableError) -> Self {
        Self::OnlyTable { path: path.to_owned(), damage: alone::describe_table(error) }
    }
}

/// Opens the table. A damaged one is replaced by an empty one if the others can fill it, or the `log` of
/// a node without others.
///
/// # Errors
/// When it cannot be opened, and is not replaced.
pub async fn open_or_replace_table(
    data_dir: &mut DataDir,
    options: TableOptions,
    formed: &Formed,
    log: &Recovered,
    peers: &Peers,
) -> Result<FjallTable, RepairError> {
    if formed.members.len() == 1 {
        return alone::open_table(data_dir, options, is_uncompacted(log)).await;
    }
    let groups = log.keys().copied().collect();
    let opened = data_dir.open_table(options).await.map_err(RepairError::from);
    let damage = match &opened {
        Ok(_) if !data_dir.is_table_damaged() => return opened,
        Ok(_) => "the node met damage in it before it stopped".to_owned(),
        Err(RepairError::Table(error)) if error.is_damage() => error.to_string(),
        Err(_) => return opened,
    };
    tracing::warn!("looking whether other nodes have what is in the table: {damage}");
    let own = data_dir.node().unwrap_or_default();
    let is_led = || async {
        let others = statuses(own, formed, peers).await;
        lacking(own, &groups, &others, group_name).map_or(Ok(()), Err)
    };
    if let Err(reason) = retry_until_timeout(is_led).await {
        tracing::warn!("the table is left as it is: {reason}");
        return opened;
    }
    drop(opened);
    let aside = data_dir.set_table_aside()?;
    tracing::warn!(
        "the damaged table is in {} now; keep it until `onefold doctor` finds nothing wrong. This node \
         gets another one from its log and the other nodes",
        aside.display()
    );
    Ok(data_dir.open_table(options).await?)
}

/// Checks the others until they can do without this node, or says in the end what they lack.
async fn retry_until_timeout<T, F>(check: impl Fn() -> F) -> Result<T, String>
where
    F: Future<Output = Result<T, String>>,
{
    let until = Instant::now() + OTHERS_TIMEOUT;
    loop {
        match check().await {
            Err(_) if Instant::now() < until => tokio::time::sleep(POLL_INTERVAL).await,
            outcome => return outcome,
        }
    }
}

async fn statuses(own: NodeId, formed: &Formed, peers: &Peers) -> BTreeMap<NodeId, NodeStatus> {
    let others = formed.members.iter().map(|member| member.id).filter(|id| *id != own);
    let asked = others.map(|node| async move {
        let call = peers.ask::<GetNodeStatus>(node, &(), ANSWER_TIMEOUT);
        Some((node, call.await.ok()?))
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// What the others lack to go on without a node: one of the groups has no leader among them that has its
/// state.
fn lacking(
    own: NodeId,
    groups: &BTreeSet<GroupId>,
    others: &BTreeMap<NodeId, NodeStatus>,
    name_of: impl Fn(GroupId) -> String,
) -> Option<String> {
    let has_state = |view: &GroupView| {
        let mut reports = others.get(&view.leader).into_iter().flat_map(|status| &status.groups);
        reports.any(|report| report.group == view.group && !report.is_state_lost)
    };
    let views = views(others).into_iter().filter(|view| view.leader != own && has_state(view));
    let led: BTreeSet<GroupId> = views.map(|view| view.group).collect();
    let names: Vec<_> = groups.difference(&led).map(|group| name_of(*group)).collect();
    (!names.is_empty()).then(|| format!("no other node leads {}", names.join(", ")))
}

/// What [`repair`] found and did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Repair {
    /// Nothing is wrong with log and table.
    Whole,
    /// The table is damaged. The node rebuilds it when it starts.
    Table {
        /// What is wrong with it.
        damage: String,
    },
    /// Flipped bits in the table of a cluster's only node were corrected. Nothing is lost.
    Corrected {
        /// What was wrong with the table.
        damage: String,
    },
    /// The log of a cluster's only node was rewritten from what is intact.
    Salvaged {
        /// What was wrong with the log.
        damage: String,
        /// What is or may be lost.
        losses: Vec<String>,
        /// Where the damaged log is kept.
        aside: PathBuf,
    },
    /// The log was lost or given up. The directory is that of a new node, which joins the cluster when it starts.
    Renewed {
        /// What was wrong with the log.
        damage: String,
        /// The node that goes for good once the new one has its place.
        former: NodeId,
        /// Where everything is that was in the directory.
        aside: PathBuf,
    },
}

/// What [`repair`] may do beyond what is certainly harmless.
#[derive(Clone, Debug, Default)]
pub struct RepairOptions {
    /// Come back as a new node although the log can be read.
    pub renew: bool,
    /// Give up what no other running node has of files, or the writes that a single node's log has lost.
    pub force: bool,
    /// The addresses of members that the directory does not know.
    pub join: Vec<String>,
}

/// Repairs the data directory of a node that does not run. `connector` is asked only if the other nodes have
/// to be: it gives the client certificate for an encrypted cluster. Only the log of a single node needs
/// the `key` of an encrypted directory.
///
/// # Errors
/// When the directory cannot be used, or the others do not have what would be given up.
pub async fn repair(
    path: &Path,
    options: RepairOptions,
    key: Option<&Key>,
    connector: &(dyn Fn(&DataDir) -> Result<Option<Connector>, String> + Sync),
) -> Result<Repair, RepairError> {
    let owned = path.to_owned();
    let mut data_dir = blocking(move || DataDir::open(&owned)).await?;
    let Some(formed) = data_dir.formed().cloned() else { return Ok(Repair::Whole) };
    if formed.members.len() == 1 && options.join.is_empty() {
        return alone::repair(data_dir, formed, options, key).await;
    }
    let damage = match data_dir.open_log().await.map(drop) {
        Ok(()) if options.renew => "no damage; --renew gives up a log that is whole".to_owned(),
        Ok(()) => return verify_table(data_dir).await,
        Err(error) if error.is_damage() => describe_log(&error),
        Err(error) => return Err(error.into()),
    };
    let own = data_dir.node().unwrap_or_default();
    let connector = connector(&data_dir).map_err(RepairError::Connector)?;
    let others = others_without(connector, own, &formed, &options).await.map_err(|reason| {
        RepairError::Unsafe { path: path.to_owned(), damage: damage.clone(), reason }
    })?;
    let aside = data_dir.renew(others)?;
    Ok(Repair::Renewed { damage, former: own, aside })
}

/// The damage of a log, without the advice to run this repair.
fn describe_log(error: &LogError) -> String {
    match error {
        LogError::Corrupt { file, offset, reason } => {
            format!("log file {} is damaged at byte {offset}: {reason}", file.display())
        }
        LogError::Missing(file) => format!("log file {} is missing", file.display()),
        other => other.to_string(),
    }
}

async fn verify_table(mut data_dir: DataDir) -> Result<Repair, RepairError> {
    let (path, owner) = (data_dir.part("table"), data_dir.incarnation());
    match blocking(move || FjallTable::verify(&path, owner)).await {
        Ok(()) => Ok(Repair::Whole),
        Err(error) if error.is_damage() => {
            data_dir.note_table_damage()?;
            Ok(Repair::Table { damage: error.to_string() })
        }
        Err(error) => Err(error.into()),
    }
}

/// The addresses of the members beside this node, if they can do without what it had.
async fn others_without(
    connector: Option<Connector>,
    own: NodeId,
    formed: &Formed,
    options: &RepairOptions,
) -> Result<BTreeSet<String>, String> {
    let peers = Peers::new(
        IdentityCell::new(Identity::CLIENT).dialling(connector).into(),
        Limits::default(),
    );
    let check = || async {
        let status = cluster_status(own, formed, &options.join, &peers).await;
        let status = status.ok_or(
            "no other member of its cluster answers; --join names one that it does not know",
        )?;
        missing_without(own, &status, options.force).map_or(Ok(status), Err)
    };
    let others =
        retry_until_timeout(check).await?.nodes.into_iter().filter(|report| report.node != own);
    Ok(others.map(|report| report.address).collect())
}

async fn cluster_status(
    own: NodeId,
    formed: &Formed,
    named: &[String],
    peers: &Peers,
) -> Option<ClusterStatus> {
    let others = formed.members.iter().filter(|member| member.id != own);
    for address in named.iter().chain(others.map(|member| &member.address)) {
        let call = peers.call_address::<GetClusterStatus>(
            address,
            Class::Call,
            &(),
            Bytes::new(),
            2 * ANSWER_TIMEOUT,
        );
        match call.await {
            Ok((status, _)) if status.cluster == formed.cluster => return Some(status),
            _ => {}
        }
    }
    None
}

/// What would be lost with a node, as the others see it.
fn missing_without(own: NodeId, status: &ClusterStatus, force: bool) -> Option<String> {
    let answering =
        status.nodes.iter().filter_map(|report| Some((report.node, report.status.clone()?)));
    let others: BTreeMap<_, _> = answering.collect();
    if others.contains_key(&own) {
        return Some(format!("node {own} runs, on another copy of this directory"));
    }
    let groups = status.keyspaces.keys().copied().chain(COMMON_GROUPS).collect();
    let name_of = |group| shown_name(&status.group_name(group)).to_owned();
    if let Some(reason) = lacking(own, &groups, &others, name_of) {
        return Some(reason);
    }
    let Some(files) = &status.files else {
        return Some("the file system does not tell what it has".to_owned());
    };
    if files.servers.iter().any(|server| server.node == own && server.alive) {
        return Some(format!("the file system still counts on node {own}; try again soon"));
    }
    (files.chunks_unavailable > 0 && !force).then(|| {
        format!(
            "{} chunks of files are on no node that runs, and may be here only; start the others that \
             do not run, or give these up with --force",
            files.chunks_unavailable
        )
    })
}
