//! An instance of a WASI program: calling into it, and taking and restoring all that it has made.

use std::sync::Arc;
use std::time::Duration;

use onefold_pair::{Budget, Fault, Image};
use wasmtime::TypedFunc;

use super::Template;
use super::host::{Context, Exit, Slicing};
use super::image::{Snapshot, decode, encode, foreign};
use crate::fault::explain;
use crate::instance::Running;
use crate::limits::Limits;
use crate::link::{ENTER, INITIALIZE, allocator_name};
use crate::scratch::Scratch;
use crate::suspend::{Stack, abandon, resume};
use crate::wasi::{Handles, System};
use crate::watchdog::Watched;

const LINKED: &str = "the linker has added it";

/// Where the program's code is entered.
#[derive(Clone, Copy)]
pub(super) enum Entry {
    Initialize,
    Main,
    /// With the handles of the request and its response-outparam.
    Handler((u32, u32)),
    /// Where it was suspended.
    Resume,
}

/// How the program's code was left.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Returned,
    /// With code 0. Any other is a fault, since that is how Go and many others give up.
    Exited,
    Waits,
    Yielded,
    /// The same in a call by which an event loop looks for other work.
    Polled,
}

pub(super) struct Guest {
    template: Arc<Template>,
    limits: Limits,
    running: Running<Context>,
    initialize: TypedFunc<(), ()>,
    enter: TypedFunc<(u32, u32), ()>,
}

impl Guest {
    pub(super) fn new(template: Arc<Template>, limits: Limits) -> Result<Self, Fault> {
        let mut running = template.module.instantiate(limits)?;
        let Running { store, instance, .. } = &mut running;
        let names = (0..template.allocators).map(allocator_name);
        let allocators =
            names.map(|name| instance.get_typed_func(&mut *store, &name).expect(LINKED)).collect();
        store.data_mut().context.allocators = allocators;
        store.data_mut().context.stack = Stack::of(instance, store);
        let initialize = instance.get_typed_func(&mut *store, INITIALIZE).expect(LINKED);
        let enter = instance.get_typed_func(&mut *store, ENTER).expect(LINKED);
        Ok(Self { template, limits, running, initialize, enter })
    }

    pub(super) fn system(&self) -> &System {
        &self.running.store.data().context.system
    }

    pub(super) fn system_mut(&mut self) -> &mut System {
        &mut self.running.store.data_mut().context.system
    }

    pub(super) fn memory_bytes(&self) -> u64 {
        self.running.state.memory().data_size(&self.running.store) as u64
    }

    /// Gives the program fuel for a step. It yields when it can once it has used `slice` of it.
    pub(super) fn refuel(&mut self, fuel: u64, slice: u64, slicing: Slicing) -> Result<(), Fault> {
        let context = &mut self.running.store.data_mut().context;
        context.step_fuel = fuel;
        context.slice_ends_at = fuel - slice;
        context.slicing = slicing;
        self.running.store.set_fuel(fuel).map_err(Fault::new)
    }

    /// Has the next calls end with their budget, of which some time is `used`.
    pub(super) fn watch(&mut self, budget: &Budget, used: Duration) -> Option<Watched> {
        self.template.module.watchdog.watch(&mut self.running.store, budget, used)
    }

    /// Forgets the call that is suspended.
    pub(super) fn drop_stack(&mut self, pristine: &Image) -> Result<(), Fault> {
        let Running { store, state, .. } = &mut self.running;
        abandon(store).map_err(Fault::new)?;
        state.reset_stack_pointers(store, pristine)
    }

    pub(super) fn fuel(&self) -> u64 {
        self.running.store.get_fuel().unwrap_or_default()
    }

    pub(super) fn call(&mut self, entry: Entry) -> Result<Outcome, Fault> {
        let store = &mut self.running.store;
        let data = store.data_mut();
        data.context.is_allocating = false;
        data.growth.refused_at = None;
        data.growth.file_bytes = data.context.system.files.bytes() as usize;
        let called = match entry {
            Entry::Initialize => self.initialize.call(&mut *store, ()),
            Entry::Main => self.enter.call(&mut *store, (0, 0)),
            Entry::Handler(handles) => self.enter.call(&mut *store, handles),
            Entry::Resume => resume(store),
        };
        let data = store.data_mut();
        // A state that is restored may have more memory and fewer files.
        data.growth.file_bytes = 0;
        let Context { system, stack, has_yielded, was_polling, .. } = &mut data.context;
        stack.end_call();
        let error = match called {
            Ok(()) if !stack.is_suspended() => return Ok(Outcome::Returned),
            Ok(()) if *has_yielded && *was_polling => return Ok(Outcome::Polled),
            Ok(()) if *has_yielded => return Ok(Outcome::Yielded),
            Ok(()) => return Ok(Outcome::Waits),
            Err(error) => error,
        };
        system.end_line();
        let last_line = &system.step.lines.last;
        match error.downcast_ref::<Exit>() {
            Some(Exit(0)) => Ok(Outcome::Exited),
            Some(exit) if last_line.is_empty() => Err(Fault::new(exit)),
            Some(exit) => Err(Fault::new(format_args!("{exit}: {last_line}"))),
            None => Err(explain(&error, last_line, data.growth.refused_at)),
        }
    }

    pub(super) fn memory_image(&mut self) -> Image {
        self.running.state.image(&mut self.running.store)
    }

    pub(super) fn snapshot(&mut self) -> Snapshot {
        let memory = self.memory_image();
        let Context { system, stack, .. } = &mut self.running.store.data_mut().context;
        Snapshot {
            memory,
            files: system.files.image(),
            handles: encode(&(&system.handles, stack.frames())),
        }
    }

    pub(super) fn restore(&mut self, snapshot: &Snapshot) -> Result<(), Fault> {
        let (handles, frames) = decode(&snapshot.handles)?;
        let files = Scratch::from_image(&snapshot.files).ok_or_else(foreign)?;
        self.restore_memory(&snapshot.memory)?;
        let Context { system, stack, .. } = &mut self.running.store.data_mut().context;
        system.handles = handles;
        system.files = files;
        stack.restore(frames);
        Ok(())
    }

    /// Between two calls: makes it an instance that has not begun, but for its files.
    pub(super) fn renew(&mut self, pristine: &Image) -> Result<(), Fault> {
        let system = self.system_mut();
        system.cancel_calls();
        system.handles = Handles::default();
        system.files.close_all();
        self.restore_memory(pristine)
    }

    fn restore_memory(&mut self, memory: &Image) -> Result<(), Fault> {
        if self.running.state.restore(&mut self.running.store, memory)? {
            return Ok(());
        }
        let mut next = Self::new(self.template.clone(), self.limits)?;
        if !next.running.state.restore(&mut next.running.store, memory)? {
            return Err(foreign());
        }
        std::mem::swap(next.system_mut(), self.system_mut());
        *self = next;
        Ok(())
    }
}
