//! What clients cannot do to a node, to a service, or to each other.

use std::sync::Arc;
use std::time::Duration;

use onefold_services::front::{Front, Limits, Protocol};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::client::Client;
use crate::service::{Faults, Mock, Port, eventually};

fn mock() -> Arc<Mock> {
    Mock::new(0, Faults::default())
}

#[tokio::test]
async fn a_crowd_at_one_service_is_told_so_and_leaves_room_at_others() {
    let front = Front::new(Limits { connections_max: 8, ..Limits::default() });
    let (busy, quiet) = (mock(), mock());
    let port = Port::of(&front, Arc::clone(&busy) as Arc<_>, Protocol::Any).await;
    let other = Port::of(&front, quiet, Protocol::Any).await;
    let mut crowd = Vec::new();
    for _ in 0..4 {
        let mut client = Client::new(port.connect().await);
        assert_eq!(client.request("POST /add", "1").await.status, 200);
        crowd.push(client);
    }
    let mut client = Client::new(port.connect().await);
    let answer = client.request("POST /add", "1").await;
    assert_eq!(answer.status, 503);
    assert!(answer.body.contains("as many connections as it may"), "{}", answer.body);
    let mut client = Client::new(port.connect().await);
    client.send("add 1\n").await;
    assert!(client.rest().await.is_err(), "a plain connection is closed with an error");
    let mut client = Client::new(other.connect().await);
    assert_eq!(client.request("POST /add", "1").await.body, "1");
    drop(crowd);
    eventually("there is room again", || busy.channels() == 0).await;
    let mut client = Client::new(port.connect().await);
    assert_eq!(client.request("GET /sum", "").await.body, "4");
}

#[tokio::test]
async fn bytes_that_nobody_reads_are_bounded_for_each_service() {
    let front = Front::new(Limits { bytes_max: 4 << 20, ..Limits::default() });
    let (busy, quiet) = (mock(), mock());
    let port = Port::of(&front, busy, Protocol::Any).await;
    let other = Port::of(&front, quiet, Protocol::Any).await;
    let large = "a".repeat(12 << 20);
    let mut slow = Client::new(port.connect().await);
    slow.send(format!("POST /echo HTTP/1.1\r\ncontent-length: {}\r\n\r\n", large.len())).await;
    slow.send(&large).await;
    let answer = slow.answer().await;
    assert_eq!(answer.status, 503, "its body alone is too much");
    let mut client = Client::new(other.connect().await);
    assert_eq!(client.request("POST /add", "1").await.body, "1");
    let mut client = Client::new(port.connect().await);
    assert_eq!(client.request("POST /add", "1").await.body, "1", "what was refused is not held");
}

#[tokio::test]
async fn a_service_does_not_keep_what_its_clients_have() {
    let port = Port::new(&mock()).await;
    let mut silent = Vec::new();
    // More than it may keep for all clients together.
    for _ in 0..20 {
        let mut client = Client::new(port.connect().await);
        client.send("GET /large HTTP/1.1\r\n\r\n").await;
        let answer = client.answer().await;
        assert_eq!((answer.status, answer.body.len()), (200, 16 << 20));
        silent.push(client);
    }
    assert_eq!(silent[0].request("GET /sum", "").await.body, "0");
    // More than it may keep for one that reads too slowly.
    let mut client = Client::new(port.connect().await);
    client.send("pour\n").await;
    let mut all = vec![0; 40 << 20];
    client.0.read_exact(&mut all).await.unwrap();
}

const SHORT: Duration = Duration::from_millis(50);

#[tokio::test]
async fn who_says_too_little_is_given_up() {
    let limits = Limits { request_time: SHORT, idle_time: SHORT, ..Limits::default() };
    let mock = mock();
    let port = Port::with(&mock, limits).await;
    let mut half_a_head = Client::new(port.connect().await);
    half_a_head.0.write_all(b"GET /sum HTTP/1.1\r\nhost:").await.unwrap();
    assert_eq!(half_a_head.rest().await.unwrap(), "");
    let mut silent = Client::new(port.connect().await);
    assert_eq!(silent.rest().await.unwrap(), "");
    let port = Port::with(&mock, Limits { body_time: SHORT, ..Limits::default() }).await;
    let mut half_a_body = Client::new(port.connect().await);
    half_a_body.send("POST /add HTTP/1.1\r\ncontent-length: 2\r\n\r\n1").await;
    assert_eq!(half_a_body.answer().await.status, 408);
    eventually("all are gone", || mock.channels() == 0).await;
}

#[tokio::test]
async fn who_reads_nothing_is_given_up() {
    let mock = mock();
    let port = Port::with(&mock, Limits { stall_time: SHORT, ..Limits::default() }).await;
    let line = [vec![b'a'; 1 << 20], vec![b'\n']].concat();
    let request = format!("POST /echo HTTP/1.1\r\ncontent-length: {}\r\n\r\n", line.len());
    let mut plain = port.connect().await;
    while plain.write_all(&line).await.is_ok() {}
    let mut http = port.connect().await;
    while http.write_all(request.as_bytes()).await.is_ok() && http.write_all(&line).await.is_ok() {}
    eventually("all are gone", || mock.channels() == 0).await;
}

#[tokio::test]
async fn who_reads_slowly_gets_all() {
    let limits = Limits { request_time: Duration::from_secs(1), ..Limits::default() };
    let port = Port::with(&mock(), limits).await;
    let mut client = Client::new(port.connect().await);
    let body = "a".repeat(16 << 20);
    client.send(format!("POST /echo HTTP/1.1\r\ncontent-length: {}\r\n\r\n", body.len())).await;
    client.send(&body).await;
    assert_eq!(client.head().await.status, 200);
    let mut part = vec![0; 1 << 20];
    for index in 0..16 {
        let read = client.0.read_exact(&mut part).await;
        assert!(read.is_ok(), "it ends after {index} of 16 MiB");
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}

#[tokio::test]
async fn open_requests_end_before_the_port_does() {
    let mock = mock();
    let port = Port::new(&mock).await;
    let mut idle = Client::new(port.connect().await);
    assert_eq!(idle.request("POST /add", "1").await.body, "1");
    let mut plain = Client::new(port.connect().await);
    plain.send("add 1\n").await;
    assert_eq!(plain.line().await, "2\n");
    let mut open = Client::new(port.connect().await);
    mock.set_running(false);
    open.send("POST /add HTTP/1.1\r\ncontent-length: 1\r\n\r\n1").await;
    plain.send("add 1\n").await;
    eventually("both are on their way", || mock.delayed() == 2).await;
    port.begin_shutdown();
    assert_eq!(idle.rest().await.unwrap(), "");
    mock.set_running(true);
    let answer = open.answer().await;
    assert_eq!((answer.status, answer.has("connection: close")), (200, true));
    assert!(["3\n", "4\n"].contains(&plain.line().await.as_str()));
    assert!(plain.rest().await.is_err(), "an end would look as if the service had closed it");
    drop((idle, open, plain));
    port.ended().await;
    assert_eq!(mock.channels(), 0);
}
