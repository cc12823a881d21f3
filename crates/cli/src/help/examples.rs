//! The examples in each command's help, from `examples.txt`.

use clap::Command;

/// All examples, in the order of the file.
pub fn all() -> impl Iterator<Item = &'static str> {
    let lines = include_str!("examples.txt").lines();
    let shown = lines.filter(|line| !line.is_empty() && !line.starts_with(['#', '+']));
    shown.map(|line| line.trim_start_matches("? "))
}

/// The examples of a command, such as `onefold kv get`. One with commands below it shows only the first of theirs.
pub fn of(command: &Command, path: &str) -> Vec<&'static str> {
    let is_its = |example: &&str| {
        let rest = example.split_once(path).map(|(_, rest)| rest);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with([' ', ')']))
    };
    let count = if command.has_subcommands() { 1 } else { usize::MAX };
    all().filter(is_its).take(count).collect()
}

/// The examples of a command under their heading.
pub fn section(command: &Command, path: &str) -> String {
    match &of(command, path)[..] {
        [one] => format!("Example: {one}"),
        several => format!("Examples:\n  {}", several.join("\n  ")),
    }
}
