//! What `docs/services/clients.md` promises.

use std::time::Duration;

use onefold_pair::limits::{
    BACKLOG_BYTES_MAX, CHANNEL_BYTES_MAX, CHANNELS_MAX, KEY_BYTES_MAX, KEYED_MS,
};
use onefold_services::UpstreamError;
use onefold_services::front::Limits;
use tokio::process::Command;

use crate::service::{Faults, Mock, Port};

const PAGE: &str = include_str!("../../../../docs/services/clients.md");

#[test]
fn the_limits_are_those_of_the_code() {
    let limits = Limits::default();
    let mib = |bytes: usize| format!("{} MiB", bytes >> 20);
    let seconds = |time: Duration| format!("{} s", time.as_secs());
    let thousands = |count: usize| format!("{},{:03}", count / 1000, count % 1000);
    let request_time = limits.request_time.as_secs();
    for (what, limit) in [
        ("body of a request", mib(limits.body_bytes_max)),
        ("body of a request", seconds(limits.body_time)),
        ("body for a handler", mib(limits.gather_bytes_max)),
        ("body for a handler", seconds(limits.stall_time)),
        ("input that waits", mib(BACKLOG_BYTES_MAX)),
        ("time for the program", seconds(limits.answer_time)),
        ("answer, and what waits", mib(CHANNEL_BYTES_MAX)),
        ("HTTP connection without", format!("{request_time} to {} s", 2 * request_time)),
        ("client that reads nothing", seconds(limits.stall_time)),
        ("connections to all services", thousands(limits.connections_max)),
        ("connections to one service", thousands(CHANNELS_MAX)),
        ("bytes that a node holds", mib(limits.bytes_max)),
    ] {
        let row = PAGE.lines().find(|line| line.starts_with(&format!("| {what}"))).unwrap();
        assert!(row.contains(&limit), "{row} says nothing of {limit}");
    }
    assert_eq!(limits.idle_time, Duration::from_secs(3600));
    assert!(PAGE.contains(&format!("for at least {} minutes", KEYED_MS / 60_000)));
    assert!(PAGE.contains(&format!("It has 1 to {KEY_BYTES_MAX} bytes")));
    assert!(
        PAGE.contains(&format!(
            "after {} ms if it says nothing",
            limits.greeting_pause.as_millis()
        ))
    );
}

#[tokio::test]
async fn curl_repeats_a_request_until_it_is_answered_and_it_is_done_once() {
    let command = PAGE.lines().find(|line| line.starts_with("curl --retry")).unwrap();
    let mock = Mock::new(0, Faults::default());
    let port = Port::new(&mock).await;
    let command = command
        .replace("node-1:7100/transfers", &format!("-s {}/add", port.address()))
        .replace("from=ann&to=bob&amount=30", "30")
        .replace("$(uuidgen)", "one");
    if onefold_untested::program("curl").is_none() {
        return;
    }
    mock.fail_next([UpstreamError::Overloaded, UpstreamError::Broken]);
    for _ in 0..2 {
        let answer = Command::new("sh").args(["-c", &command]).output().await.unwrap();
        let text = String::from_utf8(answer.stdout).unwrap();
        assert!(answer.status.success() && text.ends_with("30"), "{text}");
    }
}
