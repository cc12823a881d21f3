//! `onefold context`: names for clusters, as in kubectl.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use clap::Subcommand;
use serde::Serialize;
use serde_json::json;

use crate::Global;
use crate::contexts::{self, Context, Contexts, NONE, parse_name};
use crate::output::{Format, print_json, print_outcome, print_rows};
use crate::security::login::{self, LoginArgs};

/// What can be done.
#[derive(Subcommand)]
pub enum ContextCommand {
    /// Give a name to the cluster at --endpoint, with the login in --login if it has TLS.
    ///
    /// The context refers to that file. `onefold login --context NAME` creates a context with a login of its own.
    Create {
        /// Its name.
        #[arg(value_parser = parse_name)]
        name: String,
    },
    /// List the contexts.
    List,
    /// Show one context.
    Show {
        /// Its name [default: the one in use].
        #[arg(value_parser = parse_name)]
        name: Option<String>,
    },
    /// Have later commands use this context, unless they get --context, --endpoint or --login.
    Use {
        /// Its name, or `none`.
        #[arg(value_parser = parse_name)]
        name: String,
    },
    /// Remove a context, and the login that `onefold login` stored for it. The cluster does not change.
    Remove {
        /// Its name.
        #[arg(value_parser = parse_name)]
        name: String,
    },
}

#[derive(Serialize)]
struct Row<'a> {
    name: &'a str,
    current: bool,
    #[serde(flatten)]
    context: &'a Context,
}

/// Runs the verb.
pub fn run(command: ContextCommand, global: &Global) -> anyhow::Result<()> {
    let mut all = Contexts::read()?;
    let format = global.format();
    match command {
        ContextCommand::Create { name } => {
            ensure_usage!(name != NONE, "`none` stands for no context; choose another name");
            let context = described(global)?;
            ensure!(
                all.contexts.insert(name.clone(), context).is_none(),
                "the context {name} exists; remove it first, or choose another name"
            );
            all.write()?;
            let text = format!("{name} is created; `onefold context use {name}` switches to it");
            print_outcome(format, &json!({ "created": name }), &text)
        }
        ContextCommand::List => {
            let rows = all.contexts.keys().map(|name| row(&all, name));
            print(format, &rows.collect::<anyhow::Result<Vec<_>>>()?)
        }
        ContextCommand::Show { name } => {
            let name = if name.is_some() { name } else { global.target()?.context };
            let name = name.context("no context is in use; `onefold context list` shows them")?;
            let row = row(&all, &name)?;
            if format == Format::Json { print_json(&row) } else { print(format, &[row]) }
        }
        ContextCommand::Use { name } => switch(all, name, global),
        ContextCommand::Remove { name } => {
            all.get(&name)?;
            all.contexts.remove(&name);
            all.current.take_if(|current| *current == name);
            all.write()?;
            remove_stored_login(&name)?;
            print_outcome(format, &json!({ "removed": name }), &format!("{name} is removed"))
        }
    }
}

/// Runs `onefold login`, and keeps the login in the context that was named.
pub async fn log_in(arguments: LoginArgs, global: &Global) -> anyhow::Result<()> {
    let format = global.format();
    let Some(name) = global.named_context() else {
        login::run(arguments, global.login.as_deref(), global.given_endpoint(), format).await?;
        // The token may be that of any cluster, so it never replaces the login of a context that was not named.
        if let Some(current) = global.target().ok().and_then(|target| target.context) {
            eprintln!(
                "warning: commands use the context {current}, not this login; `onefold context use none` changes that"
            );
        }
        return Ok(());
    };
    let mut all = Contexts::read()?;
    let context = all.contexts.entry(name.to_owned()).or_default();
    let target = global.target_in(name, context);
    let path = match global.login_beside_context().filter(|path| *path != Path::new(login::NONE)) {
        Some(path) => std::path::absolute(path)?,
        None => contexts::login_path(name)?,
    };
    login::run(arguments, Some(&path), target.endpoint.as_deref(), format).await?;
    *context = Context { endpoint: target.endpoint.unwrap_or_default(), login: Some(path) };
    all.write()
}

/// The context that the global flags describe.
fn described(global: &Global) -> anyhow::Result<Context> {
    let endpoint = global.given_endpoint().unwrap_or_default().to_vec();
    let mut login: Option<PathBuf> = None;
    if let Some(path) = &global.login
        && login::find(Some(path), None)?.is_some()
    {
        login = Some(std::path::absolute(path)?);
    }
    ensure_usage!(
        !endpoint.is_empty() || login.is_some(),
        "say with --endpoint or --login which cluster is meant"
    );
    Ok(Context { endpoint, login })
}

fn switch(mut all: Contexts, name: String, global: &Global) -> anyhow::Result<()> {
    all.current = Some(name).filter(|name| name != NONE);
    let mut text = "commands use no context".to_owned();
    if let Some(name) = &all.current {
        all.get(name)?;
        text = format!("commands use the context {name}");
    }
    all.write()?;
    if all.current.is_some() && global.overrides_current_context() {
        eprintln!(
            "warning: ONEFOLD_ENDPOINT, ONEFOLD_LOGIN, ONEFOLD_CONTEXT or a configuration file still names a \
             cluster, and that counts first"
        );
    }
    print_outcome(global.format(), &json!({ "current": all.current }), &text)
}

/// A login that a context only refers to is elsewhere, and stays.
fn remove_stored_login(name: &str) -> anyhow::Result<()> {
    let login = contexts::login_path(name)?;
    let Some(folder) = login.parent().filter(|folder| folder.exists()) else { return Ok(()) };
    std::fs::remove_dir_all(folder).with_context(|| format!("cannot remove {}", folder.display()))
}

fn row<'a>(all: &'a Contexts, name: &'a str) -> anyhow::Result<Row<'a>> {
    Ok(Row { name, current: all.current.as_deref() == Some(name), context: all.get(name)? })
}

fn print(format: Format, rows: &[Row<'_>]) -> anyhow::Result<()> {
    print_rows(format, &["current", "name", "endpoint", "login"], rows, |row| {
        let login = row.context.login.as_deref().unwrap_or(Path::new(login::NONE));
        vec![
            if row.current { "*" } else { "" }.to_owned(),
            row.name.to_owned(),
            row.context.endpoint.join(","),
            login.display().to_string(),
        ]
    })
}
