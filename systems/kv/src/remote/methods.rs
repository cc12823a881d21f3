//! The calls that carry the store. Their numbers are the range 64 to 127 of the transport.

use std::time::Duration;

use onefold_transport::methods;
use onefold_types::{GroupId, SessionTag};
use serde::{Deserialize, Serialize};

use crate::{
    AuthAnswer, AuthChange, AuthQuery, AuthToken, Caller, CompactRequest, CompactResponse,
    DeleteRangeRequest, DeleteRangeResponse, HashResponse, HashScope, Header, ImportResponse,
    ImportStep, LeaseGrantRequest, LeaseGrantResponse, LeaseId, LeaseKeepAliveResponse,
    LeaseRevokeResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, LeasesResponse,
    PutRequest, PutResponse, RangePage, RangePart, RangePartRequest, RangeRequest, StatusResponse,
    TxnRequest, TxnResponse, WatchBatch, WatchPoll,
};

/// What every request begins with: its keyspace, and for whom it is made.
pub type Addressed = (GroupId, Caller);

/// A request to one keyspace.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct At<T> {
    pub(crate) group: GroupId,
    pub(crate) caller: Caller,
    /// What is asked.
    pub request: T,
}

/// A request to one keyspace that is executed once however often it is sent.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Once<T> {
    pub(crate) group: GroupId,
    pub(crate) caller: Caller,
    pub(crate) session: Option<SessionTag>,
    /// What is asked.
    pub request: T,
}

/// What an authorizer needs of any request to a keyspace.
pub trait KeyspaceRequest {
    /// The group that holds the keyspace.
    fn keyspace(&self) -> GroupId;

    /// Has the store judge the request as that of `caller`, whomever the client named.
    fn set_caller(&mut self, caller: Caller);
}

impl<T> KeyspaceRequest for At<T> {
    fn keyspace(&self) -> GroupId {
        self.group
    }

    fn set_caller(&mut self, caller: Caller) {
        self.caller = caller;
    }
}

impl<T> KeyspaceRequest for Once<T> {
    fn keyspace(&self) -> GroupId {
        self.group
    }

    fn set_caller(&mut self, caller: Caller) {
        self.caller = caller;
    }
}

/// Where the store stands, and the seconds that each of some leases has now.
pub type Renewed = (Header, Vec<i64>);

methods! {
    /// Reads a range, page by page.
    64 pub Range "kv.range" At<RangeRequest> => RangePage, Read on Keys;
    /// Writes one key.
    65 pub Put "kv.put" Once<PutRequest> => PutResponse, Write on Keys;
    /// Deletes a span.
    66 pub DeleteRange "kv.delete_range" Once<DeleteRangeRequest> => DeleteRangeResponse, Write on Keys;
    /// Runs a transaction.
    67 pub Txn "kv.txn" Once<TxnRequest> => TxnResponse, Write on Keys;
    /// Gives up history.
    68 pub Compact "kv.compact" Once<CompactRequest> => CompactResponse, Write on Keys;
    /// Creates a lease.
    69 pub LeaseGrant "kv.lease_grant" Once<LeaseGrantRequest> => LeaseGrantResponse, Write on Keys;
    /// Ends a lease.
    70 pub LeaseRevoke "kv.lease_revoke" Once<LeaseId> => LeaseRevokeResponse, Write on Keys;
    /// Renews a lease, wherever the leader is.
    71 pub LeaseKeepAlive "kv.lease_keep_alive" At<LeaseId> => LeaseKeepAliveResponse, Write on Keys;
    /// Tells the time that a lease has left.
    72 pub LeaseTimeToLive "kv.lease_time_to_live" At<LeaseTimeToLiveRequest> => LeaseTimeToLiveResponse, Read on Keys;
    /// Lists leases.
    73 pub Leases "kv.leases" At<()> => LeasesResponse, Read on Keys;
    /// Waits for events.
    74 pub Poll "kv.watch_poll" At<WatchPoll> => WatchBatch, Read on Keys;
    /// Renews a lease in the book of the node that is asked, which must lead.
    75 pub KeepAliveHere "kv.lease_keep_alive_here" At<LeaseId> => LeaseKeepAliveResponse, Peer on Cluster;
    /// What the book of the node that is asked says about a lease; it must lead.
    76 pub LeftHere "kv.lease_left_here" At<LeaseId> => Option<Duration>, Peer on Cluster;
    /// Tells how the store stands, as the replica of the node that is asked knows it.
    77 pub Status "kv.status" At<()> => StatusResponse, Read on Keys;
    /// Changes users or roles.
    78 pub ChangeAuth "kv.auth_change" Once<AuthChange> => Header, Own on Keys;
    /// Asks about users and roles.
    79 pub AskAuth "kv.auth_ask" At<AuthQuery> => AuthAnswer, Own on Keys;
    /// Checks a user's password: name, then password.
    80 pub Authenticate "kv.authenticate" At<(String, String)> => AuthToken, Own on Keys;
    /// Tells whose a token is.
    81 pub Identify "kv.identify" At<String> => Caller, Own on Keys;
    /// Reads a part of a range.
    82 pub Part "kv.range_part" At<RangePartRequest> => RangePart, Read on Keys;
    /// Hashes what the replica of the node that is asked has stored.
    83 pub Hash "kv.hash" At<HashScope> => HashResponse, Read on Keys;
    /// Renews leases in the book of the node that is asked, which must lead.
    84 pub RenewHere "kv.lease_renew_here" At<Vec<LeaseId>> => Renewed, Peer on Cluster;
    /// Takes a step of an import.
    90 pub Import "kv.import" Once<ImportStep> => ImportResponse, Own on Keys;
}
