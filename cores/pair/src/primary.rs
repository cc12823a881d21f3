//! The member whose answers count, for as long as the store and the backup do not say otherwise.

use alloc::vec::Vec;

use bytes::Bytes;
use onefold_types::NodeId;

use crate::limits::{
    CONTACT_MS, LAG_BYTES_MAX, LOG_BYTES_MAX, MESSAGE_BYTES_MAX, QUIET_MS, RELAY_WAIT_MS,
    RESEND_MS, SILENCE_MS, UNRUN_BYTES_MAX,
};
use crate::pace::Pace;
use crate::partner::Partner;
use crate::{Backup, Installed, Log, Message, Mode, Position, Records, ReplicaId, View};

/// What the driver shall do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PrimaryOutput {
    /// Send a message, best effort.
    Send {
        /// To whom.
        to: NodeId,
        /// What.
        message: Message,
    },
    /// Replace one view by another in the store, if it is still the one. Tried until the fate is known,
    /// that is, until the store has a view other than `from`; then [`Primary::stored`] is told which.
    Propose {
        /// What must be there.
        from: View,
        /// What shall be there.
        to: View,
    },
    /// Ask the store for the view: too long ago it was heard of.
    Ask,
    /// A node is no longer, or will not become, the backup: the service wants another one.
    Lost(NodeId),
    /// The backup leads, and this node is its backup: [`Primary::demote`] it. Whoever waits for an answer
    /// asks there.
    HandedOver(View),
    /// Another view holds, and what is here has no future. Whoever waits for an answer asks there.
    Ended(View),
}

/// A primary. All times are milliseconds of one clock that never goes back.
#[derive(Clone, Debug)]
pub struct Primary {
    node: NodeId,
    mode: Mode,
    view: View,
    /// What the view may be already.
    proposed: Option<View>,
    partner: Option<Partner>,
    /// A state as of this position is on its way to a node, which will need what follows.
    promised: Option<Position>,
    log: Log,
    pace: Pace,
    durable: Position,
    /// When the store was asked that last said that the view holds.
    contact_at: u64,
    asked_at: Option<u64>,
    /// Since when the store owes an answer.
    unanswered_since: Option<u64>,
    /// See [`Self::expect_relay`].
    expects_relay: bool,
    /// Until then a primary of before may still answer. So nothing is released, nor does anybody become a
    /// member who might take over and not know.
    silent_until: Option<u64>,
    hands_over: bool,
    ended: bool,
    outputs: Vec<PrimaryOutput>,
}

impl Primary {
    /// Begins to serve a view that the store was known to have at `contact_at`, with the entries that
    /// are kept. A backup is in it only if that one handed over: then it has all of them.
    ///
    /// `durable` is how far a majority has the log on disk, which matters in [`Mode::Durable`].
    ///
    /// # Panics
    /// When the view names another primary.
    pub fn new(
        node: NodeId,
        mode: Mode,
        view: View,
        log: Log,
        durable: Position,
        contact_at: u64,
    ) -> Self {
        assert_eq!(view.primary, node, "another node is the primary");
        let predecessor = ReplicaId::of_predecessor(view.epoch);
        let partner = |backup| Partner::member(backup, predecessor, log.end());
        Self {
            node,
            mode,
            view,
            proposed: None,
            partner: view.backup.map(partner),
            promised: None,
            durable,
            log,
            pace: Pace::default(),
            contact_at,
            asked_at: None,
            unanswered_since: None,
            expects_relay: false,
            silent_until: None,
            hands_over: false,
            ended: false,
            outputs: Vec::new(),
        }
    }

    /// Waits with all answers until the members of the view before give none any more. Needed when the
    /// service is begun anew, from a snapshot and by a node that was not one of them. `now` is after the
    /// store took the view.
    pub fn await_silence(&mut self, now: u64) {
        if self.mode == Mode::Pair {
            self.silent_until = Some(now.saturating_add(SILENCE_MS));
        }
    }

    /// The view that it serves.
    pub const fn view(&self) -> View {
        self.view
    }

    /// The backup, or the node that is becoming it.
    pub fn partner(&self) -> Option<NodeId> {
        self.partner.as_ref().map(|partner| partner.node)
    }

    /// Whether a state that arrives from the primary of a view may take its place: not unless this one was
    /// deposed and does not know.
    pub fn may_be_replaced_by(&self, view: View) -> bool {
        view.epoch > self.view.epoch && self.proposed != Some(view)
    }

    /// The entries that are kept.
    pub const fn log(&self) -> &Log {
        &self.log
    }

    /// Goes on as the backup of whom it handed over to.
    ///
    /// # Panics
    /// When it did not: what it ran last may be unknown to others.
    pub fn demote(self) -> Backup {
        assert!(self.ended && self.view.primary != self.node, "it handed nothing over");
        let is_alone = self.partner.is_none_or(|partner| partner.is_lost);
        let replica = ReplicaId::of_predecessor(self.view.epoch);
        let mut backup = Backup::new(self.node, replica, self.mode, self.view, self.log);
        backup.begin_as_member(is_alone);
        backup
    }

    /// Checks the view and the partner's positions against the log. For simulators and tests: it
    /// relies on a correct partner.
    ///
    /// # Panics
    /// When an invariant does not hold.
    pub fn check_invariants(&self) {
        assert!(self.ended || self.view.primary == self.node, "only the view's primary serves");
        let is_ahead = |view: View| view.epoch > self.view.epoch;
        assert!(self.proposed.is_none_or(is_ahead), "only later views are proposed");
        if let Some(partner) = &self.partner {
            assert_ne!(partner.node, self.node, "a primary is not its own backup");
            assert!(partner.run <= partner.held, "a backup runs only what it holds");
            assert!(partner.held <= partner.sent, "a backup is not sent what it holds");
            assert!(partner.sent <= self.log.end(), "only entries of the log are sent");
        }
    }

    /// What the driver shall do, in this order.
    pub fn take_outputs(&mut self) -> Vec<PrimaryOutput> {
        core::mem::take(&mut self.outputs)
    }

    /// Whether entries may be made at all: not by who hands over or has ended.
    pub const fn runs(&self) -> bool {
        !self.ended && !self.hands_over
    }

    /// Whether another entry may be made for a client. If not, what clients ask has to wait.
    pub fn accepts(&self) -> bool {
        let is_slowed = self.partner.as_ref().is_some_and(|partner| {
            let unrun = self.log.bytes_behind(partner.run);
            if partner.binds {
                self.log.bytes_behind(partner.held) >= LAG_BYTES_MAX || unrun >= UNRUN_BYTES_MAX
            } else {
                // It would never become the backup if it could not keep up.
                unrun >= LOG_BYTES_MAX / 2
            }
        });
        let is_behind = self.mode == Mode::Durable && self.lag_bytes() >= LAG_BYTES_MAX;
        self.runs() && !is_slowed && !is_behind && !self.is_ahead_in_work()
    }

    fn is_ahead_in_work(&self) -> bool {
        self.partner.as_ref().is_some_and(|partner| self.pace.is_ahead_of(partner.run))
    }

    /// The entries since the last call took so long to run. A backup is kept from falling far behind in
    /// that work, and should [report](Backup::report_progress) as it does it.
    pub fn worked(&mut self, micros: u64) {
        self.pace.add(self.log.end(), micros);
    }

    /// Bytes of entries that answers still wait for.
    pub fn lag_bytes(&self) -> u64 {
        match self.mode {
            Mode::Durable => self.log.bytes_behind(self.durable),
            Mode::Pair => {
                let binding = self.partner.as_ref().filter(|partner| partner.binds);
                binding.map_or(0, |partner| self.log.bytes_behind(partner.held))
            }
        }
    }

    /// Puts an entry that was run into the log. [`Self::flush`] sends it on its way.
    ///
    /// # Panics
    /// When somebody else may lead already.
    pub fn append(&mut self, entry: Bytes) -> Position {
        let is_leaving = self.proposed.is_some_and(|view| view.primary != self.node);
        assert!(!self.ended && !is_leaving, "who ends or hands over runs nothing more");
        self.log.append(entry)
    }

    /// Sends what was appended: once for all that was run together.
    pub fn flush(&mut self, now: u64) {
        self.send_entries(now);
    }

    /// As [`Self::flush`], but in [`Mode::Durable`] entries are gathered for a while. No answer waits for the
    /// backup there, and it reads what it lacks from the durable log before it leads.
    pub fn feed(&mut self, now: u64) {
        let may_gather = self.mode == Mode::Durable && self.view.backup.is_some() && self.accepts();
        let is_due =
            self.partner.as_ref().is_some_and(|partner| partner.is_feed_due(&self.log, now));
        if is_due || !may_gather {
            self.send_entries(now);
        }
    }

    /// The output rule: answers that entries up to this position caused may leave at this moment.
    pub fn released(&self, now: u64) -> Position {
        if self.ended {
            return Position::ZERO;
        }
        if self.mode == Mode::Durable {
            // The log was fenced before anybody else reads it.
            return self.durable;
        }
        if !self.is_in_contact(now) || self.silent_until.is_some_and(|until| now < until) {
            return Position::ZERO;
        }
        let binding = self.partner.as_ref().filter(|partner| partner.binds);
        binding.map_or_else(|| self.log.end(), |partner| partner.held)
    }

    /// Up to where the log is known to be on the disks of a majority.
    pub const fn durable(&self) -> Position {
        self.durable
    }

    /// Entries up to this one are on the disks of a majority, written in the epoch of this primary.
    ///
    /// # Panics
    /// When there are none.
    pub fn persisted(&mut self, up_to: Position) {
        assert!(up_to <= self.log.end(), "more is durable than there is");
        self.durable = self.durable.max(up_to);
    }

    /// Entries up to this one are not needed here any more. What others need stays, up to
    /// [`LOG_BYTES_MAX`].
    pub fn forget(&mut self, up_to: Position) {
        let has_room = self.log.bytes() < LOG_BYTES_MAX;
        let mut up_to = up_to;
        if let Some(partner) = self.partner.as_ref().filter(|partner| partner.binds || has_room) {
            // Bytes that it holds and has not run are counted, too.
            up_to = up_to.min(partner.run);
        }
        self.promised = self.promised.filter(|_| has_room);
        if let Some(promised) = self.promised {
            up_to = up_to.min(promised);
        }
        if self.mode == Mode::Durable {
            up_to = up_to.min(self.durable);
        }
        self.log.forget(up_to);
        self.pace.forget(up_to);
        if self.partner.as_ref().is_some_and(|it| it.held < self.log.forgotten()) {
            // It got too little too slowly, and would have to begin anew.
            self.lose_partner();
        }
    }

    /// Whether a new backup is wanted, and can be taken: not without the store, which has to know of it.
    pub const fn wants_backup(&self) -> bool {
        self.has_no_partner() && self.unanswered_since.is_none()
    }

    const fn has_no_partner(&self) -> bool {
        self.partner.is_none() && self.proposed.is_none() && self.runs()
    }

    /// Keeps the log behind a position for as long as a state of that position is on its way to a node
    /// that will be [invited](Self::invite), if it does not take too long; `None` ends that.
    pub const fn promise(&mut self, behind: Option<Position>) {
        self.promised = behind;
    }

    /// A node has installed the state, and shall become the backup. False if that comes too late.
    pub fn invite(&mut self, node: NodeId, installed: Installed, now: u64) -> bool {
        let Installed { replica, mark } = installed;
        let is_known = self.log.mark(mark.position) == Some(mark);
        if !self.has_no_partner() || !is_known || node == self.node {
            return false;
        }
        self.promised = None;
        self.pace.begin(mark.position);
        self.partner = Some(Partner::candidate(node, replica, mark.position));
        self.send_entries(now);
        self.send_view(now);
        true
    }

    /// Lets the backup lead as soon as it has all, without losing what was asked. Nothing new is
    /// accepted meanwhile. False without a backup.
    pub fn hand_over(&mut self) -> bool {
        let has_backup = self.partner.as_ref().is_some_and(|partner| !partner.is_lost);
        let is_possible =
            has_backup && self.view.backup.is_some() && self.proposed.is_none() && !self.ended;
        if is_possible {
            self.hands_over = true;
            self.advance();
        }
        is_possible
    }

    /// A node fell silent, or restarted.
    pub fn node_down(&mut self, node: NodeId) {
        if let Some(partner) = self.partner.as_mut().filter(|partner| partner.node == node) {
            partner.is_lost = true;
            self.advance();
        }
    }

    /// A message arrived.
    pub fn receive(&mut self, from: NodeId, message: Message, now: u64) {
        if self.ended {
            return;
        }
        let view = message.view();
        if view.epoch > self.view.epoch && self.proposed.is_none_or(|own| own != view) {
            // Somebody knows a later view. What it is the store says.
            self.ask(now);
        }
        match message {
            Message::Records(Records { view, replica, .. }) => {
                if view.epoch < self.view.epoch {
                    // Who serves an older view learns so that there is a later one.
                    let message = Message::Withdrawn { view: self.view, replica };
                    self.outputs.push(PrimaryOutput::Send { to: from, message });
                }
                return;
            }
            Message::Held(said) => {
                let end = self.log.end();
                let Some(partner) = self.partner_of(from, said.replica) else {
                    // It was given up.
                    let message = Message::Withdrawn { view: self.view, replica: said.replica };
                    self.outputs.push(PrimaryOutput::Send { to: from, message });
                    return;
                };
                if partner.is_lost || said.held > end {
                    return;
                }
                partner.hear(&said, end, now);
                self.pace.hear(said.run);
                self.feed(now);
                self.answer_call(now);
            }
            Message::Withdrawn { replica, .. } => {
                let Some(partner) = self.partner_of(from, replica) else { return };
                partner.is_lost = true;
            }
        }
        self.advance();
    }

    fn partner_of(&mut self, node: NodeId, replica: ReplicaId) -> Option<&mut Partner> {
        self.partner.as_mut().filter(|it| it.node == node && it.replica == replica)
    }

    /// What the store has, as it was asked at `asked_at` or later.
    pub fn stored(&mut self, view: View, asked_at: u64) {
        (self.asked_at, self.unanswered_since) = (None, None);
        if self.ended || view.epoch < self.view.epoch {
            return;
        }
        if view != self.view {
            if self.proposed.take() != Some(view) {
                // Even if it names this node: then another replica was meant.
                self.ended = true;
                self.outputs.push(PrimaryOutput::Ended(view));
                return;
            }
            assert!(view.epoch > self.view.epoch, "epochs only rise");
            self.view = view;
            if view.backup.is_none() {
                self.lose_partner();
            }
            self.send_view(asked_at);
            if view.primary != self.node {
                self.ended = true;
                self.outputs.push(PrimaryOutput::HandedOver(view));
                return;
            }
        }
        self.contact_at = self.contact_at.max(asked_at);
        self.answer_call(asked_at);
        self.advance();
    }

    /// Time passed.
    pub fn tick(&mut self, now: u64) {
        if self.ended {
            return;
        }
        self.silent_until = self.silent_until.filter(|until| now < *until);
        if self.hands_over {
            self.keep_contact(now);
        }
        let end = self.log.end();
        let resend_ms = if self.hands_over || self.is_ahead_in_work() { 0 } else { RESEND_MS };
        if let Some(partner) = &mut self.partner
            && partner.is_resend_due(end, resend_ms, &self.pace, now)
        {
            self.send_entries(now);
            self.send_view(now);
        }
        self.feed(now);
        if self.partner.is_none() && now.saturating_sub(self.contact_at) >= QUIET_MS {
            // With nobody to tell it, it would look for a backup long after it was deposed.
            self.ask(now);
        }
        self.advance();
    }

    fn is_in_contact(&self, now: u64) -> bool {
        now.saturating_sub(self.contact_at) <= CONTACT_MS
    }

    /// Says whether the backup is in another zone, and a third zone may bridge a broken link.
    ///
    /// The primary then waits longer for the store before it gives way. A backup that takes over is alone at first,
    /// and a zone often fails soon after its link. A durable service has its log, and does not wait.
    pub fn expect_relay(&mut self, is_expected: bool) {
        self.expects_relay = is_expected && self.mode == Mode::Pair;
    }

    /// Has the store asked if it was not heard of for a while. Only who has something to release needs
    /// that.
    pub fn keep_contact(&mut self, now: u64) {
        if now.saturating_sub(self.contact_at) >= CONTACT_MS / 4 {
            self.ask(now);
        }
        let silence = self.unanswered_since.map_or(0, |since| now.saturating_sub(since));
        let silence_max = if self.expects_relay { RELAY_WAIT_MS } else { CONTACT_MS };
        let backup = self.view.backup;
        if silence >= silence_max
            && let Some(partner) = self.partner.as_mut().filter(|it| Some(it.node) == backup)
            && partner.may_be_warned(now)
        {
            // Perhaps the backup can reach the store.
            let message = Message::Withdrawn { view: self.view, replica: partner.replica };
            self.outputs.push(PrimaryOutput::Send { to: partner.node, message });
        }
    }

    /// Tells a backup that asks for it that this primary is there. Who cannot reach the store is of no use
    /// as one, and does not say so.
    fn answer_call(&mut self, now: u64) {
        let is_in_contact = self.is_in_contact(now);
        let Some(partner) = self.partner.as_mut().filter(|it| it.called > it.heard) else { return };
        if is_in_contact {
            partner.heard = partner.called;
            self.send_view(now);
        } else {
            self.ask(now);
        }
    }

    fn ask(&mut self, now: u64) {
        let is_asked = self.asked_at.is_some_and(|at| now.saturating_sub(at) < RESEND_MS);
        if !self.ended && !is_asked {
            self.asked_at = Some(now);
            self.unanswered_since.get_or_insert(now);
            self.outputs.push(PrimaryOutput::Ask);
        }
    }

    fn lose_partner(&mut self) {
        if let Some(lost) = self.partner.take() {
            self.outputs.push(PrimaryOutput::Lost(lost.node));
        }
    }

    /// Proposes the next view, if one is due.
    fn advance(&mut self) {
        if self.proposed.is_some() || self.ended {
            return;
        }
        let end = self.log.end();
        let Some(partner) = &mut self.partner else { return };
        let next = match (self.view.backup == Some(partner.node), partner.is_lost) {
            (true, true) => {
                self.hands_over = false;
                self.view.succeeded_by(self.node, None)
            }
            (true, false) if self.hands_over && partner.run == end => {
                self.view.succeeded_by(partner.node, Some(self.node))
            }
            (true, false) => return,
            // It never was one, and nobody takes it for one.
            (false, true) => return self.lose_partner(),
            (false, false) => {
                let is_close = self.log.bytes_behind(partner.held) <= MESSAGE_BYTES_MAX
                    && self.log.bytes_behind(partner.run) <= LAG_BYTES_MAX;
                if !partner.binds && is_close {
                    // From here on nothing leaves that it lacks; what left before it has to get first.
                    (partner.binds, partner.bound_at) = (true, end);
                }
                // What it has no entries of it could not make durable.
                let is_complete = self.mode == Mode::Pair || partner.installed <= self.durable;
                let has_all = partner.binds && partner.held >= partner.bound_at && is_complete;
                if !has_all || self.silent_until.is_some() {
                    return;
                }
                self.view.succeeded_by(self.node, Some(partner.node))
            }
        };
        self.proposed = Some(next);
        self.outputs.push(PrimaryOutput::Propose { from: self.view, to: next });
    }

    /// Sends what the partner lacks, as far as it may be ahead of its word.
    fn send_entries(&mut self, now: u64) {
        let Some(partner) = self.partner.as_mut().filter(|partner| !partner.is_lost) else {
            return;
        };
        let (unheld, unrun) =
            (self.log.bytes_behind(partner.held), self.log.bytes_behind(partner.run));
        while partner.sent < self.log.end() {
            let unsent = self.log.bytes_behind(partner.sent);
            if unheld - unsent >= LAG_BYTES_MAX || unrun - unsent >= UNRUN_BYTES_MAX {
                return;
            }
            let (mut entries, mut bytes) = (Vec::new(), 0);
            for entry in self.log.behind(partner.sent) {
                if bytes > 0 && bytes + entry.len() as u64 > MESSAGE_BYTES_MAX {
                    break;
                }
                bytes += entry.len() as u64;
                entries.push(entry.clone());
            }
            let after = partner.sent;
            partner.sent.0 += entries.len() as u64;
            partner.sent_at = now;
            let records = partner.records(self.view, &self.log, self.durable, after, entries);
            self.outputs.push(records);
        }
    }

    /// Tells the partner the view, so that it answers.
    fn send_view(&mut self, now: u64) {
        if let Some(partner) = &mut self.partner {
            partner.sent_at = now;
            let after = partner.sent;
            let word = partner.records(self.view, &self.log, self.durable, after, Vec::new());
            self.outputs.push(word);
        }
    }
}
