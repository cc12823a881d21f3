//! Numbers for commands, so that one which is sent twice is executed once (Raft dissertation, section
//! 6.3).

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use onefold_types::{SessionId, SessionTag};

use crate::random_id;
use crate::sync::lock;

/// The sessions of one client. Another one is drawn only when all are full, so whoever bounds the
/// commands under way bounds the sessions. Cheap to clone.
#[derive(Clone)]
pub struct Sessions(Arc<Mutex<Pool>>);

struct Pool {
    commands_max: usize,
    sessions: Vec<Session>,
    /// The places of those that are not full.
    open: Vec<usize>,
}

struct Session {
    id: SessionId,
    last: u64,
    under_way: BTreeSet<u64>,
}

/// A command's number. Dropping it says that the command was answered or given up.
pub struct Turn {
    sessions: Sessions,
    place: usize,
    tag: SessionTag,
}

impl Sessions {
    /// Sessions with up to `commands_max` commands under way in each: fewer than the answers that a
    /// group keeps for one. With 1, a command may take any time without being overtaken, and
    /// acknowledges all before it.
    pub fn new(commands_max: usize) -> Self {
        Self(Arc::new(Mutex::new(Pool { commands_max, sessions: Vec::new(), open: Vec::new() })))
    }

    /// A number for the next command.
    pub fn turn(&self) -> Turn {
        let Pool { commands_max, sessions, open } = &mut *lock(&self.0);
        let place = open.pop().unwrap_or_else(|| {
            let id = SessionId(random_id());
            sessions.push(Session { id, last: 0, under_way: BTreeSet::new() });
            sessions.len() - 1
        });
        let Session { id, last, under_way } = &mut sessions[place];
        *last += 1;
        let acknowledged_below = under_way.first().copied().unwrap_or(*last);
        under_way.insert(*last);
        if under_way.len() < *commands_max {
            open.push(place);
        }
        let tag = SessionTag { session: *id, sequence: *last, acknowledged_below };
        Turn { sessions: self.clone(), place, tag }
    }
}

impl Turn {
    /// What goes with the command, each time that it is sent.
    pub fn tag(&self) -> SessionTag {
        self.tag
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let Pool { commands_max, sessions, open } = &mut *lock(&self.sessions.0);
        let under_way = &mut sessions[self.place].under_way;
        if under_way.len() >= *commands_max {
            open.push(self.place);
        }
        under_way.remove(&self.tag.sequence);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_are_kept_for_the_oldest_command_under_way() {
        let sessions = Sessions::new(2);
        let (first, second) = (sessions.turn(), sessions.turn());
        assert_eq!((first.tag().sequence, second.tag().sequence), (1, 2));
        assert_eq!(second.tag().acknowledged_below, 1);
        drop(first);
        assert_eq!(sessions.turn().tag().acknowledged_below, 2);
    }

    #[test]
    fn another_session_is_drawn_only_when_all_are_full() {
        let sessions = Sessions::new(1);
        let (first, second) = (sessions.turn(), sessions.turn());
        let session = first.tag().session;
        assert_ne!(second.tag().session, session);
        drop(first);
        let next = SessionTag { session, sequence: 2, acknowledged_below: 2 };
        assert_eq!(sessions.turn().tag(), next);
    }
}
