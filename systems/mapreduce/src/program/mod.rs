//! The user's code: the built-in jobs, executables, Python and WebAssembly modules.
//!
//! What this module must never do: trust user code. What a command writes is bytes of any kind and
//! length, and it may end, or not end, in any way.

pub(crate) mod aggregate;
mod count_table;
pub(crate) mod grep;
pub(crate) mod index;
pub(crate) mod keys;
pub(crate) mod python;
pub(crate) mod sort;
pub(crate) mod streaming;
pub(crate) mod wasm;
pub(crate) mod wordcount;

use crate::attempt::TaskError;
use crate::input::LineBlock;
use crate::shuffle::Collector;

/// Native code that sees whole lines.
pub(crate) trait LineMapper {
    /// Maps some lines.
    fn map(&mut self, block: &LineBlock, out: &mut Collector<'_>) -> Result<(), TaskError>;

    /// Emits all that is held back.
    fn finish(&mut self, out: &mut Collector<'_>) -> Result<(), TaskError>;
}
