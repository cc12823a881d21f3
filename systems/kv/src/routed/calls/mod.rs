//! The requests of a node without a replica (`docs/decisions/0075-relayed-calls.md`).
//!
//! ```text
//! kv        the keyspace that its clients see: what goes to which holder
//! reads     weak reads that are never older than what the node has told
//! large     answers that do not fit into a frame
//! tour      one call on its way from holder to holder
//! slots     how many calls a keyspace may have at one holder
//! ranking   which holder is asked
//! probe     what the holders say of themselves, for the ranking
//! counts    what a replica would count for etcd's metrics
//! compat    holders of release 0.3.0
//! ```

mod compat;
mod counts;
mod kv;
mod large;
mod probe;
mod ranking;
mod reads;
mod slots;
#[cfg(test)]
mod tests;
mod tour;

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use onefold_transport::{Class, Method, Peers, RemoteCode, RemoteError, Router, Sessions};
use onefold_types::tagged::Tagged;
use onefold_types::{GroupId, NodeId, Revision};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

pub(super) use self::compat::if_served;
pub use self::counts::RelayCounts;
pub(crate) use self::kv::RelayKv;
use self::probe::{Probe, Prober};
use self::ranking::{Choice, Ranking};
pub(super) use self::slots::CallSlots;
use self::tour::Attempt;
pub(super) use self::tour::LONG_ATTEMPT_TIMEOUT;
use super::route::{Route, Routes};
use crate::remote::LARGE_ANSWER_BYTES_MAX;
use crate::remote::error_of_call;
use crate::remote::methods::{At, Range};
use crate::{Caller, Header, KvError, LocalKv, RangeRequest, RemoteKv, Standing};

/// Commands of a keyspace that a node has under way at once.
const COMMANDS_MAX: usize = 256;

/// Those of one session. Each replica rewrites the list of a session's answers with every command.
const SESSION_COMMANDS_MAX: usize = 16;

/// For so long after a write through this node, its weak reads go to the leader: a follower may lack the write.
const LEADER_READS_AFTER_WRITE: Duration = Duration::from_secs(1);

/// A standing that is older is not shown to clients. It outlasts a wait for a silent leader.
const STANDING_AGE_MAX: Duration = Duration::from_millis(1500);

/// What all requests of a node for one keyspace share, at whichever port they came in.
pub(crate) struct Relay {
    group: GroupId,
    peers: Peers,
    state: Mutex<State>,
    prober: Prober,
    /// The newest revision that this node has told a client.
    seen: AtomicU64,
    sessions: Sessions,
    commands: Semaphore,
    slots: CallSlots,
}

struct State {
    /// Has seen the route that the ranking is of.
    route: watch::Receiver<Route>,
    /// The same holders, as a client from outside asks them.
    remote: RemoteKv,
    /// When the last write ended.
    wrote_at: Option<Instant>,
    failed_writes: u64,
}

/// Answers the calls that other nodes make only because they have no replica.
pub(crate) fn register_holder_calls(routes: &Routes, router: &mut Router) {
    router.answer_node(Probe, routes, async |routes, _, group| {
        let standing = served_replica(&routes, group)?.standing();
        Ok(Tagged::new(&standing))
    });
    large::register(routes, router);
}

fn served_replica(routes: &Routes, group: GroupId) -> Result<LocalKv, RemoteError> {
    let absent = || RemoteError::new(RemoteCode::Unavailable, "the keyspace is not here");
    routes.local(group).ok_or_else(absent)
}

/// The cheapest linearizable read. A holder that has answered it has all that was acknowledged before.
fn barrier(group: GroupId) -> At<RangeRequest> {
    let request = RangeRequest { keys_only: true, ..RangeRequest::key(&[0][..]) };
    At { group, caller: Caller::Trusted, request }
}

impl Relay {
    pub(super) fn new(
        group: GroupId,
        peers: Peers,
        route: watch::Receiver<Route>,
        slots: CallSlots,
    ) -> Self {
        let remote = RemoteKv::new(peers.clone(), group, Vec::new());
        let relay = Self {
            group,
            state: Mutex::new(State { route, remote, wrote_at: None, failed_writes: 0 }),
            prober: Prober::new(group, peers.clone()),
            peers,
            seen: AtomicU64::new(0),
            sessions: Sessions::new(SESSION_COMMANDS_MAX),
            commands: Semaphore::new(COMMANDS_MAX),
            slots,
        };
        relay.follow_route(&mut relay.state.lock());
        relay
    }

    /// Whether it was made for this route, and not for that of a keyspace which was forgotten since.
    pub(super) fn follows(&self, route: &watch::Receiver<Route>) -> bool {
        self.state.lock().route.same_channel(route)
    }

    /// What the best of the holders has said of itself a moment ago.
    pub(super) fn standing(&self) -> Option<Standing> {
        let heard = self.prober().ranking().best()?;
        heard.standing.filter(|_| heard.asked_at.elapsed() <= STANDING_AGE_MAX)
    }

    /// Asks the holders how they stand now.
    pub(super) async fn refresh_standing(&self) {
        self.prober().probe_now().await;
    }

    /// The newest revision that this node has told a client.
    pub(super) fn seen(&self) -> Revision {
        Revision(self.seen.load(Ordering::Acquire))
    }

    /// The state, on the route of the moment.
    fn state(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        // Without its sender the keyspace is gone, and its last holders say so.
        if state.route.has_changed().unwrap_or(false) {
            self.follow_route(&mut state);
        }
        state
    }

    /// The prober, with the holders of the moment.
    fn prober(&self) -> &Prober {
        drop(self.state());
        &self.prober
    }

    fn follow_route(&self, state: &mut State) {
        let route = state.route.borrow_and_update().clone();
        if let Some(replica) = &route.replica {
            self.note_seen(replica.newest_told());
        }
        // When this node's replica takes over, calls that are under way go on at the former holders.
        let Some(holders) = &route.holders else { return };
        let nodes: Vec<NodeId> = holders.in_turn().collect();
        let addresses = nodes.iter().filter_map(|node| self.peers.address(*node)).collect();
        state.remote =
            RemoteKv::bounded(self.peers.clone(), self.group, addresses, LARGE_ANSWER_BYTES_MAX);
        *self.prober.ranking() = Ranking::new(&nodes);
    }

    /// Notes the header of an answer, before a client gets it.
    pub(super) fn note_answer(&self, header: Header) {
        self.note_seen(header.revision);
        self.prober.note_term(header.raft_term);
    }

    /// Notes a revision before a client is told it, also by this node's own replica.
    pub(super) fn note_seen(&self, revision: Revision) {
        self.seen.fetch_max(revision.get(), Ordering::AcqRel);
    }

    fn note_write(&self, has_failed: bool) {
        let mut state = self.state.lock();
        state.wrote_at = Some(Instant::now());
        state.failed_writes += u64::from(has_failed);
    }

    pub(super) fn counts(&self) -> RelayCounts {
        RelayCounts {
            proposals_pending: (COMMANDS_MAX - self.commands.available_permits()) as u64,
            proposals_failed: self.state.lock().failed_writes,
            ..self.prober.counts()
        }
    }

    /// Where a read goes that any replica may answer.
    fn weak_choice(&self) -> Choice {
        let wrote_at = self.state.lock().wrote_at;
        let has_just_written = wrote_at.is_some_and(|at| at.elapsed() < LEADER_READS_AFTER_WRITE);
        if has_just_written { Choice::Leader } else { Choice::Reader }
    }

    /// Makes one call to the holder of an attempt. Unless their link is broken it is dialled by its address, which gives
    /// the requests of clients a connection of their own: they may be thousands, and hold up no call of another system.
    async fn ask<M: Method>(
        &self,
        attempt: Attempt,
        request: &M::Request,
    ) -> Result<M::Response, KvError> {
        let Some(address) = self.peers.address(attempt.node) else {
            let reason = format!("the address of node {} is not known", attempt.node);
            return Err(KvError::Unavailable { reason });
        };
        let _slot = self.slots.take(attempt.node, self.group, attempt.time_left()).await?;
        let timeout = attempt.time_left();
        let call = if self.peers.is_relayed(attempt.node) {
            self.peers.call::<M>(attempt.node, Class::Call, request, Bytes::new(), timeout)
        } else {
            self.peers.call_address::<M>(&address, Class::Call, request, Bytes::new(), timeout)
        };
        let (response, _) = call.await.map_err(error_of_call)?;
        Ok(response)
    }

    /// Waits until the holder of an attempt has all that was acknowledged. Answers the revision that it has at
    /// least from then on: `floor`, unless a restore or a revival has taken the keyspace back below that.
    async fn catch_up(&self, attempt: Attempt, floor: Revision) -> Result<Revision, KvError> {
        let page = self.ask::<Range>(attempt, &barrier(self.group)).await?;
        let latest = page.response.header.revision;
        if latest < floor {
            // If it has changed meanwhile, the next weak read comes here again.
            let _ = self.seen.compare_exchange(
                floor.get(),
                latest.get(),
                Ordering::AcqRel,
                Ordering::Acquire,
            );
        }
        Ok(floor.min(latest))
    }
}
