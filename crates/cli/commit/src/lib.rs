//! Names the commit that the program is compiled from.
//!
//! A build script would have to watch `.git`, and would have the program's crate and its tests
//! compiled again after every commit. A macro runs only when its crate is compiled anyway, which is
//! after any change to the program's code. A commit that changes none of it keeps the older name.
//!
//! Internal to Onefold: this crate has no stable API.

use std::path::Path;
use std::process::Command;

use proc_macro::{Literal, TokenStream, TokenTree};

/// Hexadecimal digits of a commit's name that are shown.
const DIGITS: usize = 10;

/// A commit's name if these sources came from `git archive`, which fills in the placeholder.
const ARCHIVED: &str = include_str!("../archived.txt");

/// Expands to a string: the commit, with `-modified` if tracked files differ from it. The string is
/// empty where the sources are neither a checkout nor an archive of one.
#[proc_macro]
pub fn commit(_: TokenStream) -> TokenStream {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let commit = abbreviate(ARCHIVED).map(str::to_owned).or_else(|| checked_out(&root));
    TokenTree::Literal(Literal::string(&commit.unwrap_or_default())).into()
}

fn checked_out(root: &Path) -> Option<String> {
    // Without this, sources that were unpacked within another repository would get its commit.
    if !root.join(".git").exists() {
        return None;
    }
    let head = git(root, &["rev-parse", "HEAD"])?;
    let changes = git(root, &["status", "--porcelain", "--untracked-files=no"])?;
    Some(format!("{}{}", abbreviate(&head)?, if changes.is_empty() { "" } else { "-modified" }))
}

fn git(root: &Path, arguments: &[&str]) -> Option<String> {
    let mut command = Command::new("git");
    let output = command.arg("--no-optional-locks").args(arguments).current_dir(root).output();
    String::from_utf8(output.ok().filter(|output| output.status.success())?.stdout).ok()
}

fn abbreviate(name: &str) -> Option<&str> {
    name.get(..DIGITS).filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()))
}
