//! Clients that write as Kubernetes does: each creation, update and deletion is a transaction that compares the
//! revision of its key, and reads the key if that has changed.

use std::time::Duration;

use futures::future::join_all;
use onefold_checker::history::{Action, Answer, Compare, Span};
use onefold_types::Revision;
use rand::RngExt;
use tokio_util::sync::CancellationToken;

use super::session::Session;

/// So few that writes which share a batch often compare the same key.
const OBJECTS: usize = 3;
const REST_MAX: Duration = Duration::from_millis(80);
/// One of so many writes to an object that exists deletes it.
const WRITES_PER_DELETION: u32 = 4;

/// Clients that all write at the same moment, each at its own node, so that nodes have something to batch.
pub struct Controllers {
    controllers: Vec<Controller>,
    prefix: String,
}

struct Controller {
    session: Session,
    /// The revision at which it has last seen each object written; zero for one that it believes absent.
    known: [Revision; OBJECTS],
}

impl Controllers {
    /// One client for each session.
    pub fn new(sessions: Vec<Session>, prefix: String) -> Self {
        let controller = |session| Controller { session, known: [Revision::ZERO; OBJECTS] };
        Self { controllers: sessions.into_iter().map(controller).collect(), prefix }
    }

    pub async fn run(mut self, stop: CancellationToken) {
        while !stop.is_cancelled() {
            let Some(first) = self.controllers.first_mut() else { return };
            first.session.pace(REST_MAX).await;
            let mut writes = Vec::new();
            for controller in &mut self.controllers {
                writes.push(controller.write(&self.prefix));
            }
            join_all(writes).await;
        }
    }
}

impl Controller {
    /// Writes any object. After a conflict it tries once more, with the revision that it has just read.
    async fn write(&mut self, prefix: &str) {
        let object = self.session.random.random_range(0..OBJECTS);
        let key = format!("{prefix}{object}");
        for _ in 0..2 {
            let action = self.draw(&key, self.known[object]);
            let Some((revision, Answer::Txn { succeeded, answers })) =
                self.session.ask(action).await
            else {
                return;
            };
            self.known[object] = match answers.first() {
                Some(Answer::Put(_)) => revision,
                Some(Answer::Range(records)) => {
                    records.first().map_or(Revision::ZERO, |record| record.modified)
                }
                _ => Revision::ZERO,
            };
            if succeeded {
                return;
            }
        }
    }

    fn draw(&mut self, key: &str, known: Revision) -> Action {
        let is_deletion =
            known != Revision::ZERO && self.session.random.random_ratio(1, WRITES_PER_DELETION);
        let write = if is_deletion {
            Action::Delete { span: Span::key(key), previous: false }
        } else {
            let value = self.session.fresh_value();
            Action::Put { key: key.to_owned(), value, lease: 0, previous: false }
        };
        Action::Txn {
            compares: vec![Compare::Modified { key: key.to_owned(), at: known }],
            success: vec![write],
            failure: vec![Action::Range { span: Span::key(key), at: None, serializable: false }],
        }
    }
}
