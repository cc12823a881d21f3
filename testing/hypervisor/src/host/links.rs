//! The links between machines: how long packets take, and which are held back.

use std::collections::BTreeMap;
use std::time::Duration;

use chacha20::ChaCha8Rng;
use rand::RngExt;

use crate::order::Machine;

const LATENCY_DEFAULT: Duration = Duration::from_micros(150);

/// Packets arrive at multiples of this time, as from a network card that coalesces its interrupts. A node then
/// takes the answers to one broadcast in one turn.
const COALESCING_MICROS: u64 = 400;

/// The machine that sends, and the one that receives.
pub(super) type Route = (Machine, Machine);

/// One direction between two machines. It keeps the order of its packets.
struct Link<P> {
    latency: Duration,
    last_arrival: Duration,
    /// While the link is cut: the packets that would have arrived, with their numbers.
    held: Option<Vec<(u64, P)>>,
}

pub(super) struct Links<P> {
    links: BTreeMap<Route, Link<P>>,
    /// The packets by their time of arrival and their number.
    in_flight: BTreeMap<(Duration, u64), (Route, P)>,
    sent: u64,
    random: ChaCha8Rng,
}

impl<P> Links<P> {
    pub(super) fn new(random: ChaCha8Rng) -> Self {
        Self { links: BTreeMap::new(), in_flight: BTreeMap::new(), sent: 0, random }
    }

    fn link(&mut self, route: Route) -> &mut Link<P> {
        let new = Link { latency: LATENCY_DEFAULT, last_arrival: Duration::ZERO, held: None };
        self.links.entry(route).or_insert(new)
    }

    pub(super) fn send(&mut self, now: Duration, route: Route, packet: P) {
        let percent = self.random.random_range(100..200);
        let link = self.link(route);
        let earliest_micros = (now + link.latency * percent / 100).as_micros() as u64;
        let coalesced = Duration::from_micros(earliest_micros.next_multiple_of(COALESCING_MICROS));
        let arrival = link.last_arrival.max(coalesced);
        link.last_arrival = arrival;
        self.sent += 1;
        self.in_flight.insert((arrival, self.sent), (route, packet));
    }

    /// Takes the next packet that has arrived.
    pub(super) fn receive(&mut self, now: Duration) -> Option<(Route, P)> {
        loop {
            let first = self.in_flight.first_entry().filter(|first| first.key().0 <= now)?;
            let ((_, number), (route, packet)) = first.remove_entry();
            match &mut self.link(route).held {
                Some(held) => held.push((number, packet)),
                None => return Some((route, packet)),
            }
        }
    }

    pub(super) fn next_arrival(&self) -> Option<Duration> {
        self.in_flight.keys().next().map(|(arrival, _)| *arrival)
    }

    pub(super) fn set_latency(&mut self, route: Route, latency: Duration) {
        self.link(route).latency = latency;
    }

    pub(super) fn cut(&mut self, route: Route) {
        self.link(route).held.get_or_insert_default();
    }

    pub(super) fn mend(&mut self, route: Route) {
        for (number, packet) in self.link(route).held.take().unwrap_or_default() {
            // They arrive before all that is still on its way.
            self.in_flight.insert((Duration::ZERO, number), (route, packet));
        }
    }
}
