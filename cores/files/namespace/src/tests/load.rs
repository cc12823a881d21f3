//! A namespace that is closed, and made the copy of another.

use onefold_files_api::image::{BucketEntry, Load, LoadStep};

use super::*;
use crate::Scope;

impl Store {
    pub(super) fn load(&mut self, epoch: u64, step: LoadStep) -> Result<Reply, FilesError> {
        self.run(Command::Load(Load { epoch, steps: vec![step] }))
    }

    /// Each from the place of the one before.
    fn entries(&self) -> Vec<BucketEntry> {
        let mut all = Vec::new();
        loop {
            let (from, count) = (all.last().map(BucketEntry::place), all.len());
            let mut take = |entry| {
                all.push(entry);
                false
            };
            self.query().visit(BUCKET, from.as_ref(), &mut take).unwrap();
            if all.len() == count {
                return all;
            }
        }
    }

    pub(super) fn steps(&self, name: &str) -> Vec<LoadStep> {
        let mut bucket = self.query().bucket_images().unwrap().remove(0);
        bucket.name = name.to_owned();
        let mut steps = vec![
            LoadStep::Numbers(self.query().counters().unwrap().last_id),
            LoadStep::Bucket(bucket),
        ];
        steps.extend(self.entries().into_iter().map(|entry| match entry {
            BucketEntry::Settings(settings) => LoadStep::Settings(name.to_owned(), settings),
            BucketEntry::Version(version) => LoadStep::Put(name.to_owned(), version),
            BucketEntry::Records(records) => LoadStep::Records(name.to_owned(), records),
        }));
        steps
    }
}

/// Appended records, numbered and null versions, delete markers. Its only chunk is the first thing numbered.
fn varied() -> Store {
    let (mut store, bucket) = (Store::default(), || BUCKET.to_owned());
    let chunk = store.allocate(&[1]);
    store.run(Command::CreateBucket { bucket: bucket() }).unwrap();
    for offset in [0, 3000] {
        let (key, extents, options) =
            ("a/log".to_owned(), vec![extent(chunk, offset, 3000)], CreateOptions::default());
        let lengths = vec![1; 3000];
        store
            .run(Command::Append { bucket: bucket(), key, extents, lengths, options, offset: None })
            .unwrap();
    }
    for versioning in
        [Versioning::Never, Versioning::Enabled, Versioning::Suspended, Versioning::Enabled]
    {
        store.run(Command::SetVersioning { bucket: bucket(), versioning }).unwrap();
        for key in ["a", "a/b", "a0"] {
            store.put(key, Content::in_chunks(vec![extent(chunk, 7000, 10)])).unwrap();
        }
    }
    let keys = vec!["a/log".to_owned(), "a/b".to_owned()];
    store.run(Command::Remove { bucket: bucket(), keys, removal: Removal::Final }).unwrap();
    let quota = Quota { files: Some(1), bytes: None };
    store.run(Command::SetQuota { bucket: bucket(), quota }).unwrap();
    store
}

#[test]
fn steps_make_a_copy_that_is_seen_once_it_is_whole() {
    let (source, mut copy) = (varied(), Store::default());
    copy.allocate(&[1]);
    let steps = source.steps("~new");
    for step in steps[..steps.len() / 2].iter().chain(&steps) {
        copy.load(0, step.clone()).unwrap();
    }
    assert!(copy.query().buckets().unwrap().is_empty() && copy.query().bucket("~new").is_err());
    copy.load(0, LoadStep::Reveal("~new".to_owned(), BUCKET.to_owned())).unwrap();
    copy.check();
    assert_eq!(copy.entries(), source.entries());
    assert_eq!(
        source.entries().len(),
        15,
        "settings, 9 versions and the log, 2 markers, 2 runs of records"
    );
    assert_eq!(copy.query().bucket(BUCKET), source.query().bucket(BUCKET));
    let null =
        |store: &Store| store.query().version(BUCKET, "a", Some(Version::Null)).unwrap().info;
    assert_eq!(null(&copy), null(&source));
    copy.load(0, LoadStep::DropBucket(BUCKET.to_owned())).expect_err("it is not hidden any more");
}

#[test]
fn a_closed_namespace_takes_steps_of_its_last_loader_and_nothing_else() {
    let mut store = varied();
    store.upload("begun");
    store.load(2, LoadStep::Close("closed".to_owned())).unwrap();
    assert_eq!(store.put("x", Content::default()), Err(FilesError::closed("closed")));
    for epoch in [0, 1, 3] {
        store.load(epoch, LoadStep::Numbers(99)).unwrap_err();
    }
    for entry in store.entries() {
        if let BucketEntry::Version(version) = entry
            && version.slot.sequence.is_some()
        {
            store.load(2, LoadStep::Drop(BUCKET.to_owned(), version.slot)).unwrap();
        }
    }
    store.load(2, LoadStep::DropBucket(BUCKET.to_owned())).unwrap();
    store.check();
    assert_eq!(store.query().counters().unwrap().used, Totals::default());
    store.load(2, LoadStep::Open).unwrap();
    store.load(2, LoadStep::Close("late".to_owned())).unwrap_err();
    store.run(Command::CreateBucket { bucket: BUCKET.to_owned() }).unwrap();
}

#[test]
fn scopes_show_their_part_of_the_whole_listing_from_any_place() {
    let store = varied();
    let key = |key: &str| Scope::Key(key.to_owned());
    let prefix = |key: &str| Scope::Prefix(key.to_owned());
    for scopes in [
        vec![prefix("")],
        vec![key(""), key("a"), key("a/"), key("a/log"), key("b")],
        vec![prefix("0/"), prefix("a/"), key("a0")],
        vec![key("a/b"), prefix("a/c/"), prefix("z/")],
    ] {
        let is_within = |key: &str| scopes.iter().any(|scope| scope.contains(key));
        let mut wanted = store.entries();
        wanted.retain(|entry| entry.key().is_none_or(is_within));
        for skipped in 0..=wanted.len() {
            let from = wanted[..skipped].last().map(BucketEntry::place);
            let mut shown = Vec::new();
            let mut take_three = |entry| {
                shown.push(entry);
                shown.len() < 3
            };
            store.query().visit_scopes(BUCKET, &scopes, from.as_ref(), &mut take_three).unwrap();
            assert!(shown.iter().eq(wanted[skipped..].iter().take(3)), "{scopes:?} from {from:?}");
        }
    }
}
