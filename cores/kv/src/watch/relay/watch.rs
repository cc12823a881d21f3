//! One watch at a relay: what it is told next, and what it has to ask a holder first.

use alloc::borrow::ToOwned;
use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::task::Waker;
use core::time::Duration;

use onefold_types::Revision;

use super::{REPLACED, WatchRelay, before};
use crate::watch::Fresh;
use crate::watch::cover::Cover;
use crate::watch::hub::{Subscription, Taken};
use crate::watch::pull::{Admission, AuthStamp, EventPlace, Found, Pull};
use crate::{Caller, Event, KvError, WatchRequest};

/// A watch's place at a [`WatchRelay`], until it is [given up](WatchRelay::unwatch).
pub struct RelayedWatch {
    subscription: Subscription,
    request: WatchRequest,
    bytes_max: usize,
    /// The users and roles under which a holder has permitted it last; none for a caller who may do everything.
    permitted: Option<AuthStamp>,
    /// The oldest readable revision, once that was found to be beyond what is wanted.
    compacted: Option<Revision>,
    /// Read from a holder's history, and not told yet.
    backlog: Option<Box<Backlog>>,
}

/// What a watch has to say now.
#[derive(Debug)]
pub enum Step<'w> {
    /// Nothing.
    Nothing,
    /// These events from the ring, perhaps none.
    Fresh(Fresh<'w>),
    /// These events from history, perhaps none.
    Read(Vec<Event>),
    /// What it wants is compacted: history begins with this revision.
    Compacted(Revision),
    /// Nothing before a holder was asked.
    Need(Need),
}

/// What a watch has to ask a holder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// Whether its caller may still read its span, by users and roles that the leader confirms to be the latest.
    /// Those are no older than this stamp, which is then [noted](RelayedWatch::permit).
    Permission(AuthStamp),
    /// The [history](WatchRelay::backlog) from this revision on.
    History(Revision),
}

/// A batch of whole revisions that one watch reads from the holders, part by part.
#[derive(Debug)]
pub struct Backlog {
    /// For the next part.
    pull: Pull,
    /// The count of loads that names the watch's history.
    loads: u64,
    events: Vec<Event>,
    /// Of the last part.
    auth: AuthStamp,
    is_whole: bool,
    /// The earliest revision that a holder has which has refused the next part.
    compacted: Option<Revision>,
}

impl RelayedWatch {
    /// What is watched.
    pub fn request(&self) -> &WatchRequest {
        &self.request
    }

    /// Notes that [`Need::Permission`] was granted.
    pub fn permit(&mut self, stamp: AuthStamp) {
        if let Some(permitted) = &mut self.permitted {
            *permitted = stamp;
        }
    }

    /// Takes a backlog that is [whole](Backlog::is_whole), or that every holder has had the chance to continue and
    /// one has [refused](Backlog::is_refused).
    pub fn set_backlog(&mut self, backlog: Backlog) {
        if backlog.is_whole {
            self.backlog = Some(Box::new(backlog));
        } else {
            self.compacted = backlog.compacted;
        }
    }

    /// Whether it has a backlog to tell before anything from the ring.
    pub fn has_backlog(&self) -> bool {
        self.backlog.is_some()
    }

    fn is_permitted_under(&self, stamp: AuthStamp) -> bool {
        stamp == AuthStamp::OFF || self.permitted.is_none_or(|permitted| permitted == stamp)
    }
}

impl Backlog {
    /// What to ask a holder for the next part.
    pub fn pull(&self) -> &Pull {
        &self.pull
    }

    /// Takes a holder's answer. False if it has brought nothing, so that another holder is to be asked.
    pub fn add(&mut self, found: Found) -> bool {
        match found {
            Found::Events(excerpt) if excerpt.loads > self.loads => {
                self.refuse(excerpt.revision);
                false
            }
            Found::Events(excerpt)
                if excerpt.loads == self.loads && excerpt.next > self.pull.from =>
            {
                self.events.extend(excerpt.events);
                self.pull.from = excerpt.next;
                self.auth = excerpt.auth;
                self.is_whole = !excerpt.next.is_within_revision();
                self.compacted = None;
                true
            }
            Found::Compacted(revision) | Found::SetBack(revision) => {
                self.refuse(revision);
                false
            }
            Found::Events(_) => false,
        }
    }

    fn refuse(&mut self, compacted: Revision) {
        self.compacted = Some(self.compacted.unwrap_or(compacted).min(compacted));
    }

    /// Whether it has one revision or more, and no part of another.
    pub fn is_whole(&self) -> bool {
        self.is_whole
    }

    /// Whether a holder has compacted the next part, or lost it to a load.
    pub fn is_refused(&self) -> bool {
        self.compacted.is_some()
    }
}

impl WatchRelay {
    /// Whether an admission comes from a holder that has yet to apply a load, so that another is to be asked.
    pub fn is_outdated(&self, admission: &Admission) -> bool {
        self.end.is_none() && self.loads.is_some_and(|loads| admission.loads < loads)
    }

    /// Sees to it that no watch begins after a revision which the store has lost. The next pull would find that out
    /// too late: the client would resume from there, or the store would have grown past it again.
    ///
    /// `known` is the revision of the [header](Self::header) from before the admission was asked for. The holder
    /// must have been told to reach it, so that one with a leader has less only on that leader's word.
    ///
    /// # Errors
    /// When the store has another history, which ends the subscription; when that has [ended](Self::end) before;
    /// and when the admission is [outdated](Self::is_outdated).
    pub fn check_admission(
        &mut self,
        admission: &Admission,
        known: Revision,
    ) -> Result<(), KvError> {
        let revision = admission.header.revision;
        if !self.follows(admission.loads, revision) {
            return Err(KvError::Unavailable { reason: REPLACED.to_owned() });
        }
        if admission.has_leader && revision < known {
            self.end_as_replaced(revision);
        }
        if let Some(error) = &self.end {
            return Err(error.clone());
        }
        Ok(())
    }

    /// Begins a watch for a [checked](WatchRequest::check) request. Without a revision it begins after the newest
    /// that is known here. A batch begins no revision after `bytes_max`.
    ///
    /// A new watch brings its admission. One that goes on from elsewhere on this node needs none: its caller is
    /// judged before its first event.
    pub fn watch(
        &mut self,
        request: WatchRequest,
        caller: &Caller,
        admission: Option<Admission>,
        bytes_max: usize,
    ) -> RelayedWatch {
        if let Some(Admission { header, .. }) = admission {
            self.note_revision(header.revision);
            self.header.raft_term = self.header.raft_term.max(header.raft_term);
        }
        let is_from_now = request.from_revision == Revision::ZERO;
        let from = if is_from_now { self.header.revision.next() } else { request.from_revision };
        let span = request.span();
        self.include(&span, from);
        let subscription = self.hub.subscribe_with_ring_from(span, from, self.covered_from);
        let stamp = admission.map_or(AuthStamp::OFF, |admission| admission.auth);
        let compacted = admission.map(|admission| admission.compacted);
        RelayedWatch {
            subscription,
            request,
            bytes_max,
            permitted: (*caller != Caller::Trusted).then_some(stamp),
            compacted: compacted.filter(|compacted| from < *compacted),
            backlog: None,
        }
    }

    /// Has a watch that goes on from this node's replica end as compacted, unless the history that it has followed
    /// there, which is named by this count of loads, is the subscription's.
    pub fn check_resumed(&mut self, watch: &mut RelayedWatch, loads: u64) {
        // Clients take revision zero for "not compacted".
        let revision = self.header.revision.max(Revision(1));
        if !self.follows(loads, revision) {
            watch.compacted = Some(revision);
        }
    }

    /// Ends a watch.
    pub fn unwatch(&mut self, watch: &RelayedWatch) {
        self.hub.unsubscribe(&watch.subscription);
        self.usage.is_wanted = true;
        self.usage.may_narrow = true;
    }

    /// Every event of a watch before this revision was told.
    pub fn next_revision(&self, watch: &RelayedWatch) -> Revision {
        self.hub.next(&watch.subscription)
    }

    /// Takes what a watch has to say; it counts as told. After [`Step::Nothing`] and [`Step::Fresh`], `wake` is woken
    /// when there may be more.
    ///
    /// # Errors
    /// When the subscription has [ended](Self::end), other than by a load.
    pub fn step<'w>(
        &mut self,
        watch: &'w mut RelayedWatch,
        wake: &Waker,
    ) -> Result<Step<'w>, KvError> {
        if let Some(revision) = self.replaced_at {
            return Ok(Step::Compacted(revision));
        }
        if let Some(error) = &self.end {
            return Err(error.clone());
        }
        if let Some(compacted) = watch.compacted {
            return Ok(Step::Compacted(compacted));
        }
        if let Some(backlog) = &watch.backlog
            && !watch.is_permitted_under(backlog.auth)
        {
            return Ok(Step::Need(Need::Permission(backlog.auth)));
        }
        if let Some(backlog) = watch.backlog.take() {
            let next = backlog.pull.from.revision;
            self.hub.saw(&watch.subscription, next);
            self.note_revision(before(next));
            self.status.history_reads_total += 1;
            return Ok(Step::Read(backlog.events));
        }
        if !watch.is_permitted_under(self.auth) && self.next_revision(watch) <= self.hub.current() {
            return Ok(Step::Need(Need::Permission(self.auth)));
        }
        Ok(match self.hub.take(&watch.subscription, watch.bytes_max, wake) {
            Taken::Nothing => Step::Nothing,
            Taken::Replaced(revision) => Step::Compacted(revision),
            Taken::Revisions(revisions) => Step::Fresh(Fresh {
                current: self.hub.current(),
                revisions,
                request: &watch.request,
                span: &watch.subscription.span,
            }),
            Taken::History(from) if from < self.gone_before => {
                watch.compacted = Some(self.gone_before);
                Step::Compacted(self.gone_before)
            }
            Taken::History(from) => Step::Need(Need::History(from)),
        })
    }

    /// An empty backlog for [`Need::History`].
    pub fn backlog(&self, watch: &RelayedWatch, from: Revision) -> Backlog {
        let pull = Pull {
            cover: Arc::new(Cover::exactly(&watch.subscription.span)),
            filters: watch.request.filters,
            prev_kv: watch.request.prev_kv,
            from: EventPlace::first_of(from),
            // A holder that lags will do for history. The subscription finds out if the store was set back.
            known: Revision::ZERO,
            loads: 0,
            wait: Duration::ZERO,
            bytes_max: watch.bytes_max,
            part_bytes_max: self.part_bytes_max,
        };
        Backlog {
            pull,
            loads: self.loads.unwrap_or_default(),
            events: Vec::new(),
            auth: AuthStamp::OFF,
            is_whole: false,
            compacted: None,
        }
    }
}
