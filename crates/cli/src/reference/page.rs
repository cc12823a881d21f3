//! Writes `docs/flags.md`.

use clap::Arg;
use clap::builder::StyledStr;

use super::{Verb, default_of, in_repository};

const REGENERATE: &str = "UPDATE=1 cargo test --workspace --bin onefold reference::page";

fn page() -> String {
    let verbs: Vec<_> = Verb::all().into_iter().filter(|verb| !verb.is_hidden).collect();
    let mut blocks = vec![
        format!("<!-- Generated from the program's own description: {REGENERATE} -->"),
        "# Commands and flags".to_owned(),
        "Every command, with the text of its `--help`. A command also takes the flags of `onefold` \
         itself. Each flag can be given by its variable or in a \
         [configuration file](command-line.md#flags-variables-files)."
            .to_owned(),
    ];
    for verb in &verbs {
        let level = if verb.path.split(' ').count() > 2 { "###" } else { "##" };
        blocks.push(format!("{level} {}", verb.path));
        let about = verb.command.get_long_about().or(verb.command.get_about());
        blocks.extend(about.map(|about| escape(&about.to_string())));
        let usage = verb.command.clone().render_usage().to_string();
        let usage: Vec<_> = usage.trim_start_matches("Usage:").lines().map(str::trim).collect();
        blocks.push(format!("```text\n{}\n```", usage.join("\n")));
        let after = verb.command.get_after_long_help().or(verb.command.get_after_help());
        blocks.extend(after.map(|after| format!("```text\n{}\n```", after.to_string().trim_end())));
        let below = verbs.iter().filter(|it| parent(&it.path) == Some(&verb.path));
        blocks.extend(table("| command | what it does |\n| --- | --- |", below.map(command_row)));
        let shown = verb.own_arguments().filter(|arg| !arg.is_hide_set());
        let head = "| argument or flag | meaning | default | variable |\n| --- | --- | --- | --- |";
        blocks.extend(table(head, shown.map(argument_row)));
    }
    blocks.join("\n\n") + "\n"
}

fn parent(path: &str) -> Option<&str> {
    path.rsplit_once(' ').map(|(parent, _)| parent)
}

fn table(head: &str, rows: impl Iterator<Item = Vec<String>>) -> Option<String> {
    let row = |cells: Vec<String>| {
        let cells: Vec<_> = cells.iter().map(|cell| cell.replace('|', "\\|")).collect();
        format!("\n| {} |", cells.join(" | "))
    };
    let rows: String = rows.map(row).collect();
    (!rows.is_empty()).then(|| format!("{head}{rows}"))
}

fn command_row(verb: &Verb) -> Vec<String> {
    let link = format!("[`{}`](#{})", verb.command.get_name(), verb.path.replace(' ', "-"));
    vec![link, one_line(verb.command.get_about())]
}

fn argument_row(arg: &Arg) -> Vec<String> {
    let short = arg.get_short().filter(|_| arg.get_long().is_some()).map(|it| format!("-{it}"));
    let aliases = arg.get_visible_aliases().unwrap_or_default();
    let aliases = aliases.iter().map(|alias| format!("--{alias}"));
    let names = short.into_iter().chain([arg.to_string()]).chain(aliases);
    let names: Vec<_> = names.map(|name| format!("`{name}`")).collect();

    let mut meaning = one_line(arg.get_long_help().or(arg.get_help()));
    let values = arg.get_possible_values();
    let values = values.iter().filter(|value| !value.is_hide_set()).map(|value| {
        let help = one_line(value.get_help());
        let separator = if help.is_empty() { "" } else { ": " };
        format!("<br>`{}`{separator}{help}", value.get_name())
    });
    if arg.get_action().takes_values() && !arg.is_hide_possible_values_set() {
        meaning.extend(values);
    }

    let code = |text: Option<String>| text.map(|text| format!("`{text}`")).unwrap_or_default();
    let default = default_of(arg).filter(|default| !default.is_empty());
    let variable = arg.get_env().map(|name| name.to_string_lossy().into_owned());
    vec![names.join(", "), meaning, code(default), code(variable)]
}

fn one_line(text: Option<&StyledStr>) -> String {
    let text = text.map(ToString::to_string).unwrap_or_default();
    escape(&text.split_whitespace().collect::<Vec<_>>().join(" "))
}

/// Keeps Markdown from reading tags and emphasis into what is outside of backticks.
fn escape(text: &str) -> String {
    let parts = text.split('`').enumerate().map(|(place, part)| match place % 2 {
        0 => part.replace('<', "\\<").replace('*', "\\*"),
        _ => part.to_owned(),
    });
    parts.collect::<Vec<_>>().join("`")
}

#[test]
fn the_page_of_flags_is_current() {
    let (path, page) = (in_repository("docs/flags.md"), page());
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, &page).unwrap();
    }
    let stored = std::fs::read_to_string(&path).unwrap();
    let differing = page.lines().zip(stored.lines()).find(|(wanted, stored)| wanted != stored);
    assert!(page == stored, "docs/flags.md is out of date at {differing:#?}; run\n{REGENERATE}");
}
