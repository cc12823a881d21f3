//! A replica's side of other nodes' subscriptions: it admits their watches, and answers their pulls.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::{Arc, Weak};
use std::task::{Poll, Waker};
use std::time::Duration;

use onefold_kv_core::store::question::{Credentials, Status};
use onefold_kv_core::watch::{
    Admission, AuthStamp, EventPlace, Found, Pull, Pulled, SharedHub, Supplied, Supplier, Supply,
    read_excerpt,
};
use onefold_replica::{Consistency, ReadError};
use onefold_table::SpaceView;
use onefold_types::Revision;
use onefold_worker::{spawn, try_blocking};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};

use super::errors::from_read;
use super::feed::Shared;
use super::{Feed, LocalKv, unfinished};
use crate::limits::REQUEST_TIMEOUT;
use crate::{Header, KeySpan, KvError};

/// Parts of its history that a replica reads at once for other nodes. Further ones wait.
const READS_MAX: usize = 8;

/// Most revisions of a replica whose view is kept.
const VIEWS_MAX: usize = 16;

/// A view that nobody has read for so long is given up: it holds old data in the table.
const VIEW_IDLE: Duration = Duration::from_secs(10);

/// What a replica has for reading its history in parts.
pub(super) struct Excerpts {
    turns: Arc<Semaphore>,
    /// For each revision that was cut, the view that it was read from. A watcher here reads a revision from one view,
    /// so no compaction can take the rest away; this gives those of other nodes the same.
    views: Mutex<BTreeMap<Revision, KeptView>>,
}

struct KeptView {
    view: SpaceView,
    read_at: Instant,
}

impl Default for Excerpts {
    fn default() -> Self {
        Self { turns: Arc::new(Semaphore::new(READS_MAX)), views: Mutex::default() }
    }
}

impl Excerpts {
    /// The store may have another history now.
    pub(super) fn forget_views(&self) {
        self.views.lock().clear();
    }

    fn view_of(&self, revision: Revision) -> Option<SpaceView> {
        let mut views = self.views.lock();
        let kept = views.get_mut(&revision)?;
        kept.read_at = Instant::now();
        Some(kept.view.clone())
    }
}

impl Supplier for Feed {
    fn auth_stamp(&self) -> AuthStamp {
        AuthStamp::of(&self.shared.auth.state())
    }
}

impl LocalKv {
    /// Judges the caller of a watch at another node, whose clients know of the revision `seen`. With
    /// `auth_min`, it does so by those users and roles, or else by the latest, which takes a leader.
    pub(crate) async fn admit_watch(
        &self,
        span: KeySpan,
        seen: Revision,
        auth_min: Option<AuthStamp>,
    ) -> Result<Admission, KvError> {
        self.catch_up().await;
        self.refuse_lost_state()?;
        self.feed().with(|hub| hub.expect_watcher());
        let (mut loads, mut revision) = self.loads_and_revision();
        let mut auth = self.inner.shared.auth.state();
        let has_leader = self.knows_leader();
        // The client may have got its rights, or written, through a replica that is ahead of this one.
        let is_refused = auth.may_read(&self.caller, &span).is_err();
        let may_be_behind = auth_min.map_or(is_refused, |stamp| stamp != AuthStamp::of(&auth));
        if may_be_behind || (revision < seen && has_leader) {
            let (header, latest) = self.read(Credentials).await?;
            let loads_before = loads;
            (loads, revision) = self.loads_and_revision();
            if loads == loads_before {
                revision = revision.max(header.revision);
            }
            auth = latest;
        }
        auth.may_read(&self.caller, &span)?;
        Ok(Admission {
            header: Header { revision, raft_term: self.term() },
            loads,
            compacted: self.inner.shared.compacted(),
            auth: AuthStamp::of(&auth),
            has_leader,
        })
    }

    /// Answers a pull, after its wait at the latest. The asker sees to the rights of its watchers.
    pub(crate) async fn supply(&self, pull: Pull) -> Result<Pulled, KvError> {
        self.refuse_lost_state()?;
        let supply = Supply::new(self.feed(), pull.clone());
        let mut found = match wait_for_events(&supply, pull.wait).await {
            Supplied::Nothing => Found::Events(supply.progress()),
            Supplied::Ready(excerpt) => Found::Events(excerpt),
            Supplied::History(from) => Box::pin(self.read_part(pull.clone(), from)).await?,
        };
        drop(supply);
        if pull.is_ahead_of_answer(&found) && self.knows_leader() {
            // A replica that merely lags catches up meanwhile, or takes so long that the asker turns to another.
            let latest = Box::pin(self.read(Status)).await?;
            if pull.is_ahead_of(self.loads_here(), latest.header.revision) {
                found = Found::SetBack(latest.header.revision);
            }
        }
        Ok(Pulled { term: self.term(), has_leader: self.knows_leader(), found })
    }

    async fn read_part(&self, pull: Pull, from: EventPlace) -> Result<Found, KvError> {
        let shared = &self.inner.shared;
        let view = if let Some(kept) = shared.excerpts.view_of(from.revision) {
            kept
        } else {
            self.inner.group.read(Consistency::Local, REQUEST_TIMEOUT).await.map_err(from_read)?
        };
        let turn = self.acquire_permit(&shared.excerpts.turns).await?;
        let read_view = view.clone();
        let found = try_blocking(unfinished, move || {
            let _turn = turn;
            read_excerpt(&read_view, &pull, from)
        })
        .await?;
        if let Found::Events(excerpt) = &found
            && excerpt.next.is_within_revision()
        {
            keep_view(shared, excerpt.next.revision, view);
        }
        Ok(found)
    }

    /// Of one moment: a revision means nothing without the history that it belongs to.
    fn loads_and_revision(&self) -> (u64, Revision) {
        let hub = self.inner.shared.hub();
        (hub.loads(), hub.current())
    }

    fn feed(&self) -> Feed {
        Feed { shared: self.inner.shared.clone() }
    }

    fn refuse_lost_state(&self) -> Result<(), KvError> {
        if self.inner.group.status().is_state_lost {
            return Err(from_read(ReadError::StateLost { group: self.group() }));
        }
        Ok(())
    }
}

async fn wait_for_events(supply: &Supply<Feed>, wait: Duration) -> Supplied {
    if wait.is_zero() {
        // A timer would take up to a millisecond.
        return supply.look(Waker::noop());
    }
    let events = poll_fn(|context| match supply.look(context.waker()) {
        Supplied::Nothing => Poll::Pending,
        supplied => Poll::Ready(supplied),
    });
    timeout(wait, events).await.unwrap_or(Supplied::Nothing)
}

fn keep_view(shared: &Arc<Shared>, revision: Revision, view: SpaceView) {
    let mut views = shared.excerpts.views.lock();
    if views.contains_key(&revision) {
        return;
    }
    if views.len() >= VIEWS_MAX {
        views.pop_first();
    }
    views.insert(revision, KeptView { view, read_at: Instant::now() });
    spawn(give_up_when_idle(Arc::downgrade(shared), revision));
}

async fn give_up_when_idle(shared: Weak<Shared>, revision: Revision) {
    loop {
        sleep(VIEW_IDLE).await;
        let Some(shared) = shared.upgrade() else { return };
        let mut views = shared.excerpts.views.lock();
        if views.get(&revision).is_none_or(|kept| kept.read_at.elapsed() >= VIEW_IDLE) {
            views.remove(&revision);
            return;
        }
    }
}
