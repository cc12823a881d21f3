//! Map and reduce in Rust. The same [`Job`] runs natively in a unit test and, built for
//! `wasm32-unknown-unknown`, on a cluster: `onefold mr run job.wasm`.
//!
//! ```
//! use onefold_job::{Emitter, Job, Mapper, Record, Result, Sum, Testing};
//!
//! struct Words;
//!
//! impl Mapper for Words {
//!     type Key = String;
//!     type Value = u64;
//!
//!     fn map(&mut self, record: Record, out: &mut Emitter<Self>) -> Result {
//!         record.words()?.for_each(|word| out.emit(word, 1));
//!         Ok(())
//!     }
//! }
//!
//! fn job() -> Job<Words> {
//!     Job::new(Words).combiner(Sum)
//! }
//!
//! onefold_job::export!(job);
//!
//! let outcome = Testing::new(job).input("hamlet", "to be or not to be").run()?;
//! assert_eq!(outcome.text(), "be\t2\nnot\t1\nor\t1\nto\t2\n");
//! # Result::<()>::Ok(())
//! ```
//!
//! The guide is `docs/mapreduce/rust.md`.

mod context;
mod data;
mod host;
mod job;
mod map;
#[cfg(target_arch = "wasm32")]
#[doc(hidden)]
pub mod module;
mod output;
mod reduce;
mod shuffle;
mod table;
mod testing;
mod words;

pub use context::Context;
pub use data::{Data, Decoder, Encode};
pub use job::Job;
pub use map::{Emitter, Mapper, Record};
pub use output::{Fields, Output};
pub use reduce::{Reducer, Values};
pub use shuffle::{ByFirst, Combiner, Partitioner, Sum};
pub use testing::{Outcome, Testing};

/// An error fails the task, like a panic. Its message is shown with the file and record, or with the key.
pub type Result<T = (), E = Box<dyn std::error::Error>> = std::result::Result<T, E>;

/// Makes a `cdylib` the module of the [`Job`] that a function returns. Each task calls that function once.
#[macro_export]
macro_rules! export {
    ($job:expr) => {
        #[cfg(target_arch = "wasm32")]
        #[allow(unsafe_code)]
        const _: () = {
            #[unsafe(export_name = "map")]
            extern "C" fn __map() {
                $crate::module::map($job);
            }
            #[unsafe(export_name = "reduce")]
            extern "C" fn __reduce() {
                $crate::module::reduce($job);
            }
            #[unsafe(export_name = "describe")]
            extern "C" fn __describe() {
                $crate::module::describe($job);
            }
        };
        // Checks its type, and keeps it from being dead code, on every target.
        const _: fn() = || {
            let _ = $crate::Testing::new($job);
        };
    };
}
