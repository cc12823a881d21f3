//! Quotas over all buckets of an account (`docs/decisions/0077-limits-of-accounts.md`).
//!
//! Each group keeps a [`Ledger`] for each account that has a quota. It counts its own buckets with every command, and
//! lets them grow only by its allowance. `allowances` divides the account's room between the groups.

use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::image::HIDDEN;
use onefold_files_api::settings::BucketSetting;
use onefold_files_api::{FilesError, Quota, Totals};
use onefold_table_core::{KeyRange, Order, Overlay, TableError, View};
use serde::{Deserialize, Serialize};

use super::groups::Declined;
use super::keys;
use super::query::Query;
use super::records::{BucketId, BucketRecord, decode, encode};
use super::state::Applied;
use super::tree::{get_any_bucket, get_bucket};

/// The account of the buckets that name no owner.
pub const FIRST_ACCOUNT: &str = "onefold";

/// What a group knows of an account that has a quota.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ledger {
    /// What all its buckets may hold together.
    pub quota: Quota,
    /// What its buckets in this group hold.
    pub here: Totals,
    /// What those in the other groups held when they were last counted.
    pub elsewhere: Totals,
    /// By how much its buckets in this group may grow. It is 0 where the quota has no bound.
    pub allowance: Totals,
    /// The largest growth that waits for a greater allowance.
    pub(super) wanted: Totals,
    /// Names the last round that has begun here.
    pub(super) round: u64,
    /// What that round has taken from the allowance.
    pub(super) released: Totals,
    /// The most that `here` and `allowance` have been together since it began. So the round does not miss a bucket
    /// that moves while it reads the groups.
    pub(super) peak: Totals,
}

/// A change of one ledger. The order of variants and fields is the format of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "fields are described with their variants")]
pub enum LedgerStep {
    /// Begins `round`, if the last one is still `after`; without `after`, if there is no ledger yet.
    Begin { after: Option<u64>, round: u64, quota: Quota, allowance_max: Totals },
    /// Raises the allowance, unless another round has begun.
    Grant { round: u64, amount: Totals },
    /// The other groups hold so much.
    Count(Totals),
    /// A command waits to grow by so much.
    Want(Totals),
    /// The account has no quota any more, if the last round is still `after`.
    Close { after: u64 },
}

/// The ledgers of one group, by account.
pub type Ledgers = BTreeMap<String, Ledger>;

impl Ledger {
    /// What all buckets of the account hold, as far as the group knows.
    pub fn used(&self) -> Totals {
        plus(self.here, self.elsewhere)
    }

    /// The error for a bucket of the account that would grow by so much, if the account already holds `held`.
    pub fn refusal(
        &self,
        account: &str,
        bucket: &str,
        held: Totals,
        growth: Totals,
    ) -> Option<FilesError> {
        let excess = self.excess(held, plus(held, growth))?;
        Some(exceeded(bucket.to_owned(), account, &excess))
    }

    /// The bound that `used` breaks, if it also has more of that than `before`.
    fn excess(&self, before: Totals, used: Totals) -> Option<String> {
        let excess = |now: u64, before: u64, most: Option<u64>, unit: &str| {
            let most = most.filter(|most| now > *most && now > before)?;
            Some(format!("{now} {unit} of {most}"))
        };
        excess(used.bytes, before.bytes, self.quota.bytes, "bytes")
            .or_else(|| excess(used.files, before.files, self.quota.files, "files"))
    }

    /// The ledger after a step; none if that closes it.
    fn after(mut self, step: LedgerStep) -> Option<Self> {
        match step {
            LedgerStep::Begin { after, round, quota, allowance_max }
                if after == Some(self.round) =>
            {
                // What was allowed under a greater quota is void.
                let valid = |allowance, old, new| if new < old { 0 } else { allowance };
                let old = bounds(self.quota);
                let new = bounds(quota);
                let former = Totals {
                    files: valid(self.allowance.files, old.files, new.files),
                    bytes: valid(self.allowance.bytes, old.bytes, new.bytes),
                };
                self.allowance = least(former, allowance_max);
                self.released = minus(former, self.allowance);
                self.peak = plus(self.here, self.allowance);
                self.round = round;
                self.quota = quota;
            }
            LedgerStep::Grant { round, amount } if round == self.round => {
                self.allowance = plus(self.allowance, amount);
                self.wanted = Totals::default();
            }
            LedgerStep::Count(elsewhere) => self.elsewhere = elsewhere,
            LedgerStep::Want(growth) if !fits(growth, self.allowance) => {
                self.wanted = greatest(self.wanted, growth);
            }
            LedgerStep::Close { after } if after == self.round => return None,
            _ => {}
        }
        Some(self)
    }

    /// The part of an amount that the quota bounds.
    fn bounded(&self, amount: Totals) -> Totals {
        Totals {
            files: self.quota.files.map_or(0, |_| amount.files),
            bytes: self.quota.bytes.map_or(0, |_| amount.bytes),
        }
    }

    /// Charges the allowance for a change that `here` already has.
    fn spend(&mut self, growth: Totals, freed: Totals) {
        let left = minus(self.allowance, growth);
        // Beyond its quota, an account gets no room by deleting.
        let room = minus(bounds(self.quota), self.used());
        self.allowance = greatest(left, least(plus(left, freed), room));
    }
}

/// What it means for a quota that a command changes how much an account has in the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Charge {
    /// Files were written or removed. Growth beyond the quota is refused.
    Files,
    /// A bucket has another owner, which may then be beyond its quota.
    Setting,
    /// Files came from another group or went there, so the account has as much as before.
    Transfer,
}

/// What the buckets of one account that a command has changed hold together.
#[derive(Default)]
struct Difference {
    before: Totals,
    after: Totals,
    /// One of them that has grown, for the error to name.
    grown_bucket: String,
}

/// A command's access to the ledgers of its group.
pub(super) struct Accounting<'c, 'a> {
    pub(super) table: &'c mut Overlay<'a>,
    /// Growth is counted, and never refused.
    pub(super) ignores_quota: bool,
}

impl Accounting<'_, '_> {
    /// Takes these steps in the ledgers of their accounts. The group counts a new account's buckets itself.
    pub(super) fn update_ledgers(&mut self, steps: Vec<(String, LedgerStep)>) -> Applied<()> {
        let mut has_new = false;
        let mut has_closed = false;
        for (account, step) in steps {
            if let Some(former) = get_ledger(self.table, &account)? {
                if let Some(ledger) = former.after(step) {
                    self.put_ledger(&account, ledger);
                } else {
                    self.table.delete(keys::ledger(&account));
                    has_closed = true;
                }
            } else if let LedgerStep::Begin { after: None, round, quota, .. } = step {
                self.put_ledger(&account, Ledger { quota, round, ..Ledger::default() });
                has_new = true;
            }
        }
        if has_new {
            self.table.put(keys::HAS_LEDGERS, Vec::new());
            self.recount()?;
        }
        if has_closed && all_ledgers(self.table)?.is_empty() {
            self.table.delete(keys::HAS_LEDGERS);
        }
        Ok(())
    }

    fn put_ledger(&mut self, account: &str, mut ledger: Ledger) {
        ledger.peak = greatest(ledger.peak, plus(ledger.here, ledger.allowance));
        self.table.put(keys::ledger(account), encode(&ledger));
    }

    /// Enters into the ledgers what the command has done, unless that takes an account further beyond its quota.
    ///
    /// It compares the rows that were written with those in `before`, so no kind of command can pass it by.
    pub(super) fn settle_accounts(&mut self, before: &dyn View, charge: Charge) -> Applied<()> {
        if self.table.get(keys::HAS_LEDGERS)?.is_none() {
            return Ok(());
        }
        let mut differences = BTreeMap::<String, Difference>::new();
        let mut compared = BTreeSet::<BucketId>::new();
        for bucket in self.table.keys().filter_map(keys::parse_bucket) {
            let former = get_any_bucket(before, bucket)?;
            let present = get_any_bucket(self.table, bucket)?;
            compared.extend(former.iter().chain(&present).map(|record| record.id));
            if bucket.starts_with(HIDDEN) {
                continue;
            }
            let mut former_used = Totals::default();
            if let Some(record) = former {
                former_used = record.charged(before)?;
                let difference = differences.entry(owner(before, record.id)?).or_default();
                difference.before = plus(difference.before, former_used);
            }
            if let Some(record) = present {
                let difference = differences.entry(owner(self.table, record.id)?).or_default();
                let used = record.charged(self.table)?;
                difference.after = plus(difference.after, used);
                if minus(used, former_used) != Totals::default() {
                    bucket.clone_into(&mut difference.grown_bucket);
                }
            }
        }
        let owners = self.table.keys().filter_map(keys::parse_owner);
        let with_new_owner = BTreeSet::from_iter(owners);
        for (account, difference) in differences {
            self.charge(&account, difference, charge)?;
        }
        // Such a row does not have its bucket's name. Only imports and loads change the owner of a bucket.
        if !with_new_owner.is_subset(&compared) {
            self.recount()?;
        }
        Ok(())
    }

    fn charge(&mut self, account: &str, difference: Difference, charge: Charge) -> Applied<()> {
        if difference.after == difference.before {
            return Ok(());
        }
        let Some(mut ledger) = get_ledger(self.table, account)? else { return Ok(()) };
        let used_before = ledger.used();
        let here_before = ledger.here;
        ledger.here = minus(plus(ledger.here, difference.after), difference.before);
        let growth = ledger.bounded(minus(difference.after, difference.before));
        if charge == Charge::Files && !self.ignores_quota {
            if let Some(excess) = ledger.excess(here_before, ledger.here) {
                return Err(exceeded(difference.grown_bucket, account, &excess).into());
            }
            // Other groups may have freed room since they were counted, so the router asks them before it refuses.
            let seems_full = ledger.excess(used_before, ledger.used()).is_some();
            if seems_full || !fits(growth, ledger.allowance) {
                return Err(Declined::NoAllowance { account: account.to_owned(), growth }.into());
            }
        }
        if charge == Charge::Transfer {
            ledger.elsewhere = minus(used_before, ledger.here);
        } else {
            ledger.spend(growth, minus(difference.before, difference.after));
        }
        self.put_ledger(account, ledger);
        Ok(())
    }

    fn recount(&mut self) -> Applied<()> {
        let counted = count(self.table)?;
        for (account, ledger) in all_ledgers(self.table)? {
            let here = counted.get(&account).copied().unwrap_or_default();
            if here != ledger.here {
                self.put_ledger(&account, Ledger { here, ..ledger });
            }
        }
        Ok(())
    }
}

impl Query<'_> {
    /// The ledgers of the accounts that have a quota.
    ///
    /// # Errors
    /// When the table cannot be read.
    pub fn ledgers(&self) -> Result<Ledgers, FilesError> {
        Ok(all_ledgers(self.0)?)
    }

    /// Whether the account of a bucket may hold more bytes than it does in this group.
    pub(super) fn check_room_of_owner(&self, bucket: &str) -> Result<(), FilesError> {
        if self.0.get(keys::HAS_LEDGERS)?.is_none() {
            return Ok(());
        }
        let Some(record) = get_bucket(self.0, bucket)? else { return Ok(()) };
        let account = owner(self.0, record.id)?;
        let Some(ledger) = get_ledger(self.0, &account)? else { return Ok(()) };
        let bytes = ledger.here.bytes;
        let Some(most) = ledger.quota.bytes.filter(|most| bytes >= *most) else { return Ok(()) };
        Err(exceeded(bucket.to_owned(), &account, &format!("more than {bytes} bytes of {most}")))
    }
}

/// What the buckets of each account hold in this group. It reads every bucket's record.
pub(super) fn count(view: &dyn View) -> Result<BTreeMap<String, Totals>, TableError> {
    let mut counted = BTreeMap::<String, Totals>::new();
    for pair in view.scan(KeyRange::prefix(&keys::buckets()), Order::Ascending) {
        let (key, row) = pair?;
        if keys::parse_bucket(&key).is_some_and(|bucket| !bucket.starts_with(HIDDEN)) {
            let record: BucketRecord = decode("bucket", &row)?;
            let sum = counted.entry(owner(view, record.id)?).or_default();
            *sum = plus(*sum, record.charged(view)?);
        }
    }
    Ok(counted)
}

fn all_ledgers(view: &dyn View) -> Result<Ledgers, TableError> {
    let mut ledgers = Ledgers::new();
    for pair in view.scan(KeyRange::prefix(&keys::ledger("")), Order::Ascending) {
        let (key, row) = pair?;
        ledgers.insert(String::from_utf8_lossy(&key[1..]).into_owned(), decode("ledger", &row)?);
    }
    Ok(ledgers)
}

fn get_ledger(view: &dyn View, account: &str) -> Result<Option<Ledger>, TableError> {
    view.get(&keys::ledger(account))?.map(|row| decode("ledger", &row)).transpose()
}

fn owner(view: &dyn View, bucket: BucketId) -> Result<String, TableError> {
    let setting = view.get(&keys::setting(bucket, BucketSetting::Owner))?;
    let name = setting.as_deref().unwrap_or(FIRST_ACCOUNT.as_bytes());
    Ok(String::from_utf8_lossy(name).into_owned())
}

fn exceeded(bucket: String, account: &str, excess: &str) -> FilesError {
    let reason = format!(
        "{excess} together with the other buckets of the account {account:?}, whose quota `onefold s3 account limit` sets"
    );
    FilesError::QuotaExceeded { bucket, reason }
}

/// Each group's totals fit into 64 bits, but those of many groups need not.
pub(super) fn plus(totals: Totals, more: Totals) -> Totals {
    Totals {
        files: totals.files.saturating_add(more.files),
        bytes: totals.bytes.saturating_add(more.bytes),
    }
}

pub(super) fn minus(totals: Totals, less: Totals) -> Totals {
    Totals {
        files: totals.files.saturating_sub(less.files),
        bytes: totals.bytes.saturating_sub(less.bytes),
    }
}

pub(super) fn least(one: Totals, other: Totals) -> Totals {
    Totals { files: one.files.min(other.files), bytes: one.bytes.min(other.bytes) }
}

pub(super) fn greatest(one: Totals, other: Totals) -> Totals {
    Totals { files: one.files.max(other.files), bytes: one.bytes.max(other.bytes) }
}

pub(super) fn fits(amount: Totals, room: Totals) -> bool {
    amount.files <= room.files && amount.bytes <= room.bytes
}

/// What there is to divide of a quota: nothing where it has no bound.
pub(super) fn bounds(quota: Quota) -> Totals {
    Totals { files: quota.files.unwrap_or(0), bytes: quota.bytes.unwrap_or(0) }
}
