//! How groups, keyspaces and services share what a node has once.
//!
//! The rule is that of shared packet buffers (Choudhury and Hahne, "Dynamic queue length thresholds
//! for shared-memory packet switches", 1998): a group may hold as much as is still free. One busy
//! group gets half, two get a third each, and whoever comes next always finds as much room as each
//! of the busy ones has, without anybody counting groups or setting shares.

use alloc::sync::Arc;
use core::sync::atomic::{AtomicUsize, Ordering};

/// Whether a group that holds `own` of `total` may take `more`, where there is room for `total_max`.
#[must_use]
pub const fn allows(own: usize, more: usize, total: usize, total_max: usize) -> bool {
    own.saturating_add(more) <= total_max.saturating_sub(total)
}

/// A number of things of one kind. Cheap to clone; clones are the same things.
#[derive(Clone, Debug)]
pub struct Pool {
    total: Arc<AtomicUsize>,
    total_max: usize,
}

impl Pool {
    /// So many things.
    #[must_use]
    pub fn new(total_max: usize) -> Self {
        Self { total: Arc::default(), total_max }
    }

    /// The part of one user, which has taken nothing yet.
    #[must_use]
    pub fn share(&self) -> Share {
        Share { pool: self.clone(), own: Arc::default() }
    }
}

/// What one user has of a pool. Cheap to clone; clones are the same part.
#[derive(Clone, Debug)]
pub struct Share {
    pool: Pool,
    own: Arc<AtomicUsize>,
}

impl Share {
    /// Takes some, until what it answers is dropped; `None` when the user has its share.
    pub fn take(&self, count: usize) -> Option<Taken> {
        // Counted first, so that two that take at once see each other.
        let own = self.own.fetch_add(count, Ordering::Relaxed);
        let fits =
            |total: usize| allows(own, count, total, self.pool.total_max).then(|| total + count);
        let taken = self.pool.total.try_update(Ordering::Relaxed, Ordering::Relaxed, fits);
        if taken.is_err() {
            self.own.fetch_sub(count, Ordering::Relaxed);
            return None;
        }
        Some(Taken { share: self.clone(), count })
    }

    /// Whether the user may take more at the moment.
    #[must_use]
    pub fn has_room(&self) -> bool {
        allows(self.taken(), 1, self.pool.total.load(Ordering::Relaxed), self.pool.total_max)
    }

    /// Counts some that the user has already, whether they fit or not.
    #[must_use]
    pub fn hold(&self, count: usize) -> Taken {
        let mut taken = Taken { share: self.clone(), count: 0 };
        taken.resize(count);
        taken
    }

    /// How much the user has.
    #[must_use]
    pub fn taken(&self) -> usize {
        self.own.load(Ordering::Relaxed)
    }
}

/// Something of a pool, given back when it is dropped.
#[derive(Debug)]
pub struct Taken {
    share: Share,
    count: usize,
}

impl Taken {
    /// Has so many from now on, whether they fit or not.
    pub fn resize(&mut self, count: usize) {
        for counter in [&self.share.own, &self.share.pool.total] {
            if count > self.count {
                counter.fetch_add(count - self.count, Ordering::Relaxed);
            } else {
                counter.fetch_sub(self.count - count, Ordering::Relaxed);
            }
        }
        self.count = count;
    }
}

impl Drop for Taken {
    fn drop(&mut self) {
        self.resize(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What each of some groups gets that take as much as they may, one unit in turn.
    fn greedy(groups: usize, total_max: usize) -> Vec<usize> {
        let mut held = vec![0; groups];
        loop {
            let before = held.clone();
            for group in 0..groups {
                let total = held.iter().sum();
                if allows(held[group], 1, total, total_max) {
                    held[group] += 1;
                }
            }
            if held == before {
                return held;
            }
        }
    }

    #[test]
    fn busy_groups_get_equal_shares_and_leave_one_free() {
        for groups in [1, 2, 3, 9] {
            let held = greedy(groups, 1_000);
            let share = 1_000 / (groups + 1);
            assert!(held.iter().all(|held| held.abs_diff(share) <= 1), "{groups}: {held:?}");
            let total: usize = held.iter().sum();
            assert!(allows(0, share - 1, total, 1_000), "a quiet group finds room");
            assert!(total <= 1_000);
        }
    }

    #[test]
    fn nothing_overflows() {
        assert!(!allows(usize::MAX, usize::MAX, 0, 10));
        assert!(!allows(0, 1, usize::MAX, 10));
        assert!(allows(0, 0, 10, 10));
    }

    #[test]
    fn a_busy_user_gets_half_and_a_quiet_one_finds_room() {
        let pool = Pool::new(100);
        let (busy, quiet) = (pool.share(), pool.share());
        let held: Vec<_> = core::iter::from_fn(|| busy.take(1)).collect();
        assert_eq!((held.len(), busy.taken()), (50, 50));
        let some = quiet.take(25).expect("as much as is still free");
        assert!(quiet.take(1).is_none(), "25 are left, and it has as many");
        drop(held);
        assert_eq!(busy.taken(), 0);
        assert!(quiet.take(25).is_some());
        drop(some);
        assert_eq!((quiet.taken(), pool.total.load(Ordering::Relaxed)), (0, 0));
    }

    #[test]
    fn what_was_refused_was_not_taken() {
        let share = Pool::new(10).share();
        assert!(share.take(11).is_none());
        assert_eq!(share.taken(), 0);
        assert!(share.take(10).is_some());
    }

    #[test]
    fn what_is_held_already_counts_beyond_the_bound() {
        let pool = Pool::new(10);
        let (full, other) = (pool.share(), pool.share());
        let mut held = full.hold(4);
        assert!(full.has_room());
        held.resize(30);
        assert!(!full.has_room() && !other.has_room() && other.take(1).is_none());
        held.resize(1);
        assert!(full.has_room() && other.take(9).is_some());
        drop(held);
        assert_eq!((full.taken(), other.taken()), (0, 0));
    }
}
