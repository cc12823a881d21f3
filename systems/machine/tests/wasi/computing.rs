//! Programs that compute for long, with a budget of real time.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use onefold_pair::process::{Input, StepContext};
use onefold_pair::{Budget, INTERRUPTED, Timing};

use crate::commands::modules;
use crate::driver::{Driver, seconds};
use crate::handlers::HANDLER;

#[test]
fn a_program_computes_beyond_the_fuel_of_an_event() {
    for mut driver in modules().map(Driver::start) {
        let client = driver.connect();
        driver.say(client, "hash\n");
        assert!(driver.end(client).unwrap().unwrap_err().starts_with("it worked for too long"));
        driver.budget = seconds(240);
        let client = driver.connect();
        assert_eq!(driver.say(client, "hash\n"), "4999999950000000");
    }
}

#[test]
fn the_clock_moves_alike_on_both_members_and_never_runs_ahead() {
    for mut driver in modules().map(Driver::start) {
        driver.budget = seconds(240);
        let client = driver.connect();
        let began = Instant::now();
        let micros: u128 = driver.say(client, "search\n").parse().unwrap();
        assert!((50_000..=began.elapsed().as_micros()).contains(&micros), "{micros}");
    }
}

#[test]
fn endless_work_costs_its_request_and_not_the_memory() {
    for mut driver in modules().map(Driver::start) {
        driver.budget = seconds(1);
        let client = driver.connect();
        assert_eq!(driver.say(client, "count\n"), "1");
        driver.say(client, "toil\n");
        assert!(driver.end(client).unwrap().unwrap_err().starts_with("it worked for too long"));
        driver.budget = seconds(240);
        let client = driver.connect();
        assert_eq!(driver.say(client, "count\n"), "2");
    }
    let Some(mut driver) = HANDLER.as_ref().map(Driver::start) else { return };
    driver.budget = seconds(1);
    assert!(driver.get("/count/loop").unwrap_err().starts_with("it worked for too long"));
    driver.budget = seconds(240);
    assert_eq!(driver.get("/count").unwrap(), "1");
}

#[test]
fn work_that_no_request_can_be_blamed_for_gets_more_time_before_the_memory_is_lost() {
    for mut driver in modules().map(Driver::start) {
        let client = driver.connect();
        assert_eq!(driver.say(client, "count\n"), "1");
        driver.budget = seconds(1);
        driver.say(client, "sleep persist\n");
        driver.pass(3000);
        driver.budget = seconds(240);
        assert!(driver.say(client, "count\n").ends_with('2'));
    }
}

#[test]
fn another_thread_interrupts_a_computation() {
    let Some(mut driver) = modules().next().map(Driver::start) else { return };
    let client = driver.connect();
    let state = driver.compare().clone();
    let interrupt = Some(Arc::new(AtomicBool::new(true)));
    let mut timing =
        Timing { budget: Budget::Time { limit_ms: 240_000, interrupt }, readings: Vec::new() };
    let context = StepContext { time_ms: driver.time_ms, seed: [0; 32] };
    let mut program = modules().next().unwrap().program().unwrap();
    program.restore(&state).unwrap();
    let input = Input::Data(client, "toil\n".into());
    let stepped =
        program.process_mut().unwrap().step(&input, context, &mut timing, &mut Vec::new());
    assert_eq!(stepped.unwrap_err().0, INTERRUPTED);
}
