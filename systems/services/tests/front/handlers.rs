//! Requests to a handler: streams both ways, keys, and who the client is.

use std::time::Duration;

use bytes::Bytes;
use onefold_pair::limits::INPUT_WINDOW_BYTES;
use onefold_pair::process::ANSWER_WINDOW_BYTES;
use onefold_services::front::Limits;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::client::{Client, pattern};
use crate::process::{COMMAND, HANDLER};
use crate::service::{FAULTS, Faults, Mock, Port, eventually};

async fn handler(limits: Limits) -> (Port, Client) {
    let port = Port::with(&Mock::of(HANDLER, 0, Faults::default()), limits).await;
    let client = Client::new(port.connect().await);
    (port, client)
}

#[tokio::test]
async fn only_the_front_says_who_the_client_is() {
    let (_port, mut client) = handler(Limits::default()).await;
    let address = client.0.get_ref().local_addr().unwrap();
    let forged = "Forwarded: for=a\r\nX-Forwarded-For: b\r\nX_Forwarded_Proto: https\r\n\
                  X-Real-IP: c\r\nConnection: x-forwarded-for\r\n";
    client.send(format!("GET /request HTTP/1.1\r\n{forged}\r\n")).await;
    let expected = format!(
        "GET /request HTTP/1.1\r\nforwarded: for=\"{address}\";proto=http\r\n\
         x-forwarded-for: 127.0.0.1\r\nx-forwarded-proto: http\r\n\r\n"
    );
    assert_eq!(client.answer().await.body, expected);
}

#[tokio::test]
async fn a_handler_gets_only_http() {
    let (_port, mut client) = handler(Limits::default()).await;
    client.send("add 1\n\n").await;
    assert_eq!(client.answer().await.status, 400);
}

#[tokio::test]
async fn a_slow_client_with_a_small_body_does_not_occupy_the_handler() {
    let (port, mut slow) =
        handler(Limits { gather_time: Duration::ZERO, ..Limits::default() }).await;
    slow.send("PUT /is-complete HTTP/1.1\r\ncontent-length: 2\r\n\r\na").await;
    let mut other = Client::new(port.connect().await);
    assert_eq!(other.request("GET /sized", "").await.body, "abcd");
    slow.send("b").await;
    assert_eq!(slow.answer().await.body, "true");
}

#[tokio::test]
async fn a_slow_client_with_a_large_body_or_answer_does_not_occupy_the_handler() {
    let (port, mut slow) = handler(Limits::default()).await;
    let mut other = Client::new(port.connect().await);
    let body = pattern(2 * ANSWER_WINDOW_BYTES);
    let (start, rest) = body.split_at(1 << 20);
    let head = format!("PUT /echo HTTP/1.0\r\ncontent-length: {}\r\n\r\n", body.len());
    slow.send([head.as_bytes(), start].concat()).await;
    assert_eq!(other.request("GET /sized", "").await.body, "abcd");
    slow.send(rest).await;
    assert_eq!(slow.head().await.status, 200);
    assert_eq!(other.request("GET /sized", "").await.body, "abcd");
    let mut seen = Vec::new();
    slow.0.read_to_end(&mut seen).await.unwrap();
    assert!(seen == body, "something is lost, doubled or out of order");
}

#[tokio::test]
async fn a_body_of_unknown_length_and_its_answer_flow_in_turns() {
    let (_port, mut client) = handler(Limits::default()).await;
    client.send("PUT /echo HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n").await;
    assert!(client.head().await.has("transfer-encoding: chunked"));
    for piece in ["a", "b", ""] {
        client.send(format!("{}\r\n{piece}\r\n", piece.len())).await;
        assert_eq!(client.chunk().await, piece);
    }
    assert_eq!(client.request("GET /is-complete", "").await.body, "true");
}

#[tokio::test]
async fn a_large_body_comes_back_whole_through_failovers() {
    let mock = Mock::of(HANDLER, 1, Faults { deaths: 4, ..FAULTS });
    let port = Port::new(&mock).await;
    let body = pattern(Limits::default().body_bytes_max + 1);
    let mut client = Client::new(port.connect().await);
    client.send(format!("PUT /echo HTTP/1.0\r\ncontent-length: {}\r\n\r\n", body.len())).await;
    assert_eq!(client.head().await.status, 200);
    let (mut reader, mut writer) = tokio::io::split(client.0);
    let mut seen = Vec::new();
    tokio::try_join!(writer.write_all(&body), reader.read_to_end(&mut seen)).unwrap();
    assert!(seen == body, "something is lost, doubled or out of order");
    assert!(mock.deaths() > 0);
}

#[tokio::test]
async fn a_handler_that_does_not_read_is_sent_one_window() {
    let mock = Mock::of(HANDLER, 0, Faults::default());
    let limits = Limits { answer_time: Duration::from_millis(300), ..Limits::default() };
    let port = Port::with(&mock, limits).await;
    let mut client = Client::new(port.connect().await);
    client.send("PUT /deaf HTTP/1.1\r\ncontent-length: 1000000000\r\n\r\n").await;
    client.send(pattern(4 * INPUT_WINDOW_BYTES)).await;
    assert_eq!(client.answer().await.status, 504);
    let logged: usize = mock.messages().iter().map(Bytes::len).sum();
    assert!(logged < 3 * INPUT_WINDOW_BYTES, "{logged} bytes");
}

#[tokio::test]
async fn an_upload_that_stalls_frees_the_handler() {
    let limits = Limits { stall_time: Duration::from_millis(100), ..Limits::default() };
    let (port, mut client) = handler(limits).await;
    client.send("PUT /deaf HTTP/1.1\r\ncontent-length: 1000000000\r\n\r\n").await;
    assert_eq!(client.answer().await.status, 408);
    assert_eq!(Client::new(port.connect().await).request("GET /sized", "").await.body, "abcd");
}

#[tokio::test]
async fn events_go_on_through_failovers_until_the_client_leaves() {
    let mock = Mock::of(HANDLER, 2, FAULTS);
    let port = Port::new(&mock).await;
    for _ in 0..5 {
        let mut client = Client::new(port.connect().await);
        client.send("GET /events HTTP/1.1\r\n\r\n").await;
        assert_eq!(client.head().await.status, 200);
        for tick in 1..=20 {
            assert_eq!(client.chunk().await, format!("data: {tick}\n\n"));
        }
    }
    eventually("all channels are closed", || mock.channels() == 0).await;
    assert!(mock.deaths() > 0);
}

#[tokio::test]
async fn head_gets_the_length_without_the_body_even_of_an_endless_answer() {
    let (port, mut client) = handler(Limits::default()).await;
    client.send("HEAD /events HTTP/1.1\r\n\r\n").await;
    assert!(client.head().await.has("connection: close"));
    assert_eq!(client.rest().await.unwrap(), "");
    let mut client = Client::new(port.connect().await);
    client.send("HEAD /sized HTTP/1.1\r\n\r\n").await;
    assert!(client.head().await.has("content-length: 4"));
    for _ in 0..2 {
        assert_eq!(client.request("GET /sized", "").await.body, "abcd");
    }
}

#[tokio::test]
async fn an_answer_that_fails_or_has_another_length_never_looks_complete() {
    let (port, _) = handler(Limits::default()).await;
    for path in ["/trap", "/short", "/long"] {
        let mut client = Client::new(port.connect().await);
        client.send(format!("GET {path} HTTP/1.1\r\n\r\n")).await;
        let mut seen = Vec::new();
        client.0.read_to_end(&mut seen).await.unwrap_err();
        assert!(!String::from_utf8(seen).unwrap().contains("abcd"), "{path}");
    }
}

#[tokio::test]
async fn a_key_gets_the_answer_that_was_streamed() {
    let (_port, mut client) = handler(Limits::default()).await;
    let request = "POST /count HTTP/1.1\r\nidempotency-key: one\r\n\r\n";
    client.send(request).await;
    client.head().await;
    assert_eq!([client.chunk().await, client.chunk().await], ["1", ""]);
    client.send(request).await;
    assert_eq!(client.answer().await.body, "1");
}

#[tokio::test]
async fn a_request_that_a_restart_interrupts_can_be_retried() {
    let mock = Mock::of(HANDLER, 0, Faults::default());
    let port = Port::new(&mock).await;
    let mut client = Client::new(port.connect().await);
    client.send("GET /deaf HTTP/1.1\r\n\r\n").await;
    eventually("the request is logged", || mock.channels() == 1).await;
    mock.replace(HANDLER);
    let answer = client.answer().await;
    assert!(answer.status == 503 && answer.has("retry-after: 1"), "{answer:?}");
}

#[tokio::test]
async fn a_front_learns_from_the_primary_what_kind_of_program_runs() {
    let mock = Mock::of(HANDLER, 0, Faults::default());
    let port = Port::new(&mock).await;
    mock.replace(COMMAND);
    assert_eq!(Client::new(port.connect().await).request("GET /", "").await.status, 503);
    assert!(Client::new(port.connect().await).line().await.starts_with("hello"));
}
