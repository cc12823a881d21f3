//! How many requests a tenant may have at work, so that those of quieter ones stay quick.
//!
//! A request that has been let in still queues behind all others at work: for a thread, the log, a disk. No
//! fixed number suits that. A lone tenant needs hundreds at work to fill its batches, and with slow disks
//! these delay nobody. So the number follows the delays of the quieter tenants, as a congestion window does.

use alloc::collections::BTreeMap;
use core::time::Duration;

use super::queue::Load;

/// By default a request is delayed when it takes more than so many percent of what is usual for its kind.
const DELAYED_PERCENT: u32 = 150;

/// The window opens when no quieter tenant has had a request for this long.
const HOLD_TIME: Duration = Duration::from_secs(2);

/// What is usual for a kind of request is learned anew when it could not be checked for this long.
const USUAL_LIFETIME: Duration = Duration::from_secs(3600);

/// Kinds of requests whose usual duration is remembered.
const KINDS_MAX: usize = 4096;

/// Finds the ceiling of a [`FairQueue`](super::FairQueue) of requests.
///
/// `K` is a kind of request whose durations are alike, such as the small reads of one tenant. Times are counted
/// from any fixed moment.
#[derive(Debug)]
pub struct Window<K> {
    width_min: usize,
    width_max: usize,
    delayed_percent: u32,
    /// `None` while it is open.
    width: Option<usize>,
    opens_at: Duration,
    usual: BTreeMap<K, Usual>,
}

/// About the median duration of a kind of request, while no other tenant is much busier than its own.
#[derive(Debug)]
struct Usual {
    duration: Duration,
    checked_at: Duration,
}

impl<K: Ord> Window<K> {
    /// An open window. It never gets narrower than `width_min`, and is open again from `width_max` on.
    pub fn new(width_min: usize, width_max: usize) -> Self {
        Self {
            width_min,
            width_max,
            delayed_percent: DELAYED_PERCENT,
            width: None,
            opens_at: Duration::ZERO,
            usual: BTreeMap::new(),
        }
    }

    /// The same window, for which a request is delayed beyond so many percent of what is usual.
    #[must_use]
    pub fn tolerating(self, delayed_percent: u32) -> Self {
        Self { delayed_percent, ..self }
    }

    /// Most requests that one tenant should have at work; `None` for any number.
    pub fn width(&self, now: Duration) -> Option<usize> {
        self.width.filter(|_| now < self.opens_at)
    }

    /// Takes in how long a request was at work, and the load beside it. Waits for its client must not be
    /// part of the duration.
    pub fn observe(&mut self, now: Duration, kind: K, duration: Duration, load: Load) {
        // A tenant cannot push another below twice its own requests, so equally busy ones leave each other alone.
        let narrowest = self.width_min.max(2 * load.own);
        let usual = self.usual_duration(now, &kind);
        if load.busiest_other <= narrowest {
            self.learn(now, kind, duration, usual);
        }
        if load.busiest_other < narrowest {
            return;
        }
        // What is usual can be learned only at the narrowest, so not knowing it leads there.
        let is_delayed = usual.is_none_or(|usual| duration > usual * self.delayed_percent / 100);
        let width = self.width(now);
        if is_delayed {
            let in_use = width.unwrap_or(usize::MAX).min(load.busiest_other);
            self.width = Some((in_use / 2).max(narrowest));
        } else {
            let wider = width.map(|width| width + width.div_ceil(4));
            self.width = wider.filter(|wider| *wider < self.width_max);
        }
        self.opens_at = now + HOLD_TIME;
    }

    fn usual_duration(&self, now: Duration, kind: &K) -> Option<Duration> {
        let usual = self.usual.get(kind)?;
        (now < usual.checked_at + USUAL_LIFETIME).then_some(usual.duration)
    }

    fn learn(&mut self, now: Duration, kind: K, duration: Duration, usual: Option<Duration>) {
        // Steps of bounded size settle where as many durations lie above as below, whatever the outliers are.
        let usual = usual.unwrap_or(duration);
        let step = usual / 8 + Duration::from_micros(1);
        let duration = duration.clamp(usual.saturating_sub(step), usual + step);
        self.usual.insert(kind, Usual { duration, checked_at: now });
        if self.usual.len() > KINDS_MAX {
            self.usual.pop_first();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MILLISECOND: Duration = Duration::from_millis(1);

    /// A quiet tenant beside one with so many clients, on a node that serves `parallel` requests without a delay.
    struct Node {
        window: Window<()>,
        now: Duration,
        clients: usize,
        parallel: usize,
    }

    impl Node {
        fn new(clients: usize, parallel: usize) -> Self {
            Self { window: Window::new(4, 512), now: Duration::ZERO, clients, parallel }
        }

        /// The median of what the busy tenant has at work during 200 requests of the quiet one.
        fn run(&mut self) -> usize {
            let mut at_work = Vec::new();
            for _ in 0..200 {
                let busiest_other = self.window.width(self.now).unwrap_or(512).min(self.clients);
                let duration = MILLISECOND * (busiest_other + 1).div_ceil(self.parallel) as u32;
                self.now += duration + 20 * MILLISECOND;
                self.window.observe(self.now, (), duration, Load { own: 1, busiest_other });
                at_work.push(busiest_other);
            }
            at_work.sort_unstable();
            at_work[100]
        }
    }

    #[test]
    fn a_tenant_that_delays_another_is_held_back_until_that_one_is_gone() {
        let mut node = Node::new(256, 2);
        let at_work = node.run();
        assert!((4..=9).contains(&at_work), "{at_work}");
        assert!(node.window.width(node.now).is_some());
        assert_eq!(node.window.width(node.now + HOLD_TIME), None);
    }

    #[test]
    fn a_tenant_keeps_as_many_requests_as_delay_nobody() {
        assert_eq!(Node::new(256, 1000).run(), 256);
        let at_work = Node::new(256, 50).run();
        assert!((25..=62).contains(&at_work), "{at_work}");
    }

    #[test]
    fn tenants_that_are_alone_or_equally_busy_are_not_held_back() {
        let mut window = Window::new(4, 512);
        for (own, busiest_other) in [(256, 0), (200, 256), (1, 3)] {
            for duration in [MILLISECOND, 1000 * MILLISECOND] {
                window.observe(Duration::ZERO, own, duration, Load { own, busiest_other });
                assert_eq!(window.width(Duration::ZERO), None, "{own} beside {busiest_other}");
            }
        }
    }

    #[test]
    fn an_outlier_hardly_moves_what_is_usual() {
        let mut window = Window::new(4, 512);
        let alone = Load { own: 1, busiest_other: 0 };
        window.observe(Duration::ZERO, (), MILLISECOND, alone);
        window.observe(Duration::ZERO, (), 1000 * MILLISECOND, alone);
        window.observe(Duration::ZERO, (), 3 * MILLISECOND, Load { own: 1, busiest_other: 100 });
        assert_eq!(window.width(Duration::ZERO), Some(50));
    }

    #[test]
    fn the_kinds_that_are_remembered_are_bounded() {
        let mut window = Window::new(4, 512);
        for kind in 0..2 * KINDS_MAX {
            window.observe(Duration::ZERO, kind, MILLISECOND, Load::default());
        }
        assert_eq!(window.usual.len(), KINDS_MAX);
    }
}
