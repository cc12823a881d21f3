//! What can be known of a user's shell command without running it: its structure ([`syntax`]), and the little that
//! the names of its programs tell ([`programs`]).

pub(crate) mod programs;
pub(crate) mod syntax;
