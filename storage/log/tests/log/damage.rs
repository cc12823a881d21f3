//! Mutations of a good log, by the scripts in `corpus/scripts` and by a fuzzer.
//!
//! A script is lines of text. `append` makes the log, the other lines change its files while it is
//! closed, in order; a file is `manifest` or a segment's number. The last line says what must come
//! of it: `refused`, `kept` (nothing is missing), or `torn` (only the last append is gone).

use std::fs;
use std::path::PathBuf;
use std::sync::mpsc;

use bytes::Bytes;
use onefold_fuzz::{Target, corpus};
use onefold_log::{Log, LogError, LogOptions, Recovered, Write};
use onefold_types::{GroupId, LogIndex, Term};

const SMALL: LogOptions = LogOptions {
    segment_bytes: 4 << 10,
    retained_bytes: 64 << 10,
    queue_bytes: 1 << 20,
    owner: 7,
    must_exist: false,
    waits_for_room: false,
};
const GROUP: GroupId = GroupId(1);

/// A log that was made by a script, and what it held before it was changed.
struct World {
    folder: tempfile::TempDir,
    appended: u64,
}

impl World {
    fn new() -> Self {
        Self { folder: tempfile::tempdir().unwrap(), appended: 0 }
    }

    fn file(&self, name: &str) -> PathBuf {
        let name =
            name.parse::<u64>().map_or(name.to_owned(), |number| format!("{number:020}.log"));
        self.folder.path().join(name)
    }

    /// `append COUNT BYTES`: so many entries, each an append of its own with a payload of so many
    /// bytes, every third of which is zeros.
    fn append(&mut self, count: u64, bytes: usize) {
        let (log, _) = Log::open(self.folder.path(), SMALL).unwrap();
        for _ in 0..count {
            self.appended += 1;
            let fill = if self.appended.is_multiple_of(3) { 0 } else { 0xA5 };
            let payload = Bytes::from(vec![fill; bytes]);
            let index = LogIndex(self.appended);
            let write = Write::Entry { group: GROUP, term: Term(1), index, kind: 0, payload };
            let (sender, receiver) = mpsc::channel();
            log.append(vec![write], Box::new(move |done| sender.send(done).unwrap())).unwrap();
            receiver.recv().unwrap().unwrap();
        }
        log.close();
    }

    /// Carries out one line. Places beyond a file's end are taken modulo its length.
    fn line(&mut self, line: &str) {
        let words: Vec<&str> = line.split_whitespace().collect();
        let number = |at: usize| words[at].parse::<usize>().unwrap();
        if words[0] == "append" {
            return self.append(number(1) as u64, number(2));
        }
        let path = self.file(words[1]);
        let Ok(mut bytes) = fs::read(&path) else { return };
        match words[0] {
            "remove" => return fs::remove_file(&path).unwrap(),
            "copy" => return fs::write(self.file(words[2]), bytes).unwrap(),
            "cut" => bytes.truncate(number(2)),
            "extend" => bytes.resize(bytes.len() + number(2), 0),
            _ if bytes.is_empty() => {}
            "flip" => {
                let place = number(2) % bytes.len();
                bytes[place] ^= 1 << (number(3) % 8);
            }
            "fill" => {
                let from = number(2) % bytes.len();
                let to = (from + number(3)).min(bytes.len());
                bytes[from..to].fill(number(4) as u8);
            }
            other => panic!("{other} is no step of a script"),
        }
        fs::write(path, bytes).unwrap();
    }

    fn open(&self) -> Result<Recovered, LogError> {
        Log::open(self.folder.path(), SMALL).map(|(_, recovered)| recovered)
    }

    fn entries(&self) -> Result<u64, LogError> {
        let recovered = self.open()?;
        let entries = recovered.get(&GROUP).map_or(0, |group| group.entries.len() as u64);
        for (entry, index) in recovered.get(&GROUP).iter().flat_map(|g| &g.entries).zip(1..) {
            assert_eq!(entry.index, LogIndex(index));
            let fill = if u64::is_multiple_of(index, 3) { 0 } else { 0xA5 };
            assert!(entry.payload.iter().all(|&byte| byte == fill), "entry {index} was changed");
        }
        Ok(entries)
    }
}

fn run(script: &str) -> (World, Option<&str>) {
    let mut world = World::new();
    let mut verdict = None;
    for line in script.lines().map(str::trim).filter(|line| !line.is_empty()) {
        match line {
            "refused" | "kept" | "torn" => verdict = Some(line),
            line if line.starts_with('#') => {}
            line => world.line(line),
        }
    }
    (world, verdict)
}

#[test]
fn every_script_of_the_corpus_ends_as_it_says() {
    for (shown, script) in corpus("scripts") {
        let (world, verdict) = run(&script);
        let outcome = world.entries();
        match verdict.unwrap_or_else(|| panic!("{shown} does not say what must come of it")) {
            "refused" => {
                let error = outcome.err().unwrap_or_else(|| panic!("{shown}: it was opened"));
                assert!(!error.to_string().contains('\n'), "{shown}: {error}");
                let again = world.open().err().map(|error| error.to_string());
                assert_eq!(again, Some(error.to_string()), "{shown}: refused for good");
            }
            "kept" => assert_eq!(outcome.unwrap(), world.appended, "{shown}"),
            _ => assert_eq!(outcome.unwrap(), world.appended - 1, "{shown}"),
        }
    }
}

#[test]
fn fuzz_files() {
    let (good, _) = run("append 5 900\nappend 2 100");
    let names = ["manifest", "1", "2"];
    let files = names.map(|name| fs::read(good.file(name)).unwrap());
    // The first byte says which file is replaced by the others.
    let seeds = (0..).zip(&files).map(|(file, bytes)| [&[file][..], bytes].concat());
    Target::new("files", seeds).cases(400).run(|input| {
        let (file, bytes) = input.split_first().ok_or("it names no file".to_owned())?;
        let (world, changed) = (World::new(), usize::from(*file) % names.len());
        for (at, name) in names.iter().enumerate() {
            fs::write(world.file(name), if at == changed { bytes } else { &files[at] }).unwrap();
        }
        let entries = world.entries().map_err(|error| error.to_string())?;
        // Zeros are what no log can tell from an end; see docs/formats/log.md.
        let erased =
            bytes.iter().zip(&files[changed]).filter(|(new, old)| **new == 0 && **old != 0);
        assert!(entries == good.appended || erased.count() > 0, "only {entries} entries are left");
        Ok::<_, String>(())
    });
}
