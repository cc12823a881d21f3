//! When checks that read a whole state are due.

/// Steps between two checks, as a divisor of the steps so far.
const SPACING_DIVISOR: u64 = 16;

/// Checks after each of the first steps, and ever more rarely as the state grows, so that all checks
/// of a run cost a constant multiple of the last one. A count that has drifted stays wrong, so a later
/// check still finds it.
#[derive(Debug, Default)]
pub(crate) struct Sampling {
    next: u64,
}

impl Sampling {
    /// Whether the state after so many steps is to be checked.
    pub(crate) fn is_due(&mut self, steps: u64) -> bool {
        let is_due = steps >= self.next;
        if is_due {
            self.next = steps + 1 + steps / SPACING_DIVISOR;
        }
        is_due
    }
}
