//! Certificates, and connections that are encrypted with them.
//!
//! ```text
//!   the CA ────┐             ┌─ Acceptor ── Listener ─┐
//!   KeyFiles ──┼──▶ Keys ────┤                        ├──▶ Stream, with the Subject at its other end
//!   Login ─────┘    Token ───┴─ Connector ────────────┘
//! ```
//!
//! Every port of a node is a [`Listener`], encrypted or not. Keys can be replaced while it serves; open
//! connections go on. What this protects is in `docs/security.md`.
//!
//! Without the feature `node` only what clients need is here. Nothing makes or writes certificates or opens a port.
//! Without `all-ecdsa`, which that includes, signatures with P-521, or with ECDSA over SHA-512, are refused.
//!
//! What this crate must never do: fall back to plain text, take a certificate unverified, or show a
//! secret in an error or in `Debug`.
//!
//! Internal to Onefold: this crate has no stable API.

// Clients need only a part of what nodes share with them.
#![cfg_attr(not(feature = "node"), allow(dead_code))]

mod acceptor;
#[cfg(feature = "node")]
mod authority;
mod certificate;
mod connector;
mod digest;
#[cfg(feature = "all-ecdsa")]
mod ecdsa;
mod error;
mod file;
mod keys;
mod leaf;
#[cfg(feature = "node")]
mod listener;
mod login;
#[cfg(feature = "node")]
mod stall;
mod stream;
mod subject;
mod token;
mod verifiers;
#[cfg(feature = "node")]
mod write;

pub use acceptor::{Acceptor, Authenticator, Revocation};
#[cfg(feature = "node")]
pub use authority::{CertificateAuthority, NewKey};
pub use connector::Connector;
pub use error::{TlsError, explain, root_cause};
pub use file::read_secret;
pub use keys::{KeyFiles, Keys, Protocol};
#[cfg(feature = "node")]
pub use listener::Listener;
pub use login::Login;
pub use onefold_authz::{Role, Subject};
#[cfg(feature = "node")]
pub use stall::StallGuard;
pub use stream::Stream;
pub use subject::subject_of_pem;
pub use token::Token;
pub use verifiers::external_client;
#[cfg(feature = "node")]
pub use write::{write_public, write_secret};
