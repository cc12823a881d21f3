//! The progress of one bucket's events to one webhook.
//!
//! One request is under way at a time, and the cursor passes an event only when the receiver has acknowledged it or
//! is owed a gap. Cursor and gap are stored together, so a successor repeats events and omits none.

#[cfg(test)]
mod tests;

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use onefold_files_api::journal::{ChangeCause, ChangeCursor, ChangePage, FileChange, Gap};
use onefold_types::Timestamp;
use onefold_types::retry::RetryPolicy;
use onefold_types::tagged::Record;
use serde::{Deserialize, Serialize};

use crate::events::Event;
use crate::rules::Rules;

/// The pauses between two requests to a receiver that fails.
const RETRIES: RetryPolicy =
    RetryPolicy::doubling(Duration::from_millis(100), Duration::from_secs(15));

/// Why events are missing. Gaps that follow each other are announced as one, with the greatest cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum GapCause {
    /// A large folder is gone, and its files could not be named. The event of the folder announces that.
    Folder,
    /// An administrator gave them up.
    Skipped,
    /// The bucket came from a backup or another site, or its group was recovered by force.
    Restored,
    /// The journal dropped changes before they were read.
    Overflow,
}

impl GapCause {
    /// As records and the status have it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Folder => "folder",
            Self::Skipped => "skipped",
            Self::Restored => "restored",
            Self::Overflow => "overflow",
        }
    }
}

impl From<Gap> for GapCause {
    fn from(gap: Gap) -> Self {
        if matches!(gap, Gap::Trimmed(_)) { Self::Overflow } else { Self::Restored }
    }
}

/// The gaps of a delivery: the note that is stored with its cursor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Gaps {
    /// The one that the receiver has yet to be told of.
    pub owed: Option<GapCause>,
    /// The last one before that, and when it was announced.
    pub last: Option<(GapCause, Timestamp)>,
    /// A gap whose announcement an administrator has skipped. It holds up no event. The receiver may only have been
    /// down, so the announcement is offered again from time to time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deferred: Option<GapCause>,
}

impl Record for Gaps {
    const NAME: &'static str = "the state of a delivery";
}

/// All that a successor needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// Every change before it is dealt with.
    pub cursor: ChangeCursor,
    /// What the receiver has missed.
    pub gaps: Gaps,
}

/// What the driver is to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Read the journal from here, and call [`Delivery::receive`].
    Read(ChangeCursor),
    /// Tell the receiver of a gap, and call [`Delivery::acknowledge`] or [`Delivery::fail`].
    Announce(GapCause),
    /// The same for events; at least one.
    Send(Vec<Event>),
}

/// Holds at most one page of the journal.
#[derive(Debug)]
pub struct Delivery {
    progress: Checkpoint,
    /// The changes from the cursor to `page_end`.
    changes: VecDeque<FileChange>,
    page_end: ChangeCursor,
    is_at_journal_end: bool,
    /// Of the present request.
    failures: u32,
}

impl Delivery {
    /// Goes on from what was stored.
    pub fn resume(progress: Checkpoint) -> Self {
        let page_end = progress.cursor.clone();
        Self { progress, changes: VecDeque::new(), page_end, is_at_journal_end: false, failures: 0 }
    }

    /// May be stored at any time.
    pub fn checkpoint(&self) -> &Checkpoint {
        &self.progress
    }

    /// Passes the changes that no rule wants, and says what is next. `is_open` is whether the cluster takes writes.
    pub fn next(&mut self, rules: &Rules, batch_max: usize, is_open: bool) -> Step {
        assert!(batch_max > 0, "a request has a record");
        self.pass_unwanted(rules);
        if let Some(cause) = self.progress.gaps.owed {
            // A standby stays silent, and a restore makes one gap, not one for each page.
            let is_complete = cause != GapCause::Restored || self.is_at_journal_end;
            if !self.changes.is_empty() || is_open && is_complete {
                return Step::Announce(cause);
            }
        }
        if self.changes.is_empty() {
            self.failures = 0;
            return Step::Read(self.page_end.clone());
        }
        let own = self.changes.iter().take_while(|change| change.cause != ChangeCause::Load);
        Step::Send(own.filter_map(|change| rules.select(change)).take(batch_max).collect())
    }

    fn pass_unwanted(&mut self, rules: &Rules) {
        while let Some(change) = self.changes.pop_front() {
            if change.cause == ChangeCause::Load {
                // The cluster in which it was made may have sent its event, or not.
                self.owe(GapCause::Restored);
            } else if rules.select(&change).is_some() {
                self.changes.push_front(change);
                return;
            }
            self.progress.cursor = change.cursor;
        }
        self.progress.cursor = self.page_end.clone();
    }

    /// Takes the page that [`Step::Read`] asked for.
    pub fn receive(&mut self, page: ChangePage) {
        assert!(self.changes.is_empty(), "a page is read only when the last one is done");
        if let Some(gap) = page.gap {
            self.owe(gap.into());
        }
        self.changes = page.changes.into();
        self.page_end = page.next;
        self.is_at_journal_end = page.rows_behind == 0;
    }

    /// The receiver has accepted the request of the latest step.
    pub fn acknowledge(&mut self, step: &Step, now: Timestamp) {
        self.failures = 0;
        match step {
            Step::Read(_) => unreachable!("a read is no request"),
            Step::Announce(cause) => {
                self.progress.gaps = Gaps { last: Some((*cause, now)), ..Gaps::default() };
            }
            Step::Send(events) => {
                let sent = &events.last().expect("a request has a record").change.cursor;
                let last = self.changes.iter().position(|change| change.cursor == *sent);
                self.changes.drain(..=last.expect("the events are of the present page"));
                self.progress.cursor = sent.clone();
                if events.iter().any(|event| event.change.has_unnamed_files) {
                    self.progress.gaps.last = Some((GapCause::Folder, now));
                }
            }
        }
    }

    /// The receiver has accepted the announcement of [the deferred gap](Gaps::deferred).
    pub fn acknowledge_deferred(&mut self, now: Timestamp) {
        let cause = self.progress.gaps.deferred.take().expect("a gap was deferred");
        self.progress.gaps.last = Some((cause, now));
    }

    /// The request of the latest step has failed. Returns the pause before the next one.
    ///
    /// Only the first change is kept. So an outage holds no pages in memory, and a record that the receiver refuses
    /// ends up alone in its request.
    pub fn fail(&mut self) -> Duration {
        if self.changes.len() > 1 {
            self.changes.truncate(1);
            self.changes.shrink_to_fit();
            self.page_end = self.changes[0].cursor.clone();
            self.is_at_journal_end = false;
        }
        let pause = RETRIES.pause(self.failures);
        self.failures = self.failures.saturating_add(1);
        pause
    }

    /// Gives up the event whose request has failed, and says whether a request has. The announcement of a gap, which a
    /// receiver can refuse too, is only [deferred](Gaps::deferred).
    pub fn skip_failed(&mut self, now: Timestamp) -> bool {
        if self.failures == 0 {
            return false;
        }
        self.failures = 0;
        if let Some(cause) = self.progress.gaps.owed.take() {
            self.progress.gaps.last = Some((cause, now));
            self.progress.gaps.deferred = self.progress.gaps.deferred.max(Some(cause));
        } else if let Some(change) = self.changes.pop_front() {
            self.progress.cursor = change.cursor;
            self.owe(GapCause::Skipped);
        }
        true
    }

    /// Gives up all changes before `end`, the present end of the journal, and says whether there were any.
    pub fn skip_to(&mut self, end: ChangeCursor) -> bool {
        if end == self.progress.cursor {
            return false;
        }
        *self = Self::resume(Checkpoint { cursor: end, gaps: self.progress.gaps });
        self.owe(GapCause::Skipped);
        true
    }

    /// The cluster has become a standby, so the changes that were read are given up. The new primary has announced a
    /// gap for them, and after that their sequencers would outrank those of later events.
    pub fn give_way(&mut self) {
        self.changes.clear();
        self.owe(GapCause::Restored);
    }

    fn owe(&mut self, cause: GapCause) {
        self.progress.gaps.owed = self.progress.gaps.owed.max(Some(cause));
    }
}
