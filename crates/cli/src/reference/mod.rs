//! Tests that walk clap's description of the command line: the page of all flags is current, all commands
//! read alike, and every command and flag of the last release is still there.

mod grammar;
mod page;
mod released;

use std::path::{Path, PathBuf};

use clap::{Arg, ArgAction, Command};

/// One command, with the verbs that lead to it.
struct Verb {
    /// As it is typed, such as `onefold kv get`.
    path: String,
    command: Command,
    /// The ids of the flags that it has from the commands above it.
    inherited: Vec<clap::Id>,
    is_hidden: bool,
}

impl Verb {
    /// Every command, each before those below it.
    fn all() -> Vec<Self> {
        let mut command = crate::help::full(crate::command_line());
        command.build();
        let mut all = Vec::new();
        Self { path: "onefold".to_owned(), command, inherited: Vec::new(), is_hidden: false }
            .collect(&mut all);
        all
    }

    fn collect(self, all: &mut Vec<Self>) {
        let global = self.command.get_arguments().filter(|arg| arg.is_global_set());
        let inherited: Vec<_> = global.map(|arg| arg.get_id().clone()).collect();
        let below = self.command.get_subcommands().filter(|verb| verb.get_name() != "help");
        let below: Vec<_> = below
            .map(|verb| Self {
                path: format!("{} {}", self.path, verb.get_name()),
                command: verb.clone(),
                inherited: inherited.clone(),
                is_hidden: self.is_hidden || verb.is_hide_set(),
            })
            .collect();
        all.push(self);
        below.into_iter().for_each(|verb| verb.collect(all));
    }

    /// Its arguments and flags, without `--help` and the inherited ones.
    fn own_arguments(&self) -> impl Iterator<Item = &Arg> {
        self.command.get_arguments().filter(|arg| {
            !matches!(arg.get_action(), ArgAction::Help) && !self.inherited.contains(arg.get_id())
        })
    }
}

/// The default of an argument as it would be typed, unless it takes no value.
fn default_of(arg: &Arg) -> Option<String> {
    let values: Vec<_> = arg.get_default_values().iter().map(|it| it.to_string_lossy()).collect();
    (arg.get_action().takes_values() && !values.is_empty()).then(|| values.join(","))
}

fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)
}
