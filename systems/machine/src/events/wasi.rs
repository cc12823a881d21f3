//! The part of WASI preview 1 that programs need which were written for no machine in particular: time,
//! random bytes, and text on standard output, which goes to the service's log. There are no files, no
//! arguments and no environment; every other call says so, as the specification has it.

use onefold_pair::Fault;
use wasmtime::{Caller, FuncType, Linker, Val, ValType};

use super::context::Data;
use super::imports::{CALL, copying, serve};
use crate::memory::Memory;

const MODULE: &str = "wasi_snapshot_preview1";

/// Error numbers of the specification.
const SUCCESS: i32 = 0;
const BADF: i32 = 8;
const INVAL: i32 = 28;
const NOSYS: i32 = 52;
const SPIPE: i32 = 70;

/// Calls that give the same answer always, with the kinds of their parameters (`l` has 64 bits). No folder is
/// open, and no file or socket.
const CONSTANT: [(&str, &str, i32); 29] = [
    ("fd_advise", "illi", BADF),
    ("fd_allocate", "ill", BADF),
    ("fd_datasync", "i", BADF),
    ("fd_fdstat_set_rights", "ill", BADF),
    ("fd_filestat_set_size", "il", BADF),
    ("fd_filestat_set_times", "illi", BADF),
    ("fd_pread", "iiili", BADF),
    ("fd_prestat_get", "ii", BADF),
    ("fd_prestat_dir_name", "iii", BADF),
    ("fd_pwrite", "iiili", BADF),
    ("fd_readdir", "iiili", BADF),
    ("fd_renumber", "ii", BADF),
    ("fd_sync", "i", BADF),
    ("path_create_directory", "iii", BADF),
    ("path_filestat_get", "iiiii", BADF),
    ("path_filestat_set_times", "iiiilli", BADF),
    ("path_link", "iiiiiii", BADF),
    ("path_open", "iiiiillii", BADF),
    ("path_readlink", "iiiiii", BADF),
    ("path_remove_directory", "iii", BADF),
    ("path_rename", "iiiiii", BADF),
    ("path_symlink", "iiiii", BADF),
    ("path_unlink_file", "iii", BADF),
    ("proc_raise", "i", NOSYS),
    ("sched_yield", "", SUCCESS),
    ("sock_accept", "iii", BADF),
    ("sock_recv", "iiiiii", BADF),
    ("sock_send", "iiiii", BADF),
    ("sock_shutdown", "ii", BADF),
];

type Call<'a> = Caller<'a, Data>;

pub(crate) fn define(linker: &mut Linker<Data>) -> wasmtime::Result<()> {
    for (name, parameters, answer) in CONSTANT {
        let kind = |it| if it == 'l' { ValType::I64 } else { ValType::I32 };
        let ty = FuncType::new(linker.engine(), parameters.chars().map(kind), [ValType::I32]);
        linker.func_new(MODULE, name, ty, move |mut call, _, results| {
            results[0] = Val::I32(answer);
            serve(&mut call, CALL, |_, _| Ok(()))
        })?;
    }
    define_process(linker)?;
    define_streams(linker)
}

fn define_process(linker: &mut Linker<Data>) -> wasmtime::Result<()> {
    for name in ["args_sizes_get", "environ_sizes_get"] {
        linker.func_wrap(MODULE, name, |mut call: Call<'_>, count: i32, bytes: i32| {
            serve(&mut call, CALL, |memory, _| {
                memory.at(count, 4)?.fill(0);
                memory.at(bytes, 4)?.fill(0);
                Ok(SUCCESS)
            })
        })?;
    }
    for name in ["args_get", "environ_get"] {
        linker.func_wrap(MODULE, name, |_: i32, _: i32| SUCCESS)?;
    }
    linker.func_wrap(MODULE, "clock_res_get", |mut call: Call<'_>, clock: i32, to: i32| {
        serve(&mut call, CALL, |memory, _| match clock {
            REALTIME | MONOTONIC => put(memory, to, NS_PER_MS),
            _ => Ok(INVAL),
        })
    })?;
    linker.func_wrap(
        MODULE,
        "clock_time_get",
        |mut call: Call<'_>, clock: i32, _: i64, to: i32| {
            serve(&mut call, CALL, |memory, context| match clock {
                REALTIME | MONOTONIC => {
                    put(memory, to, context.host.time_ms().saturating_mul(NS_PER_MS))
                }
                _ => Ok(INVAL),
            })
        },
    )?;
    linker.func_wrap(MODULE, "random_get", |mut call: Call<'_>, to: i32, length: i32| {
        serve(&mut call, copying(length), |memory, context| {
            context.host.random(memory.at(to, length)?);
            Ok(SUCCESS)
        })
    })?;
    linker.func_wrap(MODULE, "proc_exit", |code: i32| -> wasmtime::Result<()> {
        Err(Fault::new(format_args!("it ended itself with code {code}")).into())
    })?;
    linker.func_wrap(MODULE, "poll_oneoff", poll)?;
    Ok(())
}

/// Clocks that go on between events. Those of the processor's time do not exist.
const REALTIME: i32 = 0;
const MONOTONIC: i32 = 1;

const NS_PER_MS: u64 = 1_000_000;

/// Longer than this nobody waits who only gives others a chance to run.
const PAUSE_NS_MAX: u64 = NS_PER_MS;

/// `subscription` and `event` of the specification.
const SUBSCRIPTION_BYTES: usize = 48;
const EVENT_BYTES: usize = 32;

/// Most subscriptions of one call.
const SUBSCRIPTIONS_MAX: i32 = 1024;

/// Waits. Standard output can always take more; time does not go on during an event.
fn poll(mut call: Call<'_>, from: i32, to: i32, count: i32, found: i32) -> wasmtime::Result<i32> {
    if !(1..=SUBSCRIPTIONS_MAX).contains(&count) {
        return Ok(INVAL);
    }
    serve(&mut call, copying(count * SUBSCRIPTION_BYTES as i32), |memory, context| {
        let subscriptions = memory.at(from, count * SUBSCRIPTION_BYTES as i32)?.to_vec();
        let word = |it: &[u8], at: usize| {
            u64::from_le_bytes(it[at..at + 8].try_into().unwrap_or_default())
        };
        let now = context.host.time_ms().saturating_mul(NS_PER_MS);
        let (mut events, mut shortest) = (Vec::new(), u64::MAX);
        for subscription in subscriptions.as_chunks::<SUBSCRIPTION_BYTES>().0 {
            let kind = subscription[8];
            if kind == 0 {
                let (timeout, is_absolute) = (word(subscription, 24), subscription[40] & 1 == 1);
                let remaining = if is_absolute { timeout.saturating_sub(now) } else { timeout };
                shortest = shortest.min(remaining);
                if remaining > PAUSE_NS_MAX {
                    continue;
                }
            }
            let mut event = [0; EVENT_BYTES];
            event[..8].copy_from_slice(&subscription[..8]);
            event[10] = kind;
            events.push(event);
        }
        if events.is_empty() {
            let ms = shortest / NS_PER_MS;
            return Err(Fault::new(format_args!(
                "it sleeps for {ms} ms, but time stands still while it handles an event; set a timer instead"
            )));
        }
        memory.at(to, (events.len() * EVENT_BYTES) as i32)?.copy_from_slice(events.as_flattened());
        memory.at(found, 4)?.copy_from_slice(&(events.len() as u32).to_le_bytes());
        Ok(SUCCESS)
    })
}

fn put(memory: &mut Memory<'_>, to: i32, value: u64) -> Result<i32, Fault> {
    memory.at(to, 8)?.copy_from_slice(&value.to_le_bytes());
    Ok(SUCCESS)
}

/// Standard input, output and error.
const STREAMS: std::ops::RangeInclusive<i32> = 0..=2;

/// `filetype::character_device`: C libraries then write out each line.
const CHARACTER_DEVICE: u8 = 2;

/// `rights::fd_read` and `rights::fd_write`.
const RIGHTS: u64 = 1 << 1 | 1 << 6;

fn define_streams(linker: &mut Linker<Data>) -> wasmtime::Result<()> {
    let exists = |fd: i32| if STREAMS.contains(&fd) { SUCCESS } else { BADF };
    linker.func_wrap(MODULE, "fd_close", exists)?;
    linker.func_wrap(MODULE, "fd_fdstat_set_flags", move |fd: i32, _: i32| exists(fd))?;
    let seek = |fd: i32| if STREAMS.contains(&fd) { SPIPE } else { BADF };
    linker.func_wrap(MODULE, "fd_seek", move |fd: i32, _: i64, _: i32, _: i32| seek(fd))?;
    linker.func_wrap(MODULE, "fd_tell", move |fd: i32, _: i32| seek(fd))?;
    linker.func_wrap(MODULE, "fd_fdstat_get", |mut call: Call<'_>, fd: i32, to: i32| {
        serve(&mut call, CALL, |memory, _| {
            if !STREAMS.contains(&fd) {
                return Ok(BADF);
            }
            let status = memory.at(to, 24)?;
            status.fill(0);
            status[0] = CHARACTER_DEVICE;
            status[8..16].copy_from_slice(&RIGHTS.to_le_bytes());
            Ok(SUCCESS)
        })
    })?;
    linker.func_wrap(MODULE, "fd_filestat_get", |mut call: Call<'_>, fd: i32, to: i32| {
        serve(&mut call, CALL, |memory, _| {
            if !STREAMS.contains(&fd) {
                return Ok(BADF);
            }
            let status = memory.at(to, 64)?;
            status.fill(0);
            status[16] = CHARACTER_DEVICE;
            Ok(SUCCESS)
        })
    })?;
    linker.func_wrap(
        MODULE,
        "fd_read",
        |mut call: Call<'_>, fd: i32, _: i32, _: i32, count: i32| {
            serve(&mut call, CALL, |memory, _| {
                if fd != 0 {
                    return Ok(BADF);
                }
                memory.at(count, 4)?.fill(0);
                Ok(SUCCESS)
            })
        },
    )?;
    linker.func_wrap(MODULE, "fd_write", write)?;
    Ok(())
}

/// Most buffers of one call.
const BUFFERS_MAX: i32 = 1024;

fn write(
    mut call: Call<'_>,
    fd: i32,
    from: i32,
    buffers: i32,
    count: i32,
) -> wasmtime::Result<i32> {
    if fd != 1 && fd != 2 {
        return Ok(BADF);
    }
    if !(0..=BUFFERS_MAX).contains(&buffers) {
        return Ok(INVAL);
    }
    let written = serve(&mut call, CALL, |memory, context| {
        let buffers = memory.at(from, buffers * 8)?.to_vec();
        let mut written: u32 = 0;
        for buffer in buffers.as_chunks::<8>().0 {
            let [a, b, c, d, e, f, g, h] = *buffer;
            let (pointer, length) =
                (i32::from_le_bytes([a, b, c, d]), i32::from_le_bytes([e, f, g, h]));
            let text = context.output(memory.at(pointer, length)?)?;
            context.print(&text);
            written = written.saturating_add(length.cast_unsigned());
        }
        memory.at(count, 4)?.copy_from_slice(&written.to_le_bytes());
        Ok(written)
    })?;
    // It costs as much as the text is long, which is known only now.
    serve(&mut call, copying(written.cast_signed()), |_, _| Ok(SUCCESS))
}
