//! The namespace beside the flat model.

use super::steps::{Step, native_step, step, versions_step};
use super::*;

/// Key, whether it is the latest and the null version; of a file its ETag, size and a header.
type Shape = (String, bool, bool, Option<(String, u64, Option<String>)>);

/// A version without its number, which both sides give out on their own.
fn shape(entry: &VersionEntry) -> Shape {
    let file = entry.file.as_ref().map(|file| {
        let header = file.attributes.headers.get("x-header").cloned();
        (file.etag.clone(), file.size, header)
    });
    (entry.key.clone(), entry.is_latest, entry.version == Version::Null, file)
}

/// Both sides of one run: the namespace and the model.
struct Pair {
    store: Store,
    model: MemoryFiles,
    /// Key, the upload's id in the namespace, and in the model.
    uploads: Vec<(String, String, String)>,
    chunk: ChunkId,
    used: u32,
}

fn now<T>(future: impl Future<Output = T>) -> T {
    future.now_or_never().expect("the model never waits")
}

fn kind<T>(result: &Result<T, FilesError>) -> Option<crate::api::ErrorKind> {
    result.as_ref().err().map(FilesError::kind)
}

const BUCKET: &str = "bucket";

impl Pair {
    fn new() -> Self {
        let mut store = with_bucket();
        let model = MemoryFiles::new();
        now(model.create_bucket(BUCKET)).unwrap();
        let chunk = store.allocate(&[1, 2, 3]);
        Self { store, model, uploads: Vec::new(), chunk, used: 0 }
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
        let options = CreateOptions { condition, ..CreateOptions::default() };
        let expected = now(async {
            let mut writer = self.model.create(BUCKET, &key, options.clone()).await?;
            writer.write(vec![0; number.into()].into()).await?;
            let finish = FinishOptions { etag: Some(etag.clone()), ..FinishOptions::default() };
            writer.finish(finish).await
        });
        let content = self.content(number.into());
        let bucket = BUCKET.to_owned();
        let put = Command::PutFile { bucket, key, content, etag, options };
        let put = if number.is_multiple_of(3) { put } else { put.keeping() };
        assert_eq!(kind(&self.store.run(put)), kind(&expected));
    }

    fn rename(&mut self, from: &str, to: &str, absent: bool) {
        let condition = if absent { Condition::IfAbsent } else { Condition::Always };
        let from = FilePath::new(BUCKET, from).unwrap();
        let to = FilePath::new(BUCKET, to).unwrap();
        let expected = now(self.model.rename(&from, &to, condition.clone()));
        let actual = self.store.run(Command::Rename { from, to, condition }.keeping());
        assert_eq!(kind(&actual), kind(&expected));
    }

    fn copy(&mut self, from: &str, to: &str, absent: bool) {
        let condition = if absent { Condition::IfAbsent } else { Condition::Always };
        let options = CopyOptions { condition, ..CopyOptions::default() };
        let from = FilePath::new(BUCKET, from).unwrap();
        let to = FilePath::new(BUCKET, to).unwrap();
        let expected = now(self.model.copy(&from, &to, options.clone()));
        let actual = self.store.run(Command::Copy { from, to, options });
        assert_eq!(kind(&actual), kind(&expected));
    }

    fn part(&mut self, upload: usize, number: u16, bytes: u8) {
        let Some((key, ours, theirs)) = self.uploads.get(upload).cloned() else { return };
        let etag = format!("part{}", bytes % 2);
        let finish = FinishOptions { etag: Some(etag.clone()), ..FinishOptions::default() };
        let expected = now(async {
            let mut writer = self.model.upload_part(BUCKET, &key, &theirs, number).await?;
            writer.write(vec![0; bytes.into()].into()).await?;
            writer.finish(finish.clone()).await
        });
        let (content, bucket) = (self.content(bytes.into()), BUCKET.to_owned());
        let put =
            Command::PutPart { bucket, key, upload: ours, number, content, etag, options: finish };
        assert_eq!(kind(&self.store.run(put)), kind(&expected));
    }

    fn complete(&mut self, upload: usize, numbers: &[u16], absent: bool) {
        let Some((key, ours, theirs)) = self.uploads.get(upload).cloned() else { return };
        let parts: Vec<_> = numbers.iter().map(|number| (*number, "part0".to_owned())).collect();
        let condition = if absent { Condition::IfAbsent } else { Condition::Always };
        let finish = FinishOptions { etag: Some("whole".to_owned()), ..FinishOptions::default() };
        let expected = now(self.model.complete_upload(
            BUCKET,
            &key,
            &theirs,
            &parts,
            condition.clone(),
            finish.clone(),
        ));
        let bucket = BUCKET.to_owned();
        let complete = Command::CompleteUpload {
            bucket,
            key,
            upload: ours,
            parts,
            condition,
            options: finish,
        };
        assert_eq!(kind(&self.store.run(complete)), kind(&expected));
    }

    fn list(&self, request: &ListRequest) {
        let expected = now(self.model.list(request.clone())).unwrap();
        let actual = self.store.query().list(request).unwrap();
        let keys = |page: &crate::api::ListPage| -> Vec<_> {
            let entries = page.entries.iter();
            // Those of files that grew and changed are made up by each side.
            let given = |etag: &str| etag.starts_with("etag").then(|| etag.to_owned());
            entries.map(|e| (e.key.clone(), given(&e.info.etag), e.info.size)).collect()
        };
        assert_eq!(keys(&actual), keys(&expected), "{request:?}");
        assert_eq!(actual.common_prefixes, expected.common_prefixes, "{request:?}");
        assert_eq!(actual.next, expected.next, "{request:?}");
    }

    fn list_uploads(&self, prefix: &str, after: Option<(String, Option<usize>)>, limit: usize) {
        let upload = |at: Option<usize>| at.and_then(|at| self.uploads.get(at));
        let ours = after.clone().map(|(key, at)| (key, upload(at).map(|u| u.1.clone())));
        let theirs = after.map(|(key, at)| (key, upload(at).map(|u| u.2.clone())));
        let expected = now(self.model.list_uploads(BUCKET, prefix, theirs, limit)).unwrap();
        let actual = self.store.query().uploads(BUCKET, prefix, ours.as_ref(), limit).unwrap();
        let expected: Vec<_> = expected.uploads.into_iter().map(|u| (u.key, u.upload)).collect();
        let known = |id: &str| self.uploads.iter().find(|u| u.1 == id).unwrap().2.clone();
        let actual: Vec<_> =
            actual.uploads.into_iter().map(|u| (u.key, known(&u.upload))).collect();
        assert_eq!(actual, expected);
    }

    /// All versions, ours and the model's, which are alike.
    fn all_versions(&self) -> (Vec<VersionEntry>, Vec<VersionEntry>) {
        let bucket = BUCKET.to_owned();
        let request = VersionsRequest { bucket, limit: 1000, ..VersionsRequest::default() };
        let theirs = now(self.model.list_versions(request.clone())).unwrap().entries;
        let ours = self.store.query().list_versions(&request).unwrap().entries;
        let shapes = |entries: &[VersionEntry]| entries.iter().map(shape).collect::<Vec<_>>();
        assert_eq!(shapes(&ours), shapes(&theirs));
        (ours, theirs)
    }

    fn list_versions(
        &self,
        prefix: String,
        delimiter: Option<String>,
        at: Option<usize>,
        limit: usize,
    ) {
        let (ours, theirs) = self.all_versions();
        let after = |all: &[VersionEntry]| {
            let entry = all.get(at?)?;
            Some((entry.key.clone(), (at? % 3 > 0).then_some(entry.version)))
        };
        let (after_ours, after_theirs) = (after(&ours), after(&theirs));
        let mut request =
            VersionsRequest { bucket: BUCKET.to_owned(), prefix, delimiter, after: None, limit };
        request.after = after_theirs;
        let expected = now(self.model.list_versions(request.clone())).unwrap();
        request.after = after_ours;
        let actual = self.store.query().list_versions(&request).unwrap();
        let shapes = |page: &VersionPage| page.entries.iter().map(shape).collect::<Vec<_>>();
        assert_eq!(shapes(&actual), shapes(&expected), "{request:?}");
        assert_eq!(actual.common_prefixes, expected.common_prefixes, "{request:?}");
        let key = |page: VersionPage| page.next.map(|(key, version)| (key, version.is_some()));
        assert_eq!(key(actual), key(expected), "{request:?}");
    }

    fn remove_version(&mut self, at: usize) {
        let (ours, theirs) = self.all_versions();
        let target = |all: &[VersionEntry]| RemoveTarget {
            key: all[at].key.clone(),
            version: Some(all[at].version),
            ..RemoveTarget::default()
        };
        if at >= ours.len() {
            return;
        }
        let expected = now(self.model.remove_versions(BUCKET, &[target(&theirs)])).unwrap();
        let (bucket, targets) = (BUCKET.to_owned(), vec![target(&ours)]);
        let actual = self.store.run(Command::RemoveVersions { bucket, targets }).unwrap();
        let Reply::RemovedVersions(actual) = actual else { panic!("another reply") };
        let told = |removed: &Result<Removed, FilesError>| {
            removed.as_ref().map(|removed| (removed.existed, removed.is_marker)).unwrap()
        };
        assert_eq!(told(&actual[0]), told(&expected[0]));
    }

    fn remove_latest(&mut self, key: String, number: u8) {
        let etag = number.is_multiple_of(2).then(|| format!("etag{}", number % 4));
        let condition = RemoveCondition { etag, ..RemoveCondition::default() };
        let targets = vec![RemoveTarget { key, condition, ..RemoveTarget::default() }];
        let expected = now(self.model.remove_versions(BUCKET, &targets)).unwrap();
        let bucket = BUCKET.to_owned();
        let actual = self.store.run(Command::RemoveVersions { bucket, targets }).unwrap();
        let Reply::RemovedVersions(actual) = actual else { panic!("another reply") };
        let told = |removed: &Result<Removed, FilesError>| {
            let of = |removed: &Removed| (removed.existed, removed.is_marker);
            removed.as_ref().map(of).map_err(FilesError::kind)
        };
        assert_eq!(told(&actual[0]), told(&expected[0]));
    }

    /// When everything is removed and given up, nothing is left.
    fn tidy_up(&mut self) {
        let (bucket, prefix, limit) = (BUCKET.to_owned(), String::new(), 1000);
        let removal = Removal::Undoable;
        self.store.run(Command::RemovePrefix { bucket, prefix, limit, removal }).unwrap();
        for (_, ours, _) in core::mem::take(&mut self.uploads) {
            let (bucket, uploads) = (BUCKET.to_owned(), self.store.query());
            let open = uploads.uploads(BUCKET, "", None, 1000).unwrap().uploads;
            let Some(open) = open.into_iter().find(|open| open.upload == ours) else { continue };
            let abort = Command::AbortUpload { bucket, key: open.key, upload: ours };
            self.store.run(abort).unwrap();
        }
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
        let (bucket, prefix) = (BUCKET.to_owned(), folder.to_owned());
        let request = ListRequest { bucket, prefix, limit: 1000, ..ListRequest::default() };
        let page = now(self.model.list(request)).unwrap();
        page.entries.into_iter().map(|entry| entry.key).collect()
    }

    fn snapshot(&mut self, from: &str, to: &str) {
        let sources = self.below(from);
        let path = |key: &str| FilePath::new(BUCKET, key).unwrap();
        let command = Command::Snapshot { from: path(from), to: path(to) };
        let is_possible = !sources.is_empty() && self.below(to).is_empty();
        // Beyond the longest key the model refuses what the tree can hold.
        let copied = self.store.run(command);
        assert_eq!(copied.is_ok(), is_possible, "{copied:?}");
        if is_possible {
            assert!(matches!(copied, Ok(Reply::Totals(sum)) if sum.files == sources.len() as u64));
            for key in sources {
                let target = format!("{to}{}", &key[from.len()..]);
                let options = CopyOptions::default();
                now(self.model.copy(&path(&key), &path(&target), options)).unwrap();
            }
        }
    }

    fn replace(&mut self, from: &str, to: &str) {
        let path = |key: &str| FilePath::new(BUCKET, key).unwrap();
        let expected = now(self.model.replace(&path(from), &path(to)));
        let actual = self.store.run(Command::Replace { from: path(from), to: path(to) });
        assert_eq!(kind(&actual), kind(&expected), "{actual:?}");
    }

    fn append(&mut self, key: String, lengths: &[u8]) {
        let lengths: Vec<u64> = lengths.iter().map(|length| (*length).into()).collect();
        let total = lengths.iter().sum::<u64>();
        let (bucket, options) = (BUCKET.to_owned(), CreateOptions::default());
        let request = AppendRequest { bucket, key, lengths, options, ..AppendRequest::default() };
        let bytes = Bytes::from(vec![0; total as usize]);
        let expected = now(self.model.append(request.clone(), bytes));
        let AppendRequest { bucket, key, lengths, options, offset } = request;
        let extents = self.content(total as u32).extents;
        let append = Command::Append { bucket, key, extents, lengths, options, offset };
        let actual = self.store.run(append);
        assert_eq!(kind(&actual), kind(&expected));
        if let (Ok(Reply::Appended(actual)), Ok(expected)) = (actual, expected) {
            assert_eq!((actual.offset, actual.size), (expected.offset, expected.size));
        }
    }

    /// Changes a part of a file, of which the model only knows the size.
    fn change(&mut self, key: String, at: u64, bytes: Option<u8>) {
        let Some(file) = self.store.query().find_file(BUCKET, &key).unwrap() else { return };
        let size = file.info.size;
        let bucket = BUCKET.to_owned();
        let (command, next) = match bytes {
            None => (Command::Truncate { bucket, key: key.clone(), size: at }, at),
            Some(bytes) => {
                let extents = self.content(bytes.into()).extents;
                let (offset, key, etag) = (at, key.clone(), None);
                let next = size.max(at + u64::from(bytes));
                (Command::WriteAt { bucket, key, offset, extents, etag }, next)
            }
        };
        let Reply::File(info) = self.store.run(command).unwrap() else { panic!("another reply") };
        assert_eq!(info.size, next);
        now(async {
            let mut writer = self.model.create(BUCKET, &key, CreateOptions::default()).await?;
            writer.write(vec![0; next as usize].into()).await?;
            writer.finish(FinishOptions::default()).await
        })
        .unwrap();
    }

    /// Brings a file back, which is then as it was; also after the one before it was there again.
    fn restore(&mut self, key: &str) {
        let Some(file) = self.store.query().find_file(BUCKET, key).unwrap() else { return };
        let exchange = Command::Exchange { bucket: BUCKET.to_owned(), key: key.to_owned() };
        if self.store.run(exchange.clone()).is_ok() {
            self.store.check();
            self.store.run(exchange).unwrap();
            assert_eq!(self.store.query().find_file(BUCKET, key).unwrap(), Some(file.clone()));
        }
        let (bucket, keys) = (BUCKET.to_owned(), vec![key.to_owned()]);
        let removal = Removal::Undoable;
        self.store.run(Command::Remove { bucket, keys, removal }).unwrap();
        let (bucket, key) = (BUCKET.to_owned(), key.to_owned());
        let restore = Command::Restore { bucket, key: key.clone(), to: None };
        self.store.run(restore.clone()).unwrap();
        assert_eq!(self.store.query().find_file(BUCKET, &key).unwrap(), Some(file));
        assert!(self.store.run(restore).is_err(), "it is there");
    }

    fn run_on_versions(&mut self, step: Step) {
        let bucket = BUCKET.to_owned();
        match step {
            Step::Enable(enabled) => {
                let versioning = if enabled { Versioning::Enabled } else { Versioning::Suspended };
                now(self.model.set_versioning(BUCKET, versioning)).unwrap();
                self.store.run(Command::SetVersioning { bucket, versioning }).unwrap();
            }
            Step::RemoveLatest(key, number) => self.remove_latest(key, number),
            Step::RemoveVersion(at) => self.remove_version(at),
            Step::CopyVersion(at, to) => {
                let (ours, theirs) = self.all_versions();
                let (Some(ours), Some(theirs)) = (ours.get(at), theirs.get(at)) else { return };
                let from = FilePath::new(BUCKET, &ours.key).unwrap();
                let to = FilePath::new(BUCKET, &to).unwrap();
                let options = CopyOptions::default();
                let version = Some(theirs.version);
                let expected = now(self.model.copy_version(&from, version, &to, options.clone()));
                let version = Some(ours.version);
                let actual = self.store.run(Command::CopyVersion { from, version, to, options });
                assert_eq!(kind(&actual), kind(&expected));
            }
            Step::ChangeHeaders(at, value) => {
                let (ours, theirs) = self.all_versions();
                let (Some(ours), Some(theirs)) = (ours.get(at), theirs.get(at)) else { return };
                let changes = vec![("x-header".to_owned(), (at % 2 == 0).then_some(value))];
                let (key, version) = (ours.key.clone(), Some(theirs.version));
                let expected = now(self.model.change_headers(
                    BUCKET,
                    &key,
                    version,
                    Vec::new(),
                    changes.clone(),
                ));
                let version = Some(ours.version);
                let actual = self.store.run(Command::ChangeHeaders {
                    bucket,
                    key,
                    version,
                    expected: Vec::new(),
                    changes,
                });
                assert_eq!(kind(&actual), kind(&expected));
            }
            Step::ListVersions(prefix, delimiter, at, limit) => {
                self.list_versions(prefix, delimiter, at, limit);
            }
            other => self.run(other),
        }
    }

    fn run(&mut self, step: Step) {
        let bucket = BUCKET.to_owned();
        match step {
            Step::Put(key, condition, number) => self.put(key, condition, number),
            Step::Remove(keys) => {
                let expected =
                    now(self.model.remove_many(BUCKET, &keys, Removal::Undoable)).unwrap();
                let removal = Removal::Undoable;
                let actual = self.store.run(Command::Remove { bucket, keys, removal }).unwrap();
                assert_eq!(actual, Reply::Removed(expected));
            }
            Step::RemoveTree(prefix, removal) => {
                let expected = now(self.model.remove_tree(BUCKET, &prefix, removal)).unwrap();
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
            Step::Rename(from, to, absent) => self.rename(&from, &to, absent),
            Step::Copy(from, to, absent) => self.copy(&from, &to, absent),
            Step::MakeDirectory(key) => {
                let key = format!("{}/", key.strip_suffix('/').unwrap_or(&key));
                now(self.model.make_directory(BUCKET, &key)).unwrap();
                let etag = "d41d8cd98f00b204e9800998ecf8427e".to_owned();
                self.store.run(Command::MakeDirectory { bucket, key, etag }).unwrap();
            }
            Step::Upload(key) if self.uploads.len() < 4 => {
                let options = CreateOptions::default();
                let theirs = now(self.model.create_upload(BUCKET, &key, options.clone())).unwrap();
                let create = Command::CreateUpload { bucket, key: key.clone(), options };
                let Reply::Upload(ours) = self.store.run(create).unwrap() else { panic!("reply") };
                self.uploads.push((key, ours, theirs));
            }
            Step::Upload(_) => {}
            Step::Part(upload, number, bytes) => self.part(upload, number, bytes),
            Step::Complete(upload, parts, absent) => self.complete(upload, &parts, absent),
            Step::Abort(at) => {
                let Some((key, ours, theirs)) = self.uploads.get(at).cloned() else { return };
                let expected = now(self.model.abort_upload(BUCKET, &key, &theirs));
                let actual = self.store.run(Command::AbortUpload { bucket, key, upload: ours });
                assert_eq!(kind(&actual), kind(&expected));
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
            other => self.run_on_versions(other),
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    #[test]
    fn the_namespace_behaves_as_a_flat_map(steps in prop::collection::vec(step(), 1..60)) {
        let mut pair = Pair::new();
        for step in steps {
            pair.run(step);
            pair.store.check();
        }
        let all = ListRequest { bucket: BUCKET.to_owned(), limit: 1000, ..ListRequest::default() };
        pair.list(&all);
    }

    #[test]
    fn folders_with_snapshots_behave_as_copies(
        steps in prop::collection::vec(prop_oneof![step(), native_step()], 1..60)
    ) {
        let mut pair = Pair::new();
        for step in steps {
            pair.run(step);
            pair.store.check();
        }
        let all = ListRequest { bucket: BUCKET.to_owned(), limit: 1000, ..ListRequest::default() };
        let shapes = |page: crate::api::ListPage| -> Vec<_> {
            page.entries.into_iter().map(|entry| (entry.key, entry.info.size)).collect()
        };
        let expected = now(pair.model.list(all.clone())).unwrap();
        assert_eq!(shapes(pair.store.query().list(&all).unwrap()), shapes(expected));
        pair.tidy_up();
    }

    #[test]
    fn versions_are_kept_as_in_plain_lists(
        steps in prop::collection::vec(prop_oneof![step(), versions_step()], 1..60)
    ) {
        let mut pair = Pair::new();
        pair.run_on_versions(Step::Enable(true));
        for step in steps {
            pair.run_on_versions(step);
            pair.store.check();
            pair.all_versions();
        }
        let all = ListRequest { bucket: BUCKET.to_owned(), limit: 1000, ..ListRequest::default() };
        pair.list(&all);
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
        let (key, to) = (key.to_owned(), Some(back.to_owned()));
        pair.store.run(Command::Restore { bucket: BUCKET.to_owned(), key, to }).unwrap();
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
    let exchange = Command::Exchange { bucket: BUCKET.to_owned(), key: "a".to_owned() };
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
    let path = |key: &str| FilePath::new(BUCKET, key).unwrap();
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
