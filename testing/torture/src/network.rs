//! The network between the nodes: a relay for each ordered pair of them, in this process.
//!
//! ```text
//!   node 1 ──dials──► relay 1→2 ──dials──► node 2        what node 1 asks, what node 2 answers
//!   node 2 ──dials──► relay 2→1 ──dials──► node 1        what node 2 asks, what node 1 answers
//! ```
//!
//! What a direction holds up is not lost: it arrives late, as TCP makes it after a network that lost
//! packets. A connection that breaks meanwhile takes it along.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Context;
use bytes::BytesMut;
use futures::future::join;
use onefold_worker::boxed;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

/// Most bytes that are passed on in one piece.
const PIECE_BYTES_MAX: usize = 16 << 10;
/// Most pieces of one direction of a connection that are on their way; beyond them the sender waits.
const PIECES_MAX: usize = 64;

/// How one node's bytes reach another one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Flow {
    /// Whether they are held up.
    pub is_closed: bool,
    /// How long they are on their way.
    pub delay: Duration,
}

impl Flow {
    /// Nothing passes.
    pub const CLOSED: Self = Self { is_closed: true, delay: Duration::ZERO };
}

/// The node that dials, and the node that listens.
type Pair = (u64, u64);

/// The two directions of a relay's connections.
#[derive(Default)]
struct Link {
    there: watch::Sender<Flow>,
    back: watch::Sender<Flow>,
}

/// Where a node dials instead of another node's address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// The other node's address.
    pub known: String,
    /// What is dialled.
    pub dialled: String,
}

/// All relays. They end when it is dropped.
pub struct Network {
    links: BTreeMap<Pair, Link>,
    /// Raised whenever all connections break.
    cuts: watch::Sender<u64>,
    routes: BTreeMap<u64, Vec<Route>>,
    // Held for its tasks, which end with it.
    _relays: JoinSet<()>,
}

impl Network {
    /// Starts the relays between nodes that listen at these addresses.
    pub async fn start(addresses: &BTreeMap<u64, String>) -> anyhow::Result<Self> {
        let nodes = || addresses.keys().copied();
        let pairs = nodes().flat_map(|from| nodes().map(move |to| (from, to)));
        let cuts = watch::Sender::new(0);
        let mut routes: BTreeMap<u64, Vec<Route>> = BTreeMap::new();
        let (mut links, mut relays) = (BTreeMap::new(), JoinSet::new());
        for (from, to) in pairs.filter(|(from, to)| from != to) {
            let listener =
                TcpListener::bind("127.0.0.1:0").await.context("cannot start a relay")?;
            let target: SocketAddr = addresses[&to].parse().context("a node's address")?;
            let dialled = listener.local_addr()?.to_string();
            routes.entry(from).or_default().push(Route { known: addresses[&to].clone(), dialled });
            let link = Link::default();
            let conditions = Conditions {
                there: link.there.subscribe(),
                back: link.back.subscribe(),
                cuts: cuts.subscribe(),
            };
            relays.spawn(boxed(relay(listener, target, conditions)));
            links.insert((from, to), link);
        }
        Ok(Self { links, cuts, routes, _relays: relays })
    }

    /// Where each node dials instead of the others' addresses.
    pub fn routes(&self) -> BTreeMap<u64, Vec<Route>> {
        self.routes.clone()
    }

    /// Changes how bytes get from one node to another, whichever of them dialled.
    pub fn set(&self, from: u64, to: u64, flow: Flow) {
        if let Some((out, home)) = self.links.get(&(from, to)).zip(self.links.get(&(to, from))) {
            out.there.send_replace(flow);
            home.back.send_replace(flow);
        }
    }

    /// Holds up the connections that one node makes to another, and not those that it accepts from it.
    pub fn block(&self, dialler: u64, listener: u64) {
        if let Some(link) = self.links.get(&(dialler, listener)) {
            link.there.send_replace(Flow::CLOSED);
            link.back.send_replace(Flow::CLOSED);
        }
    }

    /// Lets everything through at once again.
    pub fn heal(&self) {
        for link in self.links.values() {
            link.there.send_replace(Flow::default());
            link.back.send_replace(Flow::default());
        }
    }

    /// Breaks all connections.
    pub fn cut(&self) {
        self.cuts.send_modify(|cuts| *cuts += 1);
    }
}

/// What a relay is told to do with its connections.
#[derive(Clone)]
pub struct Conditions {
    /// From the dialler to the listener.
    pub there: watch::Receiver<Flow>,
    pub back: watch::Receiver<Flow>,
    /// Changes whenever they break.
    pub cuts: watch::Receiver<u64>,
}

/// Passes each connection on to `target`. One that cannot be made is closed, which the dialler notices.
pub async fn relay(listener: TcpListener, target: SocketAddr, conditions: Conditions) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                let Ok((dialler, _)) = accepted else { continue };
                let mut conditions = conditions.clone();
                conditions.cuts.mark_unchanged();
                connections.spawn(boxed(async move {
                    if let Ok(listener) = TcpStream::connect(target).await {
                        carry(dialler, listener, conditions).await;
                    }
                }));
            }
            Some(_) = connections.join_next() => {}
        }
    }
}

/// Carries one connection until both directions have ended, or it is cut.
pub async fn carry(dialler: TcpStream, listener: TcpStream, conditions: Conditions) {
    let Conditions { there, back, mut cuts } = conditions;
    // They only spare milliseconds.
    let _ = (dialler.set_nodelay(true), listener.set_nodelay(true));
    let (from_dialler, to_dialler) = dialler.into_split();
    let (from_listener, to_listener) = listener.into_split();
    let there = direction(from_dialler, to_listener, there);
    let back = direction(from_listener, to_dialler, back);
    tokio::select! {
        // What was held up is lost, even if its direction opens right after the cut.
        biased;
        _ = cuts.changed() => {}
        _ = join(there, back) => {}
    }
}

/// Carries one direction of a connection until it ends or breaks.
async fn direction(from: OwnedReadHalf, to: OwnedWriteHalf, flow: watch::Receiver<Flow>) {
    let (sender, receiver) = mpsc::channel(PIECES_MAX);
    tokio::join!(take(from, sender, flow.clone()), give(to, receiver, flow));
}

/// A piece with the moment before which it does not arrive.
type Piece = (Instant, BytesMut);

async fn take(mut from: OwnedReadHalf, pieces: mpsc::Sender<Piece>, flow: watch::Receiver<Flow>) {
    loop {
        let mut piece = BytesMut::with_capacity(PIECE_BYTES_MAX);
        match from.read_buf(&mut piece).await {
            Ok(1..) => {}
            Ok(0) | Err(_) => return,
        }
        let due = Instant::now() + flow.borrow().delay;
        if pieces.send((due, piece)).await.is_err() {
            return;
        }
    }
}

async fn give(
    mut to: OwnedWriteHalf,
    mut pieces: mpsc::Receiver<Piece>,
    mut flow: watch::Receiver<Flow>,
) {
    while let Some((due, piece)) = pieces.recv().await {
        tokio::time::sleep_until(due).await;
        if flow.wait_for(|flow| !flow.is_closed).await.is_err() {
            return;
        }
        if to.write_all(&piece).await.is_err() {
            return;
        }
    }
    // The end of a connection travels like everything else.
    if flow.wait_for(|flow| !flow.is_closed).await.is_ok() {
        // Whoever is gone needs no end.
        let _ = to.shutdown().await;
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    /// A network of two nodes; the second one echoes.
    async fn network() -> (Network, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let echo = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                tokio::spawn(async move {
                    let (mut from, mut to) = stream.split();
                    tokio::io::copy(&mut from, &mut to).await
                });
            }
        });
        let addresses = BTreeMap::from([(1, "127.0.0.1:1".to_owned()), (2, echo)]);
        let network = Network::start(&addresses).await.unwrap();
        let dialled = network.routes()[&1][0].dialled.clone();
        (network, dialled)
    }

    async fn echo(stream: &mut TcpStream, text: &str) -> std::io::Result<String> {
        stream.write_all(text.as_bytes()).await?;
        let mut answer = vec![0; text.len()];
        stream.read_exact(&mut answer).await?;
        Ok(String::from_utf8(answer).unwrap())
    }

    #[tokio::test]
    async fn bytes_pass_are_held_up_in_either_direction_and_arrive_when_it_heals() {
        let (network, dialled) = network().await;
        let mut stream = TcpStream::connect(&dialled).await.unwrap();
        assert_eq!(echo(&mut stream, "one").await.unwrap(), "one");
        for (from, to) in [(1, 2), (2, 1)] {
            network.set(from, to, Flow::CLOSED);
            stream.write_all(b"two").await.unwrap();
            let mut answer = [0; 3];
            let silence = Duration::from_millis(100);
            let read = tokio::time::timeout(silence, stream.read_exact(&mut answer)).await;
            assert!(read.is_err(), "something passed a closed direction");
            network.heal();
            stream.read_exact(&mut answer).await.unwrap();
            assert_eq!(&answer, b"two");
        }
    }

    #[tokio::test]
    async fn a_firewall_holds_up_only_the_connections_to_its_node() {
        let (network, dialled) = network().await;
        let mut stream = TcpStream::connect(&dialled).await.unwrap();
        network.block(2, 1);
        assert_eq!(echo(&mut stream, "one").await.unwrap(), "one");
        network.block(1, 2);
        let asked = tokio::time::timeout(Duration::from_millis(100), echo(&mut stream, "two"));
        assert!(asked.await.is_err(), "something passed the firewall");
    }

    #[tokio::test]
    async fn a_cut_breaks_connections_and_lets_new_ones_through() {
        let (network, dialled) = network().await;
        let mut stream = TcpStream::connect(&dialled).await.unwrap();
        assert_eq!(echo(&mut stream, "one").await.unwrap(), "one");
        network.cut();
        assert!(matches!(stream.read(&mut [0]).await, Ok(0) | Err(_)));
        let mut stream = TcpStream::connect(&dialled).await.unwrap();
        assert_eq!(echo(&mut stream, "two").await.unwrap(), "two");
    }
}
