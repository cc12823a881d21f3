//! A standby of one node that follows the cluster through its faults, and is itself killed in each round.
//!
//! It must never lose a step that it had, since the cluster deletes none during a round. When the faults
//! are over it has to catch up. At the end of the run the two sites exchange their parts and change back,
//! and then the cluster dies and the standby is promoted.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use async_trait::async_trait;
use onefold_admin::Mode;
use onefold_checker::Guarantee;
use onefold_checker::history::Nanos;
use onefold_local::retry_for;
use tokio::time::{Instant, timeout};

use super::sequence::{Held, Sequence};
use super::site::{Purpose, Site};
use super::{Caller, Callers, System, Workload};
use crate::cluster::{Node, TIMEOUT};
use crate::findings::Findings;
use crate::run::{Round, Run};

/// Of the bucket and the keyspace that are compared.
const NAME: &str = "mirrored";
const LOOK_REST_MAX: Duration = Duration::from_secs(2);
const LOOK_TIMEOUT: Duration = Duration::from_secs(5);
const KILL_DELAY_MAX: Duration = Duration::from_secs(40);

/// How many steps a site has to take to show that it takes writes.
const STEPS_SHOWN: u64 = 3;
/// The steps around the changes of sites lie beside those of all rounds.
const LAST_ROUND: u64 = u64::MAX;

/// The standby of a run.
pub struct Standby {
    site: Arc<Site>,
    node: Node,
    sequence: Sequence,
    /// They return what they found wrong.
    callers: Callers<String>,
}

impl Standby {
    pub async fn prepare(run: &Run) -> anyhow::Result<Self> {
        Sequence::prepare(&run.cluster, NAME).await?;
        let (site, node) = Site::start(run, Purpose::Standby).await?;
        let primary = &run.cluster.program;
        let from = format!("--from={}", primary.endpoints.join(","));
        let login = primary.login.as_ref().map(|path| format!("--from-login={}", path.display()));
        let mut words = vec!["standby", "follow", &from];
        words.extend(login.as_deref());
        retry_for(TIMEOUT, || site.program.run(&words)).await?;
        let sequence = Sequence::new(NAME, 0);
        Ok(Self { site: Arc::new(site), node, sequence, callers: Callers::new() })
    }

    /// Has the sites exchange their parts twice, and then promotes the standby, each under a client's writes.
    async fn change_sites(&mut self, run: &Run) -> anyhow::Result<()> {
        let cluster = &run.cluster;
        let first_site = cluster.members();
        let second_site = vec![self.node.clone()];
        self.sequence = Sequence::new(NAME, LAST_ROUND);

        self.begin_writing(run, &first_site).await?;
        let switched = self.site.program.run(&["standby", "switch"]).await;
        self.callers.finish().await;
        switched?;
        let acknowledged = self.sequence.acknowledged();
        self.check(&self.node, acknowledged).await.context("after the switch")?;
        continue_journals(run, &self.node).await.context("after the switch")?;
        run.report.lock().count(System::Standby, "switches", 1);

        self.begin_writing(run, &second_site).await.context("after the switch")?;
        let login = cluster.program.login.as_ref();
        let login = login.map(|path| format!("--login-back={}", path.display()));
        let mut words = vec!["standby", "switch"];
        words.extend(login.as_deref());
        // The cluster refuses until it has followed for a round.
        let switched = retry_for(TIMEOUT, || cluster.program.run(&words)).await;
        self.callers.finish().await;
        switched?;
        let acknowledged = self.sequence.acknowledged();
        self.check(&first_site[0], acknowledged).await.context("after the switch back")?;
        continue_journals(run, &first_site[0]).await.context("after the switch back")?;
        run.report.lock().count(System::Standby, "switches", 1);

        self.begin_writing(run, &first_site).await.context("after the switch back")?;
        // The next step may have been done before the switch, without an acknowledgement.
        let copied = retry_for(TIMEOUT, || self.steps_beyond(acknowledged + 1)).await?;
        cluster.machines.kill(&cluster.machines.in_use()).await;
        self.callers.finish().await;
        // It may be in the middle of a round, of which it has to keep all or nothing.
        self.site.restart().await?;
        retry_for(TIMEOUT, || self.node.check("/readyz")).await?;
        self.site.program.run(&["standby", "promote"]).await?;
        let held = self.check(&self.node, copied).await.context("after the promotion")?;
        for journal in run.journals.lock().iter().filter(|journal| journal.mode == Mode::Pair) {
            journal.excuse_before(cluster.now());
        }
        continue_journals(run, &self.node).await.context("after the promotion")?;
        run.report.lock().count(System::Standby, "promotions", 1);

        self.sequence.go_back_to(&held);
        self.begin_writing(run, &second_site).await.context("after the promotion")?;
        self.callers.finish().await;
        let acknowledged = self.sequence.acknowledged();
        self.check(&self.node, acknowledged).await.context("after the promotion").map(drop)
    }

    /// Starts a client at these nodes, and returns when they have taken some steps. The client goes on.
    async fn begin_writing(&mut self, run: &Run, nodes: &[Node]) -> anyhow::Result<()> {
        let wanted = self.sequence.acknowledged() + STEPS_SHOWN;
        let sequence = self.sequence.clone();
        let nodes = nodes.to_vec();
        let round = Round { number: LAST_ROUND, seed: run.seed };
        self.callers.spawn(run, round, |caller| async move {
            sequence.write(Caller { nodes, ..caller }).await;
            Vec::new()
        });
        let has_written = || async {
            ensure!(self.sequence.acknowledged() >= wanted, "the active site takes no writes");
            Ok(())
        };
        retry_for(TIMEOUT, has_written).await
    }

    /// How many steps the standby has at least, if it has more than these.
    async fn steps_beyond(&self, steps: u64) -> anyhow::Result<u64> {
        let keys = self.sequence.list(&self.node, NAME).await?.keys.len() as u64;
        ensure!(keys > steps, "the standby does not follow after the switch back");
        Ok(keys)
    }

    /// Fails unless the site of this node holds one moment, after so many steps or more.
    async fn check(&self, node: &Node, steps_min: u64) -> anyhow::Result<Held> {
        let held = retry_for(TIMEOUT, || self.sequence.list(node, NAME)).await?;
        held.check(steps_min)?;
        retry_for(TIMEOUT, || self.sequence.compare(node, NAME, &held.objects)).await?;
        Ok(held)
    }
}

#[async_trait]
impl Workload for Standby {
    fn system(&self) -> System {
        System::Standby
    }

    fn start(&mut self, run: &Run, round: Round) {
        self.sequence = Sequence::new(NAME, round.number);
        let sequence = self.sequence.clone();
        self.callers.spawn(run, round, |caller| async {
            sequence.write(caller).await;
            Vec::new()
        });
        let watcher = |caller| watch(caller, self.sequence.clone(), self.node.clone());
        self.callers.spawn(run, round, watcher);
        let site = self.site.clone();
        self.callers.spawn(run, round, |mut caller| async move {
            caller.rest(KILL_DELAY_MAX).await;
            site.restart().await.err().map(|error| format!("{error:#}")).into_iter().collect()
        });
    }

    /// How far it lags depends on the amount of data, so that has no bound. The judge waits for it.
    async fn probe(&self, _: &[Node], _: Instant) -> anyhow::Result<()> {
        Ok(())
    }

    async fn judge(&mut self, run: &Run, round: Round, _: &Range<Nanos>) -> anyhow::Result<()> {
        let mut found = Findings::default();
        for what in self.callers.finish().await {
            found.add(Guarantee::Durable, || what);
        }
        let former = round.number.checked_sub(1).map(|number| Sequence::new(NAME, number));
        let caught_up = || async {
            let held = self.sequence.list(&self.node, NAME).await?;
            held.check(self.sequence.acknowledged())?;
            self.sequence.compare(&self.node, NAME, &held.objects).await?;
            if let Some(former) = &former {
                let Held { objects, keys } = former.list(&self.node, NAME).await?;
                ensure!(objects.is_empty() && keys.is_empty(), "it keeps what was deleted");
            }
            Ok(held.objects.len())
        };
        match retry_for(TIMEOUT, caught_up).await.context("long after all faults") {
            Ok(count) => run.report.lock().count(System::Standby, "objects compared", count),
            Err(error) => found.add(Guarantee::Copied, || format!("{error:#}")),
        }
        run.report.lock().add(System::Standby, found.into_violations());
        self.sequence.remove(&run.cluster).await
    }

    async fn conclude(&mut self, run: &Run) -> anyhow::Result<()> {
        let mut found = Findings::default();
        if let Err(error) = self.change_sites(run).await {
            found.add(Guarantee::Copied, || format!("{error:#}"));
        }
        self.callers.finish().await;
        run.report.lock().add(System::Standby, found.into_violations());
        Ok(())
    }
}

/// Fails unless the WASI services at this node have all that they have answered, and take a further request.
async fn continue_journals(run: &Run, node: &Node) -> anyhow::Result<()> {
    let journals = run.journals.lock().clone();
    for journal in journals {
        retry_for(TIMEOUT, || journal.append_at(node))
            .await
            .context("the WASI service does not answer")?;
        journal.check_copy(node, run.cluster.now()).await?;
        run.report.lock().count(System::Standby, "services compared", 1);
    }
    Ok(())
}

/// Lists the standby again and again, and returns the objects that it had and then lacked. Keys are left
/// out: a keyspace that has compacted what the standby lacks is copied anew.
async fn watch(mut caller: Caller, sequence: Sequence, standby: Node) -> Vec<String> {
    let mut lost = Vec::new();
    let mut before = BTreeSet::new();
    while caller.rest(LOOK_REST_MAX).await {
        let Ok(Ok(held)) = timeout(LOOK_TIMEOUT, sequence.list(&standby, NAME)).await else {
            continue;
        };
        let now: BTreeSet<u64> = held.objects.into_iter().collect();
        lost.extend(before.difference(&now).map(|number| format!("it has lost object {number}")));
        before = now;
    }
    lost
}
