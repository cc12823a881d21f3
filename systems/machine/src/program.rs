//! A running program: an instance of a module, and its entry points.

use std::sync::Arc;

use bytes::Bytes;
use onefold_pair::{Event, Fault, Host, Image, Program};
use wasmtime::{
    Instance, Memory, ResourceLimiter, Store, Trap, TypedFunc, WasmBacktrace, WasmParams,
};

use crate::engine::Compiled;
use crate::event::EventContext;
use crate::limits::{FRAMES_MAX, Limits, MEMORY_BYTES_MAX, TABLE_ELEMENTS_MAX, UPGRADE_FACTOR};
use crate::state::State;
use crate::trusted::loan::{Borrower, Lent, Loan, lend};

/// What belongs to a program on the machine's side.
pub(crate) struct Data {
    pub(crate) loan: Loan<Self>,
    memory: Option<Memory>,
    memory_bytes_max: usize,
    /// The memory was allowed to grow, and it is not known yet whether the machine had as much.
    grows: bool,
    /// How far it may grow, if it wanted to go beyond that during this event.
    refused_at: Option<usize>,
    /// Entries of all tables.
    table_elements: usize,
}

impl Data {
    pub(crate) fn new(memory_bytes_max: u64) -> Self {
        Self {
            loan: Loan::default(),
            memory: None,
            memory_bytes_max: usize::try_from(memory_bytes_max).unwrap_or(usize::MAX),
            grows: false,
            refused_at: None,
            table_elements: 0,
        }
    }

    pub(crate) fn memory(&self) -> Memory {
        self.memory.expect("a program has its memory before it runs")
    }
}

impl Lent for Data {
    type Context<'a> = EventContext<'a>;
}

impl Borrower<Data> for Store<Data> {
    fn loan(&mut self) -> &mut Loan<Data> {
        &mut self.data_mut().loan
    }
}

/// Growth depends on the limits only. Where the machine lacks memory, the event fails.
impl ResourceLimiter for Data {
    fn memory_growing(
        &mut self,
        _: usize,
        desired: usize,
        maximum: Option<usize>,
    ) -> Result<bool, wasmtime::Error> {
        let most = self.memory_bytes_max.min(maximum.unwrap_or(usize::MAX));
        self.grows = desired <= most;
        if !self.grows {
            self.refused_at = Some(most);
        }
        Ok(self.grows)
    }

    fn memory_grow_failed(&mut self, error: wasmtime::Error) -> Result<(), wasmtime::Error> {
        if std::mem::take(&mut self.grows) {
            return Err(
                Fault::new(format_args!("this machine lacks memory for it: {error:#}")).into()
            );
        }
        Ok(())
    }

    fn table_growing(
        &mut self,
        current: usize,
        desired: usize,
        maximum: Option<usize>,
    ) -> Result<bool, wasmtime::Error> {
        let all = self.table_elements - current + desired;
        let may_grow = all <= TABLE_ELEMENTS_MAX && maximum.is_none_or(|it| desired <= it);
        if may_grow {
            self.table_elements = all;
        }
        Ok(may_grow)
    }

    fn table_grow_failed(&mut self, error: wasmtime::Error) -> Result<(), wasmtime::Error> {
        Err(Fault::new(format_args!("this machine lacks memory for its tables: {error:#}")).into())
    }
}

/// A program of a module.
pub(crate) struct Machine {
    module: Arc<Compiled>,
    limits: Limits,
    store: Store<Data>,
    instance: Instance,
    handle: TypedFunc<(i32, i64, i32), ()>,
    state: State,
}

impl Machine {
    pub(crate) fn new(module: Arc<Compiled>, limits: Limits) -> Result<Self, Fault> {
        let memories =
            module.template.module().exports().filter_map(|it| it.ty().memory().cloned());
        let least = memories.map(|it| it.minimum() << 16).max().unwrap_or_default();
        if least > limits.memory_bytes {
            return Err(Fault::new(format_args!(
                "it begins with {} MiB of memory, and the service may have {} MiB; allow it more",
                least >> 20,
                limits.memory_bytes >> 20
            )));
        }
        let data = Data::new(limits.memory_bytes.min(MEMORY_BYTES_MAX));
        let mut store = Store::new(module.template.module().engine(), data);
        store.limiter(|data| data);
        store.set_fuel(limits.fuel_per_event).map_err(Fault::new)?;
        let instance = module.template.instantiate(&mut store).map_err(|error| {
            Fault::new(format_args!("a program of this module cannot begin: {error:#}"))
        })?;
        let state = State::of(&instance, &mut store, &module.memories, &module.parts);
        store.data_mut().memory = Some(state.memory());
        let handle = instance.get_typed_func(&mut store, "handle");
        let handle = handle.expect("the module was checked for it");
        Ok(Self { module, limits, store, instance, handle, state })
    }

    /// Lets functions of the module run, with so many times the fuel of an event.
    fn run_event<R>(
        &mut self,
        factor: u64,
        context: &mut EventContext<'_>,
        run: impl FnOnce(&mut Store<Data>, &Instance) -> wasmtime::Result<R>,
    ) -> Result<R, Fault> {
        let Self { store, instance, limits, .. } = self;
        let fuel = limits.fuel_per_event.saturating_mul(factor);
        run_with_fuel(store, fuel, context, |store| run(store, instance))
    }

    /// Calls a function that the module may have.
    fn call<P: WasmParams>(
        store: &mut Store<Data>,
        instance: &Instance,
        name: &str,
        parameters: P,
    ) -> wasmtime::Result<bool> {
        let Some(function) = instance.get_func(&mut *store, name) else { return Ok(false) };
        function.typed::<P, ()>(&*store)?.call(store, parameters)?;
        Ok(true)
    }

    /// Runs what comes before anything else.
    fn begin(
        module: &Compiled,
        store: &mut Store<Data>,
        instance: &Instance,
    ) -> wasmtime::Result<()> {
        if let Some(start) = &module.parts.start {
            Self::call(store, instance, start, ())?;
        }
        if !Self::call(store, instance, "_initialize", ())? {
            Self::call(store, instance, "__wasm_call_ctors", ())?;
        }
        Ok(())
    }
}

impl Program for Machine {
    fn handle(&mut self, event: Event<'_>, host: &mut dyn Host) -> Result<(), Fault> {
        let (kind, subject, payload): (i32, u64, &[u8]) = match event {
            Event::Start => {
                let module = self.module.clone();
                return self.run_event(1, &mut EventContext::new(host, &[]), |store, instance| {
                    Self::begin(&module, store, instance)?;
                    Self::call(store, instance, "init", ()).map(drop)
                });
            }
            Event::Request(request, message) => (1, request.0, message),
            Event::Opened(connection) => (2, connection.0, &[]),
            Event::Data(connection, bytes) => (3, connection.0, bytes),
            Event::Closed(connection) => (4, connection.0, &[]),
            Event::Timer(timer) => (5, timer, &[]),
            Event::Done(order, problem) => (6, order, problem.unwrap_or_default().as_bytes()),
        };
        let length = length(payload)?;
        let Self { store, handle, limits, .. } = self;
        run_with_fuel(
            store,
            limits.fuel_per_event,
            &mut EventContext::new(host, payload),
            |store| handle.call(store, (kind, subject.cast_signed(), length)),
        )
    }

    fn save(&mut self, host: &mut dyn Host) -> Result<Bytes, Fault> {
        let mut context = EventContext::new(host, &[]);
        let is_there = self.run_event(UPGRADE_FACTOR, &mut context, |store, it| {
            Self::call(store, it, "save", ())
        })?;
        if is_there {
            return Ok(context.saved.into());
        }
        Err(Fault::new("the old module exports no `save()`, so nothing can take over its state"))
    }

    fn load(&mut self, state: &[u8], host: &mut dyn Host) -> Result<(), Fault> {
        let (module, length) = (self.module.clone(), length(state)?);
        let is_there = self.run_event(
            UPGRADE_FACTOR,
            &mut EventContext::new(host, state),
            |store, instance| {
                Self::begin(&module, store, instance)?;
                Self::call(store, instance, "load", length)
            },
        )?;
        if is_there {
            return Ok(());
        }
        Err(Fault::new(
            "the new module exports no `load(length: i32)`, so it cannot take over a state",
        ))
    }

    fn image(&mut self) -> Image {
        self.state.image(&mut self.store)
    }

    fn restore(&mut self, image: &Image) -> Result<(), Fault> {
        if !self.state.restore(&mut self.store, image)? {
            *self = Self::new(self.module.clone(), self.limits)?;
            self.state.restore(&mut self.store, image)?;
        }
        Ok(())
    }
}

/// Runs a program's code with so much fuel, and with the context of an event.
fn run_with_fuel<R>(
    store: &mut Store<Data>,
    fuel: u64,
    context: &mut EventContext<'_>,
    run: impl FnOnce(&mut Store<Data>) -> wasmtime::Result<R>,
) -> Result<R, Fault> {
    store.set_fuel(fuel).map_err(Fault::new)?;
    store.data_mut().refused_at = None;
    let result = lend(store, context, run);
    context.end_line();
    result.map_err(|error| fault(&error, &context.last_line, store.data()))
}

/// Says why a program failed, for whoever wrote it. A program that gives up can tell its reason only by logging
/// it before.
fn fault(error: &wasmtime::Error, last_line: &str, data: &Data) -> Fault {
    if let Some(fault) = error.downcast_ref::<Fault>() {
        return fault.clone();
    }
    let trap = error.downcast_ref::<Trap>();
    let has_said_why = trap == Some(&Trap::UnreachableCodeReached) && !last_line.is_empty();
    let reason = match trap {
        _ if has_said_why => format!("it gave up: {last_line}"),
        Some(Trap::OutOfFuel) => "it worked for too long on one event".to_string(),
        Some(Trap::StackOverflow) => "its functions call each other too deeply".to_string(),
        Some(trap) => trap.to_string(),
        None => error.root_cause().to_string(),
    };
    // Whoever says why was called only to give up.
    let place = if has_said_why { String::new() } else { call_stack(error) };
    let memory = data.refused_at.map_or_else(String::new, |bytes| {
        format!("; its memory may not grow beyond {} MiB", bytes >> 20)
    });
    Fault::new(format_args!("{reason}{place}{memory}"))
}

/// The innermost functions at a trap, to append to its reason; empty if they have no names.
pub(crate) fn call_stack(error: &wasmtime::Error) -> String {
    let frames = error.downcast_ref::<WasmBacktrace>().map(WasmBacktrace::frames);
    let names = frames.unwrap_or_default().iter().filter_map(|frame| frame.func_name());
    let names = names.map(|name| format!("{:#}", rustc_demangle::demangle(name)));
    let names: Vec<_> = names.take(FRAMES_MAX).collect();
    if names.is_empty() { String::new() } else { format!(", in {}", names.join(" < ")) }
}

/// The length of something that a program is told of.
fn length(payload: &[u8]) -> Result<i32, Fault> {
    i32::try_from(payload.len()).map_err(|_| Fault::new("more than 2 GiB came at once"))
}
