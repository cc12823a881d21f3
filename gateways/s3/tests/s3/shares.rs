//! What one account can take of a port, and what is left for the others.

use std::future::pending;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use onefold_files::testing::MemoryFiles;
use onefold_s3::{
    AccessKeys, Account, Config, KeysUnavailable, ObjectOwnership, PoolMetrics, Secret, Traffic,
    serve,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;

use crate::client::{Client, Payload, Request, parse};
use crate::server::{SECRET_KEY, Server};

const SLOW_DOWN: (u16, &str) = (503, "SlowDown");

fn impatient() -> Config {
    Config { admission_wait: Duration::from_millis(20), ..Config::default() }
}

fn pool(traffic: &Traffic, name: &str) -> PoolMetrics {
    traffic.admission.pools().into_iter().find(|pool| pool.name == name).unwrap()
}

async fn until_held(traffic: &Traffic, name: &str, amount: usize) {
    for _ in 0..10_000 {
        if pool(traffic, name).usage.held == amount {
            return;
        }
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    panic!("{amount} are never held: {:?}", pool(traffic, name));
}

async fn begin(address: SocketAddr, head: &str, body: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(&[head.as_bytes(), body].concat()).await.unwrap();
    stream
}

/// A put of `length` bytes, of which only the first are sent.
async fn begin_put(client: &Client, length: usize, sent: usize) -> TcpStream {
    let put = Request::new("PUT", "/bucket/key").header("content-length", &length.to_string());
    let (head, _) = client.sign(put.payload(Payload::Unsigned));
    begin(client.address, &head, &vec![7; sent]).await
}

/// Sends the rest of a body, and answers the status.
async fn finish(mut stream: TcpStream, rest: usize) -> u16 {
    stream.write_all(&vec![7; rest]).await.unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await.unwrap();
    parse(&answer, false).unwrap().status
}

async fn anna_with_bucket(server: &Server) -> Client {
    let anna = server.client_of("anna");
    assert_eq!(anna.put("/annas", b"").await.status, 200);
    anna
}

#[tokio::test]
async fn slow_uploads_hold_only_their_bytes_and_keep_nobody_waiting() {
    let config = Config { requests_max: 4, body_bytes_max: 16 << 20, ..Config::default() };
    let traffic = Arc::clone(&config.traffic);
    let server = Server::start_with(config).await;
    let client = server.with_bucket().await;
    let anna = anna_with_bucket(&server).await;
    let mut uploads = Vec::new();
    for _ in 0..130 {
        uploads.push(begin_put(&client, 2_500_000, 1000).await);
    }
    until_held(&traffic, "memory_bytes", 130_000).await;
    until_held(&traffic, "requests", 0).await;

    let waits = || Vec::from_iter(traffic.admission.pools().iter().map(|pool| pool.waits));
    let waits_before = waits();
    assert_eq!(anna.put("/annas/small", b"x").await.status, 200);
    let large = Request::new("PUT", "/annas/large").body(vec![7; 2_500_000]);
    assert_eq!(anna.send(large.payload(Payload::Unsigned)).await.status, 200);
    assert_eq!(waits(), waits_before);

    // Of an upload that has stored a piece, only the bytes behind it count.
    let mut last = uploads.pop().unwrap();
    last.write_all(&vec![7; (1 << 20) + 500]).await.unwrap();
    until_held(&traffic, "large_uploads", 130).await;
    until_held(&traffic, "memory_bytes", 130_500).await;
    assert_eq!(finish(last, 2_500_000 - (1 << 20) - 1500).await, 200);
    drop(uploads);
    for name in ["memory_bytes", "large_uploads", "connections"] {
        until_held(&traffic, name, 0).await;
    }
}

#[tokio::test]
async fn bodies_beyond_an_accounts_memory_are_told_to_slow_down() {
    let config = Config { body_bytes_max: 4000, ..impatient() };
    let traffic = Arc::clone(&config.traffic);
    let server = Server::start_with(config).await;
    let client = server.with_bucket().await;
    let anna = anna_with_bucket(&server).await;
    let charged = begin_put(&client, 5000, 2400).await;
    until_held(&traffic, "memory_bytes", 2400).await;
    let reserved = begin_put(&client, 800, 500).await;
    until_held(&traffic, "reserve_bytes", 800).await;

    assert_eq!(client.put("/bucket/more", &[7; 300]).await.error(), SLOW_DOWN);
    assert_eq!(client.head("/bucket/more").await.status, 404);
    assert_eq!(pool(&traffic, "memory_bytes").refused_total, 1);
    assert_eq!(anna.put("/annas/key", &[7; 300]).await.status, 200);

    assert_eq!(finish(reserved, 300).await, 200);
    assert_eq!(finish(charged, 2600).await, 200, "a body may be larger than all memory");
}

#[tokio::test]
async fn connections_beyond_an_accounts_share_are_refused_and_closed() {
    let config = Config { connections_max: 64, ..impatient() };
    let traffic = Arc::clone(&config.traffic);
    let server = Server::start_with(config).await;
    let client = server.with_bucket().await;
    let anna = anna_with_bucket(&server).await;
    until_held(&traffic, "connections", 0).await;
    let mut uploads = Vec::new();
    for _ in 0..62 {
        uploads.push(begin_put(&client, 1000, 1).await);
    }
    until_held(&traffic, "connections", 62).await;

    let (head, _) = client.sign(Request::new("GET", "/bucket"));
    let lasting = begin(server.address, &head.replace("connection: close\r\n", ""), b"").await;
    assert_eq!(finish(lasting, 0).await, 503);
    assert_eq!(anna.put("/annas/key", b"x").await.status, 200);
}

#[tokio::test]
async fn requests_without_a_valid_signature_spend_no_accounts_share() {
    let config = Config { body_bytes_max: 4000, ..impatient() };
    let traffic = Arc::clone(&config.traffic);
    let server = Server::start_with(config).await;
    let client = server.with_bucket().await;

    // A forged request that names the account's key is answered without its body.
    let forger = Client::new(server.address, &client.access_key, "another secret");
    let forged = forger.send(Request::new("PUT", "/bucket/key").body([7; 5000])).await;
    assert_eq!(forged.error(), (403, "SignatureDoesNotMatch"));
    assert_eq!(pool(&traffic, "memory_bytes").waits.buckets.iter().sum::<u64>(), 0);

    // A document is read before anybody asks what its sender may do.
    let head = "POST /bucket?delete HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-length: 2500\r\n\r\n";
    let _charged = begin(server.address, head, &[b' '; 2400]).await;
    until_held(&traffic, "memory_bytes", 2400).await;
    let _reserved = begin(server.address, head, &[b' '; 300]).await;
    until_held(&traffic, "reserve_bytes", 1000).await;
    assert_eq!(client.put("/bucket/key", &[7; 300]).await.status, 200);
}

/// Each key is of the account with its name, and the creation of a bucket never ends.
struct Stalling;

impl AccessKeys for Stalling {
    fn secret<'a>(
        &'a self,
        access_key: &'a str,
    ) -> BoxFuture<'a, Result<Option<Secret>, KeysUnavailable>> {
        let account = Account::named(access_key).unwrap();
        Box::pin(async move { Ok(Some(Secret::new(SECRET_KEY, true).with_account(account))) })
    }

    fn object_ownership(&self) -> BoxFuture<'_, Result<ObjectOwnership, KeysUnavailable>> {
        Box::pin(pending())
    }
}

#[tokio::test]
async fn more_requests_than_an_account_has_places_are_told_to_slow_down() {
    let config = Config { requests_max: 8, ..impatient() };
    let traffic = Arc::clone(&config.traffic);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let files = Arc::new(MemoryFiles::new());
    let shutdown = CancellationToken::new();
    tokio::spawn(serve(listener.into(), files, Arc::new(Stalling), config, shutdown));
    let otto = Client::new(address, "otto", SECRET_KEY);
    let mut stalled = Vec::new();
    for _ in 0..7 {
        let (head, _) = otto.sign(Request::new("PUT", "/bucket"));
        stalled.push(begin(address, &head, b"").await);
    }
    until_held(&traffic, "requests", 7).await;

    assert_eq!(otto.get("/").await.error(), SLOW_DOWN);
    assert_eq!(Client::new(address, "anna", SECRET_KEY).get("/").await.status, 200);
    drop(stalled);
    until_held(&traffic, "requests", 0).await;
    assert_eq!(otto.get("/").await.status, 200, "the places are free again");
}
