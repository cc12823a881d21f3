//! `wasi:io`: streams, and waiting for them.
//!
//! What is written leaves at the end of the step, so a flush has nothing to do.

use bytes::Bytes;
use onefold_pair::Fault;

use super::{Function, Returned, StreamError, create, filesystem, invalid_handle};
use crate::abi::{Arguments, Value};
use crate::limits::TRANSFER_BYTES_MAX;
use crate::wasi::channels::Received;
use crate::wasi::conditions::Condition;
use crate::wasi::resources::Resource;
use crate::wasi::system::{Interrupt, System};

pub(super) fn find(name: &str) -> Option<Function> {
    Some(match name.trim_start_matches("[method]") {
        "poll" => poll,
        "pollable.ready" => {
            |system, arguments| Ok(system.holds(condition(system, &arguments[0])?).into())
        }
        "pollable.block" => |system, arguments| blocking(system, arguments, |_, _| Ok(Value::Unit)),
        "error.to-debug-string" => describe_error,
        "input-stream.subscribe" | "output-stream.subscribe" => |system, arguments| {
            create(system, Resource::Pollable(condition(system, &arguments[0])?))
        },
        "input-stream.read" => read,
        "input-stream.blocking-read" => |system, arguments| blocking(system, arguments, read),
        "input-stream.skip" => skip,
        "input-stream.blocking-skip" => |system, arguments| blocking(system, arguments, skip),
        "output-stream.check-write" => |system, arguments| {
            let permit = permit(system, arguments[0].handle()?)?;
            result(system, permit.map(|bytes| bytes as u64))
        },
        "output-stream.flush" | "output-stream.blocking-flush" => |system, arguments| {
            let permit = permit(system, arguments[0].handle()?)?;
            result(system, permit.map(drop))
        },
        "output-stream.write" => write,
        "output-stream.blocking-write-and-flush" => {
            |system, arguments| blocking(system, arguments, write)
        }
        "output-stream.write-zeroes" => write_zeroes,
        "output-stream.blocking-write-zeroes-and-flush" => {
            |system, arguments| blocking(system, arguments, write_zeroes)
        }
        "output-stream.splice" => splice,
        "output-stream.blocking-splice" => |system, arguments| {
            system.require(condition(system, &arguments[1])?)?;
            blocking(system, arguments, splice)
        },
        _ => return None,
    })
}

/// When a pollable or stream is ready. One that was reclaimed always is.
fn condition(system: &System, handle: &Value) -> Result<Condition, Fault> {
    Ok(match system.handles.resources.get(&handle.handle()?) {
        Some(Resource::Pollable(condition)) => *condition,
        Some(Resource::InputStream(peer)) => Condition::Readable(*peer),
        Some(Resource::ConnectionStream(number)) => Condition::ConnectionWritable(*number),
        Some(Resource::BodyStream(body)) => Condition::BodyWritable(*body),
        _ => Condition::Always,
    })
}

/// Calls a method once its resource is ready.
fn blocking(system: &mut System, arguments: &Arguments, method: Function) -> Returned {
    system.require(condition(system, &arguments[0])?)?;
    method(system, arguments)
}

fn poll(system: &mut System, arguments: &Arguments) -> Returned {
    let mut conditions = Vec::new();
    let mut ready = Vec::new();
    for (pollable, index) in arguments[0].elements()?.iter().zip(0_u32..) {
        let condition = condition(system, pollable)?;
        conditions.push(condition);
        if system.holds(condition) {
            ready.push(index);
        }
    }
    if conditions.is_empty() {
        return Err(Fault::new("it polled an empty list, which would never return").into());
    }
    if ready.is_empty() { Err(system.wait(conditions)) } else { Ok(Value::list(ready)) }
}

fn describe_error(system: &mut System, arguments: &Arguments) -> Returned {
    let text = match resource!(system, arguments[0], error => error) {
        Resource::StreamError(error) => format!("{error:?}"),
        Resource::File(error) => format!("{error:?}"),
        _ => return Err(invalid_handle().into()),
    };
    Ok(text.as_str().into())
}

/// A `result<_, stream-error>`.
fn result(system: &mut System, result: Result<impl Into<Value>, StreamError>) -> Returned {
    Ok(match result {
        Ok(value) => Value::ok(value),
        Err(StreamError::Closed) => Value::error(Value::named("closed")),
        Err(StreamError::Failed(error)) => {
            Value::error(Value::named_with("last-operation-failed", system.insert(error)?))
        }
    })
}

fn take(
    system: &mut System,
    stream: u32,
    most: u64,
) -> Result<Result<Bytes, StreamError>, Interrupt> {
    let most = most.min(TRANSFER_BYTES_MAX as u64) as usize;
    let peer = match system.handles.resources.get(&stream) {
        Some(Resource::InputStream(peer)) => *peer,
        Some(Resource::EmptyStream) => return Ok(Err(StreamError::Closed)),
        Some(Resource::File(_)) => {
            let read = filesystem::read_stream(system, stream, most)?;
            system.step.work += read.as_ref().map_or(0, |bytes| bytes.len() as u64);
            return Ok(read);
        }
        _ => return Err(invalid_handle().into()),
    };
    Ok(match system.receive(peer, most)? {
        Received::Bytes(bytes) => Ok(bytes),
        Received::Nothing => Ok(Bytes::new()),
        Received::End => Err(StreamError::Closed),
        Received::Failed(error) => Err(StreamError::Failed(Resource::StreamError(error))),
    })
}

fn read(system: &mut System, arguments: &Arguments) -> Returned {
    let taken = take(system, arguments[0].handle()?, arguments[1].integer()?)?;
    result(system, taken)
}

fn skip(system: &mut System, arguments: &Arguments) -> Returned {
    let taken = take(system, arguments[0].handle()?, arguments[1].integer()?)?;
    result(system, taken.map(|bytes| bytes.len() as u64))
}

/// How many bytes a stream takes now.
fn permit(system: &System, stream: u32) -> Result<Result<usize, StreamError>, Fault> {
    let credit = match system.handles.resources.get(&stream) {
        Some(Resource::LogStream | Resource::File(_)) => Some(usize::MAX),
        Some(Resource::ConnectionStream(number)) => system.connection_credit(*number),
        Some(Resource::BodyStream(body)) => system.body_credit(*body),
        _ => return Err(invalid_handle()),
    };
    Ok(credit.map(|bytes| bytes.min(TRANSFER_BYTES_MAX)).ok_or(StreamError::Closed))
}

fn put(system: &mut System, stream: u32, bytes: &[u8]) -> Result<Result<(), StreamError>, Fault> {
    match permit(system, stream)? {
        Err(error) => return Ok(Err(error)),
        // A blocking write may exceed the permit, which keeps it from having to wait half-way.
        Ok(permit) if bytes.len() > TRANSFER_BYTES_MAX || (permit == 0 && !bytes.is_empty()) => {
            return Err(beyond_permit());
        }
        Ok(_) => {}
    }
    match system.handles.resources.get(&stream) {
        Some(Resource::ConnectionStream(number)) => system.send(*number, bytes),
        Some(Resource::BodyStream(body)) => system.write_body(*body, bytes)?,
        Some(Resource::File(_)) => return filesystem::write_stream(system, stream, bytes),
        _ => system.print(bytes),
    }
    Ok(Ok(()))
}

fn beyond_permit() -> Fault {
    Fault::new("it wrote more at once than `check-write` permits; write in pieces")
}

fn write(system: &mut System, arguments: &Arguments) -> Returned {
    let written = put(system, arguments[0].handle()?, arguments[1].bytes()?)?;
    result(system, written)
}

fn write_zeroes(system: &mut System, arguments: &Arguments) -> Returned {
    let length = arguments[1].integer()?;
    if length > TRANSFER_BYTES_MAX as u64 {
        return Err(beyond_permit().into());
    }
    system.step.work += length;
    let written = put(system, arguments[0].handle()?, &vec![0; length as usize])?;
    result(system, written)
}

fn splice(system: &mut System, arguments: &Arguments) -> Returned {
    let target = arguments[0].handle()?;
    let taken = match permit(system, target)? {
        Ok(permit) => {
            take(system, arguments[1].handle()?, arguments[2].integer()?.min(permit as u64))?
        }
        Err(error) => Err(error),
    };
    let spliced = match taken {
        Ok(bytes) => put(system, target, &bytes)?.map(|()| bytes.len() as u64),
        Err(error) => Err(error),
    };
    result(system, spliced)
}
