//! The root's directory: which groups there are, and which of them has a bucket.
//!
//! A route names a group only after the bucket has arrived there, and until it has arrived elsewhere. So a group
//! that lacks a bucket while the route stays the same has deleted it, and whoever sees that may hand the name back
//! to the root.

use alloc::string::String;
use alloc::vec::Vec;

use onefold_files_api::image::HIDDEN;
use onefold_files_api::{FilesError, Totals};
use onefold_table_core::{KeyRange, Order, TableError, View};
use onefold_types::{GroupId, Timestamp};
use serde::{Deserialize, Serialize};

use super::super::keys;
use super::super::query::{Query, text};
use super::super::records::{BucketRecord, decode, encode};
use super::super::state::{Applied, Change};
use super::ROOT;

/// How long a route remembers a group that its bucket has left: longer than any client repeats a command.
pub const FORMER_MS: u64 = 600_000;

/// Where a bucket is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// Its group.
    pub group: GroupId,
    /// Another one whenever the group changes; 0 for a name that the root has no row of.
    pub generation: u64,
    /// The groups that it has left lately, and when. They have the answers to commands that may be repeated.
    pub former: Vec<(GroupId, Timestamp)>,
}

impl Default for Route {
    fn default() -> Self {
        Self { group: ROOT, generation: 0, former: Vec::new() }
    }
}

/// A route, and when it was read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Located {
    /// The route.
    pub route: Route,
    /// The last number that the root had given out: of two readings, that with the greater one is newer.
    pub as_of: u64,
}

/// A group beside the root.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Enrolled {
    /// Which.
    pub group: GroupId,
    /// Whether it gets buckets.
    pub is_wanted: bool,
    /// Routes that name it.
    pub buckets: u64,
}

/// A bucket, to the balancer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketSummary {
    /// Its name.
    pub name: String,
    /// What it holds.
    pub used: Totals,
    /// Whether it is a snapshot or has one. A move would make a copy of what they share.
    pub is_layered: bool,
}

fn route(view: &dyn View, bucket: &str) -> Result<Route, TableError> {
    view.get(&keys::route(bucket))?.map_or(Ok(Route::default()), |row| decode("route", &row))
}

/// Whether the root has given a name to another group.
pub(super) fn is_elsewhere(view: &dyn View, bucket: &str) -> Result<bool, TableError> {
    Ok(route(view, bucket)?.group != ROOT)
}

pub(super) fn enrolled(view: &dyn View) -> Result<Vec<Enrolled>, TableError> {
    view.get(keys::GROUPS)?.map_or(Ok(Vec::new()), |row| decode("groups", &row))
}

impl Query<'_> {
    /// The groups beside the root, ascending.
    pub fn groups(&self) -> Result<Vec<Enrolled>, FilesError> {
        Ok(enrolled(self.0)?)
    }

    /// Where a bucket of this name is, if there is one.
    pub fn locate(&self, bucket: &str) -> Result<Located, FilesError> {
        Ok(Located { route: route(self.0, bucket)?, as_of: self.counters()?.last_id })
    }

    /// All routes, by name.
    pub fn routes(&self) -> Result<Vec<(String, Route)>, FilesError> {
        let rows = self.0.scan(KeyRange::prefix(&keys::route("")), Order::Ascending);
        let parse = |(key, row): (bytes::Bytes, bytes::Bytes)| {
            Ok((text(key[1..].to_vec())?, decode("route", &row)?))
        };
        rows.map(|pair| parse(pair?)).collect()
    }

    /// The buckets of this group, by name.
    pub fn summaries(&self) -> Result<Vec<BucketSummary>, FilesError> {
        Ok(summaries_of(named_records(self.0)?))
    }

    /// The same, and the most parity fragments among the codes that they and hidden buckets were given.
    pub fn summaries_and_parity(&self) -> Result<(Vec<BucketSummary>, usize), FilesError> {
        let records = named_records(self.0)?;
        let mut parity: usize = 0;
        for (name, record) in &records {
            parity = parity.max(self.chosen_parity(name, record.id)?);
        }
        Ok((summaries_of(records), parity))
    }
}

/// All buckets of a group by name, hidden ones too.
fn named_records(view: &dyn View) -> Result<Vec<(String, BucketRecord)>, FilesError> {
    let mut records = Vec::new();
    for pair in view.scan(KeyRange::prefix(&keys::buckets()), Order::Ascending) {
        let (key, row) = pair?;
        let name = text(key[1..].to_vec())?;
        records.push((name, decode::<BucketRecord>("bucket", &row)?));
    }
    Ok(records)
}

fn summaries_of(records: Vec<(String, BucketRecord)>) -> Vec<BucketSummary> {
    let mut buckets = Vec::new();
    for (name, record) in records {
        if !name.starts_with(HIDDEN) {
            let is_layered = record.tree.layers.len() > 1;
            buckets.push(BucketSummary { name, used: record.used(), is_layered });
        }
    }
    buckets
}

impl Change<'_> {
    /// Refuses a name that another group has.
    pub(crate) fn check_name_is_here(&self, bucket: &str) -> Applied<()> {
        match is_elsewhere(&self.table, bucket)? {
            true => Err(FilesError::BucketExists { bucket: bucket.into() }.into()),
            false => Ok(()),
        }
    }

    /// The buckets of all other groups.
    pub(crate) fn buckets_elsewhere(&self) -> Applied<u64> {
        Ok(enrolled(&self.table)?.iter().map(|group| group.buckets).sum())
    }

    pub(super) fn enroll(&mut self, groups: Vec<(GroupId, bool)>) -> Applied<()> {
        let mut all = enrolled(&self.table)?;
        for (group, is_wanted) in groups {
            match all.binary_search_by_key(&group, |it| it.group) {
                Ok(place) => all[place].is_wanted = is_wanted,
                Err(place) => all.insert(place, Enrolled { group, is_wanted, buckets: 0 }),
            }
        }
        self.table.put(keys::GROUPS, encode(&all));
        Ok(())
    }

    pub(super) fn point(&mut self, bucket: &str, generation: u64, group: GroupId) -> Applied<()> {
        if route(&self.table, bucket)?.generation != generation {
            return Ok(());
        }
        self.set_route(bucket, group, true)
    }

    /// `was_used` is false if the group that the bucket leaves has carried out no command on it.
    pub(super) fn set_route(
        &mut self,
        bucket: &str,
        group: GroupId,
        was_used: bool,
    ) -> Applied<()> {
        let Route { group: left, mut former, .. } = route(&self.table, bucket)?;
        let mut groups = enrolled(&self.table)?;
        // The target of a move may have been dismissed since it committed.
        let group = if groups.iter().any(|it| it.group == group) { group } else { ROOT };
        for it in &mut groups {
            it.buckets = it.buckets + u64::from(it.group == group) - u64::from(it.group == left);
        }
        former.retain(|(it, _)| *it != group);
        if was_used && left != group && (left == ROOT || groups.iter().any(|it| it.group == left)) {
            former.push((left, self.time));
        }
        self.table.put(keys::GROUPS, encode(&groups));
        let generation = self.next_id();
        self.put_route(bucket, &Route { group, generation, former })
    }

    fn put_route(&mut self, bucket: &str, next: &Route) -> Applied<()> {
        if next.group == ROOT && next.former.is_empty() {
            self.table.delete(keys::route(bucket));
            return self.drop_carried_summaries(bucket);
        }
        let present = route(&self.table, bucket)?;
        if present.generation != next.generation {
            self.carry_summaries(bucket, &present, next.generation)?;
        }
        self.table.put(keys::route(bucket), encode(next));
        Ok(())
    }

    pub(super) fn expire_routes(&mut self, buckets: &[String]) -> Applied<()> {
        for bucket in buckets {
            let mut route = route(&self.table, bucket)?;
            route.former.retain(|(_, left)| self.time.0 < left.0.saturating_add(FORMER_MS));
            self.put_route(bucket, &route)?;
        }
        Ok(())
    }

    pub(super) fn dismiss(&mut self, lost: &[GroupId]) -> Applied<()> {
        let mut groups = enrolled(&self.table)?;
        groups.retain(|it| !lost.contains(&it.group));
        self.table.put(keys::GROUPS, encode(&groups));
        for group in lost {
            self.drop_summary(*group)?;
        }
        for (bucket, mut route) in Query(&self.table).routes()? {
            if lost.contains(&route.group) {
                (route.group, route.generation) = (ROOT, self.next_id());
            }
            route.former.retain(|(left, _)| !lost.contains(left) && *left != route.group);
            self.put_route(&bucket, &route)?;
        }
        Ok(())
    }

    pub(crate) fn recover(&mut self) -> Applied<()> {
        self.skip_lost_numbers()?;
        if self.table.get(keys::GROUPS)?.is_some() {
            self.state.is_recovering = true;
        }
        self.begin_epochs()
    }
}
