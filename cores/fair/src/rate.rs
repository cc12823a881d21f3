//! One rate for a tenant, however it spreads its load over the nodes.
//!
//! One node keeps the tenant's token bucket, a [`SharedRate`]. Each node that serves the tenant decides by itself,
//! from its [`Allowance`]. It reports what it has spent, and is answered an [`Allotment`]: its part of the balance and
//! of the rate. What the nodes spend too much in between becomes a debt, so the rate holds in the long run.
//!
//! Times are counted from any moment, on the clock of the node that keeps the value.

use alloc::collections::BTreeMap;
use core::time::Duration;

use serde::{Deserialize, Serialize};

/// A bucket holds the tokens of so many seconds.
const BURST_S: f64 = 1.0;

/// For how long after its last report a node counts among those that share a rate.
const SHARE_LIFETIME: Duration = Duration::from_secs(2);

/// Tokens that accrue at a rate. The balance is negative while more was spent than has accrued.
#[derive(Clone, Copy, Debug)]
struct TokenBucket {
    per_second: f64,
    balance: f64,
    as_of: Duration,
}

impl TokenBucket {
    fn full(rate: u64, now: Duration) -> Self {
        let per_second = rate as f64;
        Self { per_second, balance: per_second * BURST_S, as_of: now }
    }

    fn capacity(&self) -> f64 {
        self.per_second * BURST_S
    }

    fn refill(&mut self, now: Duration) {
        let accrued = self.per_second * now.saturating_sub(self.as_of).as_secs_f64();
        self.balance = self.capacity().min(self.balance + accrued);
        self.as_of = self.as_of.max(now);
    }
}

/// A node's part of a [`SharedRate`].
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Allotment {
    /// Tokens that it may spend at once, or that it owes.
    balance: f64,
    /// Tokens that it gets each second.
    per_second: f64,
}

/// What one node may spend of a tenant's rate. It begins with all of it, so that no request waits for another node.
#[derive(Debug)]
pub struct Allowance {
    rate: u64,
    bucket: TokenBucket,
    allotted_at: Duration,
    unreported: u64,
}

impl Allowance {
    /// One of `rate` tokens a second for all nodes together.
    pub fn new(rate: u64, now: Duration) -> Self {
        Self { rate, bucket: TokenBucket::full(rate, now), allotted_at: now, unreported: 0 }
    }

    /// Tokens a second for all nodes together.
    pub fn rate(&self) -> u64 {
        self.rate
    }

    /// What was spent and has not been [settled](Self::settle).
    pub fn unreported(&self) -> u64 {
        self.unreported
    }

    /// Spends one token, unless none is left. A part of one is enough, since a node's part may never hold more.
    pub fn try_spend_one(&mut self, now: Duration) -> bool {
        self.advance(now);
        let has_some = self.bucket.balance > 0.0;
        if has_some {
            self.spend(now, 1);
        }
        has_some
    }

    /// Spends tokens whether or not they are there. Answers how long it takes until the debt is repaid.
    pub fn spend(&mut self, now: Duration, amount: u64) -> Duration {
        self.advance(now);
        self.bucket.balance -= amount as f64;
        self.unreported = self.unreported.saturating_add(amount);
        if self.bucket.balance >= 0.0 {
            return Duration::ZERO;
        }
        let seconds = -self.bucket.balance / self.bucket.per_second;
        Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
    }

    /// Whether the debt is more than a full bucket. Spenders that wait for each repayment stay below that, unless
    /// they are many.
    pub fn is_overdrawn(&mut self, now: Duration) -> bool {
        self.advance(now);
        self.bucket.balance < -self.bucket.capacity()
    }

    /// Takes the answer to a report of `reported` tokens. What was spent since the report is still owed.
    pub fn settle(&mut self, now: Duration, reported: u64, allotment: Allotment) {
        self.unreported = self.unreported.saturating_sub(reported);
        let balance = allotment.balance - self.unreported as f64;
        self.bucket = TokenBucket { per_second: allotment.per_second, balance, as_of: now };
        self.allotted_at = now;
    }

    fn advance(&mut self, now: Duration) {
        self.bucket.refill(now);
        let is_part = self.bucket.per_second < self.rate as f64;
        let is_outdated = now.saturating_sub(self.allotted_at) > SHARE_LIFETIME;
        // A small part from long ago would refuse a tenant that is far below its rate.
        if is_part && is_outdated && self.bucket.balance >= 0.0 {
            self.bucket = TokenBucket::full(self.rate, now);
        }
    }
}

/// A tenant's token bucket for the whole cluster. `N` names a node.
#[derive(Debug)]
pub struct SharedRate<N> {
    bucket: TokenBucket,
    /// The last report of each node that shares the rate.
    reports: BTreeMap<N, Report>,
}

#[derive(Debug)]
struct Report {
    at: Duration,
    spent: u64,
}

impl<N: Ord> SharedRate<N> {
    /// A full one of `rate` tokens a second.
    pub fn new(rate: u64, now: Duration) -> Self {
        Self { bucket: TokenBucket::full(rate, now), reports: BTreeMap::new() }
    }

    /// Charges what a node has spent, and answers its part.
    ///
    /// Half is divided equally, so that a node whose load grows has room. The other half follows what each node has
    /// spent. What a node leaves unused stays in the balance, and is divided again.
    pub fn report(&mut self, now: Duration, node: N, spent: u64) -> Allotment {
        self.advance(now);
        self.bucket.balance -= spent as f64;
        self.reports.insert(node, Report { at: now, spent });

        let equal = 1.0 / self.reports.len() as f64;
        let spent_by_all: f64 = self.reports.values().map(|report| report.spent as f64).sum();
        let by_load = if spent_by_all > 0.0 { spent as f64 / spent_by_all } else { equal };
        let part = (equal + by_load) / 2.0;
        Allotment { balance: part * self.bucket.balance, per_second: part * self.bucket.per_second }
    }

    /// Whether it is like a new one, and can be forgotten.
    pub fn is_at_rest(&mut self, now: Duration) -> bool {
        self.advance(now);
        self.reports.is_empty() && self.bucket.balance >= self.bucket.capacity()
    }

    fn advance(&mut self, now: Duration) {
        self.bucket.refill(now);
        self.reports.retain(|_, report| now.saturating_sub(report.at) <= SHARE_LIFETIME);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RATE: u64 = 100;
    const SECONDS: u64 = 60;
    const REPORT_INTERVAL_MS: u64 = 250;

    /// Each node gets a request after each so many milliseconds. Answers how many each lets in.
    fn admitted(periods_ms: &[u64]) -> Vec<u64> {
        let mut shared = SharedRate::new(RATE, Duration::ZERO);
        let mut nodes =
            Vec::from_iter(periods_ms.iter().map(|_| Allowance::new(RATE, Duration::ZERO)));
        let mut counts = vec![0; nodes.len()];
        for ms in 0..SECONDS * 1000 {
            let now = Duration::from_millis(ms);
            for (node, allowance) in nodes.iter_mut().enumerate() {
                if ms.is_multiple_of(periods_ms[node]) && allowance.try_spend_one(now) {
                    counts[node] += 1;
                }
                if (ms + 17 * node as u64).is_multiple_of(REPORT_INTERVAL_MS) {
                    let spent = allowance.unreported();
                    allowance.settle(now, spent, shared.report(now, node, spent));
                }
            }
        }
        counts
    }

    #[test]
    fn a_greedy_tenant_gets_its_rate_however_it_spreads_its_load() {
        let one_busy = [1, 500, 500, 500, 500, 500, 500, 500];
        for periods_ms in [&[1][..], &[1; 3], &[1; 20], &[1, 5, 40], &one_busy] {
            let total: u64 = admitted(periods_ms).iter().sum();
            let expected = RATE * (SECONDS - 1)..=RATE * (SECONDS + 2);
            assert!(expected.contains(&total), "{total} for {periods_ms:?}");
        }
    }

    #[test]
    fn a_tenant_below_its_rate_is_never_refused() {
        for periods_ms in [&[12][..], &[40; 3], &[15, 500, 500, 500, 500, 500]] {
            let asked = Vec::from_iter(periods_ms.iter().map(|period| SECONDS * 1000 / period));
            assert_eq!(admitted(periods_ms), asked);
        }
    }

    #[test]
    fn a_debt_is_repaid_at_the_rate() {
        let mut allowance = Allowance::new(RATE, Duration::ZERO);
        assert_eq!(allowance.spend(Duration::ZERO, RATE), Duration::ZERO);
        assert_eq!(allowance.spend(Duration::ZERO, 3 * RATE), Duration::from_secs(3));
        assert!(allowance.is_overdrawn(Duration::from_millis(1900)));
        assert!(!allowance.is_overdrawn(Duration::from_millis(2100)));
        assert!(!allowance.try_spend_one(Duration::from_millis(2900)));
        assert!(allowance.try_spend_one(Duration::from_millis(3100)));
    }

    #[test]
    fn a_debt_from_one_node_holds_at_another_and_is_not_forgotten() {
        let mut shared = SharedRate::new(RATE, Duration::ZERO);
        shared.report(Duration::ZERO, 1, 11 * RATE);
        let later = Duration::from_secs(5);
        assert!(!shared.is_at_rest(later));

        let mut second = Allowance::new(RATE, later);
        second.settle(later, 0, shared.report(later, 2, 0));
        assert!(!second.try_spend_one(Duration::from_secs(9)));
        assert!(second.try_spend_one(Duration::from_secs(11)));
        assert!(shared.is_at_rest(Duration::from_secs(12)));
    }
}
