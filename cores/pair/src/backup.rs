//! The member that runs what the primary ran, and takes over when that one is gone.

use alloc::vec::Vec;

use bytes::Bytes;
use onefold_types::NodeId;

use crate::limits::{QUIET_MS, RESEND_MS, UNRUN_BYTES_MAX};
use crate::{
    Held, Installed, Log, Mark, Message, Mode, Position, Primary, Records, ReplicaId, View,
};

/// What the driver shall do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupOutput {
    /// Send a message, best effort.
    Send {
        /// To whom.
        to: NodeId,
        /// What.
        message: Message,
    },
    /// Run these entries, which follow those before.
    Run(Vec<Bytes>),
    /// Replace one view by another in the store, if it is still the one. Tried until the fate is known,
    /// that is, until the store has a view other than `from`; then [`Backup::stored`] is told which.
    Propose {
        /// What must be there.
        from: View,
        /// What shall be there.
        to: View,
    },
    /// Ask the store for the view.
    Ask,
    /// The view names this node as the primary. Once all entries have run (in [`Mode::Durable`] those
    /// too that a majority has and this node lacks) it is [`Backup::promote`]d.
    Lead(View),
    /// Another view holds, in which this replica is nothing, or it cannot go on.
    Ended(View),
}

/// A backup, or a node that is to become one. All times are milliseconds of one clock that never goes
/// back.
#[derive(Clone, Debug)]
pub struct Backup {
    node: NodeId,
    replica: ReplicaId,
    mode: Mode,
    view: View,
    log: Log,
    run: Position,
    durable: Position,
    /// A primary has sent it entries or a word. Before that a view which names this node means a replica
    /// that is gone.
    is_invited: bool,
    /// The primary fell silent, restarted, or cannot reach the store, unless it answers this call or a
    /// later one: anything else that comes may have been sent before.
    alone_since: Option<u64>,
    /// Its last question whether the primary is there.
    call: u64,
    /// When it was last seen to have heard from the primary.
    heard_at: Option<u64>,
    has_heard: bool,
    /// When it last asked for a word.
    called_at: u64,
    /// It handed over, and the new primary has not said anything yet: perhaps it does not know.
    greets: bool,
    /// Somebody knows a later view. What it is the store says.
    is_outdated: bool,
    /// Since when it is alone and in no view.
    useless_since: Option<u64>,
    proposed: Option<View>,
    asked_at: Option<u64>,
    /// Set while the primary waits for a report; true if entries are missing.
    report_due: Option<bool>,
    /// The view in which this node leads, and when the store was asked for it.
    leads: Option<(View, u64)>,
    ended: bool,
    outputs: Vec<BackupOutput>,
}

impl Backup {
    /// Begins with a state that was installed, which is that at the end of `log`, for the primary of a
    /// view. `replica` is drawn at random.
    pub fn new(node: NodeId, replica: ReplicaId, mode: Mode, view: View, log: Log) -> Self {
        Self {
            node,
            replica,
            mode,
            view,
            run: log.end(),
            durable: Position::ZERO,
            log,
            is_invited: false,
            alone_since: None,
            call: 0,
            heard_at: None,
            has_heard: false,
            called_at: 0,
            greets: false,
            is_outdated: false,
            useless_since: None,
            proposed: None,
            asked_at: None,
            report_due: None,
            leads: None,
            ended: false,
            outputs: Vec::new(),
        }
    }

    /// Has handed over, and is the backup from then on.
    pub(crate) const fn begin_as_member(&mut self, is_alone: bool) {
        (self.is_invited, self.greets) = (true, true);
        self.report_due = Some(false);
        if is_alone {
            (self.call, self.alone_since) = (1, Some(1));
        }
    }

    /// The latest view that it knows.
    pub const fn view(&self) -> View {
        self.view
    }

    /// What the primary has to know for [`Primary::invite`].
    pub fn installed(&self) -> Installed {
        Installed { replica: self.replica, mark: self.log.end_mark() }
    }

    /// Whether a state that arrives from the primary of a view may take its place. One that comes late may
    /// not: this replica may be a member whom nobody has told so.
    pub fn may_be_replaced_by(&self, view: View, taken: Mark) -> bool {
        let is_newer = view.epoch == self.view.epoch && taken.position > self.log.end();
        self.leads.is_none() && (is_newer || view.epoch > self.view.epoch)
    }

    /// The entries that are kept.
    pub const fn log(&self) -> &Log {
        &self.log
    }

    /// Up to where the entries have run.
    pub const fn run(&self) -> Position {
        self.run
    }

    /// What the driver shall do, in this order.
    pub fn take_outputs(&mut self) -> Vec<BackupOutput> {
        if let Some(lacks) = self.report_due.take().filter(|_| self.leads.is_none()) {
            self.report(lacks);
        }
        core::mem::take(&mut self.outputs)
    }

    /// A message arrived.
    pub fn receive(&mut self, from: NodeId, message: Message) {
        if message.view().epoch > self.view.epoch && self.leads.is_none() && !self.is_outdated {
            // It may be the one in which this replica leads: whoever hands over says so.
            self.is_outdated = true;
            self.outputs.push(BackupOutput::Ask);
        }
        match message {
            Message::Records(records) => self.take(from, records),
            Message::Withdrawn { view, replica } if replica == self.replica => {
                if from == self.view.primary && view.epoch >= self.view.epoch {
                    self.suspect();
                }
            }
            Message::Withdrawn { .. } | Message::Held(_) => {}
        }
    }

    fn take(&mut self, from: NodeId, records: Records) {
        let Records { view, replica, durable, heard, after, entries } = records;
        if self.ended || self.leads.is_some() || replica != self.replica {
            // Whoever sent it learns so that there is a later view, or that the replica is gone.
            let message = Message::Withdrawn { view: self.view, replica };
            self.outputs.push(BackupOutput::Send { to: from, message });
            return;
        }
        if view.epoch >= self.view.epoch {
            if view.primary != from {
                return;
            }
            (self.view, self.is_outdated, self.greets) = (view, false, false);
        }
        (self.is_invited, self.has_heard) = (true, true);
        self.durable = self.durable.max(durable);
        if self.alone_since.is_some_and(|call| heard >= call) {
            (self.alone_since, self.useless_since) = (None, None);
        }
        match self.log.mark(after.position) {
            Some(known) if known != after => {
                // Another history: what is here has no future.
                self.end(view);
                return;
            }
            Some(_) => {
                let known = usize::try_from(self.log.end().0 - after.position.0);
                let new = entries.into_iter().skip(known.unwrap_or(usize::MAX));
                let new: Vec<Bytes> = new.collect();
                for entry in &new {
                    self.log.append(entry.clone());
                }
                if !new.is_empty() {
                    self.outputs.push(BackupOutput::Run(new));
                }
            }
            // They follow others that are on their way or lost, or were had long ago.
            None => {}
        }
        self.report_due = Some(after.position > self.log.end());
    }

    /// Cannot go on, for a reason that the program gave.
    pub fn withdraw(&mut self) {
        if !self.ended {
            let message = Message::Withdrawn { view: self.view, replica: self.replica };
            self.outputs.push(BackupOutput::Send { to: self.view.primary, message });
            self.end(self.view);
        }
    }

    fn end(&mut self, view: View) {
        self.ended = true;
        self.report_due = None;
        self.outputs.push(BackupOutput::Ended(view));
    }

    /// Entries up to this one have run.
    ///
    /// # Panics
    /// When there are none.
    pub fn ran(&mut self, up_to: Position) {
        assert!(up_to <= self.log.end(), "what was never held has run");
        let unrun_before = self.log.bytes_behind(self.run);
        self.run = self.run.max(up_to);
        // The primary may wait for it. Otherwise the next word tells in time.
        if unrun_before >= UNRUN_BYTES_MAX / 2 {
            self.report_progress();
        }
    }

    /// Tells the primary how far the entries have run.
    pub fn report_progress(&mut self) {
        if self.is_invited && !self.ended && self.leads.is_none() {
            self.report_due.get_or_insert(false);
        }
    }

    /// Entries up to this one are not needed here any more. What a new primary would have to make durable
    /// stays.
    pub fn forget(&mut self, up_to: Position) {
        let needless = if self.mode == Mode::Durable { self.durable } else { self.run };
        self.log.forget(up_to.min(self.run).min(needless));
        assert!(self.log.forgotten() <= self.run, "entries are kept until they have run");
    }

    /// Does not trust the primary, until it answers.
    fn suspect(&mut self) {
        if self.alone_since.is_none() {
            self.call += 1;
            self.alone_since = Some(self.call);
            self.report_due.get_or_insert(false);
        }
    }

    /// A node fell silent, or restarted.
    pub fn node_down(&mut self, node: NodeId, now: u64) {
        // Who handed over to this node is gone, too, if that falls silent before this one begins.
        let is_predecessor = self.leads.is_some() && self.view.backup == Some(node);
        if node == self.view.primary || is_predecessor {
            self.suspect();
            self.ask(now);
        }
    }

    /// What the store has, as it was asked at `asked_at` or later.
    pub fn stored(&mut self, view: View, asked_at: u64) {
        self.asked_at = None;
        if self.ended || view.epoch < self.view.epoch {
            return;
        }
        if self.leads.is_some() {
            if view != self.view {
                // It was deposed before it began.
                self.end(view);
            }
            return;
        }
        self.is_outdated = false;
        let is_later = view.epoch > self.view.epoch;
        let is_own = self.proposed == Some(view);
        if is_later {
            self.proposed = None;
        }
        // A view may name this node and mean another replica, which it had before or is about to have. It
        // means this one if it was made here, or by the primary that invited this one.
        let inviter = self.view.primary;
        let is_backup = view.backup == Some(self.node) && view.primary == inviter;
        let is_primary = view.primary == self.node && (is_own || view.backup == Some(inviter));
        let is_member = self.is_invited && (is_backup || is_primary);
        if !is_member {
            // Who becomes the backup is in no view yet; a proposal to change that may be on its way, even
            // if the primary is gone.
            let is_alone = self.alone_since.is_some();
            let since =
                if is_alone { *self.useless_since.get_or_insert(asked_at) } else { asked_at };
            let is_useless = asked_at.saturating_sub(since) >= QUIET_MS;
            let is_another = view.backup == Some(self.node) || view.primary != inviter;
            if is_useless || is_later && is_another {
                self.end(view);
            }
            return;
        }
        self.view = view;
        if view.primary == self.node {
            self.leads = Some((view, asked_at));
            self.report_due = None;
            self.outputs.push(BackupOutput::Lead(view));
        } else if self.alone_since.is_some() && self.proposed.is_none() {
            let next = view.succeeded_by(self.node, None);
            self.proposed = Some(next);
            self.outputs.push(BackupOutput::Propose { from: view, to: next });
        }
    }

    /// Time passed.
    pub fn tick(&mut self, now: u64) {
        if self.ended || self.leads.is_some() {
            return;
        }
        if core::mem::take(&mut self.has_heard) {
            self.heard_at = Some(now);
        }
        let silence = now.saturating_sub(*self.heard_at.get_or_insert(now));
        if silence >= 2 * QUIET_MS {
            // Not even an answer: it is gone, and nobody said so.
            self.suspect();
        }
        let is_alone = self.alone_since.is_some();
        let wants_word = is_alone || self.greets || silence >= QUIET_MS;
        if wants_word && now.saturating_sub(self.called_at) >= RESEND_MS {
            self.called_at = now;
            self.call += 1;
            self.report_due.get_or_insert(false);
        }
        if self.is_outdated || is_alone && self.proposed.is_none() {
            self.ask(now);
        }
    }

    /// Adds entries that a majority has on disk and this node lacked, before it leads.
    ///
    /// # Panics
    /// When it does not lead, or the log is nowhere but here.
    pub fn recover(&mut self, entries: Vec<Bytes>) {
        assert!(self.mode == Mode::Durable && self.leads.is_some(), "nothing to recover");
        for entry in &entries {
            self.log.append(entry.clone());
        }
        self.outputs.push(BackupOutput::Run(entries));
    }

    /// Leads from now on. `durable` is how far a majority has the log on disk.
    ///
    /// # Panics
    /// When the view does not say so, or entries have not run.
    pub fn promote(self, durable: Position) -> Primary {
        let (view, asked_at) = self.leads.expect("the store names this node as the primary");
        assert_eq!(self.run, self.log.end(), "a primary has run all that it holds");
        let mut primary = Primary::new(self.node, self.mode, view, self.log, durable, asked_at);
        if let Some(predecessor) = view.backup.filter(|_| self.alone_since.is_some()) {
            primary.node_down(predecessor);
        }
        primary
    }

    fn ask(&mut self, now: u64) {
        let is_asked = self.asked_at.is_some_and(|at| now.saturating_sub(at) < RESEND_MS);
        if !is_asked && !self.ended && self.leads.is_none() {
            self.asked_at = Some(now);
            self.outputs.push(BackupOutput::Ask);
        }
    }

    /// Tells the primary what is here.
    fn report(&mut self, lacks: bool) {
        let Self { view, replica, run, call, .. } = *self;
        let held = Held { view, replica, held: self.log.end(), run, lacks, call };
        let message = Message::Held(held);
        self.outputs.push(BackupOutput::Send { to: self.view.primary, message });
    }
}
