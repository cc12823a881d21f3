//! Going on without a majority; not in the paper.
//!
//! One survivor appends a configuration of the survivors in a term that none of them has reached. Its log is then
//! the most up to date among them, so they elect it and take its entries by the usual rules.
//!
//! This gives up entries that only the lost servers had. It is safe for the rest only if no lost server is ever
//! heard again, and only one survivor does it: the driver owes the core both.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_types::{LogIndex, NodeId, Term};
use thiserror::Error;

use crate::entry::Payload;
use crate::membership::Membership;
use crate::raft::Raft;
use crate::status::Role;

/// How far a survivor is.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Position {
    /// Its term.
    pub term: Term,
    /// Term and index of its last entry. Of two logs, the greater is more up to date (§5.4.1).
    pub last: (Term, LogIndex),
    /// Term and index of the last entry that it knows to be committed.
    pub committed: (Term, LogIndex),
    /// The members by the latest configuration in its log.
    pub membership: Membership,
    /// Whether its state machine has data.
    pub has_state: bool,
}

/// The order to one survivor.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Revive {
    /// The voters from now on, this server among them.
    pub voters: BTreeSet<NodeId>,
    /// Greater than the term of every survivor.
    pub term: Term,
    /// Where this server's log ended when it was chosen.
    pub last: (Term, LogIndex),
    /// The last entry that any survivor knows to be committed. That one would stop if the entry were replaced.
    pub committed: (Term, LogIndex),
    /// Commands that are applied before any other new one.
    pub commands: Vec<Bytes>,
}

/// Why a survivor does not revive its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error, serde::Serialize, serde::Deserialize)]
pub enum NotRevived {
    /// The order is out of date.
    #[error("the group has changed since its survivors were compared")]
    Changed,
    /// Another survivor has to do it.
    #[error("this replica lacks data that another survivor has")]
    Behind,
}

impl Raft {
    /// How far this server is.
    pub fn position(&self) -> Position {
        let committed_term =
            self.log.term_at(self.commit).expect("the log covers the commit index");
        Position {
            term: self.term,
            last: (self.log.last_term(), self.log.last_index()),
            committed: (committed_term, self.commit),
            membership: self.log.membership().clone(),
            has_state: self.log.last_index() > LogIndex::ZERO
                && !self.is_state_lost
                && self.installing.is_none(),
        }
    }

    pub(crate) fn revive(&mut self, order: Revive) -> Result<(), NotRevived> {
        let Revive { mut voters, term, last, committed: (committed_term, committed), commands } =
            order;
        let own = self.position();
        if self.role == Role::Leader || own.term >= term || own.last != last {
            return Err(NotRevived::Changed);
        }
        let has_committed =
            committed <= self.commit || self.log.contains(committed, committed_term);
        if !own.has_state || !has_committed {
            return Err(NotRevived::Behind);
        }
        self.become_follower(term, None);
        // Nobody else may write entries in this term.
        self.vote = Some(self.config.id);
        voters.insert(self.config.id);
        let membership = Payload::Membership(Box::new(Membership::of_voters(voters)));
        for payload in [membership].into_iter().chain(commands.into_iter().map(Payload::Command)) {
            self.log.append(self.next_entry(payload));
        }
        self.campaign_now();
        Ok(())
    }
}
