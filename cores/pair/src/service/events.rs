//! What each entry does to a service whose program is written for events.

use alloc::string::{String, ToString};

use bytes::Bytes;

use super::channels::{ChannelKind, Reply};
use super::entry::Cause;
use super::keyed::Known;
use super::program::{Event, Fault, Number, Program};
use super::turn::Turn;

/// Does what a cause asks for, with the program's help.
pub(super) fn handle(
    program: &mut dyn Program,
    turn: &mut Turn<'_>,
    cause: &Cause,
) -> Result<(), Fault> {
    match cause {
        Cause::Start => program.handle(Event::Start, turn),
        Cause::Open { id, kind } => {
            let number = turn.state.next_number();
            turn.state.channels.open(number, *id, *kind);
            match kind {
                ChannelKind::Stream => program.handle(Event::Opened(number), turn),
                ChannelKind::Requests | ChannelKind::Handler | ChannelKind::Command => Ok(()),
            }
        }
        Cause::Message { channel, received, key, bytes } => {
            let Some(taken) = take(turn, *channel, *received, bytes) else { return Ok(()) };
            match taken {
                Taken::Request(request) => ask(program, turn, request, key.as_ref(), bytes),
                Taken::Data => program.handle(Event::Data(*channel, bytes), turn),
            }
        }
        Cause::Close { channel } => match close(turn, *channel) {
            Some(number) => program.handle(Event::Closed(number), turn),
            None => Ok(()),
        },
        Cause::Timer { timer } if turn.state.timers.remove(*timer) => {
            program.handle(Event::Timer(*timer), turn)
        }
        Cause::Done { problem } => match turn.state.orders.waiting.pop_front() {
            Some(done) => program.handle(Event::Done(done.number, problem.as_deref()), turn),
            None => Ok(()),
        },
        Cause::Anew { seed } => {
            turn.state.restart_after_loss(*seed);
            Ok(())
        }
        Cause::Reseed { seed } => {
            turn.state.reseed(*seed);
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Does what is left of a cause when the program failed at it.
pub(super) fn skip(turn: &mut Turn<'_>, cause: &Cause, reason: String) {
    match cause {
        Cause::Open { id, kind } => {
            let number = turn.state.next_number();
            turn.state.channels.open(number, *id, *kind);
            fail(turn, number, reason);
        }
        Cause::Message { channel, received, bytes, .. } => {
            match take(turn, *channel, *received, bytes) {
                Some(Taken::Request(request)) => turn.reply(request, &Reply::Failed(reason)),
                Some(Taken::Data) => fail(turn, *channel, reason),
                None => {}
            }
        }
        Cause::Close { channel } => drop(close(turn, *channel)),
        // Only in logs of earlier releases, which did not try a timer again.
        Cause::Timer { timer } => drop(turn.state.timers.remove(*timer)),
        Cause::Done { .. } => drop(turn.state.orders.waiting.pop_front()),
        _ => {}
    }
}

/// The program knows less of a connection than its client does: it has to end.
fn fail(turn: &mut Turn<'_>, connection: Number, reason: String) {
    turn.reply(connection, &Reply::Failed(reason));
    turn.reply(connection, &Reply::End);
}

/// What a message is to the program.
enum Taken {
    Request(Number),
    Data,
}

/// Takes a client's message. Nothing comes of one without bytes, which only says what the front has, nor
/// of one on a connection that the service ended.
fn take(turn: &mut Turn<'_>, channel: Number, received: u64, bytes: &Bytes) -> Option<Taken> {
    let state = &mut *turn.state;
    state.channels.take(channel, received);
    let known = state.channels.get(channel)?;
    if bytes.is_empty() || known.is_ended {
        return None;
    }
    match known.kind {
        ChannelKind::Stream => Some(Taken::Data),
        ChannelKind::Handler | ChannelKind::Command => None,
        ChannelKind::Requests => {
            let request = state.next_number();
            state.channels.ask(channel, request);
            Some(Taken::Request(request))
        }
    }
}

/// Closes a channel, and says what that is to the program: a connection, or a request that nobody waits for.
/// One with a key is answered all the same, for whoever repeats it.
fn close(turn: &mut Turn<'_>, channel: Number) -> Option<Number> {
    let state = &mut *turn.state;
    let closed = state.channels.close(channel, state.age_ms)?;
    match closed.kind {
        ChannelKind::Stream => Some(channel),
        // Left from the process that the program replaced.
        ChannelKind::Handler | ChannelKind::Command => None,
        ChannelKind::Requests => {
            closed.request.filter(|request| !state.answers.leave(*request, state.age_ms))
        }
    }
}

fn ask(
    program: &mut dyn Program,
    turn: &mut Turn<'_>,
    request: Number,
    key: Option<&Bytes>,
    bytes: &[u8],
) -> Result<(), Fault> {
    let age_ms = turn.state.age_ms;
    match key.map_or(Known::No, |key| turn.state.answers.ask(key, request, age_ms)) {
        Known::No => {
            program.handle(Event::Request(request, bytes), turn)?;
            turn.state.answers.end_event(age_ms);
            Ok(())
        }
        Known::Open => Ok(()),
        Known::Answered(reply) => {
            turn.reply(request, &reply);
            Ok(())
        }
        Known::Refused(reason) => {
            turn.reply(request, &Reply::Failed(reason.to_string()));
            Ok(())
        }
    }
}
