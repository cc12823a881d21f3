//! The file calls of both previews. Their program checks the results itself, and passes in plain Wasmtime too.

use std::fs;
use std::path::Path;
use std::process::Command;

use onefold_machine::{Engine, Limits};
use onefold_pair::process::Launch;

use crate::driver::{Driver, LIMITS};
use crate::plain::{Wasmtime, in_repository, run};

fn check_calls(target: &str) {
    if !onefold_untested::rust_target(target) {
        return;
    }
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("files-{target}.wasm"));
    run(Command::new("rustc")
        .args(["--edition=2024", "-Copt-level=s", "-Cstrip=symbols", "--target", target, "-o"])
        .arg(&path)
        .arg(in_repository("tests/wasmtime/files.rs")));
    let engine = Engine::new(Limits { memory_bytes: 16 << 20, ..LIMITS });
    let module = engine.compile(&fs::read(&path).unwrap()).unwrap();
    for argument in ["calls", "fill"] {
        let arguments = vec!["files".to_owned(), argument.to_owned()];
        let mut driver = Driver::launch(&module, &Launch { arguments, ..Launch::default() }, None);
        driver.pass(1000);
        assert!(driver.log.iter().any(|line| line == "passed"), "{argument}");
    }
    let Some(plain) = Wasmtime::start(&path) else { return };
    assert_eq!(plain.printed(), "passed\n");
}

#[test]
#[ignore = "slow"]
fn the_file_calls_of_preview_1_follow_posix() {
    check_calls("wasm32-wasip1");
}

#[test]
#[ignore = "slow"]
fn the_file_calls_of_preview_2_follow_posix() {
    check_calls("wasm32-wasip2");
}
