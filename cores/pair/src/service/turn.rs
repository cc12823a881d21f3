//! What a program may do during one event.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use chacha20::ChaCha20Rng;
use rand_core::{Rng, SeedableRng};

use super::budget::{Budget, Timing};
use super::channels::{ChannelId, Reply};
use super::process::StepContext;
use super::program::{Fault, Finding, Host, Number, Order, Question};
use super::state::ServiceState;
use crate::limits::{CHANNEL_BYTES_MAX, ORDERS_MAX, TIMERS_MAX};

/// Where a program's questions are answered: by the cluster, or by the log.
pub trait Environment {
    /// Reads something.
    fn find(&mut self, question: &Question) -> Finding;

    /// Takes a line of the service's log.
    fn log(&mut self, line: &str);

    /// What ends the program in this entry.
    fn budget(&self) -> Budget {
        Budget::Fuel
    }

    /// The timing of the next step of a process.
    fn timing(&mut self) -> Timing {
        Timing { budget: self.budget(), readings: Vec::new() }
    }
}

pub(super) struct Turn<'a> {
    pub(super) state: &'a mut ServiceState,
    environment: &'a mut dyn Environment,
    pub(super) findings: Vec<Finding>,
    pub(super) replies: Vec<(ChannelId, u64, Reply)>,
    random: Option<ChaCha20Rng>,
    /// The steps that a process has made.
    steps: usize,
}

impl<'a> Turn<'a> {
    pub(super) const fn new(
        state: &'a mut ServiceState,
        environment: &'a mut dyn Environment,
    ) -> Self {
        Self {
            state,
            environment,
            findings: Vec::new(),
            replies: Vec::new(),
            random: None,
            steps: 0,
        }
    }

    /// Gives a reply to a request or on a connection, and to whoever repeated the request.
    pub(super) fn reply(&mut self, to: Number, reply: &Reply) {
        self.reply_only(to, reply.clone());
        self.settle_key(to, reply);
    }

    /// Gives a reply that is not for whoever repeats the request.
    pub(super) fn reply_only(&mut self, to: Number, reply: Reply) {
        let made = self.state.channels.reply(to, reply, self.state.mark.position);
        self.replies.extend(made);
    }

    /// Whoever repeats a request with a key gets this reply, now and later.
    pub(super) fn settle_key(&mut self, request: Number, reply: &Reply) {
        for repeated in self.state.answers.answer(request, reply, self.state.age_ms) {
            self.reply_only(repeated, reply.clone());
        }
    }

    /// Whoever has repeated a request gets this reply, and the next request with its key is a new one.
    pub(super) fn free_key(&mut self, request: Number, reply: &Reply) {
        for repeated in self.state.answers.free(request) {
            self.reply_only(repeated, reply.clone());
        }
    }

    pub(super) fn timing(&mut self) -> Timing {
        self.environment.timing()
    }

    /// Keeps the readings of a step. Most steps have none, and those at the entry's end then get no finding.
    pub(super) fn record(&mut self, timing: &Timing) {
        if !timing.readings.is_empty() {
            self.findings.resize(self.steps, Finding::Absent);
            self.findings.push(timing.to_finding());
        }
        self.steps += 1;
    }

    pub(super) fn step_context(&mut self) -> StepContext {
        let mut seed = [0; 32];
        self.random(&mut seed);
        StepContext { time_ms: self.state.time_ms, seed }
    }
}

impl Host for Turn<'_> {
    fn time_ms(&self) -> u64 {
        self.state.time_ms
    }

    fn random(&mut self, buffer: &mut [u8]) {
        let (seed, used) = (self.state.seed, self.state.random_words);
        let random = self.random.get_or_insert_with(|| {
            let mut random = ChaCha20Rng::from_seed(seed);
            random.set_word_pos(u128::from(used));
            random
        });
        random.fill_bytes(buffer);
        self.state.random_words += buffer.len().div_ceil(4) as u64;
        random.set_word_pos(u128::from(self.state.random_words));
    }

    fn send(&mut self, to: Number, bytes: Bytes) -> Result<(), Fault> {
        let (length, reply) = (bytes.len(), Reply::Bytes(bytes));
        if length > CHANNEL_BYTES_MAX {
            let most = CHANNEL_BYTES_MAX >> 20;
            let reason = format_args!("it sends {length} bytes at once; {most} MiB is the most");
            return Err(Fault::new(reason));
        }
        if self.state.channels.is_asked(to) && !self.state.channels.has_room(&reply) {
            return Err(Fault::new("too many answers wait for clients that do not read them"));
        }
        self.reply(to, &reply);
        Ok(())
    }

    fn close(&mut self, connection: Number) {
        self.reply(connection, &Reply::End);
    }

    fn set_timer(&mut self, timer: u64, after_ms: Option<u64>) -> Result<(), Fault> {
        let Some(after_ms) = after_ms else {
            self.state.timers.remove(timer);
            return Ok(());
        };
        // Time has to pass, or a program that sets its timer anew each time would do nothing else.
        let due = self.state.time_ms.saturating_add(after_ms.max(1));
        if self.state.timers.set(timer, due) {
            return Ok(());
        }
        Err(Fault::new(format_args!("it sets more than {TIMERS_MAX} timers")))
    }

    fn find(&mut self, question: Question) -> Finding {
        let finding = self.environment.find(&question);
        self.findings.push(finding.clone());
        finding
    }

    fn order(&mut self, order: Order) -> Result<u64, Fault> {
        let number = self.state.orders.give(self.state.mark.position, order);
        let reason = || Fault::new(format_args!("more than {ORDERS_MAX} of its orders wait"));
        number.ok_or_else(reason)
    }

    fn log(&mut self, line: &str) {
        self.environment.log(line);
    }

    fn budget(&self) -> Budget {
        self.environment.budget()
    }
}

/// Answers from the log.
pub(super) struct Recorded {
    findings: alloc::vec::IntoIter<Finding>,
}

impl Recorded {
    pub(super) fn new(findings: Vec<Finding>) -> Self {
        Self { findings: findings.into_iter() }
    }
}

impl Environment for Recorded {
    fn find(&mut self, _: &Question) -> Finding {
        let came_apart = || Finding::Failed(String::from("this was not asked at first"));
        self.findings.next().unwrap_or_else(came_apart)
    }

    fn log(&mut self, _: &str) {}

    fn budget(&self) -> Budget {
        Budget::Repetition
    }

    fn timing(&mut self) -> Timing {
        Timing::from_finding(self.findings.next())
    }
}
