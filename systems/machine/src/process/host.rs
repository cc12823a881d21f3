//! Calls from a WASI program to its system: their arguments and results, their fuel, and when they suspend it.

use onefold_pair::Fault;
use wasmtime::{Caller, InstancePre, Linker, Module, Result, Trap, TypedFunc, Val, ValType};

use crate::abi::{Allocator, lift_arguments, lower_result};
use crate::instance::Data;
use crate::limits::FUEL_PER_CALL;
use crate::link::{HOST, HostFunction, Import};
use crate::memory::Memory;
use crate::suspend::{self, Stack};
use crate::wasi::preview1::{Call, Failure};
use crate::wasi::{Interrupt, System};

/// Most core parameters of an import: those of the canonical ABI, and the address of the result.
const PARAMETERS_MAX: usize = 17;

/// A `realloc(address, size, alignment, new size)`.
pub(super) type Realloc = TypedFunc<(u32, u32, u32, u32), u32>;

/// Where a program whose time slice is over is suspended. A trap takes it back to that point, and no further.
#[derive(Clone, Copy, Default)]
pub(super) enum Slicing {
    /// At its next input or output.
    #[default]
    Anywhere,
    /// The same, but between a connection's input and the next output only at a poll. So a request that never ends can
    /// be undone as a whole.
    BetweenRequests,
    /// Nowhere, so that a start is undone as a whole, and a handler that is stopped goes on at one of its own waits.
    Never,
}

/// What a process has in its store.
#[derive(Default)]
pub(crate) struct Context {
    pub(super) system: System,
    pub(super) stack: Stack,
    pub(super) allocators: std::sync::Arc<[Realloc]>,
    /// The fuel with which the step began. The time slice is over when less than the second is left.
    pub(super) step_fuel: u64,
    pub(super) slice_ends_at: u64,
    pub(super) slicing: Slicing,
    /// Its last call was a [poll](Import::is_poll).
    pub(super) was_polling: bool,
    /// The program was suspended although it could go on.
    pub(super) has_yielded: bool,
    /// The host has called the program's `realloc`, which must not call back.
    pub(super) is_allocating: bool,
}

impl Context {
    fn may_yield(&self) -> bool {
        match self.slicing {
            Slicing::Anywhere => true,
            Slicing::BetweenRequests => self.was_polling || !self.system.owes_output(),
            Slicing::Never => false,
        }
    }
}

impl AsMut<Stack> for Data<Context> {
    fn as_mut(&mut self) -> &mut Stack {
        &mut self.context.stack
    }
}

/// The error by which a program leaves its code when it exits.
#[derive(Debug, thiserror::Error)]
#[error("it exited with code {0}")]
pub(super) struct Exit(pub(super) u32);

/// Gives a linked module its imports.
pub(super) fn link(module: &Module, imports: Vec<Import>) -> Result<InstancePre<Data<Context>>> {
    let mut linker = Linker::<Data<Context>>::new(module.engine());
    suspend::define(&mut linker)?;
    let declared = module.imports().filter(|import| import.module() == HOST);
    for (declared, import) in declared.zip(imports) {
        let ty = declared.ty().unwrap_func().clone();
        let is_wide = matches!(ty.result(0), Some(ValType::I64));
        let is_poll = import.is_poll();
        linker.func_new(HOST, declared.name(), ty, move |mut caller, arguments, results| {
            caller.data_mut().context.was_polling = is_poll;
            let returned = serve(&mut caller, &import, arguments)?;
            if let Some(result) = results.first_mut() {
                let value = returned.unwrap_or(0);
                *result =
                    if is_wide { Val::I64(value.cast_signed()) } else { Val::I32(value as i32) };
            }
            if import.may_suspend {
                results[results.len() - 1] = Val::I32(returned.is_none().into());
            }
            Ok(())
        })?;
    }
    linker.instantiate_pre(module)
}

/// Returns the core result, or `None` if the program has to suspend itself.
fn serve(
    caller: &mut Caller<'_, Data<Context>>,
    import: &Import,
    arguments: &[Val],
) -> Result<Option<u64>> {
    let fuel = caller.get_fuel()?;
    let context = &mut caller.data_mut().context;
    if context.is_allocating {
        return Err(Fault::new("its `realloc` called the host; is its memory exhausted?").into());
    }
    context.system.step.stopwatch.used_fuel = context.step_fuel.saturating_sub(fuel);
    if import.may_suspend && fuel < context.slice_ends_at && context.may_yield() {
        context.has_yielded = true;
        return Ok(None);
    }
    let mut flat = [0; PARAMETERS_MAX];
    for (value, argument) in flat.iter_mut().zip(arguments) {
        *value = argument.i32().map_or_else(
            || argument.unwrap_i64().cast_unsigned(),
            |narrow| narrow.cast_unsigned().into(),
        );
    }
    let returned = call(caller, &import.function, &flat[..arguments.len()])?;
    let cost = FUEL_PER_CALL + std::mem::take(&mut caller.data_mut().context.system.step.work);
    caller.set_fuel(caller.get_fuel()?.checked_sub(cost).ok_or(Trap::OutOfFuel)?)?;
    match returned {
        Ok(value) => Ok(Some(value)),
        Err(Interrupt::Exit(code)) => Err(Exit(code).into()),
        Err(Interrupt::Fault(fault)) => {
            Err(Fault::new(format_args!("in `{}`, {fault}", import.name)).into())
        }
        Err(interrupt) => {
            assert!(import.may_suspend, "{} is not listed as suspending", import.name);
            caller.data_mut().context.has_yielded = matches!(interrupt, Interrupt::Yield);
            Ok(None)
        }
    }
}

fn call(
    caller: &mut Caller<'_, Data<Context>>,
    function: &HostFunction,
    flat: &[u64],
) -> Result<Result<u64, Interrupt>> {
    match function {
        HostFunction::Preview1(function) => Ok(with_system(caller, |system, memory| {
            let mut call = Call::new(flat, memory);
            let returned = function(system, &mut call);
            system.step.work += call.bytes as u64;
            match returned {
                Ok(()) => Ok(0),
                Err(Failure::Errno(errno)) => Ok(errno.0.into()),
                Err(Failure::Interrupt(interrupt)) => Err(interrupt),
            }
        })),
        HostFunction::Preview2 { function, signature, allocator } => {
            let returned = with_system(caller, |system, memory| {
                let (arguments, bytes) = lift_arguments(signature, flat, memory)?;
                system.step.work += bytes as u64;
                function(system, &arguments)
            });
            match returned {
                Ok(value) => lower_result(
                    signature,
                    &value,
                    flat,
                    &mut Guest { caller, allocator: *allocator },
                )
                .map(Ok),
                Err(interrupt) => Ok(Err(interrupt)),
            }
        }
    }
}

/// Lets the system work. Memory and files share one limit, so each is told what the other has.
fn with_system<R>(
    caller: &mut Caller<'_, Data<Context>>,
    work: impl FnOnce(&mut System, Memory<'_>) -> R,
) -> R {
    let (memory, data) = caller.data().memory().data_and_store_mut(caller);
    let system = &mut data.context.system;
    system
        .files
        .set_limit((data.growth.memory_bytes_max as u64).saturating_sub(memory.len() as u64));
    let result = work(system, Memory(memory));
    system.step.work += system.files.take_work();
    data.growth.file_bytes = system.files.bytes() as usize;
    result
}

struct Guest<'a, 'b> {
    caller: &'a mut Caller<'b, Data<Context>>,
    allocator: Option<usize>,
}

impl Allocator for Guest<'_, '_> {
    fn memory(&mut self) -> Memory<'_> {
        Memory(self.caller.data().memory().data_mut(&mut *self.caller))
    }

    fn allocate(&mut self, bytes: usize, alignment: usize) -> Result<usize> {
        let number =
            self.allocator.expect("a valid component names a `realloc` where it needs one");
        let context = &mut self.caller.data_mut().context;
        let allocators = context.allocators.clone();
        context.system.step.work += FUEL_PER_CALL + bytes as u64;
        context.is_allocating = true;
        let address = allocators[number]
            .call(&mut *self.caller, (0, 0, alignment as u32, u32::try_from(bytes)?))?;
        self.caller.data_mut().context.is_allocating = false;
        Ok(address as usize)
    }
}
