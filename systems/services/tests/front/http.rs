//! Requests and their answers.

use std::time::Duration;

use onefold_services::UpstreamError;
use onefold_services::front::Limits;
use tokio::io::AsyncWriteExt;

use crate::client::Client;
use crate::service::{Faults, Mock, Port, eventually};

async fn service() -> (std::sync::Arc<Mock>, Port) {
    let mock = Mock::new(0, Faults::default());
    let port = Port::new(&mock).await;
    (mock, port)
}

#[tokio::test]
async fn a_program_gets_the_request_as_text_and_no_byte_that_was_not_sent() {
    let (mock, port) = service().await;
    let mut client = Client::new(port.connect().await);
    let sent = "POST /request?a=b HTTP/1.1\r\nHost: bank\r\nX-Trace:1\r\nConnection: keep-alive\r\n\
                Content-Length: 5\r\n\r\nhello";
    let seen =
        "POST /request?a=b HTTP/1.1\r\nhost: bank\r\nx-trace: 1\r\ncontent-length: 5\r\n\r\nhello";
    for _ in 0..3 {
        client.send(sent).await;
        assert_eq!(client.answer().await.body, seen);
    }
    assert_eq!(mock.messages(), [seen; 3]);
    assert!(seen.len() <= sent.len());
    assert_eq!(mock.channels(), 1, "a connection is one channel");
    client.send("GET /request HTTP/1.0\r\n\r\n").await;
    let answer = client.answer().await;
    assert_eq!(answer.body, "GET /request HTTP/1.0\r\n\r\n");
    assert_eq!(client.rest().await.unwrap(), "", "HTTP/1.0 ends with the answer");
    eventually("the channel is closed", || mock.channels() == 0).await;
}

#[tokio::test]
async fn requests_in_one_write_are_answered_in_order() {
    let (mock, port) = service().await;
    let mut client = Client::new(port.connect().await);
    let request = "POST /add HTTP/1.1\r\ncontent-length: 1\r\n\r\n1";
    client.send(request.repeat(200)).await;
    for sum in 1..=200 {
        assert_eq!(client.answer().await.body, sum.to_string());
    }
    assert_eq!(mock.exchanges(), 200, "one exchange each");
}

#[tokio::test]
async fn bodies_come_whole_or_in_chunks_up_to_the_limit() {
    let (_, port) = service().await;
    let mut client = Client::new(port.connect().await);
    let largest = Limits::default().body_bytes_max;
    let answer = client.request("POST /length", &"a".repeat(largest)).await;
    assert_eq!(answer.body, largest.to_string());
    client.send("POST /echo HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n").await;
    client.send("5\r\nhello\r\n7\r\n, world\r\n0\r\nx-trailer: 1\r\n\r\n").await;
    assert_eq!(client.answer().await.body, "hello, world");
    // More is refused before it is sent.
    client.send(format!("POST /length HTTP/1.1\r\ncontent-length: {}\r\n\r\n", largest + 1)).await;
    let answer = client.answer().await;
    assert_eq!((answer.status, answer.has("connection: close")), (413, true));
    assert!(answer.body.contains("16777216 bytes"), "{}", answer.body);
}

#[tokio::test]
async fn too_many_chunks_end_with_an_answer_that_the_client_gets() {
    let mock = Mock::new(0, Faults::default());
    let port = Port::with(&mock, Limits { body_bytes_max: 100_000, ..Limits::default() }).await;
    let (reader, mut writer) = port.connect().await.into_split();
    let sent = tokio::spawn(async move {
        writer.write_all(b"POST /length HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n").await?;
        for _ in 0..1000 {
            writer.write_all(format!("3e8\r\n{}\r\n", "a".repeat(1000)).as_bytes()).await?;
        }
        writer.write_all(b"0\r\n\r\n").await.map(|()| writer)
    });
    let writer = sent.await.unwrap().expect("all of it is taken from the client");
    let mut client = Client::new(reader.reunite(writer).unwrap());
    assert_eq!(client.answer().await.status, 413);
    assert_eq!(mock.messages().len(), 0);
}

#[tokio::test]
async fn who_asks_first_is_told_whether_to_send_a_body() {
    let (_, port) = service().await;
    let mut client = Client::new(port.connect().await);
    let expect = "HTTP/1.1\r\nexpect: 100-continue\r\ncontent-length:";
    client.send(format!("POST /echo {expect} 2\r\n\r\n")).await;
    assert_eq!(client.head().await.status, 100);
    client.send("hi").await;
    assert_eq!(client.answer().await.body, "hi");
    client.send(format!("POST /echo {expect} 99999999\r\n\r\n")).await;
    assert_eq!(client.head().await.status, 413);
}

#[tokio::test]
async fn answers_without_a_body_have_none() {
    let (_, port) = service().await;
    let mut client = Client::new(port.connect().await);
    client
        .send("HEAD /sum HTTP/1.1\r\n\r\nGET /nothing HTTP/1.1\r\n\r\nGET /sum HTTP/1.1\r\n\r\n")
        .await;
    let answer = client.head().await;
    assert_eq!((answer.status, answer.has("content-length: 1")), (200, true));
    let answer = client.head().await;
    assert_eq!((answer.status, answer.has("x-a: 1")), (204, true));
    assert_eq!(client.answer().await.body, "0");
}

#[tokio::test]
async fn a_program_may_answer_later_but_not_too_late() {
    let (mock, port) = service().await;
    let mut client = Client::new(port.connect().await);
    assert_eq!(client.request("GET /late", "").await.body, "late");
    drop(client);
    let limits = Limits { answer_time: Duration::from_millis(50), ..Limits::default() };
    let port = Port::with(&mock, limits).await;
    let mut client = Client::new(port.connect().await);
    let answer = client.request("GET /never", "").await;
    assert_eq!((answer.status, answer.has("connection: close")), (504, true));
    assert_eq!(client.rest().await.unwrap(), "");
    eventually("the program is told", || mock.channels() == 0).await;
}

#[tokio::test]
async fn what_a_program_does_wrong_is_said_in_one_line_and_the_connection_goes_on() {
    let (_, port) = service().await;
    let mut client = Client::new(port.connect().await);
    let answer = client.request("POST /fail", "").await;
    assert!(answer.status == 500 && answer.body.contains("under the id"), "{answer:?}");
    assert!(!answer.body.contains("divided by zero"), "the reason is for the log alone");
    let answer = client.request("GET /garbage", "").await;
    assert_eq!(answer.status, 502);
    assert!(
        answer.body.starts_with("the service's answer is not an HTTP message: "),
        "{}",
        answer.body
    );
    assert_eq!(client.request("GET /sum", "").await.body, "0", "a failed request changed nothing");
    let answer = client.request("GET /hang-up", "").await;
    assert_eq!((answer.status, answer.has("connection: close")), (502, true));
}

#[tokio::test]
async fn a_request_with_a_key_is_done_once_on_whatever_connection() {
    let (mock, port) = service().await;
    for _ in 0..3 {
        let mut client = Client::new(port.connect().await);
        let answer = client.request("POST /add HTTP/1.1\r\nIdempotency-Key: one\r\nx:", "5").await;
        assert_eq!(answer.body, "5");
    }
    assert!(!mock.messages()[0].windows(3).any(|it| it == b"one"), "it is not logged twice");
    let mut other = Client::new(port.connect().await);
    let head = "POST /add HTTP/1.1\r\nIdempotency-Key: one\r\nAuthorization: other\r\nx:";
    assert_eq!(other.request(head, "5").await.status, 422);
    for key in [String::new(), "a".repeat(256), "a\r\nidempotency-key: b".to_owned()] {
        let mut client = Client::new(port.connect().await);
        client.send(format!("GET /sum HTTP/1.1\r\nidempotency-key: {key}\r\n\r\n")).await;
        let answer = client.answer().await;
        assert_eq!(answer.status, 400, "{key}");
        assert!(answer.body.contains("1 to 255 bytes"), "{}", answer.body);
    }
}

#[tokio::test]
async fn without_a_service_the_answer_says_so_and_when_to_come_back() {
    let (mock, port) = service().await;
    let reason = "its node restarts".to_owned();
    for error in
        [UpstreamError::Broken, UpstreamError::Overloaded, UpstreamError::Unavailable { reason }]
    {
        let mut client = Client::new(port.connect().await);
        assert_eq!(client.request("POST /add", "1").await.status, 200);
        mock.fail_next([error.clone()]);
        let answer = client.request("POST /add", "1").await;
        assert_eq!((answer.status, answer.body), (503, format!("{error}\n")));
        assert!(answer.headers.iter().any(|it| it == "retry-after: 1"), "{:?}", answer.headers);
        assert_eq!(client.rest().await.unwrap(), "", "no later answer can be taken for another's");
    }
}

#[tokio::test]
async fn requests_that_are_none_are_refused() {
    let (mock, port) = service().await;
    let long = "a".repeat(100_000);
    for (request, status) in [
        ("GET / HTTP/1.1\r\nno colon\r\n\r\n".to_owned(), 400),
        ("POST / HTTP/1.1\r\ncontent-length: 1x\r\n\r\n".to_owned(), 400),
        ("CONNECT bank:7100 HTTP/1.1\r\n\r\n".to_owned(), 400),
        (format!("GET / HTTP/1.1\r\nx-a: {long}\r\n\r\n"), 431),
        (format!("GET / HTTP/1.1\r\n{}\r\n", "x-a: 1\r\n".repeat(200)), 431),
    ] {
        let mut client = Client::new(port.connect().await);
        client.send(&request).await;
        let answer = client.answer().await;
        assert_eq!(answer.status, status, "{}", &request[..40.min(request.len())]);
    }
    assert_eq!(mock.messages().len(), 0);
}

#[tokio::test]
async fn a_client_that_goes_away_is_not_waited_for() {
    let (mock, port) = service().await;
    let mut client = Client::new(port.connect().await);
    client.send("GET /never HTTP/1.1\r\n\r\n").await;
    eventually("it is asked", || mock.messages().len() == 1).await;
    drop(client);
    eventually("the program is told", || mock.channels() == 0).await;
    let mut client = Client::new(port.connect().await);
    client.send("POST /add HTTP/1.1\r\ncontent-length: 10\r\n\r\n1").await;
    drop(client);
    let mut client = Client::new(port.connect().await);
    assert_eq!(client.request("GET /sum", "").await.body, "0", "half a request is none");
}
