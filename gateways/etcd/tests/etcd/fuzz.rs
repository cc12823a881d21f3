//! Damaged bytes at the etcd port, and in the snapshots that are imported.

use onefold_etcd::snapshot::{EtcdFile, SnapshotError};
use onefold_fuzz::Target;
use onefold_http2::PREFACE;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::fixture::{LONG, Node};

/// A connection of HTTP/2 with one gRPC call, whose message is `request`.
fn grpc(method: &str, request: &[u8]) -> Vec<u8> {
    let frame = |kind: u8, flags: u8, stream: u8, payload: &[u8]| {
        [&[0, 0, payload.len() as u8, kind, flags, 0, 0, 0, stream], payload].concat()
    };
    let path = format!("/etcdserverpb.{method}");
    let head =
        [&[0x83, 0x86, 4, path.len() as u8], path.as_bytes(), b"\x0f\x10\x10application/grpc"];
    let message = [&[0, 0, 0, 0, request.len() as u8], request].concat();
    let frames = [frame(4, 0, 0, &[]), frame(1, 4, 1, &head.concat()), frame(0, 1, 1, &message)];
    [PREFACE, &frames.concat()].concat()
}

#[test]
fn fuzz_port() {
    // On the test's thread, where the fuzzer sees the panics of all tasks.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.expect("a runtime");
    let node = runtime.block_on(Node::start());
    let json = r#"{"key":"YQ==","range_end":"Yg==","limit":"2","sort_order":"DESCEND"}"#;
    let head = format!("POST /v3/kv/range HTTP/1.1\r\nhost: a\r\ncontent-length: {}", json.len());
    let seeds = [
        grpc("KV/Put", b"\x0a\x01a\x12\x01b\x20\x01"),
        grpc("KV/Range", b"\x0a\x01a\x12\x01b\x18\x02\x20\x01\x28\x02"),
        grpc("KV/Txn", b"\x0a\x07\x10\x01\x1a\x01a\x28\x02\x12\x05\x1a\x03\x0a\x01a"),
        grpc("Watch/Watch", b"\x0a\x07\x0a\x01a\x18\x01\x30\x01"),
        grpc("Lease/LeaseKeepAlive", b"\x08\x07"),
        format!("{head}\r\n\r\n{json}").into_bytes(),
    ];
    Target::new("port", seeds).cases(300).run(|input| {
        let exchange = async {
            let mut socket = TcpStream::connect(node.address).await.expect("it listens");
            // The server may hang up before it has read everything.
            let _ = socket.write_all(input).await;
            // Calls get their turn before the end of the connection cancels them.
            tokio::time::sleep(std::time::Duration::from_millis(2)).await;
            let _ = socket.shutdown().await;
            let mut answer = Vec::new();
            let _ = socket.read_to_end(&mut answer).await;
            answer
        };
        let answer = runtime.block_on(async { timeout(LONG, exchange).await });
        let is_refused = answer.expect("the server hangs up").starts_with(b"HTTP/1.1 4");
        if is_refused { Err("refused") } else { Ok(()) }
    });
    runtime.block_on(node.put("after", "it still serves"));
}

#[test]
fn fuzz_snapshot() {
    let snapshot = include_bytes!("../../../bbolt/tests/data/etcd-3.4-snapshot.db");
    let folder = tempfile::tempdir().expect("a folder for the test");
    let path = folder.path().join("snapshot.db");
    // Without its SHA-256, as a member's own file is.
    Target::new("snapshot", [&snapshot[..snapshot.len() - 32]]).cases(300).run(|bytes| {
        std::fs::write(&path, bytes).expect("a folder of the test");
        let file = EtcdFile::open(&path)?;
        file.examine()?;
        file.leases()?;
        file.accounts()?;
        file.batches(0)?.try_for_each(|batch| batch.map(drop))?;
        Ok::<_, SnapshotError>(())
    });
}
