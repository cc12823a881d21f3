//! Programs with a `main`, for both previews.

use std::sync::LazyLock;

use onefold_machine::Module;
use onefold_pair::process::{CONNECTION_WINDOW_BYTES, Input, Launch, ProcessStatus, Source};

use crate::driver::{Driver, build};

static PREVIEW1: LazyLock<Option<Module>> =
    LazyLock::new(|| build("--bins", "wasm32-wasip1", "server.wasm"));
static PREVIEW2: LazyLock<Option<Module>> =
    LazyLock::new(|| build("--bins", "wasm32-wasip2", "server.wasm"));

pub(crate) fn modules() -> impl Iterator<Item = &'static Module> {
    PREVIEW1.iter().chain(&*PREVIEW2)
}

fn with_variable(name: &str) -> Launch {
    let arguments = vec!["server".to_owned(), "two words".to_owned()];
    Launch { arguments, environment: vec![(name.to_owned(), "a=b".to_owned())], is_fresh: false }
}

fn failure(driver: &mut Driver) -> String {
    let ProcessStatus::Failed(reason) = driver.process().status() else {
        panic!("it has not failed")
    };
    reason.clone()
}

#[test]
fn a_server_has_arguments_time_random_bytes_and_connections() {
    for module in modules() {
        let mut driver = Driver::launch(module, &with_variable("NAME"), None);
        assert_eq!(driver.log, [r#"started with ["server", "two words"] and Ok("a=b")"#]);
        assert_eq!(*driver.process().status(), ProcessStatus::Running);
        let first = driver.connect();
        let second = driver.connect();
        assert_eq!(driver.say(second, "count\n"), "");
        assert_eq!(driver.say(first, "cou"), "");
        assert_eq!(driver.say(first, "nt sleep\n"), "1");
        driver.pass(1999);
        assert_eq!(driver.read(first), "");
        driver.pass(2);
        assert_eq!(driver.read(first), "2 s");
        assert!(driver.say(first, "random\n").len() > 10);
        driver.give(&Input::End(first));
        assert_eq!(driver.read(first), "bye");
        assert_eq!(driver.end(first), Some(Ok(())));
        assert_eq!(driver.read(second), "2");
        assert_eq!(driver.process().wake_at_ms(), None);
    }
}

#[test]
fn a_program_that_has_half_closed_reads_on_and_cannot_write() {
    for mut driver in modules().map(Driver::start) {
        let client = driver.connect();
        assert_eq!(driver.say(client, "count shut\n"), "1");
        assert!(driver.clients[&client].is_half_closed);
        assert_eq!(driver.end(client), None);
        assert_eq!(driver.say(client, "count\n"), "");
        assert_eq!(driver.end(client), Some(Ok(())));
        let next = driver.connect();
        assert_eq!(driver.say(next, "count\n"), "3");
    }
}

#[test]
fn preview_2_knows_its_client() {
    let Some(mut driver) = PREVIEW2.as_ref().map(Driver::start) else { return };
    let client = driver.connect();
    assert_eq!(driver.say(client, "peer\n"), "192.0.2.7:40000");
}

#[test]
fn a_trap_costs_only_the_connection_whose_input_caused_it() {
    for mut driver in modules().map(Driver::start) {
        let innocent = driver.connect();
        let guilty = ["count panic\n", "count quit\n", "panic\n", "panic\n"].map(|line| {
            let client = driver.connect();
            driver.say(client, line);
            client
        });
        assert_eq!(driver.say(innocent, "count\n"), "1");
        driver.give(&Input::End(innocent));
        assert_eq!(driver.end(innocent), Some(Ok(())));
        assert_eq!(driver.end(guilty[0]), Some(Err("it gave up: no command panic".to_owned())));
        assert_eq!(driver.end(guilty[1]), Some(Err("it exited with code 1".to_owned())));
        let next = driver.connect();
        assert_eq!(driver.say(next, "count\n"), "2");
    }
}

#[test]
fn a_program_that_cannot_go_on_has_failed_and_leaves_its_files() {
    for module in modules() {
        for (line, reason) in
            [("file exit\n", "its `main` has ended"), ("file sleep panic\n", "it gave up")]
        {
            let mut driver = Driver::start(module);
            let client = driver.connect();
            assert_eq!(driver.say(client, line), "x");
            driver.pass(5000);
            assert!(failure(&mut driver).starts_with(reason));
            let late = driver.connect();
            assert!(driver.end(late).unwrap().is_err());

            let mut successor =
                Driver::launch(module, &Launch::default(), Some(&driver.process().files()));
            let client = successor.connect();
            assert_eq!(successor.say(client, "file\n"), "xx");
        }
        let reason = failure(&mut Driver::launch(module, &with_variable("REFUSE"), None));
        assert!(
            reason.starts_with("it exited with code 1: Error") && reason.contains("refused"),
            "{reason}"
        );
    }
}

#[test]
fn in_version_1_long_work_goes_in_slices_and_endless_work_ends() {
    let Some(mut driver) = PREVIEW1.as_ref().map(Driver::start_former) else { return };
    let client = driver.connect();
    assert_eq!(driver.say(client, "work count\n"), "1");
    assert!(driver.steps > 20, "{} steps", driver.steps);
    driver.say(client, "toil\n");
    driver.pass(5000);
    assert!(failure(&mut driver).starts_with("it worked for too long without waiting"));
}

#[test]
fn a_reset_is_an_error_and_costs_no_program_its_life_between_messages() {
    for mut driver in modules().map(Driver::start) {
        let client = driver.connect();
        driver.say(client, "count");
        driver.give(&Input::Closed(client));
        assert!(driver.log.last().unwrap().starts_with("lost a client"));
        // This command traps at a read that fails.
        let client = driver.connect();
        assert_eq!(driver.say(client, "count line\n"), "1");
        driver.give(&Input::Closed(client));
        let client = driver.connect();
        assert_eq!(driver.say(client, "count\n"), "2");
    }
}

#[test]
fn a_program_that_sleeps_and_then_fails_has_never_started() {
    for module in modules() {
        let mut driver = Driver::launch(module, &with_variable("LATE"), None);
        assert!(failure(&mut driver).contains("late"));
        assert_eq!(driver.steps, 1, "one entry has all of it, so an upgrade is undone");
    }
}

#[test]
fn buffers_are_bounded_in_both_directions() {
    for mut driver in modules().map(Driver::start) {
        let client = driver.connect();
        assert_eq!(driver.say(client, "flood\n").len(), CONNECTION_WINDOW_BYTES);
        driver.give(&Input::Delivered(client, 1 << 16));
        assert_eq!(driver.read(client).len(), 1 << 16);
        assert!(driver.process().has_room(Source::Client(client)));
        driver.say(client, &"x".repeat(1 << 20));
        assert!(!driver.process().has_room(Source::Client(client)));
        driver.give(&Input::Closed(client));
        assert!(driver.log.last().unwrap().starts_with("lost a client"));
    }
}

#[test]
fn files_and_memory_share_one_limit() {
    for module in modules() {
        let mut driver = Driver::start(&module.with_memory(16 << 20));
        let client = driver.connect();
        assert_eq!(driver.say(client, "fill\n"), "13 false");
    }
}
