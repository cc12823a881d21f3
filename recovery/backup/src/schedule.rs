//! When a schedule asks for the next backup.

use std::time::Duration;

use onefold_types::Timestamp;

/// After a failure, unless the interval is shorter.
const INTERVAL_AFTER_FAILURE: Duration = Duration::from_secs(300);

/// Backups are due at `first` and each `interval` after it. Of those that were missed, also while one
/// was being made, a single one is made up for. `succeeded` is when the last good run began.
pub fn next_run(
    first: Timestamp,
    interval: Duration,
    succeeded: Option<Timestamp>,
    failed: Option<Timestamp>,
) -> Timestamp {
    let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX).max(1);
    let served = succeeded.and_then(|began| began.get().checked_sub(first.get()));
    let served = served.map_or(0, |since| since / ms(interval) + 1);
    let due = first.get().saturating_add(served.saturating_mul(ms(interval)));
    let retry =
        failed.map_or(0, |at| at.get().saturating_add(ms(interval.min(INTERVAL_AFTER_FAILURE))));
    Timestamp(due.max(retry))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_keep_their_hour_and_failures_are_tried_again_sooner() {
        let minutes = |minutes: u64| Timestamp(minutes * 60_000);
        let next = |succeeded: Option<u64>, failed: Option<u64>| {
            let hour = Duration::from_secs(3600);
            next_run(minutes(100), hour, succeeded.map(minutes), failed.map(minutes)).get() / 60_000
        };
        assert_eq!(next(None, None), 100);
        assert_eq!(next(Some(90), None), 100, "of the schedule before");
        assert_eq!(next(Some(100), None), 160);
        assert_eq!(next(Some(335), None), 340, "late, and not three times");
        assert_eq!(next(Some(100), Some(161)), 166);
        assert_eq!(next(Some(100), Some(101)), 160, "only its pruning failed");
    }
}
