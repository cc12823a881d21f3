//! Programs that were written for WASI run as they are: their compilers build them here, where those are.

use std::path::Path;
use std::process::Command;

use onefold_pair::{Event, Number};
use onefold_untested::{program, require, rust_target};

use super::{TestHost, ask, engine};

fn has_clang() -> bool {
    ["clang", "wasm-ld"].into_iter().all(|name| program(name).is_some())
}

/// Builds one of the sources beside this file, and gives the module.
fn build(compiler: &mut Command, source: &str) -> Vec<u8> {
    let folder = tempfile::tempdir().unwrap();
    let module = folder.path().join("module.wasm");
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/tests/languages").join(source);
    let output = compiler.arg(source).arg("-o").arg(&module).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    std::fs::read(module).unwrap()
}

/// Starts a module, asks it twice, and once more after going back; says what it answered and logged.
fn run(module: &[u8]) -> ([String; 3], Vec<String>) {
    let mut program = engine().compile(module).unwrap().program().unwrap();
    let mut host = TestHost::default();
    host.time_ms = 1_800_000_000_000;
    program.handle(Event::Start, &mut host).unwrap();
    let first = ask(&mut program, &mut host, "to be or not to be").unwrap();
    let image = program.image();
    let second = ask(&mut program, &mut host, "to").unwrap();
    program.restore(&image).unwrap();
    ([first, second, ask(&mut program, &mut host, "to").unwrap()], host.lines)
}

#[test]
fn c_with_its_library() {
    let has_library = Path::new("/usr/include/wasm32-wasi/stdio.h").exists();
    if !has_clang() || !require(has_library, "wasi-libc") {
        return;
    }
    let options = ["--target=wasm32-wasi", "-mexec-model=reactor", "-O2"];
    let (answers, lines) = run(&build(Command::new("clang").args(options), "words.c"));
    assert_eq!(answers, ["6 words, 0.02 pages", "7 words, 0.02 pages", "7 words, 0.02 pages"]);
    assert_eq!(lines, ["begun at 1800000000 with no home", "there are no files"]);
}

#[test]
#[ignore = "slow"]
fn rust_with_its_library() {
    if !rust_target("wasm32-wasip1") {
        return;
    }
    let options = ["--target=wasm32-wasip1", "--crate-type=cdylib", "--edition=2024", "-O"];
    let module = build(Command::new("rustc").args(options), "words.rs");
    let (answers, lines) = run(&module);
    assert!(["(\"to\", 2)", "(\"be\", 2)"].contains(&answers[0].as_str()), "{answers:?}");
    assert_eq!(answers[1..], ["(\"to\", 3)", "(\"to\", 3)"]);
    assert_eq!(lines, ["begun at 1800000000", "Err(NotFound)"]);

    let mut program = engine().compile(&module).unwrap().program().unwrap();
    program.handle(Event::Start, &mut TestHost::default()).unwrap();
    let asleep = program.handle(Event::Timer(0), &mut TestHost::default()).unwrap_err();
    let reason = "it sleeps for 2000 ms, but time stands still while it handles an event; set a timer instead";
    assert_eq!(asleep.0, reason);
    let request = Event::Request(Number(1), b"\xFF");
    let gave_up = program.handle(request, &mut TestHost::default()).unwrap_err();
    assert!(gave_up.0.starts_with("it gave up: text: FromUtf8Error"), "{gave_up}");
}

/// The example of the documentation, built with the command that stands below it.
#[test]
fn c_without_a_library() {
    if !has_clang() {
        return;
    }
    let page = include_str!("../../../../../docs/services/interface.md");
    let block = |language: &str| {
        let start = page.split_once(&format!("```{language}\n")).unwrap().1;
        start.split_once("```").unwrap().0
    };
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("tickets.c"), block("c")).unwrap();
    let mut words = block("sh").lines().next().unwrap().split(' ');
    let clang = Command::new(words.next().unwrap()).args(words).current_dir(&folder).output();
    let built = clang.unwrap();
    assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));

    let module = std::fs::read(folder.path().join("tickets.wasm")).unwrap();
    let mut program = engine().compile(&module).unwrap().program().unwrap();
    let mut host = TestHost::default();
    program.handle(Event::Start, &mut host).unwrap();
    assert_eq!(host.timers.get(&1), Some(&3_600_000));
    let text = |number| {
        format!("HTTP/1.1 200 OK\r\ncontent-type: text/plain\r\n\r\nyour number: {number}\n")
    };
    assert_eq!(ask(&mut program, &mut host, "GET / HTTP/1.1\r\n\r\n").unwrap(), text("0001"));
    assert_eq!(ask(&mut program, &mut host, "GET / HTTP/1.1\r\n\r\n").unwrap(), text("0002"));
    program.handle(Event::Timer(1), &mut host).unwrap();
    assert_eq!(ask(&mut program, &mut host, "GET / HTTP/1.1\r\n\r\n").unwrap(), text("0001"));
}
