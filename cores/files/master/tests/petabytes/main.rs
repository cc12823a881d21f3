//! The real master and state machine over a computed table of 10 PB, in simulated time (`docs/sizing.md`).

mod node;
mod table;
mod world;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use onefold_files_api::repairs::PatrolMetrics;
use onefold_files_chunkserver::Reporter;
use onefold_files_host::Host;
use onefold_files_master::{Master, MasterConfig};
use onefold_files_namespace::Query;

use crate::world::{VICTIM, World};

/// Set when the tasks want to be polled again before time goes on.
#[derive(Default)]
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// One term of a master. All its work ends when it is dropped.
struct Leader {
    world: World,
    master: Master<World>,
    tasks: FuturesUnordered<BoxFuture<'static, ()>>,
}

impl Leader {
    fn elect(world: &World) -> Self {
        {
            let mut state = world.state.lock();
            state.term += 1;
            state.repairs_begun = 0;
        }
        let grace = Duration::from_secs(300);
        let config =
            MasterConfig { garbage_grace: grace, undelete_grace: grace, fragment_grace: grace };
        let master = Master::new(world.clone(), config);
        world.spawn(heartbeats(world.clone(), master.clone()));
        world.spawn(master.clone().run());
        Self { world: world.clone(), master, tasks: FuturesUnordered::new() }
    }

    /// Runs until something is so, which may take `seconds_max` of simulated time.
    fn until(&mut self, what: &str, seconds_max: u64, is_so: impl Fn(&Self) -> bool) {
        let began = self.world.now();
        loop {
            self.run_ready_tasks();
            let took = self.world.now() - began;
            assert!(took <= Duration::from_secs(seconds_max), "{what} takes too long");
            if is_so(self) {
                return println!("{what}: {took:?}, {:?}", self.metrics());
            }
            let mut state = self.world.state.lock();
            let (time, wakers) = state.timers.pop_first().expect("the master sleeps");
            state.now = time;
            for waker in wakers {
                waker.wake();
            }
        }
    }

    fn run_ready_tasks(&mut self) {
        let woken = Arc::new(Woken::default());
        let waker = Waker::from(woken.clone());
        loop {
            self.tasks.extend(self.world.state.lock().spawned.drain(..));
            let polled = self.tasks.poll_next_unpin(&mut Context::from_waker(&waker));
            let is_idle = polled == Poll::Pending && !woken.0.swap(false, Ordering::Relaxed);
            if is_idle && self.world.state.lock().spawned.is_empty() {
                return;
            }
        }
    }

    fn metrics(&self) -> PatrolMetrics {
        self.master.patrol_metrics().expect("it leads")
    }

    fn has_begun_repairs(&self) -> bool {
        self.world.state.lock().repairs_begun > 0
    }

    fn logged_losses(&self) -> u64 {
        Query(&self.world.view()).digest_state().expect("it is computed").lost.values().sum()
    }
}

async fn heartbeats(world: World, master: Master<World>) {
    loop {
        for node in world.hosts() {
            master.heartbeat(world.at(node, node::Node::heartbeat)).expect("it leads");
        }
        world.sleep(Reporter::INTERVAL).await;
    }
}

#[test]
fn a_lost_disk_is_counted_and_repaired_within_seconds_and_across_an_election() {
    let world = World::new();
    let mut leader = Leader::elect(&world);
    leader.until("comparing all nodes", 5, |leader| leader.metrics().pending_nodes == 0);
    assert!(leader.metrics().compares_digests);
    assert!(world.state.lock().asked.is_empty(), "their heartbeats suffice");

    let lost = world.at(VICTIM, |node, _| node.lose_first_disk());
    leader.until("counting the loss", 2, |leader| leader.metrics().lost_files == lost);
    leader.until("ordering the first repair", 8, Leader::has_begun_repairs);
    let logged = leader.logged_losses();
    assert!(logged > 4_096, "{logged}");

    leader = Leader::elect(&world);
    leader.run_ready_tasks();
    assert_eq!(leader.metrics().lost_files, logged, "before it has compared any node");
    leader.until("the same after an election", 60, Leader::has_begun_repairs);
    assert_eq!(leader.metrics().lost_files, lost);
    leader.until("ending that repair", 5, |leader| leader.metrics().lost_files < lost);
    assert_eq!(world.state.lock().asked, [VICTIM].into());
}
