//! Captures and restores a program's whole state.

use std::sync::Arc;

use onefold_pair::limits::CHUNK_BYTES;
use onefold_pair::{Chunk, Fault, Image};
use wasmtime::{Instance, Memory, Store};

use crate::rewrite::Parts;
use crate::trusted::memory::{Memories, Region, Written};
use crate::variables::Variables;

/// Bytes by which a memory grows.
const GROWTH_BYTES: usize = 64 << 10;

/// What is compared at once when a state is given back, so that the same bytes are not written again.
const PAGE_BYTES: usize = 4 << 10;

/// Where a program's state is, and what is known of it.
pub(crate) struct State {
    memory: Memory,
    region: Arc<Region>,
    variables: Variables,
    /// What the memory holds, but for the pages that were written since.
    known: Vec<Option<Arc<Chunk>>>,
}

impl State {
    /// The state of a new instance.
    pub(crate) fn of<T>(
        instance: &Instance,
        store: &mut Store<T>,
        memories: &Memories,
        parts: &Parts,
    ) -> Self {
        let memory = instance.get_memory(&mut *store, "memory");
        let memory = memory.expect("the module was checked for it");
        let region = memories.take(memory, store).expect("it was made there");
        let variables = Variables::of(instance, store, parts);
        Self { memory, region, variables, known: Vec::new() }
    }

    pub(crate) const fn memory(&self) -> Memory {
        self.memory
    }

    /// The state as it is. Only what was written since the last image is looked at.
    pub(crate) fn image<T>(&mut self, store: &mut Store<T>) -> Image {
        let rest = self.variables.encode(store);
        let written = self.region.written(true);
        let memory = self.memory.data(&*store);
        self.known.resize(memory.len() / CHUNK_BYTES, None);
        for (index, is_untouched) in chunks(written) {
            let known = &mut self.known[index];
            if is_untouched {
                *known = None;
                continue;
            }
            let bytes = &memory[index * CHUNK_BYTES..][..CHUNK_BYTES];
            if is_zero(bytes) {
                *known = None;
            } else if known.as_ref().is_none_or(|known| known.bytes() != bytes) {
                *known = Some(Arc::new(Chunk::new(bytes)));
            }
        }
        Image { chunks: self.known.clone(), rest: rest.into() }
    }

    /// Goes back to a state; only what differs is written. Says no, and does nothing, if that takes a new
    /// instance.
    pub(crate) fn restore<T>(
        &mut self,
        store: &mut Store<T>,
        image: &Image,
    ) -> Result<bool, Fault> {
        let size = image.chunks.len() * CHUNK_BYTES;
        let minimum = self.memory.ty(&*store).minimum() * GROWTH_BYTES as u64;
        let is_ours = size.is_multiple_of(GROWTH_BYTES)
            && size as u64 >= minimum
            && image.chunks.iter().flatten().all(|chunk| chunk.bytes().len() == CHUNK_BYTES);
        let values = self.variables.decode(store, &image.rest).filter(|_| is_ours);
        let values = values.ok_or_else(|| Fault::new("the state is one of another program"))?;
        if self.variables.is_longer(store, &values) {
            return Ok(false);
        }
        self.variables.set(store, values)?;
        self.resize(store, size)?;

        let mut written = vec![None; image.chunks.len()];
        for (index, is_untouched) in chunks(self.region.written(false)) {
            written[index] = Some(is_untouched);
        }
        self.known.resize(image.chunks.len(), None);
        let memory = self.memory.data_mut(&mut *store).chunks_mut(CHUNK_BYTES);
        let chunks = self.known.iter_mut().zip(&image.chunks).zip(written);
        for (((known, chunk), written), bytes) in chunks.zip(memory) {
            let is_same = match (&known, chunk) {
                (Some(known), Some(chunk)) => Arc::ptr_eq(known, chunk),
                (None, None) => true,
                _ => false,
            };
            match (written, chunk) {
                (None, _) if is_same => continue,
                (Some(true), None) => {}
                _ => put(chunk.as_deref(), bytes),
            }
            known.clone_from(chunk);
        }
        Ok(true)
    }

    /// See [`Variables::reset_stack_pointers`]. `initial` is the image of a new instance.
    pub(crate) fn reset_stack_pointers<T>(
        &self,
        store: &mut Store<T>,
        initial: &Image,
    ) -> Result<(), Fault> {
        let values = self.variables.decode(store, &initial.rest);
        let values = values.ok_or_else(|| Fault::new("the state is one of another program"))?;
        self.variables.reset_stack_pointers(store, &values)
    }

    fn resize<T>(&mut self, store: &mut Store<T>, size: usize) -> Result<(), Fault> {
        let before = self.memory.data_size(&*store);
        if size < before {
            self.known.truncate(size / CHUNK_BYTES);
            self.region.shrink(store, self.memory, size).map_err(Fault::new)?;
        } else {
            let more = (size - before) / GROWTH_BYTES;
            self.memory.grow(&mut *store, more as u64).map_err(|error| {
                Fault::new(format_args!("this machine lacks memory for the state: {error:#}"))
            })?;
        }
        Ok(())
    }
}

/// The chunks in which written pages lie, and whether nothing of one was ever touched.
fn chunks(written: Vec<Written>) -> impl Iterator<Item = (usize, bool)> {
    let mut next = 0;
    written.into_iter().flat_map(move |Written { bytes, is_untouched }| {
        let first = next.max(bytes.start / CHUNK_BYTES);
        next = bytes.end.div_ceil(CHUNK_BYTES);
        (first..next).map(move |index| {
            let (start, end) = (index * CHUNK_BYTES, (index + 1) * CHUNK_BYTES);
            (index, is_untouched && bytes.start <= start && end <= bytes.end)
        })
    })
}

/// Makes bytes those of a chunk.
fn put(chunk: Option<&Chunk>, bytes: &mut [u8]) {
    for (index, page) in bytes.chunks_mut(PAGE_BYTES).enumerate() {
        match chunk.map(|chunk| &chunk.bytes()[index * PAGE_BYTES..][..PAGE_BYTES]) {
            Some(right) if right != page => page.copy_from_slice(right),
            None if !is_zero(page) => page.fill(0),
            _ => {}
        }
    }
}

fn is_zero(bytes: &[u8]) -> bool {
    // In steps that the compiler makes vectors of.
    bytes.chunks(256).all(|part| part.iter().fold(0, |all, byte| all | byte) == 0)
}
