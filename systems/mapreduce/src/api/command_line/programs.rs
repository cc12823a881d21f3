//! What is known about programs by their names.

use super::syntax::{Command, Kind, List, parse};

/// Programs whose exit code 1 means that no line matched.
const SEARCHES: [&str; 23] = [
    "ack",
    "ag",
    "agrep",
    "bzgrep",
    "egrep",
    "fgrep",
    "ggrep",
    "grep",
    "lz4grep",
    "lzgrep",
    "pcre2grep",
    "pcregrep",
    "pdfgrep",
    "pgrep",
    "rg",
    "rgrep",
    "ugrep",
    "xzgrep",
    "zegrep",
    "zfgrep",
    "zgrep",
    "zipgrep",
    "zstdgrep",
];

/// Other programs whose exit code 1 is an answer: the files differ, no line begins so, the value is 0.
/// Their errors have higher codes.
const COMPARISONS: [&str; 14] = [
    "bzcmp",
    "bzdiff",
    "cmp",
    "colordiff",
    "diff",
    "diff3",
    "expr",
    "look",
    "sdiff",
    "wdiff",
    "xzcmp",
    "xzdiff",
    "zcmp",
    "zdiff",
];

/// The exit code of `xargs` when a run of its program has ended with 1 to 125.
const XARGS_FAILED: i32 = 123;

/// Options of `xargs` whose value may be the next word.
const XARGS_OPTIONS_WITH_VALUE: [&str; 8] = ["-E", "-I", "-L", "-P", "-a", "-d", "-n", "-s"];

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
    let Some(list) = parse(line) else { return begins_by_reading_bytes(line) };
    let Some((first, is_only_reader)) = first_command(&list) else { return false };
    if !invocation(first).is_some_and(|(program, _)| READ_BYTES.contains(&file_name(program))) {
        return false;
    }
    if is_only_reader && !first.has_own_input {
        return true;
    }
    // It may only unpack a file that was sent along, as in `tar xf libs.tar && zcat | ./map`.
    let mut later = list.iter().skip(1).filter_map(|pipeline| pipeline.commands.first());
    takes_bytes_of_input(first) || later.any(takes_bytes_of_input)
}

/// Whether the first command of a line that is beyond the parser wants the bytes of standard input.
fn begins_by_reading_bytes(line: &str) -> bool {
    let beginning = line.split(['|', ';', '&', '\n']).next().and_then(parse).unwrap_or_default();
    first_command(&beginning).is_some_and(|(first, _)| takes_bytes_of_input(first))
}

fn takes_bytes_of_input(command: &Command<'_>) -> bool {
    let Some((program, arguments)) = invocation(command) else { return false };
    let program = file_name(program);
    READ_BYTES.contains(&program)
        && !command.has_own_input
        && reads_standard_input(program, arguments)
}

/// The name of the first program.
pub(crate) fn first_program(line: &str) -> Option<&str> {
    let list = parse(line)?;
    invocation(first_command(&list)?.0).map(|(program, _)| file_name(program))
}

/// Whether it is `grep` or one of its kind.
pub(crate) fn is_search(command: &Command<'_>) -> bool {
    invocation(command).is_some_and(|(program, _)| is_among(program, &SEARCHES))
}

/// Whether it is `diff` or one of its kind.
pub(crate) fn is_comparison(command: &Command<'_>) -> bool {
    invocation(command).is_some_and(|(program, _)| is_among(program, &COMPARISONS))
}

/// Whether it has run a search or comparison for many files, and its exit code is the same for an
/// answer of theirs as for an error.
pub(crate) fn is_ambiguous(command: &Command<'_>, code: i32) -> bool {
    let Some((program, arguments)) = invocation(command) else { return false };
    let started = match (file_name(program), code) {
        ("xargs", XARGS_FAILED) => started_by_xargs(arguments),
        ("find", 1) if arguments.contains(&"+") => started_by_find(arguments),
        _ => None,
    };
    started.is_some_and(|program| is_among(program, &SEARCHES) || is_among(program, &COMPARISONS))
}

fn started_by_xargs<'a>(arguments: &[&'a str]) -> Option<&'a str> {
    let mut words = arguments.iter().copied();
    loop {
        let word = words.next()?;
        if !word.starts_with('-') {
            return Some(word);
        }
        if XARGS_OPTIONS_WITH_VALUE.contains(&word) {
            words.next();
        }
    }
}

fn started_by_find<'a>(arguments: &[&'a str]) -> Option<&'a str> {
    let action = arguments.iter().position(|word| matches!(*word, "-exec" | "-execdir"))?;
    arguments.get(action + 1).copied()
}

/// Whether it is one of these installed programs. A relative path leads to a script of the user's.
fn is_among(program: &str, names: &[&str]) -> bool {
    let is_installed = program.starts_with('/') || !program.contains('/');
    is_installed && names.contains(&file_name(program))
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
