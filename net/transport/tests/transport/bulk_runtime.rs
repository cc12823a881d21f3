//! Bulk calls have a runtime of their own.

use bytes::Bytes;
use onefold_transport::{Class, Router, Server};
use tokio::runtime::Builder;

use crate::common::{Act, LONG, NODE_2, cell, node, peers_of_node_1};

const THREAD_NAME: &str = "bulk";

#[tokio::test]
async fn only_bulk_calls_are_answered_on_the_bulk_runtime() {
    let mut builder = Builder::new_multi_thread();
    let bulk = builder.worker_threads(1).thread_name(THREAD_NAME).enable_all().build().unwrap();
    let mut router = Router::default();
    router.call::<Act, _, _>(|_, _, body| async move {
        let name = std::thread::current().name().unwrap_or_default().to_owned();
        Ok((name, body))
    });
    let server = Server::bind("127.0.0.1:0").await.unwrap();
    let peers = peers_of_node_1(server.local_address());
    peers.set_bulk_runtime(bulk.handle().clone());
    let server = server.with_bulk_runtime(bulk.handle().clone());
    tokio::spawn(server.serve(cell(node(NODE_2)), router, Default::default()));

    let body = Bytes::from(vec![7; 3 << 20]);
    for class in [Class::Bulk, Class::Call, Class::Consensus, Class::Bulk] {
        let (name, echo) = peers.call::<Act>(NODE_2, class, &0, body.clone(), LONG).await.unwrap();
        assert_eq!(name == THREAD_NAME, class == Class::Bulk, "{class:?} on {name}");
        assert!(echo == body);
    }
    bulk.shutdown_background();
}
