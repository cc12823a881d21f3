//! `onefold kv history`: every change, one JSON object on a line.

use std::io::{BufWriter, Write};
use std::sync::Arc;
use std::time::Duration;

use onefold_kv::limits::WATCH_BATCH_BYTES;
use onefold_kv::{Kv, RangeRequest, WatchPoll, WatchRequest};
use onefold_types::Revision;
use onefold_types::retry::RetryPolicy;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::text::Record;
use super::watch::name;
use crate::terminal::escaped;

/// How long a poll may look for changes of the span. Where its last ones are long past, the end is
/// found after this time.
const POLL_WAIT: Duration = Duration::from_secs(2);

/// How long to go on while no node answers, and the rest between two tries.
const TIMEOUT: Duration = Duration::from_secs(60);

/// One change.
#[derive(Serialize)]
struct Change {
    revision: Revision,
    event: &'static str,
    #[serde(flatten)]
    record: Record,
}

/// Prints the changes of a span from a revision on, up to the present one, in order.
///
/// With no revision given, it begins where the readable history begins.
pub async fn run(
    kv: &Arc<dyn Kv>,
    watch: WatchRequest,
    to: Option<Revision>,
) -> anyhow::Result<()> {
    let is_from_start = watch.from_revision == Revision::ZERO;
    let nothing = RangeRequest { count_only: true, ..RangeRequest::key(&[0][..]) };
    let present = kv.range(nothing).await?.header.revision;
    let last = to.unwrap_or(present).min(present);
    let mut watch = WatchRequest { from_revision: watch.from_revision.max(Revision(1)), ..watch };
    let mut out = BufWriter::new(std::io::stdout().lock());
    let mut until = Instant::now() + TIMEOUT;
    let mut backoff = RetryPolicy::REQUEST.backoff();
    while watch.from_revision <= last {
        let poll =
            WatchPoll { watch: watch.clone(), wait: POLL_WAIT, bytes_max: WATCH_BATCH_BYTES };
        let batch = match kv.watch_poll(poll).await {
            Err(error) if error.is_worth_another_try() && Instant::now() < until => {
                sleep(backoff.next_pause()).await;
                continue;
            }
            batch => batch?,
        };
        until = Instant::now() + TIMEOUT;
        if let Some(compacted) = batch.compacted {
            anyhow::ensure!(
                is_from_start,
                "the history before revision {compacted} is compacted; begin there with --from-rev"
            );
            watch.from_revision = compacted;
            continue;
        }
        for event in batch.events {
            let revision = event.kv.mod_revision;
            if revision > last {
                break;
            }
            let (event, kv) = (name(event.kind), event.kv);
            let change = Change { revision, event, record: Record::from(kv) };
            writeln!(out, "{}", escaped(&serde_json::to_string(&change)?))?;
        }
        watch.from_revision = batch.next_revision;
    }
    out.flush()?;
    Ok(())
}
