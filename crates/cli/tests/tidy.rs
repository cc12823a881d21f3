//! The house rules that a program can check.

#[path = "tidy/circles.rs"]
mod circles;
#[path = "tidy/graph.rs"]
mod graph;
#[path = "tidy/pages.rs"]
mod pages;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// A file is one idea; one that grows beyond this holds two.
const FILE_LINES_MAX: usize = 800;

/// Rows about compatibility that no test looks at: bounds that would take too much to reach.
const UNTESTED_ROWS_MAX: usize = 5;

/// The folders that hold the workspace's crates.
const LAYERS: [&str; 9] =
    ["cores", "storage", "net", "systems", "gateways", "recovery", "cluster", "testing", "crates"];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn files_below(folder: &Path, extension: &str, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).expect("the folder is readable") {
        let path = entry.expect("the entry is readable").path();
        if path.is_dir() {
            files_below(&path, extension, found);
        } else if path.extension().is_some_and(|e| e == extension) {
            found.push(path);
        }
    }
}

fn sources() -> Vec<(PathBuf, String)> {
    let mut paths = Vec::new();
    for folder in LAYERS {
        files_below(&root().join(folder), "rs", &mut paths);
    }
    assert!(paths.len() > 50, "the sources are not where they are looked for");
    let read = |path: PathBuf| {
        let text = fs::read_to_string(&path).expect("sources are UTF-8");
        (path, text)
    };
    paths.into_iter().map(read).collect()
}

#[test]
fn files_stay_short() {
    let mut broken = Vec::new();
    for (path, text) in sources() {
        let lines = text.lines().count();
        if lines > FILE_LINES_MAX {
            broken.push(format!("{} has {lines} lines", path.display()));
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

/// All other code uses the typed values of `cores/files/api/src/attributes`.
#[test]
fn only_the_codecs_of_fields_reach_into_stored_headers() {
    let codecs = [
        "cores/files/api/src/attributes/",
        "cores/files/api/src/import.rs",
        "cores/files/api/src/lock.rs",
        "cores/files/api/src/posix.rs",
        "cores/files/api/src/sectors.rs",
        "cores/files/namespace/src/header/mod.rs",
        "gateways/s3/src/fields.rs",
        "systems/files/src/encryption/",
    ];
    // These pass all headers on, whatever they are. S3's access rules have attributes of another type.
    let others = [
        "cluster/security/src/rpc/files.rs",
        "crates/cli/src/fs/list.rs",
        "gateways/s3/src/access/",
        "testing/",
        "/tests",
    ];
    let mut broken = Vec::new();
    for (path, text) in sources() {
        let name = path.strip_prefix(root()).expect("it is below the root").to_string_lossy();
        let reaches_in =
            ["attributes.headers.", "attributes.headers[", "attributes.headers;", ".stored_mut()"];
        if reaches_in.iter().any(|form| text.contains(form))
            && !codecs.iter().chain(&others).any(|own| name.contains(own))
        {
            broken.push(name.into_owned());
        }
    }
    assert!(broken.is_empty(), "{broken:?}");
}

#[test]
fn nothing_is_left_for_later() {
    let marks = [["TO", "DO"].concat(), ["FIX", "ME"].concat(), ["unimple", "mented!("].concat()];
    let mut broken = Vec::new();
    for (path, text) in sources() {
        for (number, line) in text.lines().enumerate() {
            if marks.iter().any(|mark| line.contains(mark.as_str())) {
                broken.push(format!("{}:{}: {}", path.display(), number + 1, line.trim()));
            }
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn every_dependency_is_explained() {
    let explained = fs::read_to_string(root().join("docs/dependencies.md")).expect("it exists");
    let mut manifests = Vec::new();
    for folder in LAYERS {
        files_below(&root().join(folder), "toml", &mut manifests);
    }
    let mut unexplained = BTreeSet::new();
    for manifest in manifests {
        let text = fs::read_to_string(&manifest).expect("every crate has a manifest");
        for line in text.lines() {
            let dependency = line.split_once(".workspace").or(line.split_once(" = { workspace"));
            let Some((name, _)) = dependency else { continue };
            let is_package_field =
                ["version", "edition", "rust-version", "license", "publish"].contains(&name);
            let known =
                explained.contains(&format!("{name},")) || explained.contains(&format!("{name} |"));
            if !name.starts_with("onefold-") && !is_package_field && !known {
                unexplained.insert(name.to_owned());
            }
        }
    }
    assert!(unexplained.is_empty(), "docs/dependencies.md lacks {unexplained:?}");
}

#[test]
fn checks_install_run_and_test_as_the_readme_says() {
    let read = |path: &str| fs::read_to_string(root().join(path)).expect("it exists");
    for (command, check) in [
        ("cargo run -- demo", ".ci/run"),
        ("cargo test --workspace", ".ci/run"),
        ("cargo install --locked --path crates/cli", ".ci/long"),
    ] {
        for name in ["README.md", check] {
            let has_it = read(name).lines().any(|line| line.trim() == command);
            assert!(has_it, "{name} lacks {command:?}");
        }
    }
}

#[test]
fn the_hosted_workflow_runs_every_long_step() {
    let words_between = |path: &str, opening: &str, closing: char| {
        let text = fs::read_to_string(root().join(path)).expect("it exists");
        let (_, rest) = text.split_once(opening).expect("it lists the steps");
        let (list, _) = rest.split_once(closing).expect("the list ends");
        Vec::from_iter(list.replace(',', " ").split_whitespace().map(str::to_owned))
    };
    let hosted = words_between(".github/workflows/ci.yml", "step: [", ']');
    assert_eq!(hosted, words_between(".ci/long", "\nall=(", ')'));
}

#[test]
fn the_client_is_built_without_what_only_nodes_need() {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let tree = std::process::Command::new(cargo)
        .args(["tree", "--locked", "--offline", "-p", "onefold-client", "--prefix", "none"])
        .current_dir(root())
        .output()
        .expect("cargo starts");
    let tree = String::from_utf8(tree.stdout).expect("names are text");
    assert!(tree.contains("onefold-kv"), "{tree}");
    for crate_name in ["fjall", "onefold-raft", "onefold-log", "onefold-table", "onefold-replica"] {
        assert!(!tree.lines().any(|line| line.split(' ').next() == Some(crate_name)), "{tree}");
    }
    // Every other crate in `cores/files` stands on this one.
    assert!(!tree.contains("onefold-files-erasure"), "{tree}");
}

/// Cargo refuses a circle, but would let one of these use the other.
#[test]
fn cores_of_files_that_stand_side_by_side_do_not_use_each_other() {
    let uses = |user: &str, used: &str| {
        let path = root().join("cores/files").join(user).join("Cargo.toml");
        let manifest = fs::read_to_string(path).expect("every crate has a manifest");
        manifest.contains(&format!("onefold-files-{used}"))
    };
    assert!(uses("master", "namespace"), "dependencies are not written as they are looked for");
    for (left, right) in [("namespace", "chunkserver"), ("master", "client")] {
        assert!(!uses(left, right), "{left} uses {right}");
        assert!(!uses(right, left), "{right} uses {left}");
    }
}

#[test]
fn every_row_of_compatibility_names_a_test() {
    let mut tests = String::new();
    for (folder, extension) in
        LAYERS.map(|it| (it, "rs")).into_iter().chain([("tests/clients", "go")])
    {
        let mut paths = Vec::new();
        files_below(&root().join(folder), extension, &mut paths);
        for path in paths {
            tests.push_str(&fs::read_to_string(path).expect("sources are UTF-8"));
        }
    }
    let page = fs::read_to_string(root().join("docs/kv/compatibility.md")).expect("it exists");
    let (mut rows, mut untested, mut broken) = (0, 0, Vec::new());
    for line in page.lines() {
        let cells: Vec<&str> = line.trim_matches('|').split('|').map(str::trim).collect();
        let is_row = cells.len() > 2 && ["same", "better", "different"].contains(&cells[1]);
        if !is_row {
            continue;
        }
        rows += 1;
        let named = cells.last().expect("a row has cells").trim_matches('`');
        if named == "none" {
            untested += 1;
        } else if !["fn ", "func "].iter().any(|word| tests.contains(&format!("{word}{named}("))) {
            broken.push(format!("{} names no test: {named}", cells[0]));
        }
    }
    assert!(rows > 90, "the rows are not where they are looked for: {rows}");
    assert!(broken.is_empty(), "{}", broken.join("\n"));
    assert!(untested <= UNTESTED_ROWS_MAX, "{untested} rows have no test");
}

/// A sync elsewhere would be one that no power-loss test sees.
#[test]
fn every_sync_goes_through_one_crate() {
    let calls = ["all", "data"].map(|what| format!(".sync_{what}()"));
    let mut broken = Vec::new();
    for (path, text) in sources() {
        let is_exempt = path.starts_with(root().join("storage/disk"));
        if !is_exempt && calls.iter().any(|call| text.contains(call.as_str())) {
            broken.push(path);
        }
    }
    assert!(broken.is_empty(), "{broken:?} must sync with onefold-disk");
}

/// The commands of a shell script whose failure `set -e` does not see: negations, and all but the last
/// of an `&&` list that is neither a condition nor the end of the script or of a subshell.
fn lost_failures(script: &str) -> Vec<String> {
    let (mut unquoted, mut quote) = (String::new(), None);
    let lines = script.lines().filter(|line| !line.trim_start().starts_with('#'));
    for character in lines.flat_map(|line| line.chars().chain(['\n'])) {
        match quote {
            Some(open) if open == character => quote = None,
            Some(_) => {}
            None if ['\'', '"'].contains(&character) => quote = Some(character),
            None => unquoted.push(character),
        }
    }
    let commands: Vec<&str> = unquoted.trim().split([';', '\n']).map(str::trim).collect();
    let is_lost = |(at, command): &(usize, &&str)| {
        let words = command.split_whitespace().map(|word| word.trim_start_matches(['(', '{']));
        let words: Vec<_> =
            words.skip_while(|it| ["", "do", "then", "else"].contains(it)).collect();
        match words[..] {
            ["if" | "elif" | "while" | "until", ..]
            | [.., "&&", "return" | "break" | "continue"] => false,
            ["!", next, ..] => !next.starts_with('-'),
            _ if command.ends_with(')') && command.contains('(') => false,
            _ => words.contains(&"&&") && !words.contains(&"||") && at + 1 < commands.len(),
        }
    };
    commands.iter().enumerate().filter(is_lost).map(|(_, it)| (*it).to_owned()).collect()
}

/// The string literals of Rust source, but for those in the line after a comment `// Not a script.`
fn string_literals(mut source: &str) -> Vec<String> {
    let mut literals = Vec::new();
    while let Some(first) = source.chars().next() {
        if source.starts_with("//") {
            let lines = if source.starts_with("// Not a script.") { 2 } else { 1 };
            source = source.splitn(lines + 1, '\n').nth(lines).unwrap_or_default();
        } else if let Some(rest) = source.strip_prefix("r#\"") {
            let (literal, rest) = rest.split_once("\"#").expect("the literal ends");
            literals.push(literal.to_owned());
            source = rest;
        } else if let Some(rest) = source.strip_prefix("'\"'") {
            source = rest;
        } else if let Some(rest) = source.strip_prefix('"') {
            let (mut literal, mut characters) = (String::new(), rest.chars());
            while let Some(character) = characters.next().filter(|it| *it != '"') {
                match (character == '\\').then(|| characters.next()).flatten() {
                    Some('\n') => {}
                    Some('n') => literal.push('\n'),
                    escaped => literal.push(escaped.unwrap_or(character)),
                }
            }
            literals.push(literal);
            source = characters.as_str();
        } else {
            source = &source[first.len_utf8()..];
        }
    }
    literals
}

#[test]
fn no_script_of_a_test_loses_a_failure() {
    let sample =
        r##"f("a; ! b\n c"); /* '"' */ g(r#"d && e; [ ! -e "; ! f" ]; g && h"#) // "! i""##;
    let found: Vec<_> = string_literals(sample).iter().flat_map(|it| lost_failures(it)).collect();
    assert_eq!(found, ["! b", "d && e"]);

    let (mut programs, mut scripts, mut broken) = (Vec::new(), Vec::new(), Vec::new());
    files_below(&root().join("crates/cli/tests/cluster"), "rs", &mut programs);
    for folder in ["tests/packaging", "tests/released"] {
        files_below(&root().join(folder), "sh", &mut scripts);
    }
    scripts.extend(fs::read_dir(root().join(".ci")).unwrap().map(|entry| entry.unwrap().path()));
    for path in programs.iter().chain(&scripts).filter(|path| path.is_file()) {
        let text = fs::read_to_string(path).expect("sources are UTF-8");
        let mut lost = Vec::new();
        if programs.contains(path) {
            lost.extend(string_literals(&text).iter().flat_map(|it| lost_failures(it)));
        } else if text.starts_with("#!/usr/bin/env bash") {
            assert!(text.contains("\nset -euo pipefail\n"), "{path:?} lacks set -euo pipefail");
            lost = lost_failures(&text);
        }
        broken.extend(lost.iter().map(|command| format!("{}: {command}", path.display())));
    }
    let remedy = "use `fails`, `absent` or `differ` for `!`, and `;` for `&&`";
    assert!(broken.is_empty(), "{}\n{remedy}", broken.join("\n"));
}

#[test]
fn tests_skip_only_through_the_crate_that_counts_last() {
    let home = root().join("testing/untested");
    for (path, text) in sources() {
        let is_own_way = text.to_lowercase().contains(&["\"skip", "ped: "].concat());
        assert!(
            !is_own_way || path.starts_with(&home),
            "{path:?} must call onefold_untested::skip"
        );
    }
    let lock = fs::read_to_string(root().join("Cargo.lock")).expect("it exists");
    // The file is sorted by name, and the workspace's own packages have no source.
    let last = lock.rsplit("[[package]]").find(|package| !package.contains("source = "));
    let is_last = last.is_some_and(|package| package.contains("name = \"untested\""));
    assert!(is_last, "cargo would run the tests of {last:?} after the count of skips");
}
