//! Secrets, and the headers in which a node sends them for a program.

use alloc::format;
use alloc::string::String;
use core::fmt;
use core::str::FromStr;

use serde::{Deserialize, Serialize};

use super::{InvalidOption, Origin, invalid};

/// Text that no node tells a client, and that `Debug` does not show.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SecretText(String);

impl SecretText {
    /// Wraps the text.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// The text.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for SecretText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("…")
    }
}

/// Whether a header, in lower case, belongs to whoever makes the connection.
pub fn is_connection_header(name: &str) -> bool {
    matches!(
        name,
        "connection"
            | "host"
            | "keep-alive"
            | "proxy-connection"
            | "te"
            | "transfer-encoding"
            | "upgrade"
    )
}

/// A header of the calls to one origin, written as `https://api.example.com Authorization`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OriginHeader {
    origin: Origin,
    name: String,
}

serde_as_text!(OriginHeader);

impl OriginHeader {
    /// Whose calls have it.
    pub fn origin(&self) -> &Origin {
        &self.origin
    }

    /// Its name, in lower case.
    pub fn name(&self) -> &str {
        &self.name
    }
}

impl FromStr for OriginHeader {
    type Err = InvalidOption;

    fn from_str(text: &str) -> Result<Self, InvalidOption> {
        let (origin, name) = text.split_once(' ').unwrap_or((text, ""));
        let origin = origin.parse()?;
        let name = name.to_ascii_lowercase();
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        if name.is_empty() || !name.bytes().all(is_plain) {
            return invalid(
                "a header is named with letters, digits and hyphens, such as X-Api-Key",
            );
        }
        if is_connection_header(&name) || name == "content-length" {
            return invalid(format!("the header {name} is the node's own; choose another"));
        }
        Ok(Self { origin, name })
    }
}

impl fmt::Display for OriginHeader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.origin, self.name)
    }
}
