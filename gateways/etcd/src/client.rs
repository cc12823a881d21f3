//! The peer of a connection.

use std::net::SocketAddr;
use std::sync::Arc;

/// Who is at the other end. Each call has it among its extensions.
#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) address: SocketAddr,
    /// Whom its verified certificate names.
    pub(crate) subject: Option<Arc<onefold_tls::Subject>>,
}
