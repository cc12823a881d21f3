//! What is answered from a view of the table, without the log.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use onefold_table_core::{Overlay, View};
use onefold_types::{Revision, Term};

use super::auth::{AuthState, Rights};
use super::error::StoreError;
use super::range::RemainingKeysCache;
use super::state::State;
use super::txn::{self, Plan};
use super::writer::Writer;
use super::{check, hash, history, lease, permit, range};
use crate::limits::ANSWER_BYTES_MAX;
use crate::{
    AuthAnswer, AuthQuery, Caller, HashResponse, HashScope, Header, KvError, LeaseId,
    LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, LeasesResponse, RangePage, RangePart,
    RangePartRequest, RangeRequest, RangeResponse, StatusResponse, TxnRequest, TxnResponse,
};

pub use super::history::{Events, History};

/// Most keys of a lease that one answer names.
const LEASE_KEYS_MAX: usize = 100_000;

/// A request that changes nothing. Whether the caller may ask is decided on the view that answers.
pub trait Question: Send + 'static {
    /// What is answered.
    type Response: Send;

    /// Refuses a request before a view is taken for it.
    ///
    /// # Errors
    /// What is wrong with it whatever the state of the store is.
    fn check(&self) -> Result<(), KvError> {
        Ok(())
    }

    /// Whether any replica may answer from what it has, without asking whether that is the latest.
    fn is_serializable(&self) -> bool {
        false
    }

    /// Whether it reads so little that it may do so on a thread that others wait for.
    fn is_small(&self) -> bool {
        false
    }

    /// The work of [`ask_as`](Self::ask_as), with its errors.
    fn answer(&self, at: &Reading<'_>) -> Result<Self::Response, KvError>;

    /// Answers from a view of the store's key space.
    ///
    /// # Errors
    /// The store's refusal, or that the view cannot be read.
    fn ask_as(&self, view: &dyn View, asker: &Asker) -> Result<Self::Response, KvError> {
        self.answer(&Reading { view, state: State::read(view)?, asker })
    }

    /// [`ask_as`](Self::ask_as) one who may do everything.
    fn ask(&self, view: &dyn View) -> Result<Self::Response, KvError> {
        self.ask_as(view, &Asker::default())
    }
}

/// Who asks, and what the driver knows beside the view.
#[derive(Debug, Default)]
pub struct Asker {
    /// Who asks.
    pub caller: Caller,
    /// The term of the replica that answers.
    pub term: Term,
    /// The users and roles that the store told last: they are not read again if the view has the same.
    pub known: Option<Arc<AuthState>>,
    /// What earlier pages have counted in the history that the view shows.
    pub rests: Option<Arc<dyn RemainingKeysCache>>,
}

/// The store at the moment of a question.
pub struct Reading<'a> {
    view: &'a dyn View,
    state: State,
    asker: &'a Asker,
}

impl Reading<'_> {
    fn header(&self) -> Header {
        Header { revision: self.state.revision, raft_term: self.asker.term }
    }

    /// Refuses what the caller may not do. Costs nothing while authentication is off.
    fn permit(
        &self,
        check: impl FnOnce(&Rights<'_>) -> Result<(), StoreError>,
    ) -> Result<(), KvError> {
        if self.state.enforced.is_none() || self.asker.caller == Caller::Trusted {
            return Ok(());
        }
        Ok(check(&self.auth()?.rights(&self.asker.caller)?)?)
    }

    fn auth(&self) -> Result<Arc<AuthState>, KvError> {
        let enforced = self.state.enforced;
        match &self.asker.known {
            Some(known) if enforced.is_some() && known.enforced() == enforced => Ok(known.clone()),
            _ => Ok(Arc::new(AuthState::read(self.view)?)),
        }
    }
}

/// As much of a range as fits.
pub struct Page {
    /// The range.
    pub request: RangeRequest,
    /// Most bytes of keys and values.
    pub bytes_max: usize,
}

impl Question for Page {
    type Response = RangePage;

    fn check(&self) -> Result<(), KvError> {
        check::range(&self.request)
    }

    fn is_serializable(&self) -> bool {
        self.request.serializable
    }

    fn is_small(&self) -> bool {
        self.request.range_end.is_empty()
    }

    fn answer(&self, at: &Reading<'_>) -> Result<Self::Response, KvError> {
        at.permit(|rights| Ok(rights.read(&self.request.span())?))?;
        let rests = at.asker.rests.as_deref();
        let mut page = range::range(at.view, &at.state, &self.request, self.bytes_max, rests)?;
        page.response.header = at.header();
        Ok(page)
    }
}

/// All of a range, however large: a driver that serves clients asks for a [`Page`].
impl Question for RangeRequest {
    type Response = RangeResponse;

    fn answer(&self, at: &Reading<'_>) -> Result<Self::Response, KvError> {
        Ok(Page { request: self.clone(), bytes_max: usize::MAX }.answer(at)?.response)
    }
}

impl Question for RangePartRequest {
    type Response = RangePart;

    fn check(&self) -> Result<(), KvError> {
        check::range_part(self)
    }

    fn is_serializable(&self) -> bool {
        self.serializable
    }

    fn answer(&self, at: &Reading<'_>) -> Result<Self::Response, KvError> {
        at.permit(|rights| Ok(rights.read(&self.span())?))?;
        Ok(RangePart { header: at.header(), ..range::part(at.view, &at.state, self)? })
    }
}

/// Only a transaction that [cannot write](TxnRequest::is_read_only). Its answer travels in one piece.
impl Question for TxnRequest {
    type Response = TxnResponse;

    fn check(&self) -> Result<(), KvError> {
        check::txn(self)
    }

    fn is_serializable(&self) -> bool {
        TxnRequest::is_serializable(self)
    }

    fn answer(&self, at: &Reading<'_>) -> Result<Self::Response, KvError> {
        read_txn(at, self, ANSWER_BYTES_MAX)
    }
}

/// A transaction that [cannot write](TxnRequest::is_read_only), with a bound of the driver's choice.
pub struct ReadOnlyTxn {
    /// The transaction.
    pub request: TxnRequest,
    /// Most bytes of keys and values in all its answers; more are [`KvError::AnswerTooLarge`].
    pub bytes_max: usize,
}

impl Question for ReadOnlyTxn {
    type Response = TxnResponse;

    fn check(&self) -> Result<(), KvError> {
        check::txn(&self.request)
    }

    fn is_serializable(&self) -> bool {
        self.request.is_serializable()
    }

    fn answer(&self, at: &Reading<'_>) -> Result<Self::Response, KvError> {
        read_txn(at, &self.request, self.bytes_max)
    }
}

fn read_txn(
    at: &Reading<'_>,
    request: &TxnRequest,
    bytes_max: usize,
) -> Result<TxnResponse, KvError> {
    debug_assert!(request.is_read_only(), "its writes would be lost");
    at.permit(|rights| permit::txn(rights, at.view, request))?;
    let plan = Plan::new(at.view, request)?;
    txn::check(at.view, &at.state, request, &plan)?;
    let mut nothing = Overlay::new(at.view);
    let mut writer = Writer::new(&mut nothing, &at.state).answering(bytes_max);
    let response = txn::run(&mut writer, request, &plan)?;
    Ok(TxnResponse { header: at.header(), ..response })
}

impl Question for HashScope {
    type Response = HashResponse;

    fn is_serializable(&self) -> bool {
        true
    }

    fn answer(&self, at: &Reading<'_>) -> Result<Self::Response, KvError> {
        at.permit(|rights| Ok(rights.root()?))?;
        Ok(HashResponse { header: at.header(), ..hash::hash(at.view, &at.state, *self)? })
    }
}

impl Question for History {
    type Response = Events;

    fn answer(&self, at: &Reading<'_>) -> Result<Self::Response, KvError> {
        at.permit(|rights| Ok(rights.read(&self.span)?))?;
        Ok(history::read(at.view, &at.state, self)?)
    }
}

/// How the store stands.
pub struct Status;

impl Question for Status {
    type Response = StatusResponse;

    fn is_small(&self) -> bool {
        true
    }

    fn answer(&self, at: &Reading<'_>) -> Result<Self::Response, KvError> {
        let usage = at.state.usage;
        Ok(StatusResponse {
            header: at.header(),
            compacted: at.state.compacted,
            keys: usage.keys,
            live_bytes: usage.live_bytes,
            history_bytes: usage.history_bytes,
            quota_bytes: usage.quota_bytes,
            is_full: usage.is_full,
        })
    }
}

/// At which revision and operation the removal of the history before this revision stands; nothing
/// once it is done.
pub struct Sweeping(pub Revision);

impl Question for Sweeping {
    type Response = Option<(Revision, u32)>;

    fn answer(&self, at: &Reading<'_>) -> Result<Self::Response, KvError> {
        Ok((at.state.swept < self.0).then_some(at.state.sweep_from))
    }
}

/// All leases.
pub struct Leases;

impl Question for Leases {
    type Response = LeasesResponse;

    fn answer(&self, at: &Reading<'_>) -> Result<Self::Response, KvError> {
        let leases: Vec<_> = lease::all(at.view)?.into_iter().map(|(id, _)| id).collect();
        at.permit(|rights| {
            leases.iter().try_for_each(|id| permit::lease_reads(rights, at.view, *id))
        })?;
        Ok(LeasesResponse { header: at.header(), leases })
    }
}

/// Refuses whoever may not keep this lease alive.
pub struct MayRenew(pub LeaseId);

impl Question for MayRenew {
    type Response = ();

    fn is_small(&self) -> bool {
        true
    }

    fn answer(&self, at: &Reading<'_>) -> Result<Self::Response, KvError> {
        at.permit(|rights| permit::lease_writes(rights, at.view, self.0))
    }
}

/// How a lease stands.
pub struct TimeToLive {
    /// What the client asks.
    pub request: LeaseTimeToLiveRequest,
    /// The time that the lease has left by the leader's lease table, if it lives.
    pub left: Option<Duration>,
}

impl Question for TimeToLive {
    type Response = LeaseTimeToLiveResponse;

    fn is_small(&self) -> bool {
        !self.request.keys
    }

    fn answer(&self, at: &Reading<'_>) -> Result<Self::Response, KvError> {
        let LeaseTimeToLiveRequest { id, keys } = self.request;
        let header = at.header();
        at.permit(|rights| if keys { permit::lease_reads(rights, at.view, id) } else { Ok(()) })?;
        let Some((left, granted_ttl_seconds)) = self.left.zip(lease::ttl_seconds(at.view, id)?)
        else {
            return Ok(Self::Response { header, id, ttl_seconds: -1, ..Default::default() });
        };
        let keys = if keys { lease::attached(at.view, id, LEASE_KEYS_MAX)? } else { Vec::new() };
        let ttl_seconds = i64::try_from(left.as_secs()).unwrap_or(i64::MAX);
        Ok(LeaseTimeToLiveResponse { header, id, ttl_seconds, granted_ttl_seconds, keys })
    }
}

impl Question for AuthQuery {
    type Response = AuthAnswer;

    fn is_serializable(&self) -> bool {
        // A diagnosis must not need a leader.
        matches!(self, Self::IsUser | Self::IsRoot)
    }

    fn is_small(&self) -> bool {
        true
    }

    fn answer(&self, at: &Reading<'_>) -> Result<Self::Response, KvError> {
        Ok(at.auth()?.answer(self, &at.asker.caller, at.header())?)
    }
}

/// What a driver checks passwords and tokens against. Never for a client to see.
pub struct Credentials;

impl Question for Credentials {
    type Response = (Header, Arc<AuthState>);

    fn is_small(&self) -> bool {
        true
    }

    fn answer(&self, at: &Reading<'_>) -> Result<Self::Response, KvError> {
        Ok((at.header(), at.auth()?))
    }
}
