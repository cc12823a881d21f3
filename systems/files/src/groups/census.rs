//! Each group's leader tells the root which storage its buckets want for their chunks.
//!
//! Writers allocate chunks with their bucket's setting, so a census mostly finds nothing new. It is for a changed
//! setting, and for bytes that a copy, a rename or a snapshot has brought into a bucket with another one.
//!
//! So after a census that found nothing, a large group reads only the files that its journals name, until one of them
//! disagrees with the root.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use onefold_files_layout::Wanted;
use onefold_files_namespace::{
    COMMAND_CHUNKS_MAX, CensusMark, Lookup, Query, ROOT, StorageCommand,
};
use onefold_replica::Group;
use onefold_table::SpaceView;
use onefold_types::{ChunkId, Feature, GroupId, LogIndex};
use onefold_worker::{Worker, try_blocking};
use tokio::task::JoinError;

use super::NamespaceGroups;
use crate::api::FilesError;

/// Time between two looks whether a census is due.
const INTERVAL: Duration = Duration::from_secs(2);

/// Unless a setting changes, a census is followed by a rest of so many times its duration, and at least this one.
const REST_FACTOR: u32 = 100;
const REST_MIN: Duration = Duration::from_secs(10);

/// Every group is counted whole after this time. A deposed leader's claims may have come late, and no journal shows
/// that a chunk can do with a weaker setting.
const REST_MAX: Duration = Duration::from_secs(24 * 3600);

/// Chunks for which a group's files are read once; about 100 MB of memory.
const CHUNKS_AT_ONCE: usize = 2_000_000;

/// Journals are read for a group whose whole census reads at least so many rows.
const LARGE_ROWS_MIN: u64 = 10_000;

/// Looking up a changed file costs about as much as scanning so many.
const LOOKUP_ROWS: u64 = 4;

/// The last census of a group.
struct Taken {
    applied: LogIndex,
    changes: u64,
    rest_until: Instant,
    /// Why it has left out the chunks of a bucket.
    incomplete: Option<FilesError>,
    /// When the next whole census is due at the latest.
    whole_due: Instant,
    /// From where journals can stand in for the next one.
    mark: Option<CensusMark>,
}

/// Never ends.
pub(super) async fn run(groups: &NamespaceGroups, worker: &Worker) {
    let mut taken = BTreeMap::new();
    loop {
        tokio::time::sleep(INTERVAL).await;
        let (mut before, mut outcome) = (std::mem::take(&mut taken), Ok(()));
        for (access, replica) in
            groups.led().into_iter().filter(|_| groups.has(Feature::ErasureCoding))
        {
            let group = access.id();
            match take_if_due(groups, (group, &replica), before.remove(&group), worker).await {
                Ok(census) => {
                    if let Some(error) = &census.incomplete {
                        outcome = Err(error.clone());
                    }
                    taken.insert(group, census);
                }
                Err(error) => outcome = Err(error),
            }
        }
        worker.record(&outcome);
    }
}

async fn take_if_due(
    groups: &NamespaceGroups,
    (group, replica): (GroupId, &Group),
    last: Option<Taken>,
    worker: &Worker,
) -> Result<Taken, FilesError> {
    let now = Instant::now();
    let applied = replica.status().applied;
    let changes = Query(&replica.view()).storage_changes()?;
    let mut last = last.filter(|last| last.changes == changes && now < last.whole_due);
    if let Some(last) = last.take_if(|last| now < last.rest_until || last.applied == applied) {
        return Ok(last);
    }
    let _busy = worker.busy();
    let was_compacted = groups.compacted.write().remove(&group);
    let has_journals = groups.has(Feature::ChangeJournal);
    let mut census = Census { groups, group, view: replica.view(), took: Duration::ZERO };
    let incomplete = Query(&census.view).check_storage_settings().err();
    let mut mark = None;
    if has_journals && incomplete.is_none() {
        mark = Some(Query(&census.view).census_mark()?);
    }
    if let Some(Taken { mark: Some(since), whole_due, .. }) = last
        && mark.is_some()
        && !was_compacted
        && census.do_changes_agree(since).await?
    {
        return Ok(Taken {
            applied,
            changes,
            rest_until: census.rest_until(),
            incomplete,
            whole_due,
            mark,
        });
    }
    if census.take_whole().await? {
        // Writers may still fill chunks of a former setting.
        mark = None;
    }
    let rest_until = census.rest_until();
    Ok(Taken { applied, changes, rest_until, incomplete, whole_due: rest_until + REST_MAX, mark })
}

type Claims = Vec<(ChunkId, Wanted)>;

/// A census under way.
struct Census<'a> {
    groups: &'a NamespaceGroups,
    group: GroupId,
    view: SpaceView,
    /// For how long it has read.
    took: Duration,
}

impl Census<'_> {
    fn rest_until(&self) -> Instant {
        Instant::now() + REST_MIN.max(REST_FACTOR * self.took)
    }

    async fn read<T: Send + 'static>(
        &mut self,
        read: impl FnOnce(Query<'_>) -> Result<T, FilesError> + Send + 'static,
    ) -> Result<T, FilesError> {
        let view = self.view.clone();
        let began = Instant::now();
        let unfinished = |error: JoinError| FilesError::Internal { reason: error.to_string() };
        let found = try_blocking(unfinished, move || read(Query(&view))).await;
        self.took += began.elapsed();
        found
    }

    async fn new_among(&self, claims: &[(ChunkId, Wanted)]) -> Result<Claims, FilesError> {
        self.groups.router().read(ROOT, Lookup::NewClaims(self.group, claims.to_vec())).await
    }

    /// Whether the journals show that the root has the settings of all files that have changed since a mark.
    async fn do_changes_agree(&mut self, since: CensusMark) -> Result<bool, FilesError> {
        let whole_rows = Query(&self.view).census_rows(&since)?;
        if whole_rows < LARGE_ROWS_MIN {
            return Ok(false);
        }
        let rows_max = CHUNKS_AT_ONCE.min((whole_rows / LOOKUP_ROWS) as usize);
        let claims = self.read(move |query| query.claims_since(&since, rows_max)).await?;
        let Some(claims) = claims else { return Ok(false) };
        for claims in claims.chunks(COMMAND_CHUNKS_MAX) {
            if !self.new_among(claims).await?.is_empty() {
                return Ok(false);
            }
        }
        tracing::debug!(group = %self.group, chunks = claims.len(), "the storage scan has read only the journals");
        Ok(true)
    }

    /// Answers whether the root has learned anything.
    async fn take_whole(&mut self) -> Result<bool, FilesError> {
        let mut after = None;
        let mut has_claimed = false;
        loop {
            let chunks = self.read(move |query| query.chunks(after, CHUNKS_AT_ONCE)).await?;
            after = chunks.get(CHUNKS_AT_ONCE - 1).copied();
            let claims = self.read(move |query| query.census(&chunks)).await?;
            for claims in claims.chunks(COMMAND_CHUNKS_MAX) {
                let chunks = self.new_among(claims).await?;
                if !chunks.is_empty() {
                    let claim = StorageCommand::Claim { group: self.group, chunks }.into();
                    self.groups.router().run_in(ROOT, &claim, None).await?;
                    has_claimed = true;
                }
            }
            if after.is_none() {
                return Ok(has_claimed);
            }
        }
    }
}
