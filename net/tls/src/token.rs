//! What lets a node or a user in once.

use std::fmt;
use std::str::FromStr;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine};

use crate::TlsError;
use crate::digest::sha256;

const PREFIX: &str = "onefold1_";

/// Where a cluster is, how it is recognised, and a secret that it recognises.
#[derive(Clone, PartialEq, Eq)]
pub struct Token {
    pub(crate) authority: [u8; 32],
    /// Shown only to a server of that authority.
    pub secret: [u8; 16],
    /// Peer addresses of some nodes.
    pub addresses: Vec<String>,
}

impl Token {
    /// What a cluster keeps of a secret: it does not lead back to it.
    pub fn digest(secret: &[u8; 16]) -> String {
        BASE64.encode(sha256(secret))
    }

    /// The text that people copy, secret included.
    pub fn reveal(&self) -> String {
        let mut bytes =
            [&self.authority[..], &self.secret, self.addresses.join(",").as_bytes()].concat();
        bytes.extend(checksum(&bytes));
        format!("{PREFIX}{}", BASE64.encode(bytes))
    }

    fn decode(text: &str) -> Option<Self> {
        // Mail and terminals break long lines.
        let text: String = text.chars().filter(char::is_ascii_graphic).collect();
        let bytes = BASE64.decode(text.strip_prefix(PREFIX)?).ok()?;
        let (bytes, _) =
            bytes.split_last_chunk().filter(|(bytes, sum)| checksum(bytes) == **sum)?;
        let (&authority, rest) = bytes.split_first_chunk()?;
        let (&secret, addresses) = rest.split_first_chunk()?;
        let addresses = str::from_utf8(addresses).ok()?.split(',').map(str::to_owned).collect();
        Some(Self { authority, secret, addresses })
    }
}

/// Tells a slip in copying from a token of another cluster.
fn checksum(bytes: &[u8]) -> [u8; 4] {
    *sha256(bytes).first_chunk().expect("a digest has 32 bytes")
}

impl FromStr for Token {
    type Err = TlsError;

    fn from_str(text: &str) -> Result<Self, TlsError> {
        Self::decode(text).ok_or(TlsError::Token)
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Token").field("addresses", &self.addresses).finish_non_exhaustive()
    }
}
