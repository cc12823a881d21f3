//! Which backups a retention keeps.

use onefold_admin::Retention;
use onefold_types::Timestamp;

const DAY_MS: u64 = 86_400_000;

/// For the moments of backups, oldest first, whether each stays.
pub(crate) fn kept(retention: Retention, moments: &[Timestamp]) -> Vec<bool> {
    let mut kept = vec![false; moments.len()];
    let mut keep_newest_of = |count: u32, period: &dyn Fn(usize) -> u64| {
        let mut newest: Vec<usize> = (0..moments.len()).rev().collect();
        newest.dedup_by_key(|at| period(*at));
        newest.into_iter().take(count as usize).for_each(|at| kept[at] = true);
    };
    let day = |at: usize| moments[at].get() / DAY_MS;
    keep_newest_of(retention.last.max(1), &|at| at as u64);
    keep_newest_of(retention.daily, &day);
    // 1970 began on a Thursday.
    keep_newest_of(retention.weekly, &|at| (day(at) + 3) / 7);
    keep_newest_of(retention.monthly, &|at| first_of_month(day(at)));
    kept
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
}
