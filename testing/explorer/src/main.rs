//! Explores many seeds, or replays one.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::{Context, bail};
use clap::Parser;
use onefold_explorer::{Choices, explore};
use onefold_hypervisor::{host, is_guest};

/// An operator whose advice does not help repeats it until the time is up.
const STEPS_SHOWN_MAX: usize = 40;

/// Runs whole clusters under faults and operators' actions, on a virtual clock, network and disk.
#[derive(Parser)]
struct Arguments {
    /// The `onefold` program
    #[arg(long)]
    program: PathBuf,
    /// Replay this seed, and print each step. `ONEFOLD_TRACE` names a file for its trace, and keeps its files
    #[arg(long)]
    seed: Option<u64>,
    /// The first seed [default: from the clock]
    #[arg(long, conflicts_with = "seed")]
    from: Option<u64>,
    /// Begin no further seed after so many real seconds
    #[arg(long, default_value_t = 600, conflicts_with = "seed")]
    seconds: u64,
    /// Run each seed twice, and fail if the traces differ
    #[arg(long, conflicts_with = "seed")]
    twice: bool,
    #[command(flatten)]
    choices: Choices,
}

fn main() -> anyhow::Result<ExitCode> {
    let mut arguments = Arguments::parse();
    arguments.program = arguments.program.canonicalize().context("--program")?;
    if let Some(older) = &mut arguments.choices.setup.older_program {
        *older = older.canonicalize().context("--older-program")?;
    }
    let has_passed = match arguments.seed {
        Some(seed) if is_guest() => {
            explore(&arguments.program, seed, &arguments.choices)?;
            true
        }
        Some(seed) => host("explorer", seed, command_of_seed(&arguments, seed)?)?,
        None => explore_many(&arguments)?,
    };
    Ok(if has_passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn command_of_seed(arguments: &Arguments, seed: u64) -> anyhow::Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.arg("--program").arg(&arguments.program).arg(format!("--seed={seed}"));
    command.args(arguments.choices.to_flags());
    Ok(command)
}

fn explore_many(arguments: &Arguments) -> anyhow::Result<bool> {
    let until = Instant::now() + Duration::from_secs(arguments.seconds);
    let first_seed = arguments.from.unwrap_or(UNIX_EPOCH.elapsed()?.as_micros() as u64);
    let mut episodes = BTreeMap::<String, u64>::new();
    let mut failures = 0;
    for seed in (first_seed..).take_while(|_| Instant::now() < until) {
        let mut command = command_of_seed(arguments, seed)?;
        let output = command.output()?;
        let said = String::from_utf8_lossy(&output.stderr);
        for (_, episode) in said.lines().filter_map(|line| line.split_once(" == ")) {
            *episodes.entry(episode.to_owned()).or_default() += 1;
        }
        if output.status.success() {
            println!("seed {seed}: {}", said.lines().last().unwrap_or_default());
        } else {
            failures += 1;
            println!("seed {seed}: VIOLATED\n{}To replay it: {command:?}", summary_of(&said));
        }
        if arguments.twice && command.output()?.stderr != output.stderr {
            bail!("seed {seed} has given two traces: {command:?}");
        }
    }
    println!("{failures} seeds failed; episodes: {episodes:?}");
    Ok(failures == 0)
}

/// The first steps of the last episode, and how the run has ended.
fn summary_of(said: &str) -> String {
    let (steps, ending) = said.split_at(said.rfind("Error:").unwrap_or(0));
    let steps = Vec::from_iter(steps.split_inclusive('\n'));
    let title = steps.iter().rposition(|step| step.contains(" == ")).unwrap_or(0);
    steps[title..].iter().take(STEPS_SHOWN_MAX).copied().chain([ending]).collect()
}
