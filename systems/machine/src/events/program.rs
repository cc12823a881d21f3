//! A running program: an instance of a module, and its entry points.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use onefold_pair::{Event, Fault, Host, Image, Program};
use wasmtime::{Instance, Store, TypedFunc, WasmParams};

use super::context::{Data, EventContext, EventLoan};
use crate::fault::explain;
use crate::instance::{Prepared, Running};
use crate::limits::{Limits, UPGRADE_FACTOR};
use crate::state::State;
use crate::trusted::loan::lend;
use crate::watchdog::fuel_for;

/// A program of a module.
pub(crate) struct Machine {
    module: Arc<Prepared<EventLoan>>,
    limits: Limits,
    store: Store<Data>,
    instance: Instance,
    handle: TypedFunc<(i32, i64, i32), ()>,
    state: State,
}

impl Machine {
    pub(crate) fn new(module: Arc<Prepared<EventLoan>>, limits: Limits) -> Result<Self, Fault> {
        let Running { mut store, instance, state } = module.instantiate(limits)?;
        let handle = instance.get_typed_func(&mut store, "handle");
        let handle = handle.expect("the module was checked for it");
        Ok(Self { module, limits, store, instance, handle, state })
    }

    /// Lets `save` or `load` run. They have fuel of their own, whatever the budget of events is.
    fn run_upgrade<R>(
        &mut self,
        context: &mut EventContext<'_>,
        run: impl FnOnce(&mut Store<Data>, &Instance) -> wasmtime::Result<R>,
    ) -> Result<R, Fault> {
        let Self { store, instance, limits, .. } = self;
        store.data_mut().alarm = None;
        let fuel = limits.fuel_per_event.saturating_mul(UPGRADE_FACTOR);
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
        module: &Prepared<EventLoan>,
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
        let Self { module, store, instance, handle, limits, .. } = self;
        let budget = host.budget();
        let fuel = fuel_for(&budget, *limits);
        let _watched = module.watchdog.watch(store, &budget, Duration::ZERO);
        let (kind, subject, payload): (i32, u64, &[u8]) = match event {
            Event::Start => {
                return run_with_fuel(store, fuel, &mut EventContext::new(host, &[]), |store| {
                    Self::begin(module, store, instance)?;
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
        run_with_fuel(store, fuel, &mut EventContext::new(host, payload), |store| {
            handle.call(store, (kind, subject.cast_signed(), length))
        })
    }

    fn save(&mut self, host: &mut dyn Host) -> Result<Bytes, Fault> {
        let mut context = EventContext::new(host, &[]);
        let is_there =
            self.run_upgrade(&mut context, |store, it| Self::call(store, it, "save", ()))?;
        if is_there {
            return Ok(context.saved.into());
        }
        Err(Fault::new("the old module exports no `save()`, so nothing can take over its state"))
    }

    fn load(&mut self, state: &[u8], host: &mut dyn Host) -> Result<(), Fault> {
        let (module, length) = (self.module.clone(), length(state)?);
        let is_there =
            self.run_upgrade(&mut EventContext::new(host, state), |store, instance| {
                Self::begin(&module, store, instance)?;
                Self::call(store, instance, "load", length)
            })?;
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
    store.data_mut().growth.refused_at = None;
    let result = lend(store, context, run);
    context.end_line();
    result.map_err(|error| explain(&error, &context.lines.last, store.data().growth.refused_at))
}

/// The length of something that a program is told of.
fn length(payload: &[u8]) -> Result<i32, Fault> {
    i32::try_from(payload.len()).map_err(|_| Fault::new("more than 2 GiB came at once"))
}
