//! What is replicated beside the program's own memory.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use core::ops::Bound;

use serde::{Deserialize, Serialize};

use super::channels::Channels;
use super::clients::ProcessState;
use super::digest::{Digested, digest_serialized, fold, fold_all};
use super::keyed::Answers;
use super::program::{ModuleId, Number, Order};
use crate::limits::{ORDERS_MAX, TIMERS_MAX};
use crate::{Mark, Position};

/// By how much the numbers of orders jump when a service is begun anew: more than were given in the time
/// that was lost.
const ORDERS_LOST_MAX: u64 = 1 << 40;

/// More time than this between two entries may be a clock that was set, or that of another primary, and
/// counts for no more: far less than anything is remembered for.
const LEAP_MS: u64 = 30_000;

/// What a service is beside its program: the same on every replica at the same position. Cloning shares
/// what may be large.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ServiceState {
    /// The entries that made it.
    pub(super) mark: Mark,
    pub(super) module: ModuleId,
    pub(super) time_ms: u64,
    /// The time without its leaps: what ages by it is not forgotten because a clock is wrong.
    pub(super) age_ms: u64,
    pub(super) seed: [u8; 32],
    /// Random words that were used.
    pub(super) random_words: u64,
    /// The last number that was given to a channel or request.
    numbers: u64,
    /// Channels up to this one are broken: what their fronts know of them was lost.
    broken_to: Number,
    pub(super) channels: Channels,
    pub(super) answers: Answers,
    pub(super) timers: Timers,
    pub(super) orders: Orders,
    /// Whoever stores the state stores this beside it, since the format of the rest is released.
    #[serde(skip)]
    pub process: Option<ProcessState>,
}

/// An order that was given, and not reported as done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ordered {
    /// Its number, which is greater than that of every order before it.
    pub number: u64,
    /// The entry that caused it: it must be safe first.
    pub position: Position,
    /// The order.
    pub order: Order,
}

/// The orders that were given, and not reported as done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Orders {
    /// The number of the next one.
    pub next: u64,
    /// Those that wait, in their order.
    pub waiting: VecDeque<Ordered>,
}

/// When a timer is due, in milliseconds, and its number.
pub(super) type Due = (u64, u64);

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Timers {
    due_ms: BTreeMap<u64, u64>,
    /// The timers ordered by when they are due.
    next: BTreeSet<Due>,
}

impl Timers {
    /// The first one, or the first after another.
    pub(super) fn next_after(&self, other: Option<Due>) -> Option<Due> {
        let start = other.map_or(Bound::Unbounded, Bound::Excluded);
        self.next.range((start, Bound::Unbounded)).next().copied()
    }

    /// When a timer is due, if it is set.
    pub(super) fn due(&self, timer: u64) -> Option<Due> {
        self.due_ms.get(&timer).map(|due_ms| (*due_ms, timer))
    }

    pub(super) fn contains(&self, due: Due) -> bool {
        self.next.contains(&due)
    }

    /// Sets a timer. False if there are too many.
    pub(super) fn set(&mut self, timer: u64, due_ms: u64) -> bool {
        self.remove(timer);
        if self.due_ms.len() >= TIMERS_MAX {
            return false;
        }
        self.due_ms.insert(timer, due_ms);
        self.next.insert((due_ms, timer))
    }

    /// Removes a timer. False if it was not set.
    pub(super) fn remove(&mut self, timer: u64) -> bool {
        self.due_ms.remove(&timer).is_some_and(|due| self.next.remove(&(due, timer)))
    }
}

impl Orders {
    /// Takes an order; says its number, or nothing if too many wait.
    pub(super) fn give(&mut self, position: Position, order: Order) -> Option<u64> {
        if self.waiting.len() >= ORDERS_MAX {
            return None;
        }
        let number = self.next;
        self.next += 1;
        self.waiting.push_back(Ordered { number, position, order });
        Some(number)
    }
}

impl ServiceState {
    pub(super) fn new(module: ModuleId, seed: [u8; 32]) -> Self {
        Self {
            mark: Mark::default(),
            module,
            time_ms: 0,
            age_ms: 0,
            seed,
            random_words: 0,
            numbers: 0,
            broken_to: Number(0),
            channels: Channels::default(),
            answers: Answers::default(),
            timers: Timers::default(),
            orders: Orders { next: 1, waiting: VecDeque::new() },
            process: None,
        }
    }

    /// The entries that made it.
    pub const fn mark(&self) -> Mark {
        self.mark
    }

    /// The module of its program.
    pub const fn module(&self) -> ModuleId {
        self.module
    }

    /// Time passed since the entry before.
    pub(super) fn pass(&mut self, elapsed_ms: u64) {
        self.time_ms = self.time_ms.saturating_add(elapsed_ms);
        self.age_ms = self.age_ms.saturating_add(elapsed_ms.min(LEAP_MS));
    }

    pub(super) const fn next_number(&mut self) -> Number {
        self.numbers += 1;
        Number(self.numbers)
    }

    /// The number that will be given next.
    pub(super) const fn coming_number(&self) -> Number {
        Number(self.numbers + 1)
    }

    /// Whether clients have to connect anew instead of using a channel.
    pub(super) fn is_broken(&self, channel: Number) -> bool {
        channel <= self.broken_to
    }

    /// Random bytes come from another seed from now on.
    pub(super) const fn reseed(&mut self, seed: [u8; 32]) {
        self.seed = seed;
        self.random_words = 0;
    }

    /// What came after this state was lost. Others may know what is not to be repeated: random bytes,
    /// numbers of orders, how far a channel was.
    pub(super) const fn restart_after_loss(&mut self, seed: [u8; 32]) {
        self.reseed(seed);
        self.orders.next += ORDERS_LOST_MAX;
        self.broken_to = Number(self.numbers);
    }
}

impl Digested for Ordered {
    fn digest(&self) -> u64 {
        let order = match &self.order {
            Order::Put { key, value } => (key, value).digest(),
            Order::Delete { key } => !key.digest(),
            Order::Write { path, bytes } => (path.as_str(), bytes).digest(),
            Order::Remove { path } => !path.as_str().digest(),
        };
        fold([self.number, self.position.0, order])
    }
}

impl Digested for ServiceState {
    fn digest(&self) -> u64 {
        let Self { mark, module, time_ms, age_ms, seed, random_words, numbers, .. } = self;
        let timers = self.timers.next.iter().copied();
        let common = fold([
            mark.position.0,
            mark.chain,
            xxhash_rust::xxh3::xxh3_64(&module.0),
            *time_ms,
            *age_ms,
            xxhash_rust::xxh3::xxh3_64(seed),
            *random_words,
            *numbers,
            self.broken_to.0,
            self.channels.digest(),
            self.answers.digest(),
            fold_all(timers),
            self.orders.next,
            fold_all(&self.orders.waiting),
        ]);
        self.process.as_ref().map_or(common, |process| fold([common, digest_serialized(process)]))
    }
}
