//! A client of other S3 stores, for backups, imports and exports.
//!
//! ```text
//! settings, profile   flags, variables and ~/.aws, in the order of AWS's tools
//! credentials         access keys and roles                                       object_store
//! renewal             a role's credentials while its service is down
//! client              addresses, signatures, redirects, retries                   object_store, reqwest
//! listing             objects and versions, page by page
//! ```
//!
//! What this crate must never do: show a secret in an error, leave HTTPS for HTTP, or ask a metadata service that
//! nobody has named.
//!
//! Internal to Onefold: this crate has no stable API.

mod client;
mod container;
mod credentials;
mod error;
mod http;
mod listing;
mod profile;
mod renewal;
mod settings;

pub use client::{Client, Request, next_bytes};
pub use credentials::Role;
pub use error::{Backoff, Error};
pub use hyper::Method;
pub use listing::{Listed, Listing};
pub use object_store::client::HttpResponse as Response;
pub use settings::{S3Flags, Settings, Variables, environment};

#[cfg(test)]
mod tests;
