//! An instance of a service's module in a store of its own, with bounded memory and tables.

use std::sync::Arc;

use onefold_pair::Fault;
use wasmtime::{Instance, InstancePre, Memory, ResourceLimiter, Store};

use crate::limits::{Limits, MEMORY_BYTES_MAX, TABLE_ELEMENTS_MAX};
use crate::rewrite::Parts;
use crate::state::State;
use crate::trusted::memory::Memories;
use crate::watchdog::{self, Alarm, Watchdog};

const MIB: f64 = 1024.0 * 1024.0;

/// A compiled module with its imports, which work on a context `C`.
pub(crate) struct Prepared<C> {
    pub(crate) linked: InstancePre<Data<C>>,
    pub(crate) parts: Parts,
    pub(crate) memories: Arc<Memories>,
    pub(crate) watchdog: Arc<Watchdog>,
}

pub(crate) struct Running<C: 'static> {
    pub(crate) store: Store<Data<C>>,
    pub(crate) instance: Instance,
    pub(crate) state: State,
}

impl<C: Default + 'static> Prepared<C> {
    pub(crate) fn instantiate(&self, limits: Limits) -> Result<Running<C>, Fault> {
        let memories = self.linked.module().exports().filter_map(|it| it.ty().memory().cloned());
        let least = memories.map(|it| it.minimum() << 16).max().unwrap_or_default();
        if least > limits.memory_bytes {
            return Err(Fault::new(format_args!(
                "it begins with {} MiB of memory, and the service may have {} MiB; allow it more",
                least as f64 / MIB,
                limits.memory_bytes as f64 / MIB
            )));
        }
        let data = Data::new(limits.memory_bytes.min(MEMORY_BYTES_MAX));
        let mut store = Store::new(self.linked.module().engine(), data);
        store.limiter(|data| &mut data.growth);
        watchdog::attach(&mut store);
        store.set_fuel(limits.fuel_per_event).map_err(Fault::new)?;
        let instance = self.linked.instantiate(&mut store).map_err(|error| {
            Fault::new(format_args!("a program of this module cannot begin: {error:#}"))
        })?;
        let state = State::of(&instance, &mut store, &self.memories, &self.parts);
        store.data_mut().memory = Some(state.memory());
        Ok(Running { store, instance, state })
    }
}

/// What belongs to a program on the machine's side.
pub(crate) struct Data<C> {
    pub(crate) context: C,
    pub(crate) growth: Growth,
    pub(crate) alarm: Option<Alarm>,
    memory: Option<Memory>,
}

impl<C: Default> Data<C> {
    pub(crate) fn new(memory_bytes_max: u64) -> Self {
        let memory_bytes_max = usize::try_from(memory_bytes_max).unwrap_or(usize::MAX);
        Self {
            context: C::default(),
            growth: Growth { memory_bytes_max, ..Growth::default() },
            alarm: None,
            memory: None,
        }
    }

    pub(crate) fn memory(&self) -> Memory {
        self.memory.expect("a program has its memory before it runs")
    }
}

/// How far memory and tables may grow.
#[derive(Default)]
pub(crate) struct Growth {
    pub(crate) memory_bytes_max: usize,
    /// What scratch files take of that.
    pub(crate) file_bytes: usize,
    /// The memory was allowed to grow, and it is not known yet whether the machine had as much.
    grows: bool,
    /// How far it may grow, if it wanted to go beyond that during this event.
    pub(crate) refused_at: Option<usize>,
    /// Entries of all tables.
    table_elements: usize,
}

/// Growth depends on the limits only. Where the machine lacks memory, the event fails.
impl ResourceLimiter for Growth {
    fn memory_growing(
        &mut self,
        _: usize,
        desired: usize,
        maximum: Option<usize>,
    ) -> Result<bool, wasmtime::Error> {
        let most = self
            .memory_bytes_max
            .saturating_sub(self.file_bytes)
            .min(maximum.unwrap_or(usize::MAX));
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
