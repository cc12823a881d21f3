use std::time::Duration;

use onefold_s3::Config;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::client::{Payload, Request, parse};
use crate::server::Server;

fn impatient() -> Config {
    Config {
        admission_wait: Duration::from_millis(20),
        header_timeout: Duration::from_millis(100),
        body_idle_timeout: Duration::from_millis(100),
        ..Config::default()
    }
}

async fn read_all(stream: &mut TcpStream) -> Vec<u8> {
    let mut answer = Vec::new();
    let _ = stream.read_to_end(&mut answer).await;
    answer
}

#[tokio::test]
async fn a_body_that_stalls_is_given_up() {
    let server = Server::start_with(impatient()).await;
    let client = server.with_bucket().await;
    let put = Request::new("PUT", "/bucket/key").body(vec![7; 1000]).payload(Payload::Unsigned);
    let (head, body) = client.sign(put);
    let mut slow = TcpStream::connect(server.address).await.unwrap();
    slow.write_all(head.as_bytes()).await.unwrap();
    slow.write_all(&body[..500]).await.unwrap();
    let reply = parse(&read_all(&mut slow).await, false).expect("an answer");
    assert_eq!(reply.error(), (400, "RequestTimeout"));
    assert_eq!(client.head("/bucket/key").await.status, 404);
}

#[tokio::test]
async fn a_body_that_trickles_is_given_up() {
    let server = Server::start_with(Config {
        body_grace: Duration::from_millis(200),
        body_idle_timeout: Duration::from_secs(60),
        ..impatient()
    })
    .await;
    let client = server.with_bucket().await;
    let put = Request::new("PUT", "/bucket/key").body(vec![7; 1000]).payload(Payload::Unsigned);
    let (head, body) = client.sign(put);
    let slow = TcpStream::connect(server.address).await.unwrap();
    let (mut reading, mut writing) = slow.into_split();
    writing.write_all(head.as_bytes()).await.unwrap();
    let trickle = tokio::spawn(async move {
        for byte in body {
            if writing.write_all(&[byte]).await.is_err() {
                break;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    });
    let mut answer = Vec::new();
    let _ = reading.read_to_end(&mut answer).await;
    trickle.abort();
    let reply = parse(&answer, false).expect("an answer");
    assert_eq!(reply.error(), (400, "RequestTimeout"));
    assert_eq!(client.head("/bucket/key").await.status, 404);
}

#[tokio::test]
async fn headers_that_never_end_are_given_up() {
    let server = Server::start_with(impatient()).await;
    let mut slow = TcpStream::connect(server.address).await.unwrap();
    slow.write_all(b"GET / HTTP/1.1\r\nhost: x\r\nx-slow: ").await.unwrap();
    let answer = read_all(&mut slow).await;
    assert!(!String::from_utf8_lossy(&answer).contains(" 200 "));
    let mut idle = TcpStream::connect(server.address).await.unwrap();
    read_all(&mut idle).await;
}

#[tokio::test]
async fn a_client_that_reads_nothing_is_given_up() {
    let server = Server::start_with(Config {
        connections_max: 1,
        response_stall_timeout: Duration::from_millis(200),
        ..impatient()
    })
    .await;
    let client = server.with_bucket().await;
    client.put("/bucket/key", &vec![7; 30 << 20]).await;
    let (head, _) = client.sign(Request::new("GET", "/bucket/key"));
    let mut deaf = TcpStream::connect(server.address).await.unwrap();
    deaf.write_all(head.as_bytes()).await.unwrap();
    assert_eq!(client.head("/bucket").await.status, 200, "it gets the only connection");
}

#[tokio::test]
async fn waiting_downloads_keep_nobody_out_and_are_whole() {
    let config = Config { requests_max: 2, body_bytes_max: 16 << 20, ..Config::default() };
    let server = Server::start_with(config).await;
    let client = server.with_bucket().await;
    let film = Vec::from_iter(0..251).repeat(20_000);
    client.send(Request::new("PUT", "/bucket/film").body(&film).payload(Payload::Unsigned)).await;
    let mut viewers = Vec::new();
    for from in 0..8 {
        let get = Request::new("GET", "/bucket/film").header("range", &format!("bytes={from}-"));
        let mut viewer = TcpStream::connect(server.address).await.unwrap();
        viewer.write_all(client.sign(get).0.as_bytes()).await.unwrap();
        viewer.peek(&mut [0]).await.unwrap();
        viewers.push(viewer);
    }
    assert_eq!(client.put("/bucket/note", b"x").await.status, 200);
    for (from, viewer) in viewers.iter_mut().enumerate().rev() {
        assert!(parse(&read_all(viewer).await, false).unwrap().body == film[from..]);
    }
}

#[tokio::test]
async fn an_answer_in_place_of_100_continue_says_that_the_connection_ends() {
    let server = Server::start().await;
    for (expect, status) in [("100-Continue", 404), ("miracles", 417)] {
        let put = Request::new("PUT", "/absent/key").header("expect", expect).body("x");
        let head = server.client().sign(put).0.replace("connection: close\r\n", "");
        let answer = crate::client::exchange(server.address, head.as_bytes(), false).await.unwrap();
        assert_eq!((answer.status, answer.header("connection")), (status, Some("close")));
    }
}

#[tokio::test]
async fn an_upload_beyond_the_bounds_is_refused_before_its_body() {
    let (server, client) = Server::start_with_bucket().await;
    let put = Request::new("PUT", "/bucket/key")
        .header("content-length", &((5u64 << 30) + 1).to_string())
        .header("expect", "100-continue")
        .payload(Payload::Unsigned);
    let (head, _) = client.sign(put);
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    stream.write_all(head.as_bytes()).await.unwrap();
    let answer = read_all(&mut stream).await;
    assert!(!answer.starts_with(b"HTTP/1.1 100"));
    assert_eq!(parse(&answer, false).unwrap().error(), (400, "EntityTooLarge"));
}

#[tokio::test]
async fn one_connection_serves_many_requests() {
    let (server, client) = Server::start_with_bucket().await;
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    for round in 0..3 {
        let put = Request::new("PUT", "/bucket/key").body(format!("round {round}"));
        let (head, body) = client.sign(put);
        let head = head.replace("connection: close\r\n", "");
        stream.write_all(&[head.as_bytes(), &body].concat()).await.unwrap();
        let mut answer = Vec::new();
        while !answer.ends_with(b"\r\n\r\n") {
            answer.push(stream.read_u8().await.unwrap());
        }
        assert!(answer.starts_with(b"HTTP/1.1 200"));
        assert_eq!(client.get("/bucket/key").await.text(), format!("round {round}"));
    }
}

#[tokio::test]
async fn who_expects_to_go_on_with_nothing_gets_one_answer_on_the_connection() {
    let (server, client) = Server::start_with_bucket().await;
    let put = Request::new("PUT", "/bucket/key").header("expect", "100-continue").body("");
    let (head, _) = client.sign(put);
    let head = head.replace("connection: close\r\n", "");
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    stream.write_all(head.as_bytes()).await.unwrap();
    let answer = parse(&read_all(&mut stream).await, false).unwrap();
    assert_eq!((answer.status, answer.header("connection")), (200, Some("close")));
}

#[tokio::test]
async fn a_shutdown_lets_open_requests_end() {
    let (server, client) = Server::start_with_bucket().await;
    let put = Request::new("PUT", "/bucket/key").header("expect", "100-continue");
    let put = put.body(vec![7; 1000]);
    let (head, body) = client.sign(put);
    let mut open = TcpStream::connect(server.address).await.unwrap();
    open.write_all(head.as_bytes()).await.unwrap();
    let address = server.address;
    let mut go_on = [0; 25];
    open.read_exact(&mut go_on).await.unwrap();
    assert_eq!(&go_on, b"HTTP/1.1 100 Continue\r\n\r\n");
    server.shut_down();
    while TcpStream::connect(address).await.is_ok() {
        tokio::task::yield_now().await;
    }
    open.write_all(&body).await.unwrap();
    assert_eq!(parse(&read_all(&mut open).await, false).unwrap().status, 200);
}
