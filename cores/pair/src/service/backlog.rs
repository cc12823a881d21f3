//! Inputs that are logged, and that the process has not had yet.
//!
//! They are replicated state. So a front's message is safe as soon as it is logged, however busy the process
//! is, and a client that the process does not read holds up neither other clients nor its own replies.

use alloc::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use super::frame::Frame;
use super::process::{CallProgress, Input, Process, ProcessStatus, Source};
use super::program::Number;

/// Inputs in their order, each with its place among all that ever came.
type Queue = VecDeque<(u64, Input)>;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Backlog {
    /// The clients that the process does not know yet, with all that each has sent.
    arrivals: BTreeMap<Number, Queue>,
    /// What comes from clients that it knows, and from calls. No queue is empty.
    queues: BTreeMap<Source, Queue>,
    /// What needs no room, and must not wait behind bytes that do.
    notices: Queue,
    pushed: u64,
    bytes: usize,
}

/// Where the next input is.
#[derive(Clone, Copy)]
enum Next {
    Notice,
    Arrival,
    Queued(Source),
}

impl Backlog {
    /// Bytes of all inputs.
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// How many clients the process does not know yet.
    pub(super) fn arrivals(&self) -> usize {
        self.arrivals.len()
    }

    /// Whether a client is one of them.
    pub(super) fn is_arriving(&self, client: Number) -> bool {
        self.arrivals.contains_key(&client)
    }

    /// Whether input from a call or a known client waits.
    pub(super) fn has(&self, source: Source) -> bool {
        self.queues.contains_key(&source)
    }

    pub(super) fn push(&mut self, input: Input) {
        self.bytes += bytes_of(&input);
        self.pushed += 1;
        let queue = match &input {
            Input::Request { number, .. } | Input::Opened(number, _) => {
                self.arrivals.entry(*number).or_default()
            }
            Input::Data(number, _) | Input::End(number) => match self.arrivals.get_mut(number) {
                Some(queue) => queue,
                None => self.queues.entry(Source::Client(*number)).or_default(),
            },
            Input::Call(id, _) => self.queues.entry(Source::Call(*id)).or_default(),
            Input::Wake | Input::Closed(_) | Input::Delivered(..) => &mut self.notices,
        };
        queue.push_back((self.pushed, input));
    }

    /// Whether [`Self::pop`] would find an input.
    pub(super) fn is_ready(&self, process: &dyn Process, admits: bool) -> bool {
        self.next(process, admits).is_some()
    }

    /// Takes the oldest input that the process has room for, of a new client only if it `admits` one.
    pub(super) fn pop(&mut self, process: &dyn Process, admits: bool) -> Option<Input> {
        let (source, mut queue) = match self.next(process, admits)? {
            Next::Notice => return self.notices.pop_front().map(|(_, input)| input),
            Next::Arrival => {
                let (number, queue) = self.arrivals.pop_first()?;
                (Source::Client(number), queue)
            }
            Next::Queued(source) => self.queues.remove_entry(&source)?,
        };
        let (_, input) = queue.pop_front()?;
        if !queue.is_empty() {
            self.queues.insert(source, queue);
        }
        self.bytes -= bytes_of(&input);
        Some(input)
    }

    fn next(&self, process: &dyn Process, admits: bool) -> Option<Next> {
        let has_failed = matches!(process.status(), ProcessStatus::Failed(_));
        let has_room = |source| has_failed || process.has_room(source);
        let notice = self.notices.front().map(|(place, _)| (*place, Next::Notice));
        let arrival = self.arrivals.values().next().and_then(Queue::front);
        let arrival = arrival.filter(|_| admits && has_room(Source::NewClient));
        let arrival = arrival.map(|(place, _)| (*place, Next::Arrival));
        let queued = self.queues.iter().filter_map(|(source, queue)| {
            let (place, input) = queue.front()?;
            let fits = bytes_of(input) == 0 || has_room(*source);
            fits.then_some((*place, Next::Queued(*source)))
        });
        let ready = queued.chain(notice).chain(arrival);
        ready.min_by_key(|(place, _)| *place).map(|(_, next)| next)
    }

    /// Drops what waits from a client or a call.
    pub(super) fn discard(&mut self, source: Source) {
        let arrival = match source {
            Source::Client(number) => self.arrivals.remove(&number),
            Source::NewClient | Source::Call(_) => None,
        };
        if let Some(queue) = arrival.or_else(|| self.queues.remove(&source)) {
            self.bytes -= bytes_in(&queue);
        }
    }

    /// Drops all that means nothing to another process.
    pub(super) fn keep_only_arrivals(&mut self) {
        self.queues.clear();
        self.notices.clear();
        self.bytes = self.arrivals.values().map(bytes_in).sum();
    }

    pub(super) fn check_invariants(&self, is_client: impl Fn(Number) -> bool) {
        let all = || self.arrivals.values().chain(self.queues.values());
        assert!(all().all(|queue| !queue.is_empty()), "no empty queue is kept");
        assert_eq!(all().map(bytes_in).sum::<usize>(), self.bytes, "all input is counted");
        let known = self.queues.keys().filter_map(|source| match source {
            Source::Client(number) => Some(number),
            Source::NewClient | Source::Call(_) => None,
        });
        for number in known.chain(self.arrivals.keys()) {
            assert!(is_client(*number), "input waits only from clients that are there");
        }
    }
}

fn bytes_in(queue: &Queue) -> usize {
    queue.iter().map(|(_, input)| bytes_of(input)).sum()
}

fn bytes_of(input: &Input) -> usize {
    match input {
        Input::Request { message: bytes, .. }
        | Input::Data(_, bytes)
        | Input::Call(_, CallProgress::Piece(bytes)) => Frame::cost(bytes),
        _ => 0,
    }
}
