//! Faults between the workloads' clients and the nodes. Probes and judges reach the nodes directly.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use futures::future::join_all;
use onefold_worker::{boxed, spawn};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::network::{Conditions, Flow, carry, relay};
use crate::plan::Fault;

/// How long clients are left alone between two cuts, so that they connect and ask again.
const OPEN_TURN: Duration = Duration::from_millis(250);
/// How long answers are held up before they are lost, so that their requests take effect.
const HELD_TURN: Duration = Duration::from_millis(400);
/// One of so many faults hits the clients of all nodes.
const FAULTS_PER_GENERAL: u64 = 3;

/// The way from the clients to all ports of one machine.
#[derive(Debug, Default)]
pub struct ClientLink {
    requests: watch::Sender<Flow>,
    answers: watch::Sender<Flow>,
    cuts: watch::Sender<u64>,
    // Held for its tasks, which end with it.
    relays: JoinSet<()>,
}

impl ClientLink {
    /// Starts a relay for a client that dials by itself, and returns the address that stands for `target`.
    pub async fn listen_for(&mut self, target: &str) -> anyhow::Result<String> {
        let target: SocketAddr = target.parse().context("a node's address")?;
        let listener = TcpListener::bind("127.0.0.1:0").await.context("cannot start a relay")?;
        let address = listener.local_addr()?.to_string();
        self.relays.spawn(boxed(relay(listener, target, self.conditions())));
        Ok(address)
    }

    /// Puts a relay before a connection that is made already. So a node that is down still refuses its
    /// clients, who then know that their requests have not happened.
    pub async fn pass(&self, to_node: TcpStream) -> io::Result<TcpStream> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let to_relay = TcpStream::connect(listener.local_addr()?).await?;
        let (from_client, _) = listener.accept().await?;
        spawn(carry(from_client, to_node, self.conditions()));
        Ok(to_relay)
    }

    fn conditions(&self) -> Conditions {
        Conditions {
            there: self.requests.subscribe(),
            back: self.answers.subscribe(),
            cuts: self.cuts.subscribe(),
        }
    }

    fn hold_answers(&self) {
        self.answers.send_replace(Flow::CLOSED);
    }

    fn stall(&self) {
        self.requests.send_replace(Flow::CLOSED);
        self.hold_answers();
    }

    /// Lets through what was held up.
    fn heal(&self) {
        self.requests.send_replace(Flow::default());
        self.answers.send_replace(Flow::default());
    }

    /// Breaks all connections with what they hold, and lets new ones through.
    fn cut(&self) {
        self.cuts.send_modify(|cuts| *cuts += 1);
        self.heal();
    }

    /// Disturbs the link for as long as it is polled.
    async fn disturb(&self, fault: Fault) {
        match fault {
            Fault::ClientStall => {
                self.stall();
                std::future::pending().await
            }
            Fault::ClientCut => loop {
                self.cut();
                sleep(OPEN_TURN).await;
            },
            Fault::LoseAnswers => loop {
                self.hold_answers();
                sleep(HELD_TURN).await;
                self.cut();
                sleep(OPEN_TURN).await;
            },
            _ => unreachable!("{fault} is not done to clients"),
        }
    }
}

/// Does a fault to the clients of the victim or of all machines, and mends it when `lasting` has ended.
/// `detail`, the random number of the fault's step, chooses between the two.
pub async fn inject(
    links: &BTreeMap<u64, Arc<ClientLink>>,
    fault: Fault,
    victim: u64,
    detail: u64,
    lasting: impl Future<Output = ()>,
) {
    let is_general = (detail >> 8).is_multiple_of(FAULTS_PER_GENERAL);
    let hit_links = links.iter().filter(|(id, _)| is_general || **id == victim);
    let disturbing = join_all(hit_links.map(|(_, link)| link.disturb(fault)));
    tokio::select! {
        _ = disturbing => {}
        () = lasting => {}
    }
    for link in links.values() {
        link.heal();
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::time::timeout;

    use super::*;

    /// The ends of the client and of the node.
    async fn connect(link: &ClientLink) -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let to_node = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        (link.pass(to_node).await.unwrap(), listener.accept().await.unwrap().0)
    }

    #[tokio::test]
    async fn a_request_arrives_and_its_answer_is_lost() {
        let link = ClientLink::default();
        let (mut client, mut node) = connect(&link).await;
        link.hold_answers();
        client.write_u8(1).await.unwrap();
        assert_eq!(node.read_u8().await.unwrap(), 1);
        node.write_u8(2).await.unwrap();
        assert!(timeout(OPEN_TURN, client.read_u8()).await.is_err(), "the answer has passed");
        link.cut();
        assert!(client.read_u8().await.is_err(), "the answer has outlasted the cut");

        let (mut client, mut node) = connect(&link).await;
        node.write_u8(3).await.unwrap();
        assert_eq!(client.read_u8().await.unwrap(), 3);
    }

    #[tokio::test]
    async fn a_stalled_request_arrives_after_its_client_has_given_up() {
        let link = ClientLink::default();
        let (mut client, mut node) = connect(&link).await;
        link.stall();
        client.write_u8(1).await.unwrap();
        drop(client);
        assert!(timeout(OPEN_TURN, node.read_u8()).await.is_err(), "the request has passed");
        link.heal();
        assert_eq!(node.read_u8().await.unwrap(), 1);
    }
}
