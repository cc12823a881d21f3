//! What cargo says about the workspace's crates, without building any.

use std::collections::BTreeSet;
use std::process::Command;

use super::root;

/// Runs cargo in the workspace, and returns what it prints.
fn cargo(arguments: &[&str]) -> String {
    let program = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(program)
        .args(arguments)
        .args(["--locked", "--offline", "--color", "never"])
        .current_dir(root())
        .output()
        .expect("cargo starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("names are text")
}

/// Each crate of a build with its features, beside each crate that needs it. A crate can be built twice, for the
/// program and for build scripts, with other features: what needs it tells the two apart.
fn built_crates(selection: &[&str]) -> BTreeSet<String> {
    let format = ["tree", "--prefix", "depth", "--format", " {p} [{f}]"];
    let tree = cargo(&[&format[..], selection].concat());
    let mut built = BTreeSet::new();
    let mut ancestors: Vec<&str> = Vec::new();
    for line in tree.lines() {
        let Some((depth, package)) = line.split_once(' ') else { continue };
        let depth: usize = depth.parse().expect("a line begins with its depth");
        let package = package.trim_end_matches(" (*)");
        ancestors.truncate(depth);
        if let Some(parent) = ancestors.last() {
            let (parent_name, _) = parent.split_once(' ').expect("a version follows the name");
            built.insert(format!("{package} for {parent_name}"));
        }
        ancestors.push(package);
    }
    built
}

/// Cargo gives a crate all features that anything in the build asks for. One that only a test or another member
/// asks for has that crate, and all above it, compiled a second time.
#[test]
fn the_tests_reuse_all_that_the_demo_has_built() {
    let of_demo = built_crates(&["--edges", "normal,build"]);
    let of_tests = built_crates(&["--edges", "normal,build,dev", "--workspace"]);
    assert!(of_demo.len() > 500, "the crates are not where they are looked for: {of_demo:?}");
    let built_twice: Vec<&String> = of_demo.difference(&of_tests).collect();
    assert!(
        built_twice.is_empty(),
        "`cargo test --workspace` builds these with other features than `cargo run`: {built_twice:#?}\n\
         `cargo tree --workspace --edges features --invert CRATE` shows who asks for them"
    );
}
