//! Does to the cluster what the plan says.

use std::time::Duration;

use anyhow::Context;
use futures::future::try_join_all;
use onefold_local::retry_for;
use onefold_local::{NODES_DEFAULT, NodeProcess};
use onefold_types::GroupId;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use crate::cluster::TIMEOUT;
use crate::excuses::Cause;
use crate::network::Flow;
use crate::plan::{Fault, Lane, Step, Victim};
use crate::roles::{self, View};
use crate::run::Run;
use crate::system::System;
use crate::workloads::neighbour;
use crate::{client_faults, clock_faults, disk_faults, node_faults};

/// How long the next fault of a process waits for nodes that are starting.
const READY_TIMEOUT: Duration = Duration::from_secs(15);
/// One of so many faults of processes does not wait, and hits nodes that are starting.
const IMPATIENT_FAULTS: u64 = 4;
/// How long each turn of a flapping link takes.
const FLAP_TURN: Duration = Duration::from_millis(250);
/// Longest delay of a slow link, in milliseconds.
const DELAY_MS_MAX: u64 = 400;

/// How long the view of a service has to stay the same before it is believed.
const VIEW_SETTLE: Duration = Duration::from_millis(700);
const VIEW_INTERVAL: Duration = Duration::from_millis(200);
/// How long a kill waits for a protected service in mode pair, unless that is all there is to judge.
const VIEW_TIMEOUT: Duration = Duration::from_secs(2);

/// The machines that a fault hits.
pub struct Hit {
    /// The victim, which is out for as long as the fault lasts.
    pub victim: u64,
    /// Who goes with it, if the fault takes two.
    partner: u64,
    /// As that of a [`Step`].
    pub detail: u64,
}

/// Does the faults of a run.
pub struct Injector<'a> {
    run: &'a Run,
    /// Held while the network is disturbed, or must not be.
    network: Mutex<()>,
    /// The same for the processes. It is taken first.
    processes: Mutex<()>,
}

/// While it exists, no fault of processes or of the network is in place.
pub struct Suspension<'a> {
    _processes: MutexGuard<'a, ()>,
    _network: MutexGuard<'a, ()>,
}

impl<'a> Injector<'a> {
    pub fn new(run: &'a Run) -> Self {
        Self { run, network: Mutex::default(), processes: Mutex::default() }
    }

    /// Waits until the faults that are in place have been mended, and holds up the next ones.
    pub async fn suspend(&self) -> Suspension<'_> {
        let _processes = self.processes.lock().await;
        Suspension { _processes, _network: self.network.lock().await }
    }

    /// Waits until both members of the service in mode pair have its state, if there is such a service.
    pub async fn protected_pair(&self, _: &Suspension<'_>) -> anyhow::Result<Option<View>> {
        let Some(pair) = self.run.pair() else { return Ok(None) };
        let view = timeout(TIMEOUT, self.wait_for_pair(pair)).await.ok().map(Some);
        view.with_context(|| format!("{pair} has no backup for {} s", TIMEOUT.as_secs()))
    }

    /// Does the steps of one lane between `began` and `ends`. Each step mends what it broke.
    pub async fn lane(
        &self,
        lane: Lane,
        plan: &[Step],
        began: Instant,
        ends: Instant,
    ) -> anyhow::Result<()> {
        for step in plan.iter().filter(|step| step.fault.lane() == lane) {
            sleep_until(began + step.after).await;
            // On a slow machine steps come late, and some not at all.
            if Instant::now() + step.lasts >= ends {
                continue;
            }
            if lane == Lane::Membership {
                self.resize(step).await;
                continue;
            }
            if lane == Lane::Disks {
                disk_faults::inject(self, &self.run.cluster, step).await?;
                continue;
            }
            // The time counts from when the fault is in place.
            let lasting = async |_: &Hit| sleep(step.lasts).await;
            self.inject(step.fault, step.victim, step.detail, ends, lasting).await?;
            if lane == Lane::Processes && !step.detail.is_multiple_of(IMPATIENT_FAULTS) {
                let members = self.run.cluster.members();
                let ready = || try_join_all(members.iter().map(|node| node.check("/readyz")));
                // They may be cut off.
                let _ = timeout_at(ends, retry_for(READY_TIMEOUT, ready)).await;
            }
        }
        Ok(())
    }

    /// Does a fault of processes, clocks, clients or the network, and mends it when `lasting` has ended. One that
    /// has to wait for its moment is left out at `ends`.
    pub async fn inject(
        &self,
        fault: Fault,
        victim: Victim,
        detail: u64,
        ends: Instant,
        lasting: impl AsyncFnOnce(&Hit),
    ) -> anyhow::Result<()> {
        let (machines, network) = (&self.run.cluster.machines, &self.run.cluster.network);
        if fault.lane() == Lane::Network {
            let _disturbed = self.network.lock().await;
            let hit = self.aim(fault, victim, detail).await;
            tokio::select! {
                biased;
                () = self.disturb_network(fault, &hit) => {}
                () = lasting(&hit) => {}
            }
            network.heal();
            return Ok(());
        }
        if fault.lane() == Lane::Clocks {
            let hit = self.aim(fault, victim, detail).await;
            let _wrong = self.run.cluster.excuses.begin(Cause::WrongClock);
            return clock_faults::set_wrong(machines, fault, &hit, lasting).await;
        }
        if fault.lane() == Lane::Clients {
            let hit = self.aim(fault, victim, detail).await;
            let links = &self.run.cluster.client_links;
            client_faults::inject(links, fault, hit.victim, hit.detail, lasting(&hit)).await;
            return Ok(());
        }
        if fault.lane() == Lane::Neighbours {
            let hit = self.aim(fault, victim, detail).await;
            return neighbour::flood(self.run, hit.victim, lasting(&hit)).await;
        }
        let _disturbed = self.processes.lock().await;
        if fault.is_of_machine() {
            let hit = self.aim(fault, victim, detail).await;
            return node_faults::inject(self.run, fault, &hit, lasting).await;
        }
        let mut protected = None;
        if let Some(pair) = self.run.pair()
            && matches!(
                fault,
                Fault::Kill | Fault::KillBoth | Fault::PowerCut | Fault::TornCut | Fault::SkipHour
            )
        {
            // Within a skipped hour the service would give up on members that are cut off.
            let spares = self.run.systems == [pair] || fault == Fault::SkipHour;
            let give_up = if spares { ends } else { Instant::now() + VIEW_TIMEOUT };
            let waiting = async {
                let quiet = self.network.lock().await;
                (self.wait_for_pair(pair).await, quiet)
            };
            protected = timeout_at(give_up, waiting).await.ok();
            if spares && protected.is_none() {
                return Ok(());
            }
        }
        if fault == Fault::SkipHour {
            if self.run.report.lock().count_fault(fault) > clock_faults::SKIPPED_HOURS_MAX {
                return Ok(());
            }
            let _skipped = self.run.cluster.excuses.begin(Cause::SkippedHour);
            return clock_faults::skip_hour(machines);
        }
        let hit = self.aim(fault, victim, detail).await;
        let down = match fault {
            _ if fault.restarts_all() => machines.in_use(),
            Fault::KillBoth => vec![hit.victim, hit.partner],
            _ => vec![hit.victim],
        };
        self.take_down(fault, &down, protected.as_ref().map(|(view, _)| view)).await?;
        // What follows may meet a network that fails.
        drop(protected);
        match fault {
            _ if fault.restarts_all() => {}
            Fault::KillBoth => {
                machines.start(&[hit.partner])?;
                lasting(&hit).await;
            }
            _ => lasting(&hit).await,
        }
        machines.signal(hit.victim, NodeProcess::resume);
        machines.start(&down)
    }

    /// Ends or pauses processes. `pair` is who certainly has the state of the service in that mode.
    pub async fn take_down(
        &self,
        fault: Fault,
        down: &[u64],
        pair: Option<&View>,
    ) -> anyhow::Result<()> {
        let cluster = &self.run.cluster;
        let began = cluster.now();
        match fault {
            Fault::Pause => {
                down.iter().for_each(|id| cluster.machines.signal(*id, NodeProcess::pause));
                return Ok(());
            }
            Fault::Stop | Fault::StopAll => {
                let timeout = self.run.stop_timeout();
                for id in cluster.machines.stop(down, timeout).await {
                    let what = format!("node {id} still ran {} s after SIGTERM", timeout.as_secs());
                    self.run.report.lock().add_stall(what);
                }
                return Ok(());
            }
            Fault::PowerCut | Fault::PowerCutAll => cluster.machines.cut_power(down).await?,
            Fault::TornCut | Fault::TornCutAll => {
                let torn = cluster.machines.cut_power_and_tear(down).await?;
                *self.run.report.lock().torn_sectors.get_or_insert_default() += torn;
            }
            _ => cluster.machines.kill(down).await,
        }
        if pair.is_none_or(|view| down.contains(&view.primary) && down.contains(&view.backup)) {
            self.run.pair_losses.lock().push(began..cluster.now());
        }
        Ok(())
    }

    /// Waits until both members of the service in mode pair have its state; the caller keeps the network
    /// undisturbed. What is known of them may be old, so it has to stay the same for a while.
    async fn wait_for_pair(&self, pair: System) -> View {
        let (mut before, mut since) = (None, Instant::now());
        loop {
            let now = roles::protected(&self.run.cluster, pair).await;
            match now {
                Some(view) if now == before && since.elapsed() >= VIEW_SETTLE => return view,
                _ if now == before => {}
                _ => (before, since) = (now, Instant::now()),
            }
            sleep(VIEW_INTERVAL).await;
        }
    }

    /// Finds whom a fault hits, and counts it.
    async fn aim(&self, fault: Fault, role: Victim, detail: u64) -> Hit {
        let hit = self.find(fault, role, detail).await;
        self.count(fault, role);
        hit
    }

    /// Notes in the report that a fault is done.
    pub fn count(&self, fault: Fault, role: Victim) {
        let mut report = self.run.report.lock();
        report.count_fault(fault);
        *report.hit.entry(role.to_string()).or_default() += 1;
    }

    /// Finds the machine that has a role, or any if none has.
    pub async fn find(&self, fault: Fault, role: Victim, detail: u64) -> Hit {
        let cluster = &self.run.cluster;
        let ids = cluster.machines.in_use();
        let (mut found, mut partner) = (None, None);
        match role {
            Victim::Node(id) => found = Some(id).filter(|id| ids.contains(id)),
            Victim::Leader => found = roles::leader(cluster, GroupId::KV).await,
            Victim::SystemLeader => found = roles::leader(cluster, GroupId::SYSTEM).await,
            Victim::FilesLeader => found = roles::leader(cluster, GroupId::NAMESPACE).await,
            Victim::KeyspaceLeader => found = roles::keyspace_leader(cluster).await,
            Victim::Primary | Victim::Backup => {
                let mut services = self.run.services();
                // Only that mode promises to go on after it.
                if fault == Fault::KillBoth && services.contains(&System::Durable) {
                    services = vec![System::Durable];
                }
                if let Some(info) = roles::service(cluster, pick(&services, detail >> 32)).await {
                    found = cluster.machine_of(info.primary);
                    partner = info.backup.and_then(|node| cluster.machine_of(node));
                }
                if role == Victim::Backup {
                    (found, partner) = (partner, found);
                }
            }
        }
        let victim = found.unwrap_or_else(|| pick(&ids, detail));
        let other = || ids.iter().copied().find(|id| *id != victim);
        Hit { victim, partner: partner.or_else(other).unwrap_or(victim), detail }
    }

    /// Disturbs the network for as long as it is polled.
    async fn disturb_network(&self, fault: Fault, hit: &Hit) {
        let (network, victim) = (&self.run.cluster.network, hit.victim);
        let all: Vec<u64> = self.run.cluster.nodes.iter().map(|node| node.id).collect();
        let others = || all.iter().copied().filter(|id| *id != victim);
        let separate = |side: &[u64], flow| {
            for &inside in side {
                for &outside in all.iter().filter(|id| !side.contains(id)) {
                    network.set(inside, outside, flow);
                    network.set(outside, inside, flow);
                }
            }
        };
        match fault {
            Fault::Partition => {
                // The victim, and with more than three nodes perhaps others: less than half of all.
                let minority = (self.run.cluster.members().len().saturating_sub(1) / 2).max(1);
                let size = 1 + usize::from(hit.detail as u8) % minority;
                let side: Vec<u64> = [victim].into_iter().chain(others()).take(size).collect();
                separate(&side, Flow::CLOSED);
            }
            Fault::OneWay if (hit.detail >> 16).is_multiple_of(2) => {
                others().for_each(|other| network.set(victim, other, Flow::CLOSED));
            }
            Fault::OneWay => others().for_each(|other| network.set(other, victim, Flow::CLOSED)),
            Fault::Firewall => others().for_each(|other| network.block(other, victim)),
            Fault::Flap => loop {
                separate(&[victim], Flow::CLOSED);
                sleep(FLAP_TURN).await;
                network.heal();
                sleep(FLAP_TURN).await;
            },
            Fault::Slow => {
                let delay = Duration::from_millis(1 + hit.detail % DELAY_MS_MAX);
                separate(&[victim], Flow { delay, ..Flow::default() });
            }
            Fault::Cut => network.cut(),
            _ => unreachable!("{fault} is not done to the network"),
        }
        std::future::pending().await
    }

    /// Adds or removes a node. The size stays within one of that at the beginning, and a cluster that
    /// survives the loss of a node goes on doing so.
    async fn resize(&self, step: &Step) {
        let cluster = &self.run.cluster;
        let ids = cluster.machines.in_use();
        let first = self.run.report.lock().nodes;
        let fewest = if first > NODES_DEFAULT { first - 1 } else { first };
        let done = if step.fault == Fault::Grow {
            let Some(&id) = cluster.empty_machines().first() else { return };
            self.grow(id).await
        } else if ids.len() > fewest {
            self.shrink(step.victim, step.detail).await
        } else {
            return;
        };
        if let Err(error) = done {
            self.run.report.lock().add_stall(format!("{} does not end: {error:#}", step.fault));
        }
    }

    /// Has a node join from an empty machine.
    pub async fn grow(&self, id: u64) -> anyhow::Result<()> {
        self.run.report.lock().count_fault(Fault::Grow);
        let added = self.run.cluster.add(id).await;
        added.map(|node| eprintln!("node {id} has joined, as number {node}"))
    }

    /// Removes a node from the cluster.
    pub async fn shrink(&self, victim: Victim, detail: u64) -> anyhow::Result<()> {
        let id = self.aim(Fault::Shrink, victim, detail).await.victim;
        self.run.cluster.remove(id).await.map(|()| eprintln!("node {id} has been removed"))
    }
}

pub fn pick<T: Copy>(among: &[T], detail: u64) -> T {
    among[detail as usize % among.len()]
}
