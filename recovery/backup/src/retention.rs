//! Which backups a retention keeps.

use std::collections::BTreeSet;

use onefold_admin::Retention;
use onefold_image::Manifest;
use onefold_types::Timestamp;

const DAY_MS: u64 = 86_400_000;

/// The loss of fewer files or keys than this is no surprise.
const SURPRISE_ITEMS_MIN: u64 = 10;

/// For the moments of backups, in the order in which they were made, whether each stays.
///
/// Where the moments go back, a clock was wrong, and its backups must not use up the periods of right ones. Nothing
/// tells whether it was ahead before or behind afterwards, so what either reading selects stays too.
pub(crate) fn kept(retention: Retention, moments: &[Timestamp]) -> Vec<bool> {
    let mut if_ahead = moments.to_vec();
    for at in (1..moments.len()).rev() {
        if_ahead[at - 1] = if_ahead[at - 1].min(if_ahead[at]);
    }
    let mut if_behind = moments.to_vec();
    for at in 1..moments.len() {
        if_behind[at] = if_behind[at].max(if_behind[at - 1]);
    }
    let readings = [moments, if_ahead.as_slice(), if_behind.as_slice()];
    let selections = readings.map(|reading| selected(retention, reading));
    (0..moments.len()).map(|at| selections.iter().any(|selection| selection[at])).collect()
}

/// Which backups a retention selects if these moments are true.
fn selected(retention: Retention, moments: &[Timestamp]) -> Vec<bool> {
    let mut kept = vec![false; moments.len()];
    let mut keep_newest_of = |count: u32, period: &dyn Fn(usize) -> u64| {
        // A period counts once, also if a wrong clock has put another one in between.
        let mut periods = BTreeSet::new();
        let newest = (0..moments.len()).rev().filter(|at| periods.insert(period(*at)));
        for at in newest.take(count as usize) {
            kept[at] = true;
        }
    };
    let day = |at: usize| moments[at].get() / DAY_MS;
    keep_newest_of(retention.last.max(1), &|at| at as u64);
    keep_newest_of(retention.daily, &day);
    // 1970 began on a Thursday.
    keep_newest_of(retention.weekly, &|at| (day(at) + 3) / 7);
    keep_newest_of(retention.monthly, &|at| first_of_month(day(at)));
    kept
}

/// Of the images that a retention does not keep, those that are the last trace of a cluster that has since lost more
/// than half of its files or of its keys: at most one for each, by its place in `expired`.
pub(crate) fn last_before_loss(expired: &[&Manifest], kept: &[&Manifest]) -> BTreeSet<usize> {
    let files = |image: &Manifest| image.buckets.iter().map(|bucket| bucket.files).sum::<u64>();
    let keys =
        |image: &Manifest| image.keyspaces.iter().map(|keyspace| keyspace.head.keys).sum::<u64>();
    let last_with_most = |count: &dyn Fn(&Manifest) -> u64| {
        let most_kept = kept.iter().map(|image| count(image)).max().unwrap_or_default();
        let counts = expired.iter().map(|image| count(image)).enumerate();
        let (at, most) = counts.max_by_key(|(_, count)| *count)?;
        (most > 2 * most_kept && most - most_kept >= SURPRISE_ITEMS_MIN).then_some(at)
    };
    last_with_most(&files).into_iter().chain(last_with_most(&keys)).collect()
}

fn first_of_month(day: u64) -> u64 {
    let moment = jiff::Timestamp::from_millisecond((day * DAY_MS) as i64).unwrap_or_default();
    let of_month = jiff::tz::Offset::UTC.to_datetime(moment).day();
    (day + 1).saturating_sub(of_month.unsigned_abs().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_rule_keeps_the_newest_of_its_periods() {
        let times = [
            "2026-10-31T23:59:59Z",
            "2026-11-01T00:00:00Z",
            "2026-11-29T12:00:00Z", // a Sunday
            "2026-11-30T01:00:00Z",
            "2026-12-01T01:00:00Z",
            "2026-12-01T02:00:00Z",
        ];
        let moment = |text: &str| text.parse::<jiff::Timestamp>().expect("a time").as_millisecond();
        let moments = times.map(|text| Timestamp(moment(text) as u64));
        let stay = |last, daily, weekly, monthly| -> String {
            let kept = kept(Retention { last, daily, weekly, monthly }, &moments);
            kept.into_iter().map(|is_kept| if is_kept { 'x' } else { '.' }).collect()
        };
        assert_eq!(stay(0, 0, 0, 0), ".....x");
        assert_eq!(stay(2, 0, 0, 0), "....xx");
        assert_eq!(stay(0, 3, 0, 0), "..xx.x");
        assert_eq!(stay(0, 0, 3, 0), ".xx..x");
        assert_eq!(stay(0, 0, 0, 9), "x..x.x");
        assert_eq!(stay(2, 0, 2, 0), "..x.xx");
    }

    #[test]
    fn a_clock_that_flaps_does_not_use_up_the_days() {
        let moments = [10, 11, 12, 400, 12, 400, 12].map(|day| Timestamp(day * DAY_MS));
        let kept = kept(Retention { last: 0, daily: 4, weekly: 0, monthly: 0 }, &moments);
        assert_eq!(kept, [true, true, true, false, false, true, true]);
    }

    #[test]
    fn a_backup_under_a_wrong_date_pushes_out_no_right_one() {
        let four_days = Retention { last: 0, daily: 4, weekly: 0, monthly: 0 };
        for wrong in [0, 400] {
            let moments = [9, 10, 11, 12, wrong, 13].map(|day| Timestamp(day * DAY_MS));
            assert_eq!(kept(four_days, &moments), [false, true, true, true, true, true], "{wrong}");
        }
    }
}
