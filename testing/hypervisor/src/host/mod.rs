//! The hypervisor's side of a run.
//!
//! | file | job |
//! | --- | --- |
//! | `turns` | lets one thread run until its next call; follows births and deaths |
//! | `calls/` | what each trapped system call does |
//! | `world` | the state of the run |
//! | `scheduler` | which threads wait for what |
//! | `network`, `far_end`, `links`, `disk` | the virtual devices |
//! | `trace` | the record by which two runs are compared |
//! | `kernel/` | the interfaces of Linux |

mod calls;
mod disk;
mod far_end;
mod kernel;
mod links;
mod network;
mod scheduler;
mod trace;
mod turns;
mod world;

use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::process::Command;

use chacha20::ChaCha8Rng;
use rand::SeedableRng;
use rustix::process::{Resource, Rlimit, Signal};

use self::network::Network;
use self::scheduler::Scheduler;
use self::trace::Trace;
use self::turns::Turns;
use self::world::World;
use crate::order::ORDERS_VARIABLE;
use crate::simulation::{Outcome, Simulation, SimulationError};

pub(crate) fn run(simulation: &Simulation, guest: Command) -> Result<Outcome, SimulationError> {
    let mut turns = Turns::begin(create_world(simulation, guest)?, simulation)?;
    let ended = turns.until_first_process_ends();
    let Turns { mut world, calls, .. } = turns;
    while let Some(&left) = world.processes.keys().next() {
        world.signal(left, Signal::KILL)?;
    }
    Ok(Outcome { status: ended?, virtual_time: world.now, calls, trace: world.trace.hash })
}

fn create_world(simulation: &Simulation, mut guest: Command) -> Result<World, SimulationError> {
    // The hypervisor has a descriptor for each socket of all guests.
    let maximum = rustix::process::getrlimit(Resource::Nofile).maximum;
    rustix::process::setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;
    // It may read the memory of its descendants only.
    rustix::process::set_child_subreaper(Some(rustix::process::getpid()))?;

    let orders_path = simulation.folder.join("orders");
    let orders_inode = File::create(&orders_path)?.metadata()?.ino();
    guest.env(ORDERS_VARIABLE, orders_path).env("TMPDIR", &simulation.folder);
    let trap = kernel::start_trapped(guest, &calls::trapped_numbers());
    let mut random = ChaCha8Rng::seed_from_u64(simulation.seed);
    Ok(World {
        now: Default::default(),
        trap: trap.map_err(SimulationError::Unsupported)?,
        trace: Trace::new(simulation.trace_file.as_deref())?,
        scheduler: Scheduler::new()?,
        network: Network::new(ChaCha8Rng::from_rng(&mut random))?,
        random,
        disks: Default::default(),
        clock_errors: Default::default(),
        processes: Default::default(),
        threads: Default::default(),
        by_tid: Default::default(),
        ended_pids: Default::default(),
        orders_inode,
        written_file: None,
        status: None,
    })
}
