//! `wasi:cli`, with the clocks and random bytes that it includes.

use onefold_pair::Fault;

use super::{Function, Returned, create};
use crate::abi::{Arguments, Value};
use crate::limits::ARGUMENT_BYTES_MAX;
use crate::wasi::clock::TICK_NS;
use crate::wasi::conditions::Condition;
use crate::wasi::resources::Resource;
use crate::wasi::system::{Interrupt, System};

const NS_PER_S: u64 = 1_000_000_000;

pub(super) fn find(interface: &str, name: &str) -> Option<Function> {
    let is_wall_clock = interface == "wall-clock";
    Some(match name {
        "get-arguments" => {
            |system, _| Ok(Value::list(system.outside.launch.arguments.iter().map(String::as_str)))
        }
        "get-environment" => |system, _| {
            let variables = system.outside.launch.environment.iter();
            Ok(Value::list(variables.map(|(name, value)| Value::list([name.as_str(), value]))))
        },
        "initial-cwd" => |_, _| Ok(Value::some("/")),
        "exit" => |_, arguments| Err(Interrupt::Exit(arguments[0].case()?.0 as u32)),
        "exit-with-code" => |_, arguments| Err(Interrupt::Exit(arguments[0].integer()? as u32)),
        "get-stdin" => |system, _| create(system, Resource::EmptyStream),
        "get-stdout" | "get-stderr" => |system, _| create(system, Resource::LogStream),
        "get-terminal-stdin" | "get-terminal-stdout" | "get-terminal-stderr" => {
            |_, _| Ok(Value::none())
        }

        "now" if is_wall_clock => |system, _| Ok(datetime(system.now_ns())),
        "resolution" if is_wall_clock => |_, _| Ok(datetime(TICK_NS)),
        "now" => |system, _| Ok(system.now_ns().into()),
        "resolution" => |_, _| Ok(TICK_NS.into()),
        "subscribe-instant" => |system, arguments| timer(system, arguments[0].integer()?),
        "subscribe-duration" => |system, arguments| {
            let due_ns = system.now_ns().saturating_add(arguments[0].integer()?);
            timer(system, due_ns)
        },

        "get-random-bytes" | "get-insecure-random-bytes" => random_bytes,
        "get-random-u64" | "get-insecure-random-u64" => |system, _| Ok(random_word(system).into()),
        "insecure-seed" => |system, _| Ok(Value::list([random_word(system), random_word(system)])),
        _ => return None,
    })
}

/// The record `datetime` of nanoseconds since the Unix epoch.
pub(super) fn datetime(time_ns: u64) -> Value {
    Value::list([time_ns / NS_PER_S, time_ns % NS_PER_S])
}

fn timer(system: &mut System, due_ns: u64) -> Returned {
    create(system, Resource::Pollable(Condition::Time(due_ns)))
}

fn random_word(system: &mut System) -> u64 {
    let mut bytes = [0; 8];
    system.fill_random(&mut bytes);
    u64::from_le_bytes(bytes)
}

fn random_bytes(system: &mut System, arguments: &Arguments) -> Returned {
    let length = arguments[0].integer()?;
    if length > ARGUMENT_BYTES_MAX as u64 {
        let most = ARGUMENT_BYTES_MAX >> 20;
        return Err(Fault::new(format_args!(
            "it asked for more than {most} MiB of random bytes at once"
        ))
        .into());
    }
    let mut bytes = vec![0; length as usize];
    system.fill_random(&mut bytes);
    Ok(Value::Bytes(bytes.into()))
}
