//! The one way for a test to skip what it cannot check on this machine. Internal: no stable API.
//!
//! With `ONEFOLD_TEST_STRICT=1`, as in CI, a skip fails the test. Otherwise it is printed past the
//! capture of output, and recorded for the end of the run:
//!
//! 1. `tests/report.rs` is the last test program of the workspace. It prints what was missing, and
//!    writes one ignored doctest for each skipped test.
//! 2. Cargo collects doctests after all test programs have run, and this crate's last. So the last
//!    line of `cargo test --workspace` counts the skipped tests as `ignored`.
//!
//! Internal to Onefold: this crate has no stable API.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Display, Write as _};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::{env, thread};

#[cfg(doctest)]
include!(concat!(env!("OUT_DIR"), "/skipped.rs"));

const STRICT: &str = "ONEFOLD_TEST_STRICT";

/// Notes that the current test, or a part of it, does not run for want of `missing`. Call it on the
/// test's own thread, which has the test's name.
///
/// # Panics
/// In strict mode.
#[track_caller]
pub fn skip(missing: impl Display) {
    let is_strict = env::var_os(STRICT).is_some_and(|value| !value.is_empty() && value != "0");
    assert!(!is_strict, "this test needs {missing}, and {STRICT} forbids skipping; see .ci/tools");
    let package = env::var("CARGO_PKG_NAME").unwrap_or_default();
    let test = format!("{package}::{}", thread::current().name().unwrap_or("unnamed"));
    let missing = missing.to_string().split_whitespace().collect::<Vec<_>>().join(" ");
    // Only the `print!` macros are captured. If the folder is not writable, the report fails on it.
    let _ = io::stderr().write_all(format!("SKIPPED {test}: needs {missing}\n").as_bytes());
    let file = File::options().create(true).append(true).open(record_of_this_run());
    let _ = file.and_then(|mut file| file.write_all(format!("{test}\t{missing}\n").as_bytes()));
}

/// Returns `is_present`, after a [`skip`] if it is false.
#[must_use]
#[track_caller]
pub fn require(is_present: bool, what: impl Display) -> bool {
    if !is_present {
        skip(what);
    }
    is_present
}

/// Finds a program by its absolute path, or by its name on the `PATH`; [skips](skip) without it.
#[must_use]
#[track_caller]
pub fn program(name: &str) -> Option<String> {
    let path = env::var_os("PATH").unwrap_or_default();
    // Joining an absolute path replaces the folder.
    let mut candidates = env::split_paths(&path).map(|folder| folder.join(name));
    let found = candidates.find(|it| it.is_file()).and_then(|it| it.to_str().map(str::to_owned));
    if found.is_none() {
        skip(name);
    }
    found
}

/// Whether Rust's standard library for `target` is installed; [skips](skip) without it.
#[must_use]
#[track_caller]
pub fn rust_target(target: &str) -> bool {
    let mut rustc = std::process::Command::new("rustc");
    let output = rustc.args(["--print", "target-libdir", "--target", target]).output();
    let is_installed = output
        .is_ok_and(|output| Path::new(String::from_utf8_lossy(&output.stdout).trim()).is_dir());
    require(is_installed, format_args!("the Rust target {target}"))
}

/// Ends the record of this run: hands its skips to the doctests, and returns a summary.
///
/// # Errors
/// When the target folder cannot be read or written.
pub fn finish_run() -> io::Result<String> {
    let path = record_of_this_run();
    let record = if path.exists() { fs::read_to_string(&path)? } else { String::new() };
    let skips = Skips::parse(&record);
    fs::write(path.with_file_name("skipped.rs"), skips.doctests())?;
    if path.exists() {
        fs::remove_file(path)?;
    }
    Ok(skips.summary())
}

/// All test programs of a run are children of one cargo.
fn record_of_this_run() -> PathBuf {
    Path::new(env!("OUT_DIR")).join(format!("run-{}", std::os::unix::process::parent_id()))
}

/// For each missing thing, the tests that needed it.
struct Skips<'a>(BTreeMap<&'a str, BTreeSet<&'a str>>);

impl<'a> Skips<'a> {
    fn parse(record: &'a str) -> Self {
        let mut skips = BTreeMap::<_, BTreeSet<_>>::new();
        for (test, missing) in record.lines().filter_map(|line| line.split_once('\t')) {
            skips.entry(missing).or_default().insert(test);
        }
        Self(skips)
    }

    fn tests(&self) -> BTreeSet<&'a str> {
        self.0.values().flatten().copied().collect()
    }

    fn summary(&self) -> String {
        let mut text = format!("tests skipped, wholly or in part: {}\n", self.tests().len());
        for (missing, tests) in &self.0 {
            writeln!(text, "{:4} without {missing}", tests.len()).expect("a string grows");
        }
        text
    }

    fn doctests(&self) -> String {
        let mut source = String::new();
        for test in self.tests() {
            let name = test.replace(|it: char| !it.is_ascii_alphanumeric(), "_");
            // Rustdoc prints a line of its own after the count if it has merged doctests.
            writeln!(source, "/// ```ignore,standalone_crate\n/// ```\nmod skipped_{name} {{}}")
                .expect("a string grows");
        }
        source
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_counts_once_however_much_it_lacks() {
        let skips = Skips::parse("a::one\tcurl\na::one\tcurl\na::one\tgo\nb-c::two\tcurl\n");
        let summary = "tests skipped, wholly or in part: 2\n   2 without curl\n   1 without go\n";
        assert_eq!(skips.summary(), summary);
        assert_eq!(skips.doctests().matches("```ignore").count(), 2);
        assert!(skips.doctests().ends_with("mod skipped_b_c__two {}\n"));
    }

    /// Runs itself in a child process, whose record no report reads.
    #[test]
    fn a_missing_program_is_shown_and_recorded_and_fails_in_strict_mode() {
        const CHILD: &str = "ONEFOLD_TEST_CHILD";
        if env::var_os(CHILD).is_some() {
            assert!(program("sh").is_some() && program("/bin/sh").is_some());
            assert_eq!(program("/no/such/program"), None);
            assert!(fs::read_to_string(record_of_this_run()).unwrap().contains("/no/such"));
            return fs::remove_file(record_of_this_run()).unwrap();
        }
        let run = |strict: &str| {
            let mut child = std::process::Command::new(env::current_exe().unwrap());
            child.arg(thread::current().name().unwrap()).env(CHILD, "1").env(STRICT, strict);
            let output = child.output().unwrap();
            let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            (output.status.success(), text)
        };
        let (passed, text) = run("0");
        assert!(passed && text.contains("strict_mode: needs /no/such/program"), "{text}");
        let (passed, text) = run("1");
        assert!(!passed && text.contains("forbids skipping"), "{text}");
    }
}
