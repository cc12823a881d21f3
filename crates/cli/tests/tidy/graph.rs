//! What cargo says about the workspace's crates, without building any.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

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

/// The crates of a program that depends on the client alone, each with its version and features.
fn crates_of_client(flags: &[&str]) -> BTreeSet<String> {
    let tree = ["tree", "--package", "onefold-client", "--edges", "normal,build"];
    let format = ["--prefix", "none", "--format", "{p} [{f}]"];
    let tree = cargo(&[&tree[..], &format[..], flags].concat());
    tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
fn the_client_without_the_engines_stays_small() {
    const CRATES_MAX: usize = 80;

    let crates = crates_of_client(&["--no-default-features"]);
    let has_tls = crates.iter().any(|line| line.starts_with("rustls "));
    assert!(has_tls, "the crates are not where they are looked for: {crates:#?}");
    assert!(
        crates.len() <= CRATES_MAX,
        "the client builds {} crates: {crates:#?}\n\
         `cargo tree -p onefold-client --no-default-features --invert CRATE` shows who asks for one",
        crates.len()
    );
}

#[test]
fn the_client_gets_all_ecdsa_without_the_engines() {
    let crates = crates_of_client(&["--no-default-features", "--features", "all-ecdsa"]);
    let has = |name: &str| crates.iter().any(|line| line.starts_with(name));
    assert!(has("p521 ") && !has("rcgen "), "{crates:#?}");
}

/// `testing/released` depends on these crates itself, so it would not notice if the client left a part of them out.
#[test]
fn the_client_has_all_released_parts_by_default() {
    let crates = crates_of_client(&[]);
    for (name, features) in [
        ("onefold-authz ", "[default,node]"),
        ("onefold-cipher ", "[default,node]"),
        ("onefold-mapreduce ", "[default,engines]"),
        ("onefold-tls ", "[all-ecdsa,default,node]"),
        ("onefold-transport ", "[default,node]"),
    ] {
        let is_whole = crates.iter().any(|line| line.starts_with(name) && line.ends_with(features));
        assert!(is_whole, "{name}lacks {features}: {crates:#?}");
    }
}

/// How high a crate's folder stands in the picture of ARCHITECTURE.md.
fn floor(folder: &str) -> usize {
    /// The crates of `cluster/` that report on all else or guard it, recovery included.
    const ABOVE_RECOVERY: [&str; 3] = ["cluster/console", "cluster/monitoring", "cluster/security"];

    let (layer, _) = folder.split_once('/').expect("every crate is in a layer");
    match layer {
        "cores" => 0,
        "storage" => 1,
        "net" => 2,
        "systems" => 3,
        "gateways" => 4,
        "cluster" if ABOVE_RECOVERY.contains(&folder) => 7,
        "cluster" => 5,
        "recovery" => 6,
        "crates" | "testing" => 8,
        _ => panic!("{folder} is in no layer"),
    }
}

#[test]
fn no_crate_depends_on_a_layer_above_its_own() {
    let metadata = cargo(&["metadata", "--no-deps", "--format-version", "1"]);
    let metadata: Value = serde_json::from_str(&metadata).expect("it is JSON");
    let workspace = metadata["workspace_root"].as_str().expect("it is a path");
    let relative = |path: &Path| -> String {
        path.strip_prefix(workspace).expect("it is in the workspace").display().to_string()
    };
    let mut arrows = 0;
    let mut upwards = Vec::new();
    for package in metadata["packages"].as_array().expect("it is a list") {
        let manifest = Path::new(package["manifest_path"].as_str().expect("it is a path"));
        let from = relative(manifest.parent().expect("it is in a folder"));
        for dependency in package["dependencies"].as_array().expect("it is a list") {
            let Some(path) = dependency["path"].as_str() else { continue };
            // Tests may use anything.
            if dependency["kind"] == "dev" {
                continue;
            }
            let to = relative(Path::new(path));
            arrows += 1;
            if floor(&to) > floor(&from) {
                upwards.push(format!("{from} depends on {to}"));
            }
        }
    }
    assert!(arrows > 100, "the crates are not where they are looked for: {arrows}");
    assert!(upwards.is_empty(), "{}", upwards.join("\n"));
}
