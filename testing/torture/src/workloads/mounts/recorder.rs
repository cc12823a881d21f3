//! The files of a round, and how a client enters what it does to them into the history.

use std::collections::BTreeSet;
use std::sync::Arc;

use onefold_checker::history::Nanos;
use parking_lot::Mutex;

use super::history::{EMPTY, GARBLED, History, NEVER, Read, Tail, Write, digest};
use crate::excuses::Excuses;
use crate::workloads::payload;

/// The file that is replaced as a whole. It is there from the beginning.
pub const SAVED: &str = "saved";

/// Pages of a table. A write fills one with one byte, so a read that overlaps it still shows whose bytes it got.
pub const PAGES: u64 = 6;

/// All clients go on to new files so often. That bounds what a write without an answer can excuse.
const GENERATION_NANOS: Nanos = 8_000_000_000;

/// One client's way into the history.
#[derive(Clone)]
pub struct Recorder {
    pub history: Arc<Mutex<History>>,
    pub excuses: Arc<Excuses>,
    pub page_bytes: u64,
    /// Names the client.
    pub by: String,
}

/// A write whose outcome is unknown so far.
pub struct Begun {
    name: String,
    position: usize,
}

/// The name of a page's register.
pub fn page_of(table: &str, page: u64) -> String {
    format!("page {page} of {table}")
}

impl Recorder {
    pub fn now(&self) -> Nanos {
        self.excuses.now()
    }

    /// The file of a kind that is in use now.
    pub fn current(&self, kind: &str) -> String {
        format!("{kind}-{}", self.now() / GENERATION_NANOS)
    }

    pub fn count(&self, what: &'static str) {
        self.history.lock().count(what);
    }

    fn write(&self, value: u64, call: &str, called: Nanos) -> Write {
        let by = format!("{call} at {}", self.by);
        Write { value, by, is_mapped: call == "store", called, synced: NEVER }
    }

    pub fn begin_write(&self, register: &str, value: u64, call: &str, called: Nanos) -> Begun {
        let mut history = self.history.lock();
        let writes = &mut history.register(register).writes;
        writes.push(self.write(value, call, called));
        Begun { name: register.to_owned(), position: writes.len() - 1 }
    }

    pub fn end_write(&self, begun: &Begun) {
        self.history.lock().register(&begun.name).writes[begun.position].synced = self.now();
    }

    pub fn begin_append(&self, log: &str, record: u64, call: &str) -> Begun {
        let mut history = self.history.lock();
        let writes = &mut history.log(log).writes;
        writes.push(self.write(record, call, self.now()));
        Begun { name: log.to_owned(), position: writes.len() - 1 }
    }

    pub fn end_append(&self, begun: &Begun) {
        self.history.lock().log(&begun.name).writes[begun.position].synced = self.now();
        self.count("appends");
    }

    fn saw(&self, register: &str, value: u64, opened: Nanos) {
        let read = Read { value, by: self.by.clone(), during: opened..self.now() };
        self.history.lock().register(register).reads.push(read);
    }

    /// For a file that is written as a whole.
    pub fn saw_whole(&self, file: &str, content: &[u8], opened: Nanos) {
        let value = if content.is_empty() { Some(EMPTY) } else { payload::of(content) };
        self.saw(file, value.unwrap_or(GARBLED), opened);
        self.count("reads");
    }

    pub fn saw_table(&self, table: &str, mut content: Vec<u8>, opened: Nanos) {
        content.resize(content.len().max((PAGES * self.page_bytes) as usize), 0);
        for (page, bytes) in (0..).zip(content.chunks(self.page_bytes as usize)) {
            let runs = bytes.chunk_by(u8::eq);
            let values: BTreeSet<u8> = runs.map(|run| run[0]).collect();
            for value in values {
                self.saw(&page_of(table, page), value.into(), opened);
            }
        }
        self.count("reads");
    }

    /// The bytes from an offset to the end of a log, which then had this size.
    pub fn saw_tail(&self, log: &str, offset: usize, bytes: &[u8], size: usize, opened: Nanos) {
        let range = offset..offset + bytes.len();
        let tail = Tail { by: self.by.clone(), opened, range, digest: digest(bytes), size };
        self.history.lock().log(log).tails.push(tail);
        self.count("reads");
    }
}
