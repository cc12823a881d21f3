//! What a primary knows of the node that its log goes to.

use alloc::vec::Vec;

use bytes::Bytes;
use onefold_types::NodeId;

use crate::limits::{GATHER_BYTES_MAX, GATHER_MS, RESEND_MS, SLOWNESS_MAX, STUCK_MS};
use crate::pace::Pace;
use crate::{Held, Log, Message, Position, PrimaryOutput, Records, ReplicaId, View};

#[derive(Clone, Debug)]
pub(crate) struct Partner {
    pub(crate) node: NodeId,
    pub(crate) replica: ReplicaId,
    /// The state that it began with: it has no entries before that.
    pub(crate) installed: Position,
    pub(crate) held: Position,
    pub(crate) run: Position,
    /// Up to where entries were sent.
    pub(crate) sent: Position,
    /// Whether answers wait for its word: it may take over, now or soon.
    pub(crate) binds: bool,
    /// The end of the log when answers began to wait for its word. Others left before that.
    pub(crate) bound_at: Position,
    /// It is silent, or has withdrawn.
    pub(crate) is_lost: bool,
    /// When it last got on; nothing if it has all.
    progress_at: Option<u64>,
    /// When it was last told something that it answers.
    pub(crate) sent_at: u64,
    /// From where on entries were last sent again, and when.
    resent: Option<(Position, u64)>,
    warned_at: Option<u64>,
    /// Its last question whether the primary is there, and the last one that was answered.
    pub(crate) called: u64,
    pub(crate) heard: u64,
}

impl Partner {
    /// A node that has the log up to a position, and shall become the backup.
    pub(crate) const fn candidate(node: NodeId, replica: ReplicaId, held: Position) -> Self {
        Self {
            node,
            replica,
            installed: held,
            held,
            run: held,
            sent: held,
            binds: false,
            bound_at: Position::ZERO,
            is_lost: false,
            progress_at: None,
            sent_at: 0,
            resent: None,
            warned_at: None,
            called: 0,
            heard: 0,
        }
    }

    /// The backup, which has the log up to a position.
    pub(crate) const fn member(node: NodeId, replica: ReplicaId, held: Position) -> Self {
        Self { binds: true, ..Self::candidate(node, replica, held) }
    }

    /// It said what it has. Since its log never gets shorter, late and doubled words say nothing wrong.
    pub(crate) fn hear(&mut self, said: &Held, end: Position, now: u64) {
        if said.held > self.held || said.run > self.run {
            self.progress_at = (said.run < end).then_some(now);
        }
        self.called = self.called.max(said.call);
        self.held = self.held.max(said.held);
        self.run = self.run.max(said.run);
        self.sent = self.sent.max(self.held);
        let is_resent = self
            .resent
            .is_some_and(|(from, at)| from == self.held && now.saturating_sub(at) < RESEND_MS);
        if said.lacks && said.held == self.held && !is_resent {
            self.resent = Some((self.held, now));
            self.sent = self.held;
        }
    }

    /// Whether it lacks something and was told nothing for a while. Without any progress for long it is
    /// lost.
    pub(crate) fn is_resend_due(
        &mut self,
        end: Position,
        resend_ms: u64,
        pace: &Pace,
        now: u64,
    ) -> bool {
        if self.run == end {
            self.progress_at = None;
            return false;
        }
        let since = *self.progress_at.get_or_insert(now);
        let step_ms = pace.step_behind(self.run) / 1000;
        self.is_lost |= now.saturating_sub(since) >= STUCK_MS + SLOWNESS_MAX * step_ms;
        !self.is_lost && now.saturating_sub(self.sent_at) >= resend_ms
    }

    /// Whether the entries that were gathered for it are old or large enough to be sent.
    pub(crate) fn is_feed_due(&self, log: &Log, now: u64) -> bool {
        now.saturating_sub(self.sent_at) >= GATHER_MS
            || log.bytes_behind(self.sent) >= GATHER_BYTES_MAX
    }

    /// Whether it may be told once more that the primary cannot reach the store.
    pub(crate) fn may_be_warned(&mut self, now: u64) -> bool {
        let is_due = self.warned_at.is_none_or(|at| now.saturating_sub(at) >= RESEND_MS);
        if is_due {
            self.warned_at = Some(now);
        }
        is_due
    }

    /// Entries for it, or a word.
    pub(crate) fn records(
        &mut self,
        view: View,
        log: &Log,
        durable: Position,
        after: Position,
        entries: Vec<Bytes>,
    ) -> PrimaryOutput {
        let after = log.mark(after).expect("what a partner needs is kept");
        let (replica, heard) = (self.replica, self.heard);
        let records = Records { view, replica, durable, heard, after, entries };
        PrimaryOutput::Send { to: self.node, message: Message::Records(records) }
    }
}
