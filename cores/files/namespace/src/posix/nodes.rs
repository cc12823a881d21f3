//! From a path to an inode.
//!
//! An inode number is `hash(number of the directory, name) XOR salt`. A rename changes the entry's salt so that the
//! number stays, and with it all numbers below. A snapshot has another name at its top, so all its numbers differ
//! although it shares the records. A record without a header has a salt that follows from the rest of it.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use md5::{Digest, Md5};
use onefold_files_api::content::Content;
use onefold_files_api::mount::{Ino, Nanos, Posix, Refusal, Rules, Stamp, Stat, Target, mode};
use onefold_files_api::posix::DEFAULT_MODE;
use onefold_files_api::settings::BucketSetting;
use onefold_files_api::{Attributes, FileInfo, Versioning, etag};
use onefold_table_core::{TableError, View};
use onefold_types::Timestamp;

use super::Inodes;
use super::require;
use crate::groups::Access;
use crate::header::{Header, History, damaged_attributes, has_xattrs, metadata_time, remains};
use crate::keys;
use crate::records::{BucketRecord, Directory, EntryHead, FileRecord, decode, encode};
use crate::state::Applied;

/// Part of the format: inode numbers follow from it.
pub(crate) fn hash(number: u64, text: &str) -> u64 {
    let digest = Md5::new().chain_update(number.to_be_bytes()).chain_update(text).finalize();
    u128::from_be_bytes(digest.into()) as u64
}

pub(super) fn nanos(time: Timestamp) -> Nanos {
    Nanos::from(time.0) * 1_000_000
}

/// The header of a file, or what stands for it.
pub(super) fn file_header(info: &FileInfo, stored: Option<Header>) -> Header {
    let stored = stored.filter(|header| !header.posix.is(mode::DIRECTORY));
    stored.unwrap_or_else(|| {
        let ctime = nanos(info.modified);
        let mtime = metadata_time(&info.attributes).unwrap_or(ctime);
        let posix = Posix { mode: DEFAULT_MODE, atime: mtime, mtime, ctime, ..Posix::default() };
        Header { salt: hash(info.modified.0, &info.etag), posix, ..Header::default() }
    })
}

/// What is shown in the place of damaged attributes. The kernel has to look a name up before it can remove it, so
/// that must not fail. Whatever the mode was, this one lets in only whoever mounts, who then gets the error.
fn closed(posix: Posix) -> Posix {
    let mode = if posix.is(mode::DIRECTORY) { mode::DIRECTORY | 0o700 } else { mode::FILE | 0o600 };
    Posix { mode, uid: None, gid: None, rdev: 0, ..posix }
}

/// What a record has of a header.
#[derive(Clone, Copy, Default)]
struct Stored {
    /// If it is damaged, what [`remains`] of it.
    header: Option<Header>,
    is_damaged: bool,
}

impl Stored {
    fn of(info: Option<&FileInfo>) -> Self {
        let Some(info) = info else { return Self::default() };
        match Header::of(&info.attributes) {
            Ok(header) => Self { header, is_damaged: false },
            Err(damaged) => Self { header: remains(damaged), is_damaged: true },
        }
    }
}

/// A file or directory under one of its names.
#[derive(Clone)]
pub(super) struct Node {
    pub(super) key: String,
    /// Where the name begins in the key.
    name_at: usize,
    pub(super) parent: Ino,
    pub(super) ino: Ino,
    pub(super) header: Header,
    /// The stored header cannot be read, and `header` only stands in for it.
    pub(super) is_damaged: bool,
    /// Of a directory, that of its marker.
    pub(super) info: Option<FileInfo>,
    pub(super) directory: Option<Directory>,
}

impl Node {
    pub(super) fn name(&self) -> &str {
        &self.key[self.name_at..]
    }

    /// Whether its header is written down.
    pub(super) fn is_stored(&self) -> bool {
        Stored::of(self.info.as_ref()).header == Some(self.header)
    }

    /// Refuses to use a file or directory whose attributes are damaged.
    pub(super) fn check_sound(&self) -> Applied<()> {
        if self.is_damaged {
            return Err(damaged_attributes(&self.key).into());
        }
        Ok(())
    }

    /// Whether it stands for the bytes that somebody has put under the key of a directory.
    pub(super) fn is_marker(&self) -> bool {
        self.directory.is_none() && self.name().is_empty()
    }

    pub(super) fn stat_with(&self, links: usize) -> Stat {
        let file = self.info.as_ref().filter(|_| self.directory.is_none());
        Stat {
            ino: self.ino,
            salt: self.header.salt,
            posix: self.header.posix,
            size: file.map_or(0, |it| it.size),
            links: links as u32,
            stamp: Stamp(file.map_or(0, |it| hash(it.size, &it.etag))),
            has_xattrs: self.info.as_ref().is_some_and(|it| has_xattrs(&it.attributes)),
        }
    }
}

/// One state of a bucket, as mounts see it.
pub(super) struct Tree<'a> {
    pub(super) view: &'a dyn View,
    pub(super) bucket: BucketRecord,
    /// False only for [commands below level 4](compat).
    sees_damage: bool,
}

impl<'a> Tree<'a> {
    pub(super) fn for_reading(view: &'a dyn View, bucket: BucketRecord) -> Self {
        Self { view, bucket, sees_damage: true }
    }
}

impl Tree<'_> {
    /// No key is empty, so the marker of the top is kept among the bucket's settings.
    fn root(&self) -> Applied<Node> {
        let row = self.view.get(&keys::setting(self.bucket.id, BucketSetting::TopDirectory))?;
        let marker = row.map(|row| decode::<FileInfo>("marker", &row));
        let is_unreadable = matches!(marker, Some(Err(_)));
        let info = marker.and_then(Result::ok);
        let stored = Stored::of(info.as_ref());
        let node = Node {
            key: String::new(),
            name_at: 0,
            parent: Ino::ROOT,
            ino: Ino::ROOT,
            header: self.directory_header(info.as_ref(), stored.header, 0)?,
            is_damaged: is_unreadable || stored.is_damaged,
            info,
            directory: Some(self.bucket.tree.clone()),
        };
        Ok(self.with_damage_shown(node))
    }

    fn with_damage_shown(&self, mut node: Node) -> Node {
        node.is_damaged &= self.sees_damage;
        if node.is_damaged {
            node.header.posix = closed(node.header.posix);
        }
        node
    }

    fn directory_header(
        &self,
        marker: Option<&FileInfo>,
        stored: Option<Header>,
        place: u64,
    ) -> Applied<Header> {
        if let Some(header) = stored.filter(|it| it.posix.is(mode::DIRECTORY)) {
            return Ok(header);
        }
        let time = nanos(marker.map_or(self.bucket.created, |it| it.modified));
        let posix = Posix {
            mode: mode::DIRECTORY | 0o755,
            atime: time,
            mtime: time,
            ctime: time,
            ..Posix::default()
        };
        Ok(Header { salt: self.generation(place)?, posix, ..Header::default() })
    }

    /// How many directories have taken their number from a place, and left it.
    pub(super) fn generation(&self, place: u64) -> Result<u64, TableError> {
        let row = self.view.get(&keys::generation(self.bucket.id, place))?;
        row.map_or(Ok(0), |row| decode("generation", &row))
    }

    fn row(&self, directory: &Directory, name: &str) -> Result<Option<bytes::Bytes>, TableError> {
        let mut rows =
            directory.layers.iter().map(|it| self.view.get(&keys::entry(*it, name.as_bytes())));
        rows.find_map(Result::transpose).transpose()
    }

    pub(super) fn child(&self, parent: &Node, name: &str) -> Applied<Option<Node>> {
        let Some(directory) = &parent.directory else { return Ok(None) };
        self.row(directory, name)?.map_or(Ok(None), |row| self.node(parent, name, &row))
    }

    /// What a row of a directory stands for.
    pub(super) fn node(&self, parent: &Node, name: &str, row: &[u8]) -> Applied<Option<Node>> {
        let place = hash(parent.ino.0, name);
        let (info, directory) = match EntryHead::decode(row)? {
            EntryHead::Gone => return Ok(None),
            EntryHead::File(info, _) if name.is_empty() && info.size == 0 => return Ok(None),
            EntryHead::File(info, _) => (Some(info), None),
            EntryHead::Directory(directory) => (self.marker(&directory)?, Some(directory)),
        };
        let stored = Stored::of(info.as_ref());
        let header = match (&info, &directory) {
            (Some(file), None) => file_header(file, stored.header),
            _ => self.directory_header(info.as_ref(), stored.header, place)?,
        };
        let node = Node {
            key: format!("{}{name}", parent.key),
            name_at: parent.key.len(),
            parent: parent.ino,
            ino: Ino(place ^ header.salt),
            header,
            is_damaged: stored.is_damaged,
            info,
            directory,
        };
        Ok(Some(self.with_damage_shown(node)))
    }

    fn marker(&self, directory: &Directory) -> Applied<Option<FileInfo>> {
        let Some(row) = self.row(directory, "")? else { return Ok(None) };
        match EntryHead::decode(&row)? {
            EntryHead::File(info, _) => Ok(Some(info)),
            _ => Ok(None),
        }
    }

    /// All from the top of the bucket to a key; empty if nothing is there.
    pub(super) fn path(&self, key: &str) -> Applied<Vec<Node>> {
        let mut path = vec![self.root()?];
        for name in key.split_inclusive('/') {
            let Some(next) = self.child(&path[path.len() - 1], name)? else {
                return Ok(Vec::new());
            };
            path.push(next);
        }
        Ok(path)
    }

    pub(super) fn at(&self, key: &str) -> Applied<Option<Node>> {
        Ok(self.path(key)?.pop())
    }

    pub(super) fn existing(&self, key: &str) -> Applied<Node> {
        Ok(self.at(key)?.ok_or(Refusal::NotFound)?)
    }

    /// What is at a key, if it has this number.
    pub(super) fn matching(&self, key: &str, ino: Ino) -> Applied<Option<Node>> {
        match self.at(key)? {
            Some(other) if other.ino != ino => {
                Ok(self.child(&other, "")?.filter(|it| it.ino == ino))
            }
            found => Ok(found),
        }
    }

    pub(super) fn target(&self, target: &Target) -> Applied<Node> {
        Ok(self.matching(&target.key, target.ino)?.ok_or(Refusal::Stale)?)
    }

    pub(super) fn directory(&self, target: &Target) -> Applied<Node> {
        let node = self.target(target)?;
        require(node.directory.is_some(), Refusal::NotDirectory)?;
        node.check_sound()?;
        Ok(node)
    }

    /// A file under each of its other names.
    pub(super) fn other_names(&self, node: &Node) -> Applied<Vec<Node>> {
        if node.header.history != History::Linked {
            return Ok(Vec::new());
        }
        let mut names = self.hinted(node.ino)?;
        names.retain(|it| it.key != node.key);
        Ok(names)
    }

    pub(super) fn stat(&self, node: &Node) -> Applied<Stat> {
        Ok(node.stat_with(1 + self.other_names(node)?.len()))
    }

    pub(super) fn rules(&self, node: &Node) -> Applied<Rules> {
        let is_encrypted = node.info.as_ref().is_some_and(|it| it.attributes.is_encrypted());
        let by_default =
            self.view.get(&keys::setting(self.bucket.id, BucketSetting::Encryption))?;
        Ok(Rules {
            has_versions: self.bucket.versioning != Versioning::Never,
            encrypts: is_encrypted || by_default.is_some(),
        })
    }
}

impl Inodes<'_, '_> {
    pub(super) fn tree(&self, bucket: &str) -> Applied<Tree<'_>> {
        let sees_damage = self.change.sees_damage();
        Ok(Tree { view: &self.change.table, bucket: self.change.bucket(bucket)?, sees_damage })
    }

    /// Writes a header in the form of this command's level.
    pub(super) fn store_header(&self, header: Header, attributes: &mut Attributes) {
        header.store(attributes, self.change.sees_damage());
    }

    /// The time is in it because a restored bucket has salts from another cluster's counter.
    pub(super) fn new_salt(&mut self) -> u64 {
        hash(self.change.next_global_id(), &format!("{}", self.change.time.0))
    }

    /// The record of a file whose few bytes are all in it.
    pub(super) fn small_file(&self, bytes: bytes::Bytes) -> FileRecord {
        let (size, etag) = (bytes.len() as u64, etag::plain(Md5::digest(&bytes).into()));
        let info =
            FileInfo { size, etag, modified: self.change.time, attributes: Attributes::default() };
        FileRecord::new(info, Content::inline(bytes))
    }

    /// Writes down the header that a node has now, and whatever `amend` does to its other attributes. A directory
    /// gets a marker for that. No version is made. A damaged header stays, or what stands in for it would pass for true.
    pub(super) fn save_with(
        &mut self,
        bucket: &str,
        node: &mut Node,
        amend: impl FnOnce(&mut Attributes),
    ) -> Applied<()> {
        require(!node.is_marker(), Refusal::NotPermitted)?;
        if node.is_damaged {
            return Ok(());
        }
        let has_record = node.info.is_some();
        let info = node.info.get_or_insert_with(|| self.small_file(bytes::Bytes::new()).info);
        self.store_header(node.header, &mut info.attributes);
        amend(&mut info.attributes);
        if node.key.is_empty() {
            self.change.claim(Access::settings(bucket))?;
            return self.put_top_marker(bucket, info);
        }
        self.change.claim(Access::key(bucket, &node.key))?;
        if has_record {
            return self.change.change_in_place(bucket, &node.key, |_, file| {
                info.attributes.clone_into(&mut file.info.attributes);
                Ok(())
            });
        }
        *info = self.change.place_same(
            bucket,
            &node.key,
            FileRecord::new(info.clone(), Content::default()),
        )?;
        Ok(())
    }

    /// Gives the top directory of a bucket the attributes of this marker.
    pub(crate) fn put_top_marker(&mut self, bucket: &str, marker: &FileInfo) -> Applied<()> {
        let key = keys::setting(self.change.bucket(bucket)?.id, BucketSetting::TopDirectory);
        self.change.table.put(key, encode(marker));
        Ok(())
    }

    pub(super) fn save(&mut self, bucket: &str, node: &mut Node) -> Applied<()> {
        self.save_with(bucket, node, |_| {})
    }
}
