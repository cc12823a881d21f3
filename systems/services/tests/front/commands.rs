//! Connections to a command.

use std::io::ErrorKind;
use std::time::Duration;

use onefold_services::UpstreamError;
use onefold_services::front::Limits;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::client::{Client, pattern};
use crate::process::COMMAND;
use crate::service::{FAULTS, Faults, Mock, Port, eventually};

async fn greeted(port: &Port) -> Client {
    let mut client = Client::new(port.connect().await);
    let address = client.0.get_ref().local_addr().unwrap();
    assert_eq!(client.line().await, format!("hello {address}\n"));
    client
}

#[tokio::test]
async fn a_command_speaks_first_and_gets_http_as_bytes() {
    let never = Duration::from_secs(3600);
    let limits = Limits { greeting_pause: never, line_pause: never, ..Limits::default() };
    let port = Port::with(&Mock::of(COMMAND, 0, Faults::default()), limits).await;
    let mut client = greeted(&port).await;
    client.send("GET / HTTP/1.1\r\nUpgrade: websocket\r\n").await;
    assert_eq!(client.line().await, "GET / HTTP/1.1\r\n");
    assert_eq!(client.line().await, "Upgrade: websocket\r\n");
}

#[tokio::test]
async fn many_windows_go_both_ways_through_failovers_and_past_a_half_close() {
    let mock = Mock::of(COMMAND, 3, FAULTS);
    let port = Port::new(&mock).await;
    let (mut reader, mut writer) = tokio::io::split(greeted(&port).await.0);
    let sent = pattern(8 << 20);
    let sending = async {
        writer.write_all(&sent).await?;
        writer.shutdown().await
    };
    let mut seen = Vec::new();
    tokio::try_join!(sending, reader.read_to_end(&mut seen)).unwrap();
    assert!(
        seen.strip_suffix(b"bye\n") == Some(&sent),
        "something is lost, doubled or out of order"
    );
    assert!(mock.deaths() > 0);
}

#[tokio::test]
async fn a_command_that_has_half_closed_still_gets_the_bytes_of_its_client() {
    let mock = Mock::of(COMMAND, 0, Faults::default());
    let port = Port::new(&mock).await;
    let mut client = greeted(&port).await;
    client.send("shut").await;
    let mut rest = String::new();
    client.0.read_to_string(&mut rest).await.unwrap();
    assert_eq!(rest, "last");
    client.send("late").await;
    let has_arrived = || mock.messages().iter().any(|message| message.ends_with(b"late"));
    eventually("the service gets the bytes", has_arrived).await;
}

#[tokio::test]
async fn a_trap_and_a_restart_reset_the_connection() {
    let mock = Mock::of(COMMAND, 0, Faults::default());
    let port = Port::new(&mock).await;
    let mut trapping = greeted(&port).await;
    trapping.send("trap").await;
    let restarted = greeted(&port).await;
    mock.replace(COMMAND);
    for mut client in [trapping, restarted] {
        assert_eq!(client.rest().await.unwrap_err().kind(), ErrorKind::ConnectionReset);
    }
}

#[tokio::test]
async fn a_client_that_reads_nothing_is_cut_off_and_the_next_one_is_served() {
    let mock = Mock::of(COMMAND, 0, Faults::default());
    let limits = Limits { stall_time: Duration::from_millis(200), ..Limits::default() };
    let port = Port::with(&mock, limits).await;
    let mut client = greeted(&port).await;
    client.0.write_all(&vec![0; 128 << 20]).await.unwrap_err();
    greeted(&port).await;
}

#[tokio::test]
async fn a_command_hears_of_a_client_that_left_while_the_service_was_unavailable() {
    let mock = Mock::of(COMMAND, 0, Faults::default());
    let port = Port::new(&mock).await;
    let client = greeted(&port).await;
    mock.fail_next(vec![UpstreamError::Unavailable { reason: "nobody runs it".into() }; 3]);
    rustix::net::sockopt::set_socket_linger(client.0.get_ref(), Some(Duration::ZERO)).unwrap();
    drop(client);
    crate::service::eventually("the channel is closed", || mock.channels() == 0).await;
    greeted(&port).await;
}
