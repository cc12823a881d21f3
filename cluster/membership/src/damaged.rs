//! Small records of the system keyspace that cannot be read.

/// A record that must not pass for absent, and how an operator writes it anew.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the cluster's record {key:?} is damaged; {remedy}")]
pub(crate) struct DamagedRecord {
    pub(crate) key: String,
    remedy: &'static str,
}

impl DamagedRecord {
    pub(crate) fn new(key: &str, remedy: &'static str) -> Self {
        Self { key: key.to_owned(), remedy }
    }
}
