//! What holds of the whole namespace after every command: all that is kept twice agrees.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_files_api::content::Content;
use onefold_files_api::{Totals, Version};
use onefold_files_layout::{ChunkRecord, ChunkState, Class};
use onefold_table_core::{KeyRange, Order, View};
use onefold_types::ChunkId;
use onefold_types::limits::CHUNK_REPLICAS;
use serde::de::DeserializeOwned;

use super::groups::{INTERNAL, IntentKind};
use super::journal::{Head, row_bytes};
use super::keys;
use super::layers::Entries;
use super::pages::{expand, extent_count, pages};
use super::pin::Pin;
use super::posix::are_duplicates_true;
use super::query::Query;
use super::records::{
    BucketId, BucketRecord, Counters, Directory, Entry, FileRecord, PartRecord, RemovedEntry,
    RemovedRecord, SharedId, decode,
};
use super::storage::{check_digests, indexed_class, layout_of};
use super::tombstones::has_removed_files;
use super::tree::find_file;
use super::versions::{VersionRecord, sequence_of};

const READABLE: &str = "every record of the namespace can be read";

/// Checks a whole namespace: the references of chunks, the owners of layers, the totals of
/// directories and buckets, and all indexes equal what a recount of the records gives.
///
/// Reads every record, so it is for simulators and tests. Nodes do not call it: a count that an
/// earlier release let drift would stop every replica.
///
/// # Panics
/// When an invariant does not hold, or a record cannot be read.
pub fn check_invariants(table: &dyn View) {
    Checker { table }.check();
    let counted = super::accounts::count(table).expect("the buckets can be read");
    for (account, ledger) in super::query::Query(table).ledgers().expect("the ledgers can be read")
    {
        let here = counted.get(&account).copied().unwrap_or_default();
        assert_eq!(ledger.here, here, "a ledger counts the buckets of {account}");
    }
}

struct Checker<'a> {
    table: &'a dyn View,
}

/// The number behind the tag of a key.
fn leading_number(key: &[u8]) -> u64 {
    u64::from_be_bytes(key[1..9].try_into().expect("the range has eight bytes"))
}

impl Checker<'_> {
    /// Everything that is kept twice agrees.
    fn check(&self) {
        let mut found = Recount::default();
        for (key, bucket) in self.with_tag::<BucketRecord>(b'B') {
            found.expected.buckets += 1;
            found.expected.used = found.expected.used + bucket.used();
            found.directory(self, &bucket.tree);
            let older = self.check_versions(
                &bucket,
                !key[1..].starts_with(INTERNAL.as_bytes()),
                &mut found,
            );
            assert_eq!(bucket.older, older, "a bucket counts its older versions");
            assert_eq!(bucket.part_bytes, self.part_bytes(&bucket), "a bucket counts its parts");
            let are_true = are_duplicates_true(self.table, bucket);
            assert!(matches!(are_true, Ok(true)), "hard links spare a quota no more than they add");
        }
        for (_, removed) in self.with_tag::<RemovedRecord>(b'T') {
            found.expected.removed = found.expected.removed + removed.what.totals();
            match removed.what {
                RemovedEntry::Directory(directory) => found.directory(self, &directory),
                RemovedEntry::File(file) => found.file(self, &file),
            }
        }
        assert_eq!(
            self.keys_of(b'T').len(),
            self.keys_of(b'Y').len(),
            "removed entries are indexed by name"
        );
        for key in self.keys_of(keys::TOMBSTONES[0]) {
            let has_files = has_removed_files(self.table, BucketId(leading_number(&key)));
            assert!(has_files.expect(READABLE), "a tombstone goes with its last removed file");
        }
        let mut rows_of: BTreeSet<SharedId> = BTreeSet::new();
        let mut page_rows = Vec::new();
        for (key, value) in self.rows(b'D') {
            rows_of.insert(SharedId(leading_number(&key)));
            match Entry::decode_paged(&value).expect(READABLE) {
                Entry::Directory(directory) => {
                    assert!(key.ends_with(b"/"));
                    assert!(directory.totals.files > 0, "an empty directory is gone");
                    found.directory(self, &directory);
                }
                Entry::File(mut file) => {
                    let count = extent_count(&file.content);
                    page_rows.extend(pages(&file.content).map(keys::page));
                    expand(self.table, &mut file.content).expect(READABLE);
                    assert_eq!(
                        file.content.extents.len(),
                        count,
                        "an entry counts the extents in its pages"
                    );
                    assert!(!key[keys::ENTRY_NAME_AT..].contains(&b'/'));
                    found.file(self, &file);
                }
                Entry::Gone => {}
            }
        }
        page_rows.sort_unstable();
        assert_eq!(self.keys_of(b'e'), page_rows, "each page belongs to one entry");
        let state = Query(self.table).group_state().expect(READABLE);
        for intent in &state.intents {
            if let IntentKind::Move { journal, .. } = intent.kind {
                found.owners.insert(SharedId(journal), 1);
            }
        }
        self.check_journals(&mut found);
        // The target of a transfer gets a file before its records.
        assert!(
            found.uncovered == 0 || !state.arrivals.is_empty() || self.has_leftovers(),
            "records cover their file"
        );
        for key in self.keys_of(b'A').into_iter().chain(self.keys_of(b'j')) {
            rows_of.insert(SharedId(leading_number(&key)));
        }
        for (_, part) in self.with_tag::<PartRecord>(b'P') {
            found.content(&part.content);
        }
        self.check_owners(&found.owners, &rows_of);
        self.check_chunks(found);
    }

    fn check_journals(&self, found: &mut Recount) {
        let buckets = self.with_tag::<BucketRecord>(b'B');
        for (bucket, head) in Head::all(self.table).expect(READABLE) {
            let has_bucket = buckets.iter().any(|(_, record)| record.id == bucket);
            assert!(has_bucket, "a journal goes with its bucket");
            found.owners.insert(head.id, 1);
            let mut next = head.first;
            let mut bytes = 0;
            for pair in self.table.scan(KeyRange::prefix(&keys::journal(head.id)), Order::Ascending)
            {
                let (key, value) = pair.expect(READABLE);
                assert_eq!(keys::trailing_number(&key), Some(next), "a journal has no holes");
                next += 1;
                bytes += row_bytes(&value);
            }
            assert_eq!((head.next, head.bytes), (next, bytes), "a journal counts its rows");
        }
        let heads = self.keys_of(b'J');
        for readers in self.keys_of(b'K').into_iter().chain(self.keys_of(b'u')) {
            assert!(
                heads.iter().any(|head| head[1..] == readers[1..]),
                "readers go with their journal"
            );
        }
    }

    fn rows(&self, tag: u8) -> impl Iterator<Item = (Bytes, Bytes)> {
        let rows = self.table.scan(KeyRange::prefix(&[tag]), Order::Ascending);
        rows.map(|pair| pair.expect(READABLE))
    }

    fn with_tag<T: DeserializeOwned>(&self, tag: u8) -> Vec<(Bytes, T)> {
        self.rows(tag).map(|(key, value)| (key, decode("row", &value).expect(READABLE))).collect()
    }

    fn keys_of(&self, tag: u8) -> Vec<Bytes> {
        self.rows(tag).map(|(key, _)| key).collect()
    }

    /// Whether rows that nobody uses have yet to be removed.
    fn has_leftovers(&self) -> bool {
        b"XZ".iter().any(|tag| self.rows(*tag).next().is_some())
            || Query(self.table).has_discarded().expect(READABLE)
    }

    fn part_bytes(&self, bucket: &BucketRecord) -> u64 {
        let uploads =
            self.keys_of(b'U').into_iter().filter(|key| key[1..9] == bucket.id.0.to_be_bytes());
        let uploads: BTreeSet<_> =
            uploads.map(|key| keys::trailing_number(&key).expect(READABLE)).collect();
        let parts = self.with_tag::<PartRecord>(b'P').into_iter();
        let parts = parts.filter(|(key, _)| uploads.contains(&leading_number(key)));
        parts.map(|(_, part)| part.content.size()).sum()
    }

    fn check_owners(&self, owners: &BTreeMap<SharedId, u64>, rows_of: &BTreeSet<SharedId>) {
        let ownerless = self.keys_of(b'X');
        for layer in rows_of {
            let is_ownerless = ownerless.iter().any(|key| key[1..] == layer.0.to_be_bytes());
            assert_ne!(is_ownerless, owners.contains_key(layer), "rows of {layer:?}");
        }
        let shared: BTreeMap<_, _> = owners.iter().filter(|(_, owners)| **owners > 1).collect();
        let counted = self.with_tag::<u64>(b'E');
        assert_eq!(counted.len(), shared.len(), "only shared layers count owners");
        for (key, owners) in counted {
            let layer = SharedId(keys::trailing_number(&key).expect(READABLE));
            assert_eq!(shared.get(&layer), Some(&&owners), "a layer counts its owners");
        }
    }

    fn check_chunks(&self, found: Recount) {
        let Recount { mut expected, mut references, .. } = found;
        let (mut garbage, mut replicas, mut open, mut under_replicated, mut sparse) =
            (0, 0, 0, 0, 0);
        let mut classes = BTreeMap::<Class, Totals>::new();
        let mut pins = BTreeMap::<ChunkId, u64>::new();
        for (_, pin) in self.with_tag::<Pin>(b'p') {
            *pins.entry(pin.chunk).or_default() += 1;
        }
        for (key, chunk) in self.with_tag::<ChunkRecord>(b'C') {
            let id = keys::trailing_chunk(&key).expect(READABLE);
            let mut counted = references.remove(&id).unwrap_or_default();
            // Outside the root a record has no replicas, and stands for the group's one pin.
            let (is_pinned, pinned) =
                (chunk.replicas.is_empty(), pins.remove(&id).unwrap_or_default());
            assert!(!is_pinned || pinned == 1, "a group refers only to chunks that it has pinned");
            counted.files += if is_pinned { 0 } else { pinned };
            assert_eq!(
                (chunk.references, chunk.referenced_bytes),
                (counted.files, counted.bytes),
                "chunk {id} counts the extents that refer to it"
            );
            let sealed = chunk.state == ChunkState::Sealed;
            assert!(!sealed || chunk.committed_end <= chunk.length, "sealing cuts no file's bytes");
            let live = chunk.references > 0;
            expected.chunks += 1;
            expected.live_bytes += if sealed && live { chunk.length } else { 0 };
            expected.garbage_bytes += if sealed && !live { chunk.length } else { 0 };
            garbage += usize::from(sealed && !live);
            sparse += usize::from(chunk.is_sparse());
            let in_garbage =
                self.table.get(&keys::garbage(chunk.unreferenced_since, id)).expect(READABLE);
            assert!(in_garbage.is_some() || !sealed || live, "an unreferenced chunk is garbage");
            open += usize::from(!sealed);
            assert_eq!(self.table.get(&keys::open_chunk(id)).expect(READABLE).is_some(), !sealed);
            let layout = layout_of(self.table, id, chunk.clone()).expect(READABLE);
            if let Some(class) = indexed_class(&layout) {
                let totals = classes.entry(class).or_default();
                *totals = *totals + Totals { files: 1, bytes: chunk.length };
                assert!(self.table.get(&keys::class_member(class, id)).expect(READABLE).is_some());
            }
            let wants = sealed
                && !is_pinned
                && layout.coding.is_none()
                && chunk.replicas.len() < CHUNK_REPLICAS;
            under_replicated += usize::from(wants);
            let listed =
                self.table.get(&keys::under_replicated(chunk.replicas.len(), id)).expect(READABLE);
            assert_eq!(listed.is_some(), wants, "under-replicated chunks are indexed");
            for (file, node) in layout.files() {
                replicas += 1;
                assert!(self.table.get(&keys::replica(node, file)).expect(READABLE).is_some());
            }
        }
        assert!(references.is_empty(), "files refer to chunks without records: {references:?}");
        assert!(pins.is_empty(), "chunks without records are pinned: {pins:?}");
        self.check_classes(classes);
        check_digests(self.table).expect(READABLE);
        let counts = b"GROWH".map(|tag| self.keys_of(tag).len());
        assert_eq!(
            counts,
            [garbage, replicas, open, under_replicated, sparse],
            "indexes of chunks have no stale rows"
        );
        let counters = Query(self.table).counters().expect(READABLE);
        expected.last_id = counters.last_id;
        assert_eq!(counters, expected, "the totals equal the records");
    }

    fn check_classes(&self, classes: BTreeMap<Class, Totals>) {
        let query = Query(self.table);
        let members: u64 = classes.values().map(|totals| totals.files).sum();
        assert_eq!(self.keys_of(b'k').len() as u64, members, "classes have no stale members");
        assert_eq!(BTreeMap::from_iter(query.classes().expect(READABLE)), classes);
        for key in self.keys_of(b'c') {
            let record = query.chunk(ChunkId(leading_number(&key))).expect(READABLE);
            assert!(record.is_some(), "a layout goes with its chunk");
        }
    }

    /// What the list of versions says of files, and that each null version is where it is said to be.
    /// A bucket that is not `is_whole` is being imported or swept, and has some versions of a key.
    fn check_versions(&self, bucket: &BucketRecord, is_whole: bool, found: &mut Recount) -> Totals {
        let mut older = Totals::default();
        let mut nulls = 0;
        let mut newest = None;
        for (key, record) in self.with_tag::<VersionRecord>(b'V') {
            if key[1..9] != bucket.id.0.to_be_bytes() {
                continue;
            }
            let (name, sequence) = keys::parse_version(&key).expect(READABLE);
            let file = find_file(self.table, &bucket.tree, &name).expect(READABLE);
            let is_newest = newest.replace(name.clone()) != Some(name.clone());
            assert!(
                !is_whole || file.is_some() || !is_newest || record.file.is_none(),
                "a file lies hidden"
            );
            match record.version {
                Version::Number(number) => assert_eq!(number, sequence),
                Version::Null if !is_whole => {}
                Version::Null => {
                    nulls += 1;
                    let at =
                        sequence_of(self.table, bucket.id, &name, Version::Null).expect(READABLE);
                    assert_eq!(at, Some(sequence));
                    let latest = file.map(|file| file.info.attributes.version());
                    assert_ne!(latest, Some(Version::Null), "one null version a key");
                }
            }
            if let Some(file) = record.file {
                assert_eq!(file.info.attributes.version(), record.version);
                older = older + file.totals();
                found.file(self, &file);
            }
        }
        let listed =
            self.keys_of(b'L').into_iter().filter(|key| leading_number(key) == bucket.id.0);
        assert!(!is_whole || listed.count() == nulls, "null versions are indexed");
        older
    }

    /// All that can be reached from a directory.
    fn sum(&self, directory: &Directory) -> Totals {
        let mut sum = Totals::default();
        for entry in Entries::starting_at(self.table, directory, b"", false) {
            let (_, value) = entry.expect(READABLE);
            sum = sum
                + match Entry::decode_paged(&value).expect(READABLE) {
                    Entry::Directory(directory) => self.sum(&directory),
                    Entry::File(file) => file.totals(),
                    Entry::Gone => panic!("what is gone is not seen"),
                };
        }
        sum
    }
}

/// What all records together say of what is counted elsewhere.
#[derive(Default)]
struct Recount {
    expected: Counters,
    /// Extents and their bytes.
    references: BTreeMap<ChunkId, Totals>,
    owners: BTreeMap<SharedId, u64>,
    /// Files whose records do not add up to their size.
    uncovered: usize,
}

impl Recount {
    fn content(&mut self, content: &Content) {
        for extent in content.extents.iter().filter(|extent| !extent.is_zeros()) {
            let counted = self.references.entry(extent.chunk).or_default();
            *counted = *counted + Totals { files: 1, bytes: extent.length.into() };
        }
    }

    fn file(&mut self, checker: &Checker<'_>, file: &FileRecord) {
        let size = onefold_files_api::sectors::file_size(&file.info.attributes, &file.content);
        assert_eq!(file.info.size, size, "a file is as long as its content");
        self.content(&file.content);
        for run in file.records.iter().filter(|run| run.id.has_rows()) {
            *self.owners.entry(run.id).or_default() += 1;
        }
        let runs = (&file.records[..], file.info.size);
        let page = super::append::records(checker.table, runs, 0, usize::MAX).expect(READABLE);
        assert_eq!(page.lengths.len() as u64, page.total);
        let bytes = page.lengths.iter().sum::<u64>();
        self.uncovered += usize::from(!file.records.is_empty() && bytes != file.info.size);
    }

    fn directory(&mut self, checker: &Checker<'_>, directory: &Directory) {
        for layer in &directory.layers {
            *self.owners.entry(*layer).or_default() += 1;
        }
        assert_eq!(directory.totals, checker.sum(directory), "a directory counts what is below it");
    }
}
