//! The S3 API over the file system: what the AWS CLI and every S3 library talk to.
//!
//! ```text
//! serve          listener, connections, time limits                     server, stall
//!   front        what is refused unread, error pages, CORS              front, body, cors
//!                forms, what the library's answers lack                forms, response_patch, content_headers
//!                the client behind a proxy, MinIO's probes             proxies, health
//!     s3s        parsing, SigV4, XML                                    (a crate, behind us)
//!       sts      temporary keys, at `POST /`                            sts, temporary
//!       listen   a bucket's events as a stream                          notifications
//!       relaxed  what S3 takes and the library does not                 relaxed
//!       access   who may do what, headers we must not ignore            access, policy, acl, credentials
//!                each account's share of the node, and its rates        admission, meters
//!         gateway  the operations over `onefold_files::VersionedFiles`  gateway, tags, settings
//! expire         removes what a bucket's rules say has expired          lifecycle
//! ```
//!
//! What this crate must never do: keep state of its own (any node serves any request), hold more of
//! a body in memory than [`Config`] allows, make an object visible whose length, signature or
//! checksum was not verified, or silently ignore a header on which somebody's safety rests.
//!
//! `s3s` logs every refused request as an error; a process that serves S3 wants
//! [`TRACING_DIRECTIVE`] in its log filter.
//!
//! Internal to Onefold: this crate has no stable API.

mod access;
mod access_line;
mod access_log;
mod acl;
mod addressing;
mod admission;
mod attributes;
mod body;
mod busiest;
mod checksums;
mod conditions;
mod config;
mod content_headers;
mod convert;
mod cors;
mod credentials;
mod declared;
mod destinations;
mod errors;
mod fields;
mod forms;
mod front;
mod gateway;
mod health;
pub mod import;
mod ingest;
mod lifecycle;
mod listed_metadata;
mod meters;
mod notifications;
mod object_ownership;
mod parts;
mod policy;
mod proxies;
mod relaxed;
mod response_patch;
mod server;
mod settings;
mod staleness;
mod sts;
mod tags;
mod temporary;
mod traffic;
mod verified;
mod version_ids;

pub use access::bucket_rules;
pub use access_log::{AccessLog, AccessLogError};
pub use acl::{Account, InvalidAccount};
pub use admission::{AdmissionMetrics, HeldBack, LatestRequests, NEIGHBOUR_INTERVAL, PoolMetrics};
pub use busiest::{BucketRates, BucketTraffic};
pub use config::Config;
pub use credentials::{AccessKeys, KeysUnavailable, Secret, UnusableKey};
pub use declared::DeclaredBucket;
pub use destinations::{DestinationError, Destinations};
pub use lifecycle::sweep::{expire, sweep};
pub use meters::{AccountCounts, AccountMeters, RateUnit, Rates, Spending};
pub use notifications::{
    action_to_see_requesters, events_body, gap_body, hide_requesters, hide_versions,
};
pub use object_ownership::{InvalidObjectOwnership, ObjectOwnership};
pub use onefold_authz::s3::{PolicyError, check_key_policy};
pub use onefold_tls::StallGuard;
pub use proxies::TrustedProxies;
pub use server::{Embedded, serve};
pub use temporary::{KeyRefusal, KeyRequest, Proof, SESSION_POLICY_BYTES_MAX, TemporaryKey};
pub use traffic::Traffic;

/// The region that buckets report. Requests may be signed for any.
pub const REGION: &str = "us-east-1";

/// The directive for `tracing_subscriber::EnvFilter` that silences `s3s`, which logs
/// what clients do wrong (a HEAD of an absent object) at level `error`.
pub const TRACING_DIRECTIVE: &str = "s3s=off";
