//! A mutation fuzzer for the parsers of this workspace. Internal: no stable API.
//!
//! A fuzz target is a test whose name begins with `fuzz_` and that runs a [`Target`]. As a test it
//! reaches private parsers, and costs no build of its own. It replays its seeds and its corpus, then
//! mutants of them: a fixed sequence in the ordinary tests, and new ones under `.ci/fuzz`.
//!
//! | variable | effect |
//! | --- | --- |
//! | `ONEFOLD_FUZZ_MILLISECONDS` | how long each target runs, in place of its number of cases |
//! | `ONEFOLD_FUZZ_SEED` | chooses the sequence of mutants |
//!
//! Guidance comes from the parser's answers and not from coverage, which would need an instrumented
//! build: a mutant is mutated further if it is accepted, or refused with a message not seen before.
//!
//! Internal to Onefold: this crate has no stable API.

mod corpus;
mod mutate;
mod watch;

use std::collections::BTreeSet;
use std::fmt::Display;
use std::time::{Duration, Instant};

pub use corpus::corpus;
use mutate::Random;
use watch::Watch;

/// Mutants that are kept for further mutation, beside the seeds and the corpus.
const POOL_MAX: usize = 128;

/// Kinds of refusals that are remembered. Messages that quote their input would never end.
const KINDS_MAX: usize = 4096;

/// Fewer cases than this may all be accepted by chance.
const CASES_FOR_A_REFUSAL: u64 = 50;

/// A parser's inputs, and how to fuzz it.
pub struct Target {
    name: &'static str,
    seeds: Vec<Vec<u8>>,
    cases: u64,
    repair: fn(&mut [u8]),
}

impl Target {
    /// `seeds` are inputs that the parser must accept. The corpus, if there is one, is the folder
    /// `tests/corpus/NAME` of the crate. Its files are hexadecimal, with comments after `#`; one whose
    /// name ends in `-good` must be accepted, and one that ends in `-bad` refused.
    pub fn new(name: &'static str, seeds: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Self {
        let seeds = seeds.into_iter().map(|seed| seed.as_ref().to_vec()).collect();
        Self { name, seeds, cases: 2000, repair: |_| {} }
    }

    /// Sets the number of mutants in the ordinary tests, for a parser that is slow.
    #[must_use]
    pub fn cases(self, cases: u64) -> Self {
        Self { cases, ..self }
    }

    /// Sets a function that corrects the checksums of most mutants, so that they reach what lies behind.
    #[must_use]
    pub fn repair(self, repair: fn(&mut [u8])) -> Self {
        Self { repair, ..self }
    }

    /// Runs `parse`, which accepts or refuses each input, and asserts what else must hold.
    ///
    /// # Panics
    /// When anything on this thread panics, even in a task that survives it; the input is printed in
    /// the corpus's form. Also when no mutant is refused, since such a target looks at nothing.
    pub fn run<T, E: Display>(self, mut parse: impl FnMut(&[u8]) -> Result<T, E>) {
        self.explore(&mut |input| parse(input).map(drop).map_err(|error| error.to_string()));
    }

    fn explore(mut self, parse: &mut dyn FnMut(&[u8]) -> Result<(), String>) {
        let (name, watch) = (self.name, Watch::start(self.name));
        let mut parse = |input: &[u8]| watch.over(input, &mut *parse);
        let mut pool = std::mem::take(&mut self.seeds);
        assert!(!pool.is_empty(), "{name} has no seeds");
        for (at, seed) in pool.iter().enumerate() {
            assert_eq!(parse(seed), Ok(()), "seed {at} of {name}");
        }
        for (file, input) in corpus::inputs(name) {
            let outcome = parse(&input);
            let forbidden = if outcome.is_ok() { "-bad" } else { "-good" };
            assert!(!file.ends_with(forbidden), "{name}/{file}: {outcome:?}");
            pool.push(input);
        }

        let fixed = pool.len();
        let bytes_max = 2 * pool.iter().map(Vec::len).max().unwrap_or_default() + 4096;
        let seed = number("ONEFOLD_FUZZ_SEED").unwrap_or_default();
        let time = number("ONEFOLD_FUZZ_MILLISECONDS").map(Duration::from_millis);
        let (mut random, start) = (Random(seed), Instant::now());
        let (mut cases, mut accepted, mut kinds) = (0, 0, BTreeSet::new());
        while time.map_or(cases < self.cases, |time| start.elapsed() < time) {
            // Half of the mutants begin at a seed or the corpus, so that no format dies out.
            let among = if random.below(2) == 0 { fixed } else { pool.len() };
            let mut input = random.pick(&pool[..among]).clone();
            for _ in 0..1 << random.below(3) {
                let other = &pool[random.below(pool.len())];
                mutate::mutate(&mut input, other, &mut random);
            }
            input.truncate(bytes_max);
            if random.below(8) > 0 {
                (self.repair)(&mut input);
            }
            let outcome = parse(&input);
            cases += 1;
            accepted += u64::from(outcome.is_ok());
            let is_kept = match outcome {
                Ok(()) => true,
                Err(message) => kinds.len() < KINDS_MAX && kinds.insert(kind(&message)),
            };
            if is_kept && pool.len() < fixed + POOL_MAX {
                pool.push(input);
            } else if is_kept {
                pool[fixed + random.below(POOL_MAX)] = input;
            }
        }
        assert!(accepted < cases || cases < CASES_FOR_A_REFUSAL, "{name} refuses nothing");
        println!("{name}: {cases} cases, {accepted} accepted, {} kinds of refusal", kinds.len());
    }
}

/// A message without its numbers, its paths and what it quotes.
fn kind(message: &str) -> String {
    let unquoted = message.split(['"', '`']).step_by(2);
    let words = unquoted.flat_map(str::split_whitespace).filter(|word| !word.contains('/'));
    words.flat_map(str::chars).filter(char::is_ascii_alphabetic).take(100).collect()
}

fn number(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} must be a number, not {text:?}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Panics for a length that only three separate changes to the seed reach.
    fn planted(input: &[u8]) -> Result<u8, &'static str> {
        match input {
            [0, 0xff, length, rest @ ..] => Ok(rest[usize::from(*length)]),
            [0, 0xff, ..] => Err("it is cut off"),
            [0, ..] => Err("it has an unknown flag"),
            [7, ..] => Ok(0),
            _ => Err("it has an unknown version"),
        }
    }

    #[test]
    #[should_panic(expected = "tests/corpus/planted")]
    fn a_planted_bug_is_found_and_its_input_shown() {
        Target::new("planted", [[7, 1, 1, 1, 1]]).cases(20_000).run(planted);
    }

    #[test]
    #[should_panic(expected = "tests/corpus/caught")]
    fn a_panic_that_the_parser_catches_is_a_failure() {
        Target::new("caught", [[0, 0xff, 9]])
            .run(|input| std::panic::catch_unwind(|| planted(input)).unwrap_or(Ok(0)));
    }

    #[test]
    #[should_panic(expected = "refuses nothing")]
    fn a_target_that_accepts_everything_is_a_failure() {
        Target::new("blind", ["seed"]).run(|_| Ok::<_, String>(()));
    }
}
