//! All commands read alike: in their verbs, their help and their questions.

use clap::{Command, FromArgMatches};

use super::Verb;
use crate::{Cli, command_line, consequences, help};

/// The lines of a terminal that `-h` may fill, at 100 columns.
const SCREEN_LINES: usize = 40;

/// Other words for create, list, show and remove.
const AVOIDED_VERBS: &str = "add new make ls describe info inspect stat delete del rm destroy drop";

/// The commands that have such a name all the same.
const EXCEPTIONS: [&str; 9] = [
    // Machines and disks exist before the cluster has them.
    "onefold node add",
    "onefold dev node add",
    "onefold disk add",
    // It reads the folders of stopped nodes, and shows no node.
    "onefold node inspect",
    // Files and keys have the verbs of the shell and of etcdctl.
    "onefold fs ls",
    "onefold fs stat",
    "onefold fs rm",
    "onefold backup ls",
    "onefold kv del",
];

#[test]
fn there_is_one_verb_for_each_of_create_list_show_and_remove() {
    for Verb { path, command, .. } in Verb::all() {
        let name = command.get_name();
        let is_avoided = AVOIDED_VERBS.split(' ').any(|verb| verb == name);
        assert_eq!(is_avoided, EXCEPTIONS.contains(&path.as_str()), "{path}");
        let shows_one_thing = name == "status" && command.get_positionals().next().is_some();
        assert!(!shows_one_thing, "{path} should be `show`");
        assert_eq!(command.get_visible_aliases().count(), 0, "help shows one name of {path}");
    }
}

#[test]
fn what_can_be_listed_can_be_shown() {
    for Verb { path, command, .. } in Verb::all() {
        let has = |verb| command.get_subcommands().any(|it| it.get_name() == verb);
        // The list of zones is a table of the distances between them.
        assert!(!has("list") || has("show") || path == "onefold zone", "{path} lacks `show`");
    }
}

#[test]
fn short_help_fits_on_a_screen_and_has_the_global_flags_apart() {
    let mut brief = help::brief(command_line()).term_width(100);
    let mut too_long = Vec::new();
    for Verb { path, .. } in Verb::all() {
        let asked = brief.try_get_matches_from_mut(path.split(' ').chain(["-h"]));
        let text = asked.unwrap_err().to_string();
        assert!(text.contains("\nGlobal flags: --endpoint --login"), "{text}");
        assert!(!text.contains("--config <"), "{text}");
        if text.lines().count() > SCREEN_LINES {
            too_long.push(text);
        }
    }
    assert!(too_long.is_empty(), "see COMMON_FLAGS for these:\n{}", too_long.join("\n"));
}

#[test]
fn every_command_has_an_example() {
    for Verb { path, command, .. } in Verb::all() {
        assert!(!help::examples::of(&command, &path).is_empty(), "examples.txt lacks {path}");
    }
}

/// The command in a line of shell, with a fitting value for each variable.
fn parse(command: &mut Command, example: &str) -> Cli {
    let own = &example[example.find("onefold").unwrap()..];
    let own = own.split(['<', '>', ')']).next().unwrap();
    let words = own.split_whitespace().map(|word| match word {
        "$BACKUP" => "20270101T020000.000Z",
        _ if word.starts_with('$') => "1",
        _ => word,
    });
    let matches = command.try_get_matches_from_mut(words);
    Cli::from_arg_matches(&matches.unwrap_or_else(|error| panic!("{example}: {error}"))).unwrap()
}

/// The tests of whole clusters run those that need nothing but `onefold dev`.
#[test]
fn every_example_is_at_least_parsed() {
    let mut command = command_line();
    for example in help::examples::all() {
        parse(&mut command, example);
    }
}

#[test]
fn whatever_removes_asks_and_nothing_that_lists_or_shows() {
    let mut root = command_line();
    for Verb { path, command, .. } in Verb::all() {
        let should_ask = match command.get_name() {
            "remove" => true,
            "create" | "list" | "show" | "status" => false,
            _ => continue,
        };
        let cli = parse(&mut root, help::examples::of(&command, &path)[0]);
        assert_eq!(consequences::consequence(&cli.command).is_some(), should_ask, "{path}");
    }
}

#[test]
fn every_size_and_duration_takes_a_unit() {
    let mut checked = 0;
    for verb in Verb::all() {
        for flag in verb.own_arguments().filter(|flag| flag.get_action().takes_values()) {
            let value_name = flag.get_value_names().map_or("", |names| names[0].as_str());
            let words = format!("{}_{value_name}", flag.get_id()).to_lowercase();
            let has = |wanted: &[&str]| words.split('_').any(|word| wanted.contains(&word));
            let value = if has(&["bytes", "size"]) {
                "1.5 MiB"
            } else if has(&["seconds", "ttl", "timeout"]) {
                "1 min"
            } else if has(&["hours"]) {
                "2 days"
            } else {
                continue;
            };
            let alone = clap::Arg::new("value").value_parser(flag.get_value_parser().clone());
            let read = Command::new("test").arg(alone).try_get_matches_from(["test", value]);
            // A value may be out of a flag's range, which is said with a number.
            let is_understood = read.err().is_none_or(|error| error.to_string().contains("least"));
            assert!(is_understood, "{} {flag} does not take {value}", verb.path);
            checked += 1;
        }
    }
    assert!(checked > 30, "the flags are not where they are looked for");
}
