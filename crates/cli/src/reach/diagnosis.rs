//! Why a cluster that answers does not do what it was asked: most of its nodes are gone, or the user
//! has no right.

use anyhow::anyhow;
use onefold_client::{CallError, Client, ClientError, RemoteCode};
use onefold_files::ErrorKind;
use onefold_kv::{AuthError, KvError};
use onefold_mapreduce::MapReduceError;
use onefold_types::GroupId;

/// Whether something changed although no answer came.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Silence {
    /// Nothing did.
    Harmless,
    /// Nobody knows.
    Doubtful,
}

/// The error of a verb, or what is behind it if that is a majority or a right that is missing.
pub async fn explain(client: &Client, error: anyhow::Error) -> anyhow::Error {
    if let Some(KvError::Auth(AuthError::PermissionDenied)) = error.chain().find_map(kv_error) {
        return anyhow!(
            "permission denied: no grant of this login covers that, or the keyspace's etcd roles \
             narrow it; `onefold user list` shows the grants"
        );
    }
    let Some(silence) = silence(&error) else { return error };
    let Ok(status) = client.status().await else { return error };
    let silent: Vec<String> = status
        .nodes
        .iter()
        .filter(|node| node.status.is_none())
        .map(|node| format!("node {} at {}", node.node, node.address))
        .collect();
    if silent.is_empty() || status.leader(GroupId::SYSTEM).is_some() {
        return error;
    }
    let doubt = match silence {
        Silence::Harmless => "",
        Silence::Doubtful => "; look whether your change was made before you repeat it",
    };
    anyhow!(
        "the cluster has no majority: {} of its {} nodes do not answer ({}); start them, or if \
         they are gone for good, see `onefold node revive`, or --force-new-cluster in `onefold start --help`{doubt}",
        silent.len(),
        status.nodes.len(),
        silent.join(", ")
    )
}

/// The keyspace's error that a cause is, or that an import has failed with.
fn kv_error<'a>(cause: &'a (dyn std::error::Error + 'static)) -> Option<&'a KvError> {
    cause.downcast_ref().or_else(|| cause.downcast_ref::<onefold_mirror::Error>()?.of_cluster())
}

fn silence(error: &anyhow::Error) -> Option<Silence> {
    error.chain().find_map(|cause| {
        if let Some(error) = kv_error(cause) {
            return match error {
                KvError::Unavailable { .. } if !error.is_closed() => Some(Silence::Harmless),
                KvError::TimedOut { .. } => Some(Silence::Doubtful),
                _ => None,
            };
        }
        if let Some(error) = crate::observer::files_error(cause) {
            return match error.kind() {
                ErrorKind::Unavailable => Some(Silence::Harmless),
                ErrorKind::Unknown => Some(Silence::Doubtful),
                _ => None,
            };
        }
        if let Some(MapReduceError::Unavailable { .. }) = cause.downcast_ref() {
            return Some(Silence::Harmless);
        }
        match cause.downcast_ref()? {
            ClientError::Call(CallError::Remote(error)) => {
                (error.code == RemoteCode::Unavailable).then_some(Silence::Harmless)
            }
            ClientError::Call(CallError::TimedOut { .. }) => Some(Silence::Doubtful),
            _ => None,
        }
    })
}
