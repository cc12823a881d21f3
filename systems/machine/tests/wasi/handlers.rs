//! Components that export `wasi:http/incoming-handler`.

use std::sync::LazyLock;

use onefold_machine::Module;
use onefold_machine::limits::{HANDLER_GRACE_MS, HANDLER_STALL_MS_MAX, HANDLES_MAX};
use onefold_pair::process::{
    ANSWER_WINDOW_BYTES, CallError, CallProgress, Input, Launch, ProcessKind, ProcessStatus,
};

use crate::driver::{Driver, build};

pub(crate) static HANDLER: LazyLock<Option<Module>> =
    LazyLock::new(|| build("--lib", "wasm32-wasip2", "handler.wasm"));

fn start() -> Option<Driver> {
    HANDLER.as_ref().map(Driver::start)
}

fn start_former() -> Option<Driver> {
    HANDLER.as_ref().map(Driver::start_former)
}

#[test]
fn memory_and_files_outlast_a_request() {
    let Some(mut driver) = start() else { return };
    assert_eq!(driver.process().kind(), ProcessKind::Handler);
    assert_eq!(*driver.process().status(), ProcessStatus::Running);
    let steps = driver.steps;
    assert_eq!(driver.get("/count/file").unwrap(), "1x");
    assert_eq!(driver.get("/count/file").unwrap(), "2xx");
    assert_eq!(driver.steps, steps + 2, "a request is one entry of the log");
    assert_eq!(
        driver.get("/head").unwrap(),
        r#"Method::Get service.test [("accept", [42, 47, 42])]"#
    );
    assert_eq!(driver.get("/split").unwrap(), "Err(HeaderError::InvalidSyntax)");
}

#[test]
fn a_fresh_instance_keeps_only_its_files() {
    let Some(module) = &*HANDLER else { return };
    let mut driver = Driver::launch(module, &Launch { is_fresh: true, ..Launch::default() }, None);
    assert_eq!(driver.get("/count/file").unwrap(), "1x");
    driver.request("GET /file/sleep/panic", "", true);
    driver.pass(2000);
    assert_eq!(driver.get("/count/file").unwrap(), "1xxx");
}

#[test]
fn bodies_stream_both_ways_while_other_requests_queue() {
    let Some(mut driver) = start() else { return };
    let echo = driver.request("POST /count/echo", "a", false);
    let abandoned = driver.request("GET /count", "", true);
    let queued = driver.request("GET /count", "", true);
    driver.give(&Input::Closed(abandoned));
    assert_eq!(driver.read(echo), "1a");
    assert_eq!(driver.say(echo, "b"), "b");
    assert_eq!(driver.end(queued), None);
    driver.give(&Input::End(echo));
    assert_eq!(driver.end(echo), Some(Ok(())));
    assert_eq!(driver.read(queued), "2");
}

#[test]
fn a_large_answer_waits_for_its_client() {
    let Some(mut driver) = start() else { return };
    let request = driver.request("GET /large", "", true);
    assert_eq!(driver.read(request).len(), ANSWER_WINDOW_BYTES);
    driver.give(&Input::Delivered(request, ANSWER_WINDOW_BYTES));
    assert_eq!(driver.read(request).len(), (20 << 20) - ANSWER_WINDOW_BYTES);
    assert_eq!(driver.end(request), Some(Ok(())));
}

#[test]
fn in_version_1_a_trap_after_waiting_takes_back_the_whole_request() {
    let Some(mut driver) = start_former() else { return };
    assert_eq!(driver.get("/count/file").unwrap(), "1x");
    for is_compared in [false, true] {
        let failing = driver.request("GET /count/file/sleep/count/sleep/panic", "", true);
        let queued = driver.request("POST /echo", "queued", true);
        driver.pass(1500);
        if is_compared {
            driver.compare();
        }
        driver.pass(1000);
        assert_eq!(driver.end(failing), Some(Err("it gave up: no command panic".to_owned())));
        assert_eq!(driver.read(queued), "queued");
    }
    assert_eq!(driver.get("/count/file").unwrap(), "2xx");
}

#[test]
fn an_answer_is_not_complete_while_it_can_be_taken_back() {
    let Some(mut driver) = start() else { return };
    let request = driver.request("GET /count/file/finish/sleep/panic", "", true);
    let files = driver.process().files();
    driver.pass(2000);
    assert_eq!(driver.clients[&request].head, "");
    assert!(driver.end(request).unwrap().is_err());
    let mut successor = Driver::launch(HANDLER.as_ref().unwrap(), &Launch::default(), Some(&files));
    assert_eq!(successor.get("/file").unwrap(), "x");
}

#[test]
fn a_body_that_is_cut_off_does_not_look_complete() {
    let Some(mut driver) = start() else { return };
    let request = driver.request("POST /store/count", "half", false);
    driver.give(&Input::Closed(request));
    driver.pass(0);
    assert_eq!(driver.get("/count").unwrap(), "1");
}

#[test]
fn a_call_leaves_whole_and_its_response_streams() {
    let Some(mut driver) = start() else { return };
    let request = driver.request("GET /call/call", "", true);
    let (first, call) = driver.calls.remove(0);
    assert_eq!(format!("{} {}", call.method, call.url), "POST https://other.test/path?query");
    assert_eq!(call.headers, [("accept".to_owned(), "text/plain".into())]);
    assert_eq!(call.body, "question");
    driver.give(&Input::Call(first, CallProgress::Head { status: 200, headers: Vec::new() }));
    driver.give(&Input::Call(first, CallProgress::Piece("piece".into())));
    assert_eq!(driver.read(request), "piece");
    driver.give(&Input::Call(first, CallProgress::End));
    let (second, _) = driver.calls.remove(0);
    driver.give(&Input::Call(second, CallProgress::Failed(CallError::Denied)));
    assert_eq!(driver.read(request), "ErrorCode::HttpRequestDenied");
}

#[test]
fn a_slow_stream_of_events_has_no_time_limit() {
    let Some(mut driver) = start() else { return };
    let request = driver.request("GET /count/pause/count/pause/count/pause", "", true);
    driver.pass(3 * HANDLER_STALL_MS_MAX);
    assert_eq!(driver.read(request), "123");
    assert_eq!(driver.end(request), Some(Ok(())));
}

#[test]
fn in_version_1_a_handler_that_hangs_loses_its_request() {
    let Some(mut driver) = start_former() else { return };
    let calling = driver.request("GET /count/call", "", true);
    driver.pass(HANDLER_STALL_MS_MAX);
    assert!(driver.end(calling).unwrap().unwrap_err().starts_with("its handler has not returned"));
    assert_eq!(driver.calls, []);
    let sleeping = driver.request("GET /count/hang", "", true);
    driver.give(&Input::Closed(sleeping));
    driver.pass(HANDLER_GRACE_MS);
    assert_eq!(driver.get("/count").unwrap(), "1");
}

#[test]
fn a_handler_that_misbehaves_fails_one_request() {
    let Some(mut driver) = start() else { return };
    for (path, reason) in [
        ("/silent", "its handler returned without setting a response"),
        ("/count/exit", "it exited with code 0"),
        ("/count/loop", "it worked for too long"),
        ("/count/recurse", "its functions call each other too deeply"),
        ("/count/leak", "it holds more than 200000 handles"),
        ("/count/hoard", "it holds more than 64 MiB of headers"),
    ] {
        let failure = driver.get(path).unwrap_err();
        assert!(failure.contains(reason), "{path}: {failure}");
    }
    assert_eq!(driver.get("/count").unwrap(), "1");
}

#[test]
fn handles_that_requests_leave_behind_are_reclaimed() {
    let Some(mut driver) = start() else { return };
    for _ in 0..=HANDLES_MAX / 4000 {
        driver.get("/forget").unwrap();
    }
}
