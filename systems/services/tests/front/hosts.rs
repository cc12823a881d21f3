//! Several services on one port.

use std::sync::Arc;

use onefold_services::front::{Front, Limits, Protocol, Route, Routes};

use crate::client::{Answer, Client};
use crate::process::{COMMAND, HANDLER};
use crate::service::{Faults, Mock, Port, eventually};

struct Shared {
    port: Port,
    bank: Arc<Mock>,
    chat: Arc<Route>,
}

async fn shared_port() -> Shared {
    let front = Front::new(Limits::default());
    let route = |mock: Arc<Mock>| front.route(mock.clone(), Protocol::Any, mock.kind());
    let bank = Mock::new(0, Faults::default());
    let chat = route(Mock::of(COMMAND, 0, Faults::default()));
    let hosts = [
        ("bank.test".to_owned(), route(bank.clone())),
        ("shop.test".to_owned(), route(Mock::of(HANDLER, 0, Faults::default()))),
        ("chat.test".to_owned(), chat.clone()),
    ];
    Shared { port: Port::routing(&front, Routes::ByHost(hosts.into())).await, bank, chat }
}

async fn get(client: &mut Client, host: &str, path: &str) -> Answer {
    client.send(format!("GET {path} HTTP/1.1\r\nHost: {host}\r\n\r\n")).await;
    client.answer().await
}

#[tokio::test]
async fn each_request_goes_to_the_host_that_it_names() {
    let Shared { port, bank, .. } = shared_port().await;
    let mut client = Client::new(port.connect().await);
    for _ in 0..2 {
        assert_eq!(get(&mut client, "bank.test", "/sum").await.body, "0");
        assert_eq!(get(&mut client, "Shop.Test.:7100", "/sized").await.body, "abcd");
    }
    eventually("the channels that were left are closed", || bank.channels() == 0).await;
    assert_eq!(get(&mut client, "chat.test", "/").await.status, 421);
}

#[tokio::test]
async fn a_client_that_names_no_service_is_told_so() {
    let port = shared_port().await.port;
    let answer = get(&mut Client::new(port.connect().await), "other.test", "/sum").await;
    assert!(answer.status == 404 && answer.body.contains("Host"), "{answer:?}");
    assert_eq!(Client::new(port.connect().await).request("GET /sum", "").await.status, 404);
}

#[tokio::test]
async fn a_command_gets_the_whole_connection_until_it_is_removed() {
    let Shared { port, chat, .. } = shared_port().await;
    let mut client = Client::new(port.connect().await);
    let sent = ["GET / HTTP/1.1\r\n", "Host: chat.test\r\n", "\r\n", "anything\n"];
    client.send(sent.concat()).await;
    assert!(client.line().await.starts_with("hello"));
    for line in sent {
        assert_eq!(client.line().await, line);
    }
    chat.close();
    client.rest().await.unwrap_err();
}

#[tokio::test]
async fn a_command_does_not_get_the_next_request_for_another_host() {
    let port = shared_port().await.port;
    let mut client = Client::new(port.connect().await);
    let sent = ["GET / HTTP/1.1\r\n", "Host: chat.test\r\n", "\r\n"];
    client.send(sent.concat()).await;
    assert!(client.line().await.starts_with("hello"));
    for line in sent {
        assert_eq!(client.line().await, line);
    }
    // The command would send this request back. Its answers are no HTTP, so the connection cannot go on.
    client.send("GET /sized HTTP/1.1\r\nHost: shop.test\r\n\r\n").await;
    let rest = client.rest().await.expect("the command closes the connection");
    assert!(!rest.contains("shop"), "{rest:?}");
}

#[tokio::test]
async fn an_absolute_target_names_the_service_and_two_hosts_name_none() {
    let port = shared_port().await.port;
    let mut client = Client::new(port.connect().await);
    assert_eq!(get(&mut client, "chat.test", "http://shop.test/sized").await.body, "abcd");
    for first in ["chat.test", "bank.test"] {
        let mut client = Client::new(port.connect().await);
        let two = format!("{first}\r\nHost: shop.test");
        assert_eq!(get(&mut client, &two, "/sum").await.status, 400);
    }
}
