//! Machines that drop off the network just after the operator has given a command.
//!
//! A command takes milliseconds, so faults at random times hardly ever meet one.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use onefold_hypervisor::{Machine, Order};
use rand::seq::IndexedRandom;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::command::note;

/// The outages of a run, which all its sites share.
#[derive(Clone, Default)]
pub(crate) struct Outages(Rc<RefCell<State>>);

#[derive(Default)]
struct State {
    is_on: bool,
    /// The machines of all sites that are in use.
    machines: Vec<Machine>,
    latest: Option<JoinHandle<()>>,
}

impl Outages {
    pub(crate) fn add(&self, machine: Machine) {
        self.0.borrow_mut().machines.push(machine);
    }

    pub(crate) fn remove(&self, machine: Machine) {
        self.0.borrow_mut().machines.retain(|other| *other != machine);
    }

    pub(crate) fn begin(&self) {
        self.0.borrow_mut().is_on = true;
    }

    /// Returns when the network is whole again, and says whether there was any outage.
    pub(crate) async fn end(&self) -> anyhow::Result<bool> {
        self.0.borrow_mut().is_on = false;
        let latest = self.0.borrow_mut().latest.take();
        let Some(outage) = latest else { return Ok(false) };
        outage.await?;
        Ok(true)
    }

    /// A command begins. Every second one gets an outage, unless another one lasts.
    pub(crate) fn on_command(&self) {
        let mut state = self.0.borrow_mut();
        let is_whole = state.latest.as_ref().is_none_or(JoinHandle::is_finished);
        if state.is_on
            && is_whole
            && rand::random()
            && let Some(&machine) = state.machines.choose(&mut rand::rng())
        {
            state.latest = Some(tokio::spawn(cut_off(machine, state.machines.clone())));
        }
    }
}

async fn cut_off(machine: Machine, mut others: Vec<Machine>) {
    others.retain(|other| *other != machine);
    if rand::random() {
        // The operator's own machine, so that answers get lost.
        others.push(Machine::default());
    }
    sleep(Duration::from_micros(rand::random_range(0..4000 << rand::random_range(0..9)))).await;
    let time = Duration::from_millis(rand::random_range(500..15_000));
    note(format_args!("machine {} is cut off from {others:?} for {time:?}", machine.0));
    let links =
        Vec::from_iter(others.iter().flat_map(|&other| [(machine, other), (other, machine)]));
    for &(from, to) in &links {
        Order::Cut(from, to).give();
    }
    sleep(time).await;
    for (from, to) in links {
        Order::Mend(from, to).give();
    }
}
