//! Small records of the system keyspace that cannot be read.

use std::str::FromStr;

/// A record that must not pass for absent, and how an operator writes it anew.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the cluster's record {key:?} is damaged; {remedy}")]
pub(crate) struct DamagedRecord {
    pub(crate) key: String,
    remedy: &'static str,
}

impl DamagedRecord {
    pub(crate) fn new(key: &[u8], remedy: &'static str) -> Self {
        Self { key: String::from_utf8_lossy(key).into_owned(), remedy }
    }
}

/// A number that is stored as text.
pub(crate) fn number<T: FromStr>(text: &[u8]) -> Option<T> {
    str::from_utf8(text).ok()?.parse().ok()
}
