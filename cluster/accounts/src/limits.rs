//! The limits as the system keyspace has them, and this node's copy.
//!
//! Each limit is a key of its own, `s3/limits/ACCOUNT/LIMIT`, whose value is a decimal number. So two changes of
//! different limits never undo each other. Images carry all that is below `s3/`.

use std::collections::BTreeMap;
use std::sync::Arc;

use onefold_admin::{AccountLimit, AccountLimitChanges, AccountLimits};
use onefold_files::{LocalFiles, Quota};
use onefold_kv::{KeyValue, Kv, KvError, Operation, RangeRequest};
use onefold_membership::Membership;
use onefold_records::{Consistency, Table, View, WatchedCopy, commit, schema};
use onefold_s3::{AccessKeys, Account, AccountMeters, RateUnit, Rates};
use onefold_transport::{RemoteCode, RemoteError};
use onefold_types::{Feature, Revision};
use onefold_worker::Worker;

use crate::{Accounts, unavailable};

const LIMITS: Table<u64> = schema::ACCOUNT_LIMITS.of();

/// Every node has the limits of all accounts in memory, and every group of the namespace their quotas.
pub(crate) const LIMITED_ACCOUNTS_MAX: usize = 1000;

/// How often a change of a quota is brought to the groups, where rounds of other nodes come between.
const ROUNDS_MAX: usize = 16;

/// The limits of all accounts that have any.
#[derive(Default)]
pub(crate) struct Limits {
    pub(crate) by_account: BTreeMap<Account, AccountLimits>,
    /// By the account's name.
    pub(crate) quotas: BTreeMap<String, Quota>,
}

impl View for Limits {
    const CONSISTENCY: Consistency = Consistency::Serializable;

    fn decode(_: Revision, records: &[KeyValue]) -> Self {
        let mut by_account = BTreeMap::<Account, AccountLimits>::new();
        for record in records {
            let Some((account, limit, value)) = parse(record) else {
                let key = String::from_utf8_lossy(&record.key);
                tracing::warn!(%key, "this limit of an account cannot be read, and does not hold");
                continue;
            };
            by_account.entry(account).or_default().set(limit, Some(value));
        }
        let mut quotas = BTreeMap::new();
        for (account, limits) in &by_account {
            if let Some(quota) = limits.quota() {
                quotas.insert(account.name().to_owned(), quota);
            }
        }
        Self { by_account, quotas }
    }
}

impl Limits {
    /// A copy of the limits that keeps the rates of `meters` current.
    pub(crate) fn copy_for(meters: Arc<AccountMeters>) -> WatchedCopy<Self> {
        WatchedCopy::with_hook(schema::ACCOUNT_LIMITS.prefix, move |_, next: &mut Self| {
            meters.set_rates(&next.rates())
        })
    }

    /// Reads the limits with every change that was acknowledged.
    async fn read(member: &Membership) -> Result<Self, KvError> {
        let found =
            member.system.range(RangeRequest::prefix(schema::ACCOUNT_LIMITS.prefix)).await?;
        Ok(Self::decode(found.header.revision, &found.kvs))
    }

    fn rates(&self) -> BTreeMap<Account, Rates> {
        let mut all = BTreeMap::new();
        for (account, limits) in &self.by_account {
            let mut rates = Rates::new();
            rates.extend(limits.requests_per_second.map(|rate| (RateUnit::Requests, rate)));
            rates.extend(limits.bytes_per_second.map(|rate| (RateUnit::Bytes, rate)));
            all.insert(account.clone(), rates);
        }
        all
    }
}

/// Tells every group of the namespace the quotas that a load has brought, so that they hold for its first client.
/// The cluster must have [`Feature::AccountLimits`].
///
/// # Errors
/// When the system keyspace or a group does not answer.
pub async fn enforce_loaded_quotas(
    member: &Membership,
    files: &LocalFiles,
) -> Result<(), RemoteError> {
    let limits = Limits::read(member).await.map_err(unavailable)?;
    if limits.quotas.is_empty() {
        return Ok(());
    }
    enforce_quotas(member, files).await
}

/// Returns when the quotas that are stored now hold in every group of the namespace.
async fn enforce_quotas(member: &Membership, files: &LocalFiles) -> Result<(), RemoteError> {
    for _ in 0..ROUNDS_MAX {
        let known = files.all_ledgers().await.map_err(unavailable)?;
        let quotas = Limits::read(member).await.map_err(unavailable)?.quotas;
        files.update_ledgers(&known, &quotas).await.map_err(unavailable)?;
        let told = files.all_ledgers().await.map_err(unavailable)?;
        if told.is_complete && told.have(&quotas) {
            return Ok(());
        }
    }
    Err(unavailable("other changes of quotas are under way"))
}

impl Accounts {
    /// Keeps this node's copy of the limits current. Never ends.
    pub(crate) async fn follow_limits(&self, worker: &Worker) {
        self.limits.follow(&self.member.system, worker).await;
    }

    /// This node's copy; nothing until it has been read.
    pub(crate) fn known_limits(&self) -> Option<Arc<Limits>> {
        self.limits.is_read().then(|| self.limits.get())
    }

    /// Reads the limits into this node's copy, with every change that was acknowledged.
    pub(crate) async fn load_limits(&self) -> Result<Arc<Limits>, KvError> {
        self.limits.load(&self.member.system, Consistency::Linearizable).await
    }

    /// Changes some limits of an account, and answers all that it has then. Every group of the namespace has been
    /// told its quota when this returns.
    pub(crate) async fn change_limits(
        &self,
        keys: &dyn AccessKeys,
        name: &str,
        changes: AccountLimitChanges,
    ) -> Result<AccountLimits, RemoteError> {
        self.member.level.require(Feature::AccountLimits, "limiting an account").await?;
        let account = Account::named(name).map_err(|error| invalid(error.to_string()))?;
        let before = self.load_limits().await.map_err(unavailable)?;
        let with_keys = keys.accounts().await.map_err(unavailable)?;
        let exists = with_keys.contains(&account) || self.owns_bucket(name).await?;
        check(&before, exists, &account, &changes)?;
        if changes.is_empty() {
            return Ok(before.by_account.get(&account).copied().unwrap_or_default());
        }

        commit(&self.member.system, Vec::new(), operations(&account, changes))
            .await
            .map_err(unavailable)?;
        let after = self.load_limits().await.map_err(unavailable)?;
        if after.quotas.contains_key(name) || before.quotas.contains_key(name) {
            enforce_quotas(&self.member, &self.files).await.map_err(|error| {
                unavailable(format!(
                    "the limits are stored, but the quota does not yet hold for every bucket: {}",
                    error.message
                ))
            })?;
        }
        Ok(after.by_account.get(&account).copied().unwrap_or_default())
    }
}

fn check(
    limits: &Limits,
    exists: bool,
    account: &Account,
    changes: &AccountLimitChanges,
) -> Result<(), RemoteError> {
    let is_zero = |limit: AccountLimit| changes.get(&limit) == Some(&Some(0));
    if is_zero(AccountLimit::RequestsPerSecond) || is_zero(AccountLimit::BytesPerSecond) {
        let reason = "a rate must be at least 1; to lock an account out, remove its access keys";
        return Err(invalid(reason.to_owned()));
    }
    if limits.by_account.contains_key(account) {
        return Ok(());
    }
    if !exists {
        return Err(invalid(format!(
            "there is no account {:?}; `onefold s3 account list` shows them",
            account.name()
        )));
    }
    if limits.by_account.len() >= LIMITED_ACCOUNTS_MAX && changes.values().any(Option::is_some) {
        return Err(invalid(format!(
            "{LIMITED_ACCOUNTS_MAX} accounts have limits, and no more can; lift those of another one"
        )));
    }
    Ok(())
}

fn operations(account: &Account, changes: AccountLimitChanges) -> Vec<Operation> {
    let own = LIMITS.within(account.name());
    let operation = |(limit, value): (AccountLimit, Option<u64>)| match value {
        Some(value) => own.record(limit.name()).put(&value),
        None => own.record(limit.name()).delete(),
    };
    changes.into_iter().map(operation).collect()
}

fn parse(record: &KeyValue) -> Option<(Account, AccountLimit, u64)> {
    let stored = LIMITS.decode(record)?;
    let (account, name) = LIMITS.name_of(&stored).split_once('/')?;
    let limit = AccountLimit::ALL.iter().find(|limit| limit.name() == name)?;
    Some((Account::named(account).ok()?, *limit, stored.value?))
}

fn invalid(reason: String) -> RemoteError {
    RemoteError::new(RemoteCode::Invalid, reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_form_of_a_limit_stays() {
        let anna = Account::named("anna").unwrap();
        let parse = |key: &'static [u8], value: &'static [u8]| {
            parse(&KeyValue { key: key.into(), value: value.into(), ..KeyValue::default() })
        };
        let stored = parse(b"s3/limits/anna/bytes_per_second", b"1024");
        assert_eq!(stored, Some((anna, AccountLimit::BytesPerSecond, 1024)));
        assert_eq!(parse(b"s3/limits/anna/of_a_later_release", b"1"), None);
        assert_eq!(parse(b"s3/limits/anna/bytes", b"-1"), None);
    }

    #[test]
    fn the_namespace_and_the_gateway_mean_the_same_first_account() {
        assert_eq!(Account::default().name(), onefold_files::FIRST_ACCOUNT);
    }
}
