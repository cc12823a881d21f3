//! Holds the command line against the lists in `tests/released/interface`.
//!
//! A line is `COMMAND: NAME FACT…`, and today's argument of that name has to have every fact. So a
//! flag may gain aliases and values, or become optional, and may lose nothing.

use std::collections::BTreeSet;

use clap::{Arg, ArgAction};

use super::{Verb, default_of, in_repository};

const RELEASES: [&str; 3] = ["0.2.0", "0.3.0", "0.4.0"];

/// What a user may rely on about an argument, its name first.
fn facts(arg: &Arg) -> Vec<String> {
    let mut facts: Vec<_> = arg.get_index().map(|index| format!("#{index}")).into_iter().collect();
    let long = arg.get_long().into_iter().chain(arg.get_all_aliases().unwrap_or_default());
    facts.extend(long.map(|name| format!("--{name}")));
    let short = arg.get_short().into_iter().chain(arg.get_all_short_aliases().unwrap_or_default());
    facts.extend(short.map(|letter| format!("-{letter}")));
    let count = arg.get_num_args().unwrap_or_default();
    for (word, holds) in [
        ("switch", count.min_values() == 0 && !arg.is_positional()),
        ("value", count.takes_values()),
        ("many", matches!(arg.get_action(), ArgAction::Append) || count.max_values() > 1),
        ("commas", arg.get_value_delimiter() == Some(',')),
        ("optional", !arg.is_required_set()),
        ("global", arg.is_global_set()),
    ] {
        facts.extend(holds.then(|| word.to_owned()));
    }
    facts.extend(arg.get_env().map(|name| format!("${}", name.to_string_lossy())));
    facts.extend(default_of(arg).map(|default| format!("={}", default.replace(' ', "␣"))));
    for value in arg.get_possible_values().iter().filter(|_| count.takes_values()) {
        facts.extend(value.get_name_and_aliases().map(|name| format!("{{{name}}}")));
    }
    facts
}

fn list(verbs: &[Verb]) -> String {
    let mut lines = Vec::new();
    for verb in verbs {
        let aliases = verb.command.get_all_aliases().map(|alias| format!(" {alias}"));
        lines.push(format!("{}:{}", verb.path, aliases.collect::<String>()));
        let own = verb.own_arguments();
        lines.extend(own.map(|arg| format!("{}: {}", verb.path, facts(arg).join(" "))));
    }
    lines.join("\n") + "\n"
}

/// What the commands lack of a list, a sentence each.
fn broken(verbs: &[Verb], list: &str) -> Vec<String> {
    let mut broken = Vec::new();
    for line in list.lines() {
        let (path, promised) = line.split_once(':').unwrap();
        let promised: Vec<&str> = promised.split_whitespace().collect();
        // By its name, or by an alias.
        let mut words = path.split(' ').skip(1);
        let found =
            words.try_fold(&verbs[0].command, |command, word| command.find_subcommand(word));
        let Some(command) = found else {
            broken.push(format!("`{path}` is gone"));
            continue;
        };
        let mut arguments = command.get_arguments().map(facts);
        let (subject, today) = match promised.first().filter(|it| it.starts_with(['-', '#'])) {
            Some(name) => {
                let found = arguments.find(|facts| facts.iter().any(|fact| fact == name));
                (format!("{path} {name}"), found.unwrap_or_default())
            }
            None => {
                let required = arguments.filter(|facts| !facts.iter().any(|it| it == "optional"));
                let new = required.filter(|it| !list.contains(&format!("{path}: {} ", it[0])));
                broken.extend(new.map(|facts| format!("`{path}` now requires {}", facts[0])));
                (path.to_owned(), command.get_all_aliases().map(str::to_owned).collect())
            }
        };
        let today: BTreeSet<_> = today.iter().map(String::as_str).collect();
        let lost: Vec<_> = promised.into_iter().filter(|fact| !today.contains(fact)).collect();
        if !lost.is_empty() {
            broken.push(format!("`{subject}` has lost: {}", lost.join(" ")));
        }
    }
    broken
}

#[test]
fn every_command_flag_and_variable_of_a_release_is_kept() {
    let path = |release| in_repository(&format!("tests/released/interface/{release}/flags.txt"));
    let verbs = Verb::all();
    if std::env::var_os("RECORD_RELEASE").is_some() {
        let path = path(env!("CARGO_PKG_VERSION"));
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, list(&verbs)).unwrap();
    }
    for release in RELEASES {
        let broken = broken(&verbs, &std::fs::read_to_string(path(release)).unwrap());
        assert!(broken.is_empty(), "since {release}:\n{}", broken.join("\n"));
    }
}

#[test]
fn each_way_to_break_a_command_is_found() {
    let verbs = Verb::all();
    assert_eq!(broken(&verbs, &list(&verbs)), [""; 0]);
    for (list, expected) in [
        ("onefold begin:", "`onefold begin` is gone"),
        ("onefold status: state", "`onefold status` has lost: state"),
        ("onefold status: --ears switch", "`onefold status --ears` has lost: --ears switch"),
        ("onefold: --login $ONEFOLD_WHO", "`onefold --login` has lost: $ONEFOLD_WHO"),
        ("onefold: --endpoint =a:1", "`onefold --endpoint` has lost: =a:1"),
        ("onefold man: #1 value optional", "`onefold man #1` has lost: optional"),
        ("onefold man:", "`onefold man` now requires #1"),
    ] {
        assert_eq!(broken(&verbs, list), [expected]);
    }
}
