//! Each group's leader tells the root which storage its buckets want for their chunks.
//!
//! Writers allocate chunks with their bucket's setting, so a census mostly finds nothing new. It is for a changed
//! setting, and for bytes that a copy, a rename or a snapshot has brought into a bucket with another one.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use onefold_files_namespace::{COMMAND_CHUNKS_MAX, Lookup, Query, ROOT, StorageCommand};
use onefold_replica::Group;
use onefold_table::SpaceView;
use onefold_types::{Feature, GroupId, LogIndex};
use onefold_worker::Worker;

use super::NamespaceGroups;
use crate::api::FilesError;

/// Time between two looks whether a census is due.
const INTERVAL: Duration = Duration::from_secs(2);

/// Unless a setting changes, a census is followed by a rest of so many times its duration, and at least this one.
const REST_FACTOR: u32 = 100;
const REST_MIN: Duration = Duration::from_secs(10);

/// A group in which nothing happens is counted again after this time: a deposed leader's claims may have come late.
const REST_MAX: Duration = Duration::from_secs(24 * 3600);

/// Chunks for which a group's files are read once; about 100 MB of memory.
const CHUNKS_AT_ONCE: usize = 2_000_000;

/// The last census of a group.
struct Taken {
    applied: LogIndex,
    changes: u64,
    rest_until: Instant,
    /// Why it has left out the chunks of a bucket.
    incomplete: Option<FilesError>,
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
    let (began, applied, view) = (Instant::now(), replica.status().applied, replica.view());
    let changes = Query(&view).storage_changes()?;
    let rests = |last: &Taken| {
        began < last.rest_until + if last.applied == applied { REST_MAX } else { Duration::ZERO }
    };
    if let Some(last) = last.filter(|last| last.changes == changes && rests(last)) {
        return Ok(last);
    }
    let _busy = worker.busy();
    let incomplete = Query(&view).check_storage_settings().err();
    let took = take(groups, group, view).await?;
    let rest_until = Instant::now() + REST_MIN.max(REST_FACTOR * took);
    Ok(Taken { applied, changes, rest_until, incomplete })
}

/// Answers for how long it has read.
async fn take(
    groups: &NamespaceGroups,
    group: GroupId,
    view: SpaceView,
) -> Result<Duration, FilesError> {
    let (mut after, mut took) = (None, Duration::ZERO);
    loop {
        let (view, began) = (view.clone(), Instant::now());
        let counted = tokio::task::spawn_blocking(move || {
            let chunks = Query(&view).chunks(after, CHUNKS_AT_ONCE)?;
            Ok::<_, FilesError>((
                chunks.get(CHUNKS_AT_ONCE - 1).copied(),
                Query(&view).census(&chunks)?,
            ))
        });
        let claims;
        (after, claims) =
            counted.await.map_err(|it| FilesError::Internal { reason: it.to_string() })??;
        took += began.elapsed();
        for claims in claims.chunks(COMMAND_CHUNKS_MAX) {
            let lookup = Lookup::NewClaims(group, claims.to_vec());
            let chunks: Vec<_> = groups.router().read(ROOT, lookup).await?;
            if !chunks.is_empty() {
                let claim = StorageCommand::Claim { group, chunks }.into();
                groups.router().run_in(ROOT, &claim, None).await?;
            }
        }
        if after.is_none() {
            return Ok(took);
        }
    }
}
