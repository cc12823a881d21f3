//! Carries out the [`Order`]s that guests write.

use std::io;

use rustix::io::Errno;
use rustix::process::Signal;

use super::caller::{Answer, Caller, Step, errno_of};
use crate::host::world::World;
use crate::order::{Machine, Order};

pub(super) fn obey(caller: &mut Caller<'_>) -> Answer {
    let [_, address, length, ..] = caller.call.arguments;
    let bytes = caller.guest().read(address, length as usize)?;
    let order = postcard::from_bytes(&bytes).map_err(|_| Errno::INVAL)?;
    let world = &mut *caller.world;
    world.trace.note(world.now, format_args!("{order:?}"));
    match order {
        Order::StartOn(machine) => world.process(caller.process).machine_of_children = machine,
        Order::Cut(from, to) => world.network.links.cut((from, to)),
        Order::Mend(from, to) => world.network.links.mend((from, to)),
        Order::SetLatency(from, to, latency) => {
            world.network.links.set_latency((from, to), latency)
        }
        Order::LosePower(machine) => lose_power(world, machine).map_err(errno_of)?,
        Order::SetSyncTime(machine, time) => {
            world.disks.entry(machine).or_default().sync_time = time
        }
        Order::FailSync(machine, fails) => {
            world.disks.entry(machine).or_default().fails_next_sync = fails
        }
        Order::SetClockError(machine, seconds) => drop(world.clock_errors.insert(machine, seconds)),
    }
    Ok(Step::Return(length as i64))
}

fn lose_power(world: &mut World, machine: Machine) -> io::Result<()> {
    while let Some((&id, _)) =
        world.processes.iter().find(|(_, process)| process.machine == machine)
    {
        world.signal(id, Signal::KILL)?;
    }
    let disk = world.disks.entry(machine).or_default();
    disk.lose_power(world.now, &mut world.random)
}
