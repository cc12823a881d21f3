//! Quotas over all buckets of an account.

use onefold_files_api::settings::BucketSetting;
use onefold_types::GroupId;

use super::*;
use crate::{AllLedgers, Declined, FIRST_ACCOUNT, GroupCommand, LedgerPlan, LedgerStep};

const QUOTA: Quota = Quota { files: Some(3), bytes: Some(100) };

/// Anna owns `one` and `two`, and the first account `bucket`.
fn with_annas_buckets() -> Store {
    let mut store = with_bucket();
    for bucket in ["one", "two"] {
        let settings = vec![(BucketSetting::Owner, Bytes::from_static(b"anna"))];
        store.run(Command::CreateBucketWith { bucket: bucket.to_owned(), settings }).unwrap();
    }
    store
}

fn quotas(account: &str) -> BTreeMap<String, Quota> {
    BTreeMap::from([(account.to_owned(), QUOTA)])
}

fn limit(store: &mut Store, account: &str) {
    divide(core::slice::from_mut(store), &quotas(account), true);
}

/// Each store stands for the group with the number of its place.
fn read(groups: &[Store], is_complete: bool) -> AllLedgers {
    let ledgers = groups.iter().map(|store| store.query().ledgers().unwrap());
    AllLedgers { by_group: (0..).map(GroupId).zip(ledgers).collect(), is_complete }
}

fn write(groups: &mut [Store], plan: LedgerPlan) {
    for (group, steps) in plan {
        groups[group.0 as usize].run(GroupCommand::UpdateLedgers(steps).into()).unwrap();
    }
}

/// A whole round.
fn divide(groups: &mut [Store], quotas: &BTreeMap<String, Quota>, is_complete: bool) {
    let round = groups[0].time;
    write(groups, read(groups, is_complete).plan_beginning(quotas, round));
    write(groups, read(groups, is_complete).plan_grants(round));
}

fn three_groups() -> [Store; 3] {
    let mut groups = [with_bucket(), with_bucket(), with_bucket()];
    divide(&mut groups, &quotas(FIRST_ACCOUNT), true);
    groups
}

/// Says whether the file is written. Like a router, it asks for an allowance that is lacking.
fn try_put(store: &mut Store, length: usize) -> bool {
    match put(store, "/bucket/a", length) {
        Ok(Reply::Declined(Declined::NoAllowance { account, growth })) => {
            let steps = vec![(account, LedgerStep::Want(growth))];
            store.run(GroupCommand::UpdateLedgers(steps).into()).unwrap();
            false
        }
        outcome => outcome.is_ok(),
    }
}

fn put(store: &mut Store, path: &str, length: usize) -> Result<Reply, FilesError> {
    let file = at(path);
    store.run(Command::PutFile {
        bucket: file.bucket().to_owned(),
        key: file.key().to_owned(),
        content: Content::inline(vec![7_u8; length].into()),
        etag: "e".to_owned(),
        options: CreateOptions::default(),
    })
}

fn at(path: &str) -> FilePath {
    path.parse().unwrap()
}

fn is_refused<T>(outcome: Result<T, FilesError>) -> bool {
    matches!(outcome, Err(FilesError::QuotaExceeded { .. }))
}

fn held(store: &Store, account: &str) -> Totals {
    store.check();
    store.query().ledgers().unwrap()[account].here
}

#[test]
fn the_buckets_of_an_account_share_its_quota_to_the_byte() {
    let mut store = with_annas_buckets();
    put(&mut store, "/one/a", 60).unwrap();
    limit(&mut store, "anna");
    let refusal = put(&mut store, "/two/b", 41).unwrap_err().to_string();
    assert!(refusal.contains("\"two\"") && refusal.contains("101 bytes of 100"), "{refusal}");
    assert!(refusal.contains("\"anna\""), "{refusal}");
    put(&mut store, "/two/b", 40).unwrap();
    assert!(is_refused(store.query().check_room("one")));

    put(&mut store, "/bucket/other", 500).unwrap();
    let options = CopyOptions::default();
    assert!(is_refused(store.run(Command::Copy { from: at("/one/a"), to: at("/two/c"), options })));
    assert!(is_refused(store.run(Command::Snapshot { from: at("/one/"), to: at("/two/copy/") })));
    put(&mut store, "/two/empty", 0).unwrap();
    assert!(is_refused(put(&mut store, "/two/fourth", 0)));
    assert_eq!(held(&store, "anna"), Totals { files: 3, bytes: 100 });
}

#[test]
fn beyond_its_quota_an_account_can_still_shrink_rename_and_delete() {
    let mut store = with_annas_buckets();
    put(&mut store, "/one/a", 300).unwrap();
    limit(&mut store, "anna");
    put(&mut store, "/one/a", 200).unwrap();
    let condition = Condition::Always;
    store.run(Command::Rename { from: at("/one/a"), to: at("/two/a"), condition }).unwrap();
    store.run(Command::DeleteBucket { bucket: "one".to_owned() }).unwrap();
    assert_eq!(held(&store, "anna"), Totals { files: 1, bytes: 200 });

    let keys = vec!["a".to_owned()];
    store.run(Command::Remove { bucket: "two".to_owned(), keys, removal: Removal::Final }).unwrap();
    assert_eq!(held(&store, "anna"), Totals::default());
}

#[test]
fn what_other_groups_hold_counts_until_the_quota_is_lifted() {
    let mut groups = [with_bucket(), with_bucket()];
    assert!(try_put(&mut groups[1], 90));
    divide(&mut groups, &quotas(FIRST_ACCOUNT), true);
    let outcome = put(&mut groups[0], "/bucket/a", 11);
    assert!(matches!(outcome, Ok(Reply::Declined(Declined::NoAllowance { .. }))), "{outcome:?}");
    assert_eq!(read(&groups, true).held(FIRST_ACCOUNT), Some(Totals { files: 1, bytes: 90 }));
    assert_eq!(read(&groups, false).held(FIRST_ACCOUNT), None);

    divide(&mut groups, &BTreeMap::new(), true);
    assert!(try_put(&mut groups[0], 500));
    assert!(groups[0].keys_of(b'q').is_empty() && groups[0].keys_of(b'Q').is_empty());
}

#[test]
fn a_bucket_counts_for_its_new_owner() {
    let mut store = with_annas_buckets();
    put(&mut store, "/bucket/a", 500).unwrap();
    limit(&mut store, "anna");
    let bucket = BUCKET.to_owned();
    let value = Some(Bytes::from_static(b"anna"));
    store.run(Command::SetSetting { bucket, setting: BucketSetting::Owner, value }).unwrap();
    assert_eq!(held(&store, "anna"), Totals { files: 1, bytes: 500 });
}

#[test]
fn of_groups_that_all_want_the_whole_quota_one_gets_it() {
    let mut groups = three_groups();
    assert_eq!(groups.each_mut().map(|store| try_put(store, 100)), [false; 3]);
    divide(&mut groups, &quotas(FIRST_ACCOUNT), true);
    assert_eq!(groups.each_mut().map(|store| try_put(store, 100)), [true, false, false]);
    divide(&mut groups, &quotas(FIRST_ACCOUNT), true);
    assert!(matches!(put(&mut groups[1], "/bucket/a", 1), Ok(Reply::Declined(_))));
    assert!(read(&groups, true).plan_beginning(&quotas(FIRST_ACCOUNT), 0).is_empty());
}

#[test]
fn a_silent_group_keeps_its_allowance_and_the_others_divide_theirs() {
    let mut groups = three_groups();
    for (length, fits) in [(68, false), (67, true)] {
        assert!(!try_put(&mut groups[0], length));
        divide(&mut groups[..2], &quotas(FIRST_ACCOUNT), false);
        assert_eq!(try_put(&mut groups[0], length), fits);
        divide(&mut groups[..2], &quotas(FIRST_ACCOUNT), false);
    }
    assert!(try_put(&mut groups[2], 33));
}

#[test]
fn a_late_round_does_not_bring_back_a_greater_quota() {
    let mut groups = three_groups();
    assert!(!try_put(&mut groups[0], 90));
    let late = read(&groups, true).plan_beginning(&quotas(FIRST_ACCOUNT), u64::MAX);
    let lower = BTreeMap::from([(FIRST_ACCOUNT.to_owned(), Quota { bytes: Some(9), ..QUOTA })]);
    divide(&mut groups, &lower, true);
    write(&mut groups, late);
    assert!(read(&groups, true).have(&lower));
}

#[test]
fn a_bucket_that_leaves_a_group_during_a_round_still_counts() {
    let mut groups = three_groups();
    assert!(try_put(&mut groups[1], 30));
    assert!(!try_put(&mut groups[0], 71));
    let beginning = read(&groups, true).plan_beginning(&quotas(FIRST_ACCOUNT), u64::MAX);
    write(&mut groups, beginning);
    groups[1].run(GroupCommand::Discard(BUCKET.to_owned()).into()).unwrap();
    let grants = read(&groups, true).plan_grants(u64::MAX);
    write(&mut groups, grants);
    assert_eq!(promised_bytes(&groups), 70);
}

/// What the groups hold and may still take.
fn promised_bytes(groups: &[Store]) -> u64 {
    let ledgers = groups.iter().map(|store| store.query().ledgers().unwrap()[FIRST_ACCOUNT]);
    ledgers.map(|ledger| ledger.here.bytes + ledger.allowance.bytes).sum()
}

/// A node that makes rounds over some of the groups, with one read or one command at a time.
#[derive(Default)]
struct Driver {
    reached: Vec<GroupId>,
    round: u64,
    has_begun: bool,
    known: AllLedgers,
    plan: LedgerPlan,
}

impl Driver {
    fn step(&mut self, groups: &mut [Store]) {
        if let Some(next) = self.reached.iter().find_map(|group| self.plan.remove_entry(group)) {
            write(groups, LedgerPlan::from([next]));
            return;
        }
        if let Some(group) = self.reached.get(self.known.by_group.len()) {
            self.known.by_group.insert(*group, groups[group.0 as usize].query().ledgers().unwrap());
            return;
        }
        let mut known = core::mem::take(&mut self.known);
        known.is_complete = self.reached.len() == groups.len();
        if self.has_begun {
            self.plan = known.plan_grants(self.round);
        } else {
            self.round += 1;
            self.plan = known.plan_beginning(&quotas(FIRST_ACCOUNT), self.round);
        }
        self.has_begun = !self.has_begun;
    }
}

proptest! {
    #[test]
    fn rounds_and_writes_in_any_order_stay_within_the_quota(
        events in proptest::collection::vec((0..6_usize, 0..70_usize), 150),
    ) {
        let mut groups = three_groups();
        let mut drivers = Vec::new();
        for (round, reached) in [(10_000, &[0, 1, 2][..]), (20_000, &[2, 1, 0]), (30_000, &[1, 2])] {
            let reached = reached.iter().copied().map(GroupId).collect();
            drivers.push(Driver { reached, round, ..Driver::default() });
        }
        for (actor, amount) in events {
            if let Some(driver) = drivers.get_mut(actor) {
                for _ in 0..amount % 10 {
                    driver.step(&mut groups);
                }
            } else {
                try_put(&mut groups[actor % 3], amount);
            }
            prop_assert!(promised_bytes(&groups) <= 100);
        }

        // No room is lost to the rounds that were left unfinished.
        divide(&mut groups, &quotas(FIRST_ACCOUNT), true);
        let others = held(&groups[1], FIRST_ACCOUNT) + held(&groups[2], FIRST_ACCOUNT);
        let rest = 100 - others.bytes as usize;
        try_put(&mut groups[0], rest);
        divide(&mut groups, &quotas(FIRST_ACCOUNT), true);
        prop_assert!(try_put(&mut groups[0], rest));
    }
}
