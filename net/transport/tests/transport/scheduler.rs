//! A scheduler decides when the small calls of clients run.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use onefold_transport::{Class, ResourceKind, Scheduler, Server};

use crate::common::{Echo, LONG, NODE_2, cell, client, echo_router, node, peers_of_node_1};

#[derive(Default)]
struct Counting(AtomicUsize);

impl Scheduler for Counting {
    fn schedule(&self, _: ResourceKind, call: BoxFuture<'static, ()>) -> BoxFuture<'static, ()> {
        self.0.fetch_add(1, Ordering::Relaxed);
        call
    }
}

#[tokio::test]
async fn only_the_small_calls_of_clients_are_scheduled() {
    let scheduler = Arc::new(Counting::default());
    let server = Server::bind("127.0.0.1:0").await.unwrap().with_scheduler(scheduler.clone());
    let address = server.local_address();
    tokio::spawn(server.serve(cell(node(NODE_2)), echo_router(), Default::default()));

    for (peers, class, scheduled) in [
        (peers_of_node_1(address), Class::Call, 0),
        (client(), Class::Bulk, 0),
        (client(), Class::Call, 1),
    ] {
        let address = address.to_string();
        peers.call_address::<Echo>(&address, class, &0, Bytes::new(), LONG).await.unwrap();
        assert_eq!(scheduler.0.load(Ordering::Relaxed), scheduled, "{class:?}");
    }
}
