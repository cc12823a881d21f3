//! `onefold user`: who can log in to an encrypted cluster.

use anyhow::ensure;
use clap::Subcommand;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use onefold_admin::User;
use onefold_client::Client;
use onefold_tls::Role;

use super::TokenArgs;
use crate::output::{Format, print_outcome, print_rows};

/// What can be done.
#[derive(Subcommand)]
pub enum UserCommand {
    /// Add a user, and print a token for `onefold login`. Run it again for each further login.
    Add {
        /// The name; at the etcd API it is that of etcd's user.
        name: String,
        /// An admin may do everything; an operator look, and drain and remove nodes; a client use the
        /// etcd API.
        #[arg(long, default_value = "client", value_parser = roles())]
        role: Role,
        #[command(flatten)]
        token: TokenArgs,
    },
    /// List the users.
    List,
    /// Remove a user. Its logins, tokens and open connections stop working.
    Remove {
        /// The name.
        name: String,
    },
}

fn roles() -> impl TypedValueParser<Value = Role> {
    PossibleValuesParser::new([Role::Admin, Role::Operator, Role::Client].map(Role::name))
        .map(|name| Role::named(&name).expect("it is the name of one"))
}

/// Runs the verb.
pub async fn run(command: UserCommand, client: &Client, format: Format) -> anyhow::Result<()> {
    match command {
        UserCommand::Add { name, role, token } => {
            let text = client.add_user(User { name, role }, token.valid_for).await?;
            token.print(format, &text, "onefold login")
        }
        UserCommand::List => {
            print_rows(format, &["user", "role"], &client.users().await?, |user| {
                vec![user.name.clone(), user.role.name().to_owned()]
            })
        }
        UserCommand::Remove { name } => {
            ensure!(
                client.remove_user(&name).await?,
                "there is no user {name:?}; see `onefold user list`"
            );
            print_outcome(
                format,
                &serde_json::json!({ "removed": name }),
                &format!("{name} is removed"),
            )
        }
    }
}
