//! Holding back a busy account for the clients of other nodes, with whom it shares logs and disks.
//!
//! Each node remembers how long the latest requests of its own clients took. A node with a busy account asks for
//! them, and moves windows of its own by them, as by the requests at its own ports.

use std::time::Duration;

use onefold_fair::{LatestSamples, Load, Sample};
use onefold_types::NodeId;
use serde::{Deserialize, Serialize};

use super::{Admission, Observed, PoolKind, Tenant, Work};
use crate::acl::Account;

/// The pause between a busy node's rounds of questions. No older request is told, so none counts twice.
pub const NEIGHBOUR_INTERVAL: Duration = Duration::from_millis(100);

/// Requests of accounts in one answer.
const REQUESTS_TOLD_MAX: usize = 8;

/// What a node tells another of the requests that have just ended at its ports.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct LatestRequests {
    etcd_write: Option<Duration>,
    of_accounts: Vec<AccountRequest>,
}

impl LatestRequests {
    /// Whether a client writes at that node's etcd port.
    pub fn has_etcd_write(&self) -> bool {
        self.etcd_write.is_some()
    }
}

#[derive(Debug, Serialize, Deserialize)]
struct AccountRequest {
    account: String,
    is_write: bool,
    duration: Duration,
    /// What the account had at work or waiting at that node.
    own: usize,
}

/// What a node keeps for its neighbours.
#[derive(Debug, Default)]
pub(super) struct Neighbours {
    pub(super) latest: LatestSamples<(Tenant, Work)>,
    pub(super) latest_coordination: LatestSamples<()>,
    rounds: usize,
}

impl Admission {
    /// Returns once an account has so many requests at work that a window could hold it back.
    pub(super) async fn until_busy(&self) {
        while self.most_at_work() < self.narrowest {
            self.became_busy.notified().await;
        }
    }

    pub(super) fn latest_requests(&self) -> LatestRequests {
        let now = self.started.elapsed();
        let throttle = self.throttle.lock();
        let mut etcd_writes =
            throttle.neighbours.latest_coordination.fresh(now, NEIGHBOUR_INTERVAL);
        let samples = throttle.neighbours.latest.fresh(now, NEIGHBOUR_INTERVAL);
        drop(throttle);

        let mut of_accounts = Vec::new();
        for ((tenant, work), Sample { duration, own }) in samples {
            let Tenant::Account(account) = tenant else { continue };
            let account = account.name().to_owned();
            let is_write = work == Work::Write;
            of_accounts.push(AccountRequest { account, is_write, duration, own });
        }
        of_accounts.truncate(REQUESTS_TOLD_MAX);
        let etcd_write = etcd_writes.pop().map(|((), sample)| sample.duration);
        LatestRequests { etcd_write, of_accounts }
    }

    /// Takes in one round of answers. Each window makes one step, by the requests in turns: it would swing from end
    /// to end if it made more before the first has had an effect.
    pub(super) fn observe_neighbours(&self, answers: &[(NodeId, LatestRequests)]) {
        let mut etcd_writes = Vec::new();
        let mut quieter = Vec::new();
        for (node, answer) in answers {
            etcd_writes.extend(answer.etcd_write.map(|duration| (*node, duration)));
            for request in &answer.of_accounts {
                quieter.extend(self.if_quieter(*node, request));
            }
        }
        let beside_etcd = Load { own: 0, busiest_other: self.most_at_work() };

        let now = self.started.elapsed();
        let mut throttle = self.throttle.lock();
        let round = throttle.neighbours.rounds.wrapping_add(1);
        throttle.neighbours.rounds = round;
        if let Some((node, duration)) = in_turn(etcd_writes, round) {
            throttle.windows.observe(now, Some(node), Observed::EtcdWrite, duration, beside_etcd);
        }
        if let Some((node, request, duration, load)) = in_turn(quieter, round) {
            throttle.windows.observe(now, Some(node), request, duration, load);
        }
        drop(throttle);
        self.apply_window();
    }

    /// The request with its load, if another account has at least twice as many at work here. So a client that
    /// uses several nodes is not held back for itself.
    fn if_quieter(
        &self,
        node: NodeId,
        request: &AccountRequest,
    ) -> Option<(NodeId, Observed, Duration, Load)> {
        let tenant = Tenant::Account(Account::named(&request.account).ok()?);
        let here = self.pool(PoolKind::Requests).shares.load(&tenant);
        let load = here.peak(Load { own: request.own.max(1), busiest_other: 0 });
        if load.own > load.busiest_other / 2 {
            return None;
        }
        let work = if request.is_write { Work::Write } else { Work::Read };
        Some((node, Observed::Account(tenant, work), request.duration, load))
    }
}

fn in_turn<T>(candidates: Vec<T>, round: usize) -> Option<T> {
    let place = round.checked_rem(candidates.len())?;
    candidates.into_iter().nth(place)
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::Arc;

    use futures::future::join_all;
    use futures::poll;

    use super::*;
    use crate::admission::{Connection, Ticket};
    use crate::config::Config;

    const USUAL: Duration = Duration::from_millis(10);

    /// Its narrowest window is 4.
    fn node() -> Arc<Admission> {
        let config = Config { processors: 1, ..Config::default() };
        Arc::new(Admission::new(&config.admission_limits()))
    }

    async fn at_work(admission: &Arc<Admission>, count: usize) -> Vec<Ticket> {
        let otto = Account::named("otto").unwrap();
        let connection = Arc::new(Connection::new(Arc::clone(admission)));
        let tickets = Vec::from_iter((0..count).map(|_| Ticket::new(Arc::clone(&connection), 0)));
        for entered in join_all(tickets.iter().map(|ticket| ticket.enter(Some(&otto)))).await {
            entered.unwrap();
        }
        tickets
    }

    fn get_of(account: &str, duration: Duration) -> (NodeId, LatestRequests) {
        let account = account.to_owned();
        let request = AccountRequest { account, is_write: false, duration, own: 1 };
        (NodeId(2), LatestRequests { etcd_write: None, of_accounts: vec![request] })
    }

    fn etcd_write(duration: Duration) -> (NodeId, LatestRequests) {
        (NodeId(2), LatestRequests { etcd_write: Some(duration), of_accounts: Vec::new() })
    }

    #[tokio::test]
    async fn strict_priorities_hold_accounts_back_for_quick_writes_too() {
        for (strict_priorities, width) in [(false, None), (true, Some(1))] {
            let config = Config { processors: 1, strict_priorities, ..Config::default() };
            let admission = Arc::new(Admission::new(&config.admission_limits()));
            admission.observe_neighbours(&[etcd_write(USUAL)]);
            let _busy = at_work(&admission, 16).await;
            for _ in 0..8 {
                admission.observe_neighbours(&[etcd_write(USUAL)]);
            }
            assert_eq!(admission.apply_window(), width);
        }
    }

    #[tokio::test]
    async fn a_node_asks_only_while_an_account_is_busy() {
        let admission = node();
        let _few = at_work(&admission, 3).await;
        let mut busy = pin!(admission.until_busy());
        assert!(poll!(busy.as_mut()).is_pending());
        let more = at_work(&admission, 2).await;
        assert!(poll!(busy).is_ready());
        drop(more);
        let busy_again = pin!(admission.until_busy());
        assert!(poll!(busy_again).is_pending());
    }

    #[tokio::test]
    async fn an_account_is_held_back_for_another_at_another_node_and_not_for_itself() {
        let admission = node();
        let _few = at_work(&admission, 4).await;
        admission.observe_neighbours(&[get_of("anna", USUAL)]);
        assert_eq!(admission.apply_window(), Some(4), "nothing was usual yet");
        for _ in 0..30 {
            admission.observe_neighbours(&[get_of("anna", USUAL)]);
        }
        let _many = at_work(&admission, 36).await;

        admission.observe_neighbours(&[get_of("otto", 100 * USUAL)]);
        assert_eq!(admission.apply_window(), None);
        admission.observe_neighbours(&[get_of("anna", 2 * USUAL), get_of("anna", 2 * USUAL)]);
        assert_eq!(admission.apply_window(), Some(20), "one step for a round");
    }

    #[tokio::test]
    async fn an_account_is_held_back_for_the_etcd_port_of_another_node() {
        let admission = node();
        admission.observe_neighbours(&[etcd_write(USUAL)]);
        let _many = at_work(&admission, 40).await;
        admission.observe_neighbours(&[etcd_write(2 * USUAL)]);
        assert_eq!(admission.apply_window(), None);
        admission.observe_neighbours(&[etcd_write(3 * USUAL)]);
        assert_eq!(admission.apply_window(), Some(20));
    }

    #[test]
    fn a_node_tells_the_latest_requests_at_both_of_its_ports() {
        let admission = node();
        let anna = Tenant::Account(Account::named("anna").unwrap());
        // On a busy machine they may be too old by the time that they are asked for.
        let mut answers = (0..1000).map(|_| {
            admission.observe_coordination(USUAL);
            admission.observe(anna.clone(), Work::Write, 2 * USUAL, Load::default());
            admission.latest_requests()
        });
        let told = answers.find(|told| told.etcd_write.is_some() && !told.of_accounts.is_empty());
        let told = told.unwrap();
        assert_eq!(told.etcd_write, Some(USUAL));
        let request = &told.of_accounts[0];
        assert_eq!(request.account, "anna");
        assert!(request.is_write);
        assert_eq!(request.duration, 2 * USUAL);
    }
}
