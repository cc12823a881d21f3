//! Plain connections.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use onefold_services::UpstreamError;
use onefold_services::front::{Front, Limits, Protocol};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::client::Client;
use crate::program::GREETING;
use crate::service::{Faults, Mock, Port, eventually};

async fn service() -> (Arc<Mock>, Port) {
    let mock = Mock::new(0, Faults::default());
    let port = Port::new(&mock).await;
    (mock, port)
}

#[tokio::test]
async fn lines_are_answered_one_by_one_and_many_at_once() {
    let (mock, port) = service().await;
    let mut client = Client::new(port.connect().await);
    for sum in 1..=20 {
        client.send("add 1\n").await;
        assert_eq!(client.line().await, format!("{sum}\n"));
    }
    client.send("add 1\n".repeat(1000)).await;
    for sum in 21..=1020 {
        assert_eq!(client.line().await, format!("{sum}\n"));
    }
    assert!(mock.messages().len() < 60, "what comes together goes together");
    drop(client);
    eventually("the channel is closed", || mock.channels() == 0).await;
}

#[tokio::test]
async fn one_port_takes_both_and_waits_for_the_line_that_tells() {
    let limits = Limits { line_pause: Duration::from_secs(60), ..Limits::default() };
    let port = Port::with(&Mock::new(0, Faults::default()), limits).await;
    let mut client = Client::new(port.connect().await);
    for piece in ["GE", "T /su", "m HTT", "P/1.1\r", "\n\r\n"] {
        client.send(piece).await;
        tokio::task::yield_now().await;
    }
    assert_eq!(client.answer().await.body, "0");
    let mut client = Client::new(port.connect().await);
    client.send("GET /sum\n").await;
    assert_eq!(client.line().await, "GET /sum\n", "no version: this is not HTTP");
    client.send("GET /sum HTTP/1.1\r\n").await;
    assert_eq!(client.line().await, "GET /sum HTTP/1.1\r\n", "and it stays so");
}

#[tokio::test]
async fn a_port_may_speak_one_protocol_only() {
    let (mock, front) = (Mock::new(0, Faults::default()), Front::new(Limits::default()));
    let tcp = Port::of(&front, Arc::clone(&mock) as Arc<_>, Protocol::Tcp).await;
    let mut client = Client::new(tcp.connect().await);
    client.send("GET / HTTP/1.1\n").await;
    assert_eq!(client.line().await, "GET / HTTP/1.1\n");
    let http = Port::of(&front, mock, Protocol::Http).await;
    let mut client = Client::new(http.connect().await);
    client.send("add 1\n").await;
    assert_eq!(client.answer().await.status, 400);
}

#[tokio::test]
async fn who_is_silent_is_spoken_to() {
    let mock = Mock::greeting();
    let port = Port::new(&mock).await;
    let mut client = Client::new(port.connect().await);
    assert_eq!(client.line().await.as_bytes(), GREETING);
    client.send("GET / HTTP/1.1\n").await;
    assert_eq!(client.line().await, "GET / HTTP/1.1\n", "who was greeted does not begin with HTTP");
}

#[tokio::test]
async fn an_http_client_may_be_silent_first() {
    let (mock, port) = service().await;
    let mut client = Client::new(port.connect().await);
    eventually("it is taken for one that waits", || mock.channels() == 1).await;
    assert_eq!(client.request("GET /sum", "").await.body, "0");
    assert_eq!(client.request("POST /add", "1").await.body, "1");
    eventually("only the channel for requests is left", || mock.channels() == 1).await;
}

#[tokio::test]
async fn what_a_program_says_later_comes_by_itself() {
    let (_, port) = service().await;
    let mut client = Client::new(port.connect().await);
    for _ in 0..5 {
        client.send("late\n").await;
        assert_eq!(client.line().await, "late\n");
    }
}

#[tokio::test]
async fn who_sends_nothing_more_still_gets_the_answers() {
    let (mock, port) = service().await;
    for (lines, answers) in
        [("add 1\nadd 1\n", "1\n2\n"), ("late\n", "late\n"), ("PING", ""), ("", "")]
    {
        let mut client = Client::new(port.connect().await);
        client.send(lines).await;
        client.0.shutdown().await.unwrap();
        assert_eq!(client.rest().await.unwrap(), answers, "{lines:?}");
    }
    eventually("all is closed", || mock.channels() == 0).await;
}

#[tokio::test]
async fn a_program_closes_after_its_last_word() {
    let (mock, port) = service().await;
    let mut client = Client::new(port.connect().await);
    client.send("add 1\nquit\nadd 1\n").await;
    assert_eq!(client.rest().await.unwrap(), "1\nbye\n");
    eventually("all is closed", || mock.channels() == 0).await;
}

#[tokio::test]
async fn a_connection_whose_bytes_the_program_fails_at_is_reset() {
    let (mock, port) = service().await;
    let mut client = Client::new(port.connect().await);
    client.send("fail\n").await;
    assert_eq!(client.rest().await.unwrap_err().kind(), ErrorKind::ConnectionReset);
    eventually("all is closed", || mock.channels() == 0).await;
}

#[tokio::test]
async fn what_was_sent_counts_though_the_client_is_gone() {
    let (mock, port) = service().await;
    for _ in 0..10 {
        let mut client = Client::new(port.connect().await);
        client.send("add 1\n".repeat(100)).await;
        // It has not read the answers, so the system resets the connection.
        drop(client);
    }
    let count = || {
        let bytes: usize = mock.messages().iter().map(|message| message.len()).sum();
        bytes / "add 1\n".len()
    };
    eventually("all lines are there", || count() == 1000).await;
}

#[tokio::test]
async fn a_service_that_is_busy_gets_the_message_again() {
    let (mock, port) = service().await;
    let mut client = Client::new(port.connect().await);
    client.send("add 1\n").await;
    assert_eq!(client.line().await, "1\n");
    let reason = "a fail-over".to_owned();
    mock.fail_next([UpstreamError::Overloaded, UpstreamError::Unavailable { reason }]);
    client.send("add 1\n").await;
    assert_eq!(client.line().await, "2\n");
}

#[tokio::test]
async fn a_connection_that_the_service_forgot_ends_with_an_error() {
    let (mock, port) = service().await;
    let mut client = Client::new(port.connect().await);
    client.send("add 1\n").await;
    assert_eq!(client.line().await, "1\n");
    mock.forget_clients();
    client.send("add 1\n").await;
    assert!(client.rest().await.is_err(), "an end would look as if all were said");
}

#[tokio::test]
async fn a_client_that_does_not_read_is_not_read_from() {
    const BYTES: usize = 64 << 20;
    let (mock, port) = service().await;
    let (mut reader, mut writer) = port.connect().await.into_split();
    let line = [vec![b'a'; 1023], vec![b'\n']].concat();
    let sent = tokio::spawn({
        let line = line.clone();
        async move {
            for _ in 0..BYTES / line.len() {
                writer.write_all(&line).await.unwrap();
            }
            writer
        }
    });
    tokio::time::sleep(Duration::from_millis(300)).await;
    let taken: usize = mock.messages().iter().map(|message| message.len()).sum();
    assert!(taken < BYTES / 2, "{taken} bytes were taken for a client that reads nothing");
    let (mut seen, mut buffer) = (0, vec![0; 1 << 20]);
    while seen < BYTES {
        let count = reader.read(&mut buffer).await.unwrap();
        assert!(count > 0, "it ends after {seen} bytes");
        for (at, byte) in buffer[..count].iter().enumerate() {
            assert_eq!(*byte, line[(seen + at) % line.len()]);
        }
        seen += count;
    }
    drop(sent.await.unwrap());
}
