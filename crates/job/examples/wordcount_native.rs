//! The job of `wordcount.rs` as a native program, to measure what WebAssembly costs: `wordcount_native FILE…`.
//!
//! It has one thread, one map task for each file and one reducer, and holds all input in memory.

use std::io::Write;

use onefold_job::{Result, Testing};

#[path = "wordcount.rs"]
mod wordcount;

fn main() -> Result {
    let mut run = Testing::new(wordcount::job);
    for path in std::env::args().skip(1) {
        run = run.input(&path, std::fs::read(&path).map_err(|error| format!("{path}: {error}"))?);
    }
    Ok(std::io::stdout().write_all(&run.run()?.parts[0])?)
}
