//! The rules that keep the promise small, and leave it room to grow.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

const STABLE_CRATES: [&str; 3] = ["crates/client", "crates/job", "crates/service"];

/// What the description of every other crate ends in, and what its documentation says.
const DESCRIPTION: &str = "(internal to Onefold)\"";
const NOTICE: &str = "//! Internal to Onefold: this crate has no stable API.";

/// The modules whose public types the stable crates export.
const EXPORTED: [&str; 13] = [
    "cluster/admin/src",
    "cores/files/api/src",
    "cores/kv/src/api",
    "cores/mapreduce/src/api",
    "cores/node/src/api",
    "cores/types/src",
    "crates/client/src",
    "crates/service/src",
    "systems/files/src/api",
    "systems/files/src/remote/methods",
    "systems/kv/src/api",
    "systems/kv/src/remote/methods",
    "systems/mapreduce/src/api",
];

/// These lie among them, and are internal: the protocol of mounts, and the headers that hold modes.
const NOT_EXPORTED: [&str; 2] = ["cores/files/api/src/mount", "cores/files/api/src/posix"];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).into_iter().flatten().map(|entry| entry.unwrap().path()).collect()
}

/// The folders of the workspace's crates.
fn crates() -> Vec<PathBuf> {
    let mut folders: Vec<_> = entries(&root()).iter().flat_map(|layer| entries(layer)).collect();
    folders.extend(entries(&root().join("cores/files")));
    folders.extend(entries(&root().join("crates/cli")));
    folders.retain(|folder| {
        let manifest = fs::read_to_string(folder.join("Cargo.toml"));
        manifest.is_ok_and(|it| it.contains("\nversion.workspace = true"))
    });
    assert!(folders.len() > 30, "the crates are not where they are looked for");
    folders
}

/// The text of a module, whether it is a file, a folder or both.
fn source(module: &Path) -> String {
    let below: BTreeSet<_> = entries(module).iter().map(|path| path.with_extension("")).collect();
    let own = fs::read_to_string(module.with_extension("rs")).unwrap_or_default();
    below.iter().fold(own, |text, module| text + &source(module))
}

/// The text of a module without its internal parts.
fn exported_source(module: &str) -> String {
    let mut text = source(&root().join(module));
    for internal in NOT_EXPORTED {
        let hidden = source(&root().join(internal));
        assert!(!hidden.is_empty(), "{internal} has moved");
        text = text.replace(&hidden, "");
    }
    text
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_alphanumeric() && it != '_').filter(|word| !word.is_empty())
}

/// The public enums, and structs of public fields only, that are not `#[non_exhaustive]`.
fn exhaustive_types(source: &str) -> Vec<&str> {
    let lines: Vec<&str> = source.lines().collect();
    let mut found = Vec::new();
    for (number, line) in lines.iter().enumerate() {
        let is_field = |line: &&&str| !line.trim_start().starts_with(['/', '#']);
        let body = lines[number + 1..].iter().take_while(|line| **line != "}");
        let is_open = line.starts_with("pub enum ")
            || (line.starts_with("pub struct ")
                && line.ends_with('{')
                && body.filter(is_field).all(|field| field.starts_with("    pub ")));
        let mut attributes =
            lines[..number].iter().rev().take_while(|it| it.starts_with(['#', '/']));
        if is_open && !attributes.any(|line| *line == "#[non_exhaustive]") {
            found.extend(words(line).nth(2));
        }
    }
    found
}

#[test]
fn new_public_types_are_non_exhaustive() {
    let released = source(&root().join("tests/released/api/0.2.0"));
    let mut released: BTreeSet<&str> = words(&released).collect();
    let sources = EXPORTED.map(|module| (module, exported_source(module)));
    // A released type keeps its form under a new name.
    for line in sources.iter().flat_map(|(_, source)| source.lines()) {
        match words(line).collect::<Vec<_>>()[..] {
            ["pub", "type", old, .., new] | ["pub", "use", .., new, "as", old]
                if released.contains(old) =>
            {
                released.insert(new);
            }
            _ => {}
        }
    }
    for (module, source) in &sources {
        assert!(!source.is_empty(), "{module} has moved");
        let mut new = exhaustive_types(source);
        new.retain(|name| !released.contains(name));
        assert!(new.is_empty(), "{new:?} in {module} must be #[non_exhaustive]");
    }
}

#[test]
fn exhaustive_types_are_recognised() {
    let source = "pub enum A {\n}\n#[non_exhaustive]\n#[derive(Debug)]\npub enum B {\n}\n\
                  pub struct C {\n    /// Open.\n    pub a: u8,\n}\n\
                  pub struct D {\n    pub a: u8,\n    b: u8,\n}\npub struct E(pub u8);\n";
    assert_eq!(exhaustive_types(source), ["A", "C"]);
}

#[test]
fn every_other_library_says_that_it_is_internal() {
    let mut silent = crates();
    silent.retain(|folder| {
        let read = |file| fs::read_to_string(folder.join(file)).unwrap_or_default();
        let (manifest, library) = (read("Cargo.toml"), read("src/lib.rs"));
        let description = manifest.lines().find(|line| line.starts_with("description = "));
        let says_so =
            description.is_some_and(|it| it.ends_with(DESCRIPTION)) && library.contains(NOTICE);
        let is_stable = STABLE_CRATES.iter().any(|stable| folder.ends_with(stable));
        !library.is_empty() && !is_stable && !says_so
    });
    assert!(silent.is_empty(), "{silent:#?} must say {DESCRIPTION} and {NOTICE}");
}

/// The lines of every release's list of this name.
fn listed(name: &str) -> Vec<String> {
    let mut lines = Vec::new();
    for release in entries(&root().join("tests/released/interface")) {
        let list = fs::read_to_string(release.join(name)).unwrap_or_default();
        lines.extend(list.lines().map(str::to_owned));
    }
    assert!(!lines.is_empty(), "no release has a list {name}");
    lines
}

fn all_sources() -> String {
    crates().iter().map(|folder| source(&folder.join("src"))).collect()
}

/// Those of flags are held with their flags. These are read by the program, or set for commands that
/// it runs; some are spelled in lower case and converted.
#[test]
fn every_other_variable_of_a_release_is_still_named() {
    let sources = all_sources().to_ascii_lowercase();
    for variable in listed("variables.txt") {
        assert!(
            sources.contains(&format!("\"{}\"", variable.to_ascii_lowercase())),
            "{variable} is gone"
        );
    }
}

/// Those that the jobs of `behaviour.py` do not have, or only by chance.
#[test]
fn every_other_counter_of_a_release_is_still_named() {
    let sources = all_sources();
    for counter in listed("counter-names.txt") {
        assert!(sources.contains(&format!("\"{counter}\"")), "{counter} is gone");
    }
}

/// Older nodes and clients call by number. Their messages are held by the rolling upgrade.
#[test]
fn every_call_of_the_peer_port_keeps_its_number() {
    let mut declared = BTreeSet::new();
    for line in all_sources().lines() {
        // As in `321 pub GetNodeStatus "node.status" () => NodeStatus, …`.
        if let Some(number) = words(line).next()
            && let Some(name) = line.split('"').nth(1)
        {
            declared.insert(format!("{number} {name}"));
        }
    }
    let mut gone = listed("peer-calls.txt");
    gone.retain(|call| !declared.contains(call));
    assert!(gone.is_empty(), "no `methods!` has {gone:?}");
}

/// The trait answers `NotImplemented` for an operation that is left out, so the compiler does not notice.
#[test]
fn every_operation_of_s3_is_still_in_the_table() {
    let gateway = source(&root().join("gateways/s3/src/gateway"));
    let (_, table) = gateway.split_once("\noperations! {").expect("the table has not moved");
    let (table, _) = table.split_once("\n}").expect("the table ends");
    let names: BTreeSet<&str> = words(table).collect();
    let mut gone = listed("s3-operations.txt");
    gone.retain(|operation| !names.contains(operation.as_str()));
    assert!(gone.is_empty(), "the gateway has lost {gone:?}");
}
