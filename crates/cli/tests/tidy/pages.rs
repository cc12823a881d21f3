//! The Markdown pages name only files, headings and constants that exist.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::{LAYERS, root};

/// Keys of the store that look like paths in the repository.
const NOT_PATHS: [&str; 1] = ["cluster/recovery"];

/// Every file and folder of the repository, relative to its root.
fn tree() -> Vec<PathBuf> {
    let (mut found, mut folders) = (Vec::new(), vec![PathBuf::new()]);
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(root().join(&folder)).expect("the folder is readable") {
            let entry = entry.expect("the entry is readable");
            let name = entry.file_name().to_string_lossy().into_owned();
            let is_hidden = name.starts_with('.') && name != ".ci";
            if is_hidden || ["target", "node_modules", "onefold-data"].contains(&name.as_str()) {
                continue;
            }
            if entry.file_type().expect("the entry has a type").is_dir() {
                folders.push(folder.join(&name));
            }
            found.push(folder.join(name));
        }
    }
    found
}

fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    path.extension().is_some_and(|it| extensions.iter().any(|wanted| it == *wanted))
}

/// The lines of a page outside its blocks of code.
fn prose(page: &Path) -> Vec<String> {
    let text = fs::read_to_string(root().join(page)).expect("pages are UTF-8");
    let mut in_block = false;
    let is_prose = |line: &&str| {
        let is_fence = line.trim_start().starts_with("```");
        in_block ^= is_fence;
        !in_block && !is_fence
    };
    text.lines().filter(is_prose).map(str::to_owned).collect()
}

/// What a page has between backticks, and the text around that.
fn code_and_text(page: &Path) -> (Vec<String>, String) {
    let prose = prose(page).join("\n");
    let code = prose.split('`').skip(1).step_by(2).map(str::to_owned).collect();
    (code, prose.split('`').step_by(2).collect())
}

/// The anchors that GitHub gives to a page's headings.
fn anchors(page: &Path) -> BTreeSet<String> {
    let anchor = |heading: &String| {
        let title = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        title.chars().filter(|it| it.is_alphanumeric() || "-_".contains(*it)).collect()
    };
    prose(page).iter().filter(|line| line.starts_with('#')).map(anchor).collect()
}

#[test]
fn every_link_leads_to_a_file_and_a_heading() {
    let (mut links, mut broken) = (0, Vec::new());
    for page in tree().iter().filter(|it| has_extension(it, &["md"])) {
        let (_, text) = code_and_text(page);
        let targets = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for link in targets.filter(|it| !it.contains("://")) {
            links += 1;
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            if !root().join(&target).exists()
                || !anchor.is_empty() && !anchors(&target).contains(anchor)
            {
                broken.push(format!("{} links to {link}", page.display()));
            }
        }
    }
    assert!(links > 200, "the pages are not where they are looked for: {links}");
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

/// A path that begins with a top folder is complete. Any other source may be named by its end.
#[test]
fn every_path_exists() {
    let tree = tree();
    let (mut paths, mut broken) = (0, Vec::new());
    for page in tree.iter().filter(|it| has_extension(it, &["md"])) {
        for code in code_and_text(page).0 {
            let is_plain = code.chars().all(|it| it.is_ascii_alphanumeric() || "_-./".contains(it));
            if !is_plain || NOT_PATHS.contains(&code.as_str()) {
                continue;
            }
            let (path, top) = (Path::new(&code), code.split_once('/').map_or("", |it| it.0));
            let exists =
                if LAYERS.contains(&top) || [".ci", "bench", "docs", "packaging"].contains(&top) {
                    root().join(path).exists()
                } else if top == "tests" || has_extension(path, &["rs", "md"]) {
                    tree.iter().any(|it| it.ends_with(path))
                } else {
                    continue;
                };
            paths += 1;
            if !exists {
                broken.push(format!("{} names {code}", page.display()));
            }
        }
    }
    assert!(paths > 100, "the pages are not where they are looked for: {paths}");
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn every_limit_names_a_constant_of_the_code() {
    let is_name = |it: char| it.is_ascii_alphanumeric() || it == '_';
    let is_constant = |it: &String| it.chars().all(|it| is_name(it) && !it.is_ascii_lowercase());
    let (code, _) = code_and_text(Path::new("docs/limits.md"));
    let mut missing: BTreeSet<_> = code.into_iter().filter(is_constant).collect();
    assert!(missing.len() > 100, "the limits are not where they are looked for");
    let is_product = |it: &&PathBuf| !it.starts_with("bench") && !it.starts_with("testing");
    for path in tree().iter().filter(is_product).filter(|it| has_extension(it, &["rs", "js"])) {
        let text = fs::read_to_string(root().join(path)).expect("sources are UTF-8");
        for declared in text.split("const ").filter_map(|it| it.split(|c| !is_name(c)).next()) {
            missing.remove(declared);
        }
    }
    assert!(missing.is_empty(), "docs/limits.md names {missing:?}");
}
