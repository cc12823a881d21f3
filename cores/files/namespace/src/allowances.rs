//! Divides the room of an account between the groups, so that holdings and allowances together stay within its quota.
//!
//! A round reads the ledgers, lowers allowances, reads again, and only then raises others. Any number of rounds may
//! run at once, and each may stop anywhere: a group takes a grant only from the round that began there last.

use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::{Quota, Totals};
use onefold_types::GroupId;

use super::accounts::{Ledger, LedgerStep, Ledgers, bounds, fits, greatest, least, minus, plus};

/// The steps for each group that has any to take, with their accounts.
pub type LedgerPlan = BTreeMap<GroupId, Vec<(String, LedgerStep)>>;

/// The ledgers of the groups that have answered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AllLedgers {
    /// The answers.
    pub by_group: BTreeMap<GroupId, Ledgers>,
    /// Whether there is no other group.
    pub is_complete: bool,
}

/// The ledgers of one account.
struct OfAccount<'a> {
    name: &'a str,
    by_group: BTreeMap<GroupId, Ledger>,
    /// Whether every group of the namespace is among them.
    is_complete: bool,
}

impl AllLedgers {
    /// Whether each of the groups has these quotas and no others.
    pub fn have(&self, quotas: &BTreeMap<String, Quota>) -> bool {
        self.by_group.values().all(|ledgers| {
            ledgers.iter().map(|(account, ledger)| (account, &ledger.quota)).eq(quotas)
        })
    }

    /// What an account's buckets hold, if all groups have said so.
    pub fn held(&self, name: &str) -> Option<Totals> {
        let account = self.of_account(name, |_| true);
        account.is_complete.then(|| account.sum(|ledger| ledger.here))
    }

    /// The first half of a round. It tells each group what the others hold, and begins to divide where that is due.
    ///
    /// `quotas` must have been read after the ledgers, or the round could bring back a former one. No other round
    /// may have the number `round`.
    pub fn plan_beginning(&self, quotas: &BTreeMap<String, Quota>, round: u64) -> LedgerPlan {
        let mut plan = LedgerPlan::new();
        for (group, ledgers) in &self.by_group {
            for (name, ledger) in ledgers.iter().filter(|(name, _)| !quotas.contains_key(*name)) {
                push(&mut plan, *group, name, LedgerStep::Close { after: ledger.round });
            }
        }
        for (name, &quota) in quotas {
            let account = self.of_account(name, |_| true);
            account.plan_counts(&mut plan);
            if account.by_group.len() == self.by_group.len() && !account.is_due(quota) {
                continue;
            }
            let allowance_max = account.allowance_kept(quota);
            for group in self.by_group.keys() {
                let after = account.by_group.get(group).map(|ledger| ledger.round);
                let begin = LedgerStep::Begin { after, round, quota, allowance_max };
                push(&mut plan, *group, name, begin);
            }
        }
        plan
    }

    /// The second half. These must be the ledgers of groups that had all answered the first half before any was read.
    pub fn plan_grants(&self, round: u64) -> LedgerPlan {
        let mut plan = LedgerPlan::new();
        let names: BTreeSet<&String> = self.by_group.values().flat_map(Ledgers::keys).collect();
        for name in names {
            let account = self.of_account(name, |ledger| ledger.round == round);
            account.plan_counts(&mut plan);
            for (group, amount) in account.grants() {
                push(&mut plan, group, name, LedgerStep::Grant { round, amount });
            }
        }
        plan
    }

    fn of_account<'a>(&self, name: &'a str, counts: impl Fn(&Ledger) -> bool) -> OfAccount<'a> {
        let mut by_group = BTreeMap::new();
        for (group, ledgers) in &self.by_group {
            if let Some(ledger) = ledgers.get(name).filter(|ledger| counts(ledger)) {
                by_group.insert(*group, *ledger);
            }
        }
        let is_complete = self.is_complete && by_group.len() == self.by_group.len();
        OfAccount { name, by_group, is_complete }
    }
}

impl OfAccount<'_> {
    fn sum(&self, field: impl Fn(&Ledger) -> Totals) -> Totals {
        self.by_group.values().map(field).fold(Totals::default(), plus)
    }

    /// Without all groups the sum is too low, and lowers no count.
    fn plan_counts(&self, plan: &mut LedgerPlan) {
        let held = self.sum(|ledger| ledger.here);
        for (group, ledger) in &self.by_group {
            let mut elsewhere = minus(held, ledger.here);
            if !self.is_complete {
                elsewhere = greatest(elsewhere, ledger.elsewhere);
            }
            if elsewhere != ledger.elsewhere {
                push(plan, *group, self.name, LedgerStep::Count(elsewhere));
            }
        }
    }

    /// What these groups can divide. Nobody knows how much of the rest a silent group has taken.
    fn room(&self, quota: Quota) -> Totals {
        let room = minus(bounds(quota), self.sum(|ledger| ledger.here));
        if self.is_complete { room } else { least(room, self.sum(|ledger| ledger.allowance)) }
    }

    /// Allowances stay as they are otherwise, so that a group keeps what it has waited for.
    fn is_due(&self, quota: Quota) -> bool {
        let room = self.room(quota);
        let allowed = self.sum(|ledger| ledger.allowance);
        self.by_group.values().any(|ledger| ledger.quota != quota)
            || self.sum(|ledger| ledger.wanted) != Totals::default()
            || !fits(allowed, room)
            || !fits(room, plus(allowed, allowed))
    }

    /// What each group may keep during the round: an equal part of half the room that nobody waits for.
    fn allowance_kept(&self, quota: Quota) -> Totals {
        let spare = minus(self.room(quota), self.sum(|ledger| ledger.wanted));
        part(spare, 2 * self.by_group.len().max(1))
    }

    /// Groups that wait get what they lack, and share the rest. If none of them can be served, all groups share it.
    fn grants(&self) -> BTreeMap<GroupId, Totals> {
        let mut grants = BTreeMap::new();
        let Some(first) = self.by_group.values().next() else { return grants };
        let mut left = minus(bounds(first.quota), self.sum(|ledger| ledger.peak));
        if !self.is_complete {
            left = least(left, self.sum(|ledger| ledger.released));
        }
        let mut sharing = Vec::new();
        for (group, ledger) in &self.by_group {
            let lacking = minus(ledger.wanted, ledger.allowance);
            let mut amount = Totals::default();
            if ledger.wanted != Totals::default() && fits(lacking, left) {
                amount = lacking;
                left = minus(left, lacking);
                sharing.push(*group);
            }
            grants.insert(*group, amount);
        }
        if sharing.is_empty() {
            sharing.extend(self.by_group.keys());
        }
        while let Some(group) = sharing.pop() {
            let share = part(left, sharing.len() + 1);
            left = minus(left, share);
            let amount = grants.entry(group).or_default();
            *amount = plus(*amount, share);
        }
        grants
    }
}

fn part(whole: Totals, parts: usize) -> Totals {
    Totals { files: whole.files / parts as u64, bytes: whole.bytes / parts as u64 }
}

fn push(plan: &mut LedgerPlan, group: GroupId, account: &str, step: LedgerStep) {
    plan.entry(group).or_default().push((account.to_owned(), step));
}
