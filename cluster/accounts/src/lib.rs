//! The limits of S3 accounts over a whole cluster, and what the accounts use.
//!
//! ```text
//! limits   the records in the system keyspace, and this node's copy of them
//! rates    takes what this node has spent of a rate to the node that divides it
//! quotas   has the room of an account divided between the groups of the namespace
//! usage    what each account stores and has asked for
//! metrics  the same for Prometheus
//! ```
//!
//! The S3 gateway refuses what is beyond a rate, and the namespace what is beyond a quota. Only a write that lacks an
//! allowance waits for this crate. It sends nothing while no account with a limit is active.
//! `docs/decisions/0077-limits-of-accounts.md` has the reasons.
//!
//! Internal to Onefold: this crate has no stable API.

mod limits;
pub mod metrics;
mod quotas;
mod rates;
mod usage;

use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use onefold_admin::{GetAccountUsage, SetAccountLimits};
use onefold_files::LocalFiles;
use onefold_membership::Membership;
use onefold_metrics::Scope;
use onefold_part::{AuditRules, Part, Workers, audit};
use onefold_records::WatchedCopy;
use onefold_s3::{AccessKeys, AccountMeters};
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::tagged::Tagged;

pub use limits::enforce_loaded_quotas;
pub use usage::AccountMetrics;

/// The accounts of a cluster, as one node limits and counts them.
pub struct Accounts {
    member: Arc<Membership>,
    files: LocalFiles,
    meters: Arc<AccountMeters>,
    keys: Arc<dyn AccessKeys>,
    limits: WatchedCopy<limits::Limits>,
    /// The rates that this node divides.
    divided: rates::DividedRates,
    /// Whether the leader of another group has asked for a round over the ledgers.
    is_round_wanted: AtomicBool,
}

impl Accounts {
    /// `meters` are those of this node's S3 gateway. `keys` says which accounts there are.
    pub fn new(
        member: Arc<Membership>,
        files: LocalFiles,
        meters: Arc<AccountMeters>,
        keys: Arc<dyn AccessKeys>,
    ) -> Self {
        Self {
            member,
            files,
            limits: limits::Limits::copy_for(meters.clone()),
            meters,
            keys,
            divided: rates::DividedRates::new(),
            is_round_wanted: AtomicBool::new(false),
        }
    }
}

impl Part for Accounts {
    fn register(self: Arc<Self>, router: &mut Router) {
        router.answer(SetAccountLimits, &self, async |accounts, (name, changes)| {
            let limits = accounts.change_limits(&*accounts.keys, &name, changes).await?;
            Ok(Tagged::new(&limits))
        });
        router.answer(GetAccountUsage, &self, async |accounts, ()| {
            let usage = accounts.usage(&*accounts.keys).await?;
            Ok(Tagged::new(&usage))
        });
        quotas::register(&self, router);
        rates::register(&self, router);
        usage::register(&self, router);
    }

    fn plan_audit(&self, rules: &mut AuditRules) {
        audit! { rules,
            SetAccountLimits((account, changes)) => (!changes.is_empty()).then_some((account, changes))?,
        }
    }

    fn plan_workers(self: Arc<Self>, workers: &mut Workers) {
        workers.add("limit-watch", &self, async |accounts, worker| {
            accounts.follow_limits(&worker).await
        });
        workers.add("rate-sharing", &self, async |accounts, worker| {
            accounts.share_rates(&worker).await
        });
        workers.add("quota-count", &self, async |accounts, worker| {
            accounts.count_quotas(&worker).await
        });
    }

    fn collect_metrics(&self, scope: &mut Scope) {
        metrics::collect(scope, &self.metrics());
    }
}

fn unavailable(error: impl Display) -> RemoteError {
    RemoteError::new(RemoteCode::Unavailable, error.to_string())
}
