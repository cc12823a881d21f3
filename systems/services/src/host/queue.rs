//! The work queue of a replica's thread.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use bytes::Bytes;
use onefold_pair::process::Export;
use onefold_pair::{Base, Cause, ChannelId, Inbound, Position, View};
use parking_lot::{Condvar, Mutex};
use tokio::sync::oneshot;

use super::output_buffer::Answer;

/// Most messages of clients that wait for one service.
const MESSAGES_MAX: usize = 20_000;

/// Most messages that are handled before their entries are sent on.
const BATCH_MAX: usize = 64;

/// Most bytes of them, but for one message.
const BATCH_BYTES_MAX: usize = 1 << 20;

/// How long entries gather for a backup that has just run some. Nobody waits for it, and a wake-up costs more than most entries.
const REPEAT_DELAY: Duration = Duration::from_millis(2);

/// A client's message and who waits for the replies.
pub(crate) struct ClientMessage {
    pub(crate) inbound: Inbound,
    pub(crate) front: oneshot::Sender<Answer>,
    /// Set to the entry that has to be safe before it can be said that the message is.
    pub(crate) taken_at: Arc<AtomicU64>,
}

/// Something to do that does not wait for a slow backup.
pub(super) enum Task {
    /// Run these entries of the primary.
    Repeat(Vec<Bytes>),
    /// The store names this node as the primary.
    Lead(View),
    /// It has run all that it needs for that, of which so much is in the durable log.
    Begin { view: View, durable: Position },
    /// The client of a channel is gone.
    Close(ChannelId),
    /// Close the channels of fronts that are not among these.
    CloseOrphans { alive: BTreeSet<u64> },
    /// The orders up to this one were carried out, but for the last if it has a problem.
    Done { number: u64, problem: Option<String> },
    /// Put another program in the place of this one; the answer is the entry that did it, or why that failed.
    Upgrade { cause: Cause, answer: oneshot::Sender<Result<Position, String>> },
    /// Take an image of the present state.
    Image { answer: oneshot::Sender<Base> },
    /// Begin a copy of scratch files. The answer has the last entry that went into them.
    Export { path: String, answer: oneshot::Sender<Result<(Export, Position), String>> },
    /// Let the backup lead.
    HandOver,
    /// Say the present state: nothing is to be run any more.
    Stop { answer: oneshot::Sender<Base> },
}

/// What comes next.
pub(super) enum Next {
    Task(Task),
    Messages(Vec<ClientMessage>),
    /// Nothing came, but a timer, a process or a call may be due.
    Nothing,
    /// The replica ends.
    End,
}

#[derive(Default)]
struct Lists {
    tasks: VecDeque<Task>,
    messages: VecDeque<ClientMessage>,
    /// Whether messages may be handled now.
    accepts: bool,
    /// Something may have become due since the thread last looked.
    is_nudged: bool,
    /// The thread has just run entries of the primary, and looks for more by itself.
    expects_entries: bool,
    ended: bool,
}

/// The queue between a node's tasks and a replica's thread.
#[derive(Default)]
pub(super) struct Queue {
    lists: Mutex<Lists>,
    has_work: Condvar,
}

impl Queue {
    pub(super) fn push_task(&self, task: Task) {
        let mut lists = self.lists.lock();
        let may_wait = lists.expects_entries && matches!(task, Task::Repeat(_));
        // Whoever waits for the answer to a task that nobody will take learns so when it is dropped.
        if !lists.ended {
            lists.tasks.push_back(task);
        }
        drop(lists);
        if !may_wait {
            self.has_work.notify_one();
        }
    }

    /// Takes a message, or gives it back if too many wait.
    pub(super) fn push_message(&self, message: ClientMessage) -> Result<(), ClientMessage> {
        let mut lists = self.lists.lock();
        if lists.ended || lists.messages.len() >= MESSAGES_MAX {
            return Err(message);
        }
        lists.messages.push_back(message);
        let is_awaited = lists.accepts && lists.messages.len() == 1;
        drop(lists);
        if is_awaited {
            self.has_work.notify_one();
        }
        Ok(())
    }

    /// Takes back the rest of a batch, which comes first again.
    pub(super) fn put_back(&self, messages: impl DoubleEndedIterator<Item = ClientMessage>) {
        let mut lists = self.lists.lock();
        if !lists.ended {
            for message in messages.rev() {
                lists.messages.push_front(message);
            }
        }
    }

    /// Whether messages may be handled: not while the backup is too far behind.
    pub(super) fn set_accepts(&self, accepts: bool) {
        let mut lists = self.lists.lock();
        if lists.accepts != accepts {
            lists.accepts = accepts;
            lists.is_nudged |= accepts;
            self.has_work.notify_one();
        }
    }

    /// Has the thread look at what is due.
    pub(super) fn nudge(&self) {
        self.lists.lock().is_nudged = true;
        self.has_work.notify_one();
    }

    /// Ends the thread, whatever else was to be done.
    pub(super) fn end(&self) {
        let mut lists = self.lists.lock();
        lists.ended = true;
        lists.tasks.clear();
        lists.messages.clear();
        self.has_work.notify_one();
    }

    pub(super) fn next(&self, timeout: Option<Duration>) -> Next {
        let mut lists = self.lists.lock();
        loop {
            if lists.ended {
                return Next::End;
            }
            if let Some(task) = lists.tasks.pop_front() {
                lists.expects_entries = matches!(task, Task::Repeat(_));
                return Next::Task(task);
            }
            if lists.accepts && !lists.messages.is_empty() {
                let mut bytes = 0;
                let fits = |message: &&ClientMessage| {
                    bytes += message.inbound.bytes.len();
                    bytes <= BATCH_BYTES_MAX
                };
                let count = lists.messages.iter().take(BATCH_MAX).take_while(fits).count().max(1);
                return Next::Messages(lists.messages.drain(..count).collect());
            }
            if std::mem::take(&mut lists.is_nudged) {
                return Next::Nothing;
            }
            if lists.expects_entries {
                self.has_work.wait_for(&mut lists, REPEAT_DELAY);
                lists.expects_entries = false;
                continue;
            }
            match timeout {
                Some(Duration::ZERO) => return Next::Nothing,
                None => self.has_work.wait(&mut lists),
                Some(timeout) if self.has_work.wait_for(&mut lists, timeout).timed_out() => {
                    return Next::Nothing;
                }
                Some(_) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_are_looked_at_when_a_primary_goes_on_after_a_pause() {
        let queue = Queue::default();
        queue.set_accepts(true);
        assert!(matches!(queue.next(None), Next::Nothing));
    }

    #[test]
    fn nobody_waits_for_a_replica_that_has_ended() {
        let (queue, (answer, mut image)) = (Queue::default(), oneshot::channel());
        queue.end();
        queue.push_task(Task::Image { answer });
        assert_eq!(image.try_recv().err(), Some(oneshot::error::TryRecvError::Closed));
    }
}
