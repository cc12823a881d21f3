//! The rounds of a run. They bound what has to be remembered, and tell of a violation soon after it.
//!
//! ```text
//!   load      ├──────────────────────────────────────────────────────────────────┤
//!   faults    ├── up to a minute ──┤        ├ outage ┤   ├ outage ┤   ├ trial ┤
//!   liveness                       ├ check ┤ ├ check ┤    ├ check ┤
//!   safety                                                                       ├ read back, judge ┤
//! ```

use std::time::Duration;

use anyhow::Context;
use futures::future::{join_all, try_join_all};
use onefold_checker::history::Nanos;
use tokio::time::{Instant, sleep_until};

use crate::cluster::{TIMEOUT, next_ended};
use crate::faults::{Hit, Injector};
use crate::plan::{self, Fault, Lane, Outage, Step, Victim};
use crate::report::PlannedRound;
use crate::resize::Resizer;
use crate::run::{Round, Run};
use crate::system::System;
use crate::workloads::{self, Workload, begin_segments, neighbour};
use crate::{disk_faults, liveness, releases, roles, trials};
use onefold_local::NODES_DEFAULT;
use onefold_local::retry_for;

/// Longest time of faults in a round.
const ROUND_MAX: Duration = Duration::from_secs(60);

impl Run {
    /// Runs until the time is over or something is found.
    ///
    /// # Errors
    /// When a fault cannot be done, another cluster answers, or something cannot be judged and nothing else was found.
    pub async fn torture(&self) -> anyhow::Result<()> {
        let machines = &self.cluster.machines;
        let own = retry_for(TIMEOUT, || self.cluster.id()).await?;
        let outcome = tokio::select! {
            biased;
            error = self.foreign.seen() => return Err(error),
            () = self.cluster.check_vacant_ports(own, &self.foreign) => unreachable!("it never ends"),
            outcome = self.rounds() => outcome,
            ended = next_ended(machines) => {
                self.report.lock().ended = ended;
                Ok(())
            }
        };
        let mut report = self.report.lock();
        let segments = machines.in_use().into_iter().map(|id| machines.log_segment(id));
        report.log_segments = segments.max().unwrap_or(0);
        report.releases = machines.release_changes();
        match outcome {
            Err(error) if !report.is_clean() => eprintln!("not all was judged: {error:#}"),
            outcome => outcome?,
        }
        Ok(())
    }

    async fn rounds(&self) -> anyhow::Result<()> {
        let mut workloads = Vec::new();
        for system in &self.systems {
            let prepared = workloads::prepare(*system, self).await;
            workloads.push(prepared.with_context(|| format!("{system} cannot be set up"))?);
        }
        if self.faults.contains(&Fault::GreedyNeighbour) {
            let prepared = neighbour::prepare(&self.cluster).await;
            prepared.context("the greedy neighbour cannot be set up")?;
        }
        self.wait_until_whole("before any fault").await;
        let mut older_level = None;
        if self.cluster.machines.older_program().is_some() {
            older_level = Some(releases::mix(self).await?);
        }
        let (mut left, mut resizer) = (self.total, Resizer::new(self));
        for number in 0_u64.. {
            if left.is_zero() && resizer.is_done() || !self.report.lock().is_clean() {
                break;
            }
            let seed = self.seed.wrapping_add(number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
            // Faults and load go on for as long as the cluster has not reached its last size.
            let time = if left.is_zero() { ROUND_MAX } else { left.min(ROUND_MAX) };
            left = left.saturating_sub(time);
            self.round(Round { number, seed }, time, &mut workloads, &mut resizer).await?;
            let report = self.report.lock();
            eprintln!("after {} s: {} violations", report.seconds, report.violations.len());
        }
        let has_disk_faults = self.faults.iter().any(|fault| fault.lane() == Lane::Disks);
        if has_disk_faults
            && self.report.lock().is_clean()
            && let Err(error) = disk_faults::until_repaired(&self.cluster).await
        {
            self.report.lock().add_stall(format!("the disks' faults are not repaired: {error:#}"));
        }
        if !self.sizes.is_empty() && self.report.lock().is_clean() {
            resizer.judge().await;
        }
        if let Some(level) = older_level {
            releases::judge(self, level).await?;
        }
        for workload in &mut workloads {
            if self.report.lock().is_clean() {
                let system = workload.system();
                let concluded = workload.conclude(self).await;
                concluded.with_context(|| format!("{system} cannot be judged"))?;
            }
        }
        for &fault in self.faults.iter().filter(|fault| fault.needs_own_cluster()) {
            let tried = trials::recovery::run(self, fault).await;
            tried.with_context(|| format!("{fault} cannot be judged"))?;
        }
        Ok(())
    }

    async fn round(
        &self,
        round: Round,
        time: Duration,
        workloads: &mut [Box<dyn Workload>],
        resizer: &mut Resizer<'_>,
    ) -> anyhow::Result<()> {
        let (steps, outages) = self.plan(round, time);
        if Fault::cut_power(&self.faults) {
            begin_segments(&self.cluster).await?;
        }
        self.pair_losses.lock().clear();
        workloads.iter_mut().for_each(|workload| workload.start(self, round));
        let began = self.cluster.now();
        let under_faults = began..began + time.as_nanos() as Nanos;
        let running: Vec<&dyn Workload> = workloads.iter().map(AsRef::as_ref).collect();
        let injector = Injector::new(self);
        self.endure(&injector, &steps, time, &running, resizer).await?;
        let mut when = "after all faults ended".to_owned();
        for outage in outages {
            if !self.wait_until_whole(&when).await {
                break;
            }
            self.outage(&injector, outage, &running).await?;
            when = format!("after {} of {} ended", outage.fault, outage.victim);
        }
        let is_trial = |fault: &&Fault| fault.lane() == Lane::Trials && !fault.needs_own_cluster();
        for &fault in self.faults.iter().filter(is_trial) {
            if !self.wait_until_whole(&when).await {
                break;
            }
            let tried = trials::run(self, &injector, fault, round).await;
            tried.with_context(|| format!("{fault} cannot be judged"))?;
            when = format!("after {fault} ended");
        }
        self.wait_until_whole(&when).await;
        let judging = workloads.iter_mut().map(async |workload| {
            let system = workload.system();
            let judged = workload.judge(self, round, &under_faults).await;
            judged.with_context(|| format!("{system} cannot be judged"))
        });
        join_all(judging).await.into_iter().collect()
    }

    /// Draws the faults of a round, and tells them.
    fn plan(&self, round: Round, time: Duration) -> (Vec<Step>, Vec<Outage>) {
        let ids = self.cluster.machines.in_use();
        let roles = self.systems.iter().flat_map(|system| system.roles().iter().copied());
        let mut victims: Vec<Victim> = roles.collect();
        // Every other fault is aimed at a role.
        let count = victims.len().max(ids.len());
        victims = victims.into_iter().cycle().take(count).collect();
        victims.extend(ids.iter().cycle().take(count).map(|id| Victim::Node(*id)));
        let steps = plan::draw(round.seed, &self.faults, &victims, time);
        let mut report = self.report.lock();
        let outages = match report.nodes >= NODES_DEFAULT {
            true => plan::draw_outages(round.seed, &self.faults, &victims, time),
            false => Vec::new(),
        };
        eprintln!("round {}:", round.number);
        steps.iter().for_each(|step| eprintln!("  {step}"));
        outages.iter().for_each(|it| eprintln!("      then  {} lasts, {}", it.fault, it.victim));
        let (round, planned) = (round.number, (steps.clone(), outages.clone()));
        report.plan.push(PlannedRound { round, steps, outages });
        report.seconds += time.as_secs();
        planned
    }

    /// Does the steps, and checks liveness when they have ended. A node may still be joining or leaving.
    async fn endure(
        &self,
        injector: &Injector<'_>,
        steps: &[Step],
        time: Duration,
        workloads: &[&dyn Workload],
        resizer: &mut Resizer<'_>,
    ) -> anyhow::Result<()> {
        let began = Instant::now();
        let lane = |lane| injector.lane(lane, steps, began, began + time);
        let faults = async {
            let lanes = [
                Lane::Processes,
                Lane::Network,
                Lane::Disks,
                Lane::Clocks,
                Lane::Clients,
                Lane::Neighbours,
            ];
            try_join_all(lanes.map(lane)).await?;
            sleep_until(began + time).await;
            liveness::check(self, workloads, &self.cluster.members(), "after all faults ended")
                .await;
            Ok(())
        };
        let resizing = async {
            let before = Duration::from_secs(self.report.lock().seconds) - time;
            resizer.round(injector, before, began, began + time).await;
            Ok(())
        };
        tokio::try_join!(faults, lane(Lane::Membership), resizing).map(drop)
    }

    /// Keeps one node out until every system answers at the others.
    async fn outage(
        &self,
        injector: &Injector<'_>,
        outage: Outage,
        workloads: &[&dyn Workload],
    ) -> anyhow::Result<()> {
        let Outage { fault, victim, detail } = outage;
        // A service in mode pair that may have lost both memories waits a minute for their nodes.
        let is_exempt = |system: System| fault == Fault::KillBoth && system.is_pair();
        let asked: Vec<_> =
            workloads.iter().copied().filter(|it| !is_exempt(it.system())).collect();
        let lasting = async |hit: &Hit| {
            let mut others = self.cluster.members();
            // A node that is flooded has to serve the other accounts as well.
            others.retain(|node| node.id != hit.victim || fault == Fault::GreedyNeighbour);
            let when = format!("during {fault} of {victim} (node {})", hit.victim);
            liveness::check(self, &asked, &others, &when).await;
        };
        injector.inject(fault, victim, detail, Instant::now() + TIMEOUT, lasting).await
    }

    /// Waits until all nodes are ready and all services have a backup, and says whether they came to
    /// that. Does not wait once something was found.
    pub async fn wait_until_whole(&self, when: &str) -> bool {
        if !self.report.lock().is_clean() {
            return false;
        }
        let whole = || async {
            let members = self.cluster.members();
            try_join_all(members.iter().map(|node| node.check("/readyz"))).await?;
            for system in self.services() {
                if roles::protected(&self.cluster, system).await.is_none() {
                    let info = roles::service(&self.cluster, system).await;
                    let info = info.with_context(|| format!("{system}: no node tells of it"))?;
                    let (state, problem) = (info.state.name(), info.problem.unwrap_or_default());
                    tokio::time::sleep(Duration::from_millis(200)).await;
                    anyhow::bail!("{system}: it is {state}, on node {} {problem}", info.primary);
                }
            }
            Ok(())
        };
        let Err(error) = retry_for(TIMEOUT, whole).await else { return true };
        let waited = TIMEOUT.as_secs();
        self.report.lock().add_stall(format!("not whole for {waited} s {when}: {error:#}"));
        false
    }
}
