//! What hard links add to the totals of directories, and quotas take off again
//! (`docs/decisions/0121-hard-links-in-quotas.md`). `posix` keeps the count.

use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;

use onefold_files_api::Totals;
use onefold_table_core::{TableError, View};
use serde::{Deserialize, Serialize};

use super::accounts::{minus, plus};
use super::keys;
use super::records::{BucketId, BucketRecord, decode};

/// The names of files beyond their first, with their sizes: in a bucket, under the empty key, and in each of its
/// folders that has a quota.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Duplicates(BTreeMap<String, Totals>);

impl Duplicates {
    pub(crate) fn read(view: &dyn View, bucket: BucketId) -> Result<Self, TableError> {
        Ok(Self::stored(view, bucket)?.unwrap_or_default())
    }

    /// Nothing for a bucket whose links were never counted.
    pub(crate) fn stored(view: &dyn View, bucket: BucketId) -> Result<Option<Self>, TableError> {
        view.get(&keys::duplicates(bucket))?.map(|row| decode("duplicates", &row)).transpose()
    }

    /// What counts in the quota of a folder that has these totals.
    pub(crate) fn deducted(&self, folder: &str, totals: Totals) -> Totals {
        minus(totals, self.of(folder))
    }

    pub(crate) fn of(&self, folder: &str) -> Totals {
        self.0.get(folder).copied().unwrap_or_default()
    }

    pub(crate) fn set(&mut self, folder: &str, duplicates: Totals) {
        if duplicates == Totals::default() {
            self.0.remove(folder);
        } else {
            self.0.insert(folder.to_owned(), duplicates);
        }
    }

    pub(crate) fn add(&mut self, more: &Self) {
        for (folder, duplicates) in &more.0 {
            self.set(folder, plus(self.of(folder), *duplicates));
        }
    }

    pub(crate) fn subtract(&mut self, less: &Self) {
        for (folder, duplicates) in &less.0 {
            self.set(folder, minus(self.of(folder), *duplicates));
        }
    }

    pub(crate) fn exchange(&mut self, less: &Self, more: &Self) {
        self.add(more);
        self.subtract(less);
    }

    pub(crate) fn keep(&mut self, folders: &BTreeSet<String>) {
        self.0.retain(|folder, _| folders.contains(folder));
    }

    /// Takes the greater of two counts, neither of which is above the truth.
    pub(crate) fn raise_to(&mut self, other: &Self) {
        for (folder, duplicates) in &other.0 {
            self.set(folder, plus(self.of(folder), minus(*duplicates, self.of(folder))));
        }
    }

    /// Allows for a directory that has left its key: all in it may have been duplicates.
    pub(crate) fn follow(&mut self, departure: &Departure) {
        let Departure { from, to, totals } = departure;
        for (folder, duplicates) in core::mem::take(&mut self.0) {
            if let Some(rest) = folder.strip_prefix(from.as_str()) {
                if let Some(to) = to {
                    self.0.insert([to, rest].concat(), duplicates);
                }
            } else if departure.leaves(&folder) {
                self.set(&folder, minus(duplicates, *totals));
            } else {
                self.0.insert(folder, duplicates);
            }
        }
    }
}

/// A directory that has left its key, or lost its number and thereby the links of its files.
pub(crate) struct Departure {
    pub(crate) from: String,
    /// Where it is now.
    pub(crate) to: Option<String>,
    pub(crate) totals: Totals,
}

impl Departure {
    /// Whether it was within a folder, and is no longer.
    fn leaves(&self, folder: &str) -> bool {
        self.from.starts_with(folder) && !self.to.as_ref().is_some_and(|to| to.starts_with(folder))
    }

    /// Whether it can change the duplicates of a folder.
    pub(crate) fn concerns(&self, folder: &str) -> bool {
        let Some(to) = &self.to else { return true };
        self.from.starts_with(folder) != to.starts_with(folder)
            || folder.starts_with(&self.from)
            || folder.starts_with(to)
    }
}

/// What a command has done that can change duplicates.
#[derive(Default)]
pub(crate) struct LinkNotes {
    /// The name of each bucket, with the keys of linked files and of directories.
    pub(crate) changed: BTreeMap<BucketId, (String, BTreeSet<String>)>,
    /// The duplicates that those buckets had before.
    pub(crate) former: BTreeMap<BucketId, Duplicates>,
}

impl LinkNotes {
    pub(crate) fn former(&self, bucket: BucketId) -> Option<&Duplicates> {
        self.former.get(&bucket)
    }
}

impl BucketRecord {
    /// What counts in its quota, and in that of its account.
    pub(crate) fn charged(&self, view: &dyn View) -> Result<Totals, TableError> {
        Ok(Duplicates::read(view, self.id)?.deducted("", self.used()))
    }
}
