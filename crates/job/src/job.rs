//! The parts of a job, put together.

use std::rc::Rc;

use crate::host::Host;
use crate::reduce::{self, WritePairs};
use crate::table::TableCombiner;
use crate::{Combiner, Emitter, Mapper, Partitioner, Reducer, Result};

/// A mapper, and what becomes of its pairs.
#[must_use]
pub struct Job<M: Mapper> {
    mapper: M,
    combiner: Option<Box<dyn TableCombiner<M::Value>>>,
    partitioner: Option<Box<dyn Partitioner<M::Key>>>,
    reducer: Option<Box<dyn Reducer<M::Key, M::Value>>>,
}

impl<M: Mapper> Job<M> {
    /// A job that writes each pair as a line: sorted by key, or with `--reducers 0` as it is emitted.
    pub fn new(mapper: M) -> Self {
        Self { mapper, combiner: None, partitioner: None, reducer: None }
    }

    /// Combines values before they are shuffled. A job without a reducer writes one combined value for each key.
    pub fn combiner(self, combiner: impl Combiner<M::Value> + 'static) -> Self {
        Self { combiner: Some(Box::new(combiner)), ..self }
    }

    /// Chooses the reduce task, and so the part file, of each key.
    pub fn partitioner(self, partitioner: impl Partitioner<M::Key> + 'static) -> Self {
        Self { partitioner: Some(Box::new(partitioner)), ..self }
    }

    /// Makes the output of each key and its values.
    pub fn reducer(self, reducer: impl Reducer<M::Key, M::Value> + 'static) -> Self {
        Self { reducer: Some(Box::new(reducer)), ..self }
    }

    pub(crate) fn map(self, host: Rc<dyn Host>) -> Result {
        let shuffles =
            self.combiner.is_some() || self.partitioner.is_some() || self.reducer.is_some();
        let emitter = Emitter::new(host, self.combiner, self.partitioner);
        if shuffles && emitter.property::<u32>("reducers") == 0 {
            return Err(
                "a job with a combiner, partitioner or reducer needs --reducers 1 or more".into()
            );
        }
        emitter.run(self.mapper)
    }

    pub(crate) fn reduce(self, host: Rc<dyn Host>) -> Result {
        reduce::run(host, &mut *self.reducer.unwrap_or_else(|| Box::new(WritePairs(self.combiner))))
    }
}
