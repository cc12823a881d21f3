//! Fuzz targets for the parsers of this workspace.
//!
//! A fuzz target is a test whose name begins with `fuzz_` and that runs a [`Target`]. As a test it
//! reaches private parsers, and costs no build of its own. It replays its seeds and its corpus, then
//! mutants of them:
//!
//! | where | mutants | a mutant is mutated further if it |
//! | --- | --- | --- |
//! | the ordinary tests | a fixed sequence | is accepted, or refused with a message not seen before |
//! | `.ci/fuzz` | libFuzzer's | reaches new code |
//!
//! Internal to Onefold: this crate has no stable API.

mod corpus;
mod libfuzzer;
mod mutate;
mod watch;

use std::collections::BTreeSet;
use std::fmt::Display;

pub use corpus::corpus;
use libfuzzer::Search;
use mutate::Random;
use watch::Watch;

/// Mutants that are kept for further mutation, beside the seeds and the corpus.
const POOL_MAX: usize = 128;

/// Kinds of refusals that are remembered. Messages that quote their input would never end.
const KINDS_MAX: usize = 4096;

/// Fewer cases than this may all be accepted by chance.
const CASES_FOR_A_REFUSAL: u64 = 50;

/// Accepts an input, or says why not.
type Parse<'a> = dyn FnMut(&[u8]) -> Result<(), String> + 'a;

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
    /// Under libFuzzer this ends the process, so a test runs one target.
    ///
    /// # Panics
    /// When anything on this thread panics, even in a task that survives it; the input is printed in
    /// the corpus's form. Also when no mutant is refused, since such a target looks at nothing.
    pub fn run<T, E: Display>(self, mut parse: impl FnMut(&[u8]) -> Result<T, E>) {
        self.explore(&mut |input| parse(input).map(drop).map_err(|error| error.to_string()));
    }

    fn explore(self, parse: &mut Parse<'_>) {
        let watch = Watch::start(self.name);
        let mut parse = |input: &[u8]| watch.over(input, &mut *parse);
        let known = self.replay(&mut parse);
        let bytes_max = 2 * known.iter().map(Vec::len).max().unwrap_or_default() + 4096;
        if let Some(search) = Search::requested() {
            search.run(&known, bytes_max, &mut |input| {
                // A refusal is as good as an acceptance: only coverage guides libFuzzer.
                let _ = parse(&self.mostly_repaired(input));
            });
        }
        self.try_fixed_mutants(known, bytes_max, &mut parse);
    }

    /// Checks the seeds and the corpus, and returns them.
    fn replay(&self, parse: &mut Parse<'_>) -> Vec<Vec<u8>> {
        let name = self.name;
        let mut known = self.seeds.clone();
        assert!(!known.is_empty(), "{name} has no seeds");
        for (at, seed) in known.iter().enumerate() {
            assert_eq!(parse(seed), Ok(()), "seed {at} of {name}");
        }
        for (file, input) in corpus::inputs(name) {
            let outcome = parse(&input);
            let forbidden = if outcome.is_ok() { "-bad" } else { "-good" };
            assert!(!file.ends_with(forbidden), "{name}/{file}: {outcome:?}");
            known.push(input);
        }
        known
    }

    /// Repairs seven inputs of eight. Their bytes decide which, since libFuzzer expects an input to do the same again.
    fn mostly_repaired(&self, input: &[u8]) -> Vec<u8> {
        let mut input = input.to_vec();
        let sum: usize = input.iter().copied().map(usize::from).sum();
        if !sum.is_multiple_of(8) {
            (self.repair)(&mut input);
        }
        input
    }

    fn try_fixed_mutants(&self, mut pool: Vec<Vec<u8>>, bytes_max: usize, parse: &mut Parse<'_>) {
        let fixed = pool.len();
        let mut random = Random(0);
        let mut accepted = 0;
        let mut kinds = BTreeSet::new();
        for _ in 0..self.cases {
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
        let Self { name, cases, .. } = *self;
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

    /// The answers tell nothing of the way to this bug, so the fixed mutants miss it. `.ci/fuzz` must find it.
    #[test]
    fn fuzz_a_bug_that_only_coverage_finds() {
        Target::new("hidden", ["a harmless seed"]).run(|input| {
            if input.len() < 6 {
                return Err("it is cut off");
            }
            // One branch for each byte, which the compiler must not merge.
            let has = |at: usize, byte: u8| std::hint::black_box(input[at]) == byte;
            if has(0, b'h') && has(1, b'i') && has(2, b'd') {
                assert!(!(has(3, b'd') && has(4, b'e') && has(5, b'n')), "the planted bug");
            }
            Ok(())
        });
    }

    #[test]
    #[should_panic(expected = "refuses nothing")]
    fn a_target_that_accepts_everything_is_a_failure() {
        Target::new("blind", ["seed"]).run(|_| Ok::<_, String>(()));
    }
}
