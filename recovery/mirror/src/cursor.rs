//! How far a mirror is, as it stands in a key of the target.

use serde::{Deserialize, Serialize};

use crate::{Error, Result};

/// How far a mirror is. Stored as JSON, so that a person can read it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cursor {
    /// The source's cluster, in hexadecimal.
    pub(crate) source: String,
    /// What is mirrored.
    pub(crate) prefix: String,
    /// The revision of the source that the target is at; none while it is copied.
    pub(crate) revision: Option<i64>,
    /// The term of the source's leader when it was connected last.
    #[serde(default)]
    pub(crate) term: u64,
}

impl Cursor {
    pub(crate) fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("plain data always serializes")
    }

    pub(crate) fn decode(key: &str, value: &[u8]) -> Result<Self> {
        serde_json::from_slice(value).map_err(|error| {
            Error::Refused(format!("the key {key:?} holds no mirror's cursor; choose another with --cursor-key: {error}"))
        })
    }
}
