//! How help is laid out: `-h` fits on a screen, `--help` has everything, and both have examples.

mod brief;
pub mod examples;

use clap::Command;

pub use brief::brief;

/// The command line as `--help` and the man pages show it.
pub fn full(command: Command) -> Command {
    let command = command.mut_args(|flag| {
        if flag.is_global_set() { flag.help_heading("Global flags") } else { flag }
    });
    change_each(command, "onefold", &|command, path| {
        let examples = examples::section(&command, path);
        command.after_help(examples)
    })
}

/// Changes a command and all below it. Each comes with the words that lead to it, such as `onefold kv get`.
fn change_each(command: Command, path: &str, change: &dyn Fn(Command, &str) -> Command) -> Command {
    change(command, path).mut_subcommands(|verb| {
        let path = format!("{path} {}", verb.get_name());
        change_each(verb, &path, change)
    })
}
