//! What becomes of a data folder whose log or table is damaged, while the other nodes have everything.
//!
//! The table only holds what follows from the log, so a node gets another one by itself: from its log
//! and from the groups' leaders. The log holds promises (votes, acknowledged entries). Who lost them can
//! only come back as a node that made none; that gives up a member, and what only it held of files, so a
//! person asks for it with [`repair`].
//!
//! Either needs others that are whole. If all nodes gave up their tables at once, nobody could send
//! anything; and nothing is deleted, so that a person can still take it back.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use onefold_admin::{ClusterStatus, GetClusterStatus, GetNodeStatus, NodeStatus, group_name};
use onefold_log::{Log, LogOptions, Recovered};
use onefold_node_core::placement::{COMMON_GROUPS, GroupView, views};
use onefold_node_core::registry::Formed;
use onefold_table::{FjallTable, KeyRange, Order, TableOptions, View};
use onefold_tls::Connector;
use onefold_transport::{Class, Identity, IdentityCell, Limits, Peers};
use onefold_types::{GroupId, NodeId};
use tokio::time::Instant;

use crate::config::NodeError;
use crate::folder::Folder;
use crate::process::blocking;
use onefold_security::offline_connector;

/// How long others may take to be whole: they may be starting, too.
const OTHERS_TIMEOUT: Duration = Duration::from_secs(20);
/// Pause between two looks at them.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// How long one of them may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// Opens the table. A damaged one is replaced by an empty one if the others can fill it; `groups` are
/// those that the log knows.
pub(crate) async fn open_table(
    folder: &mut Folder,
    options: TableOptions,
    formed: &Formed,
    groups: BTreeSet<GroupId>,
    peers: &Peers,
) -> Result<FjallTable, NodeError> {
    let path = folder.part("table");
    let open = || {
        let path = path.clone();
        blocking(move || FjallTable::open(&path, options))
    };
    let opened = open().await;
    let damage = match &opened {
        Ok(_) if !folder.is_table_damaged() => return opened,
        Ok(_) => "the node met damage in it before it stopped".to_owned(),
        Err(NodeError::Table(error)) if error.is_damage() => error.to_string(),
        Err(_) => return opened,
    };
    tracing::warn!("looking whether other nodes have what is in the table: {damage}");
    let own = folder.node().unwrap_or_default();
    let is_led =
        || async { lacking(own, &groups, &statuses(own, formed, peers).await).map_or(Ok(()), Err) };
    if let Err(reason) = patiently(is_led).await {
        tracing::warn!("the table is left as it is: {reason}");
        return opened;
    }
    drop(opened);
    let aside = folder.set_table_aside()?;
    tracing::warn!(
        "the damaged table is in {} now, and can be deleted; this node gets another one from its log \
         and the other nodes",
        aside.display()
    );
    open().await
}

/// Looks at the others until they can do without this node, or says in the end what they lack.
async fn patiently<T, F>(look: impl Fn() -> F) -> Result<T, String>
where
    F: Future<Output = Result<T, String>>,
{
    let until = Instant::now() + OTHERS_TIMEOUT;
    loop {
        match look().await {
            Err(_) if Instant::now() < until => tokio::time::sleep(LOOK_INTERVAL).await,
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
) -> Option<String> {
    let has_state = |view: &GroupView| {
        let mut reports = others.get(&view.leader).into_iter().flat_map(|status| &status.groups);
        reports.any(|report| report.group == view.group && !report.is_state_lost)
    };
    let views = views(others).into_iter().filter(|view| view.leader != own && has_state(view));
    let led: BTreeSet<GroupId> = views.map(|view| view.group).collect();
    let names: Vec<_> = groups.difference(&led).map(|group| group_name(*group)).collect();
    (!names.is_empty()).then(|| format!("no other node leads {}", names.join(", ")))
}

/// What [`repair`] found and did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Repair {
    /// Nothing is wrong with log and table.
    Whole,
    /// The table is damaged. The node gets another one from the others when it starts.
    Table {
        /// What is wrong with it.
        damage: String,
    },
    /// The log was lost. The folder is that of a new node, which joins the cluster when it starts.
    Renewed {
        /// What was wrong with the log.
        damage: String,
        /// The node that goes for good once the new one has its place.
        former: NodeId,
        /// Where everything is that was in the folder.
        aside: PathBuf,
    },
}

/// What [`repair`] may do beyond what is certainly harmless.
#[derive(Clone, Copy, Debug, Default)]
pub struct RepairOptions {
    /// Come back as a new node although the log can be read.
    pub renew: bool,
    /// Give up what no other running node has of files.
    pub force: bool,
}

/// Mends the data folder of a node that does not run.
///
/// # Errors
/// When the folder cannot be used, or the others do not have what would be given up.
pub async fn repair(data_dir: &Path, options: RepairOptions) -> Result<Repair, NodeError> {
    repair_as(None, data_dir, options).await
}

/// The same with a login, for a cluster whose certificates somebody else makes.
///
/// # Errors
/// As [`repair`].
pub async fn repair_as(
    login: Option<Connector>,
    data_dir: &Path,
    options: RepairOptions,
) -> Result<Repair, NodeError> {
    let path = data_dir.to_owned();
    let mut folder = blocking(move || Folder::open(&path)).await?;
    let Some(formed) = folder.formed().cloned() else { return Ok(Repair::Whole) };
    let damage = match open_log(&folder).await.map(drop) {
        Ok(()) if options.renew => "it was to be given up".to_owned(),
        Ok(()) => return look_at_table(folder).await,
        Err(NodeError::Log(error)) if error.is_damage() => error.to_string(),
        Err(error) => return Err(error),
    };
    let own = folder.node().unwrap_or_default();
    let connector = offline_connector(&folder.path, folder.vault())?.or(login);
    let others =
        others_without(connector, own, &formed, options.force).await.map_err(|reason| {
            NodeError::NotRepaired { path: data_dir.to_owned(), damage: damage.clone(), reason }
        })?;
    let aside = folder.renew(others)?;
    Ok(Repair::Renewed { damage, former: own, aside })
}

/// Opens the log, which must be there if the folder ever had one.
pub(crate) async fn open_log(folder: &Folder) -> Result<(Log, Recovered), NodeError> {
    let (path, owner) = (folder.part("log"), folder.incarnation());
    let options = LogOptions { owner, must_exist: folder.is_log_begun(), ..LogOptions::default() };
    let vault = folder.vault().clone();
    blocking(move || Log::open_in(vault, &path, options)).await
}

/// Reads all of the table: its files are verified only where they are read.
async fn look_at_table(mut folder: Folder) -> Result<Repair, NodeError> {
    let (path, owner) = (folder.part("table"), folder.incarnation());
    let options = TableOptions { owner, ..TableOptions::default() };
    let read = move || {
        let table = FjallTable::open(&path, options)?;
        let mut pairs = table.scan(KeyRange::all(), Order::Ascending);
        pairs.try_for_each(|pair| pair.map(drop))
    };
    match blocking(read).await {
        Ok(()) => Ok(Repair::Whole),
        Err(NodeError::Table(error)) if error.is_damage() => {
            folder.note_table_damage()?;
            Ok(Repair::Table { damage: error.to_string() })
        }
        Err(error) => Err(error),
    }
}

/// The addresses of the members beside this node, if they can do without what it had.
async fn others_without(
    connector: Option<Connector>,
    own: NodeId,
    formed: &Formed,
    force: bool,
) -> Result<BTreeSet<String>, String> {
    let peers = Peers::new(
        IdentityCell::new(Identity::CLIENT).dialling(connector).into(),
        Limits::default(),
    );
    let look = || async {
        let status = cluster_status(own, formed, &peers).await;
        let status = status.ok_or("no other member of its cluster answers")?;
        missing_without(own, &status, force).map_or(Ok(status), Err)
    };
    let others = patiently(look).await?.nodes.into_iter().filter(|report| report.node != own);
    Ok(others.map(|report| report.address).collect())
}

async fn cluster_status(own: NodeId, formed: &Formed, peers: &Peers) -> Option<ClusterStatus> {
    for member in formed.members.iter().filter(|member| member.id != own) {
        let call = peers.call_address::<GetClusterStatus>(
            &member.address,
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
        return Some(format!("node {own} runs, on another copy of this folder"));
    }
    let groups = status.keyspaces.keys().copied().chain(COMMON_GROUPS).collect();
    if let Some(reason) = lacking(own, &groups, &others) {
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
