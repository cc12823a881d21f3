//! Gives the linker an option that suits the profile, if the linker takes it.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

/// Keeps identical functions once in the release program. GNU ld cannot do that.
const FOLD_IDENTICAL_CODE: &str = "-Wl,--icf=all";

/// Spares the unoptimised program its relocations, which are half of what a command costs in a test.
const FIXED_ADDRESSES: &str = "-no-pie";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let is_release = env::var("PROFILE").is_ok_and(|profile| profile == "release");
    let option = if is_release { FOLD_IDENTICAL_CODE } else { FIXED_ADDRESSES };
    if links_with(option) == Some(true) {
        println!("cargo::rustc-link-arg-bins={option}");
    }
}

/// Whether an empty program links with the option.
fn links_with(option: &str) -> Option<bool> {
    let program = Path::new(&env::var_os("OUT_DIR")?).join("probe");
    let source = program.with_extension("rs");
    fs::write(&source, "fn main() {}").ok()?;
    let flags = env::var("CARGO_ENCODED_RUSTFLAGS").unwrap_or_default();
    let linked = Command::new(env::var_os("RUSTC")?)
        .args(flags.split('\x1f').filter(|flag| !flag.is_empty()))
        .args(env::var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")))
        .args(["--target", &env::var("TARGET").ok()?])
        .arg(format!("-Clink-arg={option}"))
        .args([Path::new("-o"), &program, &source])
        .output();
    Some(linked.ok()?.status.success())
}
