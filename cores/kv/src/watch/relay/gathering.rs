//! Puts a revision together from the parts in which it arrives.

use alloc::vec::Vec;

use bytes::Bytes;
use onefold_types::Revision;

use crate::Event;
use crate::store::{RevisionEvents, history};
use crate::watch::pull::EventPlace;

/// The events of one revision so far.
#[derive(Debug)]
pub(super) struct Gathering {
    pub(super) gathered: RevisionEvents,
    /// The first event that has not arrived.
    pub(super) next_index: u32,
    /// Whether the cover has grown since its first part, so that it may lack events of the newer spans.
    pub(super) is_narrow: bool,
    bytes: usize,
}

impl Gathering {
    pub(super) fn new(revision: Revision) -> Self {
        let gathered = RevisionEvents { revision, events: Vec::new(), is_whole: true };
        Self { gathered, next_index: 0, is_narrow: false, bytes: 0 }
    }

    pub(super) fn revision(&self) -> Revision {
        self.gathered.revision
    }

    pub(super) fn next(&self) -> EventPlace {
        EventPlace { revision: self.revision(), index: self.next_index }
    }

    /// Beyond `bytes_max` only the keys are kept. They tell the hub whom the revision touches, and those watchers
    /// read it from a holder's history, as they would at a replica.
    pub(super) fn add(&mut self, mut event: Event, bytes_max: usize) {
        self.bytes += history::size(&event);
        if self.gathered.is_whole && self.bytes > bytes_max {
            self.gathered.is_whole = false;
            for earlier in &mut self.gathered.events {
                keep_only_key(earlier);
            }
        }
        if !self.gathered.is_whole {
            keep_only_key(&mut event);
        }
        self.gathered.events.push(event);
    }
}

fn keep_only_key(event: &mut Event) {
    event.kv.value = Bytes::new();
    event.prev_kv = None;
}
