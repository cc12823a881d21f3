//! Divides the quotas of accounts between the groups, as [`AllLedgers`] plans it.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use futures_util::future::join_all;
use onefold_files_api::{FilesError, Quota, Totals};
use onefold_files_namespace::{
    AllLedgers, Command, GroupCommand, LedgerPlan, LedgerStep, Ledgers, Lookup, ROOT,
};
use onefold_types::{Feature, GroupId};

use super::Router;

/// The pause before a command that lacks an allowance is sent again. Rounds come four times a second.
const ALLOWANCE_PAUSE: Duration = Duration::from_millis(50);

impl Router<'_> {
    /// The ledgers of all groups that answer. The cluster must have [`Feature::AccountLimits`].
    ///
    /// # Errors
    /// When the root does not say which groups there are.
    pub async fn all_ledgers(self) -> Result<AllLedgers, FilesError> {
        let groups = self.with_root().await?;
        let by_group = self.ledgers_of(&groups).await;
        Ok(AllLedgers { is_complete: by_group.len() == groups.len(), by_group })
    }

    /// One round over the groups of `known`, which must have been read before `quotas`. It writes only where
    /// something is out of date.
    ///
    /// # Errors
    /// When a group does not answer. The others have divided what they had.
    pub async fn update_ledgers(
        self,
        known: &AllLedgers,
        quotas: &BTreeMap<String, Quota>,
    ) -> Result<(), FilesError> {
        let round = self.0.random();
        let plan = known.plan_beginning(quotas, round);
        let begins = |(_, step): &(String, LedgerStep)| matches!(step, LedgerStep::Begin { .. });
        let divides = plan.values().flatten().any(begins);
        let written = self.write_plan(&plan).await;
        let mut is_complete = known.is_complete && written.len() == plan.len();
        if divides {
            is_complete &= self.grant(&written, round).await?;
        }
        if is_complete {
            return Ok(());
        }
        let reason = "a group of the namespace does not answer; `onefold status` shows it";
        Err(FilesError::Unavailable { reason: reason.to_owned() })
    }

    /// Ends a round that these groups have begun. Says whether all groups have taken part.
    async fn grant(self, groups: &[GroupId], round: u64) -> Result<bool, FilesError> {
        let by_group = self.ledgers_of(groups).await;
        // A bucket may have moved to a group that is new.
        let all = self.with_root().await?;
        let is_complete = all.iter().all(|group| by_group.contains_key(group));
        let plan = AllLedgers { by_group, is_complete }.plan_grants(round);
        let written = self.write_plan(&plan).await;
        Ok(is_complete && written.len() == plan.len())
    }

    /// The error for a command that lacks an allowance, if the quota has no room for it by a fresh count.
    pub(super) async fn quota_refusal(
        self,
        group: GroupId,
        bucket: &str,
        account: &str,
        growth: Totals,
    ) -> Option<FilesError> {
        let ledgers = self.ledgers_of(&[group]).await.remove(&group)?;
        let ledger = ledgers.get(account)?;
        let by_last_count = ledger.refusal(account, bucket, ledger.used(), growth)?;
        let held = self.all_ledgers().await.ok().and_then(|all| all.held(account));
        let Some(held) = held else { return Some(by_last_count) };
        ledger.refusal(account, bucket, held, growth)
    }

    /// Notes in a group's ledger what a command waits for, which causes a round.
    pub(super) async fn wait_for_allowance(self, group: GroupId, account: &str, growth: Totals) {
        let steps = vec![(account.to_owned(), LedgerStep::Want(growth))];
        // The command's next attempt asks again, or meets the same failure.
        let _ = self.write_steps(group, steps).await;
        self.0.sleep(ALLOWANCE_PAUSE).await;
    }

    /// Sees to it that a group knows the quotas before it gets a bucket. No round has reached one that is new.
    pub(super) async fn copy_quotas(
        self,
        source: GroupId,
        target: GroupId,
    ) -> Result<(), FilesError> {
        if !self.0.has(Feature::AccountLimits) {
            return Ok(());
        }
        let ledgers: Ledgers = self.read(source, Lookup::Ledgers).await?;
        if ledgers.is_empty() {
            return Ok(());
        }
        let known: Ledgers = self.read(target, Lookup::Ledgers).await?;
        let round = self.0.random();
        let allowance_max = Totals::default();
        let mut steps = Vec::new();
        for (account, ledger) in ledgers {
            if !known.contains_key(&account) {
                let quota = ledger.quota;
                steps.push((
                    account,
                    LedgerStep::Begin { after: None, round, quota, allowance_max },
                ));
            }
        }
        if steps.is_empty() {
            return Ok(());
        }
        self.write_steps(target, steps).await
    }

    async fn with_root(self) -> Result<Vec<GroupId>, FilesError> {
        let mut groups = self.others().await?;
        groups.push(ROOT);
        Ok(groups)
    }

    async fn ledgers_of(self, groups: &[GroupId]) -> BTreeMap<GroupId, Ledgers> {
        let read = |group: GroupId| async move {
            let answer = self.glance(group, self.read::<Ledgers>(group, Lookup::Ledgers)).await;
            answer.ok().map(|ledgers| (group, ledgers))
        };
        join_all(groups.iter().copied().map(read)).await.into_iter().flatten().collect()
    }

    /// Answers the groups that have taken their steps.
    async fn write_plan(self, plan: &LedgerPlan) -> Vec<GroupId> {
        let mut writes = Vec::new();
        for (&group, steps) in plan {
            let writing = self.write_steps(group, steps.clone());
            writes.push(async move { writing.await.ok().map(|()| group) });
        }
        join_all(writes).await.into_iter().flatten().collect()
    }

    async fn write_steps(
        self,
        group: GroupId,
        steps: Vec<(String, LedgerStep)>,
    ) -> Result<(), FilesError> {
        let command = Command::from(GroupCommand::UpdateLedgers(steps));
        self.glance(group, self.run_in(group, &command, None)).await.map(drop)
    }
}
