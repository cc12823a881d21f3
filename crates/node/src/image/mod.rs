//! A node's part in images of the cluster: `onefold-image` makes the calls that are answered here.
//!
//! ```text
//! cut     takes one: pauses every group at its leader, then has each leader pin a view
//! pins    the views that this node holds
//! read    pages of a view
//! apply   the steps of a load, each at a node that has its group
//! stopped the image of stopped nodes, from their data folders
//! ```

mod apply;
mod cut;
mod pins;
mod read;
pub(crate) mod stopped;

use std::sync::Arc;

use onefold_files::FilesError;
use onefold_files::limits::PIECE_BYTES_MAX;
use onefold_image::methods::{Claim, Keep, ReadBlob, Store};
use onefold_image::{Cluster, records};
use onefold_kv::{Kv, KvError, PutRequest};
use onefold_transport::{AnyNode, CallError, RemoteCode, RemoteError, Router};

pub(crate) use self::apply::refuse_if_closed;
pub(crate) use self::pins::{Pins, tend};
use crate::node::Node;
use crate::upgrade;

/// This node's cluster, reached through this node.
pub(crate) fn own(node: &Node) -> Cluster {
    let address = node.peers.address(node.id).unwrap_or_else(|| node.config.advertise.clone());
    Cluster::new(AnyNode::new(node.peers.clone(), vec![address]))
}

pub(crate) fn register(node: &Arc<Node>, router: &mut Router) {
    cut::register(node, router);
    pins::register(node, router);
    read::register(node, router);
    apply::register(node, router);
    router.answer(Claim, node, async |node, ()| {
        require_level(&node).await?;
        let claimed =
            node.system.put(PutRequest::new(records::EPOCH, "")).await.map_err(of_keys)?;
        Ok(claimed.header.revision.get())
    });
    router.answer(Keep, node, async |node, chunks| {
        node.files.files().keep(&chunks).await.map_err(of_files)
    });
    let files = node.files.files();
    router.call::<Store, _, _>(move |_, (), bytes| {
        let files = files.clone();
        async move { Ok((files.store(bytes).await.map_err(of_files)?, bytes::Bytes::new())) }
    });
    let files = node.files.files();
    router.call::<ReadBlob, _, _>(move |_, blob, _| {
        let files = files.clone();
        async move {
            if !(1..=PIECE_BYTES_MAX).contains(&(blob.length as usize)) {
                return Err(RemoteError::new(RemoteCode::Invalid, "a blob has 1 byte to 1 MiB"));
            }
            Ok(((), files.read_piece(blob.extent()).await.map_err(of_files)?))
        }
    });
}

pub(crate) async fn require_level(node: &Node) -> Result<(), RemoteError> {
    upgrade::require(node, "restoring and following another cluster").await
}

fn unavailable(reason: impl ToString) -> RemoteError {
    RemoteError::new(RemoteCode::Unavailable, reason.to_string())
}

fn of_keys(error: KvError) -> RemoteError {
    let code =
        if error.is_worth_another_try() { RemoteCode::Unavailable } else { RemoteCode::Conflict };
    RemoteError::new(code, error.to_string())
}

fn of_files(error: FilesError) -> RemoteError {
    let may_pass = error.is_retryable() || matches!(error, FilesError::Unknown { .. });
    RemoteError::new(
        if may_pass { RemoteCode::Unavailable } else { RemoteCode::Conflict },
        error.to_string(),
    )
}

/// What another node answered, for who asked this one.
fn of_call(error: CallError) -> RemoteError {
    match error {
        CallError::Remote(error) => error,
        error => unavailable(error),
    }
}

/// Runs what reads much of the table where it stops nobody.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, RemoteError> + Send + 'static,
) -> Result<T, RemoteError> {
    tokio::task::spawn_blocking(work).await.map_err(unavailable)?
}
