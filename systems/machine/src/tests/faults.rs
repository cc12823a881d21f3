//! A program that fails says why, and can be taken back to where it was.

use onefold_pair::{Event, Fault, Number};

use super::{TestHost, ask, engine, start};

/// Counts its requests, and does something else when a timer is due.
fn module(imports: &str, functions: &str, code: &str) -> String {
    format!(
        r#"(module
          (import "onefold" "send" (func $send (param i64 i32 i32)))
          {imports}
          (memory (export "memory") 1)
          (global $count (mut i32) (i32.const 48))
          {functions}
          (func $handle (export "handle") (param $event i32) (param $subject i64) (param $length i32)
            (global.set $count (i32.add (global.get $count) (i32.const 1)))
            (i32.store8 (i32.const 0) (global.get $count))
            (if (i32.eq (local.get $event) (i32.const 5)) (then {code}))
            (call $send (local.get $subject) (i32.const 0) (i32.const 1))))"#
    )
}

/// Why a program failed, after seeing that it can go on.
fn fault(imports: &str, functions: &str, code: &str) -> String {
    let (mut program, mut host) = start(&engine(), &module(imports, functions, code));
    assert_eq!(ask(&mut program, &mut host, "").unwrap(), "1");
    let image = program.image();
    let Fault(reason) = program.handle(Event::Timer(0), &mut host).unwrap_err();
    program.restore(&image).unwrap();
    assert!(program.image() == image);
    assert_eq!(ask(&mut program, &mut host, "").unwrap(), "2");
    reason
}

#[test]
fn a_trap_names_the_functions() {
    let divide = "(func $divide (param i32) (result i32) (i32.div_u (i32.const 1) (local.get 0)))";
    let reason = fault("", divide, "(drop (call $divide (i32.const 0)))");
    assert_eq!(reason, "wasm trap: integer divide by zero, in divide < handle");
    let beyond = fault("", "", "(drop (i32.load (i32.const 65533)))");
    assert_eq!(beyond, "wasm trap: out of bounds memory access, in handle");
}

#[test]
fn who_gives_up_says_why() {
    let log = r#"(import "onefold" "log" (func $log (param i32 i32)))"#;
    let code = "(i32.store (i32.const 0) (i32.const 0x6f6e0a61))
        (call $log (i32.const 0) (i32.const 4))";
    assert_eq!(fault(log, "", &format!("{code} (unreachable)")), "it gave up: no");
    let other = fault(log, "", &format!("{code} (drop (i32.load (i32.const 65533)))"));
    assert_eq!(other, "wasm trap: out of bounds memory access, in handle");
    let go = r#"(data (i32.const 1) "panic: no room\0a\0agoroutine 1 [running]:\0a")"#;
    let reason = fault(log, go, "(call $log (i32.const 1) (i32.const 40)) (unreachable)");
    assert_eq!(reason, "it gave up: panic: no room");
}

#[test]
fn endless_work_ends() {
    for (functions, code) in [
        ("", "(loop $again (br $again))"),
        (
            "",
            "(loop $again (memory.fill (i32.const 0) (i32.const 1) (i32.const 65536)) (br $again))",
        ),
        ("", "(loop $again (call $send (i64.const 1) (i32.const 0) (i32.const 0)) (br $again))"),
        ("(func $again (return_call $again))", "(call $again)"),
    ] {
        let reason = fault("", functions, code);
        assert!(reason.starts_with("it worked for too long on one event, in "), "{reason}");
    }
}

#[test]
fn endless_recursion_ends() {
    let recursion =
        "(func $f (param i64) (result i64) (i64.add (i64.const 1) (call $f (local.get 0))))";
    let reason = fault("", recursion, "(drop (call $f (i64.const 0)))");
    assert_eq!(reason, "its functions call each other too deeply, in f < f < f < f");
}

#[test]
fn memory_and_tables_grow_to_their_limits() {
    let grow = "(func $grow (result i32) (local $pages i32)
        (loop $again
          (br_if $again (i32.ne (memory.grow (i32.const 1)) (i32.const -1))))
        (if (i32.ne (memory.grow (i32.const 65536)) (i32.const -1)) (then (unreachable)))
        (memory.size))";
    let reason =
        fault("", grow, "(if (i32.eq (call $grow) (i32.const 1024)) (then (unreachable)))");
    assert_eq!(
        reason,
        "wasm trap: wasm `unreachable` instruction executed, in handle; its memory may not grow beyond 64 MiB"
    );
    let table = "(table $t 1 funcref) (func $grow (loop $again
        (br_if $again (i32.ne (table.grow $t (ref.null func) (i32.const 100000)) (i32.const -1)))))";
    let reason = fault("", table, "(call $grow) (unreachable)");
    assert_eq!(reason, "wasm trap: wasm `unreachable` instruction executed, in handle");
    let tables = "(table $a 1 funcref) (table $b 600000 funcref)";
    let both = "(if (i32.eq (table.grow $a (ref.null func) (i32.const 400000)) (i32.const -1)) (then (unreachable)))";
    assert!(fault("", tables, both).ends_with("`unreachable` instruction executed, in handle"));
}

#[test]
fn what_is_passed_has_to_be_in_the_memory() {
    for (address, length) in [("65530", "10"), ("-1", "1"), ("0", "-1"), ("65537", "0")] {
        let code = format!("(call $send (i64.const 1) (i32.const {address}) (i32.const {length}))");
        let reason = fault("", "", &code);
        assert!(reason.ends_with("but its memory has only 65536 bytes"), "{reason}");
    }
    let event = r#"(import "onefold" "event" (func $event (param i32 i32 i32)))"#;
    let reason = fault(event, "", "(call $event (i32.const 1) (i32.const 0) (i32.const 1))");
    assert_eq!(reason, "it asked for 1 bytes from byte 1 of something that has only 0 bytes");
    let remove = r#"(import "onefold" "remove" (func $remove (param i32 i32) (result i64)))"#;
    let code = "(i32.store8 (i32.const 0) (i32.const 255))
                (drop (call $remove (i32.const 0) (i32.const 1)))";
    assert_eq!(fault(remove, "", code), "it passed a path that is not UTF-8 text");
}

#[test]
fn output_has_a_bound() {
    let code = "(drop (memory.grow (i32.const 500)))
        (loop $again (call $send (i64.const 1) (i32.const 0) (i32.const 30000000)) (br $again))";
    let reason = fault("", "", code);
    assert_eq!(reason, "it sends, orders and logs more than 64 MiB during one event; divide it");
}

#[test]
fn an_upgrade_may_take_longer_than_an_event() {
    let work = "(func $work (param $rounds i32)
        (loop $again (br_if $again (local.tee $rounds (i32.sub (local.get $rounds) (i32.const 1))))))
        (func (export \"save\") (call $work (i32.const 100000000)))";
    let (mut program, mut host) =
        start(&engine(), &module("", work, "(call $work (i32.const 100000000))"));
    assert_eq!(program.save(&mut host).unwrap(), "");
    let reason = program.handle(Event::Timer(0), &mut host).unwrap_err().0;
    assert_eq!(reason, "it worked for too long on one event, in work < handle");
}

#[test]
fn what_the_host_refuses_fails_the_event() {
    struct Full(TestHost);
    impl onefold_pair::Host for Full {
        fn time_ms(&self) -> u64 {
            0
        }
        fn random(&mut self, _: &mut [u8]) {}
        fn send(&mut self, _: Number, _: bytes::Bytes) -> Result<(), Fault> {
            Err(Fault::new("there is no room"))
        }
        fn close(&mut self, _: Number) {}
        fn set_timer(&mut self, _: u64, _: Option<u64>) -> Result<(), Fault> {
            Ok(())
        }
        fn find(&mut self, question: onefold_pair::Question) -> onefold_pair::Finding {
            self.0.find(question)
        }
        fn order(&mut self, order: onefold_pair::Order) -> Result<u64, Fault> {
            self.0.order(order)
        }
        fn log(&mut self, _: &str) {}
    }
    let (mut program, host) = start(&engine(), &module("", "", ""));
    let refused = program.handle(Event::Timer(0), &mut Full(host)).unwrap_err();
    assert_eq!(refused.0, "there is no room");
}

#[test]
fn a_program_that_cannot_begin_says_so() {
    let outside = r#"(module (memory (export "memory") 1) (data (i32.const 65536) "x")
        (func (export "handle") (param i32 i64 i32)))"#;
    let module = engine().compile(outside.as_bytes()).unwrap();
    let failed = module.program().err().unwrap();
    assert!(failed.0.starts_with("a program of this module cannot begin: "), "{failed}");
}
