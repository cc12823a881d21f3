//! Holds writers back a little while merging falls behind.
//!
//! Buffers are flushed as tables of the uppermost level, where each read has to look through
//! all of them, and none is flushed for as long as there are 30: a merge of many gigabytes below
//! can take many seconds. Writers that pause before that let it come to an even pace instead.

use std::time::Duration;

/// So many tables of the uppermost level are the ordinary course of merging.
const TABLES_FREE: usize = 14;

/// With so many, flushes wait.
pub(super) const RUNS_MAX: usize = 30;

/// The pause for a mebibyte when there is one table more; it grows with their square.
const PAUSE_MICROS: u64 = 1_000;

/// No pause is longer.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// How long the writer of so many bytes pauses while the uppermost level has so many tables. Two more
/// than ordinary leave 250 MiB a second, ten more 10.
pub(super) fn pause(tables: usize, bytes: usize) -> Duration {
    let surplus = tables.saturating_sub(TABLES_FREE) as u64;
    let micros = (surplus * surplus * PAUSE_MICROS).saturating_mul(bytes as u64) >> 20;
    Duration::from_micros(micros).min(PAUSE_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn pauses_grow_with_what_waits_to_be_merged() {
        assert_eq!(pause(TABLES_FREE, 64 * MIB), Duration::ZERO);
        assert_eq!(pause(TABLES_FREE + 2, MIB), Duration::from_millis(4));
        assert_eq!(pause(TABLES_FREE + 10, MIB), Duration::from_millis(100));
        assert_eq!(
            pause(TABLES_FREE + 10, 100),
            Duration::from_micros(9),
            "small writes hardly wait"
        );
        assert_eq!(pause(usize::MAX >> 40, usize::MAX), PAUSE_MAX);
    }
}
