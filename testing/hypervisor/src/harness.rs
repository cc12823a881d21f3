//! Runs one test of the current test program as a guest.
//!
//! The program runs three times for that. The first process runs all tests side by side, the second is this test's
//! hypervisor, and the third is its guest.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::UNIX_EPOCH;
use std::{env, io};

use crate::order::is_guest;
use crate::simulation::{Simulation, SimulationError};

/// Chooses the seed of simulated tests. The value `clock` gives another one in each run. Guests find their seed in it.
pub const SEED_VARIABLE: &str = "ONEFOLD_SEED";

/// Names a file for the trace. The folder of the run is then kept.
const TRACE_VARIABLE: &str = "ONEFOLD_TRACE";

/// Marks the second process.
const HOST_VARIABLE: &str = "HYPERVISOR_HOST";

/// Guests get only these variables and those that begin with `ONEFOLD_TEST_`. Others, such as a test runner's, would
/// change the trace.
const PASSED_VARIABLES: [&str; 5] =
    ["HOME", "LLVM_PROFILE_FILE", "ONEFOLD_PLANTED", "PATH", SEED_VARIABLE];

/// Tests are deterministic unless somebody asks for another seed.
const SEED_DEFAULT: u64 = 1;

/// The second process ends with this code where the hypervisor cannot run.
const UNSUPPORTED_CODE: i32 = 77;

/// The prologue of a [`simulated`](crate::simulated) test. It returns `false` if the caller is to run the test's body:
/// in the guest, and on the real clock where the hypervisor cannot run.
///
/// # Panics
/// When the test fails in the guest.
#[doc(hidden)]
pub fn has_run_as_guest(module: &str, function: &str) -> bool {
    let path = format!("{module}::{function}");
    let (_, test) = path.split_once("::").expect("a path begins with its crate");
    if is_guest() {
        return false;
    }
    if env::var_os(HOST_VARIABLE).is_some() {
        host_test(test);
    }
    run_test(test, chosen_seed()).is_some()
}

fn chosen_seed() -> u64 {
    match env::var(SEED_VARIABLE).as_deref() {
        Err(_) => SEED_DEFAULT,
        Ok("clock") => UNIX_EPOCH.elapsed().expect("it is after 1970").as_micros() as u64,
        Ok(seed) => seed.parse().expect("a seed is a number, or `clock`"),
    }
}

/// Runs a [`simulated`](crate::simulated) test of this program with a seed, and returns the line that sums up its
/// trace. Where the hypervisor cannot run, it notes a skip and returns `None`.
///
/// # Panics
/// When that test fails. The message has the command that replays it.
pub fn run_test(test: &str, seed: u64) -> Option<String> {
    let mut command = this_test(test);
    command.env(HOST_VARIABLE, "1").env(SEED_VARIABLE, seed.to_string());
    let output = command.output().expect("the test program starts");
    let report = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    if output.status.code() == Some(UNSUPPORTED_CODE) {
        onefold_untested::skip(report);
        return None;
    }
    let mut variables = passed_variables();
    variables.insert(SEED_VARIABLE.to_owned(), seed.to_string());
    let variables: String =
        variables.iter().map(|(name, value)| format!("{name}={value:?} ")).collect();
    let replay = format!("{variables}cargo test --workspace -- --include-ignored --exact {test}");
    assert!(output.status.success(), "{report}\n\nTo replay it: {replay}");
    // The harness would also end well if it knew no such test.
    assert!(report.contains("trace"), "{test} is not a simulated test");
    for skipped in report.lines().filter(|line| line.starts_with("SKIPPED")) {
        onefold_untested::skip(skipped.split_once("needs ").map_or(skipped, |(_, needed)| needed));
    }
    println!("{report}");
    report.lines().last().map(str::to_owned)
}

fn passed_variables() -> BTreeMap<String, String> {
    let is_passed =
        |name: &str| PASSED_VARIABLES.contains(&name) || name.starts_with("ONEFOLD_TEST_");
    let texts = env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    texts.filter(|(name, _)| is_passed(name)).collect()
}

fn this_test(test: &str) -> Command {
    let mut command = Command::new(env::current_exe().expect("the program knows its path"));
    command.args(["--exact", test, "--include-ignored", "--nocapture"]).stdin(Stdio::null());
    command
}

/// The whole life of the second process.
fn host_test(test: &str) -> ! {
    let code = match host(test, chosen_seed(), this_test(test)) {
        Ok(has_passed) => i32::from(!has_passed),
        Err(error) => {
            eprintln!("{error}");
            if matches!(error, SimulationError::Unsupported(_)) { UNSUPPORTED_CODE } else { 1 }
        }
    };
    std::process::exit(code)
}

/// Runs a guest in a folder that follows from `name` and the seed, and says whether it has ended with success.
/// It then prints what the guest wrote to standard error, and a last line that sums up the trace.
///
/// # Errors
/// As [`Simulation::run`], whose conditions hold here too.
pub fn host(name: &str, seed: u64, mut guest: Command) -> Result<bool, SimulationError> {
    let hash = xxhash_rust::xxh3::xxh3_64_with_seed(name.as_bytes(), seed);
    let folder = env::temp_dir().join(format!("onefold-{hash:016x}"));
    let _claim = claim_empty(&folder)?;
    let output_path = folder.join("output");
    let output = File::create(&output_path)?;
    guest.env_clear().envs(passed_variables());
    guest.stdin(Stdio::null()).stdout(Stdio::null()).stderr(output);
    let mut simulation = Simulation::new(seed, folder.clone());
    simulation.trace_file = env::var_os(TRACE_VARIABLE).map(Into::into);

    let outcome = simulation.run(guest);
    eprint!("{}", String::from_utf8_lossy(&fs::read(output_path)?));
    if simulation.trace_file.is_some() {
        eprintln!("The guests' files are in {}.", folder.display());
    } else {
        fs::remove_dir_all(&folder)?;
    }
    let outcome = outcome?;
    eprintln!("{outcome}");
    Ok(outcome.status.success())
}

/// Makes an empty folder, after any other run in it has ended. The returned lock keeps further runs out.
fn claim_empty(folder: &Path) -> io::Result<File> {
    loop {
        fs::create_dir_all(folder)?;
        let lock = File::open(folder)?;
        lock.lock()?;
        // The run before has removed its folder if it ended well, and else left files in it.
        let is_removed = std::os::unix::fs::MetadataExt::nlink(&lock.metadata()?) == 0;
        if is_removed {
            continue;
        }
        if fs::read_dir(folder)?.next().is_none() {
            return Ok(lock);
        }
        fs::remove_dir_all(folder)?;
    }
}
