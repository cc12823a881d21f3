//! `-h`: the first sentence about each thing, and of many flags only the common ones.

use clap::builder::StyledStr;
use clap::{Arg, Command};

use super::{change_each, examples};

/// The flags that `-h` shows of commands that have too many for a screen.
const COMMON_FLAGS: [(&str, &str); 16] = [
    ("onefold dev", "nodes data-dir base-port zones restart"),
    (
        "onefold start",
        "data-dir chunk-dir listen advertise join token zone etcd-listen s3-listen http-listen memory \
         tls allow-plaintext",
    ),
    (
        "onefold provider create",
        "client-id client-secret-file audience role allow-group session-lifetime ca-bundle replace",
    ),
    ("onefold backup create", "key-file s3-endpoint region profile bytes-per-second full"),
    ("onefold backup restore", "key-file s3-endpoint profile backup keyspace path to at"),
    (
        "onefold backup schedule set",
        "every first keep-last keep-daily keep-weekly keep-monthly key-file s3-endpoint profile",
    ),
    (
        "onefold fs import",
        "follow delete verify bytes-per-second dry-run s3-endpoint region profile",
    ),
    (
        "onefold fs export",
        "follow delete verify bytes-per-second dry-run s3-endpoint region profile",
    ),
    (
        "onefold fs mount",
        "read-only exclusive allow-other uid gid cache-dir cache-bytes background",
    ),
    (
        "onefold mr run",
        "input pattern mapper reducer reducers file input-format output-format overwrite detach local",
    ),
    ("onefold service deploy", "name port mode memory env secret files allow host"),
    ("onefold service upgrade", "lose-memory env secret files unset allow host memory"),
    ("onefold service restart", "lose-memory env secret files unset allow host memory"),
    ("onefold service set", "allow disallow host remove-host compute-seconds mode memory"),
    (
        "onefold kv get",
        "prefix from-key print-value-only keys-only count-only limit rev consistency",
    ),
    ("onefold torture", "nodes seconds seed workloads encrypted data-dir base-port"),
];

/// A command that only leads to others lists nothing but them.
const LIST_OF_COMMANDS: &str =
    "{about}\n\n{usage-heading} {usage}\n\nCommands:\n{subcommands}{after-help}";

/// The command line as `-h` shows it.
pub fn brief(command: Command) -> Command {
    let global = command.get_arguments().filter(|flag| flag.is_global_set());
    let global: Vec<_> = global.filter_map(Arg::get_long).map(|long| format!("--{long}")).collect();
    let global = global.join(" ");
    let command =
        command.mut_args(|flag| if flag.is_global_set() { flag.hide(true) } else { flag });
    change_each(command, "onefold", &|command, path| shorten(command, path, &global))
}

fn shorten(mut command: Command, path: &str, global: &str) -> Command {
    let common = COMMON_FLAGS.iter().find(|(name, _)| *name == path).map(|(_, flags)| *flags);
    let is_left_out = |flag: &Arg| {
        let Some(common) = common else { return false };
        let is_common = common.split(' ').any(|long| flag.get_long() == Some(long));
        !is_common && !flag.is_positional() && !flag.is_hide_set()
    };
    let more = match command.get_arguments().filter(|flag| is_left_out(flag)).count() {
        0 => "`--help` says more.".to_owned(),
        count => format!("`--help` says more, and has {count} further flags."),
    };
    command = command.mut_args(|flag| {
        let is_hidden = flag.is_hide_set() || is_left_out(&flag);
        let help = first_sentence(flag.get_help());
        flag.hide(is_hidden).hide_env(true).help_heading(None::<&str>).help(help)
    });
    if command.is_subcommand_required_set() {
        command = command.help_template(LIST_OF_COMMANDS);
    }
    let about = first_sentence(command.get_about());
    let examples = examples::section(&command, path);
    command.about(about).after_help(format!("{examples}\n\nGlobal flags: {global}\n{more}"))
}

/// The first sentence of a text, with the default that the text ends in.
fn first_sentence(text: Option<&StyledStr>) -> String {
    let text = text.map(ToString::to_string).unwrap_or_default();
    let Some((first, rest)) = text.split_once(". ") else { return text };
    let default = rest.find(" [default: ").filter(|_| rest.ends_with(']'));
    format!("{first}{}", default.map_or("", |start| &rest[start..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_common_flags_exist() {
        let root = crate::command_line();
        for (path, flags) in COMMON_FLAGS {
            let verbs = path.split(' ').skip(1);
            let command = verbs.fold(&root, |command, verb| command.find_subcommand(verb).unwrap());
            for long in flags.split(' ') {
                let exists = command.get_arguments().any(|flag| flag.get_long() == Some(long));
                assert!(exists, "{path} --{long}");
            }
        }
    }
}
