//! The layout of the namespace in its key space: one tag byte, then big-endian numbers and names, so
//! that the order of keys is the order that readers want.
//!
//! | tag | rest of the key | value |
//! | --- | --- | --- |
//! | `A` | run, first record | [`Boundaries`](super::records::Boundaries) of records that were appended |
//! | `B` | bucket name | [`BucketRecord`](super::records::BucketRecord); beside the root, followed by its stamp |
//! | `C` | chunk | [`ChunkRecord`](onefold_files_layout::ChunkRecord) |
//! | `D` | layer, entry name | file, directory, or that a name is gone |
//! | `E` | layer or run | how many share it, if more than one does |
//! | `F` | | [`Fence`](super::load::Fence): who may load, and why users' changes are refused |
//! | `G` | time, chunk | sealed chunks without references, since when |
//! | `H` | chunk | sealed chunks most of whose bytes no file refers to any more |
//! | `J` | bucket | the [`Head`](super::journal::Head) of its journal of changes |
//! | `K` | bucket | the named [`Readers`](super::journal_readers::Readers) of that journal |
//! | `L` | bucket, key (escaped) | where in `V` the key's null version is |
//! | `M` | layer | the directory whose layers are to become this one |
//! | `N` | | [`Counters`](super::records::Counters) |
//! | `O` | chunk | chunks that are not sealed yet |
//! | `P` | upload, part number | [`PartRecord`](super::records::PartRecord) |
//! | `Q` | | there are rows under `q` |
//! | `R` | node, chunk or fragment | replicas and fragments by node |
//! | `S` | bucket, setting | the value of a [`BucketSetting`] |
//! | `T` | time, number | [`RemovedRecord`](super::records::RemovedRecord): removed, since when |
//! | `U` | bucket, key (escaped), upload | [`UploadRecord`](super::records::UploadRecord) |
//! | `V` | bucket, key (escaped), sequence (inverted) | [`VersionRecord`](super::versions::VersionRecord) |
//! | `W` | replicas, chunk | sealed chunks with fewer replicas than wanted, most endangered first |
//! | `X` | layer or run | nobody owns it any more: its rows are to be removed; the last one that was |
//! | `Y` | bucket, key (escaped), number | when it was removed: where in `T` it is |
//! | `Z` | bucket | it is gone, and what was removed from it can be given up |
//! | `a` | | how often a storage setting was changed; in the root also that new buckets get `auto` |
//! | `b` | bucket | the [`Duplicates`](super::duplicates::Duplicates) that hard links add to its totals |
//! | `c` | chunk | what its [`Layout`](onefold_files_layout::Layout) has beside its record, and the claims of groups |
//! | `d` | bucket | how far the recount of those duplicates has come |
//! | `e` | page | [extents](super::pages) of one entry |
//! | `g` | | in the root: the [other groups](super::groups::Enrolled) |
//! | `h` | bucket, inode, its directory, name | a hint to a name of the inode |
//! | `i` | | [`GroupState`](super::groups::GroupState): transfers that are under way |
//! | `j` | journal, number | a [change](super::journal::Row); in the journal of a move, a [part](super::groups::Scope) of the bucket that has changed while it moves |
//! | `k` | [class](Class), chunk | sealed chunks that are coded, or may have to be |
//! | `l` | bucket; bucket, 0, inode; bucket, 1, mount | how many locks it has; the locks on a file, by mount; the files that a mount is writing |
//! | `m` | bucket, mount | its lease |
//! | `n` | class | how many these are, and their bytes |
//! | `o` | one of a few thousand slots | the [`Turn`](super::turns::Turn) of a writer of sealed sectors |
//! | `p` | chunk, group | [`Pin`](super::pin::Pin) |
//! | `q` | account | its [`Ledger`](super::accounts::Ledger), if it has a quota |
//! | `r` | bucket name | in the root: its [`Route`](super::groups::Route) |
//! | `s` | group; group, 0 | in the root: the newest route that its [summary](super::groups::SessionSummary) holds for; that summary |
//! | `t` | bucket name | in the root: by group, the newest of the bucket's routes that the group's summary was carried over to |
//! | `u` | bucket | how far its small files are [packed](super::packing) |
//! | `v` | bucket, hash of a place | how many directories took their inode number from there and left |
//! | `w` | bucket | it was removed and can be brought back: its [`Tombstone`](super::Tombstone) |
//! | `x` | nothing; `d`, node, level, first file; `l`, node, file | in the root: the [`DigestState`](super::DigestState); the digest of a range; a lost file |
//! | `z` | nothing; last number | in the root: its [`Numbering`](super::Numbering); the first of the numbers that were skipped up to there |

use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Bound::Included;

use onefold_files_api::mount::{Ino, MountId};
use onefold_files_api::settings::BucketSetting;
use onefold_files_layout::{Class, FileRange};
use onefold_table_core::KeyRange;
use onefold_types::{ChunkId, GroupId, NodeId, Timestamp};

use super::records::{BucketId, SharedId, UploadId, encode};

pub(super) const COUNTERS: &[u8] = b"N";
pub(super) const FENCE: &[u8] = b"F";
pub(super) const HAS_LEDGERS: &[u8] = b"Q";
pub(super) const RECOUNTS: &[u8] = b"d";
pub(super) const GROUPS: &[u8] = b"g";
pub(super) const GROUP_STATE: &[u8] = b"i";
pub(super) const STORAGE: &[u8] = b"a";
pub(super) const NUMBERING: &[u8] = b"z";

/// What the keys of the totals of all classes start with.
pub(super) const CLASSES: &[u8] = b"n";

/// What the keys of all pins start with.
pub(super) const PINS: &[u8] = b"p";

/// What the keys of the heads of all journals start with.
pub(super) const JOURNAL_HEADS: &[u8] = b"J";

/// What the keys of the readers of all journals start with.
pub(super) const JOURNAL_READERS: &[u8] = b"K";

fn key(tag: u8, numbers: &[u64], name: &[u8]) -> Vec<u8> {
    let mut key = Vec::with_capacity(1 + 8 * numbers.len() + name.len());
    key.push(tag);
    for number in numbers {
        key.extend_from_slice(&number.to_be_bytes());
    }
    key.extend_from_slice(name);
    key
}

pub(super) fn bucket(name: &str) -> Vec<u8> {
    key(b'B', &[], name.as_bytes())
}

/// What all buckets' keys start with.
pub(super) fn buckets() -> Vec<u8> {
    key(b'B', &[], b"")
}

/// The name in the key of a bucket; nothing for any other key.
pub(super) fn parse_bucket(key: &[u8]) -> Option<&str> {
    str::from_utf8(key.strip_prefix(b"B")?).ok()
}

pub(super) fn turn(slot: u64) -> Vec<u8> {
    key(b'o', &[slot], b"")
}

pub(super) fn ledger(account: &str) -> Vec<u8> {
    key(b'q', &[], account.as_bytes())
}

pub(super) fn skipped(last: u64) -> Vec<u8> {
    key(b'z', &[last], b"")
}

pub(super) fn page(number: u64) -> Vec<u8> {
    key(b'e', &[number], b"")
}

pub(super) fn route(bucket: &str) -> Vec<u8> {
    key(b'r', &[], bucket.as_bytes())
}

pub(super) fn summary_generation(group: GroupId) -> Vec<u8> {
    key(b's', &[group.0], b"")
}

pub(super) fn summary(group: GroupId) -> Vec<u8> {
    key(b's', &[group.0], &[0])
}

pub(super) fn carried_summaries(bucket: &str) -> Vec<u8> {
    key(b't', &[], bucket.as_bytes())
}

pub(super) fn pin(chunk: ChunkId, group: GroupId) -> Vec<u8> {
    key(PINS[0], &[chunk.0, group.0], b"")
}

/// What the keys of all pins of a chunk start with.
pub(super) fn pins_of(chunk: ChunkId) -> Vec<u8> {
    key(PINS[0], &[chunk.0], b"")
}

pub(super) fn journal_head(bucket: BucketId) -> Vec<u8> {
    key(JOURNAL_HEADS[0], &[bucket.0], b"")
}

pub(super) fn journal_readers(bucket: BucketId) -> Vec<u8> {
    key(JOURNAL_READERS[0], &[bucket.0], b"")
}

pub(super) fn packing(bucket: BucketId) -> Vec<u8> {
    key(b'u', &[bucket.0], b"")
}

pub(super) fn journal_entry(journal: u64, number: u64) -> Vec<u8> {
    key(b'j', &[journal, number], b"")
}

/// What the keys of all entries of a journal start with.
pub(super) fn journal(journal: SharedId) -> Vec<u8> {
    key(b'j', &[journal.0], b"")
}

pub(super) fn entry(layer: SharedId, name: &[u8]) -> Vec<u8> {
    key(ENTRY_TAG, &[layer.0], name)
}

/// What the keys of entries start with; the tags of all rows that have a file ascend here.
pub(super) const ENTRY_TAG: u8 = b'D';

/// What the keys of versions start with.
pub(super) const VERSION_TAG: u8 = b'V';

/// What the keys of removed things start with.
pub(super) const REMOVED_TAG: u8 = b'T';

/// The bytes of an entry's key before its name.
pub(super) const ENTRY_NAME_AT: usize = 9;

pub(super) fn boundaries(run: SharedId, first: u64) -> Vec<u8> {
    key(b'A', &[run.0, first], b"")
}

/// What the keys of all boundaries of a run start with.
pub(super) fn run(run: SharedId) -> Vec<u8> {
    key(b'A', &[run.0], b"")
}

/// The number of the first record in the key of its boundaries.
pub(super) fn parse_boundaries(key: &[u8]) -> Option<u64> {
    key.get(9..)?.first_chunk::<8>().map(|number| u64::from_be_bytes(*number))
}

pub(super) fn owners(layer: SharedId) -> Vec<u8> {
    key(b'E', &[layer.0], b"")
}

pub(super) fn ownerless(layer: SharedId) -> Vec<u8> {
    key(b'X', &[layer.0], b"")
}

pub(super) fn all_ownerless() -> Vec<u8> {
    key(b'X', &[], b"")
}

pub(super) fn merge(layer: SharedId) -> Vec<u8> {
    key(b'M', &[layer.0], b"")
}

pub(super) fn merges() -> Vec<u8> {
    key(b'M', &[], b"")
}

pub(super) fn removed(since: Timestamp, number: u64) -> Vec<u8> {
    key(REMOVED_TAG, &[since.0, number], b"")
}

pub(super) fn removed_until(since: Timestamp) -> (Vec<u8>, Vec<u8>) {
    (key(REMOVED_TAG, &[], b""), key(REMOVED_TAG, &[since.0], b""))
}

/// Since when, and the number, in the key of something removed.
pub(super) fn parse_removed(key: &[u8]) -> Option<(Timestamp, u64)> {
    let (since, number) = key.get(1..)?.split_last_chunk::<8>()?;
    let since = u64::from_be_bytes(*since.first_chunk::<8>()?);
    Some((Timestamp(since), u64::from_be_bytes(*number)))
}

/// The number at the end of a key that ends with one.
pub(super) fn trailing_number(key: &[u8]) -> Option<u64> {
    key.split_last_chunk::<8>().map(|(_, last)| u64::from_be_bytes(*last))
}

pub(super) fn removed_name(bucket: BucketId, name: &str, number: u64) -> Vec<u8> {
    let mut key = removed_names(bucket, name);
    key.extend_from_slice(&number.to_be_bytes());
    key
}

/// What the keys of all removed things of one name start with.
pub(super) fn removed_names(bucket: BucketId, name: &str) -> Vec<u8> {
    whole_name(b'Y', bucket, name)
}

/// What the keys of all removed things start with whose names start with `prefix`.
pub(super) fn removed_under(bucket: BucketId, prefix: &str) -> Vec<u8> {
    begun_name(b'Y', bucket, prefix.as_bytes())
}

/// What the keys of all tombstones start with.
pub(super) const TOMBSTONES: &[u8] = b"w";

pub(super) fn tombstone(bucket: BucketId) -> Vec<u8> {
    key(TOMBSTONES[0], &[bucket.0], b"")
}

pub(super) fn gone_bucket(bucket: BucketId) -> Vec<u8> {
    key(b'Z', &[bucket.0], b"")
}

/// What the keys of all buckets start with that are gone and had something removed.
pub(super) fn gone_buckets() -> Vec<u8> {
    key(b'Z', &[], b"")
}

/// The name and the number in the key of something removed.
pub(super) fn parse_removed_name(key: &[u8]) -> Option<(String, u64)> {
    parse_name(key)
}

pub(super) fn chunk(chunk: ChunkId) -> Vec<u8> {
    key(b'C', &[chunk.0], b"")
}

/// What the keys of all chunks start with.
pub(super) fn chunks() -> Vec<u8> {
    key(b'C', &[], b"")
}

pub(super) fn layout(chunk: ChunkId) -> Vec<u8> {
    key(b'c', &[chunk.0], b"")
}

pub(super) fn class(class: Class) -> Vec<u8> {
    key(CLASSES[0], &[], &encode(&class))
}

pub(super) fn class_member(class: Class, chunk: ChunkId) -> Vec<u8> {
    [&class_members(class)[..], &chunk.0.to_be_bytes()].concat()
}

/// What the keys of all chunks of a class start with.
pub(super) fn class_members(class: Class) -> Vec<u8> {
    key(b'k', &[], &encode(&class))
}

pub(super) fn open_chunk(chunk: ChunkId) -> Vec<u8> {
    key(b'O', &[chunk.0], b"")
}

pub(super) fn open_chunks() -> Vec<u8> {
    key(b'O', &[], b"")
}

pub(super) fn garbage(since: Timestamp, chunk: ChunkId) -> Vec<u8> {
    key(b'G', &[since.0, chunk.0], b"")
}

pub(super) fn garbage_until(since: Timestamp) -> (Vec<u8>, Vec<u8>) {
    (key(b'G', &[], b""), key(b'G', &[since.0], b""))
}

pub(super) fn sparse(chunk: ChunkId) -> Vec<u8> {
    key(b'H', &[chunk.0], b"")
}

pub(super) fn sparse_chunks() -> Vec<u8> {
    key(b'H', &[], b"")
}

pub(super) fn replica(node: NodeId, chunk: ChunkId) -> Vec<u8> {
    key(b'R', &[node.0, chunk.0], b"")
}

pub(super) fn replicas(node: NodeId) -> Vec<u8> {
    key(b'R', &[node.0], b"")
}

/// The file in the key of a replica or of an open chunk; nothing for any other key.
pub(super) fn parse_replica_or_open_chunk(key: &[u8]) -> Option<ChunkId> {
    if matches!(key.first(), Some(b'R' | b'O')) { trailing_chunk(key) } else { None }
}

/// The keys of all digests and lost files start with this one.
pub(super) const DIGEST_STATE: &[u8] = b"x";

pub(super) fn digest(node: NodeId, range: FileRange) -> Vec<u8> {
    [DIGEST_STATE, &key(b'd', &[node.0, range.level() as u64, range.first().0], b"")].concat()
}

pub(super) fn lost(node: NodeId, file: ChunkId) -> Vec<u8> {
    [DIGEST_STATE, &key(b'l', &[node.0, file.0], b"")].concat()
}

/// What the keys of all lost files of a node start with.
pub(super) fn lost_on(node: NodeId) -> Vec<u8> {
    [DIGEST_STATE, &key(b'l', &[node.0], b"")].concat()
}

/// From the key of a range's first file to that of its last.
pub(super) fn of_range(range: FileRange, key: impl Fn(ChunkId) -> Vec<u8>) -> KeyRange {
    KeyRange { start: Included(key(range.first()).into()), end: Included(key(range.last()).into()) }
}

pub(super) fn under_replicated(replicas: usize, chunk: ChunkId) -> Vec<u8> {
    key(b'W', &[replicas as u64, chunk.0], b"")
}

/// What the keys of all chunks with this number of replicas start with.
pub(super) fn under_replicated_with(replicas: usize) -> Vec<u8> {
    key(b'W', &[replicas as u64], b"")
}

/// The chunk at the end of a key that ends with one.
pub(super) fn trailing_chunk(key: &[u8]) -> Option<ChunkId> {
    trailing_number(key).map(ChunkId)
}

pub(super) fn part(upload: UploadId, number: u16) -> Vec<u8> {
    key(b'P', &[upload.0], &number.to_be_bytes())
}

pub(super) fn parts(upload: UploadId) -> Vec<u8> {
    key(b'P', &[upload.0], b"")
}

pub(super) fn upload(bucket: BucketId, name: &str, upload: UploadId) -> Vec<u8> {
    let mut key = whole_name(b'U', bucket, name);
    key.extend_from_slice(&upload.0.to_be_bytes());
    key
}

/// What the keys of all uploads of files whose names start with `prefix` start with.
pub(super) fn uploads_under(bucket: BucketId, prefix: &str) -> Vec<u8> {
    begun_name(b'U', bucket, prefix.as_bytes())
}

pub(super) fn version(bucket: BucketId, name: &str, sequence: u64) -> Vec<u8> {
    let mut key = versions_of(bucket, name);
    key.extend_from_slice(&(u64::MAX - sequence).to_be_bytes());
    key
}

/// What the keys of all versions of one file start with.
pub(super) fn versions_of(bucket: BucketId, name: &str) -> Vec<u8> {
    whole_name(VERSION_TAG, bucket, name)
}

/// What the keys of all versions of files whose names start with `prefix` start with; also the least
/// key of a version of a file whose name is not less than it.
pub(super) fn versions_under(bucket: BucketId, prefix: &str) -> Vec<u8> {
    versions_under_bytes(bucket, prefix.as_bytes())
}

pub(super) fn versions_under_bytes(bucket: BucketId, prefix: &[u8]) -> Vec<u8> {
    begun_name(VERSION_TAG, bucket, prefix)
}

/// The name and the sequence in a version's key.
pub(super) fn parse_version(key: &[u8]) -> Option<(String, u64)> {
    let (name, inverted) = parse_name(key)?;
    Some((name, u64::MAX - inverted))
}

pub(super) fn null_version(bucket: BucketId, name: &str) -> Vec<u8> {
    whole_name(b'L', bucket, name)
}

pub(super) fn setting(bucket: BucketId, setting: BucketSetting) -> Vec<u8> {
    key(b'S', &[bucket.0], &[setting.number()])
}

/// The bucket in the key of the setting that names its owner; nothing for any other key.
pub(super) fn parse_owner(key: &[u8]) -> Option<BucketId> {
    let (bucket, setting) = key.strip_prefix(b"S")?.split_first_chunk::<8>()?;
    (*setting == [BucketSetting::Owner.number()]).then_some(BucketId(u64::from_be_bytes(*bucket)))
}

/// What the keys of leases start with.
pub(super) const LEASE_TAG: u8 = b'm';

pub(super) fn lease(bucket: BucketId, mount: MountId) -> Vec<u8> {
    key(LEASE_TAG, &[bucket.0, mount.0], b"")
}

pub(super) fn leases(bucket: BucketId) -> Vec<u8> {
    key(LEASE_TAG, &[bucket.0], b"")
}

/// The row is there once the bucket has been mounted. The keys of its locks start with this.
pub(super) fn lock_count(bucket: BucketId) -> Vec<u8> {
    key(b'l', &[bucket.0], b"")
}

pub(super) fn locks(bucket: BucketId) -> Vec<u8> {
    key(b'l', &[bucket.0], &[0])
}

pub(super) fn file_locks(bucket: BucketId, ino: Ino) -> Vec<u8> {
    [&locks(bucket)[..], &ino.0.to_be_bytes()].concat()
}

pub(super) fn open_files(bucket: BucketId, mount: MountId) -> Vec<u8> {
    [&key(b'l', &[bucket.0], &[1])[..], &mount.0.to_be_bytes()].concat()
}

pub(super) fn exclusive_mount(bucket: BucketId) -> Vec<u8> {
    key(b'l', &[bucket.0], &[2])
}

pub(super) fn hint(bucket: BucketId, ino: Ino, parent: Ino, name: &str) -> Vec<u8> {
    key(b'h', &[bucket.0, ino.0, parent.0], name.as_bytes())
}

pub(super) fn hints_of(bucket: BucketId, ino: Ino) -> Vec<u8> {
    key(b'h', &[bucket.0, ino.0], b"")
}

pub(super) fn hints(bucket: BucketId) -> Vec<u8> {
    key(b'h', &[bucket.0], b"")
}

/// The inode, its directory and its name.
pub(super) fn parse_hint(key: &[u8]) -> Option<(Ino, Ino, &str)> {
    let (ino, rest) = key.get(9..)?.split_first_chunk()?;
    let (parent, name) = rest.split_first_chunk()?;
    Some((
        Ino(u64::from_be_bytes(*ino)),
        Ino(u64::from_be_bytes(*parent)),
        str::from_utf8(name).ok()?,
    ))
}

pub(super) fn generation(bucket: BucketId, place: u64) -> Vec<u8> {
    key(b'v', &[bucket.0, place], b"")
}

pub(super) fn duplicates(bucket: BucketId) -> Vec<u8> {
    key(b'b', &[bucket.0], b"")
}

pub(super) fn recount(bucket: BucketId) -> Vec<u8> {
    key(RECOUNTS[0], &[bucket.0], b"")
}

/// What the keys of all rows start with that a bucket has only for mounts.
pub(super) fn of_mounts(bucket: BucketId) -> [Vec<u8>; 5] {
    let generations = key(b'v', &[bucket.0], b"");
    [duplicates(bucket), hints(bucket), lock_count(bucket), leases(bucket), generations]
}

/// The key of such a row in another bucket.
pub(super) fn in_bucket(row: &[u8], bucket: BucketId) -> Vec<u8> {
    key(row[0], &[bucket.0], &row[9..])
}

/// What the keys of all settings of a bucket start with.
pub(super) fn settings(bucket: BucketId) -> Vec<u8> {
    key(b'S', &[bucket.0], b"")
}

/// A key for one name. A zero byte in the name is escaped, and the name ends with a mark below every
/// other byte, so that the order is that of names whatever follows.
fn whole_name(tag: u8, bucket: BucketId, name: &str) -> Vec<u8> {
    let mut key = begun_name(tag, bucket, name.as_bytes());
    key.extend_from_slice(&[0, 1]);
    key
}

/// What the keys of all names that start with `prefix` start with.
fn begun_name(tag: u8, bucket: BucketId, prefix: &[u8]) -> Vec<u8> {
    let mut key = key(tag, &[bucket.0], b"");
    for &byte in prefix {
        key.push(byte);
        if byte == 0 {
            key.push(u8::MAX);
        }
    }
    key
}

/// The name and the upload in an upload's key.
pub(super) fn parse_upload(key: &[u8]) -> Option<(String, UploadId)> {
    let (name, upload) = parse_name(key)?;
    Some((name, UploadId(upload)))
}

/// The name and the number behind it.
fn parse_name(key: &[u8]) -> Option<(String, u64)> {
    let (name, number) = key.get(9..)?.split_last_chunk::<8>()?;
    let escaped = name.strip_suffix(&[0, 1])?;
    let mut name = Vec::with_capacity(escaped.len());
    let mut bytes = escaped.iter();
    while let Some(&byte) = bytes.next() {
        name.push(byte);
        if byte == 0 {
            bytes.next();
        }
    }
    Some((String::from_utf8(name).ok()?, u64::from_be_bytes(*number)))
}
