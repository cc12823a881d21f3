//! A heartbeat on its way from a worker to the coordinator.

use onefold_types::tagged::Tagged;
use serde::{Deserialize, Serialize};

use crate::api::{Counters, JobId};
use crate::compat::{Form, counters_of, tally_of};
use crate::job::{AttemptId, AttemptName, AttemptReport, Heartbeat, Report, Tally, WorkerId};

/// A [`Heartbeat`] as it travels.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SentHeartbeat {
    pub(crate) worker: WorkerId,
    pub(crate) slots: u32,
    pub(crate) attempts: Vec<(AttemptName, SentReport)>,
    pub(crate) jobs: Vec<JobId>,
}

impl SentHeartbeat {
    pub(super) fn open(self) -> Heartbeat {
        let mut attempts = Vec::with_capacity(self.attempts.len());
        for (name, sent) in self.attempts {
            attempts.push(AttemptReport { name, report: sent.open() });
        }
        Heartbeat { worker: self.worker, slots: self.slots, attempts, jobs: self.jobs }
    }
}

/// A [`Report`] as it travels.
///
/// In postcard all variants but the last are those of the releases, so heartbeats need no other call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum SentReport {
    Running { permille: u32 },
    SucceededReleased(Counters),
    Failed { reason: String, by_user: bool },
    FetchFailed { map: u32, attempt: AttemptId, reason: String },
    Stopped,
    SucceededTagged(Tagged<Tally>),
}

impl SentReport {
    /// `form` is that in which the worker got the job. It is tagged only if every node that may coordinate reads that.
    pub(crate) fn new(report: Report, form: Form) -> Self {
        match report {
            Report::Running { permille } => Self::Running { permille },
            Report::Succeeded { tally } => match form {
                Form::Released => Self::SucceededReleased(counters_of(*tally)),
                Form::Tagged => Self::SucceededTagged(Tagged::new(&*tally)),
            },
            Report::Failed { reason, by_user } => Self::Failed { reason, by_user },
            Report::FetchFailed { map, attempt, reason } => {
                Self::FetchFailed { map, attempt, reason }
            }
            Report::Stopped => Self::Stopped,
        }
    }

    fn open(self) -> Report {
        match self {
            Self::Running { permille } => Report::Running { permille },
            Self::SucceededReleased(counters) => {
                Report::Succeeded { tally: Box::new(tally_of(counters)) }
            }
            Self::SucceededTagged(tagged) => match tagged.decode() {
                Ok(tally) => Report::Succeeded { tally: Box::new(tally) },
                // A result without its warnings would pass for a clean one.
                Err(error) => Report::Failed { reason: error.to_string(), by_user: false },
            },
            Self::Failed { reason, by_user } => Report::Failed { reason, by_user },
            Self::FetchFailed { map, attempt, reason } => {
                Report::FetchFailed { map, attempt, reason }
            }
            Self::Stopped => Report::Stopped,
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use onefold_types::NodeId;

    use super::*;
    use crate::api::TaskName;

    /// Worker 2 with four slots and job 1, and what comes before the report on attempt 5.1 at its map task 3.
    const BEFORE_REPORT: &[u8] = b"\x02\x09\x04\x01\x01\x00\x03\x05\x01";
    const BEHIND_REPORT: &[u8] = b"\x01\x01";

    const RELEASED_SUCCESS: &[u8] = b"\
        \x01\x01\x04task\x02\x0coutput_bytes\x08\x0fskipped_records\x03";

    const TAGGED_SUCCESS: &[u8] = b"\
        \x05>\xd9\xd9\xf7\x80\xa2hcounters\xa1dtask\xa1loutput_bytes\x08hwarnings\xa1oskipped_re\
        cords\x03";

    const ATTEMPT: AttemptId = AttemptId { epoch: 5, number: 1 };

    fn success() -> Report {
        let mut tally = Tally::default();
        tally.counters.add("task", "output_bytes", 8);
        tally.warnings.skipped_records = 3;
        Report::Succeeded { tally: Box::new(tally) }
    }

    fn written(report: Report, form: Form) -> Vec<u8> {
        let name = AttemptName { job: JobId(1), task: TaskName::map(3), attempt: ATTEMPT };
        let heartbeat = SentHeartbeat {
            worker: WorkerId { node: NodeId(2), incarnation: 9 },
            slots: 4,
            attempts: vec![(name, SentReport::new(report, form))],
            jobs: vec![JobId(1)],
        };
        postcard::to_allocvec(&heartbeat).unwrap()
    }

    fn read(heartbeat: &[u8]) -> Report {
        let sent: SentHeartbeat = postcard::from_bytes(heartbeat).unwrap();
        sent.open().attempts.remove(0).report
    }

    #[test]
    fn every_report_of_a_release_is_read_and_written_as_there() {
        let reason = "x".to_owned();
        let reports: [(Report, &[u8]); 5] = [
            (Report::Running { permille: 7 }, b"\x00\x07"),
            (success(), RELEASED_SUCCESS),
            (Report::Failed { reason: reason.clone(), by_user: true }, b"\x02\x01x\x01"),
            (Report::FetchFailed { map: 6, attempt: ATTEMPT, reason }, b"\x03\x06\x05\x01\x01x"),
            (Report::Stopped, b"\x04"),
        ];
        for (report, bytes) in reports {
            let heartbeat = [BEFORE_REPORT, bytes, BEHIND_REPORT].concat();
            assert_eq!(read(&heartbeat), report);
            assert_eq!(written(report, Form::Released), heartbeat);
        }
    }

    #[test]
    fn a_tagged_success_arrives_or_is_a_failure() {
        assert_eq!(read(&[BEFORE_REPORT, TAGGED_SUCCESS, BEHIND_REPORT].concat()), success());
        let tagged = written(success(), Form::Tagged);
        assert_eq!(tagged[BEFORE_REPORT.len()], TAGGED_SUCCESS[0]);
        assert_eq!(read(&tagged), success());

        let damaged = SentReport::SucceededTagged(Tagged::from_bytes(Bytes::new())).open();
        assert!(matches!(damaged, Report::Failed { by_user: false, .. }), "{damaged:?}");
    }
}
