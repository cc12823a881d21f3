//! A keyspace and its watches: the default one, or a further one. The clients are in `etcd/`; `onefold-checker` is the judge.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use async_trait::async_trait;
use futures::future::try_join_all;
use onefold_checker::history::{Action, History, Nanos, Operation, Outcome, Record};
use onefold_checker::{Guarantee, Violation, judge};
use onefold_local::retry_for;
use onefold_types::{GroupId, NodeId, Revision};
use tokio::time::{Instant, sleep, timeout};

use super::probe::at_each;
use super::{System, Workload, create_keyspace};
use crate::cluster::{Cluster, Node, TIMEOUT};
use crate::etcd::probe::{watch_nothing, write_nothing};
use crate::etcd::readback::{count, present, present_header, read_copy, read_history_within};
use crate::etcd::recorder::Recorder;
use crate::etcd::session::Address;
use crate::etcd::{Clients, Keys};
use crate::excuses::{Cause, Excuses};
use crate::findings::Findings;
use crate::report::{Report, longest_silence_ms};
use crate::roles;
use crate::run::{Round, Run};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

const NO_SPACE: &str = "database space exceeded";

/// Of an hour that is skipped, a leader counts 200 ms against leases, as of any stall. The shortest have two seconds.
const SKIPPED_HOUR_DRIFT_PPM: u64 = 125_000;

/// Which of a node's ten ports the further keyspace has.
const KEYSPACE_PORT: u16 = 6;

/// The store, with what one round hands to the next.
pub struct Store {
    system: System,
    /// None for the default keyspace.
    port: Option<u16>,
    /// The id that the keyspace has in its answers.
    cluster_id: u64,
    begin: Revision,
    base: Vec<Record>,
    /// Requests without an answer, which may still happen.
    open: Vec<Operation>,
    /// The nodes that have no replica when a round begins.
    without_replica: BTreeSet<NodeId>,
    clients: Option<Clients>,
}

impl Store {
    pub async fn prepare(run: &Run, system: System) -> anyhow::Result<Self> {
        let port = (system == System::Keyspace).then_some(run.base_port + KEYSPACE_PORT);
        if port.is_some() {
            create_keyspace(&run.cluster, &system.to_string(), port).await?;
        }
        let members = addresses(&run.cluster.members(), port);
        let begin = latest(&members).await?;
        let cluster_id = retry_for(TIMEOUT, || present_header(&members[0])).await?.cluster_id;
        let base = read_copy(&members[0], begin, TIMEOUT).await?.records;
        let without_replica = roles::without_replica(&run.cluster, system).await;
        Ok(Self {
            system,
            port,
            cluster_id,
            begin,
            base,
            open: Vec::new(),
            without_replica,
            clients: None,
        })
    }

    /// Lets the store come to rest, and reads back what it holds.
    async fn settle(&mut self, keys: &Keys, members: &[Address]) -> anyhow::Result<History> {
        let mut clients = self.clients.take().context("no round was started")?;
        clients.stop().await;
        wait_for_leases(keys, members).await?;
        let end = latest(members).await?;
        let recorder = clients.recorder.clone();
        clients.finish(end, TIMEOUT).await;
        let from = recorder.compacted().next();
        let readings = members
            .iter()
            .map(|address| read_history_within(address, &recorder, from, end, TIMEOUT));
        let readings = try_join_all(readings).await.context("history cannot be read back")?;
        let copies = members.iter().map(|address| read_copy(address, end, TIMEOUT));
        let copies = try_join_all(copies).await?;
        let (operations, watches, mut all) = recorder.take();
        all.extend(readings);
        Ok(History {
            begin: self.begin,
            base: std::mem::take(&mut self.base),
            compacted: self.begin,
            end,
            operations,
            watches,
            readings: all,
            copies,
            accounts: Some(keys.accounts()),
            registers: Some(keys.registers()),
            clock_drift_ppm: 0,
        })
    }
}

#[async_trait]
impl Workload for Store {
    fn system(&self) -> System {
        self.system
    }

    fn start(&mut self, run: &Run, round: Round) {
        let keys = Keys::of_round(round.number);
        let recorder =
            Recorder::new(run.cluster.epoch, self.begin, self.cluster_id, run.foreign.clone());
        let recorder = Arc::new(recorder);
        // Alone the clients keep all processors busy. More nodes leave less of them to each.
        let slowdown = if run.systems.len() == 1 { 1 } else { 2 * run.cluster.nodes.len() as u32 };
        let all = addresses(&run.cluster.nodes_for_clients, self.port).into();
        let clients = Clients::start(
            &keys,
            round.seed,
            recorder,
            all,
            &self.without_replica,
            self.begin,
            slowdown,
        );
        self.clients = Some(clients);
    }

    async fn probe(&self, nodes: &[Node], deadline: Instant) -> anyhow::Result<()> {
        at_each(nodes, deadline, |node| async {
            let address = address(node, self.port);
            write_nothing(&address, 1).await.context("a write")?;
            present(&address).await.context("a read")?;
            watch_nothing(&address).await.context("a watch")
        })
        .await
    }

    async fn judge(
        &mut self,
        run: &Run,
        round: Round,
        under_faults: &Range<Nanos>,
    ) -> anyhow::Result<()> {
        let members = addresses(&run.cluster.members(), self.port);
        let mut history = self.settle(&Keys::of_round(round.number), &members).await?;
        if !self.without_replica.is_empty() {
            let streams = history.watches.iter().flat_map(|watch| &watch.streams);
            let relayed = streams.filter(|stream| self.without_replica.contains(&stream.node));
            run.report.lock().count(
                self.system,
                "watches at nodes without a replica",
                relayed.count(),
            );
        }
        self.without_replica = roles::without_replica(&run.cluster, self.system).await;
        if run.cluster.excuses.cover(Cause::SkippedHour, under_faults) {
            history.clock_drift_ppm = SKIPPED_HOUR_DRIFT_PPM;
        }
        count_operations(&history.operations, under_faults, &mut run.report.lock());
        let refusals = judge_refusals(&history.operations, &run.cluster.excuses);
        run.report.lock().add(self.system, refusals);
        let carried_over = self.open.len();
        history.operations.append(&mut self.open);
        let judging = tokio::task::spawn_blocking(move || (judge(&history), history));
        let (verdict, history) = judging.await.context("the checker failed")?;
        let name = format!("history-{}-{}.json", self.system, round.number);
        let keep = || run.keep(&name, &serde_json::to_vec(&history)?);
        let verdict = match verdict {
            Ok(verdict) => verdict,
            Err(error) => return Err(anyhow::Error::new(error).context(keep()?)),
        };
        if !verdict.violations.is_empty() {
            keep()?;
        }
        let mut report = run.report.lock();
        report.looked.add(&verdict.looked);
        // Those of the round before were counted then.
        report.looked.unknown -= carried_over;
        if self.system == System::Keyspace {
            report.count(self.system, "operations", history.operations.len() - carried_over);
        }
        report.add(self.system, verdict.violations);
        (self.begin, self.base, self.open) = (history.end, verdict.state, verdict.open);
        Ok(())
    }
}

/// Writes until the log of every holder of the default keyspace has begun a new segment, with transactions that change nothing.
pub async fn begin_segments(cluster: &Cluster) -> anyhow::Result<()> {
    const WRITE_BYTES: usize = 1 << 20;
    let members = cluster.members();
    let newest = |id: u64| (id, cluster.machines.log_segment(id));
    let before: Vec<_> = members.iter().map(|node| newest(node.id)).collect();
    // The holders are asked for anew each time, since a replica may move meanwhile.
    let have_begun = || async {
        let holders = roles::replicas(cluster, GroupId::KV).await;
        let is_everyone = holders.iter().any(|(_, it)| it.members.voters.len() <= holders.len());
        is_everyone && holders.iter().all(|(id, _)| !before.contains(&newest(*id)))
    };
    let writing = async {
        while !have_begun().await {
            if write_nothing(&members[0].etcd, WRITE_BYTES).await.is_err() {
                sleep(POLL_INTERVAL).await;
            }
        }
    };
    timeout(2 * TIMEOUT, writing).await.context("the logs begin no new segment")
}

fn address(node: &Node, port: Option<u16>) -> Address {
    port.map_or_else(|| node.etcd.clone(), |port| node.keyspace(port))
}

fn addresses(nodes: &[Node], port: Option<u16>) -> Vec<Address> {
    nodes.iter().map(|node| address(node, port)).collect()
}

/// The present revision, once a majority answers every node.
async fn latest(members: &[Address]) -> anyhow::Result<Revision> {
    let asked = retry_for(TIMEOUT, || try_join_all(members.iter().map(present))).await;
    let revisions = asked.context("the store does not answer at every node")?;
    Ok(revisions.into_iter().max().unwrap_or_default())
}

/// Waits until all leases have ended, which nobody keeps alive any more. If they do not, the judge says so.
async fn wait_for_leases(keys: &Keys, members: &[Address]) -> anyhow::Result<()> {
    let give_up = Instant::now() + TIMEOUT;
    latest(members).await?;
    while Instant::now() < give_up {
        if count(&members[0], &keys.leased()).await.is_ok_and(|count| count == 0) {
            break;
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Finds the requests that lacked room although no disk was full.
fn judge_refusals(operations: &[Operation], excuses: &Excuses) -> Vec<Violation> {
    let mut found = Findings::default();
    for operation in operations {
        if matches!(&operation.outcome, Outcome::Unknown(said) if said.contains(NO_SPACE)) {
            let was_full = excuses.cover(Cause::FullDisk, &(operation.called..operation.returned));
            found.check(Guarantee::RefusedRightly, was_full, || {
                format!("no disk was full for {operation}")
            });
        }
    }
    found.into_violations()
}

fn count_operations(operations: &[Operation], under_faults: &Range<Nanos>, report: &mut Report) {
    for operation in operations {
        *report.operations.entry(kind(&operation.action)).or_default() += 1;
    }
    let needs_majority = |action: &Action| {
        !matches!(
            action,
            Action::Range { serializable: true, .. }
                | Action::Grant { .. }
                | Action::KeepAlive { .. }
        )
    };
    let answered =
        operations.iter().filter(|it| it.answered().is_some() && needs_majority(&it.action));
    let longest = longest_silence_ms(answered.map(|it| it.returned), under_faults);
    report.unavailable_ms_max = report.unavailable_ms_max.max(longest);
}

fn kind(action: &Action) -> &'static str {
    match action {
        Action::Range { at: Some(_), .. } => "ranges of the past",
        Action::Range { serializable: true, .. } => "serializable ranges",
        Action::Range { .. } => "linearizable ranges",
        Action::Put { .. } => "puts",
        Action::Delete { .. } => "deletions",
        Action::Txn { .. } => "transactions",
        Action::Compact { .. } => "compactions",
        Action::Grant { .. } => "grants",
        Action::Revoke { .. } => "revocations",
        Action::KeepAlive { .. } => "keep-alives",
    }
}
