//! How much text the demo has time for. An unoptimised build on a slow core counts far less in a minute than a
//! release on a fast one, so the demo measures.

use std::fs::File;
use std::io::Read;
use std::time::{Duration, Instant};

use onefold_torture::word_count::Counts;
use onefold_transfer::Pair;

use super::count::add_words;

/// How long the measurement takes.
const SAMPLE_TIME: Duration = Duration::from_millis(300);
/// What it reads of one file, so that a large one does not prolong it.
const SAMPLE_FILE_BYTES_MAX: u64 = 256 << 10;

/// How long the plain count of the whole input may take. The job, with its failover, takes about four times that.
const COUNT_TIME: Duration = Duration::from_secs(5);
/// With less, there would be nothing to see on any machine.
const INPUT_BYTES_MIN: u64 = 2 << 20;

/// A job over what plain code counts in this time may be over before anybody has looked at its progress.
const BRIEF_TIME: Duration = Duration::from_secs(1);

/// How fast this program counts words in plain code, on this machine as busy as it is.
#[derive(Clone, Copy)]
pub(crate) struct Pace {
    bytes_per_second: f64,
}

impl Pace {
    /// Counts the words at the start of some of the files. Blocks.
    pub(crate) fn measure(pairs: &[Pair]) -> Self {
        let began = Instant::now();
        let mut counts = Counts::new();
        let mut counted_bytes = 0;
        for pair in pairs {
            // Storing says what is wrong with a file.
            let Ok(sample) = read_sample(pair) else { continue };
            add_words(&mut counts, &sample);
            counted_bytes += sample.len();
            if began.elapsed() >= SAMPLE_TIME {
                break;
            }
        }
        let took = began.elapsed().max(Duration::from_millis(1));
        Self { bytes_per_second: counted_bytes as f64 / took.as_secs_f64() }
    }

    /// The most input with which the demo ends in about a minute.
    pub(crate) fn input_bytes_max(self) -> u64 {
        self.bytes_in(COUNT_TIME).max(INPUT_BYTES_MIN)
    }

    /// Whether a job over so much input is too short to wait for its middle.
    pub(crate) fn is_brief(self, input_bytes: u64) -> bool {
        input_bytes <= self.bytes_in(BRIEF_TIME)
    }

    fn bytes_in(self, time: Duration) -> u64 {
        (self.bytes_per_second * time.as_secs_f64()) as u64
    }
}

fn read_sample(pair: &Pair) -> std::io::Result<Vec<u8>> {
    let mut sample = Vec::new();
    File::open(&pair.local)?.take(SAMPLE_FILE_BYTES_MAX).read_to_end(&mut sample)?;
    Ok(sample)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn pace(bytes_per_second: u64) -> Pace {
        Pace { bytes_per_second: bytes_per_second as f64 }
    }

    #[test]
    fn a_slower_machine_gets_less_input_but_never_none() {
        assert_eq!(pace(40 * MIB).input_bytes_max(), 200 * MIB);
        assert_eq!(pace(4 * MIB).input_bytes_max(), 20 * MIB);
        assert_eq!(pace(0).input_bytes_max(), INPUT_BYTES_MIN);
    }

    #[test]
    fn the_same_job_is_brief_only_on_a_fast_machine() {
        assert!(pace(40 * MIB).is_brief(20 * MIB));
        assert!(!pace(4 * MIB).is_brief(20 * MIB));
        assert!(pace(0).is_brief(0));
    }
}
