//! The output rule for handlers: what a client has read of an answer is never taken back.

use onefold_machine::limits::{HANDLER_GRACE_MS, HANDLER_STALL_MS_MAX};
use onefold_pair::process::Input;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use crate::driver::Driver;
use crate::handlers::HANDLER;

fn start() -> Option<Driver> {
    HANDLER.as_ref().map(Driver::start)
}

#[test]
fn a_handler_that_gives_up_at_a_failed_write_runs_to_its_end_instead() {
    let Some(mut driver) = start() else { return };
    let request = driver.request("GET /count/sleep/count/sleep/count/file", "", true);
    assert_eq!(driver.read(request), "1");
    driver.give(&Input::Closed(request));
    driver.pass(3000);
    assert_eq!(driver.get("/count/file").unwrap(), "4xx");
}

#[test]
fn an_endless_answer_for_nobody_ends_and_its_effects_stay() {
    let Some(mut driver) = start() else { return };
    let stack_address = driver.get("/stack").unwrap();
    let request = driver.request("GET /count/events", "", true);
    driver.give(&Input::Closed(request));
    driver.pass(2 * HANDLER_GRACE_MS);
    assert_eq!(driver.get("/count").unwrap(), "2");
    assert_eq!(driver.get("/stack").unwrap(), stack_address);
}

#[test]
fn a_trap_cuts_an_answer_off_and_undoes_only_what_has_not_left() {
    let Some(mut driver) = start() else { return };
    let request = driver.request("GET /count/file/sleep/count/panic", "", true);
    let files = driver.process().files();
    driver.pass(2000);
    assert_eq!(driver.read(request), "1x");
    assert!(driver.end(request).unwrap().is_err());
    assert_eq!(driver.get("/count/file").unwrap(), "2xx");
    let module = HANDLER.as_ref().unwrap();
    let mut successor = Driver::launch(module, &Default::default(), Some(&files));
    assert_eq!(successor.get("/file").unwrap(), "xx");
}

const COMMANDS: [&str; 8] =
    ["count", "count", "sleep", "sleep", "panic", "events", "hang", "finish"];

/// A request's commands, and after how many half seconds its client hangs up.
fn visit() -> impl Strategy<Value = (Vec<&'static str>, u64)> {
    (prop::collection::vec(prop::sample::select(&COMMANDS[..]), 1..6), 0..8_u64)
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 24,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn no_number_that_a_client_has_read_is_given_again(visits in prop::collection::vec(visit(), 6)) {
        let Some(mut driver) = start() else { return Ok(()) };
        let mut highest = 0;
        for (commands, patience) in visits {
            let request = driver.request(&format!("GET /{}", commands.join("/space/")), "", true);
            driver.pass(patience * 500);
            let seen = driver.read(request);
            driver.give(&Input::Closed(request));
            driver.pass(HANDLER_STALL_MS_MAX);
            for number in seen.split([' ', '.']).filter_map(|word| word.parse::<u64>().ok()) {
                prop_assert!(number > highest, "{number} after {highest}");
                highest = number;
            }
        }
        prop_assert!(driver.get("/count").unwrap().parse::<u64>().unwrap() > highest);
    }
}
