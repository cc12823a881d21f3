//! The host's side of suspension: it keeps the frames, and resumes them.

use std::sync::Arc;

use onefold_pair::Fault;
use serde::{Deserialize, Serialize};
use wasmtime::{Caller, Global, Instance, Linker, Result, Store, TypedFunc, Val};

use super::{
    FUNCTIONS_PER_RESUMER, IMPORTS, MODULE, SAVE, STATE, SUSPEND, register_name, resumer_name,
};
use crate::limits::SAVED_STACK_BYTES_MAX;

/// What a frame counts for beside its words.
const FRAME_OVERHEAD_BYTES: usize = 64;

/// A call that is suspended.
#[derive(Debug, Serialize, Deserialize)]
struct Frame {
    function: u32,
    site: u32,
    first_register: u32,
    words: Vec<u64>,
}

impl Frame {
    const fn bytes(&self) -> usize {
        FRAME_OVERHEAD_BYTES + 8 * self.words.len()
    }
}

/// A saved call stack.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Frames {
    /// The innermost comes last.
    frames: Vec<Frame>,
    bytes: usize,
}

/// What the pass has added to an instance.
struct Exports {
    state: Global,
    registers: Vec<Global>,
    resumers: Vec<TypedFunc<u32, ()>>,
}

/// The stack of one instance. It lives in the instance's store.
#[derive(Default)]
pub(crate) struct Stack {
    saved: Frames,
    /// The frames that are being saved, from the innermost.
    unwound: Vec<Frame>,
    exports: Option<Arc<Exports>>,
}

impl Stack {
    pub(crate) fn of<T>(instance: &Instance, store: &mut Store<T>) -> Self {
        let state = instance.get_global(&mut *store, STATE).expect("the pass has added it");
        let registers = (0..)
            .map_while(|number| instance.get_global(&mut *store, &register_name(number)))
            .collect();
        let resumers = (0..)
            .map_while(|number| instance.get_typed_func(&mut *store, &resumer_name(number)).ok())
            .collect();
        Self { exports: Some(Arc::new(Exports { state, registers, resumers })), ..Self::default() }
    }

    fn exports(&self) -> Arc<Exports> {
        self.exports.clone().expect("a program has its stack before it runs")
    }

    pub(crate) const fn is_suspended(&self) -> bool {
        !self.saved.frames.is_empty()
    }

    pub(crate) const fn frames(&self) -> &Frames {
        &self.saved
    }

    pub(crate) fn restore(&mut self, frames: Frames) {
        self.saved = frames;
        self.unwound.clear();
    }

    /// To be called when an exported function has returned. True if it has suspended itself.
    pub(crate) fn end_call(&mut self) -> bool {
        let is_unwound = !self.unwound.is_empty();
        self.saved.frames.extend(self.unwound.drain(..).rev());
        is_unwound
    }
}

/// Defines the imports of a rewritten module.
pub(crate) fn define<T: AsMut<Stack> + 'static>(linker: &mut Linker<T>) -> Result<()> {
    linker.func_wrap(MODULE, IMPORTS[SUSPEND as usize].0, |mut caller: Caller<'_, T>| {
        caller.data_mut().as_mut().exports().state.set(caller, Val::I32(-1))
    })?;
    linker.func_wrap(MODULE, IMPORTS[SAVE as usize].0, save::<T>)?;
    Ok(())
}

fn save<T: AsMut<Stack>>(
    mut caller: Caller<'_, T>,
    function: u32,
    site: u32,
    first_register: u32,
    count: u32,
) -> Result<()> {
    let exports = caller.data_mut().as_mut().exports();
    let registers = exports.registers.iter().skip(first_register as usize).take(count as usize);
    let words =
        registers.map(|register| register.get(&mut caller).unwrap_i64().cast_unsigned()).collect();
    let frame = Frame { function, site, first_register, words };
    let stack = caller.data_mut().as_mut();
    stack.saved.bytes += frame.bytes();
    stack.unwound.push(frame);
    // Saved frames leave the machine's stack, so its bound would never end a recursion that waits.
    if stack.saved.bytes > SAVED_STACK_BYTES_MAX {
        return Err(wasmtime::Trap::StackOverflow.into());
    }
    Ok(())
}

/// Forgets a suspended call, so that the next one begins at its start.
pub(crate) fn abandon<T: AsMut<Stack>>(store: &mut Store<T>) -> Result<()> {
    let stack = store.data_mut().as_mut();
    stack.restore(Frames::default());
    stack.exports().state.set(store, Val::I32(0))
}

/// Goes on with a suspended call until it returns, or is suspended again.
pub(crate) fn resume<T: AsMut<Stack>>(store: &mut Store<T>) -> Result<()> {
    let exports = store.data_mut().as_mut().exports();
    loop {
        let saved = &mut store.data_mut().as_mut().saved;
        let Some(frame) = saved.frames.pop() else { return Ok(()) };
        saved.bytes = saved.bytes.saturating_sub(frame.bytes());
        for (register, word) in
            exports.registers.iter().skip(frame.first_register as usize).zip(frame.words)
        {
            register.set(&mut *store, Val::I64(word.cast_signed()))?;
        }
        exports.state.set(&mut *store, Val::I32(frame.site.cast_signed()))?;
        let function = frame.function as usize;
        let resumer = exports.resumers.get(function / FUNCTIONS_PER_RESUMER);
        let resumer =
            resumer.ok_or_else(|| Fault::new("the saved stack is one of another program"))?;
        resumer.call(&mut *store, (function % FUNCTIONS_PER_RESUMER) as u32)?;
        if store.data_mut().as_mut().end_call() {
            return Ok(());
        }
    }
}
