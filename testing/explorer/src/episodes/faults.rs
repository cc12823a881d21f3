//! Faults that destroy nothing, so that the cluster has to heal by itself and keep every write.

use std::time::Duration;

use onefold_hypervisor::{Machine, Order};
use rand::RngExt;
use rustix::process::Signal;

use crate::command::note;
use crate::run::Run;
use crate::site::Site;

const USUAL_SYNC_TIME: Duration = Duration::from_millis(1);

/// A fault of one machine that is in place.
pub(super) struct Fault {
    machine: Machine,
    kind: Kind,
}

#[derive(Debug)]
enum Kind {
    Crash,
    PowerLoss,
    Pause,
    /// These links are cut.
    Partition(Vec<(Machine, Machine)>),
    SlowDisk(Duration),
    FailedSync,
}

impl Fault {
    pub(super) async fn begin(run: &mut Run) -> anyhow::Result<Self> {
        let position = run.any_node();
        let machine = run.site.nodes[position].machine;
        let kind = match run.random.random_range(0..8) {
            0 => Kind::Crash,
            1 | 2 => Kind::PowerLoss,
            3 => Kind::Pause,
            4 | 5 => Kind::Partition(any_links(run, machine)),
            6 => Kind::SlowDisk(Duration::from_millis(10 << run.random.random_range(0..10))),
            _ => Kind::FailedSync,
        };
        note(format_args!("machine {}: {kind:?}", machine.0));
        let node = &mut run.site.nodes[position];
        match &kind {
            Kind::Crash => node.kill().await?,
            Kind::PowerLoss => node.lose_power().await?,
            Kind::Pause => node.signal(Signal::STOP)?,
            Kind::Partition(links) => {
                for &(from, to) in links {
                    Order::Cut(from, to).give();
                }
            }
            Kind::SlowDisk(time) => Order::SetSyncTime(machine, *time).give(),
            Kind::FailedSync => {
                run.harm.may_stop_nodes = true;
                Order::FailSync(machine, true).give();
            }
        }
        Ok(Self { machine, kind })
    }

    pub(super) async fn end(self, site: &mut Site) -> anyhow::Result<()> {
        note(format_args!("machine {}: the fault ends", self.machine.0));
        let position = site.nodes.iter().position(|node| node.machine == self.machine);
        match (self.kind, position) {
            (Kind::Crash | Kind::PowerLoss, Some(position))
                if !site.nodes[position].is_started() =>
            {
                site.start(position)?;
            }
            (Kind::Pause, Some(position)) => site.nodes[position].signal(Signal::CONT)?,
            (Kind::Partition(links), _) => {
                for (from, to) in links {
                    Order::Mend(from, to).give();
                }
            }
            (Kind::SlowDisk(_), _) => Order::SetSyncTime(self.machine, USUAL_SYNC_TIME).give(),
            (Kind::FailedSync, _) => Order::FailSync(self.machine, false).give(),
            _ => {}
        }
        Ok(())
    }
}

/// All links of a machine to the other nodes, or some of them in one direction.
fn any_links(run: &mut Run, machine: Machine) -> Vec<(Machine, Machine)> {
    let others = run.site.nodes.iter().map(|node| node.machine).filter(|other| *other != machine);
    let mut links: Vec<_> = others.flat_map(|other| [(machine, other), (other, machine)]).collect();
    if run.random.random() {
        links.retain(|_| run.random.random_ratio(1, 3));
    }
    links
}

/// Every second time, one fault comes and goes while the cluster works on what the operator has just asked for.
pub(super) async fn disturb(run: &mut Run) -> anyhow::Result<()> {
    if run.random.random() {
        run.pass_time(3).await;
        let fault = Fault::begin(run).await?;
        run.pass_time(30).await;
        fault.end(&mut run.site).await?;
    }
    Ok(())
}

pub(super) async fn calm() -> anyhow::Result<()> {
    tokio::time::sleep(Duration::from_mins(1)).await;
    Ok(())
}

pub(super) async fn storm(run: &mut Run) -> anyhow::Result<()> {
    let mut faults: Vec<Fault> = Vec::new();
    for _ in 0..run.random.random_range(4..16) {
        if run.random.random_range(0..3) < faults.len() {
            let ended = faults.swap_remove(run.random.random_range(..faults.len()));
            ended.end(&mut run.site).await?;
        } else {
            faults.push(Fault::begin(run).await?);
        }
        run.pass_time(30).await;
    }
    for fault in faults {
        fault.end(&mut run.site).await?;
    }
    Ok(())
}

/// The power may fail again while the nodes start.
pub(super) async fn blackout(run: &mut Run) -> anyhow::Result<()> {
    for _ in 0..run.random.random_range(1..4) {
        note("all machines lose power");
        for node in &run.site.nodes {
            Order::LosePower(node.machine).give();
        }
        for position in run.any_nodes(usize::MAX) {
            run.site.nodes[position].kill().await?;
            run.site.start(position)?;
        }
        run.pass_time(4).await;
    }
    Ok(())
}

pub(super) async fn wrong_clocks(run: &mut Run) -> anyhow::Result<()> {
    let count = run.any_node() + 1;
    let magnitude = 2 << run.random.random_range(0..19);
    let seconds = if run.random.random() { magnitude } else { -magnitude };
    let positions = run.any_nodes(count);
    let machines =
        Vec::from_iter(positions.iter().map(|&position| run.site.nodes[position].machine));
    note(format_args!("the clocks of {machines:?} are {seconds} s ahead"));
    for &machine in &machines {
        Order::SetClockError(machine, seconds).give();
    }
    disturb(run).await?;
    run.pass_time(60).await;
    note("the clocks are right again");
    for machine in machines {
        Order::SetClockError(machine, 0).give();
    }
    Ok(())
}
