//! The namespace beside the flat model.

use onefold_files_api::etag::has_appended;
use onefold_files_api::{ErrorKind, FileInfo};

use super::flat::{File, Flat, Kept, Outcome, Page, page};
use super::listener::Listener;
use super::steps::{Step, native_step, step, versions_step};
use super::*;

const HEADER: &str = "x-header";

/// What the model knows of a file.
fn file(info: &FileInfo) -> File {
    let etag = Some(info.etag.clone()).filter(|etag| !has_appended(etag));
    File { etag, size: info.size, header: info.attributes.headers.get(HEADER).cloned() }
}

fn if_absent(absent: bool) -> Condition {
    if absent { Condition::IfAbsent } else { Condition::Always }
}

fn everything() -> ListRequest {
    ListRequest { bucket: BUCKET.to_owned(), limit: 1000, ..ListRequest::default() }
}

/// Both sides of one run: the namespace and the model.
struct Pair {
    store: Store,
    model: Flat,
    /// Keys and ids, in the order of their creation.
    uploads: Vec<(String, String)>,
    chunk: ChunkId,
    used: u32,
}

impl Pair {
    fn new() -> Self {
        let mut store = with_bucket();
        let chunk = store.allocate(&[1, 2, 3]);
        Self { store, model: Flat::default(), uploads: Vec::new(), chunk, used: 0 }
    }

    /// Runs a command, which has to end as it did in the model.
    fn expect<T>(&mut self, expected: Outcome<T>, command: Command) -> Option<Reply> {
        let actual = self.store.run(command);
        assert_eq!(actual.as_ref().err().map(FilesError::kind), expected.err(), "{actual:?}");
        actual.ok()
    }

    fn content(&mut self, length: u32) -> Content {
        if length == 0 {
            return Content::default();
        }
        self.used += length;
        Content::in_chunks(vec![extent(self.chunk, self.used - length, length)])
    }

    fn put(&mut self, key: String, condition: Condition, number: u8) {
        let etag = format!("etag{}", number % 4);
        let expected = self.model.put(&key, File::new(Some(&etag), number.into()), &condition);
        let options = CreateOptions { condition, ..CreateOptions::default() };
        let content = self.content(number.into());
        let put = Command::PutFile { bucket: BUCKET.to_owned(), key, content, etag, options };
        self.expect(expected, if number.is_multiple_of(3) { put } else { put.keeping() });
    }

    fn copy(&mut self, from: &str, to: &str, absent: bool) {
        let options = CopyOptions { condition: if_absent(absent), ..CopyOptions::default() };
        let expected = self.model.copy(from, 0, to, &options.condition);
        self.expect(expected, Command::Copy { from: path(from), to: path(to), options });
    }

    fn part(&mut self, at: usize, number: u16, bytes: u8) {
        let Some((key, upload)) = self.uploads.get(at).cloned() else { return };
        let etag = format!("part{}", bytes % 2);
        let parts = self.model.uploads.get_mut(&(key.clone(), at)).ok_or(ErrorKind::NoSuchUpload);
        let expected = parts.map(|all| all.insert(number, File::new(Some(&etag), bytes.into())));
        let options = FinishOptions { etag: Some(etag.clone()), ..FinishOptions::default() };
        let (content, bucket) = (self.content(bytes.into()), BUCKET.to_owned());
        let put = Command::PutPart { bucket, key, upload, number, content, etag, options };
        self.expect(expected, put);
    }

    fn complete(&mut self, at: usize, numbers: &[u16], absent: bool) {
        let Some((key, upload)) = self.uploads.get(at).cloned() else { return };
        let parts: Vec<_> = numbers.iter().map(|number| (*number, "part0".to_owned())).collect();
        let (bucket, condition) = (BUCKET.to_owned(), if_absent(absent));
        let expected = self.model.complete(&(key.clone(), at), &parts, "whole", &condition);
        let options = FinishOptions { etag: Some("whole".to_owned()), ..FinishOptions::default() };
        let complete = Command::CompleteUpload { bucket, key, upload, parts, condition, options };
        self.expect(expected, complete);
    }

    fn list(&self, request: &ListRequest) {
        let all = self.model.below("").into_iter();
        let rest = all.filter(|(key, _)| Some(key) > request.start_after.as_ref());
        let expected = page(rest, request);
        let actual = self.store.query().list(request).unwrap();
        let entries = actual.entries.into_iter().map(|entry| (entry.key, file(&entry.info)));
        assert_eq!(Vec::from_iter(entries), expected.entries, "{request:?}");
        assert_eq!(actual.common_prefixes, expected.common_prefixes, "{request:?}");
        assert_eq!(actual.next, expected.next.map(|(key, _)| key), "{request:?}");
    }

    fn list_uploads(&self, prefix: &str, after: Option<(String, Option<usize>)>, limit: usize) {
        // A place beyond all uploads has no id, and skips all of its key.
        let after = after.map(|(key, at)| (key, at.unwrap_or(usize::MAX)));
        let open = self.model.uploads.keys().filter(|(key, _)| key.starts_with(prefix));
        let rest = open.filter(|upload| Some(*upload) > after.as_ref()).take(limit);
        let expected: Vec<_> = rest.map(|(_, at)| self.uploads[*at].clone()).collect();
        let after = after.map(|(key, at)| (key, self.uploads.get(at).map(|(_, id)| id.clone())));
        let actual = self.store.query().uploads(BUCKET, prefix, after.as_ref(), limit).unwrap();
        let actual = actual.uploads.into_iter().map(|info| (info.key, info.upload));
        assert_eq!(Vec::from_iter(actual), expected);
    }

    /// One of all versions: its key, its place in the model's list, and its name in the namespace.
    fn version(&self, at: usize) -> Option<(String, usize, Version)> {
        let (key, place) = self.model.versions().into_iter().nth(at)?;
        Some((key, place, self.list_versions(everything(), None)[at].version))
    }

    /// Compares the page after one of all versions, or now and then after all of its key.
    fn list_versions(&self, mut request: ListRequest, at: Option<usize>) -> Vec<VersionEntry> {
        let (mut rest, mut after) = (self.model.versions(), None);
        if let Some(at) = at
            && let Some((key, _, version)) = self.version(at)
        {
            let version = (at % 3 > 0).then_some(version);
            rest.drain(..=at);
            rest.retain(|(later, _)| version.is_some() || *later != key);
            request.start_after = Some(key.clone());
            after = Some((key, version));
        }
        let rest = rest.into_iter().map(|(key, place)| {
            let kept = self.model.keys[&key][place].clone();
            (key, (place == 0, kept))
        });
        let expected = page(rest, &request);
        let ListRequest { bucket, prefix, delimiter, limit, .. } = request;
        let request = VersionsRequest { bucket, prefix, delimiter, after, limit };
        let actual = self.store.query().list_versions(&request).unwrap();
        let shape = |entry: &VersionEntry| {
            let (is_null, file) = (entry.version == Version::Null, entry.file.as_ref().map(file));
            (entry.key.clone(), (entry.is_latest, Kept { is_null, file }))
        };
        let shaped = Page {
            entries: actual.entries.iter().map(shape).collect(),
            common_prefixes: actual.common_prefixes,
            next: actual.next.map(|(key, version)| (key, version.is_some())),
        };
        assert_eq!(shaped, expected, "{request:?}");
        actual.entries
    }

    /// Says whether there was anything to remove, and whether a marker came or went.
    fn remove_target(&mut self, target: RemoveTarget) -> Outcome<(bool, bool)> {
        let (bucket, targets) = (BUCKET.to_owned(), vec![target]);
        let reply = self.store.run(Command::RemoveVersions { bucket, targets }).unwrap();
        let Reply::RemovedVersions(all) = reply else { panic!("another reply") };
        let removed = all[0].as_ref().map_err(FilesError::kind)?;
        Ok((removed.existed, removed.is_marker))
    }

    /// When everything is removed and given up, nothing is left.
    fn tidy_up(&mut self) {
        let (bucket, prefix, limit) = (BUCKET.to_owned(), String::new(), 1000);
        let removal = Removal::Undoable;
        self.store.run(Command::RemovePrefix { bucket, prefix, limit, removal }).unwrap();
        (0..self.uploads.len()).for_each(|at| self.run(Step::Abort(at)));
        let more = Ok(Reply::Progress { more: true });
        while self.store.run(Command::Merge { limit: 3 }) == more {}
        while self.store.run(Command::Purge { grace_ms: 0, limit: 3 }) == more {}
        while self.store.run(Command::Reclaim { limit: 3 }) == more {}
        self.store.check();
        let left = *b"ADEMTXY";
        assert_eq!(left.map(|tag| self.store.keys_of(tag).len()), [0; 7]);
        assert_eq!(self.store.chunk(self.chunk).unwrap().references, 0);
    }

    /// Keys below a folder in the model.
    fn below(&self, folder: &str) -> Vec<String> {
        self.model.below(folder).into_keys().collect()
    }

    fn snapshot(&mut self, from: &str, to: &str) {
        let copies = self.model.moved(from, to);
        let is_possible = !copies.is_empty() && self.below(to).is_empty();
        let copied = self.store.run(Command::Snapshot { from: path(from), to: path(to) });
        assert_eq!(copied.is_ok(), is_possible, "{copied:?}");
        if is_possible {
            assert!(matches!(copied, Ok(Reply::Totals(sum)) if sum.files == copies.len() as u64));
            copies.into_iter().for_each(|(key, file)| self.model.set(&key, Some(file)));
        }
    }

    fn replace(&mut self, from: &str, to: &str) {
        let expected = self.model.move_folder(from, to, true);
        self.expect(expected, Command::Replace { from: path(from), to: path(to) });
    }

    fn append(&mut self, key: String, lengths: &[u8]) {
        let lengths: Vec<u64> = lengths.iter().map(|length| (*length).into()).collect();
        let total = lengths.iter().sum::<u64>();
        let expected = self.model.append(&key, total);
        let (bucket, options) = (BUCKET.to_owned(), CreateOptions::default());
        let extents = self.content(total as u32).extents;
        let append = Command::Append { bucket, key, extents, lengths, options, offset: None };
        if let Some(Reply::Appended(actual)) = self.expect(expected, append) {
            assert_eq!(Ok((actual.offset, actual.size)), expected);
        }
    }

    /// Changes a part of a file, of which the model only knows the size.
    fn change(&mut self, key: String, at: u64, bytes: Option<u8>) {
        let Some(file) = self.store.query().find_file(BUCKET, &key).unwrap() else { return };
        let size = file.info.size;
        let bucket = BUCKET.to_owned();
        let (command, next) = match bytes {
            None => (Command::Truncate { file: path(&key), size: at }, at),
            Some(bytes) => {
                let extents = self.content(bytes.into()).extents;
                let (offset, key, etag) = (at, key.clone(), None);
                let next = size.max(at + u64::from(bytes));
                (Command::WriteAt { bucket, key, offset, extents, etag }, next)
            }
        };
        let Reply::File(info) = self.store.run(command).unwrap() else { panic!("another reply") };
        assert_eq!(info.size, next);
        self.model.set(&key, Some(File::new(None, next)));
    }

    /// Brings a file back, which is then as it was; also after the one before it was there again.
    fn restore(&mut self, key: &str) {
        let Some(file) = self.store.query().find_file(BUCKET, key).unwrap() else { return };
        let exchange = Command::Exchange(path(key));
        if self.store.run(exchange.clone()).is_ok() {
            self.store.check();
            self.store.run(exchange).unwrap();
            assert_eq!(self.store.query().find_file(BUCKET, key).unwrap(), Some(file.clone()));
        }
        let (bucket, keys) = (BUCKET.to_owned(), vec![key.to_owned()]);
        let removal = Removal::Undoable;
        self.store.run(Command::Remove { bucket, keys, removal }).unwrap();
        let restore = Command::Restore { path: path(key), to: None };
        self.store.run(restore.clone()).unwrap();
        assert_eq!(self.store.query().find_file(BUCKET, key).unwrap(), Some(file));
        assert!(self.store.run(restore).is_err(), "it is there");
    }

    fn run(&mut self, step: Step) {
        let bucket = BUCKET.to_owned();
        match step {
            Step::Put(key, condition, number) => self.put(key, condition, number),
            Step::Remove(keys) => {
                let expected = keys.iter().map(|key| self.model.remove(key)).collect();
                let remove = Command::Remove { bucket, keys, removal: Removal::Undoable };
                assert_eq!(self.store.run(remove), Ok(Reply::Removed(expected)));
            }
            Step::RemoveTree(prefix, removal) => {
                let expected = self.model.remove_tree(&prefix);
                let mut removed = 0;
                loop {
                    let (bucket, prefix) = (bucket.clone(), prefix.clone());
                    let command = Command::RemovePrefix { bucket, prefix, limit: 2, removal };
                    let Reply::RemovedSome { count, more } = self.store.run(command).unwrap()
                    else {
                        panic!("another reply")
                    };
                    removed += count;
                    if !more {
                        break;
                    }
                }
                assert_eq!(removed, expected);
            }
            Step::Rename(from, to, absent) => {
                let (from, to, condition) = (path(&from), path(&to), if_absent(absent));
                let expected = self.model.rename(from.key(), to.key(), &condition);
                self.expect(expected, Command::Rename { from, to, condition }.keeping());
            }
            Step::Copy(from, to, absent) => self.copy(&from, &to, absent),
            Step::MakeDirectory(key) => {
                let marker = format!("{}/", key.strip_suffix('/').unwrap_or(&key));
                let empty = File::new(Some("d41d8cd98f00b204e9800998ecf8427e"), 0);
                self.model.put(&marker, empty, &Condition::IfAbsent).ok();
                self.store.run(command(Request::MakeDirectory { bucket, key })).unwrap();
            }
            Step::Upload(key) if self.uploads.len() < 4 => {
                self.model.uploads.insert((key.clone(), self.uploads.len()), BTreeMap::new());
                let upload = self.store.upload(&key);
                self.uploads.push((key, upload));
            }
            Step::Upload(_) => {}
            Step::Part(upload, number, bytes) => self.part(upload, number, bytes),
            Step::Complete(upload, parts, absent) => self.complete(upload, &parts, absent),
            Step::Abort(at) => {
                let Some((key, upload)) = self.uploads.get(at).cloned() else { return };
                let parts = self.model.uploads.remove(&(key.clone(), at));
                let abort = Command::AbortUpload { bucket, key, upload };
                self.expect(parts.ok_or(ErrorKind::NoSuchUpload), abort);
            }
            Step::List(prefix, delimiter, start_after, limit) => {
                self.list(&ListRequest { bucket, prefix, delimiter, start_after, limit });
            }
            Step::ListUploads(prefix, after, limit) => self.list_uploads(&prefix, after, limit),
            Step::Snapshot(from, to) => self.snapshot(&from, &to),
            Step::Replace(from, to) => self.replace(&from, &to),
            Step::Append(key, lengths) => self.append(key, &lengths),
            Step::Change(key, at, bytes) => self.change(key, at.into(), bytes),
            Step::Restore(key) => self.restore(&key),
            Step::Tidy(limit) => {
                for command in [Command::Merge { limit }, Command::Reclaim { limit }] {
                    self.store.run(command).unwrap();
                }
            }
            Step::Enable(enabled) => {
                let versioning = if enabled { Versioning::Enabled } else { Versioning::Suspended };
                self.model.versioning = versioning;
                self.store.run(Command::SetVersioning { bucket, versioning }).unwrap();
            }
            Step::RemoveLatest(key, number) => {
                let etag = number.is_multiple_of(2).then(|| format!("etag{}", number % 4));
                let expected = self.model.remove_latest(&key, etag.clone());
                let condition = RemoveCondition { etag, ..RemoveCondition::default() };
                let target = RemoveTarget { key, condition, ..RemoveTarget::default() };
                assert_eq!(self.remove_target(target), expected);
            }
            Step::RemoveVersion(at) => {
                let Some((key, place, version)) = self.version(at) else { return };
                let is_marker = self.model.list_of(&key).remove(place).file.is_none();
                let target = RemoveTarget { key, version: Some(version), ..Default::default() };
                assert_eq!(self.remove_target(target), Ok((true, is_marker)));
            }
            Step::CopyVersion(at, to) => {
                let Some((key, place, version)) = self.version(at) else { return };
                let expected = self.model.copy(&key, place, &to, &Condition::Always);
                let (from, version, to) = (path(&key), Some(version), path(&to));
                let options = CopyOptions::default();
                self.expect(expected, Command::CopyVersion { from, version, to, options });
            }
            Step::ChangeHeaders(at, value) => {
                let Some((key, place, version)) = self.version(at) else { return };
                let value = (at % 2 == 0).then_some(value);
                let changes = vec![(HEADER.to_owned(), value.clone())];
                let file = self.model.list_of(&key)[place].file.as_mut();
                let outcome = file.map(|file| file.header = value).ok_or(ErrorKind::DeleteMarker);
                let (version, expected) = (Some(version), Vec::new());
                let change = Command::ChangeHeaders { bucket, key, version, expected, changes };
                self.expect(outcome, change);
            }
            Step::ListVersions(prefix, delimiter, at, limit) => {
                self.list_versions(ListRequest { prefix, delimiter, limit, ..everything() }, at);
            }
        }
    }

    /// Takes the steps on both sides, which have to agree all the way.
    fn after(steps: impl IntoIterator<Item = Step>) -> Self {
        let mut pair = Self::new();
        let mut listeners =
            ["", "a", "a/b"].map(|prefix| Listener::new(&pair.store.query(), prefix));
        for (number, step) in steps.into_iter().enumerate() {
            pair.run(step);
            // They lag, so folders change while their rows are being read.
            listeners[number % 3].read(&pair.store.query(), 2);
            pair.store.check();
            if pair.model.versioning != Versioning::Never {
                pair.list_versions(everything(), None);
            }
        }
        pair.list(&everything());
        for listener in listeners {
            listener.finish(&pair.store.query());
        }
        pair
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    #[test]
    fn the_namespace_behaves_as_a_flat_map(steps in prop::collection::vec(step(), 1..60)) {
        Pair::after(steps);
    }

    #[test]
    fn folders_with_snapshots_behave_as_copies(
        steps in prop::collection::vec(prop_oneof![step(), native_step()], 1..60)
    ) {
        Pair::after(steps).tidy_up();
    }

    #[test]
    fn versions_are_kept_as_in_plain_lists(
        steps in prop::collection::vec(prop_oneof![step(), versions_step()], 1..60)
    ) {
        Pair::after([Step::Enable(true)].into_iter().chain(steps));
    }
}

#[test]
fn what_a_folder_replaces_can_be_brought_back() {
    let mut pair = Pair::new();
    for (key, number) in [("out/old", 1), ("out", 2), ("out/_temporary/7/new", 3)] {
        pair.put(key.to_owned(), Condition::Always, number);
    }
    pair.replace("out/_temporary/7/", "out/");
    pair.store.check();
    assert_eq!(pair.below("out"), ["out/new"]);
    for (key, back) in [("out", "out"), ("out/", "before/")] {
        pair.store.run(Command::Restore { path: path(key), to: Some(back.to_owned()) }).unwrap();
        pair.store.check();
    }
    let size = |key| pair.store.query().find_file(BUCKET, key).unwrap().map(|file| file.info.size);
    assert_eq!(
        ["out", "before/old", "out/new", "out/old"].map(size),
        [Some(2), Some(1), Some(3), None]
    );
}

#[test]
fn a_file_written_over_comes_back_and_few_are_kept_of_one_name() {
    let mut pair = Pair::new();
    for number in 1..=20 {
        // Each is as long as its number, and its ETag lets none be left out.
        let (content, etag) = (pair.content(number), format!("etag{number}"));
        let (bucket, key, options) = (BUCKET.to_owned(), "a".to_owned(), CreateOptions::default());
        let put = Command::PutFile { bucket, key, content, etag, options };
        pair.store.run(put.keeping()).unwrap();
        pair.store.check();
    }
    let removed = pair.store.query().removed(BUCKET, "a", None).unwrap();
    let sizes: Vec<u64> = removed.iter().map(|removed| removed.totals.bytes).collect();
    assert_eq!(sizes, (10..20).collect::<Vec<u64>>());
    assert_eq!(pair.store.query().bucket(BUCKET).unwrap().used, Totals { files: 1, bytes: 20 });
    let exchange = Command::Exchange(path("a"));
    for expected in [19, 20] {
        pair.store.run(exchange.clone()).unwrap();
        pair.store.check();
        assert_eq!(pair.store.query().file(BUCKET, "a").unwrap().info.size, expected);
    }
}

#[test]
fn a_name_means_a_file_or_a_folder_where_that_is_wanted() {
    let mut pair = Pair::new();
    pair.put("a/b".to_owned(), Condition::InTree, 1);
    for key in ["a", "a/b/c", "a/b/"] {
        pair.put(key.to_owned(), Condition::InTree, 1);
        assert!(pair.store.query().find_file(BUCKET, key).unwrap().is_none(), "{key}");
    }
    pair.put("a/bc".to_owned(), Condition::InTree, 1);
    assert_eq!(pair.below("a"), ["a/b", "a/bc"]);
}

#[test]
fn records_are_found_by_their_numbers_also_in_copies_that_went_on_alone() {
    let mut pair = Pair::new();
    for lengths in [&[3, 4][..], &[5], &[6, 7, 8]] {
        pair.append("log".to_owned(), lengths);
    }
    pair.copy("log", "copy", false);
    pair.append("log".to_owned(), &[1, 1]);
    pair.append("copy".to_owned(), &[2]);
    pair.store.check();
    let records = |key, from, limit| {
        let page = pair.store.query().records(BUCKET, key, from, limit).unwrap();
        (page.first, page.offset, page.lengths, page.total)
    };
    assert_eq!(records("log", 0, 100), (0, 0, vec![3, 4, 5, 6, 7, 8, 1, 1], 8));
    assert_eq!(records("log", 4, 3), (4, 18, vec![7, 8, 1], 8));
    assert_eq!(records("copy", 5, 3), (5, 25, vec![8, 2], 7));
    assert_eq!(records("copy", 99, 3), (7, 35, vec![], 7));
}

#[test]
fn records_keep_their_numbers_when_their_file_is_written_into_or_cut() {
    let mut pair = Pair::new();
    for length in 1..=100 {
        pair.append("log".to_owned(), &[length]);
    }
    pair.copy("log", "copy", false);
    let records = |pair: &Pair, key, from| {
        let page = pair.store.query().records(BUCKET, key, from, 3).unwrap();
        (page.first, page.offset, page.lengths, page.total)
    };
    let identity = |pair: &Pair| pair.store.query().records(BUCKET, "log", 0, 1).unwrap().identity;
    let before = identity(&pair);
    // Ten records have 55 bytes, and thirteen 91.
    for (size, expected) in [
        (5_060, (99, 4_950, vec![100, 10], 101)),
        (5_060, (99, 4_950, vec![100, 10], 101)),
        (4_950, (99, 4_950, vec![], 99)),
        (93, (12, 78, vec![13, 2], 14)),
        (91, (12, 78, vec![13], 13)),
        (55, (10, 55, vec![], 10)),
    ] {
        pair.change("log".to_owned(), size, None);
        pair.store.check();
        assert_eq!(records(&pair, "log", expected.0), expected, "cut to {size}");
    }
    pair.append("log".to_owned(), &[7, 8]);
    assert_eq!(records(&pair, "log", 9), (9, 45, vec![10, 7, 8], 12));
    assert_eq!(identity(&pair), before);
    for _ in 0..50 {
        let size = pair.store.query().find_file(BUCKET, "log").unwrap().unwrap().info.size;
        pair.append("log".to_owned(), &[9, 1]);
        pair.change("log".to_owned(), size + 9, None);
    }
    pair.store.check();
    let file = pair.store.query().find_file(BUCKET, "log").unwrap().unwrap();
    assert!(file.records.len() <= 3, "{:?}", file.records);
    assert_eq!(records(&pair, "log", 60).3, 62);
    pair.change("log".to_owned(), 1, None);
    assert_eq!((records(&pair, "log", 0), identity(&pair)), ((0, 0, vec![1], 1), before));
    assert_eq!(
        records(&pair, "copy", 97),
        (97, 4_753, vec![98, 99, 100], 100),
        "it is another file"
    );
    pair.change("log".to_owned(), 0, None);
    pair.append("log".to_owned(), &[4]);
    pair.store.check();
    assert_eq!(records(&pair, "log", 0), (0, 0, vec![4], 1));
    assert_ne!(identity(&pair), before, "nothing of it is left");
}

#[test]
fn snapshots_of_snapshots_are_refused_before_their_sum_is_no_number() {
    let mut pair = Pair::new();
    pair.append("a".to_owned(), &[255]);
    let mut refused = None;
    for number in 0..70 {
        let to = path(&format!("s/{number}/"));
        let snapshot = Command::Snapshot { from: path(""), to };
        refused = refused.or(pair.store.run(snapshot).err());
    }
    assert!(matches!(refused, Some(FilesError::Invalid { .. })), "{refused:?}");
    let (bucket, prefix, limit) = (BUCKET.to_owned(), String::new(), 1);
    for removal in [Removal::Undoable, Removal::Final] {
        let (bucket, prefix) = (bucket.clone(), prefix.clone());
        pair.store.run(Command::RemovePrefix { bucket, prefix, limit, removal }).unwrap();
    }
    assert_eq!(pair.store.query().bucket(BUCKET).unwrap().used, Totals::default());
}
