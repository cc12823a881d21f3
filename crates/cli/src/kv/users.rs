//! `onefold kv user`, `role` and `auth`: who may do what through the etcd API.

use std::io::{IsTerminal, Read};

use anyhow::{Context, ensure};
use clap::{Subcommand, ValueEnum};
use onefold_kv::{Auth, AuthChange, AuthQuery, KeySpan, Password, Permission, PermissionKind};
use serde::Serialize;

use super::Span;
use super::text::Text;
use crate::near_name::suggestion;
use crate::output::{Format, print_json, print_rows};

/// What can be done with users.
#[derive(Subcommand)]
pub enum UserCommand {
    /// Create a user. The password is read from standard input.
    Create {
        /// The user; `root` is the one who may do everything.
        name: String,
        /// The user cannot log in with a password.
        #[arg(long)]
        no_password: bool,
    },
    /// Give a user another password, read from standard input. Whoever is logged in has to log in
    /// again.
    Passwd {
        /// The user.
        name: String,
    },
    /// Remove a user.
    Remove {
        /// The user.
        name: String,
    },
    /// List the users.
    List {
        /// The same as `show` for this user.
        #[arg(hide = true)]
        name: Option<String>,
    },
    /// Show the roles of one user.
    Show {
        /// The user.
        name: String,
    },
    /// Give a user a role.
    Grant {
        /// The user.
        name: String,
        /// The role.
        role: String,
    },
    /// Take a role from a user.
    Revoke {
        /// The user.
        name: String,
        /// The role.
        role: String,
    },
}

/// What can be done with roles.
#[derive(Subcommand)]
pub enum RoleCommand {
    /// Create a role that may do nothing yet.
    Create {
        /// The role.
        name: String,
    },
    /// Remove a role, also from the users who have it.
    Remove {
        /// The role.
        name: String,
    },
    /// List the roles.
    List {
        /// The same as `show` for this role.
        #[arg(hide = true)]
        name: Option<String>,
    },
    /// Show what one role may do.
    Show {
        /// The role.
        name: String,
    },
    /// Let a role do something with keys.
    Grant {
        /// The role.
        name: String,
        /// What it may do.
        kind: Kind,
        #[command(flatten)]
        keys: Span,
    },
    /// Revoke a role's permission on exactly these keys.
    Revoke {
        /// The role.
        name: String,
        #[command(flatten)]
        keys: Span,
    },
}

/// Whether clients have to log in.
#[derive(Subcommand)]
pub enum AuthCommand {
    /// Make clients log in. There must be the user root with the role root.
    Enable,
    /// Let every client do everything again.
    Disable,
    /// Say whether clients have to log in.
    Status,
}

/// What may be done with keys.
#[derive(Clone, Copy, ValueEnum)]
pub enum Kind {
    /// Reading and watching.
    Read,
    /// Writing and deleting.
    Write,
    /// Both.
    Readwrite,
}

fn read_password() -> anyhow::Result<Password> {
    if std::io::stdin().is_terminal() {
        eprintln!("the password, and then Enter and Ctrl-D (it is shown):");
    }
    let mut password = String::new();
    std::io::stdin().read_to_string(&mut password).context("cannot read the password")?;
    let password = password.trim_end_matches(['\r', '\n']);
    ensure!(!password.is_empty(), "no password came on standard input");
    Ok(Password::Plain(password.to_owned()))
}

#[derive(Serialize)]
struct Name {
    name: String,
}

async fn print_names(
    auth: &dyn Auth,
    query: AuthQuery,
    head: &str,
    format: Format,
) -> anyhow::Result<()> {
    let names: Vec<_> =
        auth.ask(query).await?.names.into_iter().map(|name| Name { name }).collect();
    print_rows(format, &[head], &names, |name| vec![name.name.clone()])
}

/// Fails with a near name if the list of all lacks this one. Somebody who may not see that list may still ask for it.
async fn ensure_known(
    auth: &dyn Auth,
    all: AuthQuery,
    kind: &str,
    name: &str,
) -> anyhow::Result<()> {
    let Ok(known) = auth.ask(all).await else { return Ok(()) };
    ensure!(
        known.names.iter().any(|known| known == name),
        "there is no such {kind} as {name:?}; `onefold kv {kind} list` shows them{}",
        suggestion(name, &known.names)
    );
    Ok(())
}

/// Runs a verb about users.
pub async fn run_user(command: UserCommand, auth: &dyn Auth, format: Format) -> anyhow::Result<()> {
    let change = match command {
        UserCommand::List { name: None } => {
            return print_names(auth, AuthQuery::Users, "user", format).await;
        }
        UserCommand::Show { name } | UserCommand::List { name: Some(name) } => {
            ensure_known(auth, AuthQuery::Users, "user", &name).await?;
            return print_names(auth, AuthQuery::User(name), "role", format).await;
        }
        UserCommand::Create { name, no_password } => {
            let password = if no_password { Password::None } else { read_password()? };
            AuthChange::UserAdd { name, password }
        }
        UserCommand::Passwd { name } => {
            AuthChange::UserChangePassword { name, password: read_password()? }
        }
        UserCommand::Remove { name } => AuthChange::UserDelete { name },
        UserCommand::Grant { name: user, role } => AuthChange::UserGrantRole { user, role },
        UserCommand::Revoke { name: user, role } => AuthChange::UserRevokeRole { user, role },
    };
    auth.change(change).await?;
    Ok(())
}

#[derive(Serialize)]
struct Granted {
    permission: &'static str,
    key: Text,
    range_end: Text,
    #[serde(skip)]
    keys: String,
}

impl From<Permission> for Granted {
    fn from(permission: Permission) -> Self {
        let keys = match permission.span() {
            KeySpan::One(key) => Text(key).to_string(),
            KeySpan::From(key) => format!("{} and all after", Text(key)),
            KeySpan::Between { start, end } => format!("{} to before {}", Text(start), Text(end)),
        };
        let kind = match permission.kind {
            PermissionKind::Read => "read",
            PermissionKind::Write => "write",
            PermissionKind::ReadWrite => "readwrite",
        };
        let Permission { key, range_end, .. } = permission;
        Self { permission: kind, key: Text(key), range_end: Text(range_end), keys }
    }
}

/// Runs a verb about roles.
pub async fn run_role(command: RoleCommand, auth: &dyn Auth, format: Format) -> anyhow::Result<()> {
    let change = match command {
        RoleCommand::List { name: None } => {
            return print_names(auth, AuthQuery::Roles, "role", format).await;
        }
        RoleCommand::Show { name } | RoleCommand::List { name: Some(name) } => {
            ensure_known(auth, AuthQuery::Roles, "role", &name).await?;
            let answer = auth.ask(AuthQuery::Role(name)).await?;
            let granted: Vec<Granted> = answer.permissions.into_iter().map(Into::into).collect();
            return print_rows(format, &["permission", "keys"], &granted, |granted| {
                vec![granted.permission.to_owned(), granted.keys.clone()]
            });
        }
        RoleCommand::Create { name } => AuthChange::RoleAdd { name },
        RoleCommand::Remove { name } => AuthChange::RoleDelete { name },
        RoleCommand::Grant { name: role, kind, keys } => {
            let kind = match kind {
                Kind::Read => PermissionKind::Read,
                Kind::Write => PermissionKind::Write,
                Kind::Readwrite => PermissionKind::ReadWrite,
            };
            let (key, range_end) = keys.parts()?;
            let permission = Permission { kind, key, range_end };
            AuthChange::RoleGrantPermission { role, permission }
        }
        RoleCommand::Revoke { name: role, keys } => {
            let (key, range_end) = keys.parts()?;
            AuthChange::RoleRevokePermission { role, key, range_end }
        }
    };
    auth.change(change).await?;
    Ok(())
}

/// Runs a verb about the switch.
pub async fn run_auth(command: AuthCommand, auth: &dyn Auth, format: Format) -> anyhow::Result<()> {
    match command {
        AuthCommand::Enable => drop(auth.change(AuthChange::Enable).await?),
        AuthCommand::Disable => drop(auth.change(AuthChange::Disable).await?),
        AuthCommand::Status => {
            let enabled = auth.ask(AuthQuery::Status).await?.is_enabled;
            if format == Format::Json {
                return print_json(&serde_json::json!({ "enabled": enabled }));
            }
            println!("clients {} log in", if enabled { "have to" } else { "need not" });
        }
    }
    Ok(())
}
