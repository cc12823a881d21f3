//! Where nodes stand.

use alloc::string::String;
use core::fmt;

use serde::{Deserialize, Serialize};

/// Most characters in the name of a zone or a rack.
pub const LOCATION_NAME_CHARACTERS_MAX: usize = 63;

/// Where a node stands, as the person says who starts it: machines at one place fail together.
///
/// A rack lies within a zone: racks of the same name in two zones are two racks. Nodes that name no
/// zone, or no rack, share one without a name.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Location {
    /// A building, or a cloud's availability zone; empty if it has no name.
    pub zone: String,
    /// What shares a switch and a power supply; empty if it has no name.
    pub rack: String,
}

impl Location {
    /// Whether a zone or rack may be called so: 1 to 63 letters, digits, `-`, `_` and `.`.
    pub fn is_name(text: &str) -> bool {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
        (1..=LOCATION_NAME_CHARACTERS_MAX).contains(&text.len()) && text.chars().all(is_allowed)
    }
}

/// `ZONE/RACK`, `ZONE`, or `/RACK`; nothing when neither has a name.
impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.zone)?;
        if !self.rack.is_empty() {
            write!(f, "/{}", self.rack)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_what_tables_and_labels_can_show() {
        for name in ["a", "eu-west-1a", "R_12.b"] {
            assert!(Location::is_name(name), "{name}");
        }
        for name in ["", "a b", "a/b", "é", "\n", &"x".repeat(64)] {
            assert!(!Location::is_name(name), "{name:?}");
        }
    }
}
