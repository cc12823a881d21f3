//! The answer to a request, with its reason.

use alloc::string::String;
use core::fmt;

use crate::{Denial, Role, Source};

/// The answer, with its reason.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub enum Decision<'a> {
    /// The request may go on.
    Allow(Basis<'a>),
    /// The request is refused.
    Deny {
        /// What the client is told.
        reason: String,
        /// Which of the user's rules forbids it; none if it is only that no rule allows it.
        source: Option<&'a Source>,
    },
}

/// What allows a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Basis<'a> {
    /// The user's role.
    Role(Role),
    /// Something that the user holds.
    Held(&'a Source),
    /// Another rule, by its description.
    Rule(&'static str),
}

impl fmt::Display for Basis<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Role(role) => Source::Role(*role).fmt(f),
            Self::Held(source) => source.fmt(f),
            Self::Rule(rule) => f.write_str(rule),
        }
    }
}

impl Decision<'_> {
    /// Whether the request may go on.
    pub fn is_allowed(&self) -> bool {
        matches!(self, Self::Allow(_))
    }

    /// The decision without the reason for an allowance.
    ///
    /// # Errors
    /// The denial.
    pub fn into_result(self) -> Result<(), Denial> {
        match self {
            Self::Allow(_) => Ok(()),
            Self::Deny { reason, .. } => Err(Denial::Denied(reason)),
        }
    }
}
