//! The watches of a keyspace at a node without a replica: one subscription at a holder feeds them all.
//!
//! ```text
//! calls     what is asked of a holder, and who is asked when one does not answer
//! watcher   one watch
//! compat    the switch for clusters whose holders may not know those calls
//! ```
//!
//! This is the driver of [`WatchRelay`], which decides.

mod calls;
mod compat;
mod watcher;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use onefold_kv_core::watch::{Errand, Pulled, RelayStatus, WatchRelay};
use onefold_transport::Peers;
use onefold_types::{GroupId, Revision};
use onefold_worker::spawn;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use super::{Relay, Route};

pub(crate) use self::calls::register_subscriptions;
pub(crate) use self::watcher::SubscribedWatcher;

/// Watches of a keyspace that ask for their admission at once. They leave room on the connection for other calls.
const ADMISSIONS_MAX: usize = 64;

/// Watches of a keyspace that read a holder's history at once.
const HISTORY_READS_MAX: usize = 4;

/// A node's subscriptions.
#[derive(Default)]
pub(super) struct Subscriptions {
    /// See [`Subscriptions::allow`].
    are_withheld: AtomicBool,
    by_group: Mutex<BTreeMap<GroupId, Weak<Subscription>>>,
}

/// The subscription to one keyspace. Its task ends a while after the last watch, or with the keyspace.
pub(crate) struct Subscription {
    group: GroupId,
    peers: Peers,
    route: watch::Receiver<Route>,
    relay: Mutex<WatchRelay>,
    /// The node's other requests for the keyspace, whose weak reads must not be older than an event.
    calls: Arc<Relay>,
    /// The relay may want another errand than the one under way.
    hurried: Notify,
    /// The number of the last errand that has ended.
    heard: watch::Sender<u64>,
    admissions: Semaphore,
    history_reads: Semaphore,
}

impl Subscriptions {
    /// How those that run stand.
    pub(super) fn statuses(&self) -> Vec<(GroupId, RelayStatus)> {
        let by_group = self.by_group.lock();
        let running = by_group.values().filter_map(Weak::upgrade);
        running.map(|subscription| (subscription.group, subscription.status())).collect()
    }

    /// The subscription that serves new watches of a keyspace. None where this node's replica does, and where each
    /// has to poll. `relay_of` is called only if a subscription starts.
    pub(super) fn find_or_start(
        &self,
        group: GroupId,
        peers: &Peers,
        route: watch::Receiver<Route>,
        relay_of: impl FnOnce(&watch::Receiver<Route>) -> Arc<Relay>,
    ) -> Option<Arc<Subscription>> {
        let is_elsewhere = route.borrow().holders.is_some();
        if !is_elsewhere || self.are_withheld.load(Ordering::SeqCst) {
            return None;
        }
        let mut by_group = self.by_group.lock();
        let known = by_group.get(&group).and_then(Weak::upgrade);
        if let Some(running) = known.filter(|subscription| subscription.relay.lock().keep()) {
            return Some(running);
        }
        let calls = relay_of(&route);
        let subscription = Subscription::start(group, peers.clone(), route, calls);
        by_group.retain(|_, known| known.strong_count() > 0);
        by_group.insert(group, Arc::downgrade(&subscription));
        Some(subscription)
    }
}

impl Subscription {
    fn start(
        group: GroupId,
        peers: Peers,
        mut route: watch::Receiver<Route>,
        calls: Arc<Relay>,
    ) -> Arc<Self> {
        let subscription = Arc::new(Self {
            group,
            peers,
            route: route.clone(),
            relay: Mutex::default(),
            calls,
            hurried: Notify::new(),
            heard: watch::Sender::new(0),
            admissions: Semaphore::new(ADMISSIONS_MAX),
            history_reads: Semaphore::new(HISTORY_READS_MAX),
        });
        subscription.take_route(&mut route);
        spawn(subscription.clone().run(route));
        subscription
    }

    /// The newest revision that this node has told a client.
    pub(crate) fn seen(&self) -> Revision {
        self.calls.seen()
    }

    fn status(&self) -> RelayStatus {
        self.relay.lock().status()
    }

    /// Makes one call after the other, until the relay has ended.
    async fn run(self: Arc<Self>, mut route: watch::Receiver<Route>) {
        let began = Instant::now();
        loop {
            let pause = self.relay.lock().pause(began.elapsed());
            if pause.is_zero() {
                // This node's own replica answers without ever yielding.
                yield_now().await;
            } else {
                sleep(pause).await;
            }
            if route.has_changed().unwrap_or(true) {
                self.take_route(&mut route);
            }
            self.relay.lock().set_seen(self.seen());
            let errand = self.relay.lock().next_errand(began.elapsed());
            let Some(errand) = errand else { break };
            let answer = tokio::select! {
                biased;
                answer = self.carry_out(&errand) => answer,
                () = self.until_superseded(&errand, &mut route) => continue,
            };
            let number = self.relay.lock().heard(&errand, answer, began.elapsed());
            self.heard.send_replace(number);
        }
        self.heard.send_replace(u64::MAX);
    }

    async fn carry_out(&self, errand: &Errand) -> Option<Pulled> {
        let holder = errand.holder?;
        let answer = tokio::select! {
            biased;
            answer = self.pull(holder, errand.pull.clone(), errand.timeout) => answer,
            error = self.until_hung(holder, errand.pull.wait) => Err(error),
        };
        if let Err(error) = &answer {
            tracing::debug!(group = %self.group, ?holder, %error, "watches turn to another replica");
        }
        answer.ok()
    }

    async fn until_superseded(&self, errand: &Errand, route: &mut watch::Receiver<Route>) {
        loop {
            let is_superseded = self.relay.lock().is_superseded(errand);
            if is_superseded {
                return;
            }
            tokio::select! {
                () = self.hurried.notified() => {}
                _ = route.changed() => self.take_route(route),
            }
        }
    }

    fn take_route(&self, route: &mut watch::Receiver<Route>) {
        let is_forgotten = route.has_changed().is_err();
        let holders = route.borrow_and_update().holders.clone();
        let mut relay = self.relay.lock();
        if is_forgotten {
            relay.end("this node serves the keyspace no more");
        } else if let Some(holders) = holders {
            relay.set_holders(holders.in_turn().collect());
        } else {
            relay.set_own_holder();
        }
    }

    /// Has a holder say at once how far the store is, and waits for that call to end. All who wait share it.
    async fn refresh(&self) {
        let number = self.relay.lock().hurry();
        self.hurried.notify_one();
        let mut heard = self.heard.subscribe();
        // The sender is a part of this subscription, so the wait cannot fail.
        let _ = heard.wait_for(|heard| *heard >= number).await;
    }
}
