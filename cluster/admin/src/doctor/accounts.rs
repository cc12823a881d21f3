//! Accounts that are at their quota, or near it.

use super::{Check, Finding, Severity};
use crate::AccountQuota;
use crate::words::bytes;

/// How much of its quota an account may take without being named.
const QUOTA_PERCENT_MAX: u128 = 80;

/// Never a failure: a quota that refuses writes does what it was set for.
pub(super) fn judge(account: &AccountQuota) -> Option<Finding> {
    let AccountQuota { name, used, quota } = account;
    let of_bytes = quota.bytes.map(|most| {
        (percent(used.bytes, most), format!("{} of {}", bytes(used.bytes), bytes(most)))
    });
    let of_objects = quota
        .files
        .map(|most| (percent(used.files, most), format!("{} of {most} objects", used.files)));
    let (percent, held) = of_bytes.max(of_objects)?;
    if percent <= QUOTA_PERCENT_MAX {
        return None;
    }
    let (severity, how) = if percent >= 100 {
        (Severity::Warning, "has reached its quota".to_owned())
    } else {
        (Severity::Note, format!("has used {percent} % of its quota"))
    };
    let problem = format!("the account {name} {how}: its buckets hold {held}");
    let remedy = format!("raise it with `onefold s3 account limit {name}`, or delete objects");
    Some(Finding::new(severity, Check::Space, problem, &remedy))
}

/// A quota of nothing is always full.
fn percent(used: u64, most: u64) -> u128 {
    (u128::from(used) * 100).checked_div(u128::from(most)).unwrap_or(100)
}

#[cfg(test)]
mod tests {
    use onefold_files::{Quota, Totals};

    use super::*;

    #[test]
    fn the_fuller_half_of_a_quota_decides() {
        let severity = |files, bytes| {
            let quota = Quota { files: Some(10), bytes: Some(1000) };
            let used = Totals { files, bytes };
            let finding = judge(&AccountQuota { name: "anna".to_owned(), used, quota });
            finding.map(|finding| finding.severity)
        };
        assert_eq!(severity(8, 800), None);
        assert_eq!(severity(1, 999), Some(Severity::Note));
        assert_eq!(severity(10, 900), Some(Severity::Warning));
        assert_eq!(severity(1, u64::MAX), Some(Severity::Warning));
    }
}
