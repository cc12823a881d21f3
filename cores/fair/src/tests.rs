//! The queue in scenarios, and against a model under seeded operations.

use std::collections::VecDeque;

use super::{Bounds, FairQueue, Load, QueueFull, Usage, WaiterId};

const TENANTS: usize = 5;

fn queue(capacity: usize, held_per_free: usize) -> FairQueue<usize> {
    FairQueue::new(Bounds { capacity, held_per_free, kept: 0, waiters_max: 1000 })
}

/// Takes one unit after the other, and answers how many it got.
fn take_all(queue: &mut FairQueue<usize>, tenant: usize) -> usize {
    let mut taken = 0;
    while queue.try_take(&tenant, 1) {
        taken += 1;
    }
    taken
}

#[test]
fn each_tenant_leaves_room_for_the_next() {
    let mut queue = queue(512, 3);
    let taken = [0, 1, 2].map(|tenant| take_all(&mut queue, tenant));
    assert_eq!(taken, [384, 96, 24]);
    assert!(queue.try_take(&3, 8), "one that holds nothing may take all that is free");
    assert!(!queue.try_take(&4, 1));
}

#[test]
fn what_is_kept_gives_twelve_more_tenants_a_few_each() {
    let bounds = Bounds { capacity: 384, held_per_free: 3, kept: 48, waiters_max: 0 };
    let mut queue = FairQueue::new(bounds);
    let taken = Vec::from_iter((0..14).map(|tenant| take_all(&mut queue, tenant)));
    assert_eq!(taken[..2], [288, 48]);
    assert_eq!(taken[2..], [4; 12]);
}

#[test]
fn busy_tenants_end_up_with_equal_shares_whoever_came_first() {
    let mut queue = queue(700, 3);
    let first_share = take_all(&mut queue, 0);
    for _ in 0..900 {
        queue.enqueue(&0, 1).unwrap();
        queue.enqueue(&1, 1).unwrap();
    }
    for _ in 0..first_share {
        queue.release(&0, 1);
        while queue.grant().is_some() {}
    }
    let usage = queue.usage();
    assert!((299..=301).contains(&usage.held_by_busiest), "{usage:?}");
    assert!((599..=601).contains(&usage.held), "{usage:?}");
}

#[test]
fn tenants_take_turns_however_many_waiters_each_has() {
    let mut queue = queue(1, usize::MAX);
    let mut waiters = Vec::new();
    for tenant in [0, 0, 0, 0, 1, 2, 2] {
        waiters.push((queue.enqueue(&tenant, 1).unwrap(), tenant));
    }
    let mut served = Vec::new();
    while let Some(granted) = queue.grant() {
        let (_, tenant) = waiters.iter().find(|(waiter, _)| *waiter == granted).unwrap();
        served.push(*tenant);
        queue.release(tenant, 1);
    }
    assert_eq!(served, [0, 1, 2, 0, 2, 0, 0]);
}

#[test]
fn a_ceiling_holds_back_only_those_who_have_reached_it() {
    let mut queue = queue(100, 7);
    queue.set_ceiling(Some(4));
    assert_eq!(take_all(&mut queue, 0), 4);
    let waiter = queue.enqueue(&0, 1).unwrap();
    assert!(queue.try_take(&1, 1));
    assert_eq!(queue.grant(), None);
    assert_eq!(queue.load(&0), Load { own: 5, busiest_other: 1 });
    queue.set_ceiling(None);
    assert_eq!(queue.grant(), Some(waiter));
}

/// SplitMix64.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^= mixed >> 31;
        (mixed % bound as u64) as usize
    }
}

/// The rules with plain lists, beside the queue that has to follow them.
struct Model {
    queue: FairQueue<usize>,
    bounds: Bounds,
    ceiling: Option<usize>,
    /// For each tenant, the amounts that it holds.
    holdings: [Vec<usize>; TENANTS],
    /// For each tenant, its waiters and their amounts.
    lines: [VecDeque<(WaiterId, usize)>; TENANTS],
    /// The tenants that wait; the one that was served last is last.
    turns: Vec<usize>,
    grants_total: usize,
}

impl Model {
    fn new(bounds: Bounds) -> Self {
        Self {
            queue: FairQueue::new(bounds),
            bounds,
            ceiling: None,
            holdings: Default::default(),
            lines: Default::default(),
            turns: Vec::new(),
            grants_total: 0,
        }
    }

    fn held_by(&self, tenant: usize) -> usize {
        self.holdings[tenant].iter().sum()
    }

    fn held(&self) -> usize {
        self.holdings.iter().flatten().sum()
    }

    fn fits(&self, tenant: usize, amount: usize) -> bool {
        let own = self.held_by(tenant);
        let mut kept_free = self.bounds.kept.max(own / self.bounds.held_per_free);
        if own == 0 || 12 * (own + amount) <= self.bounds.kept {
            kept_free = 0;
        }
        let is_below_ceiling = own == 0 || self.ceiling.is_none_or(|ceiling| own < ceiling);
        is_below_ceiling && self.held() + amount + kept_free <= self.bounds.capacity
    }

    fn ask(&mut self, tenant: usize, amount: usize) {
        let is_due = self.lines[tenant].is_empty() && self.fits(tenant, amount);
        assert_eq!(self.queue.try_take(&tenant, amount), is_due);
        if is_due {
            self.holdings[tenant].push(amount);
            return;
        }
        let enqueued = self.queue.enqueue(&tenant, amount);
        if self.lines[tenant].len() == self.bounds.waiters_max {
            assert_eq!(enqueued, Err(QueueFull));
            return;
        }
        if self.lines[tenant].is_empty() {
            self.turns.push(tenant);
        }
        self.lines[tenant].push_back((enqueued.unwrap(), amount));
    }

    fn release(&mut self, tenant: usize) {
        if let Some(amount) = self.holdings[tenant].pop() {
            self.queue.release(&tenant, amount);
        }
    }

    fn cancel(&mut self, tenant: usize, position: usize) {
        if let Some((waiter, _)) = self.lines[tenant].remove(position) {
            self.queue.cancel(&tenant, waiter);
        }
        if self.lines[tenant].is_empty() {
            self.turns.retain(|waiting| *waiting != tenant);
        }
    }

    fn next_tenant(&self) -> Option<usize> {
        let waiting = self.turns.iter().copied();
        let ready = waiting.filter(|tenant| self.fits(*tenant, self.lines[*tenant][0].1));
        // Of equal ones this answers the first.
        ready.min_by_key(|tenant| self.held_by(*tenant))
    }

    /// The queue serves all that can be served, in the model's order.
    fn serve(&mut self) {
        while let Some(tenant) = self.next_tenant() {
            let (waiter, amount) = self.lines[tenant].pop_front().unwrap();
            assert_eq!(self.queue.grant(), Some(waiter));
            self.holdings[tenant].push(amount);
            self.turns.retain(|waiting| *waiting != tenant);
            if !self.lines[tenant].is_empty() {
                self.turns.push(tenant);
            }
            self.grants_total += 1;
        }
        assert_eq!(self.queue.grant(), None);
    }

    fn compare(&self) {
        let is_present =
            |tenant: &usize| self.held_by(*tenant) > 0 || !self.lines[*tenant].is_empty();
        let expected = Usage {
            capacity: self.bounds.capacity,
            held: self.held(),
            held_by_busiest: (0..TENANTS).map(|tenant| self.held_by(tenant)).max().unwrap(),
            waiters: self.lines.iter().map(VecDeque::len).sum(),
            tenants: (0..TENANTS).filter(is_present).count(),
        };
        assert_eq!(self.queue.usage(), expected);
        assert!(expected.held <= expected.capacity);
        let wanted: usize = self.lines[0].iter().map(|(_, amount)| amount).sum();
        assert_eq!(self.queue.load(&0).own, self.held_by(0) + wanted);
    }
}

/// Answers how many waiters were served.
fn run_model(seed: u64) -> usize {
    let mut random = Random(seed);
    let bounds = Bounds {
        capacity: 1 + random.below(60),
        held_per_free: [1, 3, 7, usize::MAX][random.below(4)],
        kept: [0, random.below(40)][random.below(2)],
        waiters_max: random.below(12),
    };
    let amount_max = 1 + random.below(bounds.capacity);
    let mut model = Model::new(bounds);
    for _ in 0..500 {
        // The first tenants are the greedy ones.
        let tenant = random.below(TENANTS).min(random.below(TENANTS));
        match random.below(20) {
            0 => {
                model.ceiling = [None, Some(random.below(bounds.capacity))][random.below(2)];
                model.queue.set_ceiling(model.ceiling);
            }
            1..=2 => model.cancel(tenant, random.below(4)),
            3..=10 => model.release(tenant),
            _ => model.ask(tenant, random.below(amount_max + 1)),
        }
        model.serve();
        model.compare();
    }

    // When holders give back what they have, every waiter is served, and nothing is remembered.
    while let Some(tenant) = (0..TENANTS).find(|tenant| !model.holdings[*tenant].is_empty()) {
        model.release(tenant);
        model.serve();
    }
    assert_eq!(model.queue.usage(), Usage { capacity: bounds.capacity, ..Usage::default() });
    model.grants_total
}

#[test]
fn the_queue_follows_its_model() {
    let mut grants_total = 0;
    for seed in 0..300 {
        println!("seed {seed}");
        grants_total += run_model(seed);
    }
    assert!(grants_total > 5_000, "too few had to wait: {grants_total}");
}
