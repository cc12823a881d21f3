//! One command line of the operator, and what it has said.

use std::fmt::Display;
use std::path::Path;
use std::process::Stdio;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use serde::de::DeserializeOwned;
use tokio::process::Command;

/// The exit code of a Rust program that has panicked.
pub(crate) const PANIC_CODE: i32 = 101;

/// How long the operator waits for a command before pressing Ctrl-C.
pub(crate) const PATIENCE: Duration = Duration::from_mins(5);

/// The variables of the instrumented program that `tests/simulation` builds. Any other program ignores them.
const PASSED_VARIABLES: [&str; 2] = ["ONEFOLD_PLANTED", "LLVM_PROFILE_FILE"];

pub(crate) struct Said {
    pub(crate) line: String,
    /// A command that was killed has none.
    pub(crate) code: Option<i32>,
    pub(crate) output: String,
    pub(crate) errors: String,
}

impl Said {
    pub(crate) fn has_succeeded(&self) -> bool {
        self.code == Some(0)
    }

    /// The output of a command that had to succeed.
    pub(crate) fn success(self) -> anyhow::Result<String> {
        match self.code {
            Some(0) => Ok(self.output),
            Some(_) => bail!("`onefold {}` has failed: {}{}", self.line, self.output, self.errors),
            None => bail!("`onefold {}` does not end: {}", self.line, self.errors),
        }
    }

    pub(crate) fn json<T: DeserializeOwned>(&self) -> anyhow::Result<T> {
        let context = || format!("`onefold {}` says: {}{}", self.line, self.output, self.errors);
        serde_json::from_str(&self.output).with_context(context)
    }
}

/// Tells a step of the run, with its virtual time.
pub(crate) fn note(step: impl Display) {
    static BEGAN: LazyLock<Instant> = LazyLock::new(Instant::now);
    eprintln!("{:9.3} {step}", BEGAN.elapsed().as_secs_f64());
}

/// The program, without anything from the environment that could change what it does.
pub(crate) fn onefold(program: &Path) -> Command {
    let mut command = Command::new(program);
    command.env_clear().env("HOME", std::env::temp_dir()).env("TMPDIR", std::env::temp_dir());
    for name in PASSED_VARIABLES {
        command.envs(std::env::var_os(name).map(|value| (name, value)));
    }
    command.stdin(Stdio::null()).kill_on_drop(true);
    command
}

/// Runs `onefold LINE` with these variables, and kills it after `time_max`. A panic is a violation.
pub(crate) async fn run(
    program: &Path,
    variables: &[(&str, String)],
    line: &str,
    time_max: Duration,
) -> anyhow::Result<Said> {
    // Files keep what a command has said before it was killed.
    let files = ["command.out", "command.err"];
    let mut command = onefold(program);
    command.args(line.split_whitespace()).envs(variables.iter().cloned());
    command.stdout(std::fs::File::create(files[0])?).stderr(std::fs::File::create(files[1])?);
    let mut child = command.spawn()?;
    let mut code = None;
    if let Ok(status) = tokio::time::timeout(time_max, child.wait()).await {
        code = Some(status?.code().unwrap_or(PANIC_CODE));
    } else {
        child.kill().await?;
    }
    let [output, errors] = files.map(std::fs::read_to_string);
    let said = Said { line: line.to_owned(), code, output: output?, errors: errors? };
    ensure!(code != Some(PANIC_CODE), "`onefold {line}` has crashed: {}", said.errors);
    Ok(said)
}

/// Runs a tool of the system, such as `cp`.
pub(crate) async fn tool(line: &str) -> anyhow::Result<()> {
    let status = Command::new("sh").args(["-ec", line]).status().await?;
    ensure!(status.success(), "`{line}` has failed");
    Ok(())
}
