//! Flags that were not typed: from the environment, or from a TOML file.
//!
//! Both hold for every flag of every verb, because both are put into clap's own description of the
//! command line: a flag without a variable gets one that is named after its verb, and what a file says
//! becomes a default. So a typed flag wins over the environment, that over the file, and the file over
//! what is built in. What a verb acts on, its arguments without a name, is typed.

use std::ffi::OsString;
use std::path::PathBuf;

use anyhow::{Context, bail, ensure};
use clap::builder::BoolishValueParser;
use clap::error::{ContextKind, ContextValue};
use clap::{Arg, ArgAction, ArgMatches, Command};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::near_name::suggestion;
use crate::verbs::former_name;

/// A larger file is not one of ours.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Gives each flag of a command and of those below it its variable.
pub fn with_environment(command: Command) -> Command {
    below(command, "onefold", "ONEFOLD")
}

fn below(command: Command, path: &str, prefix: &str) -> Command {
    let command = command.mut_args(|arg| {
        let arg = match arg.get_action() {
            // 1 and yes are true, too.
            ArgAction::SetTrue => arg.value_parser(BoolishValueParser::new()),
            _ => arg,
        };
        let arg = match arg.get_long() {
            Some(long) if is_settable(&arg) && arg.get_env().is_none() => {
                let name = variable(prefix, long);
                arg.env(name)
            }
            _ => arg,
        };
        // Scripts and unit files write `NAME=` for what they leave open.
        match arg.get_env().and_then(std::env::var_os) {
            Some(value) if value.is_empty() => arg.env(None::<&'static str>),
            _ => arg,
        }
    });
    command.mut_subcommands(|command| {
        let path = format!("{path} {}", command.get_name());
        let prefix = variable(prefix, former_name(&path).unwrap_or(command.get_name()));
        below(command, &path, &prefix)
    })
}

fn variable(prefix: &str, name: &str) -> String {
    format!("{prefix}_{}", name.replace('-', "_").to_uppercase())
}

/// Flags that answer at once, or that only this program uses, are typed.
fn is_settable(arg: &Arg) -> bool {
    let answers = matches!(
        arg.get_action(),
        ArgAction::Help | ArgAction::HelpShort | ArgAction::HelpLong | ArgAction::Version
    );
    !arg.is_hide_set() && !answers
}

/// What a file says about the command that was typed.
#[derive(Debug, Default)]
pub struct FileSettings {
    name: String,
    settings: Vec<Setting>,
}

#[derive(Debug)]
struct Setting {
    /// The verbs that lead to the flag's command.
    path: Vec<String>,
    /// The flag's name within clap.
    id: String,
    /// How it is typed.
    typed: String,
    values: Vec<String>,
    line: usize,
}

impl FileSettings {
    /// Reads the file that `--config` or its variable names, if there is one.
    pub fn read(command: &Command, arguments: &[OsString]) -> anyhow::Result<Self> {
        // Only clap can tell a flag from the argument of a command that is run for the user.
        let parsed = command.clone().ignore_errors(true).try_get_matches_from(arguments);
        // Whoever asks for help gets it whatever the file says.
        let Ok(typed) = parsed else { return Ok(Self::default()) };
        let Some(path) = config_path(&typed) else { return Ok(Self::default()) };
        let name = path.display().to_string();
        let text = crate::text_file::read(&path, FILE_BYTES_MAX)
            .with_context(|| format!("cannot read the configuration file {name}"))?;
        let tables = DeTable::parse(&text).map_err(|error| {
            let line = line_of(&text, error.span().map_or(0, |span| span.start));
            anyhow::anyhow!("{name}:{line}: {}", error.message())
        })?;
        let mut found = Self { name, settings: Vec::new() };
        found.walk(&text, tables.get_ref(), &[command], &typed, &mut Vec::new())?;
        Ok(found)
    }

    /// Whether the file sets the flag of this name.
    pub fn sets(&self, id: &str) -> bool {
        self.settings.iter().any(|setting| setting.id == id)
    }

    /// Takes up what a table says about its command, then goes on with the table of the verb that was
    /// typed. The command comes last, after those that it is below.
    fn walk(
        &mut self,
        text: &str,
        table: &DeTable<'_>,
        commands: &[&Command],
        typed: &ArgMatches,
        path: &mut Vec<String>,
    ) -> anyhow::Result<()> {
        let verb = typed.subcommand();
        // Tables last: what they say about a flag of several verbs counts.
        let is_table = |value: &Spanned<DeValue<'_>>| matches!(value.get_ref(), DeValue::Table(_));
        let (tables, flags): (Vec<_>, Vec<_>) =
            table.iter().partition(|(_, value)| is_table(value));
        for (key, value) in flags.into_iter().chain(tables) {
            let place = format!("{}:{}", self.name, line_of(text, key.span().start));
            if let DeValue::Table(inner) = value.get_ref() {
                let next = commands.last().and_then(|last| last.find_subcommand(&**key.get_ref()));
                let Some(next) = next else {
                    bail!(
                        "{place}: `{}` has no command {:?}; tables are named like commands, as in [start] \
                         or [kv.get]",
                        command_name(path),
                        key.get_ref()
                    );
                };
                if let Some((_, typed)) = verb.filter(|(name, _)| *name == next.get_name()) {
                    path.push(next.get_name().to_owned());
                    self.walk(text, inner, &[commands, &[next]].concat(), typed, path)?;
                    path.pop();
                }
                continue;
            }
            let long = key.get_ref().replace('_', "-");
            let flag = commands.iter().enumerate().rev().find_map(|(depth, command)| {
                let is_ours = |arg: &&Arg| depth == path.len() || arg.is_global_set();
                let mut named = command.get_arguments().filter(|arg| arg.get_long() == Some(&long));
                named.find(is_ours).map(|arg| (depth, arg))
            });
            let flag = flag.filter(|(_, arg)| is_settable(arg) && long != "config");
            let Some((depth, flag)) = flag else {
                let known = commands.iter().flat_map(|command| command.get_arguments());
                bail!(
                    "{place}: `{0}` has no flag --{long}; `{0} --help` lists those that it has{1}",
                    command_name(path),
                    suggestion(&long, known.filter_map(Arg::get_long))
                );
            };
            let values = values(value).with_context(|| format!("{place}: {long}"))?;
            let takes_many = matches!(flag.get_action(), ArgAction::Append);
            ensure!(values.len() == 1 || takes_many, "{place}: {long} takes one value");
            self.settings.push(Setting {
                path: path[..depth].to_vec(),
                id: flag.get_id().to_string(),
                typed: format!("--{long}"),
                values,
                line: line_of(text, value.span().start),
            });
        }
        Ok(())
    }

    /// The command line with the file's values in place of what is built in.
    pub fn apply(&self, command: Command) -> Command {
        self.settings.iter().fold(command, |command, setting| set(command, &setting.path, setting))
    }

    /// Says where a value comes from that clap refuses, if it is one of the file's.
    pub fn explain(&self, error: &clap::Error) -> Option<anyhow::Error> {
        let Refused { flag, value, message } = Refused::of(error)?;
        let is_meant = |setting: &&Setting| {
            setting.typed == flag && setting.values.iter().any(|one| one == value)
        };
        let setting = self.settings.iter().find(is_meant)?;
        Some(anyhow::anyhow!("{}:{}: {message}", self.name, setting.line))
    }
}

/// A flag's value that clap refuses.
struct Refused<'a> {
    flag: &'a str,
    value: &'a str,
    message: String,
}

impl<'a> Refused<'a> {
    fn of(error: &'a clap::Error) -> Option<Self> {
        let text = |kind| match error.get(kind) {
            Some(ContextValue::String(text)) => Some(text.as_str()),
            _ => None,
        };
        // Clap shows it with what it takes: `--limit <LIMIT>`, `--limit[=<LIMIT>]`.
        let flag = text(ContextKind::InvalidArg)?.split([' ', '=', '[']).next()?;
        let value = text(ContextKind::InvalidValue)?;
        let message = error.to_string().lines().next()?.trim_start_matches("error: ").to_owned();
        Some(Self { flag, value, message })
    }
}

/// Names the variable that has a value which clap refuses, unless the flag was typed.
pub fn explain_variable(error: &clap::Error, arguments: &[OsString]) -> Option<anyhow::Error> {
    let Refused { flag, value, message } = Refused::of(error)?;
    if arguments.iter().any(|word| word.as_encoded_bytes().starts_with(flag.as_bytes())) {
        return None;
    }
    let ending = variable("", flag.strip_prefix("--")?);
    let holders = std::env::vars_os().filter(|(_, held)| held == value);
    let mut names = holders.filter_map(|(name, _)| name.into_string().ok());
    let name = names.find(|name| name.starts_with("ONEFOLD_") && name.ends_with(&ending))?;
    Some(anyhow::anyhow!("{name}: {message}"))
}

fn set(command: Command, path: &[String], setting: &Setting) -> Command {
    match path.split_first() {
        Some((verb, rest)) => command.mut_subcommand(verb, |command| set(command, rest, setting)),
        None => command
            .mut_arg(&setting.id, |arg| arg.required(false).default_values(setting.values.clone())),
    }
}

/// The values of one entry as they would be typed.
fn values(value: &Spanned<DeValue<'_>>) -> anyhow::Result<Vec<String>> {
    let one = |value: &DeValue<'_>| match value {
        DeValue::String(text) => Some(text.to_string()),
        DeValue::Integer(number) => {
            let number = i128::from_str_radix(number.as_str(), number.radix());
            number.ok().map(|number| number.to_string())
        }
        DeValue::Float(number) => Some(number.as_str().to_owned()),
        DeValue::Boolean(flag) => Some(flag.to_string()),
        DeValue::Datetime(_) | DeValue::Array(_) | DeValue::Table(_) => None,
    };
    let all = match value.get_ref() {
        DeValue::Array(items) => items.iter().map(|item| one(item.get_ref())).collect(),
        other => one(other).map(|one| vec![one]),
    };
    all.context("must be a text, a number, true, false or a list of those")
}

/// The command as it is typed.
fn command_name(path: &[String]) -> String {
    ["onefold"].into_iter().chain(path.iter().map(String::as_str)).collect::<Vec<_>>().join(" ")
}

fn line_of(text: &str, offset: usize) -> usize {
    1 + text.as_bytes()[..offset.min(text.len())].iter().filter(|byte| **byte == b'\n').count()
}

/// The file named by `--config` or `ONEFOLD_CONFIG`.
fn config_path(typed: &ArgMatches) -> Option<PathBuf> {
    let path = typed.try_get_one::<PathBuf>("config").ok().flatten();
    path.filter(|path| !path.as_os_str().is_empty()).cloned()
}

#[cfg(test)]
mod tests {

    use std::collections::BTreeMap;

    use super::*;
    use crate::command_line;

    /// Every flag that can be set, with the verbs that lead to it.
    fn flags(command: &Command, path: &[String], found: &mut Vec<(Vec<String>, Arg)>) {
        let settable = command.get_arguments().filter(|arg| is_settable(arg));
        let named = settable.filter(|arg| arg.get_long().is_some());
        found.extend(named.map(|arg| (path.to_vec(), arg.clone())));
        for verb in command.get_subcommands() {
            let path: Vec<String> = path.iter().cloned().chain([verb.get_name().into()]).collect();
            flags(verb, &path, found);
        }
    }

    fn typed(words: &str) -> Vec<OsString> {
        words.split_whitespace().map(OsString::from).collect()
    }

    fn read(file: &[u8], words: &str) -> anyhow::Result<FileSettings> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("onefold.toml");
        std::fs::write(&path, file).unwrap();
        let mut arguments = typed(words);
        arguments.splice(1..1, ["--config".into(), path.into()]);
        FileSettings::read(&command_line(), &arguments)
    }

    #[test]
    fn every_flag_has_a_variable_that_means_nothing_else() {
        let mut found = Vec::new();
        flags(&command_line(), &[], &mut found);
        assert!(found.len() > 100, "the flags are not where they are looked for");
        let mut meanings = BTreeMap::new();
        for (path, flag) in found {
            let long = flag.get_long().unwrap().to_owned();
            let variable = flag.get_env().unwrap_or_else(|| panic!("{path:?} --{long}"));
            assert!(variable.to_str().unwrap().starts_with("ONEFOLD_"), "{variable:?}");
            let before = meanings.insert(variable.to_owned(), long.clone());
            assert!(before.is_none_or(|before| before == long), "{variable:?} has two meanings");
        }
    }

    #[test]
    fn every_flag_is_taken_from_a_file() {
        let command = command_line();
        let mut found = Vec::new();
        flags(&command, &[], &mut found);
        for (path, flag) in found.iter().filter(|(_, flag)| flag.get_long() != Some("config")) {
            let long = flag.get_long().unwrap();
            let head =
                if path.is_empty() { String::new() } else { format!("[{}]", path.join(".")) };
            let file = format!("{head}\n{long} = \"as-in-the-file\"\n");
            let settings = read(file.as_bytes(), &format!("onefold {}", path.join(" "))).unwrap();
            let mut command = &settings.apply(command.clone());
            for verb in path {
                command = command.find_subcommand(verb).unwrap();
            }
            let set = command.get_arguments().find(|arg| arg.get_long() == Some(long)).unwrap();
            assert_eq!(set.get_default_values(), ["as-in-the-file"], "{path:?} --{long}");
        }
    }

    #[test]
    fn typed_flags_win_over_the_file_which_stands_in_for_required_ones() {
        let file =
            b"endpoint = [\"a:1\", \"b:2\"]\n[start]\ndata_dir = \"d\"\nlease-reads = true\n";
        let words = "onefold start --listen c:3";
        for typed_too in ["", " --data-dir e"] {
            let words = format!("{words}{typed_too}");
            let settings = read(file, &words).unwrap();
            let command = settings.apply(command_line());
            let matches = command.try_get_matches_from(typed(&words)).unwrap();
            let (_, start) = matches.subcommand().unwrap();
            let endpoint: Vec<&String> = matches.get_many("endpoint").unwrap().collect();
            assert_eq!(endpoint, ["a:1", "b:2"]);
            let expected = PathBuf::from(if typed_too.is_empty() { "d" } else { "e" });
            assert_eq!(start.get_one::<PathBuf>("data_dir"), Some(&expected));
            assert!(start.get_flag("lease_reads"));
        }
    }

    #[test]
    fn a_flag_of_all_verbs_can_stand_in_the_table_of_one() {
        let file = b"output = \"json\"\n[kv.get]\noutput = \"table\"\nkeyspace = \"k\"\n";
        let settings = read(file, "onefold kv get").unwrap();
        let command = settings.apply(command_line());
        let of = |command: &Command, id: &str| {
            let flag = command.get_arguments().find(|arg| arg.get_id() == id).unwrap();
            flag.get_default_values().to_vec()
        };
        assert_eq!(of(&command, "output"), ["table"]);
        assert_eq!(of(command.find_subcommand("kv").unwrap(), "keyspace"), ["k"]);
    }

    #[test]
    fn what_is_wrong_with_a_file_is_said_with_its_line() {
        for (file, words, expected) in [
            ("\n[begin]\nlisten = 1", "start", "toml:2: `onefold` has no command \"begin\""),
            ("[start]\n\n  ears = 2", "start", "toml:3: `onefold start` has no flag --ears"),
            ("[kv.get]\nears = 2", "kv get k", "toml:2: `onefold kv get` has no flag --ears"),
            ("[start]\nlisten = [\"a\", \"b\"]", "start", "toml:2: listen takes one value"),
            ("[start]\nlisten = 12:30:00", "start", "toml:2: listen"),
            ("[start]\nlissen = 1", "start", "did you mean \"listen\"?"),
            ("[user.add]\nears = 2", "user create u", "`onefold user create` has no flag --ears"),
            ("[start\n", "start", "toml:1:"),
            ("config = \"x\"", "start", "toml:1: `onefold` has no flag --config"),
        ] {
            let error = read(file.as_bytes(), &format!("onefold {words}")).unwrap_err();
            assert!(error.to_string().contains(expected), "{error}");
        }
        // It is about another verb than the one at hand.
        assert!(read(b"[start]\nears = 2", "onefold dev").unwrap().settings.is_empty());

        let settings = read(b"[dev]\nnodes = \"many\"", "onefold dev").unwrap();
        let command = settings.apply(command_line());
        let error = command.try_get_matches_from(typed("onefold dev")).unwrap_err();
        let text = settings.explain(&error).unwrap().to_string();
        assert!(text.contains("toml:2: ") && text.contains("'many'"), "{text}");
    }

    #[test]
    fn a_file_is_read_however_an_editor_saved_it() {
        let text = "[dev]\r\nzones = 0x10\r\n";
        let utf16 = |bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
            std::iter::once(0xfeff).chain(text.encode_utf16()).flat_map(bytes).collect()
        };
        let marked = [b"\xef\xbb\xbf", text.as_bytes()].concat();
        for file in [marked, utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
            let settings = read(&file, "onefold dev").unwrap().settings;
            assert_eq!((&*settings[0].values[0], settings[0].line), ("16", 2));
        }
        assert!(read(b"\x89PNG", "onefold dev").is_err());
    }
}
