//! What is known about programs by their names.

use super::syntax::{Command, Kind, List, parse};

/// Programs whose exit code 1 means that no line matched.
const SEARCHES: [&str; 16] = [
    "bzgrep",
    "egrep",
    "fgrep",
    "ggrep",
    "grep",
    "lz4grep",
    "lzgrep",
    "pcre2grep",
    "pcregrep",
    "rg",
    "ugrep",
    "xzgrep",
    "zegrep",
    "zfgrep",
    "zgrep",
    "zstdgrep",
];

/// Programs that want the bytes of a file: those that decompress, unpack, hash or dump it.
const READ_BYTES: [&str; 39] = [
    "7z",
    "b2sum",
    "base64",
    "brotli",
    "bunzip2",
    "bzcat",
    "bzip2",
    "cksum",
    "cpio",
    "ffmpeg",
    "ffprobe",
    "file",
    "gunzip",
    "gzip",
    "hexdump",
    "lz4",
    "lz4cat",
    "lzop",
    "md5sum",
    "od",
    "openssl",
    "pigz",
    "sha1sum",
    "sha224sum",
    "sha256sum",
    "sha384sum",
    "sha512sum",
    "tar",
    "uncompress",
    "unlz4",
    "unxz",
    "unzip",
    "unzstd",
    "xxd",
    "xz",
    "xzcat",
    "zcat",
    "zstd",
    "zstdcat",
];

/// Words that run the program behind them, and end as that does.
const LAUNCHERS: [&str; 3] = ["command", "env", "exec"];

/// Wrappers that take options and numbers of their own before the program that they run.
const LAUNCHERS_WITH_OPTIONS: [&str; 4] = ["ionice", "nice", "stdbuf", "timeout"];

/// Arguments that mean standard input.
const STANDARD_INPUT: [&str; 4] = ["-", "/dev/stdin", "pipe:", "pipe:0"];

/// Whether standard input goes to a program that wants bytes rather than text.
pub(crate) fn reads_bytes(line: &str) -> bool {
    let Some(list) = parse(line) else { return false };
    let Some((first, is_only_reader)) = first_command(&list) else { return false };
    let Some((program, arguments)) = invocation(first) else { return false };
    let program = file_name(program);
    READ_BYTES.contains(&program)
        && !first.has_own_input
        && (is_only_reader || reads_standard_input(program, arguments))
}

/// The name of the first program.
pub(crate) fn first_program(line: &str) -> Option<&str> {
    let list = parse(line)?;
    invocation(first_command(&list)?.0).map(|(program, _)| file_name(program))
}

/// Whether it is `grep` or one of its kind. A relative path leads to a script of the user's.
pub(super) fn is_search(command: &Command<'_>) -> bool {
    invocation(command).is_some_and(|(program, _)| {
        let is_installed = program.starts_with('/') || !program.contains('/');
        is_installed && SEARCHES.contains(&file_name(program))
    })
}

/// The command that runs first, and whether no other one inherits standard input.
fn first_command<'l, 'a>(list: &'l List<'a>) -> Option<(&'l Command<'a>, bool)> {
    let first = list.first()?.commands.first()?;
    let (first, is_only_reader) = match &first.kind {
        Kind::Group(body) if !first.has_own_input => first_command(body)?,
        _ => (first, true),
    };
    Some((first, is_only_reader && list.len() == 1))
}

/// The program of a simple command, and its arguments.
fn invocation<'c, 'a>(command: &'c Command<'a>) -> Option<(&'a str, &'c [&'a str])> {
    let Kind::Simple(words) = &command.kind else { return None };
    let mut takes_options = false;
    let at = words.iter().position(|word| {
        if takes_options && word.starts_with(|c: char| c == '-' || c.is_ascii_digit()) {
            return false;
        }
        takes_options = LAUNCHERS_WITH_OPTIONS.contains(word);
        !takes_options && !is_assignment(word) && !LAUNCHERS.contains(word)
    })?;
    Some((words[at], &words[at + 1..]))
}

/// Whether one of [`READ_BYTES`] is given no file to read in place of standard input.
fn reads_standard_input(program: &str, arguments: &[&str]) -> bool {
    let means_input = |argument: &&str| {
        STANDARD_INPUT.contains(&argument.split_once('=').map_or(*argument, |(_, value)| value))
    };
    if arguments.iter().any(means_input) {
        return true;
    }
    if arguments.iter().any(|argument| matches!(*argument, "--help" | "--version")) {
        return false;
    }
    let is_file = |argument: &&str| !argument.starts_with('-') && argument.parse::<u64>().is_err();
    match program {
        // Its operands are members of the archive, which the option `f` names.
        "tar" => !arguments.iter().enumerate().any(|(at, argument)| {
            let is_short = !argument.starts_with("--") && (at == 0 || argument.starts_with('-'));
            argument.starts_with("--file")
                || (is_short && argument.contains('f') && !argument.ends_with("f-"))
        }),
        // Its first operand is a subcommand.
        "openssl" => !arguments.iter().skip(1).any(is_file),
        _ => !arguments.iter().any(is_file),
    }
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

fn is_assignment(word: &str) -> bool {
    let is_name = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    word.split_once('=').is_some_and(|(name, _)| is_name(name))
}

#[cfg(test)]
mod tests {
    use super::first_program;

    #[test]
    fn a_program_is_found_behind_its_launchers() {
        for line in ["timeout 10s grep x", "stdbuf -oL grep x", "nice -n 5 env A=1 grep -v x"] {
            assert_eq!(first_program(line), Some("grep"), "{line}");
        }
        assert_eq!(first_program("timeout 10 ./parse.py grep"), Some("parse.py"));
    }
}
