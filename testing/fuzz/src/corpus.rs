//! Inputs that are kept as files.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

/// Cargo runs a test in the folder of its crate.
fn folder(name: &str) -> PathBuf {
    Path::new("tests/corpus").join(name)
}

/// The name and the text of each file in `tests/corpus/NAME` of the crate under test, in order.
///
/// # Panics
/// When there is no such folder.
pub fn corpus(name: &str) -> Vec<(String, String)> {
    let folder = folder(name);
    let entries = fs::read_dir(&folder).unwrap_or_else(|error| panic!("{folder:?}: {error}"));
    let read = |entry: fs::DirEntry| {
        let text = fs::read_to_string(entry.path()).expect("a corpus is text");
        (entry.file_name().to_string_lossy().into_owned(), text)
    };
    let mut files: Vec<_> = entries.map(|entry| read(entry.expect("it is listed"))).collect();
    files.sort();
    files
}

/// The decoded corpus of a target, which need not have one.
pub(crate) fn inputs(target: &str) -> Vec<(String, Vec<u8>)> {
    assert!(Path::new("Cargo.toml").exists(), "run this test in the folder of its crate");
    let files = if folder(target).exists() { corpus(target) } else { Vec::new() };
    files.into_iter().map(|(name, text)| (name, from_text(&text))).collect()
}

fn from_text(text: &str) -> Vec<u8> {
    let code = text.lines().flat_map(|line| line.chars().take_while(|it| *it != '#'));
    let digit = |it: char| it.to_digit(16).expect("a corpus is hexadecimal") as u8;
    let digits: Vec<u8> = code.filter(|it| !it.is_whitespace()).map(digit).collect();
    assert!(digits.len().is_multiple_of(2), "a byte has two digits");
    digits.chunks(2).map(|pair| pair[0] << 4 | pair[1]).collect()
}

/// An input as it would stand in the corpus of a target, below a comment that says where that is.
pub(crate) fn to_text(target: &str, input: &[u8]) -> String {
    let mut text = format!("# for {}\n", folder(target).display());
    for line in input.chunks(48) {
        line.iter().for_each(|byte| write!(text, "{byte:02x}").expect("a string grows"));
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_input_is_read_as_it_was_printed() {
        let input: Vec<u8> = (0..=255).collect();
        assert_eq!(from_text(&to_text("face", &input)), input);
    }
}
