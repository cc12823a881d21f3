//! Copies the etcd users of the keyspaces that this node leads into the system keyspace, whenever they have changed.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use onefold_kv::{AuthQuery, Keyspaces, Kv, LocalKv, RoutedKv};
use onefold_membership::Membership;
use onefold_node_core::catalog::KeyspaceRecord;
use onefold_types::{GroupId, Timestamp};
use onefold_worker::{Routine, Worker, blocking};
use tokio::time::{sleep, timeout};

use super::{ImageServer, own_cluster};
use crate::{ImageError, etcd_users};

/// How long a deletion waits for the keyspace's users to be kept. Its client waits twice as long.
const KEEPING_TIMEOUT: Duration = Duration::from_secs(5);

/// The pause between two looks at the keyspaces. A change that is younger than this is lost with its keyspace.
const INTERVAL: Duration = Duration::from_secs(2);

/// Never ends.
pub(super) async fn copy_changes(server: &ImageServer, worker: &Worker) {
    worker.run(Copier { server, copied: BTreeMap::new() }).await;
}

struct Copier<'a> {
    server: &'a ImageServer,
    /// The revision of its accounts at which each keyspace was copied last.
    copied: BTreeMap<GroupId, u64>,
}

impl Routine for Copier<'_> {
    type Error = ImageError;

    async fn wait_for_work(&mut self) {
        sleep(INTERVAL).await;
    }

    async fn work(&mut self) -> Result<(), ImageError> {
        let member = &self.server.member;
        let catalog = member.catalog.get();
        let mut copied = BTreeMap::new();
        let mut outcome = Ok(());
        for keyspace in catalog.all.values() {
            let Some(store) = self.server.stores.local(keyspace.group) else { continue };
            if store.standing().leader != Some(member.id) || store.is_closed_here() {
                continue;
            }
            match self.copy(keyspace, store).await {
                Ok(revision) => copied.extend(revision.map(|revision| (keyspace.group, revision))),
                Err(error) => outcome = Err(error),
            }
        }
        self.copied = copied;
        outcome
    }
}

impl Copier<'_> {
    /// Answers the revision of the accounts, unless the keyspace lets everybody in.
    async fn copy(
        &self,
        keyspace: &KeyspaceRecord,
        store: LocalKv,
    ) -> Result<Option<u64>, ImageError> {
        let known = self.copied.get(&keyspace.group).copied();
        let as_of = Timestamp(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64);
        let Some(changed) = blocking(move || store.accounts_here(known)).await? else {
            return Ok(known);
        };
        let revision = changed.revision;
        let member = &self.server.member;
        let catalog = member.catalog.get();
        let is_live = |name: &str| catalog.all.contains_key(name);
        etcd_users::keep_changed(&member.system, keyspace, changed, as_of, &is_live).await?;
        Ok(Some(revision))
    }
}

/// Keeps the etcd users of a keyspace that is about to be deleted. A failure does not stop the deletion, which may be
/// the way out of a full disk. A restore then takes the last copy that the keyspace's leader has made.
pub async fn keep_etcd_users(member: &Membership, stores: &Keyspaces, keyspace: &KeyspaceRecord) {
    let keeping = async {
        let store = RoutedKv::new(stores, keyspace.group, member.peers.clone());
        let status = store.auth().ask(AuthQuery::Status).await?;
        // An image asks every group, so most deletions go without one.
        if !status.is_enabled {
            return Ok(());
        }
        let catalog = member.catalog.get();
        let is_live = |name: &str| catalog.all.contains_key(name);
        etcd_users::keep_present(&own_cluster(member), keyspace, status.revision, &is_live).await
    };
    let reason = match timeout(KEEPING_TIMEOUT, keeping).await {
        Ok(Ok(())) => return,
        Ok(Err(error)) => error.to_string(),
        Err(elapsed) => elapsed.to_string(),
    };
    tracing::warn!("the etcd users of the keyspace {:?} are not kept: {reason}", keyspace.name);
}
