//! Who may call what on an encrypted port.

use std::net::SocketAddr;

use onefold_tls::{Role, Stream, Subject};

use crate::{MethodId, RemoteError};

/// Whoever is at the other end of an encrypted connection, and is no node.
#[derive(Clone, Debug)]
pub struct Visitor {
    /// None for a stranger, who showed no certificate.
    pub subject: Option<Subject>,
    /// Where the connection came from.
    pub address: SocketAddr,
}

impl Visitor {
    /// Nothing for a node, and on a plain connection, where everybody is believed.
    pub(crate) fn at(stream: &Stream, address: SocketAddr) -> Option<Self> {
        let visitor = Self { subject: stream.subject().cloned(), address };
        (stream.is_encrypted() && visitor.role() != Some(Role::Node)).then_some(visitor)
    }

    /// Whether it gets the memory for large requests.
    pub(crate) fn moves_data(&self) -> bool {
        self.role() == Some(Role::Admin)
    }

    /// The role that the certificate gives.
    pub fn role(&self) -> Option<Role> {
        self.subject.as_ref()?.role
    }
}

/// Is told how a call ended: with this error, or well. Dropped untold when the call was given up.
pub type Witness = Box<dyn FnOnce(Option<&RemoteError>) + Send>;

/// Decides about each call of a [`Visitor`] before its handler runs.
pub trait Guard: Send + Sync {
    /// Lets a call of the method through; `request` is as it came, in postcard.
    ///
    /// # Errors
    /// What the visitor is answered instead.
    fn admit(
        &self,
        visitor: &Visitor,
        method: MethodId,
        name: &'static str,
        request: &[u8],
    ) -> Result<Option<Witness>, RemoteError>;
}
