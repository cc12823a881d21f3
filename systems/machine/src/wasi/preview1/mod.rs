//! WASI preview 1 for modules with a `main`.
//!
//! Preview 1 cannot bind a socket, so descriptor 3 listens from the start. Descriptor 4 is the directory `/`.

mod call;
mod files;
mod poll;
mod streams;

use onefold_pair::Fault;
use wasm_encoder::{FuncType, ValType};

pub(crate) use self::call::Call;
use super::Binding;
use super::channels::Peer;
use super::clock::TICK_NS;
use super::resources::Descriptor;
use super::system::{Interrupt, System};

/// The name from which modules import it.
pub(crate) const MODULE: &str = "wasi_snapshot_preview1";

/// An error number of the specification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Errno(pub(crate) u16);

impl Errno {
    const AGAIN: Self = Self(6);
    const BADF: Self = Self(8);
    const CONNRESET: Self = Self(15);
    const INVAL: Self = Self(28);
    const MFILE: Self = Self(33);
    const NOSYS: Self = Self(52);
    const NOTCONN: Self = Self(53);
    const NOTSOCK: Self = Self(57);
    const PIPE: Self = Self(64);
}

/// Why a call has not succeeded.
pub(crate) enum Failure {
    Errno(Errno),
    Interrupt(Interrupt),
}

impl From<Errno> for Failure {
    fn from(errno: Errno) -> Self {
        Self::Errno(errno)
    }
}

impl From<Interrupt> for Failure {
    fn from(interrupt: Interrupt) -> Self {
        Self::Interrupt(interrupt)
    }
}

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Self {
        Self::Interrupt(fault.into())
    }
}

type Returned = Result<(), Failure>;
pub(crate) type Function = fn(&mut System, &mut Call<'_>) -> Returned;

/// The calls that block, and those that a program may make in a long loop, so that others get their turn.
const SUSPENDING: [&str; 9] = [
    "fd_pread",
    "fd_pwrite",
    "fd_read",
    "fd_write",
    "poll_oneoff",
    "sched_yield",
    "sock_accept",
    "sock_recv",
    "sock_send",
];

/// A function by its name, and its type.
pub(crate) fn find(name: &str) -> Option<(Binding<Function>, FuncType)> {
    // A letter for each parameter: `i` has 32 bits, and `l` 64.
    let (parameters, function): (&str, Function) = match name {
        "args_get" => ("ii", |system, call| put_strings(call, &system.outside.launch.arguments)),
        "args_sizes_get" => {
            ("ii", |system, call| put_sizes(call, &system.outside.launch.arguments))
        }
        "environ_get" => ("ii", |system, call| put_strings(call, &environment(system))),
        "environ_sizes_get" => ("ii", |system, call| put_sizes(call, &environment(system))),
        "clock_res_get" => ("ii", |_, call| put_time(call, 1, TICK_NS)),
        "clock_time_get" => ("ili", |system, call| put_time(call, 2, system.now_ns())),
        "random_get" => ("ii", |system, call| {
            system.fill_random(call.at(0, call.usize(1))?);
            Ok(())
        }),
        "proc_exit" => ("i", |_, call| Err(Interrupt::Exit(call.u32(0)).into())),
        "proc_raise" => ("i", |_, _| Err(Errno::NOSYS.into())),
        "sched_yield" => ("", |_, _| Ok(())),
        "poll_oneoff" => ("iiii", poll::poll),
        "fd_close" => ("i", |system, call| close_descriptor(system, call.u32(0))),
        "fd_renumber" => ("ii", streams::renumber),
        "fd_prestat_get" => ("ii", streams::prestat),
        "fd_fdstat_get" => ("ii", streams::fdstat),
        "fd_fdstat_set_flags" => ("ii", streams::set_flags),
        "fd_filestat_get" => ("ii", streams::filestat),
        "fd_read" => ("iiii", streams::read),
        "fd_write" => ("iiii", streams::write),
        "sock_accept" => ("iii", streams::accept),
        "sock_recv" => ("iiiiii", streams::receive),
        "sock_send" => ("iiiii", streams::send),
        "sock_shutdown" => ("ii", streams::shutdown),
        _ => files::find(name)?,
    };
    let parameters =
        parameters.chars().map(|letter| if letter == 'l' { ValType::I64 } else { ValType::I32 });
    let errno = (name != "proc_exit").then_some(ValType::I32);
    Some((
        Binding { function, may_suspend: SUSPENDING.contains(&name) },
        FuncType::new(parameters, errno),
    ))
}

/// Opens the descriptors with which a program begins.
pub(crate) fn preopen(system: &mut System) {
    let listener = Descriptor::Listener { is_blocking: true };
    let root = Descriptor::File(files::root(system));
    for descriptor in [Descriptor::Empty, Descriptor::Log, Descriptor::Log, listener, root] {
        open_descriptor(system, descriptor);
    }
}

fn descriptor(system: &mut System, number: u32) -> Result<&mut Descriptor, Errno> {
    system.handles.descriptors.get_mut(&number).ok_or(Errno::BADF)
}

/// Takes the lowest free number, as POSIX does. The caller has checked that there are fewer than `HANDLES_MAX`.
fn open_descriptor(system: &mut System, descriptor: Descriptor) -> u32 {
    let handles = &mut system.handles;
    // Without a gap, the numbers in use are those below their count.
    let number = handles.closed_descriptors.pop_first().unwrap_or(handles.descriptors.len() as u32);
    handles.descriptors.insert(number, descriptor);
    number
}

fn close_descriptor(system: &mut System, number: u32) -> Returned {
    match system.handles.descriptors.remove(&number).ok_or(Errno::BADF)? {
        Descriptor::Connection { number, .. } => system.close(Peer::Client(number)),
        Descriptor::File(file) => files::close(system, file),
        Descriptor::Empty | Descriptor::Log | Descriptor::Listener { .. } => {}
    }
    system.handles.closed_descriptors.insert(number);
    Ok(())
}

/// There are the real-time and the monotonic clock. Processor time would differ between replicas.
fn put_time(call: &mut Call<'_>, argument: usize, time_ns: u64) -> Returned {
    if call.u32(0) > 1 {
        return Err(Errno::INVAL.into());
    }
    call.put(argument, &time_ns.to_le_bytes())
}

fn environment(system: &System) -> Vec<String> {
    system
        .outside
        .launch
        .environment
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .collect()
}

fn put_sizes(call: &mut Call<'_>, strings: &[String]) -> Returned {
    let bytes = strings.iter().map(|text| text.len() + 1).sum();
    call.bytes += bytes;
    call.put_size(0, strings.len())?;
    call.put_size(1, bytes)
}

fn put_strings(call: &mut Call<'_>, strings: &[String]) -> Returned {
    let mut addresses = Vec::new();
    let mut bytes = Vec::new();
    for text in strings {
        addresses.extend(call.u32(1).wrapping_add(bytes.len() as u32).to_le_bytes());
        bytes.extend(text.bytes());
        bytes.push(0);
    }
    call.put(0, &addresses)?;
    call.put(1, &bytes)
}
