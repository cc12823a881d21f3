//! The newest revisions in memory, and who waits for which keys.
//!
//! A watcher takes a subscription. A commit marks the subscriptions whose span it touches with the first revision
//! that they have not seen, and wakes them; that number is all that a slow watcher costs. A subscription
//! takes its revisions from the ring of the newest ones, or hears that it must read the history.
//!
//! A replica's hub hears of every revision. That of a [relay](super::WatchRelay) hears only of those that touch its
//! cover.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::task::Waker;

use bytes::Bytes;
use onefold_types::Revision;
use slab::Slab;

use super::cover::Cover;
use crate::store::{Position, RevisionEvents, history};
use crate::{Event, KeySpan};

/// Most revisions in the ring.
const RING_REVISIONS_MAX: usize = 8192;

/// Most bytes of events in the ring. A revision larger than that is read from history.
pub(super) const RING_BYTES_MAX: usize = 8 << 20;

/// What a subscription has to look at next.
#[derive(Debug)]
pub(super) enum Taken {
    /// Nothing before this revision that it has not seen.
    Nothing,
    /// These revisions in order, some of which touch its span.
    Revisions(Vec<Arc<RevisionEvents>>),
    /// The ring does not reach back to this revision: read the history from there.
    History(Revision),
    /// A load has replaced the history that it followed; the store was at this revision then.
    Replaced(Revision),
}

/// The newest revisions of a replica, and the subscriptions of its watchers.
#[derive(Default)]
pub struct Hub {
    /// The newest revision that was published.
    current: Revision,
    /// The oldest revision that can be read.
    compacted: Revision,
    /// How many loads have replaced the store's history.
    loads: u64,
    ring: VecDeque<(Arc<RevisionEvents>, usize)>,
    ring_bytes: usize,
    /// The ring has all that was published after this revision.
    forgotten: Revision,
    /// The bound, if it is not [`RING_REVISIONS_MAX`].
    ring_revisions_max: Option<usize>,
    /// Revisions that are still kept although no subscription is taken: who has just left may come back, as long polls do.
    /// Where nobody watches, a ring would only make all memory of requests go cold before it is used again.
    grace: usize,
    subscriptions: Slab<Entry>,
    /// Seats for one key.
    by_key: BTreeMap<Bytes, Vec<usize>>,
    /// Seats for more than one key.
    by_span: BTreeMap<usize, KeySpan>,
    /// Seats of other nodes' relays.
    by_cover: BTreeMap<usize, Arc<Cover>>,
}

/// A watcher's place at the hub.
pub(super) struct Subscription {
    id: usize,
    /// All keys, if the subscription is for a cover.
    pub(super) span: KeySpan,
}

struct Entry {
    /// Everything before this revision is unwanted or was taken. It can be beyond what is out: a
    /// look into history sees a revision a moment before it is published.
    from: Revision,
    /// The first revision out that may touch the span and was not taken; never before `from`.
    unseen: Option<Revision>,
    /// Earlier revisions are read from the history, even if the ring has them.
    ring_from: Revision,
    /// See [`Taken::Replaced`].
    replaced_at: Option<Revision>,
    wake: Waker,
}

impl Hub {
    /// The newest revision whose events are out.
    pub fn current(&self) -> Revision {
        self.current
    }

    /// How many loads have replaced the store's history.
    pub fn loads(&self) -> u64 {
        self.loads
    }

    /// Keeps no more than so many revisions in memory from now on.
    pub fn keep_at_most(&mut self, revisions_max: usize) {
        self.ring_revisions_max = Some(revisions_max);
    }

    /// Whether somebody watches, or has done so lately.
    pub fn is_watched(&self) -> bool {
        self.grace > 0
    }

    /// Keeps the next revisions in memory, for a watcher that is on its way.
    pub fn expect_watcher(&mut self) {
        self.grace = RING_REVISIONS_MAX;
    }

    /// How many subscriptions watchers have taken.
    pub fn subscriptions(&self) -> usize {
        self.subscriptions.len() - self.by_cover.len()
    }

    /// Hands out what was committed, in order.
    ///
    /// Who is subscribed gets what is compacted now from the ring if that has it; who comes later does
    /// not.
    pub fn publish(&mut self, revisions: Vec<RevisionEvents>, compacted: Revision) {
        self.compacted = compacted;
        for revision in revisions {
            debug_assert!(revision.revision == self.current.next(), "revisions have no gaps");
            self.add(revision);
        }
    }

    /// Hands out one revision. Those that are skipped touch no subscription.
    pub(super) fn add(&mut self, revision: RevisionEvents) {
        self.current = revision.revision;
        if self.subscriptions.is_empty() {
            self.grace = self.grace.saturating_sub(1);
        }
        if self.grace == 0 {
            self.forget();
        } else {
            self.mark(&revision);
            self.keep(revision);
        }
    }

    /// No further revision up to this one touches a subscription.
    pub(super) fn skip_to(&mut self, revision: Revision) {
        self.current = self.current.max(revision);
    }

    /// The store has come to a position without telling the events on the way. Subscriptions read them from the
    /// history, or end if a load has replaced that.
    pub fn restore(&mut self, position: Position) {
        if position.loads != self.loads {
            self.loads = position.loads;
            let next = self.current.next();
            for (_, entry) in &mut self.subscriptions {
                entry.replaced_at.get_or_insert(position.revision);
                // Its bookmark must not move on in the new history.
                entry.unseen.get_or_insert(next.max(entry.from));
                entry.wake.wake_by_ref();
            }
        }
        self.jump_to(position.revision, position.compacted);
    }

    /// Where the store stood when a load replaced the history that a subscription followed.
    pub(super) fn replaced_at(&self, subscription: &Subscription) -> Option<Revision> {
        self.subscriptions.get(subscription.id)?.replaced_at
    }

    /// The same history goes on at `current`: everybody reads what lies between from there.
    pub(super) fn jump_to(&mut self, current: Revision, compacted: Revision) {
        self.compacted = compacted;
        let from = self.current.next();
        self.current = current;
        self.forget();
        for (_, entry) in &mut self.subscriptions {
            let from = from.max(entry.from);
            if from <= current {
                entry.see(from);
            }
        }
    }

    /// Wakes every watcher, and frees the ring: the replica is no longer served from.
    pub fn release(&mut self) {
        self.forget();
        self.subscriptions.iter().for_each(|(_, entry)| entry.wake.wake_by_ref());
    }

    /// Takes a subscription for a span, from a revision on; zero means from the next one on.
    pub(super) fn subscribe(&mut self, span: KeySpan, from: Revision) -> Subscription {
        // The ring may still have what is compacted, but the history says that it is gone.
        self.subscribe_with_ring_from(span, from, self.compacted)
    }

    /// As [`subscribe`](Self::subscribe), for a span that the ring serves only from `ring_from` on.
    pub(super) fn subscribe_with_ring_from(
        &mut self,
        span: KeySpan,
        from: Revision,
        ring_from: Revision,
    ) -> Subscription {
        let id = self.enter(from, ring_from);
        match &span {
            KeySpan::One(key) => self.by_key.entry(key.clone()).or_default().push(id),
            _ => drop(self.by_span.insert(id, span.clone())),
        }
        Subscription { id, span }
    }

    /// Takes a subscription for another node's relay. Its watchers have been there since before this call, so it
    /// gets from the ring also what is compacted.
    pub(super) fn subscribe_cover(&mut self, cover: Arc<Cover>, from: Revision) -> Subscription {
        let id = self.enter(from, Revision::ZERO);
        self.by_cover.insert(id, cover);
        Subscription { id, span: KeySpan::From(Bytes::new()) }
    }

    fn enter(&mut self, from: Revision, ring_from: Revision) -> usize {
        let next = self.current.next();
        let from = if from == Revision::ZERO { next } else { from };
        self.expect_watcher();
        let unseen = (from < next).then_some(from);
        let wake = Waker::noop().clone();
        self.subscriptions.insert(Entry { from, unseen, ring_from, replaced_at: None, wake })
    }

    /// A cover of the spans of all watchers.
    pub(super) fn cover(&self) -> Cover {
        let mut cover = Cover::default();
        for span in self.by_span.values() {
            cover.add(span);
        }
        for key in self.by_key.keys() {
            cover.add(&KeySpan::One(key.clone()));
        }
        cover
    }

    /// The next revisions of about `bytes_max` bytes; they count as seen. `wake` is woken when the
    /// ring has more, at once if that is so already.
    pub(super) fn take(
        &mut self,
        subscription: &Subscription,
        bytes_max: usize,
        wake: &Waker,
    ) -> Taken {
        let Some(entry) = self.subscriptions.get_mut(subscription.id) else {
            return Taken::Nothing;
        };
        if let Some(revision) = entry.replaced_at {
            return Taken::Replaced(revision);
        }
        entry.wake.clone_from(wake);
        let Some(start) = entry.unseen else { return Taken::Nothing };
        if start <= self.forgotten || start < entry.ring_from {
            return Taken::History(start);
        }
        let mut revisions = Vec::new();
        let mut next = start.max(self.current.next());
        let mut room = bytes_max;
        for (revision, bytes) in self.ring.range(self.ring_index(start)..) {
            if !revisions.is_empty() && *bytes > room {
                next = revision.revision;
                break;
            }
            room = room.saturating_sub(*bytes);
            revisions.push(revision.clone());
        }
        self.saw(subscription, next);
        if next <= self.current {
            wake.wake_by_ref();
        }
        Taken::Revisions(revisions)
    }

    /// The subscription has seen everything before `next`.
    pub(super) fn saw(&mut self, subscription: &Subscription, next: Revision) {
        if let Some(entry) = self.subscriptions.get_mut(subscription.id) {
            entry.from = next;
            entry.unseen = (next <= self.current).then_some(next);
        }
    }

    /// Everything that touches the subscription's span before this revision was taken.
    pub(super) fn next(&self, subscription: &Subscription) -> Revision {
        let nothing = self.current.next();
        let entry = self.subscriptions.get(subscription.id);
        entry.map_or(nothing, |entry| entry.unseen.unwrap_or(nothing.max(entry.from)))
    }

    /// Gives a subscription up.
    pub(super) fn unsubscribe(&mut self, subscription: &Subscription) {
        self.subscriptions.remove(subscription.id);
        self.by_span.remove(&subscription.id);
        self.by_cover.remove(&subscription.id);
        if let KeySpan::One(key) = &subscription.span
            && let Some(ids) = self.by_key.get_mut(key)
        {
            ids.retain(|id| *id != subscription.id);
            if ids.is_empty() {
                self.by_key.remove(key);
            }
        }
    }

    /// Marks the subscriptions that a revision touches.
    fn mark(&mut self, revision: &RevisionEvents) {
        for event in &revision.events {
            let key = &event.kv.key;
            let at_key = self.by_key.get(key).into_iter().flatten();
            let at_span = self.by_span.iter().filter(|(_, span)| span.contains(key));
            let at_cover = self.by_cover.iter().filter(|(_, cover)| cover.contains(key));
            for id in at_key.chain(at_span.map(|(id, _)| id)).chain(at_cover.map(|(id, _)| id)) {
                if let Some(entry) = self.subscriptions.get_mut(*id) {
                    entry.see(revision.revision);
                }
            }
        }
    }

    fn keep(&mut self, mut revision: RevisionEvents) {
        let bytes = match revision.is_whole {
            true => revision.events.iter().map(history::size).sum(),
            false => RING_BYTES_MAX + 1,
        };
        if bytes <= RING_BYTES_MAX {
            revision.events.iter_mut().for_each(detach);
        }
        self.ring.push_back((Arc::new(revision), bytes));
        self.ring_bytes += bytes;
        let revisions_max = self.ring_revisions_max.unwrap_or(RING_REVISIONS_MAX);
        while self.ring.len() > revisions_max || self.ring_bytes > RING_BYTES_MAX {
            let Some((oldest, bytes)) = self.ring.pop_front() else { break };
            self.forgotten = oldest.revision;
            self.ring_bytes -= bytes;
        }
    }

    fn forget(&mut self) {
        self.ring.clear();
        self.ring_bytes = 0;
        self.forgotten = self.current;
    }

    /// The index of the ring's first revision that is not before `start`.
    fn ring_index(&self, start: Revision) -> usize {
        // Where no revision was skipped, which is always so at a replica, this needs no search.
        let since = self.current.next().get().saturating_sub(start.get());
        let lowest = self.ring.len().saturating_sub(usize::try_from(since).unwrap_or(usize::MAX));
        if self.ring.get(lowest).is_none_or(|(kept, _)| kept.revision >= start) {
            return lowest;
        }
        self.ring.partition_point(|(kept, _)| kept.revision < start)
    }
}

/// Copies what an event shares with the table: a small value can hold a whole block of it, which
/// the ring's bound does not count.
fn detach(event: &mut Event) {
    let copy = |bytes: &mut Bytes| *bytes = Bytes::copy_from_slice(bytes);
    if let Some(previous) = &mut event.prev_kv {
        copy(&mut previous.key);
        copy(&mut previous.value);
        event.kv.key = previous.key.clone();
    }
}

impl Entry {
    fn see(&mut self, revision: Revision) {
        if self.unseen.is_none() && self.from <= revision {
            self.unseen = Some(revision);
            self.wake.wake_by_ref();
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::task::Wake;
    use core::sync::atomic::{AtomicUsize, Ordering};

    use super::*;
    use crate::{EventKind, KeyValue};

    fn put(revision: u64, key: &'static str, value_bytes: usize) -> RevisionEvents {
        let revision = Revision(revision);
        let kv = KeyValue {
            key: key.into(),
            mod_revision: revision,
            value: vec![0; value_bytes].into(),
            ..KeyValue::default()
        };
        let events = vec![Event { kind: EventKind::Put, kv, prev_kv: None }];
        RevisionEvents { revision, events, is_whole: true }
    }

    fn hub_at(revision: u64) -> Hub {
        let mut hub = Hub::default();
        hub.jump_to(Revision(revision), Revision::ZERO);
        hub
    }

    fn taken(hub: &mut Hub, subscription: &Subscription) -> Vec<u64> {
        match hub.take(subscription, usize::MAX, Waker::noop()) {
            Taken::Revisions(revisions) => {
                revisions.iter().map(|revision| revision.revision.get()).collect()
            }
            other => panic!("expected revisions, got {other:?}"),
        }
    }

    #[test]
    fn a_subscription_gets_its_span_only() {
        let mut hub = hub_at(1);
        let one = hub.subscribe(KeySpan::One("a".into()), Revision::ZERO);
        let from = hub.subscribe(KeySpan::From("b".into()), Revision::ZERO);
        hub.publish(vec![put(2, "a", 0)], Revision::ZERO);
        assert_eq!(taken(&mut hub, &one), [2]);
        assert!(matches!(hub.take(&from, usize::MAX, Waker::noop()), Taken::Nothing));
        assert_eq!(hub.next(&from), Revision(3), "the bookmark moves on without events");
        hub.publish(vec![put(3, "c", 0)], Revision::ZERO);
        assert!(matches!(hub.take(&one, usize::MAX, Waker::noop()), Taken::Nothing));
        assert_eq!(taken(&mut hub, &from), [3]);
    }

    #[test]
    fn who_took_last_is_woken_for_news_and_for_what_did_not_fit() {
        struct WakeCount(AtomicUsize);
        impl Wake for WakeCount {
            fn wake(self: Arc<Self>) {
                self.0.fetch_add(1, Ordering::Relaxed);
            }
        }
        let rings = Arc::new(WakeCount(0.into()));
        let (wake, mut hub) = (Waker::from(rings.clone()), hub_at(1));
        let subscription = hub.subscribe(KeySpan::One("a".into()), Revision::ZERO);
        hub.take(&subscription, 1, &wake);
        hub.publish(vec![put(2, "a", 9), put(3, "a", 9)], Revision::ZERO);
        let rung = [(); 3].map(|()| {
            let rung = rings.0.swap(0, Ordering::Relaxed);
            hub.take(&subscription, 1, &wake);
            rung
        });
        assert_eq!(rung, [1, 1, 0]);
    }

    #[test]
    fn a_seat_in_the_past_reads_history_and_then_the_ring() {
        let mut hub = hub_at(10);
        let subscription = hub.subscribe(KeySpan::From("a".into()), Revision(4));
        assert!(matches!(
            hub.take(&subscription, usize::MAX, Waker::noop()),
            Taken::History(Revision(4))
        ));
        hub.publish(vec![put(11, "a", 0)], Revision::ZERO);
        hub.saw(&subscription, Revision(11));
        assert_eq!(taken(&mut hub, &subscription), [11]);
        assert!(matches!(hub.take(&subscription, usize::MAX, Waker::noop()), Taken::Nothing));
    }

    #[test]
    fn what_history_told_before_it_was_published_is_not_told_again() {
        let mut hub = hub_at(10);
        let subscription = hub.subscribe(KeySpan::From("a".into()), Revision(4));
        hub.saw(&subscription, Revision(12));
        hub.publish(vec![put(11, "a", 0)], Revision::ZERO);
        assert!(matches!(hub.take(&subscription, usize::MAX, Waker::noop()), Taken::Nothing));
        assert_eq!(hub.next(&subscription), Revision(12));
        hub.publish(vec![put(12, "a", 0)], Revision::ZERO);
        assert_eq!(taken(&mut hub, &subscription), [12]);
    }

    #[test]
    fn a_seat_in_the_future_skips_what_is_before() {
        let mut hub = hub_at(1);
        let subscription = hub.subscribe(KeySpan::One("a".into()), Revision(4));
        for revision in 2..=4 {
            hub.publish(vec![put(revision, "a", 0)], Revision::ZERO);
        }
        assert_eq!(taken(&mut hub, &subscription), [4]);
    }

    #[test]
    fn a_slow_seat_costs_no_ring() {
        let mut hub = hub_at(1);
        let subscription = hub.subscribe(KeySpan::One("a".into()), Revision::ZERO);
        for revision in 2..40 {
            hub.publish(vec![put(revision, "a", RING_BYTES_MAX / 8)], Revision::ZERO);
        }
        assert!(hub.ring_bytes <= RING_BYTES_MAX);
        assert!(matches!(
            hub.take(&subscription, usize::MAX, Waker::noop()),
            Taken::History(Revision(2))
        ));
    }

    #[test]
    fn only_who_comes_after_a_compaction_is_too_late() {
        let mut hub = hub_at(1);
        let subscribed = hub.subscribe(KeySpan::One("a".into()), Revision::ZERO);
        hub.publish(vec![put(2, "a", 0), put(3, "a", 0)], Revision(3));
        let late = hub.subscribe(KeySpan::One("a".into()), Revision(2));
        assert_eq!(taken(&mut hub, &subscribed), [2, 3]);
        assert!(matches!(hub.take(&late, usize::MAX, Waker::noop()), Taken::History(Revision(2))));
        let in_time = hub.subscribe(KeySpan::One("a".into()), Revision(3));
        assert_eq!(taken(&mut hub, &in_time), [3]);
    }

    #[test]
    fn a_ring_with_gaps_gives_each_revision_once() {
        let mut hub = hub_at(1);
        let early = hub.subscribe(KeySpan::One("a".into()), Revision::ZERO);
        for revision in [3, 4, 9, 20] {
            hub.add(put(revision, "a", 0));
        }
        hub.skip_to(Revision(30));
        let late = hub.subscribe(KeySpan::One("a".into()), Revision(5));
        assert_eq!(taken(&mut hub, &early), [3, 4, 9, 20]);
        assert_eq!(taken(&mut hub, &late), [9, 20]);
        assert_eq!(hub.next(&late), Revision(31));
    }

    #[test]
    fn a_restored_store_sends_everybody_to_the_history() {
        let mut hub = hub_at(5);
        let subscription = hub.subscribe(KeySpan::One("a".into()), Revision::ZERO);
        hub.jump_to(Revision(9), Revision::ZERO);
        assert!(matches!(
            hub.take(&subscription, usize::MAX, Waker::noop()),
            Taken::History(Revision(6))
        ));
    }

    #[test]
    fn a_load_ends_the_subscriptions_from_before_at_whichever_revision_it_ends() {
        for revision in [3, 5, 9].map(Revision) {
            let mut hub = hub_at(5);
            let before = hub.subscribe(KeySpan::One("a".into()), Revision::ZERO);
            let position = Position { revision, loads: 1, ..Position::default() };
            hub.restore(position);
            let after = hub.subscribe(KeySpan::One("a".into()), Revision::ZERO);
            hub.restore(position);
            hub.publish(vec![put(revision.get() + 1, "a", 0)], Revision::ZERO);
            let told = hub.take(&before, usize::MAX, Waker::noop());
            assert!(matches!(told, Taken::Replaced(at) if at == revision), "{told:?}");
            assert_eq!(hub.next(&before), Revision(6));
            assert_eq!(taken(&mut hub, &after), [revision.get() + 1]);
        }
    }

    #[test]
    fn revisions_are_kept_only_while_somebody_watches_or_has_just_done_so() {
        let mut hub = hub_at(1);
        let mut comes_back_after = |revisions: u64| {
            let from = hub.current().next();
            let passed = (0..revisions).map(|it| put(from.get() + it, "a", 0));
            hub.publish(passed.collect(), Revision::ZERO);
            let subscription = hub.subscribe(KeySpan::One("a".into()), hub.current());
            let taken = hub.take(&subscription, usize::MAX, Waker::noop());
            hub.unsubscribe(&subscription);
            taken
        };
        assert!(matches!(comes_back_after(1), Taken::History(_)));
        assert!(matches!(comes_back_after(RING_REVISIONS_MAX as u64 - 1), Taken::Revisions(_)));
        assert!(matches!(comes_back_after(RING_REVISIONS_MAX as u64), Taken::History(_)));
    }

    #[test]
    fn a_dropped_seat_leaves_nothing_behind() {
        let mut hub = hub_at(1);
        let subscription = hub.subscribe(KeySpan::One("a".into()), Revision::ZERO);
        hub.unsubscribe(&subscription);
        let subscription = hub.subscribe(KeySpan::From("a".into()), Revision::ZERO);
        hub.unsubscribe(&subscription);
        assert!(hub.subscriptions.is_empty() && hub.by_key.is_empty() && hub.by_span.is_empty());
    }
}
