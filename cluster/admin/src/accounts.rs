//! The limits of S3 accounts, and what these use. Nodes up to 0.3.0 do not know the calls.

use std::collections::BTreeMap;

use onefold_files::{Quota, Totals};
use onefold_transport::methods;
use onefold_types::NodeId;
use onefold_types::tagged::{Record, Tagged};
use serde::{Deserialize, Serialize};

methods! {
    /// Changes some limits of an account, and answers all that it has then.
    680 pub SetAccountLimits "s3.account_limit" (String, AccountLimitChanges) => Tagged<AccountLimits>, Administer on Cluster;
    /// What each account stores and has asked for. The user must also be allowed to read all buckets.
    681 pub GetAccountUsage "s3.account_usage" () => Tagged<UsageByAccount>, Monitor on Cluster;
}

/// The new value of each limit that changes; `None` lifts it.
pub type AccountLimitChanges = BTreeMap<AccountLimit, Option<u64>>;

/// One of the [`AccountLimits`]. Variants are only appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum AccountLimit {
    /// [`AccountLimits::requests_per_second`].
    RequestsPerSecond,
    /// [`AccountLimits::bytes_per_second`].
    BytesPerSecond,
    /// [`AccountLimits::bytes`].
    Bytes,
    /// [`AccountLimits::objects`].
    Objects,
}

impl AccountLimit {
    /// Every kind of limit.
    pub const ALL: &[Self] =
        &[Self::RequestsPerSecond, Self::BytesPerSecond, Self::Bytes, Self::Objects];

    /// The name of its field, under which it is also stored.
    pub const fn name(self) -> &'static str {
        match self {
            Self::RequestsPerSecond => "requests_per_second",
            Self::BytesPerSecond => "bytes_per_second",
            Self::Bytes => "bytes",
            Self::Objects => "objects",
        }
    }
}

/// What an account may use of the whole cluster. `None` is without a bound.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct AccountLimits {
    /// S3 requests that are signed with its keys.
    pub requests_per_second: Option<u64>,
    /// Bytes in the bodies of those requests and of their responses.
    pub bytes_per_second: Option<u64>,
    /// Bytes in all its buckets, with older versions and the parts of unfinished uploads.
    pub bytes: Option<u64>,
    /// Objects in all its buckets, with older versions.
    pub objects: Option<u64>,
}

impl Record for AccountLimits {
    const NAME: &'static str = "the limits of an account";
}

impl AccountLimits {
    /// Sets or lifts one limit.
    pub fn set(&mut self, limit: AccountLimit, value: Option<u64>) {
        match limit {
            AccountLimit::RequestsPerSecond => self.requests_per_second = value,
            AccountLimit::BytesPerSecond => self.bytes_per_second = value,
            AccountLimit::Bytes => self.bytes = value,
            AccountLimit::Objects => self.objects = value,
        }
    }

    /// What the account's buckets may hold together, if that has a bound.
    pub fn quota(&self) -> Option<Quota> {
        let quota = Quota { files: self.objects, bytes: self.bytes };
        (quota != Quota::default()).then_some(quota)
    }
}

/// What all accounts use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct UsageByAccount {
    /// Each account that has a key, a bucket or a limit, by name.
    pub accounts: Vec<AccountUsage>,
    /// The nodes that did not answer. The requests that they have served are missing.
    pub unreachable_nodes: Vec<NodeId>,
}

impl Record for UsageByAccount {
    const NAME: &'static str = "the usage of the accounts";
}

/// What one account stores, and what it has asked of the S3 ports since each node started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct AccountUsage {
    /// The account.
    pub name: String,
    /// Its canonical user id, by which the metrics name it.
    pub canonical_id: String,
    /// Buckets that it owns.
    pub buckets: u64,
    /// Objects in them, as its quota counts them.
    pub objects: u64,
    /// Bytes in them, as its quota counts them.
    pub bytes: u64,
    /// Requests that were within its rates.
    pub requests: u64,
    /// Requests that got `SlowDown` because they were beyond them.
    pub refused_requests: u64,
    /// Bytes in the bodies of requests.
    pub received_bytes: u64,
    /// Bytes in those of responses.
    pub sent_bytes: u64,
    /// What it may use.
    pub limits: AccountLimits,
}

/// How full the quota of an account is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct AccountQuota {
    /// The account.
    pub name: String,
    /// What its buckets hold.
    pub used: Totals,
    /// What they may hold.
    pub quota: Quota,
}
