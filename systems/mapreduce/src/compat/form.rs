//! The choice between the two forms.

/// How a job, its state and what its tasks report are stored and sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// As releases 0.1.0 to 0.3.0 have them, to which the nodes may still go back.
    Released,
    Tagged,
}
