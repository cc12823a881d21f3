//! What imports and exports have in common when they compare a bucket with its copy.

use serde::Serialize;

/// Most failures, and most warnings, that a report lists.
pub const FINDINGS_MAX: usize = 1000;

/// What is compared of an object that both sides have. Each includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Depth {
    /// What listings show.
    Listing,
    /// Metadata, tags and the like, with a request for each object.
    Metadata,
    /// Every byte, read again on both sides.
    Content,
}

/// Distinct warnings, in the order in which they first came.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Warnings(Vec<String>);

impl Warnings {
    /// Adds one, unless it is known or there are [`FINDINGS_MAX`].
    pub fn add(&mut self, warning: &str) {
        if self.0.len() < FINDINGS_MAX && self.0.iter().all(|known| known != warning) {
            self.0.push(warning.to_owned());
        }
    }

    /// All of them.
    pub fn as_slice(&self) -> &[String] {
        &self.0
    }
}
