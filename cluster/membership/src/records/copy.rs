//! How a node's copy of a set is built from keys and events, and which records have changed lately.

use std::collections::{BTreeSet, VecDeque};

use onefold_kv::{Event, EventKind, KeyValue};
use onefold_node_core::records::{Record, Records};
use onefold_types::Revision;

use super::{Outcome, RecordsError};

/// Changes that are remembered. A subscriber that is further behind looks at the whole set.
const JOURNAL_ENTRIES_MAX: usize = 1024;

/// The numbers of the records that were written or removed, in the order of revisions.
#[derive(Default)]
pub(super) struct Journal {
    /// It has every change after this revision.
    complete_after: Revision,
    entries: VecDeque<(Revision, u64)>,
}

impl Journal {
    /// The journal of a copy that was replaced as a whole.
    pub(super) fn after(revision: Revision) -> Self {
        Self { complete_after: revision, entries: VecDeque::new() }
    }

    pub(super) fn extend(&mut self, changed: Vec<(Revision, u64)>) {
        self.entries.extend(changed);
        let surplus = self.entries.len().saturating_sub(JOURNAL_ENTRIES_MAX);
        if let Some((revision, _)) = self.entries.drain(..surplus).next_back() {
            self.complete_after = revision;
        }
    }

    pub(super) fn since(&self, revision: Revision) -> Option<BTreeSet<u64>> {
        let later = self.entries.iter().rev().take_while(|(at, _)| *at > revision);
        (revision >= self.complete_after).then(|| later.map(|(_, number)| *number).collect())
    }
}

/// Applies the events of whole revisions, and returns the numbers of the records that they touch.
///
/// The copy may be ahead of the watch, after a read at another replica. What it has already is skipped.
pub(super) fn apply_events<R: Record>(
    records: &mut Records<R>,
    events: &[Event],
) -> Outcome<R, Vec<(Revision, u64)>> {
    let (known, mut changed) = (records.revision, Vec::new());
    for Event { kind, kv, .. } in events.iter().filter(|event| event.kv.mod_revision > known) {
        let numbers = match kind {
            EventKind::Put => apply_put(records, kv)?,
            EventKind::Delete => [apply_delete(records, kv), None],
        };
        changed.extend(numbers.into_iter().flatten().map(|number| (kv.mod_revision, number)));
    }
    Ok(changed)
}

/// Applies a put of one key. Returns the record's number before and after.
pub(super) fn apply_put<R: Record>(
    records: &mut Records<R>,
    found: &KeyValue,
) -> Outcome<R, [Option<u64>; 2]> {
    let undecodable = |reason: String| {
        let key = String::from_utf8_lossy(&found.key).into_owned();
        RecordsError::Undecodable { key, reason }
    };
    records.revision = records.revision.max(found.mod_revision);
    if found.key == R::NEXT_KEY.as_bytes() {
        records.next = number::<R>(&found.value).map_err(undecodable)?;
        return Ok([None; 2]);
    }
    let record: R =
        serde_json::from_slice(&found.value).map_err(|error| undecodable(error.to_string()))?;
    let key = record.key();
    let before = records.all.get(&key).and_then(R::number);
    let numbers = [before.filter(|it| Some(*it) != record.number()), record.number()];
    records.all.insert(key, record);
    Ok(numbers)
}

/// Applies a deletion of one key. Returns the number of the record that is gone.
fn apply_delete<R: Record>(records: &mut Records<R>, found: &KeyValue) -> Option<u64> {
    records.revision = records.revision.max(found.mod_revision);
    let key = R::parse_key(str::from_utf8(found.key.strip_prefix(R::PREFIX.as_bytes())?).ok()?)?;
    let number = records.all.get(&key)?.number();
    records.all.remove(&key);
    number
}

/// A number that can be given next.
fn number<R: Record>(value: &[u8]) -> Result<u64, String> {
    let text = String::from_utf8_lossy(value);
    let number = text.parse::<u64>().map_err(|error| error.to_string())?;
    if number < R::NUMBER_MIN {
        return Err(format!("{number} is never given; the first number is {}", R::NUMBER_MIN));
    }
    Ok(number)
}
