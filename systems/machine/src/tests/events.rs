//! Each event and each import, as a module sees them.

use bytes::Bytes;
use onefold_pair::{Event, Number, Order, Question};

use super::{Running, TestHost, ask, engine, start};

/// A module of `onefold` with these functions imported, and this code for each event.
fn module(imports: &str, fields: &str, code: &str) -> String {
    format!(
        r#"(module {imports}
          (memory (export "memory") 1)
          (data (i32.const 0) "/bucket/key") (data (i32.const 16) "value")
          {fields}
          (func (export "handle") (param $event i32) (param $subject i64) (param $length i32) {code}))"#
    )
}

const SEND: &str = r#"(import "onefold" "send" (func $send (param i64 i32 i32)))"#;
const EVENT: &str = r#"(import "onefold" "event" (func $event (param i32 i32 i32)))"#;

/// Runs a module's code once, for a timer.
fn once(imports: &str, code: &str) -> TestHost {
    let (mut program, mut host) = start(&engine(), &module(imports, "", code));
    host.time_ms = 1_234;
    program.handle(Event::Timer(77), &mut host).unwrap();
    host
}

#[test]
fn every_event_comes_with_its_subject_and_payload() {
    // Sends number and subject, and then the payload, to client 9.
    let echo = module(
        &format!("{SEND}{EVENT}"),
        "",
        "(i32.store8 (i32.const 64) (i32.add (i32.const 48) (local.get $event)))
         (i32.store8 (i32.const 65) (i32.add (i32.const 48) (i32.wrap_i64 (local.get $subject))))
         (call $event (i32.const 0) (i32.const 66) (local.get $length))
         (call $send (i64.const 9) (i32.const 64) (i32.add (i32.const 2) (local.get $length)))",
    );
    let (mut program, mut host) = start(&engine(), &echo);
    for event in [
        Event::Request(Number(1), b"GET / HTTP/1.1\r\n\r\n"),
        Event::Opened(Number(2)),
        Event::Data(Number(3), b"bytes"),
        Event::Closed(Number(4)),
        Event::Timer(5),
        Event::Done(6, None),
        Event::Done(7, Some("the disk is full")),
    ] {
        program.handle(event, &mut host).unwrap();
    }
    let sent: Vec<_> = host.sent.iter().map(|(to, text)| (to.0, text.as_str())).collect();
    let expected =
        ["11GET / HTTP/1.1\r\n\r\n", "22", "33bytes", "44", "55", "66", "67the disk is full"];
    assert_eq!(sent, expected.map(|text| (9, text)));
}

#[test]
fn a_program_begins_in_the_order_that_compilers_expect() {
    let module = r#"(module (import "onefold" "log" (func $log (param i32 i32)))
          (memory (export "memory") 1) (data (i32.const 0) "0123456789")
          (func $a (call $log (i32.const 1) (i32.const 1))) (start $a)
          (func (export "_initialize") (call $log (i32.const 2) (i32.const 1)))
          (func (export "init") (call $log (i32.const 3) (i32.const 1)))
          (func (export "load") (param i32) (call $log (i32.const 4) (i32.const 1)))
          (func (export "handle") (param i32 i64 i32)))"#;
    let (_, host) = start(&engine(), module);
    assert_eq!(host.lines, ["1", "2", "3"]);

    let mut host = TestHost::default();
    let mut program = engine().compile(module.as_bytes()).unwrap().program().unwrap();
    program.load(b"", &mut host).unwrap();
    assert_eq!(host.lines, ["1", "2", "4"]);
}

#[test]
fn constructors_run_without_a_reactor() {
    let constructors = r#"(module (import "onefold" "log" (func $log (param i32 i32)))
      (memory (export "memory") 1) (data (i32.const 0) "made")
      (func (export "__wasm_call_ctors") (call $log (i32.const 0) (i32.const 4)))
      (func (export "handle") (param i32 i64 i32)))"#;
    assert_eq!(start(&engine(), constructors).1.lines, ["made"]);
}

#[test]
fn time_random_bytes_and_timers_are_those_of_the_host() {
    let host = once(
        r#"(import "onefold" "send" (func $send (param i64 i32 i32)))
           (import "onefold" "time" (func $time (result i64)))
           (import "onefold" "random" (func $random (param i32 i32)))
           (import "onefold" "timer" (func $timer (param i64 i64)))
           (import "onefold" "close" (func $close (param i64)))"#,
        "(call $timer (i64.const 5) (call $time))
         (call $timer (i64.const 6) (i64.const 0))
         (call $timer (i64.const 6) (i64.const -1))
         (call $random (i32.const 100) (i32.const 2))
         (call $send (i64.const 1) (i32.const 100) (i32.const 2))
         (call $close (i64.const 1))",
    );
    assert_eq!(host.timers.into_iter().collect::<Vec<_>>(), [(5, 2_468)]);
    assert_eq!(host.sent, [(Number(1), "\u{1}\u{6}".to_string())]);
    assert_eq!(host.closed, [Number(1)]);
}

#[test]
fn orders_name_what_they_change() {
    let host = once(
        r#"(import "onefold" "put" (func $put (param i32 i32 i32 i32) (result i64)))
           (import "onefold" "delete" (func $delete (param i32 i32) (result i64)))
           (import "onefold" "write" (func $write (param i32 i32 i32 i32) (result i64)))
           (import "onefold" "remove" (func $remove (param i32 i32) (result i64)))
           (import "onefold" "timer" (func $timer (param i64 i64)))"#,
        "(call $timer (call $put (i32.const 8) (i32.const 3) (i32.const 16) (i32.const 5)) (i64.const 0))
         (call $timer (call $delete (i32.const 8) (i32.const 3)) (i64.const 0))
         (call $timer (call $write (i32.const 0) (i32.const 11) (i32.const 16) (i32.const 5)) (i64.const 0))
         (call $timer (call $remove (i32.const 0) (i32.const 11)) (i64.const 0))",
    );
    let (key, value) = (Bytes::from("key"), Bytes::from("value"));
    let path = "/bucket/key".to_string();
    assert_eq!(
        host.orders,
        [
            Order::Put { key: key.clone(), value: value.clone() },
            Order::Delete { key },
            Order::Write { path: path.clone(), bytes: value },
            Order::Remove { path },
        ]
    );
    assert_eq!(host.timers.into_keys().collect::<Vec<_>>(), [1, 2, 3, 4], "the orders' numbers");
}

const FIND: &str = r#"(import "onefold" "get" (func $get (param i32 i32) (result i64)))
    (import "onefold" "read" (func $read (param i32 i32 i64 i32) (result i64)))
    (import "onefold" "found" (func $found (param i32 i32 i32)))"#;

/// Answers with the length of what it found, as a number of one digit, and what it found.
fn find(code: &str) -> (Running, TestHost) {
    let code = format!(
        "(local $found i64) (local.set $found {code})
         (i32.store8 (i32.const 64) (i32.add (i32.const 48) (i32.wrap_i64 (local.get $found))))
         (if (i64.lt_s (local.get $found) (i64.const 0))
           (then
             (i32.store8 (i32.const 64) (i32.const 45))
             (local.set $found (i64.sub (i64.const -2) (local.get $found)))))
         (if (i64.lt_s (local.get $found) (i64.const 0)) (then (local.set $found (i64.const 0))))
         (call $found (i32.const 0) (i32.const 65) (i32.wrap_i64 (local.get $found)))
         (call $send (local.get $subject) (i32.const 64)
           (i32.add (i32.const 1) (i32.wrap_i64 (local.get $found))))"
    );
    start(&engine(), &module(&format!("{SEND}{FIND}"), "", &code))
}

#[test]
fn what_is_found_can_be_read() {
    let (mut program, mut host) = find("(call $get (i32.const 8) (i32.const 3))");
    assert_eq!(ask(&mut program, &mut host, "").unwrap(), "-", "it is absent");
    host.keys.insert("key".into(), "found".into());
    assert_eq!(ask(&mut program, &mut host, "").unwrap(), "5found");
    assert_eq!(host.questions, [const { Question::Get { key: Bytes::from_static(b"key") } }; 2]);

    let (mut program, mut host) =
        find("(call $read (i32.const 0) (i32.const 11) (i64.const 5000000000) (i32.const 3))");
    assert_eq!(ask(&mut program, &mut host, "").unwrap(), "-there are no files");
    let path = "/bucket/key".to_string();
    assert_eq!(host.questions, [Question::Read { path, offset: 5_000_000_000, length: 3 }]);
}

#[test]
fn an_upgrade_passes_on_what_the_old_program_says() {
    let fields = r#"(func (export "save")
        (call $state (i32.const 8) (i32.const 3)) (call $state (i32.const 16) (i32.const 5)))
      (func (export "load") (param $length i32)
        (call $event (i32.const 1) (i32.const 100) (i32.sub (local.get $length) (i32.const 1)))
        (call $send (i64.const 1) (i32.const 100) (local.get $length)))"#;
    let imports =
        format!(r#"{SEND}{EVENT}(import "onefold" "state" (func $state (param i32 i32)))"#);
    let text = module(&imports, fields, "");
    let (mut old, mut host) = start(&engine(), &text);
    let state = old.save(&mut host).unwrap();
    assert_eq!(state, "keyvalue");
    let mut new = engine().compile(text.as_bytes()).unwrap().program().unwrap();
    new.load(&state, &mut host).unwrap();
    assert_eq!(host.sent, [(Number(1), "eyvalue\0".to_string())]);

    let (mut silent, mut host) = start(&engine(), super::COUNTER);
    assert!(
        silent.save(&mut host).unwrap_err().0.starts_with("the old module exports no `save()`")
    );
    assert!(
        silent.load(b"", &mut host).unwrap_err().0.starts_with("the new module exports no `load(")
    );
}
