//! Who gets how much of a resource, and who comes next.

use alloc::collections::BTreeMap;

use thiserror::Error;

/// [`Bounds::kept`] is enough for so many tenants.
const GUARANTEED_TENANTS: usize = 12;

/// The size of a resource, in a unit of the caller's choice.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// What all tenants together may hold.
    pub capacity: usize,
    /// A tenant gets more only while it holds at most so many times what then stays free: with 3, one alone
    /// gets three quarters. Above `capacity`, nothing is kept free. Never 0.
    pub held_per_free: usize,
    /// So much is only for tenants that hold nothing, or stay within a twelfth of it. Without it, what is free
    /// shrinks by the same factor with each greedy tenant.
    pub kept: usize,
    /// Most waiters of one tenant.
    pub waiters_max: usize,
}

/// A place in a tenant's line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WaiterId(u64);

/// The tenant has [`Bounds::waiters_max`] waiters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("too many of this tenant's requests are waiting; try again later")]
pub struct QueueFull;

/// A queue at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// [`Bounds::capacity`].
    pub capacity: usize,
    /// What all tenants hold.
    pub held: usize,
    /// What the tenant with most holds.
    pub held_by_busiest: usize,
    /// The waiters of all tenants.
    pub waiters: usize,
    /// Tenants that hold something or wait.
    pub tenants: usize,
}

/// One tenant beside the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// What it holds and waits for.
    pub own: usize,
    /// The most that another tenant holds.
    pub busiest_other: usize,
}

impl Load {
    /// The larger of each number.
    #[must_use]
    pub fn peak(self, other: Self) -> Self {
        Self {
            own: self.own.max(other.own),
            busiest_other: self.busiest_other.max(other.busiest_other),
        }
    }
}

/// A resource that tenants share.
///
/// - A tenant's waiters are served in the order of their arrival.
/// - The tenant that holds least goes first, and those that hold the same take turns. One whose next waiter
///   does not fit holds up no other tenant.
/// - Nothing is ever taken back. So each tenant leaves a part free for those who come later
///   ([`Bounds::held_per_free`], [`Bounds::kept`]); one that holds nothing may take all that is free.
///
/// After each change the caller takes all that [`grant`](Self::grant) has. Only tenants that hold something or
/// wait take memory, and a grant looks at each of them.
#[derive(Debug)]
pub struct FairQueue<K> {
    bounds: Bounds,
    ceiling: usize,
    held: usize,
    waiters: usize,
    /// Numbers the waiters and the turns.
    clock: u64,
    lines: BTreeMap<K, Line>,
}

/// What one tenant holds and waits for.
#[derive(Debug, Default)]
struct Line {
    held: usize,
    /// The amount that each one waits for.
    waiters: BTreeMap<WaiterId, usize>,
    /// The sum of those amounts.
    wanted: usize,
    /// When it began to wait, or was last served.
    since: u64,
}

impl<K: Clone + Ord> FairQueue<K> {
    /// A resource of which nothing is held.
    ///
    /// # Panics
    /// If [`Bounds::held_per_free`] is 0.
    pub fn new(bounds: Bounds) -> Self {
        assert!(bounds.held_per_free > 0, "a tenant may hold something");
        Self { bounds, ceiling: usize::MAX, held: 0, waiters: 0, clock: 0, lines: BTreeMap::new() }
    }

    /// What all tenants together may hold.
    pub fn capacity(&self) -> usize {
        self.bounds.capacity
    }

    /// From now on a tenant that holds this much gets no more. One that holds nothing is never held back.
    pub fn set_ceiling(&mut self, ceiling: Option<usize>) {
        self.ceiling = ceiling.unwrap_or(usize::MAX).max(1);
    }

    /// Gives a tenant an amount, if that fits now and overtakes none of its waiters.
    pub fn try_take(&mut self, tenant: &K, amount: usize) -> bool {
        let line = self.lines.get(tenant);
        let has_waiters = line.is_some_and(|line| !line.waiters.is_empty());
        let own = line.map_or(0, |line| line.held);
        if has_waiters || !self.fits(own, amount) {
            return false;
        }
        if amount == 0 {
            return true;
        }
        self.held += amount;
        if let Some(line) = self.lines.get_mut(tenant) {
            line.held += amount;
        } else {
            self.lines.insert(tenant.clone(), Line { held: amount, ..Line::default() });
        }
        true
    }

    /// Lets a tenant wait for an amount.
    ///
    /// # Errors
    /// [`QueueFull`].
    ///
    /// # Panics
    /// If the amount is above the capacity: it would wait forever.
    pub fn enqueue(&mut self, tenant: &K, amount: usize) -> Result<WaiterId, QueueFull> {
        assert!(amount <= self.bounds.capacity, "a waiter can be served");
        let waiters = self.lines.get(tenant).map_or(0, |line| line.waiters.len());
        if waiters >= self.bounds.waiters_max {
            return Err(QueueFull);
        }
        self.clock += 1;
        let waiter = WaiterId(self.clock);
        let line = self.lines.entry(tenant.clone()).or_default();
        if line.waiters.is_empty() {
            line.since = self.clock;
        }
        line.waiters.insert(waiter, amount);
        line.wanted += amount;
        self.waiters += 1;
        Ok(waiter)
    }

    /// Takes a waiter out of its line, unless it has been served.
    pub fn cancel(&mut self, tenant: &K, waiter: WaiterId) {
        let Some(line) = self.lines.get_mut(tenant) else { return };
        let Some(amount) = line.waiters.remove(&waiter) else { return };
        line.wanted -= amount;
        self.waiters -= 1;
        self.forget_if_idle(tenant);
    }

    /// Takes back an amount.
    ///
    /// # Panics
    /// If the tenant does not hold that much.
    pub fn release(&mut self, tenant: &K, amount: usize) {
        if amount == 0 {
            return;
        }
        let line = self.lines.get_mut(tenant).expect("only a tenant that holds something releases");
        line.held = line.held.checked_sub(amount).expect("a tenant releases only what it holds");
        self.held -= amount;
        self.forget_if_idle(tenant);
    }

    /// Serves the next waiter, if one fits. Its tenant then holds its amount.
    pub fn grant(&mut self) -> Option<WaiterId> {
        if self.waiters == 0 {
            return None;
        }
        let ready = self.lines.iter().filter(|(_, line)| self.is_ready(line));
        let (tenant, _) = ready.min_by_key(|(_, line)| (line.held, line.since))?;
        let tenant = tenant.clone();
        let line = self.lines.get_mut(&tenant)?;
        let (waiter, amount) = line.waiters.pop_first()?;
        self.clock += 1;
        line.since = self.clock;
        line.wanted -= amount;
        line.held += amount;
        self.held += amount;
        self.waiters -= 1;
        self.forget_if_idle(&tenant);
        Some(waiter)
    }

    /// How a tenant stands beside the others.
    pub fn load(&self, tenant: &K) -> Load {
        let mut load = Load::default();
        for (holder, line) in &self.lines {
            if holder == tenant {
                load.own = line.held + line.wanted;
            } else {
                load.busiest_other = load.busiest_other.max(line.held);
            }
        }
        load
    }

    /// What is held and waited for.
    pub fn usage(&self) -> Usage {
        Usage {
            capacity: self.bounds.capacity,
            held: self.held,
            held_by_busiest: self.lines.values().map(|line| line.held).max().unwrap_or(0),
            waiters: self.waiters,
            tenants: self.lines.len(),
        }
    }

    fn is_ready(&self, line: &Line) -> bool {
        line.waiters.first_key_value().is_some_and(|(_, amount)| self.fits(line.held, *amount))
    }

    fn fits(&self, own: usize, amount: usize) -> bool {
        let free = self.bounds.capacity - self.held;
        let Some(left_free) = free.checked_sub(amount) else { return false };
        let Bounds { held_per_free, kept, .. } = self.bounds;
        let is_guaranteed = own == 0 || own + amount <= kept / GUARANTEED_TENANTS;
        let must_stay_free = if is_guaranteed { 0 } else { kept.max(own / held_per_free) };
        own < self.ceiling && left_free >= must_stay_free
    }

    fn forget_if_idle(&mut self, tenant: &K) {
        if self.lines.get(tenant).is_some_and(|line| line.held == 0 && line.waiters.is_empty()) {
            self.lines.remove(tenant);
        }
    }
}
