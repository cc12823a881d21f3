//! The part of a census that the buckets' journals can give: which settings changed files bring to their chunks.
//!
//! That shows whether a chunk needs a safer setting. Only reading all files shows that it can do with less.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use onefold_files_api::FilesError;
use onefold_files_api::image::BucketEntry;
use onefold_files_api::journal::ChangeCursor;
use onefold_files_api::storage::Storage;
use onefold_files_layout::Wanted;
use onefold_types::ChunkId;

use crate::records::BucketId;
use crate::tree::{get_bucket, no_such_bucket};
use crate::{Query, Scope};

/// Where the buckets of a group stood at a census, by name.
#[derive(Clone, Debug)]
pub struct CensusMark(BTreeMap<String, BucketMark>);

#[derive(Clone, Debug)]
struct BucketMark {
    /// A bucket that has left and returned has its journal, but another id and new pins.
    id: BucketId,
    storage: Storage,
    /// Nothing until its first change at level 4.
    position: Option<ChangeCursor>,
}

impl Query<'_> {
    /// Where the buckets stand now. It is of use only once every change is journalled.
    pub fn census_mark(&self) -> Result<CensusMark, FilesError> {
        let mut buckets = BTreeMap::new();
        for summary in self.summaries()? {
            let Some(record) = get_bucket(self.0, &summary.name)? else { continue };
            let storage = self.storage_of(&summary.name, record.id)?;
            let position = self.journal_position(&summary.name)?;
            buckets.insert(summary.name, BucketMark { id: record.id, storage, position });
        }
        Ok(CensusMark(buckets))
    }

    /// About how many rows a whole [`census`](Self::census) reads.
    pub fn census_rows(&self, mark: &CensusMark) -> Result<u64, FilesError> {
        let counters = self.counters()?;
        let settings = || mark.0.values().map(|bucket| bucket.storage);
        let reads_files = settings().min() != settings().max();
        Ok(counters.chunks + if reads_files { counters.used.files } else { 0 })
    }

    /// The chunks of the files that have changed since a mark, with the settings of these files. A bucket is read whole
    /// if it is new, has another setting, or has a gap in its journal. Nothing if that takes more than `rows_max` changes,
    /// files and extents.
    pub fn claims_since(
        &self,
        mark: &CensusMark,
        rows_max: usize,
    ) -> Result<Option<Vec<(ChunkId, Wanted)>>, FilesError> {
        let mut claims = BTreeMap::<ChunkId, Wanted>::new();
        let mut rows = 0;
        for (name, now) in self.census_mark()?.0 {
            let before = mark.0.get(&name);
            let Some(scopes) = self.scopes_to_read(&name, before, &now, rows_max - rows)? else {
                return Ok(None);
            };
            let record = get_bucket(self.0, &name)?.ok_or_else(|| no_such_bucket(&name))?;
            let wanted = Wanted::from(now.storage);
            for scope in scopes {
                rows += 1;
                self.visit_versions(&record, scope.start(), None, &mut |entry| {
                    if let BucketEntry::Version(version) = entry {
                        if !scope.contains(&version.slot.key) {
                            return false;
                        }
                        for extent in
                            version.content.extents.iter().filter(|extent| !extent.is_zeros())
                        {
                            let claim = claims.entry(extent.chunk).or_insert(wanted);
                            *claim = claim.and(wanted);
                            rows += 1;
                        }
                    }
                    rows += 1;
                    rows <= rows_max
                })?;
                if rows > rows_max {
                    return Ok(None);
                }
            }
        }
        Ok(Some(claims.into_iter().collect()))
    }

    fn scopes_to_read(
        &self,
        bucket: &str,
        before: Option<&BucketMark>,
        now: &BucketMark,
        rows_max: usize,
    ) -> Result<Option<Vec<Scope>>, FilesError> {
        let before = before.filter(|before| before.id == now.id && before.storage == now.storage);
        let changed = match before.map(|before| &before.position) {
            Some(None) if now.position.is_none() => return Ok(Some(Vec::new())),
            Some(Some(position)) => self.changed_since(bucket, position, rows_max)?,
            _ => None,
        };
        Ok(match changed {
            Some(changed) => changed.next.is_none().then_some(changed.scopes),
            None => Some(vec![Scope::Prefix(String::new())]),
        })
    }
}
