//! Users' rights on the network, which their services have.

use core::fmt;
use core::str::FromStr;

use super::{Destination, HostPattern, InvalidOption, invalid};

/// A right that only administrators have without being given it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum NetworkGrant {
    /// `call:https://*.example.com`: the user's services may have this on their allow-lists, and call it.
    Call(Destination),
    /// `serve:*.example.com`: the user may give services these host names.
    Serve(HostPattern),
}

serde_as_text!(NetworkGrant);

impl NetworkGrant {
    /// Whether it gives all that the other gives.
    pub fn covers(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Call(own), Self::Call(its)) => own.covers(its),
            (Self::Serve(own), Self::Serve(its)) => own.covers(its),
            _ => false,
        }
    }
}

impl FromStr for NetworkGrant {
    type Err = InvalidOption;

    fn from_str(text: &str) -> Result<Self, InvalidOption> {
        match text.split_once(':') {
            Some(("call", destination)) => destination.parse().map(Self::Call),
            Some(("serve", hosts)) => hosts.parse().map(Self::Serve),
            _ => invalid("a grant on the network is call:URL or serve:HOST"),
        }
    }
}

impl fmt::Display for NetworkGrant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Call(destination) => write!(f, "call:{destination}"),
            Self::Serve(hosts) => write!(f, "serve:{hosts}"),
        }
    }
}
