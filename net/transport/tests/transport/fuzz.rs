//! Damaged streams of frames against live servers and diallers: they end their connection and nothing else.

use std::net::SocketAddr;

use bytes::Bytes;
use crc_fast::crc32_iscsi as crc32c;
use onefold_fuzz::Target;
use onefold_transport::{CallError, Class, Identity};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};

use crate::common::{
    CANCEL, Echo, LONG, NODE_1, NODE_2, NOTE, ONE_WAY, PING, PONG, RESPONSE, RawFrame, Running,
    assert_serves, echo_router, eventually, node, peers_of_node_1, raw_accept, raw_connection,
    soon,
};

const CASES: u64 = 400;

/// On the test's thread, where the fuzzer sees the panics of all tasks.
fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().expect("a runtime")
}

fn stream(frames: &[RawFrame]) -> Vec<u8> {
    frames.iter().flat_map(RawFrame::bytes).collect()
}

/// Corrects both checksums of each frame, as docs/formats describes them.
fn repair(mut bytes: &mut [u8]) {
    while let Some((header, rest)) = bytes.split_first_chunk_mut::<40>() {
        let length = |at: usize| u32::from_le_bytes(*header[at..].first_chunk().expect("a field"));
        let length = rest.len().min(length(24) as usize + length(28) as usize);
        let payload;
        (payload, bytes) = rest.split_at_mut(length);
        header[32..36].copy_from_slice(&crc32c(payload).to_le_bytes());
        let checksum = crc32c(&header[..36]);
        header[36..].copy_from_slice(&checksum.to_le_bytes());
    }
}

/// Writes bytes, and returns the kinds of the frames that come until the other side hangs up.
async fn exchange(mut socket: TcpStream, bytes: &[u8]) -> Vec<u8> {
    // The other side may hang up before it has read everything.
    let _ = socket.write_all(bytes).await;
    let _ = socket.shutdown().await;
    let mut kinds = Vec::new();
    while let Some(frame) = soon("the other side hangs up", RawFrame::read(&mut socket)).await {
        kinds.push(frame.kind);
    }
    kinds
}

/// Fuzzes one server through connections that `connect` makes. It must serve others afterwards.
fn fuzz_server(target: Target, connect: impl AsyncFn(SocketAddr) -> TcpStream) {
    let runtime = runtime();
    let mut router = echo_router();
    router.one_way(NOTE, |_, _| {});
    let server = runtime.block_on(Running::start(node(NODE_2), router));
    target.cases(CASES).repair(repair).run(|bytes| {
        let errors = || server.status.frames_malformed_total.get();
        let before = errors();
        let kinds =
            runtime.block_on(async { exchange(connect(server.address).await, bytes).await });
        (errors() == before).then_some(()).ok_or_else(|| format!("refused after {kinds:?}"))
    });
    runtime.block_on(async {
        assert_serves(server.address).await;
        assert_eq!(server.status.handlers_panicked_total.get(), 0);
        eventually("all are gone", || server.status.connections_open.get() == 0).await;
        assert_eq!(server.status.response_bytes.get(), 0);
        server.stop().await;
    });
}

#[test]
fn fuzz_listener() {
    let hellos = [Identity::default(), node(NODE_1)].map(|it| RawFrame::hello(it, 5, Some(NODE_2)));
    let seeds = hellos.map(|hello| stream(&[hello, RawFrame::echo(1, 1, vec![7; 9])]));
    fuzz_server(Target::new("listener", seeds), async |address| {
        TcpStream::connect(address).await.expect("a listening server")
    });
}

#[test]
fn fuzz_server_after_its_handshake() {
    let seed = stream(&[
        RawFrame { timeout_ms: 1000, ..RawFrame::echo(1, 1, vec![7; 9]) },
        RawFrame::new(PING),
        RawFrame { method: NOTE.0, body: vec![1; 5], ..RawFrame::new(ONE_WAY) },
        RawFrame::echo(2, u64::MAX - 1, Vec::new()),
        RawFrame { request: 2, ..RawFrame::new(CANCEL) },
    ]);
    fuzz_server(Target::new("greeted", [seed]), async |address| {
        raw_connection(address, node(NODE_1)).await
    });
}

#[test]
fn fuzz_dialler() {
    let runtime = runtime();
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).expect("a loopback port");
    let response = RawFrame { kind: RESPONSE, ..RawFrame::echo(1, 2, vec![7; 9]) };
    let seed = stream(&[RawFrame::new(PONG), response]);
    Target::new("dialler", [seed]).cases(CASES).repair(repair).run(|bytes| {
        runtime.block_on(async {
            let peers = peers_of_node_1(listener.local_addr().expect("it is bound"));
            let answering = async {
                let mut socket = raw_accept(&listener, node(NODE_2)).await;
                RawFrame::read(&mut socket).await.expect("the request");
                exchange(socket, bytes).await;
            };
            let call = peers.call::<Echo>(NODE_2, Class::Call, &1, Bytes::new(), LONG);
            let (outcome, ()) = tokio::join!(soon("the call ends", call), answering);
            outcome.inspect_err(|error| match error {
                CallError::Disconnected { unsent, .. } => assert!(!unsent, "it was written"),
                CallError::Protocol { .. }
                | CallError::Remote(_)
                | CallError::Overloaded { .. } => {}
                other => panic!("{other}"),
            })
        })
    });
}
