//! Divides each rate between the nodes that serve its account.
//!
//! The account's name chooses one node, its *home*, which keeps the token bucket in memory. So the accounts are spread
//! over the cluster, and nothing is written to a disk.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use onefold_fair::{Allotment, SharedRate};
use onefold_s3::{RateUnit, Spending};
use onefold_transport::{Router, methods};
use onefold_types::{Feature, NodeId};
use onefold_worker::{Routine, Worker};
use parking_lot::Mutex;
use xxhash_rust::xxh64::xxh64;

use crate::Accounts;

/// The pause between two reports of a node on which accounts with rates are active.
const REPORT_INTERVAL: Duration = Duration::from_millis(250);
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// For how long a node that has not answered is no account's home.
const AVOIDED_FOR: Duration = Duration::from_secs(10);

/// The time between two looks for token buckets that can be forgotten.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

methods! {
    /// Tells the home of some accounts what the calling node has spent. Answers that node's part of each rate.
    682 ReportSpending "node.account_spending" Vec<Spending> => Vec<Allotment>, Peer on Cluster;
}

pub(crate) fn register(accounts: &Arc<Accounts>, router: &mut Router) {
    router.answer_node(ReportSpending, accounts, async |accounts, node, spendings| {
        Ok(accounts.divided.report(node, &spendings))
    });
}

/// The token buckets of the accounts whose home this node is.
pub(crate) struct DividedRates {
    started: Instant,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// By account, unit and rate: a rate that was changed begins anew, without a debt.
    rates: BTreeMap<(String, RateUnit, u64), SharedRate<NodeId>>,
    swept_at: Duration,
}

impl DividedRates {
    pub(crate) fn new() -> Self {
        Self { started: Instant::now(), state: Mutex::default() }
    }

    fn report(&self, node: NodeId, spendings: &[Spending]) -> Vec<Allotment> {
        let mut state = self.state.lock();
        let now = self.started.elapsed();
        if now >= state.swept_at + SWEEP_INTERVAL {
            state.rates.retain(|_, shared| !shared.is_at_rest(now));
            state.swept_at = now;
        }
        let mut allotments = Vec::new();
        for Spending { account, unit, rate, amount } in spendings {
            let entry = state.rates.entry((account.clone(), *unit, *rate));
            let shared = entry.or_insert_with(|| SharedRate::new(*rate, now));
            allotments.push(shared.report(now, node, *amount));
        }
        allotments
    }
}

struct Reporter<'a> {
    accounts: &'a Accounts,
    /// The homes that have not answered, and since when.
    avoided: BTreeMap<NodeId, Instant>,
    pause: Duration,
}

impl Routine for Reporter<'_> {
    /// Another node stands in for a home that does not answer.
    type Error = Infallible;

    async fn wait_for_work(&mut self) {
        tokio::time::sleep(self.pause).await;
        self.accounts.meters.until_used().await;
    }

    async fn work(&mut self) -> Result<(), Infallible> {
        self.avoided.retain(|_, since| since.elapsed() < AVOIDED_FOR);
        let mut reports = Vec::new();
        for (home, spendings) in self.accounts.spendings_by_home(&self.avoided) {
            reports.push(self.accounts.report_to(home, spendings));
        }
        for outcome in join_all(reports).await {
            if let Err(home) = outcome {
                self.avoided.insert(home, Instant::now());
            }
        }
        self.pause = REPORT_INTERVAL;
        Ok(())
    }
}

impl Accounts {
    /// Reports what this node spends of the accounts' rates, and takes its parts of them. Never ends.
    pub(crate) async fn share_rates(&self, worker: &Worker) {
        worker
            .run(Reporter { accounts: self, avoided: BTreeMap::new(), pause: Duration::ZERO })
            .await;
    }

    fn spendings_by_home(
        &self,
        avoided: &BTreeMap<NodeId, Instant>,
    ) -> BTreeMap<NodeId, Vec<Spending>> {
        let mut nodes = self.member.others();
        // A standby gets the limits of its primary whatever its own level is.
        let may_ask = self.member.level.has(Feature::AccountLimits);
        nodes.retain(|node| may_ask && !avoided.contains_key(node));
        nodes.push(self.member.id);
        let mut by_home = BTreeMap::<NodeId, Vec<Spending>>::new();
        for spending in self.meters.spendings() {
            let home = home_of(&spending.account, &nodes).expect("this node is among them");
            by_home.entry(home).or_default().push(spending);
        }
        by_home
    }

    /// Fails with a home that does not answer. What was spent is then reported to the next one.
    async fn report_to(&self, home: NodeId, spendings: Vec<Spending>) -> Result<(), NodeId> {
        let allotments = if home == self.member.id {
            self.divided.report(home, &spendings)
        } else {
            let answer = self.member.peers.ask::<ReportSpending>(home, &spendings, REPORT_TIMEOUT);
            answer.await.map_err(|_| home)?
        };
        for (spending, allotment) in spendings.iter().zip(allotments) {
            self.meters.settle(spending, allotment);
        }
        Ok(())
    }
}

/// Rendezvous hashing: a node that comes or goes changes only the homes that it gets or had.
fn home_of(account: &str, nodes: &[NodeId]) -> Option<NodeId> {
    nodes.iter().copied().max_by_key(|node| xxh64(account.as_bytes(), node.get()))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn accounts_are_spread_and_keep_their_homes_when_another_node_goes() {
        let mut homes = BTreeSet::new();
        for number in 0..100 {
            let account = format!("account-{number}");
            let home = home_of(&account, &[1, 2, 3].map(NodeId)).unwrap();
            if home != NodeId(3) {
                assert_eq!(home_of(&account, &[2, 1].map(NodeId)), Some(home));
            }
            homes.insert(home);
        }
        assert_eq!(homes.len(), 3);
    }
}
