//! Looking for the other nodes of a cluster before it is given up.
//!
//! Silence proves nothing, so this only guards against mistakes: the flag on a node of a healthy cluster, on
//! several nodes at once, or on a second survivor.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use onefold_admin::{GetNodeStatus, Role};
use onefold_data_dir::DataDir;
use onefold_membership::joining::PeerConfig;
use onefold_membership::joining::probe::{ProbeResponder, probe};
use onefold_node_core::placement::COMMON_GROUPS;
use onefold_node_core::registry::Formed;
use onefold_replica::StoredReplica;
use onefold_transport::{CallError, Class, Peers, Refusal};
use onefold_types::{ClusterId, GroupId, NodeId};
use tokio::time::{Instant, sleep};

use crate::error::RecoveryError;

/// How long the others are asked; they may be starting, too.
const PROBE_TIME: Duration = Duration::from_secs(3);
const PROBE_INTERVAL: Duration = Duration::from_millis(250);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// What is left of a cluster beside this node.
#[derive(Default)]
pub(crate) struct Found {
    pub(crate) answering: BTreeSet<NodeId>,
    /// The groups that one of those leads: this node's idea of the voters may be out of date.
    led: BTreeSet<GroupId>,
}

impl Found {
    /// Refuses if the others, with this node or without, can go on.
    pub(crate) fn refuse_if_majority(
        &self,
        cluster: ClusterId,
        node: NodeId,
        replicas: &BTreeMap<GroupId, StoredReplica>,
    ) -> Result<(), RecoveryError> {
        let running = &self.answering | &[node].into();
        let goes_on = |group: &GroupId| {
            self.led.contains(group)
                || replicas
                    .get(group)
                    .is_some_and(|replica| replica.membership().is_quorum(&running))
        };
        if self.answering.is_empty() || !COMMON_GROUPS.iter().all(goes_on) {
            return Ok(());
        }
        Err(RecoveryError::MajorityAnswers { cluster, answering: self.answering.clone() })
    }
}

/// Asks the members that the directory knows, and the addresses in `--join`.
///
/// This node answers probes for the whole time, so that nodes which are forced at once find each other.
pub(crate) async fn discover(
    config: &PeerConfig,
    data_dir: &DataDir,
    formed: &Formed,
) -> Result<Found, RecoveryError> {
    let (identity, peers) = config.transport(data_dir);
    let responder = ProbeResponder::new(data_dir, &config.advertise, &config.join);
    let others =
        formed.members.iter().filter(|member| member.incarnation != data_dir.incarnation());
    let mut addresses: BTreeSet<_> = others.map(|it| &it.address).chain(&config.join).collect();
    addresses.remove(&config.advertise);
    let looking = async {
        let (mut found, until) = (Found::default(), Instant::now() + PROBE_TIME);
        while !addresses.is_empty() && Instant::now() < until {
            let asked = addresses.iter().map(|address| ask(&peers, formed.cluster, address));
            for answer in join_all(asked).await {
                if let Some((node, led)) = answer?.filter(|(it, _)| Some(*it) != data_dir.node()) {
                    found.answering.insert(node);
                    found.led.extend(led);
                }
            }
            sleep(PROBE_INTERVAL).await;
        }
        Ok::<_, RecoveryError>(found)
    };
    config.answering_probes(&responder, &identity, looking).await?
}

/// The node of the cluster at an address and the groups that it leads, if one answers there.
async fn ask(
    peers: &Peers,
    cluster: ClusterId,
    address: &str,
) -> Result<Option<(NodeId, Vec<GroupId>)>, RecoveryError> {
    let answer = match probe(peers, address, ANSWER_TIMEOUT).await {
        Ok(answer) => answer,
        Err(CallError::Refused { reason: Refusal::Removed { .. }, .. }) => {
            return Err(RecoveryError::Superseded { address: address.to_owned() });
        }
        Err(CallError::Refused {
            reason: reason @ (Refusal::DuplicateNode { .. } | Refusal::Full { .. }),
            ..
        }) => return Err(RecoveryError::Refused { address: address.to_owned(), reason }),
        Err(error) => {
            tracing::debug!("no member answers at {address}: {error}");
            return Ok(None);
        }
    };
    let formed = answer.formed.filter(|formed| formed.cluster == cluster);
    let Some(node) = formed.and_then(|it| Some(it.member(answer.incarnation)?.id)) else {
        return Ok(None);
    };
    let status = peers.call_address::<GetNodeStatus>(
        address,
        Class::Call,
        &(),
        Bytes::new(),
        ANSWER_TIMEOUT,
    );
    let groups = status.await.map(|(status, _)| status.groups).unwrap_or_default();
    let led = groups.into_iter().filter(|report| report.role == Role::Leader);
    Ok(Some((node, led.map(|report| report.group).collect())))
}
