//! Who sent a request, and from where.

use alloc::string::String;
use core::fmt;
use core::net::{IpAddr, Ipv4Addr, SocketAddr};

use crate::{Role, Subject};

/// Who sent a request, and from where. It is made where the client is authenticated, and goes with the request to
/// the authorizer and into the audit log.
#[derive(Clone, Debug)]
pub struct RequestContext {
    /// Whom the client's certificate or session names.
    pub subject: Option<Subject>,
    /// Without a subject: the user of an access key or of an etcd token. Only the audit log looks at it.
    pub user: Option<String>,
    /// Where the request came from.
    pub origin: Origin,
}

impl RequestContext {
    /// The context of the requests on one connection.
    pub fn new(subject: Option<Subject>, address: SocketAddr) -> Self {
        Self { subject, user: None, origin: Origin::Socket(address) }
    }

    /// The role that the client had when it was authenticated.
    pub fn role(&self) -> Option<Role> {
        self.subject.as_ref()?.role
    }
}

/// Where a request came from, as far as that is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// Address and port.
    Socket(SocketAddr),
    /// The address alone.
    Host(IpAddr),
    /// Not known while a certificate is being verified.
    Unknown,
}

impl Origin {
    /// The address, with zeros for what is not known.
    pub fn address(self) -> SocketAddr {
        match self {
            Self::Socket(address) => address,
            Self::Host(host) => (host, 0).into(),
            Self::Unknown => (Ipv4Addr::UNSPECIFIED, 0).into(),
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Socket(address) => address.fmt(f),
            Self::Host(host) => host.fmt(f),
            Self::Unknown => Ok(()),
        }
    }
}
