//! Why chunks that lack a replica or a fragment do not have it yet.

use alloc::string::String;

use serde::{Deserialize, Serialize};

/// The under-replicated chunks that wait for the same thing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WaitingChunks {
    /// How many they are.
    pub chunks: u64,
    /// One word for scripts, such as `grace_period`. Later releases may add others.
    pub cause: String,
    /// What they wait for and what to do, to follow the word "they".
    pub reason: String,
}

impl WaitingChunks {
    /// From its fields.
    #[doc(hidden)]
    pub fn new(chunks: u64, cause: String, reason: String) -> Self {
        Self { chunks, cause, reason }
    }
}
