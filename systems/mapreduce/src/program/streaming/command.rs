//! Running a command: feeding it, reading it, and seeing how it ends.

use std::io::{ErrorKind, PipeReader, PipeWriter, Write};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::ExitStatus;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Instant;

use onefold_sandbox::{Job, Session};

use super::environment::environment;
use super::folder::script_without_interpreter;
use super::output::{self, AnyLineEnd, LineSink};
use super::process::{Exit, Process};
use super::reporter;
use super::shared::shared_folder;
use crate::api::FileRange;
use crate::attempt::{Attempt, TaskError};
use crate::shell::{Script, Verdict};

/// One run of a command.
pub(crate) struct Command<'a> {
    attempt: &'a Attempt,
    role: &'static str,
    line: &'a str,
    folder: &'a Path,
    environment: Vec<(String, String)>,
    deadline: Option<Instant>,
}

/// A command's standard input.
pub(crate) struct Input {
    stdin: PipeWriter,
}

impl Input {
    /// Writes all the bytes; false when the command does not read any more.
    pub(crate) fn write(&mut self, bytes: &[u8]) -> Result<bool, TaskError> {
        match self.stdin.write_all(bytes) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(false),
            Err(error) => Err(TaskError::user(format!("its input cannot be written: {error}"))),
        }
    }
}

impl<'a> Command<'a> {
    /// The mapper, for one range of a file.
    pub(crate) fn mapper(
        attempt: &'a Attempt,
        line: &'a str,
        folder: &'a Path,
        range: &FileRange,
    ) -> Self {
        let environment = environment(attempt, folder, Some(range));
        Self { attempt, role: "mapper", line, folder, environment, deadline: None }
    }

    /// The combiner.
    pub(super) fn combiner(attempt: &'a Attempt, line: &'a str, folder: &'a Path) -> Self {
        let environment = environment(attempt, folder, None);
        Self { attempt, role: "combiner", line, folder, environment, deadline: None }
    }

    /// The reducer.
    pub(crate) fn reducer(attempt: &'a Attempt, line: &'a str, folder: &'a Path) -> Self {
        let environment = environment(attempt, folder, None);
        Self { attempt, role: "reducer", line, folder, environment, deadline: None }
    }

    /// The runtime of Python jobs, which lies in the folder.
    pub(crate) fn python(attempt: &'a Attempt, folder: &'a Path) -> Self {
        // Another attempt must find the members of a set in the same order.
        let mut variables = vec![("PYTHONHASHSEED".to_owned(), "0".to_owned())];
        variables.extend(environment(attempt, folder, None));
        Self {
            attempt,
            role: "interpreter",
            line: "python3 .onefold",
            folder,
            environment: variables,
            deadline: None,
        }
    }

    /// The same run, which is killed at this time.
    pub(crate) fn until(self, deadline: Option<Instant>) -> Self {
        Self { deadline, ..self }
    }

    /// Runs the command to its end: `feed` writes its input on a thread of its own, while `sink`
    /// takes its output on this one. What goes wrong on our side kills it.
    pub(crate) fn run(
        self,
        feed: impl FnOnce(&mut Input) -> Result<(), TaskError> + Send,
        sink: &mut dyn LineSink,
    ) -> Result<(), TaskError> {
        self.run_in(&mut None, feed, sink)
    }

    /// The same in the sandbox of an earlier run, if there is one. A run that leaves no trace puts its sandbox there.
    pub(crate) fn run_in(
        self,
        session: &mut Option<Session>,
        feed: impl FnOnce(&mut Input) -> Result<(), TaskError> + Send,
        sink: &mut dyn LineSink,
    ) -> Result<(), TaskError> {
        let attempt = self.attempt;
        let sink: &mut dyn LineSink =
            if attempt.spec.settings.return_ends_line { &mut AnyLineEnd(sink) } else { sink };
        self.exchange(session, feed, |stdout| {
            output::follow(stdout, attempt.limits.record_bytes, sink, || attempt.stop.proceed())
        })
    }

    /// The same for output of any form, which `read` takes to its end.
    pub(crate) fn exchange(
        self,
        session: &mut Option<Session>,
        feed: impl FnOnce(&mut Input) -> Result<(), TaskError> + Send,
        read: impl FnOnce(PipeReader) -> Result<(), TaskError>,
    ) -> Result<(), TaskError> {
        let attempt = self.attempt;
        let script = Script::new(self.line);
        let job = Job {
            line: &script.instrumented(),
            environment: &self.environment,
            folder: self.folder,
            shared: &shared_folder(attempt),
            demands: attempt.spec.settings.demands(),
        };
        let (process, (stdin, stdout, stderr)) = Process::start(attempt, &job, session.take())
            .map_err(|reason| self.explain(TaskError::user(reason)))?;
        let group = process.group();
        let (fed, read, exit, codes) = std::thread::scope(|scope| {
            let (running, ended) = channel::<()>();
            if let Some(deadline) = self.deadline {
                scope.spawn(move || {
                    let left = deadline.saturating_duration_since(Instant::now());
                    if ended.recv_timeout(left) == Err(RecvTimeoutError::Timeout) {
                        attempt.stop.kill_group(group);
                    }
                });
            }
            let reporter = scope.spawn(move || reporter::follow(attempt, stderr));
            let feeder = scope.spawn(move || {
                let fed = feed(&mut Input { stdin });
                if fed.is_err() {
                    attempt.stop.kill_group(group);
                }
                fed
            });
            // What the shell leaves running keeps the pipes open. A sandbox ends that by itself.
            let wait: Box<dyn FnOnce() -> _> = match process {
                Process::Contained(_) => Box::new(|| process.wait(attempt)),
                Process::Plain(_) => {
                    let waiter = scope.spawn(|| process.wait(attempt));
                    Box::new(|| waiter.join().expect("the waiting thread does not panic"))
                }
            };
            let read = read(stdout);
            if read.is_err() {
                attempt.stop.kill_group(group);
            }
            let fed = feeder.join().expect("the feeding thread does not panic");
            let codes = reporter.join().expect("the reporting thread does not panic");
            let exit = wait();
            drop(running);
            (fed, read, exit, codes)
        });
        // Why it was stopped says more than how it ended then.
        attempt.stop.check()?;
        fed.map_err(|error| self.explain(error))?;
        read.map_err(|error| self.explain(error))?;
        let Exit { status, limit_met, reusable } = exit.map_err(|error| {
            TaskError::user(format!("the {} cannot be waited for: {error}", self.role))
        })?;
        let verdict = script.judge(codes, status.code());
        *session = reusable.filter(|_| verdict == Verdict::Succeeded);
        // Even if it ended well: a script may hide that one of its programs was killed.
        if let Some(limit) = limit_met.filter(|it| *it == "memory" || verdict != Verdict::Succeeded)
        {
            return Err(self.explain(TaskError::user(format!("it needs more {limit} than it may have; raise --{limit}, or the nodes' --job-{limit}"))));
        }
        match verdict {
            Verdict::Succeeded => Ok(()),
            _ if attempt.spec.settings.exit_code_fails == Some(false) => {
                attempt.count("ignored_exit_codes", 1);
                Ok(())
            }
            Verdict::IgnoredFailure { command, code } => {
                let note =
                    format!("[`{}` {}; the shell went on]\n", abbreviate(command), exited(code));
                attempt.lock_log().append(note.as_bytes());
                attempt.lock_warnings().ignored_failures += 1;
                Ok(())
            }
            Verdict::Ambiguous { command, code } => {
                let note = format!(
                    "[`{}` ended with exit code {code}: no match, or an error]\n",
                    abbreviate(command)
                );
                attempt.lock_log().append(note.as_bytes());
                attempt.lock_warnings().ambiguous_codes += 1;
                Ok(())
            }
            Verdict::CommandFailed { command, code } => {
                let how =
                    format!("is incomplete, since `{}` {}", abbreviate(command), exited(code));
                Err(self.failure(&how, command))
            }
            Verdict::Failed => Err(self.failure(&ended(status), self.line)),
        }
    }

    /// Says whose output or input an error of the framework is about.
    fn explain(&self, error: TaskError) -> TaskError {
        match error {
            TaskError::RecordTooLong { .. } | TaskError::User { .. } => {
                TaskError::user(format!("the {} `{}`: {error}", self.role, abbreviate(self.line)))
            }
            other => other,
        }
    }

    /// The error of a run that ended in some way because of `culprit`, the line or a part of it.
    fn failure(&self, how: &str, culprit: &str) -> TaskError {
        let last = self.attempt.lock_log().last_lines();
        let log = if last.is_empty() && how.ends_with("exit code 1") {
            "; it wrote nothing to standard error (if 1 is not a failure there, write \
             `{ COMMAND || [ $? = 1 ]; }`)"
                .to_owned()
        } else if last.is_empty() {
            "; it wrote nothing to standard error".to_owned()
        } else {
            format!("; the end of its standard error:\n{last}")
        };
        let script = script_without_interpreter(self.attempt, culprit).unwrap_or_default();
        TaskError::user(format!("the {} `{}` {how}{script}{log}", self.role, abbreviate(self.line)))
    }
}

fn ended(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => exited(code),
        (None, Some(signal)) => format!("was killed by signal {signal}"),
        (None, None) => "ended in an unknown way".to_owned(),
    }
}

fn exited(code: i32) -> String {
    match code {
        127 => "was not found (exit code 127); a command must be installed on every node (see \
                --job-path), or be sent along with --file"
            .to_owned(),
        126 => "cannot be executed (exit code 126); is it executable?".to_owned(),
        _ => format!("failed with exit code {code}"),
    }
}

/// A command as error messages show it.
fn abbreviate(line: &str) -> String {
    const CHARACTERS: usize = 200;
    let mut shown: String = line.chars().take(CHARACTERS).collect();
    if shown.len() < line.len() {
        shown.push('…');
    }
    shown
}
