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
//! What this crate must never do: fall back to plain text, take a certificate unverified, or show a
//! secret in an error or in `Debug`.
//!
//! Internal to Onefold: this crate has no stable API.

mod acceptor;
mod authority;
mod certificate;
mod connector;
mod ecdsa;
mod error;
mod file;
mod keys;
mod leaf;
mod listener;
mod login;
mod stall;
mod stream;
mod subject;
mod token;
mod verifiers;

pub use acceptor::{Acceptor, Authenticator, Revocation};
pub use authority::{CertificateAuthority, NewKey};
pub use connector::Connector;
pub use error::{TlsError, explain};
pub use file::{read_secret, write_public, write_secret};
pub use keys::{KeyFiles, Keys, Protocol};
pub use listener::Listener;
pub use login::Login;
pub use onefold_authz::{Role, Subject};
pub use stall::StallGuard;
pub use stream::Stream;
pub use subject::subject_of_pem;
pub use token::Token;
pub use verifiers::external_client;
