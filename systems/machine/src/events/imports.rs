//! What a program can ask of the machine under it: the functions of the module `onefold`.

use bytes::Bytes;
use onefold_pair::{Fault, Number, Order, Question};
use wasmtime::{Caller, Linker, Trap};

use super::context::{Data, EventContext};
use crate::limits::{FUEL_PER_CALL, FUEL_PER_QUESTION};
use crate::memory::Memory;

impl Memory<'_> {
    fn copy(&mut self, pointer: i32, length: i32) -> Result<Bytes, Fault> {
        self.at(pointer, length).map(|bytes| Bytes::copy_from_slice(bytes))
    }

    fn path(&mut self, pointer: i32, length: i32) -> Result<String, Fault> {
        let bytes = self.at(pointer, length)?.to_vec();
        String::from_utf8(bytes).map_err(|_| Fault::new("it passed a path that is not UTF-8 text"))
    }

    /// Copies a part of something into the memory.
    fn fill(&mut self, from: &[u8], offset: i32, pointer: i32, length: i32) -> Result<(), Fault> {
        let (start, count) = (offset.cast_unsigned() as usize, length.cast_unsigned() as usize);
        let part = from.get(start..start + count).ok_or_else(|| {
            Fault::new(format_args!(
                "it asked for {count} bytes from byte {start} of something that has only {} bytes",
                from.len()
            ))
        })?;
        self.at(pointer, length)?.copy_from_slice(part);
        Ok(())
    }
}

/// What something costs that a program asks for.
pub(crate) struct Cost {
    flat: u64,
    length: i32,
}

/// The cost of a call that does not depend on its arguments.
pub(crate) const CALL: Cost = Cost { flat: FUEL_PER_CALL, length: 0 };
const QUESTION: Cost = Cost { flat: FUEL_PER_QUESTION, length: 0 };

/// One for each byte that is copied.
pub(crate) const fn copying(length: i32) -> Cost {
    Cost { flat: FUEL_PER_CALL, length }
}

/// Does something for a program, for some of its fuel.
pub(crate) fn serve<R>(
    caller: &mut Caller<'_, Data>,
    cost: Cost,
    act: impl FnOnce(&mut Memory<'_>, &mut EventContext<'_>) -> Result<R, Fault>,
) -> wasmtime::Result<R> {
    let fuel = caller.get_fuel()?;
    let memory = caller.data().memory();
    // What is longer than the memory will be refused, and not copied.
    let bytes = u64::from(cost.length.cast_unsigned()).min(memory.data_size(&*caller) as u64);
    caller.set_fuel(fuel.checked_sub(cost.flat + bytes).ok_or(Trap::OutOfFuel)?)?;
    let (memory, data) = memory.data_and_store_mut(caller);
    Ok(data.context.with(|context| act(&mut Memory(memory), context))?)
}

/// Defines the functions of `onefold`.
pub(crate) fn define(linker: &mut Linker<Data>) -> wasmtime::Result<()> {
    define_events(linker)?;
    define_cluster(linker)?;
    super::wasi::define(linker)
}

type Call<'a> = Caller<'a, Data>;

fn define_events(linker: &mut Linker<Data>) -> wasmtime::Result<()> {
    const MODULE: &str = "onefold";
    linker.func_wrap(
        MODULE,
        "event",
        |mut call: Call<'_>, offset: i32, to: i32, length: i32| {
            serve(&mut call, copying(length), |memory, context| {
                memory.fill(context.payload, offset, to, length)
            })
        },
    )?;
    linker.func_wrap(MODULE, "send", |mut call: Call<'_>, to: i64, from: i32, length: i32| {
        serve(&mut call, copying(length), |memory, context| {
            let bytes = context.output(memory.at(from, length)?)?;
            context.host.send(Number(to.cast_unsigned()), bytes)
        })
    })?;
    linker.func_wrap(MODULE, "close", |mut call: Call<'_>, connection: i64| {
        serve(&mut call, CALL, |_, context| {
            context.host.close(Number(connection.cast_unsigned()));
            Ok(())
        })
    })?;
    linker.func_wrap(MODULE, "time", |mut call: Call<'_>| {
        serve(&mut call, CALL, |_, context| Ok(context.host.time_ms().cast_signed()))
    })?;
    linker.func_wrap(MODULE, "random", |mut call: Call<'_>, to: i32, length: i32| {
        serve(&mut call, copying(length), |memory, context| {
            context.host.random(memory.at(to, length)?);
            Ok(())
        })
    })?;
    linker.func_wrap(MODULE, "timer", |mut call: Call<'_>, id: i64, after_ms: i64| {
        serve(&mut call, CALL, |_, context| {
            context.host.set_timer(id.cast_unsigned(), u64::try_from(after_ms).ok())
        })
    })?;
    linker.func_wrap(MODULE, "log", |mut call: Call<'_>, from: i32, length: i32| {
        serve(&mut call, copying(length), |memory, context| {
            let text = context.output(memory.at(from, length)?)?;
            context.log(&text);
            Ok(())
        })
    })?;
    linker.func_wrap(MODULE, "state", |mut call: Call<'_>, from: i32, length: i32| {
        serve(&mut call, copying(length), |memory, context| context.save(memory.at(from, length)?))
    })?;
    Ok(())
}

fn define_cluster(linker: &mut Linker<Data>) -> wasmtime::Result<()> {
    const MODULE: &str = "onefold";
    linker.func_wrap(MODULE, "get", |mut call: Call<'_>, key: i32, key_length: i32| {
        serve(&mut call, QUESTION, |memory, context| {
            context.find(Question::Get { key: memory.copy(key, key_length)? })
        })
    })?;
    linker.func_wrap(
        MODULE,
        "read",
        |mut call: Call<'_>, path: i32, path_length: i32, offset: i64, length: i32| {
            serve(&mut call, QUESTION, |memory, context| {
                let path = memory.path(path, path_length)?;
                let (offset, length) = (offset.cast_unsigned(), length.cast_unsigned());
                context.find(Question::Read { path, offset, length })
            })
        },
    )?;
    linker.func_wrap(
        MODULE,
        "found",
        |mut call: Call<'_>, offset: i32, to: i32, length: i32| {
            serve(&mut call, copying(length), |memory, context| {
                memory.fill(&context.found, offset, to, length)
            })
        },
    )?;
    linker.func_wrap(
        MODULE,
        "put",
        |mut call: Call<'_>, key: i32, key_length: i32, value: i32, value_length: i32| {
            serve(&mut call, copying(value_length), |memory, context| {
                let key = memory.copy(key, key_length)?;
                let value = context.output(memory.at(value, value_length)?)?;
                order(context, Order::Put { key, value })
            })
        },
    )?;
    linker.func_wrap(MODULE, "delete", |mut call: Call<'_>, key: i32, key_length: i32| {
        serve(&mut call, copying(key_length), |memory, context| {
            order(context, Order::Delete { key: memory.copy(key, key_length)? })
        })
    })?;
    linker.func_wrap(
        MODULE,
        "write",
        |mut call: Call<'_>, path: i32, path_length: i32, bytes: i32, length: i32| {
            serve(&mut call, copying(length), |memory, context| {
                let path = memory.path(path, path_length)?;
                let bytes = context.output(memory.at(bytes, length)?)?;
                order(context, Order::Write { path, bytes })
            })
        },
    )?;
    linker.func_wrap(MODULE, "remove", |mut call: Call<'_>, path: i32, path_length: i32| {
        serve(&mut call, copying(path_length), |memory, context| {
            order(context, Order::Remove { path: memory.path(path, path_length)? })
        })
    })?;
    Ok(())
}

fn order(context: &mut EventContext<'_>, order: Order) -> Result<i64, Fault> {
    context.host.order(order).map(u64::cast_signed)
}
