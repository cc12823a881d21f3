//! A ledger that runs as a service; its program, clients and judge are in `ledger/`.
//!
//! In mode pair a fault that takes both memories may take all since the last snapshot. What was asked
//! before the last such fault then counts as unanswered, and the times between them are judged each by
//! itself. What a snapshot holds has to stay.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use async_trait::async_trait;
use onefold_admin::{Mode, ServiceInfo};
use onefold_checker::Guarantee;
use onefold_checker::history::Nanos;
use onefold_local::retry_for;
use tokio::time::Instant;

use super::probe::at_each;
use super::{System, Workload};
use crate::cluster::{Node, TIMEOUT};
use crate::findings::Findings;
use crate::http::Endpoint;
use crate::ledger::{
    self, Clients, History, Seen, Standing, Transfer, judge, judge_between_losses,
};
use crate::report::Tally;
use crate::roles;
use crate::run::{Round, Run};

/// Clients of a service that is all there is to torture, and of one among other systems.
const CLIENTS_ALONE: u64 = 64;
const CLIENTS_AMONG_OTHERS: u64 = 4;

/// Which of a node's ten ports the services have; the first four are its own.
pub(super) const PAIR_PORT: u16 = 4;
const DURABLE_PORT: u16 = 5;

/// How much older than the time of a snapshot, which is when it was written, its state may be.
const SNAPSHOT_AGE_MAX: Duration = Duration::from_secs(30);

/// A ledger, with what one round hands to the next.
pub struct Ledger {
    system: System,
    port: u16,
    clients: Option<Clients>,
    /// Where it stood at a moment that no fault may undo.
    safe: Standing,
    /// The transfers that came after that, or may still come.
    open: Vec<Transfer>,
    /// The requests without an answer that are not known to have happened.
    unknown: BTreeSet<u64>,
    tally: Tally,
}

impl Ledger {
    pub async fn prepare(run: &Run, system: System, mode: Mode) -> anyhow::Result<Self> {
        let port = run.base_port + if mode == Mode::Pair { PAIR_PORT } else { DURABLE_PORT };
        let (new, module) = ledger::service(&system.to_string(), port, mode);
        // With its token, deploying again changes nothing.
        let deploy =
            || async { Ok(run.cluster.client.deploy_service(new.clone(), module.clone()).await?) };
        retry_for(TIMEOUT, deploy).await?;
        let clients = if run.systems.len() == 1 { CLIENTS_ALONE } else { CLIENTS_AMONG_OTHERS };
        Ok(Self {
            system,
            port,
            clients: None,
            safe: Standing::default(),
            open: Vec::new(),
            unknown: BTreeSet::new(),
            tally: Tally { mode, clients, ..Tally::default() },
        })
    }

    /// Moves `safe` behind the transfers that cannot be lost any more, and keeps the others for the next round.
    fn carry_over(&mut self, history: History, safe_before: Option<Nanos>) {
        let answered: BTreeMap<u64, Nanos> = history
            .transfers
            .iter()
            .filter_map(|it| Some((it.operation.id, it.answer?.0)))
            .collect();
        let is_safe =
            |id| safe_before.is_none_or(|time| answered.get(id).is_some_and(|it| *it < time));
        let count =
            history.listed.iter().rposition(|it| is_safe(&it.id)).map_or(0, |last| last + 1);
        let safe = &history.listed[..count];
        self.safe = safe.iter().fold(history.before, Standing::after);
        let safe: BTreeSet<u64> = safe.iter().map(|listed| listed.id).collect();
        self.open = history.transfers;
        self.open.retain(|transfer| !safe.contains(&transfer.operation.id));
    }
}

#[async_trait]
impl Workload for Ledger {
    fn system(&self) -> System {
        self.system
    }

    fn start(&mut self, run: &Run, round: Round) {
        let all: Arc<[Endpoint]> =
            run.cluster.nodes_for_clients.iter().map(|node| node.service(self.port)).collect();
        self.clients =
            Some(Clients::start(self.tally.clients, round.seed, run.cluster.epoch, &all));
    }

    async fn probe(&self, nodes: &[Node], deadline: Instant) -> anyhow::Result<()> {
        at_each(nodes, deadline, |node| async {
            ledger::read_balances(&node.service(self.port)).await.map(drop)
        })
        .await
    }

    async fn judge(
        &mut self,
        run: &Run,
        round: Round,
        under_faults: &Range<Nanos>,
    ) -> anyhow::Result<()> {
        let seen = self.clients.take().context("no round was started")?.stop(TIMEOUT).await;
        self.tally.count(&seen, under_faults);
        let Seen { mut transfers, mut looks, failures } = seen;
        let mut found = Findings::default();
        failures.into_iter().for_each(|what| found.add(Guarantee::RefusedRightly, || what));
        for transfer in transfers.iter().filter(|it| it.answer.is_none()) {
            self.unknown.insert(transfer.operation.id);
            found.check(Guarantee::Live, !transfer.has_key, || {
                format!("{:?} is not answered, however often it is repeated", transfer.operation)
            });
        }
        run.report.lock().add(self.system, found.into_violations());
        transfers.append(&mut self.open);

        let (mut violations, mut since) = (Vec::new(), 0);
        let is_pair = self.tally.mode == Mode::Pair;
        for loss in run.pair_losses.lock().iter().filter(|_| is_pair) {
            violations.extend(judge_between_losses(&transfers, &looks, &(since..loss.start)));
            since = loss.end;
            self.tally.losses_allowed += 1;
        }
        for transfer in transfers.iter_mut().filter(|transfer| transfer.called < since) {
            (transfer.answer, transfer.again) = (None, None);
        }
        looks.retain(|look| look.called >= since);

        let endpoint = run.cluster.members()[0].service(self.port);
        let page = ledger::read_back(&endpoint, self.safe.count, TIMEOUT).await?;
        let after = Standing { count: page.count, balances: page.balances };
        let history =
            History { before: self.safe, transfers, looks, listed: page.transfers, after };
        violations.extend(judge(&history));
        if !violations.is_empty() {
            let name = format!("ledger-{}-{}.txt", self.system, round.number);
            run.keep(&name, format!("{history:#?}").as_bytes())?;
        }
        let happened = history.listed.iter().filter(|listed| self.unknown.remove(&listed.id));
        self.tally.unknown_happened += happened.count() as u64;
        self.tally.listed = after.count;
        let info = roles::service(&run.cluster, self.system).await;
        self.tally.epochs = info.as_ref().map_or(self.tally.epochs, |info| info.epoch.0);
        let may_lose = is_pair && run.systems != [System::Pair];
        self.carry_over(history, may_lose.then(|| snapshot_time(run, info).unwrap_or(0)));

        let mut report = run.report.lock();
        report.add(self.system, violations);
        self.tally.hit = report.hit.clone();
        report.services.insert(self.system, self.tally.clone());
        report.ledger = (run.services().len() == 1).then(|| self.tally.clone());
        Ok(())
    }
}

/// A time of the run before which all that the service has answered is in a snapshot.
fn snapshot_time(run: &Run, info: Option<ServiceInfo>) -> Option<Nanos> {
    let written_ms = info?.running?.snapshot?.0;
    // That date includes the hours that the nodes have skipped.
    let now_ms = run.cluster.nodes[0].wall_clock().as_millisecond().unsigned_abs();
    let age = Duration::from_millis(now_ms.checked_sub(written_ms)?) + SNAPSHOT_AGE_MAX;
    run.cluster.now().checked_sub(age.as_nanos().try_into().ok()?)
}
