//! Node 1 cannot reach node 3, and both reach node 2.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use onefold_transport::{
    CallError, Class, IdentityCell, Limits, Peers, RemoteCode, RemoteError, Router,
};
use onefold_types::NodeId;
use tokio::net::TcpSocket;
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use crate::common::*;

const NODE_3: NodeId = NodeId(3);

struct Triangle {
    sender: Peers,
    target: Running,
    target_identity: Arc<IdentityCell>,
    /// What the target has heard: messages, and calls that it never answers.
    heard: mpsc::UnboundedReceiver<(NodeId, Bytes)>,
    _relay: Running,
    _search: AbortOnDropHandle<()>,
    /// Bound, and not listening.
    _dead_end: TcpSocket,
}

async fn serve(id: NodeId, mut router: Router) -> (Running, Peers, Arc<IdentityCell>) {
    let identity = cell(node(id));
    let peers = Peers::new(identity.clone(), Limits::default());
    peers.register_relay(&mut router);
    let running =
        Running::start_with(identity.clone(), router, Limits::default(), "127.0.0.1:0").await;
    (running, peers, identity)
}

impl Triangle {
    async fn start() -> Self {
        let (notes, heard) = mpsc::unbounded_channel();
        let mut router = echo_router();
        router.answer_node(Act, &notes, async |notes, from, request| {
            if request == 0 {
                return Err(RemoteError::new(RemoteCode::Stale, from.to_string()));
            }
            notes.send((from, Bytes::new())).expect("the test listens");
            std::future::pending().await
        });
        router.one_way(NOTE, move |from, payload| {
            notes.send((from, payload)).expect("the test listens")
        });
        let (target, _, target_identity) = serve(NODE_3, router).await;
        let (relay, relay_peers, _) = serve(NODE_2, Router::default()).await;
        relay_peers.set_address(NODE_3, target.address.to_string());

        let dead_end = TcpSocket::new_v4().expect("a socket");
        dead_end.bind(([127, 0, 0, 1], 0).into()).expect("a loopback port");
        let sender = peers_of_node_1(relay.address);
        sender.set_address(NODE_3, dead_end.local_addr().expect("it is bound").to_string());
        let searching = sender.clone();
        let search = tokio::spawn(async move { searching.keep_relays(|| ()).await });
        eventually("node 2 becomes the relay", || {
            sender.send(NODE_3, onefold_transport::MethodId(10), Bytes::new());
            sender.relays() == [(NODE_3, NODE_2)].into()
        })
        .await;
        Self {
            sender,
            target,
            target_identity,
            heard,
            _relay: relay,
            _search: AbortOnDropHandle::new(search),
            _dead_end: dead_end,
        }
    }
}

#[tokio::test]
async fn calls_errors_and_messages_pass_in_the_name_of_their_sender() {
    let mut nodes = Triangle::start().await;
    let body = Bytes::from(vec![7; 3 << 20]);
    let answer = nodes.sender.call::<Echo>(NODE_3, Class::Bulk, &41, body.clone(), LONG).await;
    assert_eq!(answer.unwrap(), (42, body));

    let refused = nodes.sender.ask::<Act>(NODE_3, &0, LONG).await.unwrap_err();
    let expected = RemoteError::new(RemoteCode::Stale, "1");
    assert!(matches!(refused, CallError::Remote(error) if error == expected));

    for number in 0..100_u8 {
        assert!(nodes.sender.send(NODE_3, NOTE, vec![number].into()));
    }
    for number in 0..100_u8 {
        let heard = soon("a message arrives", nodes.heard.recv()).await;
        assert_eq!(heard, Some((NODE_1, vec![number].into())));
    }
}

#[tokio::test]
async fn a_call_that_the_target_has_begun_is_never_said_to_be_unsent() {
    let Triangle { sender, target, mut heard, _relay, .. } = Triangle::start().await;
    let stop = async {
        heard.recv().await;
        target.stop().await;
    };
    let (outcome, ()) = tokio::join!(sender.ask::<Act>(NODE_3, &1, LONG), stop);
    assert!(!outcome.unwrap_err().is_unsent());
    assert!(sender.ask::<Act>(NODE_3, &1, LONG).await.unwrap_err().is_unsent());
}

#[tokio::test]
async fn a_removed_node_is_not_heard_through_a_relay() {
    let nodes = Triangle::start().await;
    nodes.target_identity.set_removed(BTreeSet::from([NODE_1]));
    assert!(nodes.sender.ask::<Echo>(NODE_3, &1, LONG).await.is_err());
    eventually("the relay is given up", || nodes.sender.relays().is_empty()).await;
}

#[tokio::test]
async fn the_relay_is_given_up_when_the_link_works_again() {
    let nodes = Triangle::start().await;
    nodes.sender.set_address(NODE_3, nodes.target.address.to_string());
    eventually("the relay is given up", || nodes.sender.relays().is_empty()).await;
    assert_eq!(nodes.sender.ask::<Echo>(NODE_3, &1, LONG).await.unwrap(), 2);
}
