//! The processes of a command, in a sandbox or without one.

use std::io::{self, PipeReader, PipeWriter};
use std::os::unix::process::CommandExt;
use std::process::{Child, ExitStatus};

use onefold_sandbox::{Job, Session};
use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};

use crate::attempt::Attempt;

/// Standard input, output and error.
type Streams = (PipeWriter, PipeReader, PipeReader);

/// A command that runs. Its attempt's [`Stop`](crate::attempt::Stop) kills it.
pub(super) enum Process {
    Plain(Child),
    Contained(Session),
}

pub(super) struct Exit {
    pub(super) status: ExitStatus,
    pub(super) limit_met: Option<&'static str>,
    /// The sandbox, if it is as good as new.
    pub(super) reusable: Option<Session>,
}

impl Process {
    /// Starts it in the sandbox that is given, or else in a new one where there are any.
    pub(super) fn start(
        attempt: &Attempt,
        job: &Job<'_>,
        session: Option<Session>,
    ) -> Result<(Self, Streams), String> {
        let session = match (session, &attempt.sandbox) {
            (None, Some(sandbox)) => sandbox.session(job)?,
            (session, _) => session,
        };
        let started = match session {
            Some(mut session) => {
                session.start(job).map(|streams| (Self::Contained(session), streams))
            }
            None => Self::start_plain(job.uncontained("there is none here")?.0),
        };
        let started = started.map_err(|error| format!("/bin/sh cannot be started: {error}"))?;
        attempt.stop.watch_group(started.0.group());
        Ok(started)
    }

    fn start_plain(mut command: std::process::Command) -> io::Result<(Self, Streams)> {
        let (input, output, error) = (io::pipe()?, io::pipe()?, io::pipe()?);
        command.stdin(input.0).stdout(output.1).stderr(error.1).process_group(0);
        Ok((Self::Plain(command.spawn()?), (input.1, output.0, error.0)))
    }

    pub(super) fn group(&self) -> Pid {
        let number = match self {
            Self::Plain(child) => child.id(),
            Self::Contained(session) => session.group(),
        };
        Pid::from_raw(number.cast_signed()).expect("a child's process number is not 0")
    }

    /// Waits until the first process has ended, and ends the others.
    pub(super) fn wait(self, attempt: &Attempt) -> io::Result<Exit> {
        let group = self.group();
        let mut session = match self {
            Self::Contained(session) => session,
            Self::Plain(mut child) => {
                let options = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
                while matches!(waitid(WaitId::Pid(group), options), Err(rustix::io::Errno::INTR)) {}
                // Not waited for yet, so that the group's number is still its own.
                attempt.stop.kill_group(group);
                attempt.stop.forget_group(group);
                return Ok(Exit { status: child.wait()?, limit_met: None, reusable: None });
            }
        };
        let ended = session.wait();
        attempt.stop.forget_group(group);
        let (status, is_clean) = match ended {
            Some(ended) => (ended.status, ended.is_clean),
            None => {
                let (status, message) = session.cause_of_death()?;
                attempt.lock_log().append(&message);
                if status.success() {
                    return Err(io::Error::other("its sandbox has not got the command"));
                }
                (status, false)
            }
        };
        let limit_met = session.cgroup.limit_met();
        Ok(Exit {
            status,
            limit_met,
            reusable: (is_clean && limit_met.is_none()).then_some(session),
        })
    }
}
