//! Programs in text form, and a host that writes down what they ask for.

#![allow(clippy::unwrap_used)]

mod code;
mod components;
mod counter;
mod determinism;
mod events;
mod faults;
mod fuzz;
mod host;
mod images;
mod languages;
mod refusals;
mod suspension;
mod wasi;

use onefold_pair::{Event, Fault, Number, Program};

use crate::trusted::memory::Memories;
use crate::{Engine, Limits};
pub(crate) use host::TestHost;

const COUNTER: &str = include_str!("counter.wat");
const ROBOT: &str = include_str!("robot.wat");

/// Faults come soon.
const LIMITS: Limits = Limits { memory_bytes: 64 << 20, fuel_per_event: 100_000_000 };

fn engine() -> Engine {
    Engine::new(LIMITS)
}

/// An engine whose images have to look at all of a program's memory.
fn untracked_engine() -> Engine {
    Engine::with(LIMITS, Memories::untracked()).unwrap()
}

type Running = Box<dyn Program + Send>;

/// A program that was started.
fn start(engine: &Engine, module: &str) -> (Running, TestHost) {
    let (mut program, mut host) =
        (engine.compile(module.as_bytes()).unwrap().program().unwrap(), TestHost::default());
    program.handle(Event::Start, &mut host).unwrap();
    (program, host)
}

/// Asks something, and says what was answered.
fn ask(program: &mut Running, host: &mut TestHost, message: &str) -> Result<String, Fault> {
    let request = Number(host.next());
    program.handle(Event::Request(request, message.as_bytes()), host)?;
    let (to, answer) = host.sent.pop().expect("it was answered");
    assert_eq!(to, request);
    Ok(answer)
}
