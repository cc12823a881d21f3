//! A service in memory, and the way to it: what a front can meet, on request or by a seed.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use onefold_pair::process::{Launch, ProcessKind};
use onefold_pair::{
    Cause, ChannelId, Delivery, Entry, Environment, Finding, Inbound, ModuleId, Question, Reply,
    Service,
};
use onefold_services::front::{Front, Limits, Protocol, Routes};
use onefold_services::{Upstream, UpstreamError};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::program::Testers;

const MODULE: ModuleId = ModuleId([0; 32]);

struct Nothing;

impl Environment for Nothing {
    fn find(&mut self, _: &Question) -> Finding {
        Finding::Absent
    }

    fn log(&mut self, _: &str) {}
}

/// What can go wrong on the way, each in so many of 100 exchanges.
#[derive(Clone, Copy, Default)]
pub(crate) struct Faults {
    /// The message does not arrive, and is sent again.
    pub(crate) lost: u64,
    /// The answer does not arrive, and the message is sent again.
    pub(crate) unanswered: u64,
    /// The primary dies before the backup has what it ran last.
    pub(crate) deaths: u64,
    /// Time passes.
    pub(crate) pauses: u64,
}

pub(crate) const FAULTS: Faults = Faults { lost: 10, unanswered: 10, deaths: 10, pauses: 10 };

struct State {
    module: ModuleId,
    service: Service<Testers>,
    log: Vec<Bytes>,
    /// How many entries of the log the backup has.
    safe: usize,
    deaths: u64,
    errors: VecDeque<UpstreamError>,
    dice: u64,
    exchanges: u64,
    /// Messages that wait for somebody to run the service.
    delayed: usize,
}

/// The service.
pub(crate) struct Mock {
    state: Mutex<State>,
    faults: Faults,
    changed: Notify,
    runs: watch::Sender<bool>,
    began: Instant,
}

impl State {
    fn new(module: ModuleId, seed: u64) -> Self {
        let service = Service::new(Testers, module, [7; 32]).unwrap();
        let (log, errors) = (Vec::new(), VecDeque::new());
        Self {
            module,
            service,
            log,
            safe: 0,
            deaths: 0,
            errors,
            dice: seed,
            exchanges: 0,
            delayed: 0,
        }
    }

    /// Whether something happens that does in so many of 100 cases.
    fn happens(&mut self, percent: u64) -> bool {
        // SplitMix64.
        self.dice = self.dice.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.dice;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        (mixed ^ (mixed >> 31)) % 100 < percent
    }

    fn run(&mut self, cause: Cause, now_ms: u64) {
        let log = &self.log;
        let since =
            |position: onefold_pair::Position| log[usize::try_from(position.0).unwrap()..].to_vec();
        let step = self.service.run(cause, now_ms, &mut Nothing, since).unwrap();
        self.service.check_invariants();
        self.log.push(step.entry);
    }

    fn run_due(&mut self, now_ms: u64) {
        while let Some((0, cause)) = self.service.next_due(now_ms) {
            self.run(cause, now_ms);
        }
    }

    /// The backup takes over, with what it has.
    fn fail_over(&mut self) {
        self.deaths += 1;
        self.log.truncate(self.safe);
        self.service = Service::new(Testers, self.module, [7; 32]).unwrap();
        for entry in &self.log {
            self.service.repeat(entry).unwrap();
        }
    }
}

impl Mock {
    pub(crate) fn new(seed: u64, faults: Faults) -> Arc<Self> {
        Self::of(MODULE, seed, faults)
    }

    pub(crate) fn greeting() -> Arc<Self> {
        Self::of(ModuleId([1; 32]), 0, Faults::default())
    }

    pub(crate) fn of(module: ModuleId, seed: u64, faults: Faults) -> Arc<Self> {
        let mut state = State::new(module, seed);
        state.run(state.service.first_cause(Launch::default(), None), 0);
        state.safe = 1;
        let (changed, runs) = (Notify::new(), watch::Sender::new(true));
        Arc::new(Self { state: Mutex::new(state), faults, changed, runs, began: Instant::now() })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_millis()).unwrap()
    }

    /// Nobody runs the service from now on, or somebody does again.
    pub(crate) fn set_running(&self, runs: bool) {
        self.runs.send_replace(runs);
    }

    /// The next exchanges fail so.
    pub(crate) fn fail_next(&self, errors: impl IntoIterator<Item = UpstreamError>) {
        self.state().errors.extend(errors);
    }

    pub(crate) fn kind(&self) -> Option<ProcessKind> {
        self.state().service.process_kind()
    }

    /// Puts another program in the place of the present one.
    pub(crate) fn replace(&self, module: ModuleId) {
        self.state().run(Cause::Replace { module, launch: Launch::default() }, self.now_ms());
        self.changed.notify_waiters();
    }

    pub(crate) fn deaths(&self) -> u64 {
        self.state().deaths
    }

    pub(crate) fn channels(&self) -> usize {
        self.state().service.channels()
    }

    pub(crate) fn exchanges(&self) -> u64 {
        self.state().exchanges
    }

    /// Messages that came while nobody runs the service.
    pub(crate) fn delayed(&self) -> usize {
        self.state().delayed
    }

    /// Forgets all clients, as a service does that was begun anew.
    pub(crate) fn forget_clients(&self) {
        let mut state = self.state();
        let fronts: Vec<u64> = state.service.fronts().collect();
        for front in fronts {
            let open: Vec<_> = state.service.channels_of(front).collect();
            for (_, channel) in open {
                state.run(Cause::Close { channel }, 0);
            }
        }
    }

    /// The messages of clients that were handled, in order.
    pub(crate) fn messages(&self) -> Vec<Bytes> {
        let entries = self.state().log.clone();
        let causes = entries.iter().map(|entry| Entry::decode(entry).unwrap().cause);
        let messages = causes.filter_map(|cause| match cause {
            Cause::Message { bytes, .. } => Some(bytes),
            _ => None,
        });
        messages.collect()
    }

    /// One attempt: `None` if it has to be made again.
    fn attempt(&self, inbound: &Inbound) -> Option<Result<Vec<(u64, Reply)>, UpstreamError>> {
        let now_ms = self.now_ms();
        let mut state = self.state();
        if let Some(error) = state.errors.pop_front() {
            return Some(Err(error));
        }
        if state.happens(self.faults.lost) {
            return None;
        }
        state.run_due(now_ms);
        match state.service.deliver(inbound.clone()) {
            Delivery::New(causes) => causes.into_iter().for_each(|cause| state.run(cause, now_ms)),
            Delivery::Taken => {}
            Delivery::Broken => return Some(Err(UpstreamError::Broken)),
            Delivery::Overloaded => return Some(Err(UpstreamError::Overloaded)),
            Delivery::OtherKind(kind) => return Some(Err(UpstreamError::OtherKind(kind))),
        }
        if state.happens(self.faults.deaths) {
            state.fail_over();
            return None;
        }
        if state.safe < state.log.len() {
            state.safe = state.log.len();
            self.changed.notify_waiters();
        }
        if state.happens(self.faults.unanswered) {
            return None;
        }
        let replies = state.service.replies(inbound.channel, inbound.received);
        Some(Ok(replies.map(|(number, _, reply)| (number, reply.clone())).collect()))
    }
}

#[async_trait]
impl Upstream for Mock {
    async fn exchange(
        &self,
        inbound: Inbound,
        wait: Duration,
    ) -> Result<Vec<(u64, Reply)>, UpstreamError> {
        let until = Instant::now() + wait;
        self.state().exchanges += 1;
        let mut runs = self.runs.subscribe();
        if !*runs.borrow() && inbound.sequence > 0 {
            self.state().delayed += 1;
        }
        loop {
            let is_paused = self.state().happens(self.faults.pauses);
            if is_paused {
                sleep(Duration::from_millis(1)).await;
            }
            tokio::select! {
                _ = runs.wait_for(|runs| *runs) => {}
                () = sleep_until(until) => {
                    return Err(UpstreamError::Unavailable { reason: "nobody runs it".to_owned() });
                }
            }
            let changed = self.changed.notified();
            let Some(answer) = self.attempt(&inbound) else { continue };
            let replies = answer?;
            if !replies.is_empty() || inbound.sequence > 0 {
                return Ok(replies);
            }
            let next_timer = self.state().service.next_due(self.now_ms());
            let wait = next_timer.map(|(wait_ms, _)| Duration::from_millis(wait_ms));
            let due = wait.map_or(until, |wait| Instant::now() + wait);
            tokio::select! {
                () = changed => {}
                () = sleep_until(due.min(until)) => {}
            }
            if Instant::now() >= until {
                return Ok(Vec::new());
            }
        }
    }

    async fn close(&self, channel: ChannelId) {
        let now_ms = self.now_ms();
        let mut state = self.state();
        if let Some(channel) = state.service.channel(channel) {
            state.run(Cause::Close { channel }, now_ms);
            state.safe = state.log.len();
        }
    }
}

/// A port in front of a service.
pub(crate) struct Port {
    address: std::net::SocketAddr,
    shutdown: CancellationToken,
    served: tokio::task::JoinHandle<()>,
}

impl Port {
    pub(crate) async fn of(front: &Front, upstream: Arc<dyn Upstream>, protocol: Protocol) -> Self {
        Self::routing(front, Routes::Only(front.route(upstream, protocol, None))).await
    }

    pub(crate) async fn routing(front: &Front, routes: Routes) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let shutdown = CancellationToken::new();
        let served = front.clone().serve(listener, routes.fixed(), shutdown.clone());
        Self { address, shutdown, served: tokio::spawn(served) }
    }

    pub(crate) async fn new(upstream: &Arc<Mock>) -> Self {
        Self::with(upstream, Limits::default()).await
    }

    pub(crate) async fn with(upstream: &Arc<Mock>, limits: Limits) -> Self {
        let front = Front::new(limits);
        let route = front.route(upstream.clone(), Protocol::Any, upstream.kind());
        Self::routing(&front, Routes::Only(route)).await
    }

    pub(crate) const fn address(&self) -> std::net::SocketAddr {
        self.address
    }

    pub(crate) async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.address).await.unwrap()
    }

    pub(crate) fn begin_shutdown(&self) {
        self.shutdown.cancel();
    }

    /// Waits until all is over.
    pub(crate) async fn ended(self) {
        self.served.await.unwrap();
    }
}

/// Waits for something that has to come true.
pub(crate) async fn eventually(what: &str, is_so: impl Fn() -> bool) {
    let until = Instant::now() + Duration::from_secs(30);
    while !is_so() {
        assert!(Instant::now() < until, "{what}: not within 30 s");
        sleep(Duration::from_millis(2)).await;
    }
}
