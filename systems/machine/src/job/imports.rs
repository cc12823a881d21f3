//! The functions that a job's module can import.

use onefold_mapreduce_core::module::Host;
use onefold_pair::Fault;
use wasmtime::{Caller, Extern, Linker};

use super::run::Data;
use crate::limits::LINE_BYTES_MAX;
use crate::memory::Memory;

/// The name of their module, which ends in the interface's version.
pub(super) const INTERFACE: &str = "onefold_job_1";

type Call<'a> = Caller<'a, Data>;

pub(super) fn define(linker: &mut Linker<Data>) -> wasmtime::Result<()> {
    linker.func_wrap(INTERFACE, "read", |call: Call<'_>, to: i32, room: i32| {
        serve(call, |memory, host| Ok(u32::try_from(host.read(memory.at(to, room)?)?)?))
    })?;
    linker.func_wrap(INTERFACE, "emit", |call: Call<'_>, from: i32, length: i32| {
        serve(call, |memory, host| Ok(host.emit(memory.at(from, length)?)?))
    })?;
    linker.func_wrap(INTERFACE, "write", |call: Call<'_>, from: i32, length: i32| {
        serve(call, |memory, host| Ok(host.write(memory.at(from, length)?)?))
    })?;
    linker.func_wrap(INTERFACE, "get", get)?;
    linker.func_wrap(
        INTERFACE,
        "count",
        |call: Call<'_>, name: i32, length: i32, amount: u64| {
            serve(call, |memory, host| Ok(host.count(&text(memory, name, length)?, amount)?))
        },
    )?;
    linker.func_wrap(INTERFACE, "log", |call: Call<'_>, from: i32, length: i32| {
        serve(call, |memory, host| {
            host.log(memory.at(from, length)?);
            Ok(())
        })
    })?;
    linker.func_wrap(INTERFACE, "fail", |call: Call<'_>, from: i32, length: i32| {
        serve::<()>(call, |memory, _| Err(Fault::new(text(memory, from, length)?).into()))
    })?;
    linker.func_wrap(INTERFACE, "track", |mut call: Call<'_>, address: u32| {
        call.data_mut().position = Some((exported_memory(&mut call)?, address as usize));
        wasmtime::Result::<()>::Ok(())
    })?;
    Ok(())
}

fn get(
    call: Call<'_>,
    kind: u32,
    name: i32,
    length: i32,
    to: i32,
    room: i32,
) -> wasmtime::Result<i64> {
    serve(call, |memory, host| {
        let name = text(memory, name, length)?;
        Ok(host.get(kind, &name, memory.at(to, room)?)?.map_or(-1, u64::cast_signed))
    })
}

fn serve<R>(
    mut call: Call<'_>,
    act: impl FnOnce(&mut Memory<'_>, &mut dyn Host) -> wasmtime::Result<R>,
) -> wasmtime::Result<R> {
    let (bytes, data) = exported_memory(&mut call)?.data_and_store_mut(&mut call);
    data.host.with(|host| act(&mut Memory(bytes), *host))
}

fn exported_memory(call: &mut Call<'_>) -> Result<wasmtime::Memory, Fault> {
    let memory = call.get_export("memory").and_then(Extern::into_memory);
    memory.ok_or_else(|| Fault::new("it does not export its memory"))
}

fn text(memory: &mut Memory<'_>, from: i32, length: i32) -> Result<String, Fault> {
    let bytes = memory.at(from, length)?;
    Ok(String::from_utf8_lossy(&bytes[..bytes.len().min(LINE_BYTES_MAX)]).into_owned())
}
