//! Writes a primary's entries into the durable log: together what came while the last write was under way.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use onefold_pair::{Epoch, Position};
use onefold_types::retry::RetryPolicy;

use super::member::{Member, MemberEnd, Role};
use crate::state::journal::Journal;

/// Most bytes of one record.
const RECORD_BYTES_MAX: usize = 1 << 20;

/// A write that fails for no longer, as during an election, does not show in the status.
const PATIENCE: Duration = Duration::from_secs(3);

/// Works for as long as the replica is here; only a primary has something to write.
pub(super) async fn write(member: Arc<Member>, journal: Journal) {
    while member.end().is_none() {
        let Some((epoch, behind, entries)) = next(&member) else {
            member.unwritten.notified().await;
            continue;
        };
        let mut backoff = RetryPolicy::ELECTION.backoff();
        let began = Instant::now();
        let is_written = loop {
            // The very same record again: a longer one could be overwritten by a first try that is late.
            match journal.write(epoch, behind, &entries).await {
                Ok(is_written) => break is_written,
                Err(_) if member.end().is_some() => return,
                Err(error) => {
                    tracing::debug!("writing a service's log: {error}");
                    *member.log_error.lock() =
                        (began.elapsed() > PATIENCE).then(|| error.to_string());
                }
            }
            tokio::time::sleep(backoff.next_pause()).await;
        };
        *member.log_error.lock() = None;
        // The replica may have handed over meanwhile, and may even lead again.
        if !member.leads() || member.fenced.load(Ordering::Relaxed) != epoch.0 {
            continue;
        }
        if is_written {
            member.as_primary(|primary, _| {
                primary.persisted(Position(behind.0 + entries.len() as u64))
            });
        } else {
            member.finish(MemberEnd::Replaced);
        }
    }
}

/// What is to be written next: the epoch, the entry before, and entries.
fn next(member: &Member) -> Option<(Epoch, Position, Vec<Bytes>)> {
    let core = member.core.lock();
    let Role::Primary(primary) = &core.role else { return None };
    let (behind, mut bytes) = (primary.durable(), 0);
    let fits = |entry: &&Bytes| {
        bytes += entry.len();
        bytes <= RECORD_BYTES_MAX || bytes == entry.len()
    };
    let entries: Vec<_> = primary.log().behind(behind).take_while(fits).cloned().collect();
    let fenced = Epoch(member.fenced.load(Ordering::Relaxed));
    (!entries.is_empty()).then_some((fenced, behind, entries))
}
