//! A node's side of images: it answers the [`methods`](crate::methods).
//!
//! ```text
//! cut         takes one: pauses every group at its leader, then has each leader pin a view
//! pins        the views that this node holds
//! read        pages of a view; `listing` makes those of a bucket
//! journals    what has changed in a bucket of a view
//! lineage     whether the groups of the views continue an earlier image
//! apply       the steps of a load, each at a node that has its group
//! etcd_users  copies the users of keyspaces to where a restore finds them
//! ```

mod apply;
mod cut;
mod etcd_users;
mod journals;
mod lineage;
mod listing;
mod pins;
mod read;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use onefold_files::limits::PIECE_BYTES_MAX;
use onefold_files::storage::Storage;
use onefold_files::{FilesError, LocalFiles};
use onefold_kv::{Keyspaces, Kv, KvError, PutRequest};
use onefold_membership::Membership;
use onefold_membership::placement::Placement;
use onefold_metrics::Scope;
use onefold_part::{AuditRules, Part, Workers, audit};
use onefold_records::schema;
use onefold_transport::{AnyNode, CallError, RemoteCode, RemoteError, Router};
use onefold_types::Feature;
use onefold_worker::Worker;

pub use self::cut::{Contents, Head, contents, describe};
pub use self::etcd_users::keep_etcd_users;
use self::pins::Pins;
pub use self::read::{head, pages};
use crate::Cluster;
use crate::methods::{Claim, Keep, ReadBlob, Store, StoreAs, Take};

/// Takes images of the cluster, serves their pages, and applies the steps of loads.
pub struct ImageServer {
    member: Arc<Membership>,
    /// Creates the keyspaces that a load brings.
    placement: Arc<Placement>,
    stores: Keyspaces,
    files: LocalFiles,
    pins: Pins,
    entries_read: AtomicU64,
}

impl ImageServer {
    /// The server of a node with these keyspaces and these files.
    pub fn new(placement: Arc<Placement>, stores: Keyspaces, files: LocalFiles) -> Self {
        Self {
            member: placement.member.clone(),
            placement,
            stores,
            files,
            pins: Pins::default(),
            entries_read: 0.into(),
        }
    }

    /// Entries of buckets that this node has read from its views.
    pub fn entries_read(&self) -> u64 {
        self.entries_read.load(Ordering::Relaxed)
    }

    fn count_entry(&self) {
        self.entries_read.fetch_add(1, Ordering::Relaxed);
    }

    /// Keeps the chunks of files that were removed since an image was taken. Never ends.
    pub async fn retain_chunks(&self, worker: &Worker) {
        pins::retain_chunks(self, worker).await;
    }
}

impl Part for ImageServer {
    fn register(self: Arc<Self>, router: &mut Router) {
        register(&self, router);
    }

    fn plan_audit(&self, rules: &mut AuditRules) {
        audit! { rules,
            Take(is_routine) => (!is_routine).then_some(())?,
            Claim(()) => (),
        }
    }

    fn plan_workers(self: Arc<Self>, workers: &mut Workers) {
        workers.add("image-retention", &self, async |images, worker| {
            images.retain_chunks(&worker).await
        });
        workers.add("etcd-user-copy", &self, async |images, worker| {
            etcd_users::copy_changes(&images, &worker).await
        });
    }

    fn collect_metrics(&self, scope: &mut Scope) {
        crate::metrics::collect(scope, self.entries_read());
    }
}

/// A member's own cluster, reached through that member.
pub fn own_cluster(member: &Membership) -> Cluster {
    let address = member.peers.address(member.id).unwrap_or_else(|| member.address.clone());
    let own = AnyNode::new(member.peers.clone(), vec![address]);
    Cluster::with_system(own, Arc::new(member.system.clone()))
}

/// Checks that the cluster takes writes, as this node knows it.
///
/// # Errors
/// While it is a standby, or a restore fills it.
pub async fn check_writable(files: &LocalFiles) -> Result<(), RemoteError> {
    files.check_open().await.map_err(from_files)
}

fn register(server: &Arc<ImageServer>, router: &mut Router) {
    cut::register(server, router);
    pins::register(server, router);
    read::register(server, router);
    journals::register(server, router);
    lineage::register(server, router);
    apply::register(server, router);
    router.answer(Claim, server, async |server, ()| {
        require_level(&server.member).await?;
        let claimed = server
            .member
            .system
            .put(PutRequest::new(schema::LOAD_EPOCH.key, ""))
            .await
            .map_err(from_kv)?;
        Ok(claimed.header.revision.get())
    });
    router.answer(Keep, server, async |server, chunks| {
        server.files.keep(&chunks).await.map_err(from_files)
    });
    let store = |files: LocalFiles, storage, bytes| async move {
        Ok((files.store(storage, bytes).await.map_err(from_files)?, bytes::Bytes::new()))
    };
    let files = server.files.clone();
    router.call::<Store, _, _>(move |_, (), bytes| store(files.clone(), Storage::Copies, bytes));
    let files = server.files.clone();
    router.call::<StoreAs, _, _>(move |_, storage, bytes| store(files.clone(), storage, bytes));
    let files = server.files.clone();
    router.call::<ReadBlob, _, _>(move |_, blob, _| {
        let files = files.clone();
        async move {
            if !(1..=PIECE_BYTES_MAX).contains(&(blob.length as usize)) {
                return Err(RemoteError::new(RemoteCode::Invalid, "a blob has 1 byte to 1 MiB"));
            }
            Ok(((), files.read_piece(blob.extent()).await.map_err(from_files)?))
        }
    });
}

/// Checks that every node understands the commands of a load.
///
/// # Errors
/// Until `onefold upgrade finish` has been run.
pub async fn require_level(member: &Membership) -> Result<(), RemoteError> {
    member.level.require(Feature::Images, "restoring and following another cluster").await
}

fn unavailable(reason: impl ToString) -> RemoteError {
    RemoteError::new(RemoteCode::Unavailable, reason.to_string())
}

fn from_kv(error: KvError) -> RemoteError {
    let code =
        if error.is_worth_another_try() { RemoteCode::Unavailable } else { RemoteCode::Conflict };
    RemoteError::new(code, error.to_string())
}

/// An error of files for a caller, which tries another node if it may pass.
pub fn from_files(error: FilesError) -> RemoteError {
    let may_pass = error.is_retryable() || matches!(error, FilesError::Unknown { .. });
    RemoteError::new(
        if may_pass { RemoteCode::Unavailable } else { RemoteCode::Conflict },
        error.to_string(),
    )
}

/// Passes on another node's error to this node's caller.
fn from_call(error: CallError) -> RemoteError {
    match error {
        CallError::Remote(error) => error,
        error => unavailable(error),
    }
}
