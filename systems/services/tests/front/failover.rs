//! Everything happens once, whatever happens to the service.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::client::Client;
use crate::service::{FAULTS, Faults, Mock, Port};

#[tokio::test]
async fn requests_are_done_once() {
    for seed in 0..5 {
        let mock = Mock::new(seed, FAULTS);
        let port = Port::new(&mock).await;
        let clients = (0..8).map(|_| async {
            let mut client = Client::new(port.connect().await);
            let mut last = 0;
            for _ in 0..25 {
                let answer = client.request("POST /add", "1").await;
                let sum: u64 = answer.body.parse().unwrap();
                assert!(answer.status == 200 && sum > last, "{sum} after {last}");
                last = sum;
            }
        });
        futures::future::join_all(clients).await;
        let mut client = Client::new(port.connect().await);
        assert_eq!(client.request("GET /sum", "").await.body, "200", "seed {seed}");
        assert!(mock.deaths() > 0, "seed {seed} shows nothing");
    }
}

#[tokio::test]
async fn bytes_go_both_ways_in_order_and_once() {
    const LINES: u32 = 20_000;
    for seed in 0..5 {
        let mock = Mock::new(seed, FAULTS);
        let port = Port::new(&mock).await;
        let text: String = (0..LINES).map(|line| format!("line {line} of {seed}\n")).collect();
        let (mut reader, mut writer) = port.connect().await.into_split();
        let sent = text.clone();
        let sender = tokio::spawn(async move {
            // Pieces that no line end respects.
            for (index, piece) in sent.as_bytes().chunks(997).enumerate() {
                writer.write_all(piece).await.unwrap();
                if index % 16 == 0 {
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
            }
            writer
        });
        let mut seen = vec![0; text.len()];
        reader.read_exact(&mut seen).await.unwrap();
        assert!(seen == text.as_bytes(), "seed {seed}: something is lost, doubled or out of order");
        drop(sender.await.unwrap());
        assert!(mock.deaths() > 0, "seed {seed} shows nothing");
    }
}

#[tokio::test]
async fn clients_see_a_pause_while_nobody_runs_the_service() {
    let mock = Mock::new(0, Faults::default());
    let port = Port::new(&mock).await;
    let (mut http, mut plain) =
        (Client::new(port.connect().await), Client::new(port.connect().await));
    assert_eq!(http.request("POST /add", "1").await.body, "1");
    plain.send("add 1\n").await;
    assert_eq!(plain.line().await, "2\n");
    mock.set_running(false);
    http.send("POST /add HTTP/1.1\r\ncontent-length: 1\r\n\r\n1").await;
    let resumed = async {
        tokio::time::sleep(Duration::from_millis(50)).await;
        mock.set_running(true);
    };
    let (answer, ()) = tokio::join!(http.answer(), resumed);
    assert_eq!(answer.body, "3");
    plain.send("add 1\n").await;
    assert_eq!(plain.line().await, "4\n");
}
