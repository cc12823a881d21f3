//! What a key-value store can be asked, and what it answers.
//!
//! Plain values without behaviour beyond their own well-formedness. The names are those of etcd's
//! public API reference, and so is the meaning unless a field says otherwise.

mod auth;
mod error;
mod hash;
mod image;
mod import;
mod lease;
pub mod limits;
mod range;
mod record;
mod span;
mod status;
mod txn;
mod watch;
mod write;

pub use auth::{
    Account, Accounts, AuthAnswer, AuthChange, AuthError, AuthQuery, AuthToken, Caller, Password,
    Permission, PermissionKind, Proof, ROOT,
};
pub use error::KvError;
pub use hash::{HashResponse, HashScope};
pub use image::{Closure, Line, Load, LoadStep, StoreEntry, StoreHead};
pub use import::{ImportBegin, ImportId, ImportProgress, ImportRecord, ImportResponse, ImportStep};
pub use lease::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveResponse, LeaseRevokeResponse,
    LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, LeasesResponse,
};
pub use range::{
    RangePage, RangePart, RangePartRequest, RangeRequest, RangeResponse, SortOrder, SortTarget,
};
pub use record::{Event, EventKind, EventRef, Header, KeyValue, LeaseId};
pub use span::KeySpan;
pub use status::StatusResponse;
pub use txn::{
    Compare, CompareResult, CompareTarget, Operation, OperationResponse, TxnRequest, TxnResponse,
};
pub use watch::{WatchBatch, WatchFilters, WatchPoll, WatchRequest};
pub use write::{
    CompactRequest, CompactResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest,
    PutResponse,
};
