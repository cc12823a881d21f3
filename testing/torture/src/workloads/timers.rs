//! A service whose timers have to fire once each, and none early, while it is upgraded again and again.
//!
//! The service is `timers.wat`. It keeps counts that only rise, so a state that was lost in a failover or an
//! upgrade shows as a count that is lower than one which a client was told before it asked.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, ensure};
use async_trait::async_trait;
use bytes::{Buf, Bytes};
use hyper::{Method, Request};
use onefold_admin::{Mode, NewService, Protocol};
use onefold_checker::Guarantee;
use onefold_checker::history::Nanos;
use onefold_client::Client;
use onefold_local::retry_for;
use parking_lot::Mutex;
use rand::RngExt;
use tokio::time::{Instant, timeout};

use super::probe::at_each;
use super::{Caller, Callers, System, Workload};
use crate::cluster::{Node, TIMEOUT};
use crate::findings::Findings;
use crate::http::Connection;
use crate::run::{Round, Run};

const MODULE: &str = include_str!("timers.wat");
const FIRST_VERSION: &str = "(global $version i64 (i64.const 0))";

/// Which of a node's ten ports the service has.
const PORT: u16 = 8;
const CLIENTS: usize = 2;
/// Of so many requests, one removes a timer.
const REQUESTS_PER_REMOVAL: u32 = 5;
const REST_MAX: Duration = Duration::from_millis(300);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
const UPGRADE_REST_MAX: Duration = Duration::from_secs(5);
const UPGRADE_TIMEOUT: Duration = Duration::from_secs(15);

/// What the service says of itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Counts {
    set: u64,
    fired: u64,
    removed: u64,
    /// Events of timers that had fired, were removed or were never set.
    surplus: u64,
    early: u64,
    upgrades: u64,
    /// The highest version that has taken the state over.
    newest_version: u64,
}

impl Counts {
    /// The higher one of each count.
    fn max(self, other: Self) -> Self {
        Self {
            set: self.set.max(other.set),
            fired: self.fired.max(other.fired),
            removed: self.removed.max(other.removed),
            surplus: self.surplus.max(other.surplus),
            early: self.early.max(other.early),
            upgrades: self.upgrades.max(other.upgrades),
            newest_version: self.newest_version.max(other.newest_version),
        }
    }

    /// Judges an answer to a request that was sent when `known` was known.
    fn judge(self, known: Self, found: &mut Findings) {
        found.check(Guarantee::Durable, self.max(known) == self, || {
            format!("the service says {self:?}, after {known:?} was acknowledged")
        });
        found.check(Guarantee::ExecutedOnce, self.surplus == 0, || {
            format!("{} timers have fired again, or after their removal", self.surplus)
        });
        found.check(Guarantee::RealTime, self.early == 0, || {
            format!("{} timers have fired before they were due", self.early)
        });
    }

    fn waiting(self) -> u64 {
        self.set.saturating_sub(self.fired + self.removed)
    }
}

/// The service, as all its clients together know it.
#[derive(Default)]
struct Service {
    port: u16,
    /// The least that it may say from now on.
    known: Mutex<Counts>,
    found: Mutex<Findings>,
    last_version: AtomicU64,
}

impl Service {
    /// Asks once, and judges the answer.
    async fn ask(&self, node: &Node, method: Method) -> anyhow::Result<Counts> {
        let known = *self.known.lock();
        let request = Request::builder().method(method).uri("/");
        let endpoint = node.service(self.port);
        let mut connection = Connection::default();
        let answer = connection.send(&endpoint, request, Bytes::new(), ANSWER_TIMEOUT).await?;
        ensure!(answer.status().is_success(), "the service answers {}", answer.status());
        let mut body = answer.into_body();
        let mut next = || body.try_get_u64_le().context("the service's answer is too short");
        let counts = Counts {
            set: next()?,
            fired: next()?,
            removed: next()?,
            surplus: next()?,
            early: next()?,
            upgrades: next()?,
            newest_version: next()?,
        };
        counts.judge(known, &mut self.found.lock());
        self.learn(counts);
        Ok(counts)
    }

    /// Upgrades it to a version that it never had.
    async fn upgrade(&self, client: &Client) -> anyhow::Result<()> {
        let upgrades = self.known.lock().upgrades + 1;
        let version = self.last_version.fetch_add(1, Ordering::SeqCst) + 1;
        let name = System::Timers.to_string();
        let upgrading = client.upgrade_service(&name, module(version));
        timeout(UPGRADE_TIMEOUT, upgrading).await.context("no answer in time")??;
        self.learn(Counts { upgrades, newest_version: version, ..Counts::default() });
        Ok(())
    }

    fn learn(&self, counts: Counts) {
        let mut known = self.known.lock();
        *known = known.max(counts);
    }
}

fn module(version: u64) -> Bytes {
    MODULE.replace(FIRST_VERSION, &format!("(global $version i64 (i64.const {version}))")).into()
}

/// The service, with what one round hands to the next.
pub struct Timers {
    service: Arc<Service>,
    callers: Callers<()>,
    /// As they were at the end of the last round.
    before: Counts,
}

impl Timers {
    pub async fn prepare(run: &Run) -> anyhow::Result<Self> {
        let port = run.base_port + PORT;
        let new = NewService {
            name: System::Timers.to_string(),
            port,
            mode: Mode::Durable,
            protocol: Protocol::Http,
            memory_bytes_max: None,
            token: rand::random(),
        };
        let client = &run.cluster.client;
        let deploy = || async { Ok(client.deploy_service(new.clone(), module(0)).await?) };
        retry_for(TIMEOUT, deploy).await?;
        let service = Arc::new(Service { port, ..Service::default() });
        Ok(Self { service, callers: Callers::new(), before: Counts::default() })
    }

    /// Upgrades the service once more, and waits until no timer is left.
    async fn settle(&self, node: &Node) -> anyhow::Result<()> {
        let upgraded = retry_for(TIMEOUT, || self.service.upgrade(&node.client)).await;
        upgraded.context("it cannot be upgraded")?;
        let all_fired = || async {
            let counts = self.service.ask(node, Method::GET).await?;
            ensure!(counts.waiting() == 0, "{} timers do not fire", counts.waiting());
            Ok(())
        };
        retry_for(TIMEOUT, all_fired).await
    }
}

#[async_trait]
impl Workload for Timers {
    fn system(&self) -> System {
        System::Timers
    }

    fn start(&mut self, run: &Run, round: Round) {
        for _ in 0..CLIENTS {
            self.callers.spawn(run, round, |caller| set_timers(caller, self.service.clone()));
        }
        self.callers.spawn(run, round, |caller| upgrade(caller, self.service.clone()));
    }

    async fn probe(&self, nodes: &[Node], deadline: Instant) -> anyhow::Result<()> {
        let look = |node| async move { self.service.ask(node, Method::GET).await.map(drop) };
        at_each(nodes, deadline, look).await
    }

    async fn judge(&mut self, run: &Run, _: Round, _: &Range<Nanos>) -> anyhow::Result<()> {
        self.callers.finish().await;
        let settled = self.settle(&run.cluster.members()[0]).await;
        let mut found = std::mem::take(&mut *self.service.found.lock());
        if let Err(error) = settled {
            found.add(Guarantee::Live, || format!("long after all faults: {error:#}"));
        }
        let after = *self.service.known.lock();
        let before = std::mem::replace(&mut self.before, after);
        let mut report = run.report.lock();
        report.count(System::Timers, "fired", (after.fired - before.fired) as usize);
        report.count(System::Timers, "removed", (after.removed - before.removed) as usize);
        report.count(System::Timers, "upgrades", (after.upgrades - before.upgrades) as usize);
        report.add(System::Timers, found.into_violations());
        Ok(())
    }
}

async fn set_timers(mut caller: Caller, service: Arc<Service>) -> Vec<()> {
    while caller.rest(REST_MAX).await {
        let node = caller.any_node();
        let removes = caller.random.random_ratio(1, REQUESTS_PER_REMOVAL);
        let method = if removes { Method::DELETE } else { Method::POST };
        // A request without an answer promises nothing.
        let _ = service.ask(&caller.nodes[node], method).await;
    }
    Vec::new()
}

async fn upgrade(mut caller: Caller, service: Arc<Service>) -> Vec<()> {
    while caller.rest(UPGRADE_REST_MAX).await {
        let node = caller.any_node();
        // An upgrade that fails may have happened or not.
        let _ = service.upgrade(&caller.nodes[node].client).await;
    }
    Vec::new()
}

#[cfg(test)]
mod tests {
    use super::*;

    const KNOWN: Counts = Counts {
        set: 5,
        fired: 2,
        removed: 1,
        surplus: 0,
        early: 0,
        upgrades: 2,
        newest_version: 3,
    };

    fn found(answer: Counts) -> Vec<Guarantee> {
        let mut found = Findings::default();
        answer.judge(KNOWN, &mut found);
        found.into_violations().into_iter().map(|violation| violation.promise).collect()
    }

    #[test]
    fn a_timer_that_fires_again_or_early_is_found() {
        assert_eq!(found(Counts { fired: 4, ..KNOWN }), []);
        assert_eq!(found(Counts { surplus: 1, ..KNOWN }), [Guarantee::ExecutedOnce]);
        assert_eq!(found(Counts { early: 1, ..KNOWN }), [Guarantee::RealTime]);
    }

    #[test]
    fn a_state_or_an_upgrade_that_is_lost_is_found() {
        assert_eq!(found(Counts { set: 9, fired: 1, ..KNOWN }), [Guarantee::Durable]);
        assert_eq!(found(Counts { newest_version: 2, ..KNOWN }), [Guarantee::Durable]);
        assert_eq!(found(Counts { upgrades: 3, ..Counts::default() }), [Guarantee::Durable]);
    }
}
