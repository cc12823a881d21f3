//! Which nodes are alive, from beats between nodes and not from heartbeats of groups.
//!
//! Nodes that share a group send each other a [`Beat`] a few times in an election timeout, one for
//! all the groups together. A quiet group sends nothing at all: that its leader's node still beats is what
//! its followers know of it. So a beat says two things: the process is alive, and it is the same
//! process as before, hence still leads what it led.
//!
//! A node can also watch one with which it shares no group. Its beats then [request](BeatKind) beats in return.
//!
//! On a machine with too much to do beats come late. A node that was taken for dead and turns out to be
//! the same process as before is therefore given twice the time, up to a bound, until its beats have been
//! on time for a while: the groups that it leads must not elect others each time (`onefold_raft`'s
//! patience does the same for groups that are awake).
//!
//! A pure core: it counts the ticks that it is given, and answers what changed.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use onefold_types::{AdaptiveTimeout, NodeId};
use serde::{Deserialize, Serialize};

/// How often the time may be doubled after which a node is down.
const DOUBLINGS_MAX: u32 = 4;

/// How many times the usual silence a node has for its first reply: the request has to get there first, and
/// neither node may have a connection yet.
const FIRST_REPLY_FACTOR: u64 = 3;

/// Round trips before a distant node's first beat: each side has to connect, with TLS.
const FIRST_BEAT_ROUND_TRIPS: u64 = 7;

/// Why a beat is sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum BeatKind {
    /// The sender shares a group with the receiver. Nodes before 0.3.0 take every beat for this kind.
    #[default]
    Neighbour,
    /// The sender watches the receiver, and asks for its beats.
    Request,
    /// The sender does not watch the receiver. A reply is never replied to, so an exchange ends with its requests.
    Reply,
}

/// The sign of life that a node sends to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Beat {
    /// Drawn at random when the process starts: a node that restarted forgot what it led.
    pub process: u64,
    /// Rises with each beat of the process, from 1.
    pub count: u64,
    /// Why it is sent. It is encoded at the end of the frame, where older nodes ignore it.
    #[serde(skip)]
    pub kind: BeatKind,
}

impl Beat {
    /// A beat for neighbours.
    pub const fn new(process: u64, count: u64) -> Self {
        Self { process, count, kind: BeatKind::Neighbour }
    }
}

/// What became of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LivenessChange {
    /// The node fell silent, or the process that it was is gone.
    Down(NodeId),
    /// The node beats again, or is no longer watched and so not known to be down.
    Up(NodeId),
}

/// What there is to say about another node's life.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PeerLiveness {
    /// How often its process ended, or seemed to.
    pub deaths: u64,
    /// Whether it is watched, and silent now.
    pub is_down: bool,
}

/// The lives of the nodes of which something changed since this process started. Of a node that is not watched
/// it says nothing: that one may be dead without being down here.
pub type LivenessMap = BTreeMap<NodeId, PeerLiveness>;

/// What one node knows of the life of the others.
#[derive(Clone, Debug)]
pub struct Liveness {
    process: u64,
    count: u64,
    silence_ticks: u32,
    now: u64,
    peers: BTreeMap<NodeId, Peer>,
    /// The ticks of a round trip to each distant node.
    distances: BTreeMap<NodeId, u64>,
}

/// Another node.
#[derive(Clone, Debug)]
struct Peer {
    /// The tick of its last beat, or that from which on it is watched.
    heard_at: u64,
    /// Its last beat.
    beat: Option<Beat>,
    /// The last beat of the process that the present one replaced: others of it that come late say
    /// nothing.
    replaced: Option<Beat>,
    is_down: bool,
    /// Ticks that it has for its first beat, beyond the timeout.
    grace_ticks: u64,
    /// After how long a silence it is down.
    timeout: AdaptiveTimeout,
    /// Since when its beats have been on time.
    calm_since: u64,
}

impl Peer {
    /// It beats.
    fn note_silence(&mut self, now: u64) {
        if !self.timeout.is_calm(now - self.heard_at) {
            self.calm_since = now;
        } else if self.timeout.doublings() > 0 && now - self.calm_since >= self.timeout.calm_ticks()
        {
            self.timeout.halve();
            self.calm_since = now;
        }
    }
}

impl Liveness {
    /// A process that knows of nobody yet. A node is down that does not beat for `silence_ticks`.
    ///
    /// # Panics
    /// When `silence_ticks` is 0.
    pub fn new(process: u64, silence_ticks: u32) -> Self {
        assert!(silence_ticks > 0, "everybody would be down all the time");
        Self {
            process,
            count: 0,
            silence_ticks,
            now: 0,
            peers: BTreeMap::new(),
            distances: BTreeMap::new(),
        }
    }

    /// Gives distant nodes more time, by the ticks of a round trip to each: a lost packet holds their beats up for
    /// that long.
    pub fn set_distances(&mut self, distances: BTreeMap<NodeId, u64>) {
        self.distances = distances;
    }

    /// Watches exactly these nodes from now on. A new one has the whole time to beat before it
    /// counts as down.
    pub fn watch(&mut self, nodes: &BTreeSet<NodeId>) {
        self.peers.retain(|node, _| nodes.contains(node));
        self.add(nodes, 0);
    }

    /// Also watches these nodes, which beat only once they are asked to.
    pub fn watch_requested(&mut self, nodes: &BTreeSet<NodeId>) {
        self.add(nodes, (FIRST_REPLY_FACTOR - 1) * u64::from(self.silence_ticks));
    }

    fn add(&mut self, nodes: &BTreeSet<NodeId>, grace_ticks: u64) {
        let new = Peer {
            heard_at: self.now,
            beat: None,
            replaced: None,
            is_down: false,
            grace_ticks,
            timeout: AdaptiveTimeout::new(self.silence_ticks, DOUBLINGS_MAX),
            calm_since: self.now,
        };
        for node in nodes {
            self.peers.entry(*node).or_insert_with(|| new.clone());
        }
    }

    /// The nodes that are watched: those to which each [`Self::beat`] is sent.
    pub fn watched(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.peers.keys().copied()
    }

    /// The next beat of this process, for all that it watches.
    pub fn beat(&mut self) -> Beat {
        self.count += 1;
        Beat::new(self.process, self.count)
    }

    /// A beat arrived. Beats may be lost, doubled, late and in any order.
    pub fn receive(&mut self, from: NodeId, beat: Beat) -> Vec<LivenessChange> {
        let Some(peer) = self.peers.get_mut(&from) else { return Vec::new() };
        let replaced = peer.replaced.filter(|replaced| replaced.process == beat.process);
        if let Some(replaced) = replaced
            // Unless it beats on while the one that seemed to replace it is silent: then it was a
            // beat of that one which came late, from a process before both.
            && !(peer.is_down && beat.count > replaced.count)
        {
            return Vec::new();
        }
        let mut changes = Vec::new();
        match peer.beat {
            Some(last) if last.process == beat.process && beat.count <= last.count => {
                return changes;
            }
            Some(last) if last.process != beat.process => {
                peer.replaced = Some(last);
                if !peer.is_down {
                    peer.is_down = true;
                    changes.push(LivenessChange::Down(from));
                }
            }
            // It was alive all the while.
            Some(_) if peer.is_down => peer.timeout.double(),
            Some(_) | None => {}
        }
        peer.note_silence(self.now);
        peer.beat = Some(beat);
        peer.heard_at = self.now;
        peer.grace_ticks = 0;
        if core::mem::take(&mut peer.is_down) {
            changes.push(LivenessChange::Up(from));
        }
        changes
    }

    /// Ticks passed.
    pub fn tick(&mut self, ticks: u32) -> Vec<LivenessChange> {
        self.now += u64::from(ticks);
        let mut changes = Vec::new();
        for (&node, peer) in &mut self.peers {
            let silent = self.now - peer.heard_at;
            let round_trips = if peer.beat.is_some() { 1 } else { FIRST_BEAT_ROUND_TRIPS };
            let way_ticks = round_trips * self.distances.get(&node).copied().unwrap_or_default();
            let allowed = u64::from(peer.timeout.ticks()) + peer.grace_ticks + way_ticks;
            if !peer.is_down && silent >= allowed {
                peer.is_down = true;
                changes.push(LivenessChange::Down(node));
            }
        }
        changes
    }

    /// Whether a node is watched.
    pub fn watches(&self, node: NodeId) -> bool {
        self.peers.contains_key(&node)
    }

    /// Whether a node is watched and down.
    pub fn is_down(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.is_down)
    }

    /// The nodes that are down.
    pub fn down(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.peers.iter().filter(|(_, peer)| peer.is_down).map(|(node, _)| *node)
    }
}

#[cfg(test)]
mod tests {
    use super::LivenessChange::{Down, Up};
    use super::*;

    const OTHER: NodeId = NodeId(2);
    const SILENCE_TICKS: u32 = 15;

    #[test]
    fn a_distant_node_has_a_round_trip_more() {
        let mut liveness = watching();
        liveness.set_distances([(OTHER, 20)].into());
        liveness.receive(OTHER, Beat::new(7, 1));
        assert_eq!(liveness.tick(SILENCE_TICKS + 19), [Down(NodeId(3))]);
        assert_eq!(liveness.tick(1), [Down(OTHER)]);
    }

    fn watching() -> Liveness {
        let mut liveness = Liveness::new(1, SILENCE_TICKS);
        liveness.watch(&BTreeSet::from([OTHER, NodeId(3)]));
        liveness
    }

    fn beat(process: u64, count: u64) -> Beat {
        Beat::new(process, count)
    }

    #[test]
    fn a_node_that_beats_stays_up_and_a_silent_one_goes_down_once() {
        let mut liveness = watching();
        for count in 1..20 {
            assert_eq!(liveness.receive(OTHER, beat(7, count)), []);
            let silent = liveness.tick(5);
            assert_eq!(silent, if count == 3 { vec![Down(NodeId(3))] } else { vec![] });
        }
        assert!(liveness.is_down(NodeId(3)) && !liveness.is_down(OTHER));
        assert_eq!(liveness.tick(10), [Down(OTHER)]);
        assert_eq!(liveness.tick(1000), []);
        assert_eq!(liveness.down().collect::<Vec<_>>(), [OTHER, NodeId(3)]);
    }

    #[test]
    fn a_node_that_beats_again_is_up() {
        let mut liveness = watching();
        liveness.receive(OTHER, beat(7, 1));
        liveness.tick(SILENCE_TICKS);
        assert_eq!(liveness.receive(OTHER, beat(7, 2)), [Up(OTHER)]);
        assert_eq!(liveness.tick(2 * SILENCE_TICKS - 1), [], "it was not dead");
        assert_eq!(liveness.tick(1), [Down(OTHER)]);
    }

    #[test]
    fn a_node_whose_beats_come_late_is_given_more_time_until_they_are_on_time() {
        let mut liveness = watching();
        let mut count = 0;
        let mut late = |liveness: &mut Liveness, ticks| {
            count += 1;
            let down = liveness.tick(ticks).contains(&Down(OTHER));
            liveness.receive(OTHER, beat(7, count));
            down
        };
        late(&mut liveness, 1);
        let longest = SILENCE_TICKS << DOUBLINGS_MAX;
        let taken_for_dead = (0..100).filter(|_| late(&mut liveness, longest - 1)).count();
        assert_eq!(taken_for_dead, DOUBLINGS_MAX as usize);
        assert!(late(&mut liveness, longest), "a bound there is");
        let calm_silences = AdaptiveTimeout::new(1, 0).calm_ticks();
        for _ in 0..calm_silences * u64::from(DOUBLINGS_MAX + 1) * 4 {
            assert!(!late(&mut liveness, SILENCE_TICKS / 4));
        }
        assert!(late(&mut liveness, SILENCE_TICKS), "as at the beginning");
    }

    #[test]
    fn another_process_of_a_node_that_never_fell_silent_is_down_and_up() {
        let mut liveness = watching();
        liveness.receive(OTHER, beat(7, 9));
        assert_eq!(liveness.receive(OTHER, beat(8, 1)), [Down(OTHER), Up(OTHER)]);
        assert_eq!(liveness.receive(OTHER, beat(8, 2)), []);
    }

    #[test]
    fn another_process_of_a_node_that_was_down_is_only_up() {
        let mut liveness = watching();
        liveness.receive(OTHER, beat(7, 9));
        liveness.tick(SILENCE_TICKS);
        assert_eq!(liveness.receive(OTHER, beat(8, 1)), [Up(OTHER)]);
    }

    #[test]
    fn late_and_doubled_beats_are_no_sign_of_life() {
        let mut liveness = watching();
        liveness.receive(OTHER, beat(7, 9));
        liveness.receive(OTHER, beat(8, 2));
        liveness.tick(SILENCE_TICKS - 1);
        for old in [beat(8, 2), beat(8, 1), beat(7, 10)] {
            assert_eq!(liveness.receive(OTHER, old), [], "{old:?}");
        }
        assert!(liveness.tick(1).contains(&Down(OTHER)));
        assert_eq!(liveness.receive(OTHER, beat(8, 2)), []);
        assert!(liveness.is_down(OTHER));
    }

    #[test]
    fn a_late_beat_of_a_process_that_was_never_known_does_not_silence_the_present_one() {
        let mut liveness = watching();
        liveness.receive(OTHER, beat(8, 5));
        assert_eq!(liveness.receive(OTHER, beat(7, 90)), [Down(OTHER), Up(OTHER)], "it looks new");
        for count in 6..20 {
            liveness.tick(5);
            liveness.receive(OTHER, beat(8, count));
        }
        assert!(!liveness.is_down(OTHER), "the present one beats on");
    }

    #[test]
    fn nodes_that_are_not_watched_do_not_matter_and_new_ones_have_time() {
        let mut liveness = watching();
        assert_eq!(liveness.receive(NodeId(4), beat(9, 1)), []);
        liveness.tick(SILENCE_TICKS);
        liveness.watch(&BTreeSet::from([OTHER, NodeId(4)]));
        assert_eq!(liveness.down().collect::<Vec<_>>(), [OTHER], "what is known stays known");
        assert_eq!(liveness.tick(SILENCE_TICKS - 1), []);
        assert_eq!(liveness.tick(1), [Down(NodeId(4))]);
    }

    #[test]
    fn a_node_that_has_to_be_asked_has_more_time_for_its_first_beat_only() {
        let mut liveness = Liveness::new(1, SILENCE_TICKS);
        liveness.watch_requested(&BTreeSet::from([OTHER, NodeId(3)]));
        assert_eq!(liveness.tick(SILENCE_TICKS), []);
        liveness.receive(OTHER, beat(7, 1));
        assert_eq!(liveness.tick(SILENCE_TICKS), [Down(OTHER)]);
        assert_eq!(liveness.tick(SILENCE_TICKS), [Down(NodeId(3))]);
    }

    #[test]
    fn own_beats_rise() {
        let mut liveness = watching();
        assert_eq!([liveness.beat(), liveness.beat()], [beat(1, 1), beat(1, 2)]);
        assert_eq!(liveness.watched().collect::<Vec<_>>(), [OTHER, NodeId(3)]);
    }
}
