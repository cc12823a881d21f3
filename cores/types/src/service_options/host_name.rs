//! Names in DNS, and patterns of them.

use alloc::string::String;
use core::fmt;
use core::str::FromStr;

use super::{InvalidOption, invalid};

const NAME_BYTES_MAX: usize = 253;
const LABEL_BYTES_MAX: usize = 63;

/// A name such as `shop.example.com`, in lower case and without a final dot. Never an address.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostName(String);

serde_as_text!(HostName);

impl HostName {
    /// The name.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    fn is_below(&self, domain: &Self) -> bool {
        self.0.strip_suffix(&domain.0).is_some_and(|labels| labels.ends_with('.'))
    }
}

impl FromStr for HostName {
    type Err = InvalidOption;

    fn from_str(text: &str) -> Result<Self, InvalidOption> {
        if !text.is_ascii() {
            return invalid("write an international host name in its ASCII form, with xn--");
        }
        let name = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
        let is_label = |label: &str| {
            (1..=LABEL_BYTES_MAX).contains(&label.len())
                && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
        };
        // Resolvers take these for addresses, as in `127.1` or `0x7f000001`.
        let is_number = |label: &str| {
            label.starts_with("0x") || label.bytes().all(|byte| byte.is_ascii_digit())
        };
        let ends_in_number = name.rsplit('.').next().is_some_and(is_number);
        if name.len() > NAME_BYTES_MAX || ends_in_number || !name.split('.').all(is_label) {
            return invalid(
                "a host name is made of letters, digits, hyphens and dots, such as shop.example.com",
            );
        }
        Ok(Self(name))
    }
}

impl fmt::Display for HostName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Some host names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum HostPattern {
    /// `*`: every name.
    Any,
    /// `*.example.com`: the names below a domain, at any depth, without the domain itself.
    Below(HostName),
    /// One name.
    Exact(HostName),
}

impl HostPattern {
    /// Whether it has every name that the other has.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Any, _) => true,
            (Self::Below(domain), Self::Below(name) | Self::Exact(name)) => {
                self == other || name.is_below(domain)
            }
            _ => self == other,
        }
    }
}

impl FromStr for HostPattern {
    type Err = InvalidOption;

    fn from_str(text: &str) -> Result<Self, InvalidOption> {
        if text == "*" {
            return Ok(Self::Any);
        }
        match text.strip_prefix("*.") {
            Some(domain) => domain.parse().map(Self::Below),
            None => text.parse().map(Self::Exact),
        }
    }
}

impl fmt::Display for HostPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Any => f.write_str("*"),
            Self::Below(domain) => write!(f, "*.{domain}"),
            Self::Exact(name) => name.fmt(f),
        }
    }
}
