//! One run of a job's module, within its bounds.

use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{io, thread};

use onefold_mapreduce_core::module::{Failure, Host, Module};
use parking_lot::Mutex;
use wasmtime::{
    AsContext, Engine, InstancePre, Memory, ResourceLimiter, Store, StoreContext, Trap,
    UpdateDeadline,
};

use crate::fault::call_stack;
use crate::limits::TABLE_ELEMENTS_MAX;
use crate::trusted::loan::{Borrower, Lent, Loan, lend};

/// The length of an epoch: how long a module computes before its host is asked whether to go on.
const EPOCH: Duration = Duration::from_millis(50);

/// What belongs to an instance on the machine's side.
#[derive(Default)]
pub(super) struct Data {
    pub(super) host: Loan<Self>,
    /// Where the module keeps the number of its current record.
    pub(super) position: Option<(Memory, usize)>,
    /// Entries of all tables.
    table_elements: usize,
}

impl Lent for Data {
    type Context<'a> = &'a mut dyn Host;
}

impl Borrower<Data> for Store<Data> {
    fn loan(&mut self) -> &mut Loan<Data> {
        &mut self.data_mut().host
    }
}

impl ResourceLimiter for Data {
    fn memory_growing(
        &mut self,
        _: usize,
        desired: usize,
        _: Option<usize>,
    ) -> wasmtime::Result<bool> {
        self.host.with(|host| host.grow(desired as u64))?;
        Ok(true)
    }

    fn table_growing(
        &mut self,
        current: usize,
        desired: usize,
        _: Option<usize>,
    ) -> wasmtime::Result<bool> {
        self.table_elements = self.table_elements.saturating_add(desired - current);
        Ok(self.table_elements <= TABLE_ELEMENTS_MAX)
    }
}

pub(super) struct JobModule {
    pub(super) template: InstancePre<Data>,
    pub(super) ticker: &'static Ticker,
}

impl Module for JobModule {
    fn run(&self, export: &str, host: &mut dyn Host) -> Result<(), Failure> {
        let mut store = Store::new(self.template.module().engine(), Data::default());
        store.limiter(|data| data);
        // The current epoch may be nearly over.
        store.set_epoch_deadline(2);
        store.epoch_deadline_callback(|mut store| {
            let position = position(store.as_context());
            store.data_mut().host.with(|host| host.tick(position))?;
            Ok(UpdateDeadline::Continue(1))
        });
        let mut host: &mut dyn Host = host;
        let ran = lend(&mut store, &mut host, |store| {
            let _ticking = self.ticker.start(store.engine())?;
            let instance = self.template.instantiate(&mut *store)?;
            if let Ok(initialize) = instance.get_typed_func::<(), ()>(&mut *store, "_initialize") {
                initialize.call(&mut *store, ())?;
            }
            instance.get_typed_func::<(), ()>(&mut *store, export)?.call(store, ())
        });
        ran.map_err(|error| Failure {
            position: position(store.as_context()),
            reason: reason(&error),
        })
    }
}

fn position(store: StoreContext<'_, Data>) -> u64 {
    let Some((memory, address)) = store.data().position else { return 0 };
    let mut bytes = [0; 8];
    memory.read(store, address, &mut bytes).map_or(0, |()| u64::from_le_bytes(bytes))
}

fn reason(error: &wasmtime::Error) -> String {
    let place = if error.is::<Trap>() { call_stack(error) } else { String::new() };
    format!("failed: {}{place}", error.root_cause())
}

/// Advances an engine's epoch, with a thread that exists only while modules run.
#[derive(Default)]
pub(super) struct Ticker(Mutex<Weak<()>>);

impl Ticker {
    /// Ticks at least until the result is dropped.
    fn start(&self, engine: &Engine) -> io::Result<Arc<()>> {
        let mut current = self.0.lock();
        if let Some(guard) = current.upgrade() {
            return Ok(guard);
        }
        let guard = Arc::new(());
        let (runs, engine) = (Arc::downgrade(&guard), engine.clone());
        thread::Builder::new().name("job-epochs".to_owned()).spawn(move || {
            thread::sleep(EPOCH);
            while runs.strong_count() > 0 {
                engine.increment_epoch();
                thread::sleep(EPOCH);
            }
        })?;
        *current = Arc::downgrade(&guard);
        Ok(guard)
    }
}
