//! The record of a run: always as a hash, and on request as text.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64_with_seed;

pub(super) struct Trace {
    pub(super) hash: u64,
    text: Option<BufWriter<File>>,
}

impl Trace {
    pub(super) fn new(path: Option<&Path>) -> io::Result<Self> {
        Ok(Self { hash: 0, text: path.map(File::create).transpose()?.map(BufWriter::new) })
    }

    /// Records that a thread goes on after a system call.
    pub(super) fn note_call(&mut self, now: Duration, thread: u64, number: libc::c_long) {
        let words = [now.as_nanos() as u64, thread, number as u64].map(u64::to_le_bytes);
        self.hash = xxh3_64_with_seed(words.as_flattened(), self.hash);
        self.note(now, format_args!("thread {thread} call {number}"));
    }

    /// Records the bytes of a packet.
    pub(super) fn note_bytes(&mut self, now: Duration, socket: u64, bytes: &[u8]) {
        self.hash = xxh3_64_with_seed(bytes, self.hash);
        self.note(now, format_args!("socket {socket} sends {}", bytes.escape_ascii()));
    }

    /// Adds a line that only helps the reader.
    pub(super) fn note(&mut self, now: Duration, line: std::fmt::Arguments<'_>) {
        if let Some(text) = &mut self.text {
            writeln!(text, "{:.6} {line}", now.as_secs_f64()).expect("the trace can be written");
        }
    }
}
