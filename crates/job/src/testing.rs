//! Runs a job natively, through the same batches and encodings as on a cluster.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io::{BufRead, Cursor};
use std::rc::Rc;

use crate::data::decode;
use crate::host::{BATCH_BYTES, BY_HASH, Host, Lookup, SAME_KEY, take, take_u32};
use crate::shuffle::partition_of;
use crate::{Fields, Job, Mapper, Result};

/// A module's memory by default, which decides how much a combiner holds back.
const MEMORY_BYTES: u64 = 1 << 30;

/// A run of a job on this thread and in memory, with one map task for each input.
#[must_use]
pub struct Testing<M: Mapper> {
    job: Box<dyn Fn() -> Job<M>>,
    inputs: Vec<(String, Vec<u8>)>,
    host: TestHost,
}

/// What a job has made.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Outcome {
    /// The content of each part file.
    pub parts: Vec<Vec<u8>>,
    /// Its counters, by the names that it gave them.
    pub counters: BTreeMap<String, u64>,
    /// The lines that its tasks have logged.
    pub log: Vec<String>,
}

impl Outcome {
    /// All part files, one after the other.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.parts.concat()).into_owned()
    }
}

impl<M: Mapper> Testing<M> {
    /// A run with one reducer, of the function that [`export!`](crate::export) is given.
    pub fn new(job: impl Fn() -> Job<M> + 'static) -> Self {
        Self {
            job: Box::new(job),
            inputs: Vec::new(),
            host: TestHost { reducers: 1, ..TestHost::default() },
        }
    }

    /// Adds a file whose lines are records.
    pub fn input(mut self, name: &str, content: impl Into<Vec<u8>>) -> Self {
        self.inputs.push((name.to_owned(), content.into()));
        self
    }

    /// As `--env NAME=VALUE`.
    pub fn parameter(mut self, name: &str, value: impl ToString) -> Self {
        self.host.parameters.insert(name.to_owned(), value.to_string());
        self
    }

    /// As `--file`.
    pub fn side_file(mut self, name: &str, content: impl Into<Vec<u8>>) -> Self {
        self.host.side_files.insert(name.to_owned(), content.into());
        self
    }

    /// As `--reducers`. Each key is in the same part as on a cluster.
    pub fn reducers(mut self, count: u32) -> Self {
        self.host.reducers = count;
        self
    }

    /// Runs the job. Its panics are not caught.
    ///
    /// # Errors
    /// The first that it returns, with the record or key.
    pub fn run(self) -> Result<Outcome> {
        let host = Rc::new(self.host);
        for (name, content) in self.inputs {
            host.begin(&name, records(content), host.reducers == 0);
            (self.job)().map(host.clone()).map_err(|error| match host.position.get() {
                0 => format!("reading {name}: {error}"),
                record => format!("reading {name}: at record {record}: {error}"),
            })?;
        }
        let emitted = host.emitted.take();
        for pairs in shuffle(&emitted, host.reducers) {
            let mut all = grouped(&pairs);
            host.begin("", move |batch| *batch = std::mem::take(&mut all), true);
            (self.job)().reduce(host.clone()).map_err(|error| {
                let index = (host.position.get() as usize).checked_sub(1);
                let Some(group) = index.and_then(|it| groups(&pairs).nth(it)) else { return error };
                let mut key = Vec::new();
                decode::<M::Key>(group[0].key).append_to(&mut key);
                key.pop();
                format!("at the key {:?}: {error}", String::from_utf8_lossy(&key)).into()
            })?;
        }
        Ok(host.outcome.take())
    }
}

/// Fills batches with the lines of a file.
fn records(content: Vec<u8>) -> impl FnMut(&mut Vec<u8>) {
    let mut file = Cursor::new(content);
    move |batch| {
        while batch.len() < BATCH_BYTES {
            let offset = file.position();
            let Ok(length @ 1..) = file.skip_until(b'\n') else { return };
            let line = &file.get_ref()[offset as usize..][..length];
            let line = line.strip_suffix(b"\r\n").or(line.strip_suffix(b"\n")).unwrap_or(line);
            batch.extend_from_slice(&offset.to_le_bytes());
            batch.extend_from_slice(&(line.len() as u32).to_le_bytes());
            batch.extend_from_slice(line);
        }
    }
}

#[derive(Clone, Copy)]
struct Pair<'a> {
    /// The key's first bytes, which decide most comparisons.
    prefix: u64,
    key: &'a [u8],
    value: &'a [u8],
}

/// The sorted pairs of each partition.
fn shuffle(mut emitted: &[u8], reducers: u32) -> Vec<Vec<Pair<'_>>> {
    let mut partitions = vec![Vec::new(); reducers as usize];
    while !emitted.is_empty() {
        let [partition, key, value] = [(); 3].map(|()| take_u32(&mut emitted));
        let (key, value) = (take(&mut emitted, key), take(&mut emitted, value));
        let partition = if partition == BY_HASH { partition_of(key, reducers) } else { partition };
        let prefix = u64::from_be_bytes(std::array::from_fn(|at| *key.get(at).unwrap_or(&0)));
        partitions[partition as usize].push(Pair { prefix, key, value });
    }
    for pairs in &mut partitions {
        pairs.sort_by_key(|pair| (pair.prefix, pair.key));
    }
    partitions
}

fn groups<'a>(pairs: &'a [Pair<'a>]) -> impl Iterator<Item = &'a [Pair<'a>]> {
    pairs.chunk_by(|a, b| a.key == b.key)
}

/// Sorted pairs as a reducer reads them.
fn grouped(pairs: &[Pair<'_>]) -> Vec<u8> {
    let mut batch = Vec::new();
    for (index, pair) in groups(pairs).flat_map(|group| group.iter().enumerate()) {
        let key = (index == 0).then_some(pair.key);
        batch.extend_from_slice(&key.map_or(SAME_KEY, |key| key.len() as u32).to_le_bytes());
        batch.extend_from_slice(&(pair.value.len() as u32).to_le_bytes());
        batch.extend_from_slice(key.unwrap_or_default());
        batch.extend_from_slice(pair.value);
    }
    batch
}

type Batches = Box<dyn FnMut(&mut Vec<u8>)>;

#[derive(Default)]
struct TestHost {
    parameters: BTreeMap<String, String>,
    side_files: BTreeMap<String, Vec<u8>>,
    reducers: u32,
    file: RefCell<String>,
    input: RefCell<Option<Batches>>,
    position: Cell<u64>,
    emitted: RefCell<Vec<u8>>,
    outcome: RefCell<Outcome>,
}

impl TestHost {
    /// Begins a task.
    fn begin(&self, file: &str, input: impl FnMut(&mut Vec<u8>) + 'static, has_part: bool) {
        self.file.replace(file.to_owned());
        self.input.replace(Some(Box::new(input)));
        self.outcome.borrow_mut().parts.extend(has_part.then(Vec::new));
    }
}

impl Host for TestHost {
    fn read(&self, batch: &mut Vec<u8>) {
        batch.clear();
        self.input.borrow_mut().as_mut().expect("a task has begun")(batch);
    }

    fn emit(&self, pairs: &[u8]) {
        self.emitted.borrow_mut().extend_from_slice(pairs);
    }

    fn write(&self, lines: &[u8]) {
        let parts = &mut self.outcome.borrow_mut().parts;
        parts.last_mut().expect("a task that writes has a part").extend_from_slice(lines);
    }

    fn get(&self, kind: Lookup, name: &str) -> Option<Vec<u8>> {
        let text = match (kind, name) {
            (Lookup::SideFile, _) => return self.side_files.get(name).cloned(),
            (Lookup::Parameter, _) => self.parameters.get(name)?.clone(),
            (Lookup::Property, "file") => self.file.borrow().clone(),
            (Lookup::Property, "reducers") => self.reducers.to_string(),
            (Lookup::Property, "memory") => MEMORY_BYTES.to_string(),
            (Lookup::Property, _) => return None,
        };
        Some(text.into_bytes())
    }

    fn count(&self, name: &str, amount: u64) {
        *self.outcome.borrow_mut().counters.entry(name.to_owned()).or_default() += amount;
    }

    fn log(&self, line: &str) {
        self.outcome.borrow_mut().log.push(line.to_owned());
    }

    fn replace_position(&self, position: u64) -> u64 {
        self.position.replace(position)
    }
}
