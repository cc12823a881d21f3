//! Shows what the engines of copies tell while they run: notices, progress, and the steps of a dry run.

use std::io::{self, Write};
use std::sync::Arc;

use onefold_copy::{Gauge, Observer, Report, Step, Unit};
use onefold_files::FilesError;
use onefold_transfer::Failures;
use parking_lot::Mutex;

use crate::output::{Format, Progress, plain};
use crate::terminal::escaped;

/// Writes steps to standard output as they come, and all else to standard error.
#[derive(Default)]
pub struct Terminal {
    format: Format,
    steps: Mutex<Steps>,
    /// What is said when a run that follows has compared both sides.
    after_comparison: Option<fn(&Report) -> String>,
}

#[derive(Default)]
struct Steps {
    has_begun: bool,
    /// Why one could not be written.
    failure: Option<io::Error>,
}

impl Terminal {
    /// One that prints steps in this format.
    pub fn new(format: Format) -> Self {
        Self { format, ..Self::default() }
    }

    /// The same for a run that may follow its source.
    pub fn following(format: Format, after_comparison: fn(&Report) -> String) -> Self {
        Self { after_comparison: Some(after_comparison), ..Self::new(format) }
    }

    /// Ends the table or the array of steps.
    pub fn end_steps(&self) -> io::Result<()> {
        let steps = std::mem::take(&mut *self.steps.lock());
        steps.failure.map_or(Ok(()), Err)?;
        let mut out = io::stdout();
        match (self.format, steps.has_begun) {
            (Format::Json, true) => writeln!(out, "\n]"),
            (Format::Json, false) => writeln!(out, "[]"),
            (Format::Table, true) => Ok(()),
            (Format::Table, false) => writeln!(out, "{}", row("ACTION", "BYTES", "PATH")),
        }
    }

    fn write_step(&self, step: &Step, is_first: bool) -> io::Result<()> {
        let mut out = io::stdout().lock();
        if self.format == Format::Json {
            let opening = if is_first { "[" } else { "," };
            return write!(out, "{opening}\n  {}", escaped(&serde_json::to_string(step)?));
        }
        if is_first {
            writeln!(out, "{}", row("ACTION", "BYTES", "PATH"))?;
        }
        writeln!(
            out,
            "{}",
            row(step.action.name(), &step.bytes.to_string(), &plain(step.path.clone()))
        )
    }
}

/// The columns have fixed widths, since no step is kept.
fn row(action: &str, bytes: &str, path: &str) -> String {
    format!(" {action:<6}  {bytes:<13}  {path}")
}

impl Observer for Terminal {
    fn notice(&self, line: &str) {
        eprintln!("{}", plain(line.to_owned()));
    }

    fn planned(&self, step: &Step) {
        let mut steps = self.steps.lock();
        let is_first = !std::mem::replace(&mut steps.has_begun, true);
        if steps.failure.is_none() {
            steps.failure = self.write_step(step, is_first).err();
        }
    }

    fn compared(&self, report: &Report) {
        if let Some(describe) = self.after_comparison {
            eprintln!("{}", describe(report));
        }
    }

    fn gauge(&self, label: &str, unit: Unit) -> Box<dyn Gauge> {
        Box::new(Progress::new(label, unit, 0))
    }
}

impl Gauge for Progress {
    fn set(&mut self, done: u64, total: u64) {
        Self::set(self, done, total);
    }

    fn rename(&mut self, label: &str) {
        Self::rename(self, label);
    }
}

/// The observer of a command that makes no dry run.
pub fn terminal() -> Arc<dyn Observer> {
    Arc::new(Terminal::default())
}

/// For a command that goes on with its other arguments where one fails.
pub fn failures<E: AsRef<dyn std::error::Error + Send + Sync>>() -> Failures<E> {
    Failures::new(terminal())
}

/// The cluster's error that a cause is, or that a transfer has failed with.
pub fn files_error<'a>(cause: &'a (dyn std::error::Error + 'static)) -> Option<&'a FilesError> {
    cause.downcast_ref().or_else(|| cause.downcast_ref::<onefold_transfer::Error>()?.of_cluster())
}

/// Whether an error is that a pattern has no match.
pub fn is_unmatched(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(onefold_transfer::Error::NothingMatches(_)))
}
