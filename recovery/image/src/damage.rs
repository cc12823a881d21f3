//! What a plan knows and learns about unreadable files, in its source and in its target.

use std::collections::{BTreeMap, BTreeSet};

use onefold_files::etag::has_appended;
use onefold_files::image::StoredVersion;
use parking_lot::Mutex;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::Missing;
use crate::missing::ITEMS_MAX;

/// A bounded set of files, by bucket and key.
#[derive(Clone, Default)]
pub struct Keys {
    by_bucket: BTreeMap<String, BTreeSet<String>>,
    count: usize,
}

impl Keys {
    /// Adds a file, unless the set is full.
    pub fn insert(&mut self, bucket: &str, key: &str) {
        if !self.is_full() {
            let keys = self.by_bucket.entry(bucket.to_owned()).or_default();
            self.count += usize::from(keys.insert(key.to_owned()));
        }
    }

    /// Whether the set has no file.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Whether further files are ignored.
    pub fn is_full(&self) -> bool {
        self.count >= ITEMS_MAX
    }

    pub(crate) fn contains(&self, bucket: &str, key: &str) -> bool {
        self.by_bucket.get(bucket).is_some_and(|keys| keys.contains(key))
    }

    fn of(&self, bucket: &str) -> impl Iterator<Item = &String> {
        self.by_bucket.get(bucket).into_iter().flatten()
    }
}

/// Where a plan has left its target different from its source.
#[derive(Clone, Default)]
pub struct Gaps {
    /// What the source could not read.
    pub missing: Missing,
    /// The files that differ: the missing ones, and those that stay in their stead.
    pub keys: Keys,
    /// The fingerprints of the missing files.
    contents: BTreeSet<u64>,
    /// Hashes of the paths of the missing files that were changed in place. No fingerprint leads to their earlier
    /// states, so any file that vanishes while one of them appears may be that.
    edited: BTreeSet<u64>,
    /// The fingerprints of the files that stay for this reason.
    suspects: BTreeSet<u64>,
}

/// The damage around one plan. The default knows of none.
#[derive(Default)]
pub struct Damage {
    /// What the plan before this one has left.
    earlier: Gaps,
    /// The files that the target cannot read. They are copied again.
    pub(crate) holes: Keys,
    /// Whether an [edited](Gaps::edited) file has gone missing since the last round.
    suspects_all: bool,
    found: Mutex<Gaps>,
}

impl Damage {
    /// The damage for a plan that follows one with these gaps, into a target with these holes.
    pub fn new(earlier: Gaps, holes: Keys) -> Self {
        let suspects_all = earlier.suspects.len() >= ITEMS_MAX;
        Self { earlier, holes, suspects_all, found: Mutex::default() }
    }

    /// Takes what the plan has found.
    pub fn take_gaps(&self) -> Gaps {
        let mut gaps = std::mem::take(&mut *self.found.lock());
        if gaps.edited.is_empty() {
            gaps.suspects.clear();
        }
        gaps
    }

    /// Has the next plan spare the target's copies of what these gaps lack. Returns false if the last plan has
    /// spared them already; otherwise its steps may delete such a copy, and must not be taken.
    pub fn spare(&mut self, gaps: &Gaps) -> bool {
        let is_news = !self.spares_all() && !gaps.contents.is_subset(&self.earlier.contents);
        self.earlier.contents.extend(&gaps.contents);
        let has_new_edits = !self.suspects_all && !gaps.edited.is_subset(&self.earlier.edited);
        self.suspects_all |= has_new_edits;
        is_news || has_new_edits
    }

    /// How many files and listings the plan has left out so far.
    pub(crate) fn missing_count(&self) -> u64 {
        self.found.lock().missing.count
    }

    fn spares_all(&self) -> bool {
        self.earlier.contents.len() >= ITEMS_MAX
    }

    /// Whether any file that vanishes now may be an earlier state of one that cannot be read.
    pub(crate) fn suspects_all(&self) -> bool {
        self.suspects_all
    }

    pub(crate) fn spares_any(&self) -> bool {
        !self.earlier.contents.is_empty()
    }

    /// Whether a file of the target may have the bytes that the source cannot read, as after a rename there.
    /// The `successor` is what the source has in its place.
    pub(crate) fn is_last_copy(
        &self,
        file: &StoredVersion,
        successor: Option<&StoredVersion>,
    ) -> bool {
        let Some(content) = fingerprint(file).filter(|_| self.spares_any()) else { return false };
        // A rotated log is followed by a shorter one.
        let has_vanished = successor.is_none_or(|successor| size(successor) < size(file));
        self.spares_all()
            || self.earlier.contents.contains(&content)
            || self.earlier.suspects.contains(&content)
            || self.suspects_all && has_vanished
    }

    /// The keys of a bucket that have to be compared although the source has not changed them.
    pub(crate) fn unsettled(&self, bucket: &str) -> impl Iterator<Item = &String> {
        self.earlier.keys.of(bucket).chain(self.holes.of(bucket))
    }

    pub(crate) fn note_unreadable(&self, bucket: &str, file: &StoredVersion, reason: String) {
        let mut found = self.found.lock();
        found.missing.add_file(bucket, file, reason);
        found.keys.insert(bucket, &file.slot.key);
        if found.contents.len() < ITEMS_MAX {
            found.contents.extend(fingerprint(file));
        }
        if is_edited(file) && found.edited.len() < ITEMS_MAX {
            found.edited.insert(xxh3_64(format!("{bucket}/{}", file.slot.key).as_bytes()));
        }
    }

    /// Notes a file that stays as a last copy, and the file of the source that it keeps out.
    pub(crate) fn note_spared(
        &self,
        bucket: &str,
        spared: &StoredVersion,
        successor: Option<&StoredVersion>,
    ) {
        let mut found = self.found.lock();
        found.keys.insert(bucket, &spared.slot.key);
        if found.suspects.len() < ITEMS_MAX {
            found.suspects.extend(fingerprint(spared));
        }
        if let Some(file) = successor {
            let reason = "it would replace the last good copy of another file";
            found.missing.add_file(bucket, file, reason.to_owned());
        }
    }

    pub(crate) fn note_part(&self, name: String, reason: String) {
        self.found.lock().missing.add(name, reason);
    }
}

/// Whether the file was changed in place, which leaves no trace of its earlier fingerprints.
pub(crate) fn is_edited(file: &StoredVersion) -> bool {
    file.info.as_ref().is_some_and(|info| has_appended(&info.etag))
}

pub(crate) fn size(file: &StoredVersion) -> u64 {
    file.info.as_ref().map_or(0, |info| info.size)
}

/// What a file keeps when it is renamed or copied; a delete marker has none. Other files may have the same, so it
/// is a reason to keep a file, and never to take its bytes for another's.
pub(crate) fn fingerprint(file: &StoredVersion) -> Option<u64> {
    file.info.as_ref().map(|info| xxh3_64_with_seed(info.etag.as_bytes(), info.size))
}
