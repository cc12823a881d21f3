//! Work that a server does after it has answered, such as coding and packing.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use crate::servers::Contender;

/// How long one look at a cluster lasts.
const LOOK: Duration = Duration::from_secs(1);
/// A cluster rests if all its processes together take less CPU time during a look.
/// Three idle nodes of Onefold can take half of it on a busy machine.
const RESTING_CPU_MAX: Duration = Duration::from_millis(300);
/// The fewest looks, since nodes report the use of their disks with a delay.
const LOOKS_MIN: u32 = 3;
/// Longest wait. Onefold leaves an idle chunk open for two minutes before it codes it.
const WAIT_MAX: Duration = Duration::from_secs(600);
/// The cost of idling is measured by one look for every so many of the wait.
const LOOKS_PER_IDLE_LOOK: u32 = 2;

/// Waits until a cluster has no work left and rests. Answers the CPU time that it has taken until
/// then, without that of idling and of being asked.
///
/// # Errors
///
/// A process has ended, or the work does not end.
pub(crate) fn finish(contender: &Contender) -> Result<Duration> {
    let start = Instant::now();
    let mut used = Duration::ZERO;
    let mut looks = 0;
    loop {
        let look = Look::at(contender)?;
        used += look.cpu;
        looks += 1;
        if !look.has_work && look.cpu < RESTING_CPU_MAX && looks >= LOOKS_MIN {
            break;
        }
        ensure!(
            start.elapsed() < WAIT_MAX,
            "{} is still at work after {WAIT_MAX:?}",
            contender.name
        );
    }
    let idle_looks = u32::div_ceil(looks, LOOKS_PER_IDLE_LOOK);
    let mut idle = Duration::ZERO;
    for _ in 0..idle_looks {
        idle += Look::at(contender)?.cpu;
    }
    let deferred = used.saturating_sub(idle * looks / idle_looks);
    println!(
        "{} rests after {looks} s and {:.2} s more of CPU; it idles at {:.3} cores",
        contender.name,
        deferred.as_secs_f64(),
        idle.div_duration_f64(LOOK * idle_looks)
    );
    Ok(deferred)
}

struct Look {
    has_work: bool,
    cpu: Duration,
}

impl Look {
    fn at(contender: &Contender) -> Result<Self> {
        let before = contender.cpu_time()?;
        thread::sleep(LOOK);
        let has_work = contender.has_deferred_work()?;
        Ok(Self { has_work, cpu: contender.cpu_time()? - before })
    }
}
