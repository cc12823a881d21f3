//! Quotas over all buckets of an account (`docs/decisions/0077-limits-of-accounts.md`).
//!
//! Each group keeps a [`Ledger`] for each account that has a quota. It counts its own buckets with every command, and
//! is told from time to time what the account has in the other groups.

use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::image::HIDDEN;
use onefold_files_api::settings::BucketSetting;
use onefold_files_api::{FilesError, Quota, Totals};
use onefold_table_core::{KeyRange, Order, TableError, View};
use onefold_types::GroupId;
use serde::{Deserialize, Serialize};

use super::command::Command;
use super::groups::GroupCommand;
use super::keys;
use super::query::Query;
use super::records::{BucketId, BucketRecord, decode, encode};
use super::state::{Applied, Change};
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
}

/// The ledgers of one group, by account.
pub type Ledgers = BTreeMap<String, Ledger>;

impl Ledger {
    /// What all buckets of the account hold, as far as the group knows.
    pub fn used(&self) -> Totals {
        plus(self.here, self.elsewhere)
    }

    /// The bound that is broken, if the account also holds more of that than `before`.
    fn excess_since(&self, before: Totals) -> Option<String> {
        let used = self.used();
        let excess = |now: u64, before: u64, most: Option<u64>, unit: &str| {
            let most = most.filter(|most| now > *most && now > before)?;
            Some(format!("{now} {unit} of {most}"))
        };
        excess(used.bytes, before.bytes, self.quota.bytes, "bytes")
            .or_else(|| excess(used.files, before.files, self.quota.files, "files"))
    }
}

/// The commands that give each group these quotas, and what the accounts hold in the other groups. A group that has
/// both gets none.
///
/// Unless the answers are those of all groups, the sums are too low, and none that a group has is lowered.
pub fn plan_ledgers(
    quotas: &BTreeMap<String, Quota>,
    answers: &BTreeMap<GroupId, Ledgers>,
    are_complete: bool,
) -> Vec<(GroupId, Command)> {
    let mut sums = BTreeMap::<&str, Totals>::new();
    for (account, ledger) in answers.values().flatten() {
        let sum = sums.entry(account.as_str()).or_default();
        *sum = plus(*sum, ledger.here);
    }
    let mut commands = Vec::new();
    for (group, ledgers) in answers {
        let mut wanted = Ledgers::new();
        for (account, &quota) in quotas {
            let known = ledgers.get(account).copied().unwrap_or_default();
            let sum = sums.get(account.as_str()).copied().unwrap_or_default();
            let mut elsewhere = minus(sum, known.here);
            if !are_complete {
                elsewhere.files = elsewhere.files.max(known.elsewhere.files);
                elsewhere.bytes = elsewhere.bytes.max(known.elsewhere.bytes);
            }
            wanted.insert(account.clone(), Ledger { quota, here: known.here, elsewhere });
        }
        if wanted != *ledgers {
            commands.push((*group, Command::from(GroupCommand::SetLedgers(wanted))));
        }
    }
    commands
}

/// What it means for a quota that a command changes how much an account has in the group.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// Files were written or removed. Growth beyond the quota is refused.
    Files,
    /// A bucket has another owner, which may then be beyond its quota.
    Setting,
    /// Files came from another group or went there, so the account has as much as before.
    Transfer,
}

impl Cause {
    pub(super) fn of(command: &Command) -> Self {
        match command {
            Command::Group(GroupCommand::Commit { .. }) => Self::Files,
            Command::Group(_) => Self::Transfer,
            Command::SetSetting { .. } => Self::Setting,
            _ => Self::Files,
        }
    }
}

/// What the buckets of one account that a command has changed hold together.
#[derive(Default)]
struct Difference {
    before: Totals,
    after: Totals,
    /// One of them that has grown, for the error to name.
    grown_bucket: String,
}

impl Change<'_> {
    /// Takes over quotas and `elsewhere`, and forgets the accounts that are not named. The group counts `here` itself.
    pub(super) fn set_ledgers(&mut self, wanted: Ledgers) -> Applied<()> {
        let known = all_ledgers(&self.table)?;
        let has_new = wanted.keys().any(|account| !known.contains_key(account));
        let counted = if has_new { count(&self.table)? } else { BTreeMap::new() };
        for account in known.keys().filter(|account| !wanted.contains_key(*account)) {
            self.table.delete(keys::ledger(account));
        }
        if wanted.is_empty() {
            self.table.delete(keys::HAS_LEDGERS);
        } else if known.is_empty() {
            self.table.put(keys::HAS_LEDGERS, Vec::new());
        }
        for (account, mut ledger) in wanted {
            let former = known.get(&account);
            let here = former.map(|former| former.here).or(counted.get(&account).copied());
            ledger.here = here.unwrap_or_default();
            if former != Some(&ledger) {
                self.table.put(keys::ledger(&account), encode(&ledger));
            }
        }
        Ok(())
    }

    /// Enters into the ledgers what the command has done, unless that takes an account further beyond its quota.
    ///
    /// It compares the rows that were written with those in `before`, so no kind of command can pass it by.
    pub(super) fn settle_accounts(&mut self, before: &dyn View, cause: Cause) -> Applied<()> {
        if self.table.get(keys::HAS_LEDGERS)?.is_none() {
            return Ok(());
        }
        let mut differences = BTreeMap::<String, Difference>::new();
        let mut compared = BTreeSet::<BucketId>::new();
        for bucket in self.table.keys().filter_map(|key| keys::parse_bucket(key)) {
            let former = get_any_bucket(before, bucket)?;
            let present = get_any_bucket(&self.table, bucket)?;
            compared.extend(former.iter().chain(&present).map(|record| record.id));
            if bucket.starts_with(HIDDEN) {
                continue;
            }
            let former_used = former.as_ref().map(BucketRecord::used).unwrap_or_default();
            if let Some(record) = former {
                let difference = differences.entry(owner(before, record.id)?).or_default();
                difference.before = plus(difference.before, former_used);
            }
            if let Some(record) = present {
                let difference = differences.entry(owner(&self.table, record.id)?).or_default();
                difference.after = plus(difference.after, record.used());
                if minus(record.used(), former_used) != Totals::default() {
                    bucket.clone_into(&mut difference.grown_bucket);
                }
            }
        }
        let owners = self.table.keys().filter_map(|key| keys::parse_owner(key));
        let with_new_owner = BTreeSet::from_iter(owners);
        for (account, difference) in differences {
            self.charge(&account, difference, cause)?;
        }
        // Such a row does not have its bucket's name. Only imports and loads change the owner of a bucket.
        if !with_new_owner.is_subset(&compared) {
            self.recount()?;
        }
        Ok(())
    }

    fn charge(&mut self, account: &str, difference: Difference, cause: Cause) -> Applied<()> {
        if difference.after == difference.before {
            return Ok(());
        }
        let Some(mut ledger) = get_ledger(&self.table, account)? else { return Ok(()) };
        let used_before = ledger.used();
        ledger.here = minus(plus(ledger.here, difference.after), difference.before);
        if cause == Cause::Transfer {
            ledger.elsewhere = minus(used_before, ledger.here);
        }
        if cause == Cause::Files
            && !self.ignores_quota
            && let Some(excess) = ledger.excess_since(used_before)
        {
            return Err(exceeded(difference.grown_bucket, account, &excess).into());
        }
        self.table.put(keys::ledger(account), encode(&ledger));
        Ok(())
    }

    fn recount(&mut self) -> Applied<()> {
        let counted = count(&self.table)?;
        for (account, ledger) in all_ledgers(&self.table)? {
            let here = counted.get(&account).copied().unwrap_or_default();
            if here != ledger.here {
                self.table.put(keys::ledger(&account), encode(&Ledger { here, ..ledger }));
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

    /// Whether the account of a bucket may hold more bytes than it does.
    pub(super) fn check_room_of_owner(&self, bucket: &str) -> Result<(), FilesError> {
        if self.0.get(keys::HAS_LEDGERS)?.is_none() {
            return Ok(());
        }
        let Some(record) = get_bucket(self.0, bucket)? else { return Ok(()) };
        let account = owner(self.0, record.id)?;
        let Some(ledger) = get_ledger(self.0, &account)? else { return Ok(()) };
        let bytes = ledger.used().bytes;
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
            *sum = plus(*sum, record.used());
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
fn plus(totals: Totals, more: Totals) -> Totals {
    Totals {
        files: totals.files.saturating_add(more.files),
        bytes: totals.bytes.saturating_add(more.bytes),
    }
}

fn minus(totals: Totals, less: Totals) -> Totals {
    Totals {
        files: totals.files.saturating_sub(less.files),
        bytes: totals.bytes.saturating_sub(less.bytes),
    }
}
