//! What holds of a store after every command.
//!
//! A [`Before`] compares a few numbers across one command. It is always on, and asserts only what the
//! command itself did, so that no request, import or record of an earlier release can stop a replica.
//! [`check_invariants`] reads the whole table and is for simulators and tests.

use alloc::collections::BTreeSet;

use bytes::Bytes;
use onefold_table_core::{KeyRange, Order, TableError, View};
use onefold_types::{Revision, Term};

use super::command::Command;
use super::state::State;
use super::usage::Usage;
use super::{counts, keys, stored, versions};
use crate::{Event, EventKind, KeySpan};

/// Where a store stood before a command.
pub(super) struct Before {
    revision: Revision,
    compacted: Revision,
    lessor_term: Term,
    /// Imports, loads and forks replace the history, so revisions may jump in either direction.
    replaces_history: bool,
}

impl Before {
    pub(super) fn of(state: &State, command: &Command) -> Self {
        Self {
            revision: state.revision,
            compacted: state.compacted,
            lessor_term: state.lessor_term,
            replaces_history: matches!(
                command,
                Command::Import(_)
                    | Command::Load(_)
                    | Command::CountedLoad(_)
                    | Command::Fork { .. }
            ),
        }
    }

    /// Asserts that the command moved the store forward only, and by one revision at most.
    pub(super) fn assert_step(&self, after: &State, is_refused: bool) {
        assert!(after.lessor_term >= self.lessor_term, "the term of the lessor never goes back");
        if self.replaces_history {
            return;
        }
        assert!(after.revision >= self.revision, "revisions never go back");
        let made = after.revision.get() - self.revision.get();
        assert!(made <= 1, "a command makes one revision at most");
        assert!(made == 0 || !is_refused, "a refused command makes no revision");
        assert!(after.compacted >= self.compacted, "compacted history never comes back");
    }
}

/// Asserts that the events of a new revision carry its number and explain its change of the key count.
pub(super) fn assert_revision(revision: Revision, events: &[Event], before: &Usage, after: &Usage) {
    let (mut created, mut deleted) = (0, 0);
    for event in events {
        assert_eq!(event.kv.mod_revision, revision, "an event carries the revision that made it");
        match (event.kind, &event.prev_kv) {
            (EventKind::Put, None) => created += 1,
            (EventKind::Put, Some(_)) => {}
            (EventKind::Delete, previous) => {
                assert!(previous.is_some(), "only a key that exists is deleted");
                deleted += 1;
            }
        }
    }
    assert_eq!(after.keys + deleted, before.keys + created, "the key count follows the events");
}

/// Checks a whole store: its revisions are in order, its counts and its use of the quota equal what
/// its records take, and its indexes agree with them. A store that is being imported passes.
///
/// Reads every record. Nodes do not call it, since imported data need not satisfy it.
///
/// # Errors
/// When the table fails or a record does not decode.
///
/// # Panics
/// When an invariant does not hold.
pub fn check_invariants(view: &dyn View) -> Result<(), TableError> {
    let (state, None) = State::read_with_import(view)? else { return Ok(()) };
    assert!(state.compacted <= state.revision, "only revisions that exist are compacted");
    assert!(state.swept <= state.compacted, "only compacted history is swept");
    let usage = state.usage;
    assert!(!usage.is_full || usage.quota_bytes > 0, "a store without a quota is never full");

    let everything = KeySpan::From(Bytes::from_static(&[0]));
    let (mut keys, mut current_bytes, mut attached) = (0, 0, BTreeSet::new());
    for version in versions::currents(view, &everything, Order::Ascending) {
        let version = version?;
        let kv = version.whole(view)?;
        assert!(kv.create_revision <= kv.mod_revision, "a key is created before it is changed");
        assert!(kv.mod_revision <= state.revision, "no key is ahead of its store");
        keys += 1;
        current_bytes += version.current_bytes();
        if kv.lease.is_some() {
            attached.insert(keys::lease_key(kv.lease, &kv.key));
        }
    }
    assert_eq!(usage.keys, keys, "the key count equals the keys");
    assert_eq!(counts::count(view, &everything)?, keys, "the counts of blocks add up");

    let index = view.scan(KeyRange::prefix(&[keys::LEASE_KEY]), Order::Ascending);
    let index = index.map(|pair| Ok(pair?.0)).collect::<Result<BTreeSet<_>, TableError>>()?;
    assert_eq!(index, attached, "leases list exactly the keys that name them");

    let live_bytes = current_bytes + bytes_of(view, &[keys::LEASE, keys::LEASE_KEY])?;
    assert_eq!(usage.live_bytes, live_bytes, "live bytes equal current versions and leases");
    let kinds = [keys::CURRENT, keys::OLD, keys::VALUE, keys::EVENT, keys::LEASE, keys::LEASE_KEY];
    assert_eq!(usage.bytes(), bytes_of(view, &kinds)?, "the quota counts every record once");

    if let Some(pair) = view.scan(KeyRange::prefix(&[keys::EVENT]), Order::Descending).next() {
        let last = keys::event_id(&pair?.0).ok_or_else(|| stored::damaged("an event's key"))?;
        assert!(last.revision <= state.revision, "no event is ahead of its store");
    }
    Ok(())
}

/// Bytes of all records of these kinds, with their keys.
fn bytes_of(view: &dyn View, kinds: &[u8]) -> Result<u64, TableError> {
    let mut bytes = 0;
    for &kind in kinds {
        for pair in view.scan(KeyRange::prefix(&[kind]), Order::Ascending) {
            let (key, value) = pair?;
            bytes += (key.len() + value.len()) as u64;
        }
    }
    Ok(bytes)
}
