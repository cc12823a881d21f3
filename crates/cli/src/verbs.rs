//! One verb for each of create, list, show and remove. Help shows that one, and its synonyms work too.

use clap::Command;
use clap::error::{ContextKind, ContextValue};

/// Words that people try for each other. A command with one of these names answers to the others in its row.
const SYNONYMS: [&[&str]; 3] =
    [&["create", "add"], &["list", "ls"], &["remove", "delete", "del", "rm"]];

/// Commands that were released under another name. It still works, and their variables are named after it.
const FORMER_NAMES: [(&str, &str); 15] = [
    ("onefold user create", "add"),
    ("onefold group create", "add"),
    ("onefold provider create", "add"),
    ("onefold kv lease create", "grant"),
    ("onefold kv lease show", "timetolive"),
    ("onefold kv lease remove", "revoke"),
    ("onefold kv keyspace remove", "delete"),
    ("onefold kv user create", "add"),
    ("onefold kv user remove", "delete"),
    ("onefold kv role create", "add"),
    ("onefold kv role remove", "delete"),
    ("onefold kv snapshot show", "status"),
    ("onefold mr show", "status"),
    ("onefold service show", "status"),
    ("onefold s3 webhook create", "add"),
];

/// Commands that people look for and do not find, with what does that.
const TIPS: [(&[&str], &str); 2] = [
    (
        &["bucket", "buckets", "mb", "rb"],
        "buckets are the top folders of `onefold fs`: `fs mkdir /NAME`, `fs ls /` and `fs rm -r /NAME`",
    ),
    (
        &["logout"],
        "delete ~/.config/onefold/login.pem; `onefold user revoke-login` ends a login for all its copies",
    ),
];

/// Adds a tip to clap's error about an unknown command, in place of the commands that are only spelled alike.
pub fn with_tip(mut error: clap::Error) -> clap::Error {
    let Some(ContextValue::String(typed)) = error.get(ContextKind::InvalidSubcommand) else {
        return error;
    };
    if let Some((_, tip)) = TIPS.iter().find(|(words, _)| words.contains(&typed.as_str())) {
        error.remove(ContextKind::SuggestedSubcommand);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![(*tip).into()]));
    }
    error
}

/// The name that a command, such as `onefold user create`, was released under, if that was another one.
pub fn former_name(path: &str) -> Option<&'static str> {
    FORMER_NAMES.iter().find(|(renamed, _)| *renamed == path).map(|(_, former)| *former)
}

/// Gives all commands below this one their hidden aliases.
pub fn with_aliases(command: Command) -> Command {
    let path = command.get_name().to_owned();
    below(command, &path)
}

fn below(command: Command, path: &str) -> Command {
    let taken: Vec<String> = command.get_subcommands().map(|verb| verb.get_name().into()).collect();
    command.mut_subcommands(|verb| {
        let path = format!("{path} {}", verb.get_name());
        let row = SYNONYMS.iter().find(|row| row.contains(&verb.get_name()));
        let mut aliases = row.map(|row| row.to_vec()).unwrap_or_default();
        // `backup list` and `backup ls` are two commands, and neither answers to the other's name.
        aliases.retain(|alias| !taken.iter().any(|name| name == alias));
        if let Some(former) = former_name(&path).filter(|former| !aliases.contains(former)) {
            aliases.push(former);
        }
        below(verb.aliases(aliases), &path)
    })
}
