//! Keeps a reader of a journal waiting at a replica until there is something to tell.

use std::time::Duration;

use onefold_files_namespace::{Found, Lookup, Query};
use onefold_replica::Group;
use tokio::time::{Instant, sleep, timeout_at};

use crate::api::FilesError;
use crate::api::journal::{ChangePage, ChangesRequest};

/// The pause after a look that found nothing, so that other buckets of a busy group cost each reader little.
const LOOK_PAUSE: Duration = Duration::from_millis(10);

/// `page` is the linearizable answer to the request. An idle group wakes nobody.
pub(super) async fn await_changes(
    replica: &Group,
    request: &ChangesRequest,
    mut page: ChangePage,
) -> Result<Found, FilesError> {
    let until = Instant::now() + request.wait;
    let mut applied = replica.applied_updates();
    let mut is_first_look = true;
    while page.is_idle() && Instant::now() < until {
        // The first look is for what was applied before the subscription.
        if !is_first_look && !matches!(timeout_at(until, applied.changed()).await, Ok(Ok(()))) {
            break;
        }
        applied.mark_unchanged();
        let mut rest = request.clone();
        rest.from = Some(page.next.clone());
        let found = Lookup::Changes(rest).answer(replica.id(), Query(&replica.view()))?;
        match found {
            Found::Changes(Some(next)) if next.gap.is_none() => page = next,
            // The next request follows a bucket that moves, or hears of a gap from a linearizable state.
            _ => break,
        }
        if page.is_idle() && !is_first_look {
            sleep(LOOK_PAUSE).await;
        }
        is_first_look = false;
    }
    Ok(Found::changes(page))
}
