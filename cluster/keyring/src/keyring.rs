//! This node's copy of the keys, from which requests are served.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures::{StreamExt, stream};
use onefold_admin::{
    CreateNamedKey, DisableNamedKey, EnableNamedKey, KeyringStatus, RemoveNamedKey, RotateNamedKey,
};
use onefold_admin::{MemberReport, ReportParts};
use onefold_cipher::Key;
use onefold_files::encryption::{DEFAULT_KEY, KeyError, Keyring};
use onefold_membership::Membership;
use onefold_metrics::Scope;
use onefold_part::{AuditRules, Part, Workers, audit};
use onefold_records::WatchedCopy;
use onefold_transport::Router;
use onefold_worker::{Priority, Worker};
use parking_lot::Mutex;

use crate::cache::{Cache, Entry};
use crate::metrics;
use crate::records::{Keys, PREFIX, VersionRecord, prefix_of, unavailable, was_removed};
use crate::vault::VaultClient;

/// How often Vault is asked about the token, and about each version in use.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
const CHECKS_AT_ONCE: usize = 8;

/// The named keys, as one node uses and changes them.
pub struct NodeKeyring {
    pub(crate) member: Arc<Membership>,
    vault: Option<Arc<VaultClient>>,
    copy: WatchedCopy<Keys>,
    cache: Cache,
    /// What the last check of Vault has found.
    vault_problem: Mutex<Option<String>>,
    vault_token_s: Mutex<Option<(u64, u64)>>,
    failed_uses: AtomicU64,
}

/// What a node counts of named keys.
#[derive(Clone, Debug, Default)]
pub struct KeyringMetrics {
    /// The keys, and what is wrong.
    pub status: KeyringStatus,
    /// Reads and writes that have failed for their key.
    pub failed_uses: u64,
    /// Calls of Vault.
    pub vault_requests: u64,
    /// Those that have failed.
    pub vault_failures: u64,
}

impl NodeKeyring {
    /// One that asks the system keyspace for each key until its workers run.
    pub fn new(member: Arc<Membership>, vault: Option<Arc<VaultClient>>) -> Self {
        Self {
            member,
            vault,
            copy: WatchedCopy::new(PREFIX),
            cache: Cache::default(),
            vault_problem: Mutex::default(),
            vault_token_s: Mutex::default(),
            failed_uses: AtomicU64::default(),
        }
    }

    /// What this node knows of the keys. It asks nobody.
    pub fn status(&self) -> KeyringStatus {
        let copy = self.known_keys();
        let keys = || copy.by_name.values();
        let enabled = keys().filter(|key| !key.record.is_disabled);
        let mut status = KeyringStatus::default();
        status.keys = copy.by_name.len() as u64;
        status.vault_keys = enabled.filter(|key| key.vault_key().is_some()).count() as u64;
        status.damage = keys().find_map(|key| key.damage.clone());
        status.vault_token_s = *self.vault_token_s.lock();
        status.vault_problem = match self.vault() {
            Ok(_) => self.vault_problem.lock().clone(),
            Err(error) => (status.vault_keys > 0).then(|| error.to_string()),
        };
        status
    }

    /// The numbers for one scrape.
    pub(crate) fn metrics(&self) -> KeyringMetrics {
        let (vault_requests, vault_failures) =
            self.vault.as_ref().map(|vault| vault.counts()).unwrap_or_default();
        let failed_uses = self.failed_uses.load(Ordering::Relaxed);
        KeyringMetrics { status: self.status(), failed_uses, vault_requests, vault_failures }
    }

    /// Keeps this node's copy current. Never ends.
    pub async fn follow(&self, worker: &Worker) {
        self.copy.follow(&self.member.system, worker).await;
    }

    /// This node's copy. It is empty while it could miss that a key was disabled.
    fn known_keys(&self) -> Arc<Keys> {
        if self.copy.is_followed() { self.copy.get() } else { Arc::default() }
    }

    /// Renews the token, and has Vault confirm the versions in use. Never ends.
    pub async fn check_vault(&self, worker: &Worker) {
        let Some(vault) = &self.vault else { return std::future::pending().await };
        worker.run_every(CHECK_INTERVAL, || self.confirm_versions(vault)).await;
    }

    async fn confirm_versions(&self, vault: &VaultClient) -> Result<(), KeyError> {
        let token = vault.keep_token_alive().await;
        *self.vault_token_s.lock() = token.as_ref().ok().copied().flatten();
        let mut problem = token.err();
        let copy = self.known_keys();
        let is_usable = |entry: &Entry| copy.usable(&entry.name, Some(&entry.version)).is_ok();
        // While the copy is being read anew, nothing is known to be unusable.
        let entries = self.cache.retain(|entry| copy.by_name.is_empty() || is_usable(entry));
        let confirm = |entry| confirm(vault, &copy, entry);
        let mut outcomes = stream::iter(entries).map(confirm).buffer_unordered(CHECKS_AT_ONCE);
        while let Some(outcome) = outcomes.next().await {
            problem = problem.or(outcome.err());
        }
        self.note_problem(problem.as_ref().map(KeyError::to_string));
        problem.map_or(Ok(()), Err)
    }

    fn note_problem(&self, problem: Option<String>) {
        let mut noted = self.vault_problem.lock();
        match (&*noted, &problem) {
            (None, Some(reason)) => tracing::warn!("keys in Vault cannot be used: {reason}"),
            (Some(_), None) => tracing::info!("keys in Vault can be used again"),
            _ => {}
        }
        *noted = problem;
    }

    pub(crate) fn vault(&self) -> Result<&VaultClient, KeyError> {
        let lacking = || unavailable("the node was started without --vault-address");
        self.vault.as_deref().ok_or_else(lacking)
    }

    /// The id and the secret of a version, or of the current one.
    async fn secret(&self, name: &str, version: Option<&str>) -> Result<(String, Key), KeyError> {
        let mut keys = self.known_keys();
        if keys.usable(name, version).is_err() {
            // It may have been created or enabled a moment ago, through another node.
            keys = Arc::new(Box::pin(self.read_or_create(name, version)).await?);
        }
        let (id, VersionRecord { vault_key, secret, .. }) = keys.usable(name, version)?;
        let secret = match vault_key {
            Some(vault_key) => {
                let vault = self.vault()?;
                // Boxed only when it is needed, so that the future of each request stays small.
                let decrypt = async { Box::pin(vault.decrypt(vault_key, &secret.0)).await };
                self.cache.entry(name, id).get(decrypt).await?
            }
            None => Key::parse(secret.0.as_bytes())
                .ok_or_else(|| KeyError::Damaged(format!("the key {name} is damaged")))?,
        };
        Ok((id.to_owned(), secret))
    }

    /// The default key is created when it is first wanted. Where there is a Vault, an administrator says where.
    async fn read_or_create(&self, name: &str, version: Option<&str>) -> Result<Keys, KeyError> {
        let read = || Keys::read(&self.member.system, prefix_of(name));
        let keys = read().await?;
        if version.is_some() || !keys.by_name.is_empty() {
            return Ok(keys);
        }
        self.require_level().await?;
        if name != DEFAULT_KEY || self.vault.is_some() {
            return Ok(keys);
        }
        self.create_if_absent(name, None).await?;
        read().await
    }

    fn counted<T>(&self, outcome: Result<T, KeyError>) -> Result<T, KeyError> {
        if outcome.is_err() {
            self.failed_uses.fetch_add(1, Ordering::Relaxed);
        }
        outcome
    }
}

impl Part for NodeKeyring {
    fn register(self: Arc<Self>, router: &mut Router) {
        self.answer_changes(router);
    }

    fn plan_audit(&self, rules: &mut AuditRules) {
        audit! { rules,
            CreateNamedKey(new) => new.decode().ok()?,
            RotateNamedKey(name) => name,
            DisableNamedKey(name) => name,
            EnableNamedKey(name) => name,
            RemoveNamedKey(name) => name,
        }
    }

    fn plan_workers(self: Arc<Self>, workers: &mut Workers) {
        workers.add("kms-watch", &self, async |keyring, worker| keyring.follow(&worker).await);
        workers.add_with(Priority::Data, "vault-check", &self, async |keyring, worker| {
            keyring.check_vault(&worker).await
        });
    }

    fn collect_metrics(&self, scope: &mut Scope) {
        metrics::collect(scope, &self.metrics());
    }

    fn report(&self, wanted: ReportParts, report: &mut MemberReport) {
        if wanted.details {
            report.keyring = Some(self.status());
        }
    }
}

async fn confirm(vault: &VaultClient, keys: &Keys, entry: Arc<Entry>) -> Result<(), KeyError> {
    let found = keys.usable(&entry.name, Some(&entry.version));
    let Ok((_, VersionRecord { vault_key: Some(vault_key), secret, .. })) = found else {
        return Ok(());
    };
    entry.note(vault.decrypt(vault_key, &secret.0).await).map(drop)
}

#[async_trait]
impl Keyring for NodeKeyring {
    async fn current(&self, name: &str) -> Result<(String, Key), KeyError> {
        self.counted(self.secret(name, None).await)
    }

    async fn version(&self, name: &str, version: &str) -> Result<Key, KeyError> {
        let (_, secret) = self.counted(self.secret(name, Some(version)).await)?;
        Ok(secret)
    }

    async fn is_lost(&self, name: &str, version: &str) -> Result<bool, KeyError> {
        if self.known_keys().has(name, version) {
            return Ok(false);
        }
        let system = &self.member.system;
        let is_stored = Keys::read(system, prefix_of(name)).await?.has(name, version);
        Ok(!is_stored && !was_removed(system, name, version).await?)
    }
}
