//! A fair queue in which tasks wait. It needs no runtime; deadlines are the caller's.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::future::poll_fn;
use core::task::{Context, Poll, Waker};
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::queue::{Bounds, FairQueue, Load, QueueFull, Usage, WaiterId};

/// A semaphore that tenants share by the rules of [`FairQueue`]. Cheap to clone; clones are the same resource.
#[derive(Clone, Debug)]
pub struct FairPool<K>(Arc<Mutex<State<K>>>);

#[derive(Debug)]
struct State<K> {
    queue: FairQueue<K>,
    /// Of those who still wait.
    wakers: BTreeMap<WaiterId, Waker>,
}

impl<K: Clone + Ord> FairPool<K> {
    /// A resource of which nothing is held.
    ///
    /// # Panics
    /// If [`Bounds::held_per_free`] is 0.
    pub fn new(bounds: Bounds) -> Self {
        let state = State { queue: FairQueue::new(bounds), wakers: BTreeMap::new() };
        Self(Arc::new(Mutex::new(state)))
    }

    /// Takes an amount, if that needs no wait.
    pub fn try_take(&self, tenant: &K, amount: usize) -> Option<Permit<K>> {
        let is_taken = self.lock().queue.try_take(tenant, amount);
        is_taken.then(|| self.permit(tenant, amount, None))
    }

    /// Waits for an amount; more than the capacity counts as the capacity. Dropping the future gives up its
    /// place in the line, or what it has been granted.
    ///
    /// # Errors
    /// [`QueueFull`], at once.
    pub async fn take(&self, tenant: &K, amount: usize) -> Result<Permit<K>, QueueFull> {
        let mut permit = self.take_or_enqueue(tenant, amount)?;
        poll_fn(|context| permit.poll_granted(context)).await;
        Ok(permit)
    }

    /// See [`FairQueue::set_ceiling`].
    pub fn set_ceiling(&self, ceiling: Option<usize>) {
        self.change(|state| state.queue.set_ceiling(ceiling));
    }

    /// How a tenant stands beside the others.
    pub fn load(&self, tenant: &K) -> Load {
        self.lock().queue.load(tenant)
    }

    /// What is held and waited for.
    pub fn usage(&self) -> Usage {
        self.lock().queue.usage()
    }

    fn take_or_enqueue(&self, tenant: &K, amount: usize) -> Result<Permit<K>, QueueFull> {
        let mut state = self.lock();
        let amount = amount.min(state.queue.capacity());
        if state.queue.try_take(tenant, amount) {
            return Ok(self.permit(tenant, amount, None));
        }
        let waiter = state.queue.enqueue(tenant, amount)?;
        state.wakers.insert(waiter, Waker::noop().clone());
        Ok(self.permit(tenant, amount, Some(waiter)))
    }

    fn permit(&self, tenant: &K, amount: usize, waiter: Option<WaiterId>) -> Permit<K> {
        Permit { pool: self.clone(), tenant: tenant.clone(), amount, waiter }
    }

    /// Makes a change, and wakes those who can be served after it.
    fn change(&self, change: impl FnOnce(&mut State<K>)) {
        let mut served: Vec<Waker> = Vec::new();
        let mut state = self.lock();
        change(&mut state);
        while let Some(waiter) = state.queue.grant() {
            served.extend(state.wakers.remove(&waiter));
        }
        drop(state);
        for waker in served {
            waker.wake();
        }
    }

    fn lock(&self) -> MutexGuard<'_, State<K>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An amount that a tenant holds until this is dropped.
#[derive(Debug)]
pub struct Permit<K: Clone + Ord> {
    pool: FairPool<K>,
    tenant: K,
    amount: usize,
    /// Set only inside [`FairPool::take`], until the grant has been seen.
    waiter: Option<WaiterId>,
}

impl<K: Clone + Ord> Permit<K> {
    /// Who holds it.
    pub fn tenant(&self) -> &K {
        &self.tenant
    }

    /// How much it is.
    pub fn amount(&self) -> usize {
        self.amount
    }

    /// Adds another permit to this one.
    ///
    /// # Panics
    /// If that is of another pool or tenant.
    pub fn merge(&mut self, mut other: Self) {
        let is_alike = Arc::ptr_eq(&self.pool.0, &other.pool.0) && self.tenant == other.tenant;
        assert!(is_alike, "only permits of one pool and tenant are merged");
        self.amount += core::mem::take(&mut other.amount);
    }

    /// Gives back what is above this amount.
    pub fn shrink_to(&mut self, amount: usize) {
        let excess = self.amount.saturating_sub(amount);
        if excess == 0 {
            return;
        }
        self.amount = amount;
        self.pool.change(|state| state.queue.release(&self.tenant, excess));
    }

    fn poll_granted(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let Some(waiter) = self.waiter else { return Poll::Ready(()) };
        if let Some(waker) = self.pool.lock().wakers.get_mut(&waiter) {
            waker.clone_from(context.waker());
            return Poll::Pending;
        }
        self.waiter = None;
        Poll::Ready(())
    }
}

impl<K: Clone + Ord> Drop for Permit<K> {
    fn drop(&mut self) {
        let Some(waiter) = self.waiter else {
            self.shrink_to(0);
            return;
        };
        self.pool.change(|state| {
            let is_waiting = state.wakers.remove(&waiter).is_some();
            if is_waiting {
                state.queue.cancel(&self.tenant, waiter);
            } else {
                state.queue.release(&self.tenant, self.amount);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use core::pin::pin;
    use core::sync::atomic::{AtomicUsize, Ordering};
    use std::task::Wake;

    use super::*;

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn pool(capacity: usize) -> FairPool<char> {
        FairPool::new(Bounds { capacity, held_per_free: usize::MAX, kept: 0, waiters_max: 2 })
    }

    #[test]
    fn a_waiter_is_woken_when_enough_has_been_given_back() {
        let wakes = Arc::new(Wakes::default());
        let waker = Waker::from(Arc::clone(&wakes));
        let mut context = Context::from_waker(&waker);
        let pool = pool(10);
        let mut held = pool.try_take(&'a', 6).unwrap();
        held.merge(pool.try_take(&'a', 4).unwrap());
        let mut waiting = pin!(pool.take(&'b', 5));
        assert!(waiting.as_mut().poll(&mut context).is_pending());

        held.shrink_to(6);
        assert_eq!(wakes.0.load(Ordering::Relaxed), 0);
        held.shrink_to(5);
        assert_eq!(wakes.0.load(Ordering::Relaxed), 1);
        let Poll::Ready(Ok(granted)) = waiting.as_mut().poll(&mut context) else {
            panic!("it has been served")
        };
        assert_eq!(granted.amount(), 5);
        drop(granted);
        drop(held);
        assert_eq!(pool.usage(), Usage { capacity: 10, ..Usage::default() });
    }

    #[test]
    fn a_waiter_that_is_dropped_passes_on_its_place_or_its_grant() {
        let mut context = Context::from_waker(Waker::noop());
        let pool = pool(1);
        let held = pool.try_take(&'a', 1).unwrap();
        let mut first = Box::pin(pool.take(&'b', 1));
        let mut second = Box::pin(pool.take(&'b', 1));
        let mut oversized = Box::pin(pool.take(&'c', 1000));
        assert!(first.as_mut().poll(&mut context).is_pending());
        assert!(second.as_mut().poll(&mut context).is_pending());
        assert!(oversized.as_mut().poll(&mut context).is_pending());
        let refused = pin!(pool.take(&'b', 1));
        assert!(matches!(refused.poll(&mut context), Poll::Ready(Err(QueueFull))));

        drop(first);
        drop(held);
        assert!(oversized.as_mut().poll(&mut context).is_pending(), "the second has the grant");
        drop(second);
        assert!(oversized.as_mut().poll(&mut context).is_ready());
        assert_eq!(pool.usage(), Usage { capacity: 1, ..Usage::default() });
    }
}
