//! Keeps the [`Duplicates`] of each bucket up to date.
//!
//! A command that changes a linked file compares that file's names before and after. One that removes or moves a whole
//! directory cannot look at the files below, so it assumes the worst and begins a recount. The stored duplicates are
//! therefore never more than the true ones.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::Totals;
use onefold_files_api::mount::Ino;
use onefold_table_core::{KeyRange, Order, TableError, View};
use onefold_types::Feature;
use serde::{Deserialize, Serialize};

use super::Inodes;
use super::nodes::{Node, Tree};
use crate::accounts::plus;
use crate::command::Reply;
use crate::duplicates::{Departure, Duplicates};
use crate::folder_quotas::bounded_folders;
use crate::header::History;
use crate::keys;
use crate::query::Query;
use crate::records::{BucketId, BucketRecord, corrupt, decode, encode};
use crate::state::Applied;
use crate::tree::get_any_bucket;

/// Hints that one step of a recount reads, beside the rest of its last inode.
const STEP_HINTS: usize = if cfg!(test) { 4 } else { 512 };

/// What has happened at some keys between two states of a bucket.
#[derive(Default)]
struct Difference {
    /// The linked files that are or were there.
    inodes: BTreeSet<Ino>,
    departures: Vec<Departure>,
    /// A directory has stayed, and has another number since its marker has changed.
    has_new_marker: bool,
}

impl Difference {
    fn between(former: &Tree<'_>, present: &Tree<'_>, keys: &BTreeSet<String>) -> Applied<Self> {
        let mut difference = Self::default();
        for key in keys {
            let was = former.at(key)?;
            let is = present.at(key)?;
            let files = was.iter().chain(&is).filter(|node| is_linked_file(node));
            difference.inodes.extend(files.map(|file| file.ino));
            let Some(was) = was else { continue };
            let Some(departure) = present.departure_of(&was)? else { continue };
            difference.departures.push(departure);
            // A directory that a snapshot shares gets a new layer above its former ones.
            let layers = is.and_then(|node| node.directory).map(|directory| directory.layers);
            let own = was.directory.map(|directory| directory.own());
            difference.has_new_marker |=
                layers.zip(own).is_some_and(|(layers, own)| layers.contains(&own));
        }
        Ok(difference)
    }
}

/// A pass over the hints of a bucket.
#[derive(Default, Serialize, Deserialize)]
struct Recount {
    /// The inodes below this one are counted.
    next: u64,
    counted: Duplicates,
    /// Directories or quotas have changed meanwhile, so another pass follows.
    is_outdated: bool,
}

impl Recount {
    fn read(view: &dyn View, bucket: BucketId) -> Result<Option<Self>, TableError> {
        view.get(&keys::recount(bucket))?.map(|row| decode("recount", &row)).transpose()
    }
}

impl Tree<'_> {
    /// The bucket itself, and its folders that have a quota.
    fn scopes(&self) -> Applied<BTreeSet<String>> {
        let mut scopes = bounded_folders(self.view, self.bucket.id)?;
        scopes.insert(String::new());
        Ok(scopes)
    }

    fn duplicates_of(&self, ino: Ino, scopes: &BTreeSet<String>) -> Applied<Duplicates> {
        let mut names = self.hinted(ino)?;
        names.retain(is_linked_file);
        let size = names.iter().map(|name| name.stat_with(1).size).min().unwrap_or_default();
        let mut duplicates = Duplicates::default();
        let mut seen = BTreeSet::new();
        for name in &names {
            let ends = name.key.match_indices('/').map(|(at, _)| at + 1);
            for folder in ends.chain([0]).map(|end| &name.key[..end]) {
                if scopes.contains(folder) && !seen.insert(folder) {
                    let one = Totals { files: 1, bytes: size };
                    duplicates.set(folder, plus(duplicates.of(folder), one));
                }
            }
        }
        Ok(duplicates)
    }

    /// Counts the next inodes. Says whether the pass has ended.
    fn count_on(&self, recount: &mut Recount, scopes: &BTreeSet<String>) -> Applied<bool> {
        let mut range = KeyRange::prefix(&keys::hints(self.bucket.id));
        range = range.rest_after(keys::hints_of(self.bucket.id, Ino(recount.next)));
        let mut last = None;
        let mut is_counted = false;
        for (read, pair) in self.view.scan(range, Order::Ascending).enumerate() {
            let (row, _) = pair?;
            let (ino, ..) =
                keys::parse_hint(&row).ok_or_else(|| corrupt("hint", "malformed key"))?;
            if last.replace(ino) != Some(ino) {
                if read >= STEP_HINTS {
                    recount.next = ino.0;
                    return Ok(false);
                }
                is_counted = false;
            } else if !is_counted {
                recount.counted.add(&self.duplicates_of(ino, scopes)?);
                is_counted = true;
            }
        }
        Ok(true)
    }

    /// What has become of a directory of an earlier state, unless it is still in its place.
    fn departure_of(&self, former: &Node) -> Applied<Option<Departure>> {
        let Some(directory) = &former.directory else { return Ok(None) };
        // The top keeps its number when all in it is taken.
        let is_emptied = former.key.is_empty();
        if !is_emptied && self.matching(&former.key, former.ino)?.is_some() {
            return Ok(None);
        }
        let to = self.hinted(former.ino)?.pop().map(|moved| moved.key);
        Ok(Some(Departure { from: former.key.clone(), to, totals: directory.totals }))
    }
}

fn is_linked_file(node: &Node) -> bool {
    node.directory.is_none() && node.header.history == History::Linked
}

impl Inodes<'_, '_> {
    /// Has the links counted that a bucket got below format level 5.
    pub(super) fn count_links_once(&mut self, bucket: &str) -> Applied<()> {
        if Duplicates::stored(&self.change.table, self.change.bucket(bucket)?.id)?.is_none() {
            self.note_bucket(bucket)?;
        }
        Ok(())
    }

    /// Is called when the quotas of a bucket's folders may have changed.
    pub(crate) fn note_bucket(&mut self, bucket: &str) -> Applied<&mut BTreeSet<String>> {
        let id = self.change.bucket(bucket)?.id;
        let changed = self.change.links.changed.entry(id);
        Ok(&mut changed.or_insert_with(|| (bucket.to_owned(), BTreeSet::new())).1)
    }

    /// Is called when a linked file comes, goes or changes, and when a directory goes or may get another number.
    pub(crate) fn note_key(&mut self, bucket: &str, key: String) -> Applied<()> {
        self.note_bucket(bucket)?.insert(key);
        Ok(())
    }

    /// Brings the duplicates in line with what the command has done to the state `before`.
    pub(crate) fn settle_duplicates(&mut self, before: &dyn View) -> Applied<()> {
        for (id, (bucket, keys)) in core::mem::take(&mut self.change.links.changed) {
            let stored = Duplicates::stored(&self.change.table, id)?;
            // A command may name an earlier level than one before it has.
            let begins = self.change.has(Feature::FairFolderQuotas) && self.has_hints_in(id)?;
            if stored.is_none() && !begins {
                continue;
            }
            self.change.links.former.insert(id, stored.clone().unwrap_or_default());
            let former = get_any_bucket(before, &bucket)?.filter(|record| record.id == id);
            let exists = self.change.enter_any_bucket(&bucket)?;
            let is_same = exists && self.change.bucket(&bucket)?.id == id;
            match stored.zip(former).filter(|_| is_same) {
                Some((stored, former)) => {
                    self.update(&bucket, stored, &Tree::for_reading(before, former), &keys)?;
                }
                None => {
                    self.change.table.put(keys::duplicates(id), encode(&Duplicates::default()));
                    self.change.table.put(keys::recount(id), encode(&Recount::default()));
                    if is_same {
                        self.recount_step(&bucket)?;
                    }
                }
            }
        }
        Ok(())
    }

    fn update(
        &mut self,
        bucket: &str,
        mut duplicates: Duplicates,
        former: &Tree<'_>,
        keys: &BTreeSet<String>,
    ) -> Applied<()> {
        let id = former.bucket.id;
        let present = Tree::for_reading(&self.change.table, self.change.bucket(bucket)?);
        let scopes = present.scopes()?;
        let difference = Difference::between(former, &present, keys)?;
        let mut recount = Recount::read(present.view, id)?;

        let has_links = recount.is_some() || duplicates != Duplicates::default();
        let is_concerned =
            |folder: &String| difference.departures.iter().any(|one| one.concerns(folder));
        let is_inexact = scopes != former.scopes()? || scopes.iter().any(is_concerned);
        let needs_recount = has_links && is_inexact || difference.has_new_marker;

        for departure in &difference.departures {
            duplicates.follow(departure);
            if let Some(recount) = &mut recount {
                recount.counted.follow(departure);
            }
        }
        for ino in difference.inodes {
            let less = former.duplicates_of(ino, &scopes)?;
            let more = present.duplicates_of(ino, &scopes)?;
            duplicates.exchange(&less, &more);
            if let Some(recount) = recount.as_mut().filter(|recount| ino.0 < recount.next) {
                recount.counted.exchange(&less, &more);
            }
        }
        // Another marker parts the links below it from those elsewhere. No quota refuses its removal for that.
        let has_grown = present.bucket.tree.totals.bytes > former.bucket.tree.totals.bytes;
        self.change.ignores_quota |= difference.has_new_marker && !has_grown;
        duplicates.keep(&scopes);
        self.change.table.put(keys::duplicates(id), encode(&duplicates));

        if let Some(mut recount) = recount {
            recount.counted.keep(&scopes);
            recount.is_outdated |= needs_recount;
            self.change.table.put(keys::recount(id), encode(&recount));
        } else if needs_recount {
            // The first step is all that a small bucket takes.
            self.recount_step(bucket)?;
        }
        Ok(())
    }

    /// Goes on with the recount of a bucket, or begins one.
    fn recount_step(&mut self, bucket: &str) -> Applied<()> {
        let tree = Tree::for_reading(&self.change.table, self.change.bucket(bucket)?);
        let id = tree.bucket.id;
        let mut recount = Recount::read(tree.view, id)?.unwrap_or_default();
        if !tree.count_on(&mut recount, &tree.scopes()?)? {
            self.change.table.put(keys::recount(id), encode(&recount));
            return Ok(());
        }
        let mut duplicates = Duplicates::read(tree.view, id)?;
        duplicates.raise_to(&recount.counted);
        self.change.table.put(keys::duplicates(id), encode(&duplicates));
        if recount.is_outdated {
            self.change.table.put(keys::recount(id), encode(&Recount::default()));
        } else {
            self.change.table.delete(keys::recount(id));
        }
        Ok(())
    }

    /// Takes a step in one of the recounts, which the time picks.
    pub(crate) fn count_links(&mut self) -> Applied<Reply> {
        let recounts = Query(&self.change.table).recounts()?;
        let turn = self.change.time.0.checked_rem(recounts.len() as u64);
        let Some(id) = turn.map(|turn| recounts[turn as usize]) else {
            return Ok(Reply::Progress { more: false });
        };
        if let Some(bucket) = name_of(&self.change.table, id)? {
            self.change.enter_any_bucket(&bucket)?;
            self.change.ignores_quota = true;
            self.recount_step(&bucket)?;
        } else {
            self.change.table.delete(keys::recount(id));
            self.change.table.delete(keys::duplicates(id));
        }
        Ok(Reply::Progress { more: true })
    }
}

/// Restores and moves give a bucket another name while it is counted.
fn name_of(view: &dyn View, bucket: BucketId) -> Result<Option<String>, TableError> {
    for pair in view.scan(KeyRange::prefix(&keys::buckets()), Order::Ascending) {
        let (key, row) = pair?;
        if decode::<BucketRecord>("bucket", &row)?.id == bucket {
            return Ok(keys::parse_bucket(&key).map(ToOwned::to_owned));
        }
    }
    Ok(None)
}

impl Query<'_> {
    /// The buckets whose links are being counted.
    pub(crate) fn recounts(&self) -> Result<Vec<BucketId>, TableError> {
        let mut buckets = Vec::new();
        for pair in self.0.scan(KeyRange::prefix(keys::RECOUNTS), Order::Ascending) {
            let number = keys::trailing_number(&pair?.0);
            buckets.push(BucketId(number.ok_or_else(|| corrupt("recount", "short key"))?));
        }
        Ok(buckets)
    }
}

/// Whether no quota of a bucket is spared more than links have added. It reads all hints, so it is for checks.
pub(crate) fn are_duplicates_true(view: &dyn View, bucket: BucketRecord) -> Applied<bool> {
    let mut excess = Duplicates::read(view, bucket.id)?;
    let tree = Tree::for_reading(view, bucket);
    let scopes = tree.scopes()?;
    let mut recount = Recount::default();
    while !tree.count_on(&mut recount, &scopes)? {}
    excess.subtract(&recount.counted);
    Ok(excess == Duplicates::default())
}
