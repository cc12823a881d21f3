//! No folder in a crate uses a file or folder beside it that leads back to it.
//!
//! The files of one folder may use each other, and all may use what their `mod.rs` declares itself. Paths are read
//! as text, so a call of a method and a name that is imported with `*` or `as` may go unseen.

use std::collections::{BTreeMap, BTreeSet};

use super::{root, sources};

/// The folders that are in a circle all the same.
const EXCEPTIONS: [&str; 2] = [
    // Subjects of one state machine: their commands are variants of its `Command`, and work on its `Change`.
    "cores/files/namespace/src/groups",
    "cores/files/namespace/src/storage",
];

/// Re-exports that are followed for one name.
const REEXPORTS_MAX: usize = 8;

/// A path as it is written, or that of a module from the root of its crate.
type Names = Vec<String>;

/// The modules of one crate, with the paths that each mentions.
type Modules = BTreeMap<Names, Vec<Names>>;

/// A file without its comments and the tests at its end.
fn code(source: &str) -> String {
    let mut code = String::new();
    let mut previous = "";
    for line in source.lines() {
        if previous == "#[cfg(test)]" && line.contains("mod ") && line.ends_with('{') {
            break;
        }
        code.push_str(line.split_once("//").map_or(line, |(before, _)| before));
        code.push('\n');
        previous = line;
    }
    code
}

fn is_in_word(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}

/// The word that `text` begins with, which may be empty, and the rest.
fn split_word(text: &str) -> (&str, &str) {
    let length = text.find(|character: char| !is_in_word(character)).unwrap_or(text.len());
    text.split_at(length)
}

/// Reads a path, which may end in a list in braces, and returns the text behind it.
fn take_path<'a>(text: &'a str, prefix: &[String], found: &mut Vec<Names>) -> &'a str {
    let mut path = prefix.to_vec();
    let mut rest = text.trim_start();
    loop {
        if let Some(list) = rest.strip_prefix('{') {
            return take_list(list, &path, found);
        }
        let (name, behind) = split_word(rest);
        if !name.is_empty() {
            path.push(name.to_owned());
        }
        let Some(more) = behind.strip_prefix("::") else {
            found.push(path);
            return behind;
        };
        rest = more;
    }
}

fn take_list<'a>(mut list: &'a str, prefix: &[String], found: &mut Vec<Names>) -> &'a str {
    loop {
        let behind = take_path(list, prefix, found);
        let Some(end) = behind.find([',', '}']) else { return behind };
        list = &behind[end + 1..];
        if behind[end..].starts_with('}') {
            return list;
        }
    }
}

/// All paths that a file imports, and those elsewhere that begin with `crate` or `super`.
fn paths_in(source: &str) -> Vec<Names> {
    let code = code(source);
    let mut found = Vec::new();
    let mut rest = code.as_str();
    while let Some(start) = rest.find(is_in_word) {
        let text = &rest[start..];
        let (word, behind) = split_word(text);
        rest = match word {
            "use" => take_path(behind, &[], &mut found),
            "crate" | "super" if behind.starts_with("::") => take_path(text, &[], &mut found),
            _ => behind,
        };
    }
    found
}

/// The module of a file below `src`; `None` if it is for tests.
fn module_of(file: &str) -> Option<Names> {
    let mut module: Names = file.trim_end_matches(".rs").split('/').map(str::to_owned).collect();
    if module.iter().any(|name| name.ends_with("tests") || name == "testing") {
        return None;
    }
    if file.ends_with("/mod.rs") || file == "lib.rs" || file == "main.rs" {
        module.pop();
    }
    Some(module)
}

/// The module that declares what `path` means in the module `from`; `None` if it is of another crate.
fn resolve(modules: &Modules, from: &[String], path: &[String], depth: usize) -> Option<Names> {
    let mut module = from.to_vec();
    for (place, name) in path.iter().enumerate() {
        let mut child = module.clone();
        child.push(name.clone());
        if name == "crate" {
            module.clear();
        } else if name == "super" {
            module.pop();
        } else if modules.contains_key(&child) {
            module = child;
        } else if name != "self" {
            if place == 0 {
                return None;
            }
            return Some(follow_import(modules, &module, name, depth).unwrap_or(module));
        }
    }
    Some(module)
}

/// The module from which `module` has `name`, if it does not declare that itself.
fn follow_import(modules: &Modules, module: &[String], name: &str, depth: usize) -> Option<Names> {
    if depth == REEXPORTS_MAX {
        return None;
    }
    let paths = modules.get(module)?;
    let import = paths.iter().find(|path| path.last().is_some_and(|last| last == name))?;
    resolve(modules, module, import, depth + 1)
}

/// For each file or folder, those beside it that it uses.
fn arrows(modules: &Modules) -> BTreeMap<Names, BTreeSet<Names>> {
    let mut arrows: BTreeMap<Names, BTreeSet<Names>> = BTreeMap::new();
    for (from, paths) in modules {
        for path in paths {
            let Some(to) = resolve(modules, from, path, 0) else { continue };
            let fork = from.iter().zip(&to).position(|(left, right)| left != right);
            if let Some(fork) = fork {
                arrows.entry(from[..=fork].to_vec()).or_default().insert(to[..=fork].to_vec());
            }
        }
    }
    arrows
}

/// Each folder that is in a circle, with the files and folders through which it is reached again.
fn circles(modules: &Modules) -> BTreeMap<String, Vec<String>> {
    let arrows = arrows(modules);
    let mut folders = BTreeSet::new();
    for module in modules.keys().filter(|module| module.len() > 1) {
        folders.insert(module[..module.len() - 1].to_vec());
    }
    let mut circles = BTreeMap::new();
    for folder in &folders {
        let mut reached = BTreeSet::new();
        let mut waiting = vec![folder];
        let mut leading_back = Vec::new();
        while let Some(from) = waiting.pop() {
            for to in arrows.get(from).into_iter().flatten() {
                if to == folder {
                    leading_back.push(from.join("/"));
                } else if reached.insert(to) {
                    waiting.push(to);
                }
            }
        }
        if !leading_back.is_empty() {
            circles.insert(folder.join("/"), leading_back);
        }
    }
    circles
}

#[test]
fn a_circle_is_found_through_lists_and_reexports() {
    let circles_with = |text_of_b: &str| {
        let mut modules = Modules::new();
        for (file, text) in [
            ("lib.rs", "pub use folder::Thing;"),
            ("folder/mod.rs", "pub use inner::Thing;"),
            ("folder/inner.rs", "use super::super::{\n    a::{self, A as B},\n    c::*,\n};"),
            ("a.rs", "fn a() { crate::b::b::<u8>() }"),
            ("b.rs", text_of_b),
        ] {
            modules.insert(module_of(file).expect("it is no test"), paths_in(text));
        }
        circles(&modules)
    };
    assert_eq!(circles_with("use crate::Thing;")["folder"], ["b"]);
    assert!(circles_with("use crate::a::A; // use crate::Thing;").is_empty());
    assert!(circles_with("#[cfg(test)]\nmod tests {\n    use crate::Thing;\n}").is_empty());
}

#[test]
fn no_folder_of_a_crate_is_in_a_circle() {
    let mut crates: BTreeMap<String, Modules> = BTreeMap::new();
    for (path, text) in sources() {
        let path = path.strip_prefix(root()).expect("it is in the workspace").display().to_string();
        let Some((name, file)) = path.split_once("/src/") else { continue };
        let Some(module) = module_of(file) else { continue };
        let modules = crates.entry(name.to_owned()).or_default();
        modules.entry(module).or_default().extend(paths_in(&text));
    }
    let mut found = BTreeMap::new();
    for (name, modules) in &crates {
        for (folder, leading_back) in circles(modules) {
            found.insert(format!("{name}/src/{folder}"), leading_back);
        }
    }
    for folder in EXCEPTIONS {
        assert!(found.remove(folder).is_some(), "{folder} is in no circle, and needs no exception");
    }
    assert!(
        found.is_empty(),
        "these folders are used by what they use, directly or not: {found:#?}\n\
         move what both need below both"
    );
}
