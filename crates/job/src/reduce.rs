//! Reducers, and the stream of keys and values that they read.

use std::rc::Rc;

use crate::data::decode;
use crate::host::{Host, SAME_KEY, take, take_u32};
use crate::table::TableCombiner;
use crate::{Context, Data, Output, Result};

/// Turns the values of each key into lines of output. Each reduce task has a reducer of its own, which gets
/// its keys in ascending order.
#[allow(unused_variables)]
pub trait Reducer<K, V> {
    /// Called before the task's first key, also if it has none.
    fn start(&mut self, context: &mut Context) -> Result {
        Ok(())
    }

    /// Reduces one key. Values that it does not read are passed over.
    fn reduce(&mut self, key: K, values: Values<'_, V>, out: &mut Output) -> Result;

    /// Called after its last key.
    fn finish(&mut self, out: &mut Output) -> Result {
        Ok(())
    }
}

/// The values of a key, by map task and then in the order of emission. They are streamed, so they need not fit
/// into memory.
pub struct Values<'a, V> {
    first: Option<V>,
    rest: &'a mut Input,
}

impl<V: Data> Iterator for Values<'_, V> {
    type Item = V;

    fn next(&mut self) -> Option<V> {
        if self.first.is_some() {
            return self.first.take();
        }
        let pair = self.rest.peek().filter(|pair| pair.key.is_none())?;
        let value = decode(pair.value);
        self.rest.at = pair.end;
        Some(value)
    }
}

struct Input {
    host: Rc<dyn Host>,
    batch: Vec<u8>,
    at: usize,
}

struct Pair<'a> {
    /// Only the first pair of a key has it.
    key: Option<&'a [u8]>,
    value: &'a [u8],
    end: usize,
}

impl Input {
    #[inline]
    fn peek(&mut self) -> Option<Pair<'_>> {
        if self.at == self.batch.len() {
            self.host.read(&mut self.batch);
            self.at = 0;
        }
        let mut rest = Some(&self.batch[self.at..]).filter(|rest| !rest.is_empty())?;
        let (key, value) = (take_u32(&mut rest), take_u32(&mut rest));
        let key = (key != SAME_KEY).then(|| take(&mut rest, key));
        Some(Pair { key, value: take(&mut rest, value), end: self.batch.len() - rest.len() })
    }
}

/// Runs a reduce task.
pub(crate) fn run<K: Data, V: Data>(host: Rc<dyn Host>, reducer: &mut dyn Reducer<K, V>) -> Result {
    let (mut out, mut position) = (Output::new(host.clone()), 0);
    let mut input = Input { host, batch: Vec::new(), at: 0 };
    reducer.start(&mut out)?;
    while let Some(Pair { key, value, end }) = input.peek() {
        let Some(key) = key else {
            input.at = end;
            continue;
        };
        position += 1;
        out.host.replace_position(position);
        let (key, first) = (decode(key), Some(decode(value)));
        input.at = end;
        reducer.reduce(key, Values { first, rest: &mut input }, &mut out)?;
    }
    out.host.replace_position(0);
    reducer.finish(&mut out)?;
    out.flush();
    Ok(())
}

/// The reducer of a job that names none.
pub(crate) struct WritePairs<V>(pub(crate) Option<Box<dyn TableCombiner<V>>>);

impl<K: Data, V: Data> Reducer<K, V> for WritePairs<V> {
    fn reduce(&mut self, key: K, mut values: Values<'_, V>, out: &mut Output) -> Result {
        while let Some(mut total) = values.next() {
            if let Some(combiner) = &self.0 {
                values.by_ref().for_each(|value| combiner.combine(&mut total, value));
            }
            out.write((&key, total));
        }
        Ok(())
    }
}
