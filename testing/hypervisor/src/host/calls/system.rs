//! What a guest asks about its machine: random numbers, the time of day, and its processors.

use rand::Rng;

use super::caller::{Answer, Caller, Step};

/// Every machine has two processors, whatever the real one has.
const PROCESSORS_MASK: u64 = 0b11;

/// Most random bytes that one call gives.
const RANDOM_BYTES_MAX: u64 = 1 << 20;

pub(super) fn getrandom(caller: &mut Caller<'_>) -> Answer {
    let [address, length, ..] = caller.call.arguments;
    fill_randomly(caller, address, length)
}

pub(super) fn fill_randomly(caller: &mut Caller<'_>, address: u64, length: u64) -> Answer {
    let mut bytes = vec![0; length.min(RANDOM_BYTES_MAX) as usize];
    caller.world.random.fill_bytes(&mut bytes);
    caller.guest().write(address, &bytes)?;
    Ok(Step::Return(bytes.len() as i64))
}

pub(super) fn gettimeofday(caller: &mut Caller<'_>) -> Answer {
    let time = caller.world.wall_clock(caller.machine);
    let address = caller.call.arguments[0];
    if address != 0 {
        caller.guest().write_words(address, [time.as_secs(), time.subsec_micros().into()])?;
    }
    Ok(Step::Return(0))
}

pub(super) fn time(caller: &mut Caller<'_>) -> Answer {
    let seconds = caller.world.wall_clock(caller.machine).as_secs();
    let address = caller.call.arguments[0];
    if address != 0 {
        caller.guest().write_words(address, [seconds])?;
    }
    Ok(Step::Return(seconds as i64))
}

pub(super) fn sched_getaffinity(caller: &mut Caller<'_>) -> Answer {
    caller.guest().write_words(caller.call.arguments[2], [PROCESSORS_MASK])?;
    Ok(Step::Return(size_of::<u64>() as i64))
}
