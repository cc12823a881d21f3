//! `poll_oneoff`: sleeping, and waiting for sockets.

use super::{Call, Errno, Failure, Returned, descriptor};
use crate::limits::HANDLES_MAX;
use crate::memory::Memory;
use crate::wasi::channels::{Channel, Peer};
use crate::wasi::conditions::Condition;
use crate::wasi::resources::Descriptor;
use crate::wasi::system::System;

const SUBSCRIPTION_BYTES: usize = 48;
const EVENT_BYTES: usize = 32;

/// Of `eventtype`.
const CLOCK: u8 = 0;
const READ: u8 = 1;
const WRITE: u8 = 2;

pub(super) fn poll(system: &mut System, call: &mut Call<'_>) -> Returned {
    let count = call.usize(2);
    if !(1..=2 * HANDLES_MAX).contains(&count) {
        return Err(Errno::INVAL.into());
    }
    let began_ns = system.handles.poll_began_ns.take().unwrap_or_else(|| system.now_ns());
    let mut awaited = Vec::new();
    let mut events = Vec::new();
    let subscriptions = call.at(0, count * SUBSCRIPTION_BYTES)?;
    for subscription in subscriptions.as_chunks_mut::<SUBSCRIPTION_BYTES>().0 {
        let mut event = [0; EVENT_BYTES];
        event[..8].copy_from_slice(&subscription[..8]);
        event[10] = subscription[8];
        match condition(system, Memory(subscription), began_ns) {
            Ok(condition) if !system.holds(condition) => {
                awaited.push(condition);
                continue;
            }
            Ok(Condition::Readable(peer)) => {
                let unread = system.outside.channels.get(peer).map_or(0, Channel::unread);
                event[16..24].copy_from_slice(&(unread as u64).to_le_bytes());
                // The flag `fd_readwrite_hangup`.
                event[24] = u8::from(unread == 0);
            }
            Ok(_) => {}
            Err(Failure::Errno(errno)) => event[8..10].copy_from_slice(&errno.0.to_le_bytes()),
            Err(interrupt) => return Err(interrupt),
        }
        events.push(event);
    }
    if events.is_empty() {
        system.handles.poll_began_ns = Some(began_ns);
        return Err(system.wait(awaited).into());
    }
    call.put(1, events.as_flattened())?;
    call.put_size(3, events.len())
}

fn condition(
    system: &mut System,
    mut subscription: Memory<'_>,
    began_ns: u64,
) -> Result<Condition, Failure> {
    let kind = subscription.0[8];
    if kind == CLOCK {
        let timeout_ns = subscription.load(24, 8)?;
        let is_absolute = subscription.load(40, 2)? & 1 == 1;
        return Ok(Condition::Time(if is_absolute {
            timeout_ns
        } else {
            began_ns.saturating_add(timeout_ns)
        }));
    }
    match (kind, descriptor(system, subscription.load(16, 4)? as u32)?) {
        (READ | WRITE, Descriptor::Listener { .. }) => Ok(Condition::Backlog),
        (READ, Descriptor::Connection { number, .. }) => {
            Ok(Condition::Readable(Peer::Client(*number)))
        }
        (WRITE, Descriptor::Connection { number, .. }) => {
            Ok(Condition::ConnectionWritable(*number))
        }
        (READ | WRITE, _) => Ok(Condition::Always),
        _ => Err(Errno::INVAL.into()),
    }
}
