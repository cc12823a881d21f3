//! What each account stores and has asked for.

use std::collections::BTreeMap;
use std::sync::Arc;

use onefold_admin::{AccountLimits, AccountQuota, AccountUsage, UsageByAccount};
use onefold_files::{FIRST_ACCOUNT, FilesError, Setting, Totals, VersionedFiles};
use onefold_membership::STATUS_TIMEOUT;
use onefold_membership::fan_out::ask_each;
use onefold_s3::{AccessKeys, Account, AccountCounts};
use onefold_transport::{RemoteError, Router, methods};
use onefold_types::Feature;

use crate::limits::LIMITED_ACCOUNTS_MAX;
use crate::{Accounts, unavailable};

methods! {
    /// What each account has asked of one node since that started.
    684 GetCounts "node.account_counts" () => Vec<(String, AccountCounts)>, Peer on Cluster;
}

pub(crate) fn register(accounts: &Arc<Accounts>, router: &mut Router) {
    router.answer_node(GetCounts, accounts, async |accounts, _, ()| Ok(accounts.own_counts()));
}

/// What one node's metrics say of accounts. Each list has at most 1,000.
#[derive(Debug, Default)]
pub struct AccountMetrics {
    /// What they have asked of this node.
    pub counts: Vec<(Account, AccountCounts)>,
    /// On the leader of the files: their limits.
    pub limits: Vec<(Account, AccountLimits)>,
    /// On the leader of the files: what those with a quota hold.
    pub stored: Vec<(Account, Totals)>,
}

/// The usage of accounts while it is being added up, by name.
#[derive(Default)]
struct Sums(BTreeMap<String, AccountUsage>);

impl Sums {
    fn of(&mut self, name: &str) -> &mut AccountUsage {
        self.0.entry(name.to_owned()).or_insert_with(|| {
            let mut usage = AccountUsage::default();
            name.clone_into(&mut usage.name);
            if let Ok(account) = Account::named(name) {
                usage.canonical_id = account.canonical_id();
            }
            usage
        })
    }

    /// An account that has lost its keys, buckets and limits is not listed again for its counts.
    fn add_counts(&mut self, counts: Vec<(String, AccountCounts)>) {
        for (name, counts) in counts {
            let Some(usage) = self.0.get_mut(&name) else { continue };
            usage.requests += counts.requests;
            usage.refused_requests += counts.refused_requests;
            usage.received_bytes += counts.received_bytes;
            usage.sent_bytes += counts.sent_bytes;
        }
    }
}

impl Accounts {
    /// Adds up the totals of all buckets, with every write that was acknowledged, and the counts of all nodes.
    pub(crate) async fn usage(&self, keys: &dyn AccessKeys) -> Result<UsageByAccount, RemoteError> {
        self.member.level.require(Feature::AccountLimits, "counting by account").await?;
        let with_keys = keys.accounts().await.map_err(unavailable)?;
        let limits = self.load_limits().await.map_err(unavailable)?;
        let buckets = self.files.buckets_with(Setting::Owner).await.map_err(unavailable)?;
        let ask = |node, left| self.member.peers.ask::<GetCounts>(node, &(), left);
        let answers = ask_each(self.member.others(), STATUS_TIMEOUT, ask).await;

        let mut sums = Sums::default();
        for account in &with_keys {
            sums.of(account.name());
        }
        for (account, limits) in &limits.by_account {
            sums.of(account.name()).limits = *limits;
        }
        for (bucket, owner) in buckets {
            let owner = owner.as_deref().unwrap_or(FIRST_ACCOUNT.as_bytes());
            let usage = sums.of(&String::from_utf8_lossy(owner));
            usage.buckets += 1;
            usage.objects = usage.objects.saturating_add(bucket.used.files);
            usage.bytes = usage.bytes.saturating_add(bucket.used.bytes);
        }
        let mut all = UsageByAccount::default();
        sums.add_counts(self.own_counts());
        for (node, answer) in answers {
            match answer {
                Ok(counts) => sums.add_counts(counts),
                Err(_) => all.unreachable_nodes.push(node),
            }
        }
        all.accounts = sums.0.into_values().collect();
        Ok(all)
    }

    /// An account outlasts its last key for as long as this holds.
    pub(crate) async fn owns_bucket(&self, name: &str) -> Result<bool, RemoteError> {
        let buckets = self.files.buckets_with(Setting::Owner).await.map_err(unavailable)?;
        let first = FIRST_ACCOUNT.as_bytes();
        Ok(buckets.iter().any(|(_, owner)| owner.as_deref().unwrap_or(first) == name.as_bytes()))
    }

    /// How full each quota is, by one read of the root. Nothing is read if no account has one.
    ///
    /// # Errors
    /// When the root does not answer.
    pub async fn quotas(&self) -> Result<Vec<AccountQuota>, FilesError> {
        let mut quotas = Vec::new();
        if !self.has_quotas() {
            return Ok(quotas);
        }
        for (name, ledger) in self.files.ledgers().await? {
            let mut account = AccountQuota::default();
            account.name = name;
            account.used = ledger.used();
            account.quota = ledger.quota;
            quotas.push(account);
        }
        Ok(quotas)
    }

    /// What this node knows without asking another one.
    pub(crate) fn metrics(&self) -> AccountMetrics {
        let mut metrics = AccountMetrics::default();
        let Some(limits) = self.known_limits() else { return metrics };
        metrics.counts = self.meters.counts();
        // Those with limits come first, and so are never left out.
        metrics.counts.sort_by_key(|(account, _)| !limits.by_account.contains_key(account));
        metrics.counts.truncate(LIMITED_ACCOUNTS_MAX);
        if limits.by_account.is_empty() {
            return metrics;
        }
        let led = self.files.led_ledgers().unwrap_or_default();
        let Some(ledgers) = led.of_root() else { return metrics };
        for (account, limits) in limits.by_account.iter().take(LIMITED_ACCOUNTS_MAX) {
            metrics.limits.push((account.clone(), *limits));
            if let Some(ledger) = ledgers.get(account.name()) {
                metrics.stored.push((account.clone(), ledger.used()));
            }
        }
        metrics
    }

    fn own_counts(&self) -> Vec<(String, AccountCounts)> {
        let all = self.meters.counts().into_iter();
        all.map(|(account, counts)| (account.name().to_owned(), counts)).collect()
    }
}
