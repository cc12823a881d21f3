//! What cannot be a service is refused before it runs, with a reason that says what to do.

use onefold_pair::Event;

use super::{TestHost, engine};
use crate::Engine;

fn refused(module: &str) -> String {
    engine().compile(module.as_bytes()).err().expect("it is refused").to_string()
}

/// A module that is a service but for these fields.
fn with(fields: &str) -> String {
    format!(
        r#"(module {fields} (memory (export "memory") 1) (func (export "handle") (param i32 i64 i32)))"#
    )
}

#[test]
fn what_depends_on_the_machine_is_refused() {
    let shared = r#"(module (memory (export "memory") 1 1 shared) (func (export "handle") (param i32 i64 i32)))"#;
    assert!(refused(shared).starts_with("it uses threads"));
    let atomic = "(func (param i32) (result i32) (i32.atomic.load (local.get 0)))";
    assert!(refused(&with(atomic)).starts_with("it uses threads"));
    let relaxed = "(func (param v128) (result v128) \
                   (i32x4.relaxed_trunc_f32x4_s (local.get 0)))";
    assert!(refused(&with(relaxed)).starts_with("it uses relaxed SIMD"));
}

#[test]
fn what_keeps_state_out_of_reach_is_refused() {
    for (fields, reason) in [
        ("(memory 1)", "it has more than one memory"),
        ("(global (mut externref) (ref.null extern))", "it keeps objects outside its memory"),
        ("(type (struct (field i32)))", "it keeps objects outside its memory"),
        ("(tag) (func (throw 0))", "it uses WebAssembly's exceptions"),
        ("(memory i64 1)", "its addresses have 64 bits"),
    ] {
        assert!(refused(&with(fields)).starts_with(reason), "{}", refused(&with(fields)));
    }
}

#[test]
fn imports_are_refused_by_name() {
    for (import, reason) in [
        (
            r#"(import "env" "fopen" (func (param i32 i32) (result i32)))"#,
            "it imports env.fopen, which services do not have; define it, or link the library that does",
        ),
        (
            r#"(import "onefold" "sleep" (func (param i64)))"#,
            "it imports onefold.sleep, which services do not have; remove what needs it",
        ),
        (
            r#"(import "onefold" "send" (func (param i32 i32 i32)))"#,
            "it imports onefold.send as (i32, i32, i32), but that is (i64, i32, i32); correct its \
             declaration",
        ),
        (
            r#"(import "onefold" "time" (global i64))"#,
            "it imports onefold.time as no function, but that is () -> i64; correct its declaration",
        ),
    ] {
        assert_eq!(refused(&with(import)), reason);
    }
}

#[test]
fn wrong_exports_are_refused() {
    let memory = r#"(memory (export "memory") 1)"#;
    let handle = r#"(func (export "handle") (param i32 i64 i32))"#;
    for (fields, reason) in [
        (String::new(), "it does not export its memory"),
        (handle.to_string(), "it does not export its memory"),
        (memory.to_string(), "it does not export `handle(event: i32, subject: i64, length: i32)`"),
        (
            format!(r#"{memory} (func (export "handle"))"#),
            "it exports `handle` as (), but that has to be",
        ),
        (
            format!(r#"{memory} {handle} (func (export "save") (result i32) (i32.const 0))"#),
            "it exports `save` as () -> i32, but that has to be ()",
        ),
        (format!(r#"{memory} {handle} (func (export "_start"))"#), "it is a command"),
        (format!(r#"{memory} {handle} (func (export "onefold:x"))"#), "it exports `onefold:x`"),
    ] {
        let module = format!("(module {fields})");
        assert!(refused(&module).starts_with(reason), "{}", refused(&module));
    }
}

#[test]
fn constructors_that_run_again_and_again_are_refused() {
    let module = |last: &str| {
        format!(
            r#"(module (memory (export "memory") 1)
              (func $constructors (call $constructor)) (func $constructor (nop))
              (func $handle (param i32 i64 i32))
              (func (export "handle") (param i32 i64 i32)
                (call $constructors)
                (call $handle (local.get 0) (local.get 1) (local.get 2)) {last}))"#
        )
    };
    for last in ["", "(call $constructors)"] {
        assert!(
            refused(&module(last)).starts_with("its constructors would run again at each event")
        );
    }
    engine().compile(module("(nop) (nop)").as_bytes()).unwrap();
}

#[test]
fn what_is_no_module_is_refused() {
    for (bytes, reason) in [
        (&b""[..], "it is empty"),
        (b"\x7fELF\x02\x01\x01", "it is a program for an operating system"),
        (b"\0asm\x0d\0\x01\0", "it is a component"),
        (b"\0asm\x01\0\0\0\x01", "it is not a valid WebAssembly module"),
        (b"hello", "it is neither a WebAssembly module nor the text of one"),
        (b"(module (func $a) (func $a))", "its text does not parse"),
    ] {
        let refused = engine().compile(bytes).err().expect("it is refused").to_string();
        assert!(refused.starts_with(reason), "{refused}");
    }
}

#[test]
fn more_memory_than_a_service_may_have_is_refused() {
    let large =
        r#"(module (memory (export "memory") 2000) (func (export "handle") (param i32 i64 i32)))"#;
    let module = engine().compile(large.as_bytes()).unwrap();
    let refused = module.program().err().expect("it is refused");
    assert_eq!(
        refused.0,
        "it begins with 125 MiB of memory, and the service may have 64 MiB; allow it more"
    );
    let mut program = module.with_memory(125 << 20).program().unwrap();
    program.handle(Event::Start, &mut TestHost::default()).unwrap();
}

#[test]
fn the_name_is_the_hash_of_what_was_given() {
    let (text, engine) = (with(""), Engine::new(crate::Limits::default()));
    let binary = wat::parse_str(&text).unwrap();
    let id = |bytes: &[u8]| engine.compile(bytes).unwrap().id();
    assert_eq!(id(text.as_bytes()), id(text.as_bytes()));
    assert_ne!(id(text.as_bytes()), id(&binary));
}
